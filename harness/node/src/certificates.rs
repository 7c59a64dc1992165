//! The files of certificates and keys, cluster ids, and a list of what lies in a directory.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use synod_engine::ids::ClusterId;
use synod_process::failure::{usage, usage_unless_passing};
use synod_process::random::random_u64;
use synod_transport::{Certificate, Identity, IdentityError, Revoked, certificates_in};

const DAY_S: u64 = 86_400;
/// The list of revoked keys, beside the certificate of the CA.
pub const REVOKED: &str = "revoked.txt";

/// A cluster id as people write it: up to 32 hexadecimal digits, not zero.
pub fn parse_cluster(text: &str) -> Result<ClusterId, String> {
    let digits = text.len() <= 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    match u128::from_str_radix(text, 16) {
        Ok(0) => Err("the cluster id 0 is reserved".into()),
        Ok(id) if digits => Ok(ClusterId(id)),
        Ok(_) | Err(_) => Err(format!(
            "`{text}` is not a cluster id, which has 1 to 32 hexadecimal digits"
        )),
    }
}

/// Two clusters must never share an id, so it comes from the system's randomness.
pub fn draw_cluster() -> anyhow::Result<ClusterId> {
    let id = u128::from(random_u64()?) << 64 | u128::from(random_u64()?);
    Ok(ClusterId(id.max(1)))
}

/// One certificate, as `--json` prints it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Listed {
    pub file: String,
    /// `CA`, or whom it is for.
    pub role: String,
    pub cluster: Option<String>,
    pub subject: String,
    pub issuer: String,
    pub names: Vec<String>,
    /// SHA-256.
    pub fingerprint: String,
    /// SHA-256 of the public key. This is the line that revokes it.
    pub key_fingerprint: String,
    /// In seconds since 1970.
    pub not_before: u64,
    pub not_after: u64,
    /// 0 when it has ended.
    pub expires_s: u64,
    /// Whether the private key lies beside it.
    pub key: bool,
}

pub fn list(directory: &Path, now: u64) -> anyhow::Result<Vec<Listed>> {
    let found = certificates_in(directory).map_err(usage)?;
    if found.is_empty() {
        return Err(usage(format!(
            "{}: there are no certificates (*.pem) here",
            directory.display()
        )));
    }
    let each = found
        .iter()
        .map(|(path, certificate)| listed(path, certificate, now));
    Ok(each.collect())
}

/// Time that is left, in words.
pub fn left(seconds: u64) -> String {
    match seconds {
        0 => "expired".to_owned(),
        _ if seconds < 2 * DAY_S => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / DAY_S),
    }
}

fn listed(path: &Path, certificate: &Certificate, now: u64) -> Listed {
    let holder = certificate.holder();
    let role = match &holder {
        _ if certificate.is_authority => "CA".to_owned(),
        Some((holder, _)) => holder.to_string(),
        None => "no member of a cluster".to_owned(),
    };
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    Listed {
        file: file.into_owned(),
        role,
        cluster: holder.map(|(_, cluster)| cluster.to_string()),
        subject: certificate.subject.clone(),
        issuer: certificate.issuer.clone(),
        names: certificate.names.clone(),
        fingerprint: certificate.fingerprint.to_string(),
        key_fingerprint: certificate.key_fingerprint.to_string(),
        not_before: certificate.not_before,
        not_after: certificate.not_after,
        expires_s: certificate.expires_in(now),
        key: path.with_extension("key").exists(),
    }
}

/// Paths of PEM files. Relative ones start at the directory of the file that contains them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Certificates {
    /// The certificate of the CA, or several.
    pub ca: PathBuf,
    /// The certificate of this replica or client.
    pub cert: PathBuf,
    /// Its private key. Refused if others can read it.
    pub key: PathBuf,
    /// Fingerprints of keys that are not trusted any more. If this is left out, it is `revoked.txt` beside
    /// `ca`, which need not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked: Option<PathBuf>,
}

impl Certificates {
    #[doc(hidden)]
    pub fn relative_to(&self, file: &Path) -> Certificates {
        let directory = file.parent().unwrap_or(Path::new("."));
        Certificates {
            ca: directory.join(&self.ca),
            cert: directory.join(&self.cert),
            key: directory.join(&self.key),
            revoked: self.revoked.as_ref().map(|path| directory.join(path)),
        }
    }

    #[doc(hidden)]
    pub fn load(&self) -> anyhow::Result<Identity> {
        let identity = Identity::load(&self.ca, &self.cert, &self.key).map_err(unusable)?;
        Ok(identity.with_revoked(self.load_revoked()?))
    }

    pub(crate) fn load_revoked(&self) -> anyhow::Result<Revoked> {
        match (&self.revoked, self.revoked_file()) {
            (None, path) if matches!(path.try_exists(), Ok(false)) => Ok(Revoked::default()),
            (_, path) => Revoked::read(&path).map_err(unusable),
        }
    }

    #[doc(hidden)]
    pub fn revoked_file(&self) -> PathBuf {
        let beside = || self.ca.with_file_name(REVOKED);
        self.revoked.clone().unwrap_or_else(beside)
    }
}

/// The error with which a process ends that can't use its certificates.
pub(crate) fn unusable(error: IdentityError) -> anyhow::Error {
    match &error {
        IdentityError::Read { source, .. } => usage_unless_passing(source, &error),
        _ => usage(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_ids_are_read_strictly() {
        assert_eq!(parse_cluster("1f"), Ok(ClusterId(0x1f)));
        let shown = ClusterId(7).to_string();
        assert_eq!(parse_cluster(&shown), Ok(ClusterId(7)));
        for bad in ["", "0", "+1", "xyz", "000000000000000000000000000000001"] {
            assert!(parse_cluster(bad).is_err(), "{bad}");
        }
    }
}
