//! The identity of a process: its certificate and key, and the CA of its cluster, loaded from PEM files.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::RootCertStore;
use rustls::crypto::SecureRandom;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use synod_engine::ids::{ClusterId, ReplicaId};

use crate::certificate::{Certificate, Fingerprint, Revoked};
use crate::clock::Clock;
use crate::crypto::{self, Cipher};
use crate::holder::{ClientIdentity, Holder};
use crate::pem::{IdentityError, pem_error, read_certificates, read_key, words};
use crate::version::Role;

/// The CA that every certificate must be signed by, the revoked certificates, and this process's own certificate with
/// its key.
#[derive(Clone)]
pub struct Identity {
    inner: Arc<Inner>,
    revoked: Arc<Revoked>,
    clock: Clock,
    cipher: Cipher,
    /// Only a simulation replaces the random bytes in its first TLS messages.
    pub(crate) hello_random: Option<&'static dyn SecureRandom>,
}

struct Inner {
    roots: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    certificate_path: PathBuf,
    /// When the whole certificate chain becomes valid, in seconds since 1970.
    not_before: u64,
    /// When the first certificate in the chain expires.
    not_after: u64,
}

impl Identity {
    /// Loads and checks the files. Every error names the file at fault.
    pub fn load(ca: &Path, cert: &Path, key: &Path) -> Result<Identity, IdentityError> {
        let mut roots = RootCertStore::empty();
        for root in read_certificates(ca)? {
            roots
                .add(root)
                .map_err(|error| pem_error(ca, "CA certificate", &error))?;
        }
        let chain = read_certificates(cert)?;
        ParsedCertificate::try_from(&chain[0])
            .map_err(|error| pem_error(cert, "certificate", &error))?;
        let certificates = Certificate::read_all(cert)?;
        let not_before = certificates.iter().map(|each| each.not_before).max();
        let not_after = certificates.iter().map(|each| each.not_after).min();
        let private = PrivateKeyDer::from_pem_slice(&read_key(key)?)
            .map_err(|error| pem_error(key, "private key", &words(&error)))?;
        let identity = Identity {
            inner: Arc::new(Inner {
                roots: Arc::new(roots),
                chain,
                key: private,
                certificate_path: cert.to_owned(),
                not_before: not_before.expect("a chain is not empty"),
                not_after: not_after.expect("a chain is not empty"),
            }),
            revoked: Arc::default(),
            clock: Clock::default(),
            cipher: Cipher::default(),
            hello_random: None,
        };
        identity.check_key(key)?;
        Ok(identity)
    }

    /// The client that this certificate identifies.
    pub fn client(&self, cluster: ClusterId) -> Result<ClientIdentity, IdentityError> {
        client_of(&self.inner.chain[0], cluster).ok_or_else(|| IdentityError::Name {
            certificate: self.inner.certificate_path.clone(),
            name: Holder::Client(ClientIdentity::UNNAMED).name(cluster),
        })
    }

    /// Fails unless this certificate contains `name`. It is better to find out at the start than in every handshake.
    pub fn expect_name(&self, name: &str) -> Result<(), IdentityError> {
        if certificate_carries(&self.inner.chain[0], name) {
            Ok(())
        } else {
            Err(IdentityError::Name {
                certificate: self.inner.certificate_path.clone(),
                name: name.to_owned(),
            })
        }
    }

    /// Revokes these certificates, in place of any earlier list.
    #[must_use]
    pub fn with_revoked(mut self, revoked: Revoked) -> Identity {
        self.revoked = Arc::new(revoked);
        self
    }

    /// Uses `clock` instead of the system clock to check the validity of certificates.
    #[must_use]
    pub fn with_clock(mut self, clock: Clock) -> Identity {
        self.clock = clock;
        self
    }

    /// Offers and accepts this cipher instead of the default one.
    #[must_use]
    pub fn with_cipher(mut self, cipher: Cipher) -> Identity {
        self.cipher = cipher;
        self
    }

    /// Fails unless this certificate is currently valid, since nobody would accept it.
    pub fn expect_alive(&self) -> Result<(), IdentityError> {
        let (now, inner) = (self.clock.now(), &self.inner);
        let certificate = || inner.certificate_path.clone();
        if now > inner.not_after {
            return Err(IdentityError::Expired {
                certificate: certificate(),
                since_s: now - inner.not_after,
            });
        }
        if now < inner.not_before {
            return Err(IdentityError::NotYet {
                certificate: certificate(),
                in_s: inner.not_before - now,
            });
        }
        Ok(())
    }

    /// Fails unless one of its own CAs has signed this certificate, as its peers will demand.
    pub(crate) fn expect_trusted(&self) -> Result<(), IdentityError> {
        self.expect_alive()?;
        let untrusted = |detail: String| IdentityError::Untrusted {
            certificate: self.inner.certificate_path.clone(),
            detail,
        };
        let provider = crypto::provider(self.cipher, Role::Peer);
        let verifier = WebPkiClientVerifier::builder_with_provider(self.roots(), provider).build();
        let verifier = verifier.map_err(|error| untrusted(error.to_string()))?;
        let now = UnixTime::since_unix_epoch(Duration::from_secs(self.clock.now()));
        let (own, intermediates) = (&self.inner.chain[0], &self.inner.chain[1..]);
        let verified = verifier.verify_client_cert(own, intermediates, now);
        verified
            .map(drop)
            .map_err(|error| untrusted(error.to_string()))
    }

    /// The remaining validity of this certificate in seconds, or 0 if it has expired.
    pub fn expires_in(&self) -> u64 {
        self.inner.not_after.saturating_sub(self.clock.now())
    }

    /// The path of the certificate file.
    pub fn certificate_path(&self) -> &Path {
        &self.inner.certificate_path
    }

    /// The fingerprint of this certificate.
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.inner.chain[0])
    }

    /// Whether both were loaded from files with the same contents.
    pub fn is_same_as(&self, other: &Identity) -> bool {
        let (own, others) = (&self.inner, &other.inner);
        own.chain == others.chain
            && own.roots.roots == others.roots.roots
            && self.revoked == other.revoked
    }

    /// The revoked certificates.
    pub fn revoked(&self) -> Arc<Revoked> {
        Arc::clone(&self.revoked)
    }

    /// The clock that is used to check the validity of certificates.
    pub fn clock(&self) -> Clock {
        self.clock.clone()
    }

    /// The cipher that it prefers.
    pub fn cipher(&self) -> Cipher {
        self.cipher
    }

    /// Changes with this certificate, the CAs and the revoked certificates.
    pub(crate) fn trust_digest(&self) -> ring::digest::Digest {
        let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
        let mut add = |kind: u8, bytes: &[u8]| {
            digest.update(&[kind]);
            digest.update(&(bytes.len() as u64).to_le_bytes());
            digest.update(bytes);
        };
        self.inner.chain.iter().for_each(|own| add(b'O', own));
        for root in &self.inner.roots.roots {
            add(b'S', &root.subject);
            add(b'K', &root.subject_public_key_info);
            add(b'N', root.name_constraints.as_deref().unwrap_or_default());
        }
        self.revoked.digests().for_each(|each| add(b'R', each));
        digest.finish()
    }

    pub(crate) fn roots(&self) -> Arc<RootCertStore> {
        Arc::clone(&self.inner.roots)
    }

    pub(crate) fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.inner.chain.clone()
    }

    pub(crate) fn key(&self) -> PrivateKeyDer<'static> {
        self.inner.key.clone_key()
    }

    fn check_key(&self, key: &Path) -> Result<(), IdentityError> {
        let provider = crypto::provider(self.cipher, Role::Client);
        CertifiedKey::from_der(self.chain(), self.key(), &provider)
            .map(drop)
            .map_err(|error| match error {
                rustls::Error::InconsistentKeys(_) => IdentityError::KeyMismatch {
                    certificate: self.inner.certificate_path.clone(),
                    key: key.to_owned(),
                },
                error => IdentityError::Key {
                    key: key.to_owned(),
                    detail: error.to_string(),
                },
            })
    }
}

#[cfg(test)]
impl Identity {
    /// That of the only replica of a new cluster.
    pub(crate) fn for_test(cluster: ClusterId, replica: ReplicaId) -> Identity {
        let directory = tempfile::tempdir().unwrap();
        let kept = crate::AuthorityKey::Kept;
        crate::make_certificates(directory.path(), cluster, &[replica], kept).unwrap();
        let file = |kind| {
            directory
                .path()
                .join(format!("replica-{}.{kind}", replica.0))
        };
        Identity::load(&directory.path().join("ca.pem"), &file("pem"), &file("key")).unwrap()
    }
}

/// Does not contain the key.
impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity")
            .field("certificate", &self.inner.certificate_path)
            .finish_non_exhaustive()
    }
}

/// The DNS name in the certificate of a replica.
pub fn replica_name(cluster: ClusterId, replica: ReplicaId) -> String {
    Holder::Replica(replica).name(cluster)
}

/// The client of `cluster` that a certificate identifies. Its chain has already been verified.
pub(crate) fn client_of(
    certificate: &CertificateDer<'_>,
    cluster: ClusterId,
) -> Option<ClientIdentity> {
    let certificate = Certificate::parse(certificate).ok()?;
    let names = certificate.names.iter();
    let mut holders = names.filter_map(|name| Holder::of_name(name));
    holders.find_map(|(holder, of)| match holder {
        Holder::Client(client) if of == cluster => Some(client),
        Holder::Client(_) | Holder::Replica(_) => None,
    })
}

/// Whether a certificate contains `name`. Its chain has already been verified.
pub(crate) fn certificate_carries(certificate: &CertificateDer<'_>, name: &str) -> bool {
    let Ok(name) = ServerName::try_from(name) else {
        return false;
    };
    ParsedCertificate::try_from(certificate)
        .and_then(|parsed| rustls::client::verify_server_name(&parsed, &name))
        .is_ok()
}
