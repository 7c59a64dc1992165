//! A former leader stops replying to commands. Clients keep their connection to it as a spare, and would get each reply twice.

use super::Admission;
use crate::ids::{ReplicaId, Time};

/// For so long, its replies may still be the first ones, or the only ones.
const REDIRECTION_NS: u64 = 300_000_000;

/// How far clients have moved to another replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Redirection {
    #[default]
    None,
    Since(Time),
    Complete,
}

impl Admission {
    /// Tells who leads as far as the replica `own` knows, before values are applied.
    pub fn note_leader(&mut self, now: Time, leader: Option<ReplicaId>, own: ReplicaId) {
        self.redirection = match self.redirection {
            _ if leader == Some(own) => Redirection::None,
            Redirection::None if leader.is_some() => Redirection::Since(now),
            Redirection::Since(at) if now.since(at) >= REDIRECTION_NS => Redirection::Complete,
            unchanged => unchanged,
        };
    }
}
