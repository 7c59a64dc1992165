//! Replacing the certificates of a running replica or client.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use rustls::pki_types::CertificateDer;

use crate::TransportError;
use crate::certificate::Revoked;
use crate::counters::Counters;
use crate::handshake::HandshakeError;
use crate::identity::Identity;

/// What uses certificates and can be given others, from any thread.
pub trait Renewable: Send + Sync {
    /// Uses `identity` for new connections. After an error, the old one remains in use.
    fn renew(&self, identity: Identity) -> Result<(), TransportError>;

    /// The current identity.
    fn identity(&self) -> Identity;

    fn counters(&self) -> &Counters;
}

/// A handle to replace the identity of a running transport from any thread. It does not keep the transport alive.
#[derive(Clone)]
pub struct Renewal(Weak<dyn Renewable>);

impl Renewal {
    pub(crate) fn new<T: Renewable + 'static>(target: &Arc<T>) -> Renewal {
        let target: Weak<T> = Arc::downgrade(target);
        Renewal(target)
    }

    /// Uses `identity` for new connections. Existing ones continue, but a replica closes those whose certificate has now been revoked.
    /// The cipher remains the same, and after an error nothing has changed.
    pub fn renew(&self, identity: Identity) -> Result<(), TransportError> {
        let Some(target) = self.0.upgrade() else {
            return Ok(());
        };
        let trusted = identity.expect_trusted().map_err(TransportError::from);
        let renewed =
            trusted.and_then(|()| target.renew(identity.with_cipher(target.identity().cipher())));
        match &renewed {
            Ok(()) => target.counters().certificate_renewals.add(1),
            Err(_) => target.counters().certificate_renewals_refused.add(1),
        }
        renewed
    }

    /// Replaces only the list of revoked certificates. That works even if the own certificate has expired.
    pub fn revoke(&self, revoked: Revoked) -> Result<(), TransportError> {
        match self.0.upgrade() {
            Some(target) => target.renew(target.identity().with_revoked(revoked)),
            None => Ok(()),
        }
    }

    /// Counts a failed attempt to read new files.
    pub fn note_refused(&self) {
        if let Some(target) = self.0.upgrade() {
            target.counters().certificate_renewals_refused.add(1);
        }
    }

    /// The current identity, or `None` if the transport has ended.
    pub fn identity(&self) -> Option<Identity> {
        Some(self.0.upgrade()?.identity())
    }
}

/// Fails, and reports the connection to `address` as closed, if the certificate of its other side is revoked. TLS only knows those
/// that were when its handshake began.
pub fn expect_unrevoked(
    identity: &Identity,
    address: SocketAddr,
    leaf: impl FnOnce() -> Option<CertificateDer<'static>>,
    counters: &Counters,
) -> Result<(), HandshakeError> {
    let revoked = identity.revoked();
    if !revoked.is_empty()
        && let Some(fingerprint) = leaf().and_then(|leaf| revoked.find(&leaf))
    {
        counters.revoked_connections.add(1);
        let error = HandshakeError::Revoked(fingerprint);
        tracing::warn!("the connection to {address} is closed: {error}");
        return Err(error);
    }
    Ok(())
}
