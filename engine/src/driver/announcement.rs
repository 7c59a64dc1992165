//! What every client is told without asking: who leads, and where the members are.

use bytes::BytesMut;

use super::Driver;
use crate::ids::{ReplicaId, ReplicaSet};
use crate::output::Leadership;
use crate::seams::{Network, SnapshotStore, StateMachine, Wal};
use crate::wire::client::ServerMessage;

/// The last announcement.
#[derive(Debug)]
pub(super) struct Announced {
    leadership: Leadership,
    members: ReplicaSet,
    /// Those among them whose addresses were not known, and whether one of these has connected since.
    unknown: ReplicaSet,
    is_outdated: bool,
}

impl Announced {
    /// Nothing was announced, and nothing is news until a leader is known.
    pub(super) fn new(members: ReplicaSet) -> Announced {
        Announced {
            leadership: Leadership::UNKNOWN,
            members,
            unknown: ReplicaSet::default(),
            is_outdated: false,
        }
    }

    /// A member that was added later is known only by its connection.
    pub(super) fn note_link(&mut self, peer: ReplicaId) {
        self.is_outdated |= self.unknown.contains(peer);
    }
}

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// Tells the clients who leads now, or who belongs to the cluster now.
    #[inline]
    pub(super) fn announce(&mut self) {
        let members = self.replica.config().voters;
        let has_addresses =
            std::mem::take(&mut self.announced.is_outdated) && self.knows_more_addresses();
        if self.out.leadership.is_some() || members != self.announced.members || has_addresses {
            self.announce_news(members);
        }
    }

    fn knows_more_addresses(&self) -> bool {
        !self.network.addresses(self.announced.unknown).is_empty()
    }

    #[inline(never)]
    fn announce_news(&mut self, members: ReplicaSet) {
        if let Some(leadership) = self.out.leadership.take() {
            // Entries admitted under an earlier leadership are settled by what gets applied.
            self.admission.forget_admitted();
            self.held.forget();
            self.announced.leadership = leadership;
        }
        self.announced.members = members;
        let mut frames = BytesMut::new();
        let addresses = self.network.addresses(members);
        let is_unknown = |member: &ReplicaId| addresses.iter().all(|(known, _)| known != member);
        self.announced.unknown = members.iter().filter(is_unknown).collect();
        if !addresses.is_empty() {
            // They come first, so that a client can go to a leader that is new to it.
            frames.extend_from_slice(&ServerMessage::Addresses(addresses).encode());
        }
        let Leadership { ballot, leader } = self.announced.leadership;
        frames.extend_from_slice(&ServerMessage::Leader { ballot, leader }.encode());
        self.network.announce(frames.freeze());
    }
}
