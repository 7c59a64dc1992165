//! The settings with which the connections of a process call replicas. They share their tickets through them.

use crate::TransportError;
use crate::clock::Clock;
use crate::endpoint;
use crate::identity::Identity;
use crate::version::{Role, Version};

#[derive(Clone)]
pub struct Dialling {
    /// Uses up a ticket, if there is one, whether the replica answers or not.
    pub handshake: quinn::ClientConfig,
    /// Only finds out whether the replica is there.
    pub inquiry: quinn::ClientConfig,
    /// Tells whether the certificates of a replica have expired.
    pub clock: Clock,
}

impl Dialling {
    pub fn new(identity: &Identity, mtu_max: u16) -> Result<Dialling, TransportError> {
        let calling = (Role::Client, Version::NEWEST);
        Ok(Dialling {
            handshake: endpoint::client_config(identity, calling, mtu_max)?,
            inquiry: endpoint::inquiry_config(identity, mtu_max)?,
            clock: identity.clock(),
        })
    }
}
