//! The contents of certificates: names, validity and fingerprint.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::str::FromStr;

use rustls::pki_types::CertificateDer;
use rustls::server::ParsedCertificate;
use synod_engine::ids::ClusterId;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::X509Certificate;

use crate::holder::Holder;
use crate::pem::{IdentityError, pem_error, read_certificates};

/// The SHA-256 hash of a certificate, as shown by `openssl x509 -fingerprint -sha256`, or that of its public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint([u8; 32]);

/// Keys that are no longer trusted although the CA has signed certificates for them.
///
/// The fingerprint of a whole certificate is obeyed too, but does not keep its holder out: anybody can turn an ECDSA signature into another
/// valid one, and a renewed key has several certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Revoked(BTreeSet<Fingerprint>);

/// A parsed certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The subject.
    pub subject: String,
    /// The issuer.
    pub issuer: String,
    /// All DNS names.
    pub names: Vec<String>,
    /// Whether it belongs to a CA.
    pub is_authority: bool,
    /// The fingerprint.
    pub fingerprint: Fingerprint,
    /// The fingerprint of the public key, by which it is revoked.
    pub key_fingerprint: Fingerprint,
    /// The start of the validity period in seconds since 1970, inclusive.
    pub not_before: u64,
    /// The end of the validity period in seconds since 1970, inclusive.
    pub not_after: u64,
    /// The public key in DER.
    pub(crate) public_key: Vec<u8>,
}

impl Certificate {
    /// All certificates in a PEM file. There is at least one.
    pub fn read_all(path: &Path) -> Result<Vec<Certificate>, IdentityError> {
        let parse = |der: &CertificateDer<'_>| {
            Certificate::parse(der).map_err(|error| pem_error(path, "certificate", &error))
        };
        read_certificates(path)?.iter().map(parse).collect()
    }

    /// Parses a certificate in DER.
    pub fn parse(der: &CertificateDer<'_>) -> Result<Certificate, String> {
        let (_, parsed) =
            x509_parser::parse_x509_certificate(der).map_err(|error| error.to_string())?;
        let seconds = |at: i64| u64::try_from(at).unwrap_or(0);
        Ok(Certificate {
            subject: parsed.subject().to_string(),
            issuer: parsed.issuer().to_string(),
            names: names(&parsed),
            is_authority: parsed.is_ca(),
            fingerprint: Fingerprint::of(der),
            key_fingerprint: Fingerprint::of(parsed.public_key().raw),
            not_before: seconds(parsed.validity().not_before.timestamp()),
            not_after: seconds(parsed.validity().not_after.timestamp()),
            public_key: parsed.public_key().raw.to_vec(),
        })
    }

    /// The holder and the cluster according to the DNS names. `None` if it was not issued for Synod.
    pub fn holder(&self) -> Option<(Holder, ClusterId)> {
        self.names.iter().find_map(|name| Holder::of_name(name))
    }

    /// The remaining validity in seconds, or 0 if it has expired.
    pub fn expires_in(&self, now: u64) -> u64 {
        self.not_after.saturating_sub(now)
    }
}

fn names(parsed: &X509Certificate<'_>) -> Vec<String> {
    let alternatives = parsed.subject_alternative_name().ok().flatten();
    let all = alternatives.map_or(&[][..], |found| &found.value.general_names);
    let dns = all.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        _ => None,
    });
    dns.collect()
}

impl Fingerprint {
    /// Computes the fingerprint of a certificate or a public key in DER.
    pub fn of(der: &[u8]) -> Fingerprint {
        let digest = ring::digest::digest(&ring::digest::SHA256, der);
        Fingerprint(digest.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Parses 64 hexadecimal digits in either case, with or without colons.
impl FromStr for Fingerprint {
    type Err = String;

    fn from_str(text: &str) -> Result<Fingerprint, String> {
        let bad = || format!("`{text}` is no SHA-256 fingerprint: 64 hexadecimal digits");
        let digits: Vec<u8> = text.bytes().filter(|byte| *byte != b':').collect();
        let mut bytes = [0; 32];
        if digits.len() != 2 * bytes.len() {
            return Err(bad());
        }
        for (byte, pair) in bytes.iter_mut().zip(digits.chunks_exact(2)) {
            let digit = |at: usize| char::from(pair[at]).to_digit(16).ok_or_else(bad);
            *byte = (digit(0)? * 16 + digit(1)?) as u8;
        }
        Ok(Fingerprint(bytes))
    }
}

impl Revoked {
    /// Reads one fingerprint per line. Anything after a `#` is a comment.
    pub fn read(path: &Path) -> Result<Revoked, IdentityError> {
        let text = std::fs::read_to_string(path).map_err(|source| IdentityError::Read {
            path: path.to_owned(),
            source,
        })?;
        let mut revoked = Revoked::default();
        for (line, number) in text.lines().zip(1..) {
            let line = line.split('#').next().unwrap_or("").trim();
            if line.is_empty() {
                continue;
            }
            let fingerprint = line.parse().map_err(|detail| IdentityError::Revoked {
                path: path.to_owned(),
                line: number,
                detail,
            })?;
            revoked.0.insert(fingerprint);
        }
        Ok(revoked)
    }

    /// What either list revokes.
    #[must_use]
    pub fn union(&self, other: &Revoked) -> Revoked {
        Revoked(&self.0 | &other.0)
    }

    /// The line that revokes this certificate, if there is one.
    pub fn find(&self, certificate: &CertificateDer<'_>) -> Option<Fingerprint> {
        if self.0.is_empty() {
            return None;
        }
        // This is the parser of TLS, so what it can't read is refused anyway.
        let parsed = ParsedCertificate::try_from(certificate).ok();
        let key = parsed.map(|parsed| Fingerprint::of(&parsed.subject_public_key_info()));
        let mut fingerprints = key.into_iter().chain([Fingerprint::of(certificate)]);
        fingerprints.find(|each| self.0.contains(each))
    }

    /// Their fingerprints in ascending order.
    pub(crate) fn digests(&self) -> impl Iterator<Item = &[u8; 32]> {
        self.0.iter().map(|fingerprint| &fingerprint.0)
    }

    /// Whether the list is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of revoked certificates.
    pub fn len(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_are_read_as_tools_write_them() {
        let ours = "0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f20";
        let theirs: Vec<String> = (1..=32).map(|byte| format!("{byte:02X}")).collect();
        let fingerprint: Fingerprint = ours.parse().expect("hexadecimal");
        assert_eq!(theirs.join(":").parse(), Ok(fingerprint));
        assert_eq!(fingerprint.to_string(), ours);
        for bad in ["", "01", &ours[1..], &ours.replace('1', "x")] {
            bad.parse::<Fingerprint>().expect_err(bad);
        }
    }

    #[test]
    fn the_union_of_two_lists_revokes_the_keys_of_either() {
        let list = |keys: &[u8]| Revoked(keys.iter().map(|key| Fingerprint([*key; 32])).collect());
        assert_eq!(list(&[1, 2]).union(&list(&[2, 3])), list(&[1, 2, 3]));
    }

    #[test]
    fn a_list_of_revoked_ones_names_its_mistakes() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("revoked.txt");
        let good = "01".repeat(32);
        std::fs::write(&path, format!("# stolen\n\n{good} # laptop\n")).expect("written");
        assert_eq!(Revoked::read(&path).expect("a list").len(), 1);
        std::fs::write(&path, format!("{good}\nnonsense\n")).expect("written");
        let error = Revoked::read(&path).expect_err("nonsense").to_string();
        assert!(error.contains("revoked.txt:2: `nonsense`"), "{error}");
    }
}
