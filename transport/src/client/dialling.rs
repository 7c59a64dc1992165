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
    pub fn new(identity: &Identity) -> Result<Dialling, TransportError> {
        let calling = (Role::Client, Version::NEWEST);
        Ok(Dialling {
            handshake: endpoint::dialling_config(identity, calling)?,
            inquiry: endpoint::inquiry_config(identity)?,
            clock: identity.clock(),
        })
    }
}
