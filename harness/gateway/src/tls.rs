//! TLS for clients: of version 1.2 or 1.3, with or without a server name, since Redis clients differ in that.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ServerConfig, WebPkiClientVerifier};
use synod_process::failure::{unread, usage};
use tokio_rustls::TlsAcceptor;

/// The files that make a gateway speak TLS.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The certificate of the gateway, with those between it and its CA.
    pub cert: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// If given, clients need a certificate of this CA.
    pub client_ca: Option<PathBuf>,
}

pub fn acceptor(files: &TlsFiles) -> anyhow::Result<TlsAcceptor> {
    let chain = certificates(&files.cert)?;
    let key = PrivateKeyDer::from_pem_slice(&read(&files.key)?)
        .map_err(|error| unusable(&files.key, error))?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .context("no version of TLS")?;
    let builder = match &files.client_ca {
        None => builder.with_no_client_auth(),
        Some(path) => {
            let mut roots = RootCertStore::empty();
            for certificate in certificates(path)? {
                roots
                    .add(certificate)
                    .map_err(|error| unusable(path, error))?;
            }
            let verifier =
                WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
            builder.with_client_cert_verifier(verifier.map_err(|error| unusable(path, error))?)
        }
    };
    let config = builder
        .with_single_cert(chain, key)
        .map_err(|error| unusable(&files.cert, error))?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

fn certificates(path: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    match CertificateDer::pem_slice_iter(&read(path)?).collect::<Result<Vec<_>, _>>() {
        Ok(found) if found.is_empty() => Err(unusable(path, "there is no certificate in it")),
        Ok(found) => Ok(found),
        Err(error) => Err(unusable(path, error)),
    }
}

fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    std::fs::read(path).map_err(|error| unread(path, &error))
}

fn unusable(path: &Path, why: impl std::fmt::Display) -> anyhow::Error {
    usage(format!("{}: cannot be used for TLS: {why}", path.display()))
}

#[cfg(test)]
mod tests {
    use rustls::ClientConfig;
    use rustls::pki_types::ServerName;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio_rustls::TlsConnector;

    use super::*;

    /// Connects to an address, so that the client sends no name.
    async fn talk(files: &TlsFiles, version: &'static rustls::SupportedProtocolVersion) {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(&files.cert).unwrap() {
            roots.add(certificate).unwrap();
        }
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[version])
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let (near, far) = duplex(4_096);
        let connector = TlsConnector::from(Arc::new(config));
        let server = ServerName::try_from("127.0.0.1").unwrap();
        let acceptor = acceptor(files).unwrap();
        let (near, far) = tokio::join!(connector.connect(server, near), acceptor.accept(far));
        let (mut near, mut far) = (near.unwrap(), far.unwrap());
        near.write_all(b"ping").await.unwrap();
        near.flush().await.unwrap();
        let mut heard = [0; 4];
        far.read_exact(&mut heard).await.unwrap();
        assert_eq!(&heard, b"ping");
    }

    #[test]
    fn clients_of_either_version_need_no_server_name() {
        let folder = tempfile::tempdir().unwrap();
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let files = TlsFiles {
            cert: folder.path().join("cert.pem"),
            key: folder.path().join("key.pem"),
            client_ca: None,
        };
        std::fs::write(&files.cert, made.cert.pem()).unwrap();
        std::fs::write(&files.key, made.signing_key.serialize_pem()).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        runtime.unwrap().block_on(async {
            talk(&files, &rustls::version::TLS12).await;
            talk(&files, &rustls::version::TLS13).await;
        });
    }
}
