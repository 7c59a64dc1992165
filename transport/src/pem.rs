//! Certificates and keys in PEM files.

use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{self, PemObject};
use synod_engine::ids::ClusterId;

/// Why certificates or keys cannot be read, created or used. Each message names the file at fault.
#[expect(
    missing_docs,
    reason = "the messages say what the variants and their fields are"
)]
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("cannot read {path}: {source}")]
    Read {
        path: PathBuf,
        source: std::io::Error,
    },
    #[error(
        "{path} holds no valid {what}: {detail} (copy it again, or move it away and make a new one with `synod certs`)"
    )]
    Pem {
        path: PathBuf,
        what: &'static str,
        detail: String,
    },
    #[error(
        "the key in {key} does not belong to the certificate in {certificate}: use the two files that were made together"
    )]
    KeyMismatch { certificate: PathBuf, key: PathBuf },
    #[error(
        "the key in {key} cannot be used: {detail} (copy it again, or move it away and make a new one with `synod certs`)"
    )]
    Key { key: PathBuf, detail: String },
    #[error(
        "the certificate in {certificate} is not for {name}: use the file made for it with this cluster's CA"
    )]
    Name { certificate: PathBuf, name: String },
    #[error(
        "the certificate in {certificate} is not accepted by the CA that was given with it ({detail}): use the CA that has signed it"
    )]
    Untrusted {
        certificate: PathBuf,
        detail: String,
    },
    #[error(
        "{path} exists already and is not overwritten: choose another directory, or move it away"
    )]
    Exists { path: PathBuf },
    #[error("cannot write {path}: {source}")]
    Write {
        path: PathBuf,
        source: std::io::Error,
    },
    #[error("cannot make a certificate for {name}: {detail}")]
    Make { name: String, detail: String },
    #[error(
        "{path} can be read by others (mode {mode:03o}): chmod 600 {path}; if others may have read it, replace it \
         (`synod certs --out DIR --renew --only WHO --new-keys`) and revoke the old one, or change the authority if it is that one's key"
    )]
    KeyOpen { path: PathBuf, mode: u32 },
    #[error(
        "the certificate in {certificate} expired {} ago: renew it (`synod certs --renew`), or set this machine's clock",
        span(*since_s)
    )]
    Expired { certificate: PathBuf, since_s: u64 },
    #[error(
        "the certificate in {certificate} is valid in {} only: set this machine's clock, or renew it (`synod certs \
         --renew`)",
        span(*in_s)
    )]
    NotYet { certificate: PathBuf, in_s: u64 },
    #[error("{path}:{line}: {detail}")]
    Revoked {
        path: PathBuf,
        line: usize,
        detail: String,
    },
    #[error(
        "{path} is missing: certificates are added and renewed with the key of the CA; copy it here, or replace the CA \
         (`synod certs --help` says how)"
    )]
    NoAuthorityKey { path: PathBuf },
    #[error("the CA in {path} has expired: replace it (`synod certs --help` says how)")]
    AuthorityExpired { path: PathBuf },
    #[error("the CA in {path} only becomes valid in {}: set the clock of this machine", span(*in_s))]
    AuthorityNotYet { path: PathBuf, in_s: u64 },
    #[error(
        "the CA in {path} belongs to cluster {named}: leave out --cluster, or choose another directory"
    )]
    OtherCluster { path: PathBuf, named: ClusterId },
    #[error("the CA in {path} names no cluster: give its id with --cluster")]
    NoCluster { path: PathBuf },
}

pub(crate) fn read_certificates(
    path: &Path,
) -> Result<Vec<CertificateDer<'static>>, IdentityError> {
    let pem = read(path)?;
    let all: Vec<_> = CertificateDer::pem_slice_iter(&pem)
        .collect::<Result<_, _>>()
        .map_err(|error| pem_error(path, "certificate", &words(&error)))?;
    if all.is_empty() {
        return Err(pem_error(
            path,
            "certificate",
            &words(&pem::Error::NoItemsFound),
        ));
    }
    Ok(all)
}

/// Rejects a key that is readable by others than its owner. A group may read it if the file belongs to root, because
/// this is how secrets are mounted for services that do not run as root.
pub(crate) fn read_key(path: &Path) -> Result<Vec<u8>, IdentityError> {
    let metadata = std::fs::metadata(path).map_err(|source| IdentityError::Read {
        path: path.to_owned(),
        source,
    })?;
    let mode = metadata.mode() & 0o777;
    let forbidden = if metadata.uid() == 0 { 0o027 } else { 0o077 };
    if mode & forbidden != 0 {
        return Err(IdentityError::KeyOpen {
            path: path.to_owned(),
            mode,
        });
    }
    read(path)
}

fn read(path: &Path) -> Result<Vec<u8>, IdentityError> {
    std::fs::read(path).map_err(|source| IdentityError::Read {
        path: path.to_owned(),
        source,
    })
}

/// Describes an error without the bytes of the file that the library would include.
pub(crate) fn words(error: &pem::Error) -> String {
    match error {
        pem::Error::MissingSectionEnd { .. } => "its -----END line is missing".to_owned(),
        pem::Error::IllegalSectionStart { .. } => "its -----BEGIN line is damaged".to_owned(),
        pem::Error::NoItemsFound => "there is none in it".to_owned(),
        error => error.to_string(),
    }
}

pub(crate) fn pem_error(
    path: &Path,
    what: &'static str,
    detail: &dyn fmt::Display,
) -> IdentityError {
    IdentityError::Pem {
        path: path.to_owned(),
        what,
        detail: detail.to_string(),
    }
}

/// An approximate duration.
fn span(seconds: u64) -> String {
    const UNITS: [(u64, &str); 3] = [(86_400, "day"), (3_600, "hour"), (60, "minute")];
    let unit = UNITS.into_iter().find(|(unit, _)| seconds >= *unit);
    let (count, unit) = unit.map_or((seconds, "second"), |(unit, name)| (seconds / unit, name));
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {unit}{plural}")
}
