//! Creating, adding and renewing the certificates of a cluster in a directory.
//!
//! ```text
//! ca.pem  ca.key  replica-N.pem  replica-N.key  client.pem  client.key  client-NAME.pem  client-NAME.key
//! ```
//!
//! Every file is created atomically, a key before its certificate. After an interruption, repeating the command
//! creates what is missing, and there is never a certificate without its key.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use rcgen::SubjectPublicKeyInfo;
use synod_engine::ids::{ClusterId, ReplicaId};

use crate::authority::{Authority, Life, key_pair, new_key};
use crate::certificate::Certificate;
use crate::clock::Clock;
use crate::holder::{ClientIdentity, Holder};
use crate::pem::{IdentityError, pem_error};

const KEY_MODE: u32 = 0o600;
const CERTIFICATE_MODE: u32 = 0o644;

/// A directory of certificates and the CA that can sign more of them.
pub struct CertificateSet {
    directory: PathBuf,
    authority: Authority,
    now: u64,
}

/// Whether to store the key of a new CA. Without the key, no certificate can be added or renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthorityKey {
    /// Store the key, so that certificates can be added later.
    Kept,
    /// Discard the key.
    Discarded,
}

/// Creates the certificates of a new cluster, for its replicas and for unnamed clients.
pub fn make_certificates(
    directory: &Path,
    cluster: ClusterId,
    replicas: &[ReplicaId],
    authority_key: AuthorityKey,
) -> Result<(), IdentityError> {
    let now = Clock::default().now();
    let set = CertificateSet::make(directory, cluster, authority_key, now)?;
    let life = Life::days(now, Life::DAYS_DEFAULT);
    for replica in replicas {
        set.issue(&Holder::Replica(*replica), life)?;
    }
    set.issue(&Holder::Client(ClientIdentity::UNNAMED), life)?;
    Ok(())
}

impl CertificateSet {
    /// Creates a CA in `directory`, and the directory if necessary. Fails if there is a CA already.
    pub fn make(
        directory: &Path,
        cluster: ClusterId,
        key: AuthorityKey,
        now: u64,
    ) -> Result<CertificateSet, IdentityError> {
        std::fs::create_dir_all(directory).map_err(|source| IdentityError::Write {
            path: directory.to_owned(),
            source,
        })?;
        let (ca, ca_key) = authority_files(directory);
        if ca.exists() {
            return Err(IdentityError::Exists { path: ca });
        }
        // A key without a certificate remains after an interruption.
        let pair = match ca_key.exists() {
            true => key_pair(&ca_key)?,
            false => new_key("a CA")?,
        };
        let (authority, pem) = Authority::make(cluster, pair, now)?;
        if key == AuthorityKey::Kept && !ca_key.exists() {
            write_new(&ca_key, &authority.key_pem(), KEY_MODE)?;
        }
        write_new(&ca, &pem, CERTIFICATE_MODE)?;
        Ok(CertificateSet {
            directory: directory.to_owned(),
            authority,
            now,
        })
    }

    /// Opens an existing CA. `cluster` is only needed for a CA that was not created by Synod.
    pub fn open(
        directory: &Path,
        cluster: Option<ClusterId>,
        now: u64,
    ) -> Result<CertificateSet, IdentityError> {
        let (ca, key) = authority_files(directory);
        if ca.exists() && !key.exists() {
            return Err(IdentityError::NoAuthorityKey { path: key });
        }
        Ok(CertificateSet {
            directory: directory.to_owned(),
            authority: Authority::open(&ca, &key, cluster, now)?,
            now,
        })
    }

    /// Whether `directory` contains a CA.
    pub fn exists(directory: &Path) -> bool {
        authority_files(directory).0.exists()
    }

    /// The cluster that the CA belongs to.
    pub fn cluster(&self) -> ClusterId {
        self.authority.cluster
    }

    /// The path of the certificate of `holder`, whether it exists or not.
    pub fn path(&self, holder: &Holder) -> PathBuf {
        self.directory.join(format!("{}.pem", holder.file_stem()))
    }

    /// Creates a key and certificate for `holder`. Returns false if they exist already.
    pub fn issue(&self, holder: &Holder, life: Life) -> Result<bool, IdentityError> {
        let path = self.path(holder);
        if path.exists() {
            return Ok(false);
        }
        let key_path = path.with_extension("key");
        let key = match key_path.exists() {
            true => key_pair(&key_path)?,
            false => {
                let key = new_key(&holder.name(self.cluster()))?;
                write_new(&key_path, &key.serialize_pem(), KEY_MODE)?;
                key
            }
        };
        let pem = self.authority.sign(holder, &key, life)?;
        write_new(&path, &pem, CERTIFICATE_MODE)?;
        Ok(true)
    }

    /// Replaces the certificate of `holder` with one for the same key that expires later. The private key is not
    /// needed.
    pub fn renew(&self, holder: &Holder, life: Life) -> Result<(), IdentityError> {
        let path = self.path(holder);
        let old = Certificate::read_all(&path)?.swap_remove(0);
        let key = SubjectPublicKeyInfo::from_der(&old.public_key)
            .map_err(|error| pem_error(&path, "public key", &error))?;
        let pem = self.authority.sign(holder, &key, life)?;
        replace(&path, &pem, CERTIFICATE_MODE)
    }

    /// Replaces the key and the certificate of `holder`, in case the old key has been compromised.
    pub fn replace(&self, holder: &Holder, life: Life) -> Result<(), IdentityError> {
        let path = self.path(holder);
        // A mistyped name would leave the old key in use.
        Certificate::read_all(&path)?;
        let key = new_key(&holder.name(self.cluster()))?;
        let pem = self.authority.sign(holder, &key, life)?;
        replace(&path.with_extension("key"), &key.serialize_pem(), KEY_MODE)?;
        replace(&path, &pem, CERTIFICATE_MODE)
    }

    /// All holders of a certificate for this cluster in the directory, in order.
    pub fn holders(&self) -> Result<Vec<Holder>, IdentityError> {
        let mut holders = Vec::new();
        for (path, certificate) in certificates_in(&self.directory)? {
            if let Some((holder, cluster)) = certificate.holder()
                && cluster == self.cluster()
                && path == self.path(&holder)
            {
                holders.push(holder);
            }
        }
        holders.sort();
        Ok(holders)
    }

    /// A validity period of `days` that starts now.
    pub fn life(&self, days: u32) -> Life {
        Life::days(self.now, days)
    }
}

/// All certificates in the PEM files of a directory, sorted by file and position.
pub fn certificates_in(directory: &Path) -> Result<Vec<(PathBuf, Certificate)>, IdentityError> {
    let failed = |source| IdentityError::Read {
        path: directory.to_owned(),
        source,
    };
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.extension().is_some_and(|ending| ending == "pem") {
            paths.push(path);
        }
    }
    paths.sort();
    let mut found = Vec::new();
    for path in paths {
        let all = Certificate::read_all(&path)?;
        found.extend(all.into_iter().map(|each| (path.clone(), each)));
    }
    Ok(found)
}

fn authority_files(directory: &Path) -> (PathBuf, PathBuf) {
    (directory.join("ca.pem"), directory.join("ca.key"))
}

/// The file appears under its name only when it is complete. It is linked there, since a rename would replace an existing one.
fn write_new(path: &Path, content: &str, mode: u32) -> Result<(), IdentityError> {
    let temporary = temporary(path);
    let written =
        write(&temporary, content, mode).and_then(|()| std::fs::hard_link(&temporary, path));
    let removed = std::fs::remove_file(&temporary);
    written.and(removed).map_err(|source| {
        let path = path.to_owned();
        match source.kind() {
            io::ErrorKind::AlreadyExists => IdentityError::Exists { path },
            _ => IdentityError::Write { path, source },
        }
    })
}

fn replace(path: &Path, content: &str, mode: u32) -> Result<(), IdentityError> {
    let temporary = temporary(path);
    let written = write(&temporary, content, mode).and_then(|()| std::fs::rename(&temporary, path));
    written.map_err(|source| IdentityError::Write {
        path: path.to_owned(),
        source,
    })
}

fn write(temporary: &Path, content: &str, mode: u32) -> io::Result<()> {
    // Left over from an interruption.
    if let Err(error) = std::fs::remove_file(temporary)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(error);
    }
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(temporary)?;
    file.write_all(content.as_bytes())?;
    file.sync_all()
}

fn temporary(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!(".{name}.new"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A machine that has booted in 1970 would renew all certificates until 1971.
    #[test]
    fn nothing_is_signed_while_the_clock_is_behind_the_ca() {
        const MADE: u64 = 1_800_000_000;
        let directory = tempfile::tempdir().unwrap();
        CertificateSet::make(directory.path(), ClusterId(1), AuthorityKey::Kept, MADE).unwrap();
        let open = |now| CertificateSet::open(directory.path(), None, now).err();
        assert!(matches!(
            open(0),
            Some(IdentityError::AuthorityNotYet { .. })
        ));
        assert!(open(MADE - 60).is_none());
    }
}
