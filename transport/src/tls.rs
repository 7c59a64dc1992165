//! TLS 1.3 with certificates on both sides, and with tickets for clients that return. Nothing is sent before the handshake is
//! complete (0-RTT).

use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::server::WebPkiClientVerifier;

use crate::counters::Counters;
use crate::crypto::provider;
use crate::identity::Identity;
use crate::tickets::{TICKETS_PER_HANDSHAKE, Tickets};
use crate::verifiers::Screened;
use crate::version::{Role, Version};

/// The configuration for accepting connections. A certificate signed by the cluster's CA is required. The name in it
/// is checked later, when the Hello shows which one it must be.
pub fn server_config(
    identity: &Identity,
    newest: Version,
    counters: &Arc<Counters>,
) -> Result<Arc<rustls::ServerConfig>, rustls::Error> {
    let mut config = accepting(identity, newest)?;
    config.ticketer = Arc::new(Tickets::new(identity, Arc::clone(counters)));
    config.send_tls13_tickets = TICKETS_PER_HANDSHAKE;
    Ok(Arc::new(config))
}

/// The configuration for initiating connections. The handshake checks the server's name.
pub fn client_config(
    identity: &Identity,
    calling: (Role, Version),
    resumption: Resumption,
) -> Result<Arc<rustls::ClientConfig>, rustls::Error> {
    let mut config = dialling(identity, calling)?;
    config.resumption = resumption;
    Ok(Arc::new(config))
}

/// The same TLS over TCP, which only comparisons use: for initiating connections in this role, and for accepting them.
#[doc(hidden)]
pub fn tls_over_tcp(
    identity: &Identity,
    role: Role,
) -> Result<(rustls::ClientConfig, rustls::ServerConfig), rustls::Error> {
    let newest = Version::NEWEST;
    let dialling = dialling(identity, (role, newest))?;
    Ok((dialling, accepting(identity, newest)?))
}

fn provider_of(identity: &Identity, role: Role) -> Arc<rustls::crypto::CryptoProvider> {
    let mut provider = provider(identity.cipher(), role);
    if let Some(random) = identity.hello_random {
        Arc::make_mut(&mut provider).secure_random = random;
    }
    provider
}

fn accepting(identity: &Identity, newest: Version) -> Result<rustls::ServerConfig, rustls::Error> {
    // A client offers only some of what a peer does, and the caller's order counts.
    let provider = provider_of(identity, Role::Peer);
    let verifier = WebPkiClientVerifier::builder_with_provider(identity.roots(), provider.clone())
        .build()
        .map_err(|error| rustls::Error::General(error.to_string()))?;
    let verifier = Screened::new(verifier, identity);
    let mut config =
        rustls::ServerConfig::builder_with_details(provider, Arc::new(identity.clock()))
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_single_cert(identity.chain(), identity.key())?;
    let peers = newest.protocols(Role::Peer);
    config.alpn_protocols = peers.chain(newest.protocols(Role::Client)).collect();
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn dialling(
    identity: &Identity,
    (role, newest): (Role, Version),
) -> Result<rustls::ClientConfig, rustls::Error> {
    let provider = provider_of(identity, role);
    let verifier = WebPkiServerVerifier::builder_with_provider(identity.roots(), provider.clone())
        .build()
        .map_err(|error| rustls::Error::General(error.to_string()))?;
    let verifier: Arc<dyn ServerCertVerifier> = verifier;
    let verifier = Screened::new(verifier, identity);
    let mut config =
        rustls::ClientConfig::builder_with_details(provider, Arc::new(identity.clock()))
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_auth_cert(identity.chain(), identity.key())?;
    config.alpn_protocols = newest.protocols(role).collect();
    config.resumption = Resumption::disabled();
    Ok(config)
}
