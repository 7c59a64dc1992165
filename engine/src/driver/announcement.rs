//! What every client is told without asking: who leads, and where the members are.

use bytes::BytesMut;

use super::Driver;
use crate::ids::{ReplicaId, ReplicaSet, Slot, Time};
use crate::output::Leadership;
use crate::seams::{Network, SnapshotStore, StateMachine, Wal};
use crate::wire::client::ServerMessage;

/// The last announcement.
#[derive(Debug)]
pub(super) struct Announced {
    leadership: Leadership,
    members: ReplicaSet,
    /// `None` before the first announcement.
    addresses: Option<Vec<(ReplicaId, String)>>,
    /// A peer has connected since, perhaps from an address that was not known.
    pub(super) has_new_link: bool,
}

impl Announced {
    /// Nothing was announced, and nothing is news until a leader is known.
    pub(super) fn new(members: ReplicaSet) -> Announced {
        Announced {
            leadership: Leadership::UNKNOWN,
            members,
            addresses: None,
            has_new_link: false,
        }
    }
}

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// Tells the clients who leads now, or who belongs to the cluster now.
    #[inline]
    pub(super) fn announce(&mut self) {
        let members = self.replica.config().voters;
        let has_addresses =
            std::mem::take(&mut self.announced.has_new_link) && self.knows_more_addresses();
        if self.out.leadership.is_some() || members != self.announced.members || has_addresses {
            self.announce_news(members);
        }
    }

    /// Whoever leads replies, even before it may say so.
    pub(super) fn note_leader(&mut self, now: Time) {
        let (own, known) = (
            self.replica.config().replica,
            self.replica.leadership().leader,
        );
        let leader = self.replica.leads().then_some(own).or(known);
        self.admission.note_leader(now, leader, own);
    }

    fn knows_more_addresses(&self) -> bool {
        let told = self.announced.addresses.as_ref();
        told.is_some_and(|told| self.addresses().iter().any(|each| !told.contains(each)))
    }

    fn addresses(&self) -> Vec<(ReplicaId, String)> {
        let members = self.replica.config().voters;
        let is_later = |id: &ReplicaId| self.replica.members().since(*id) > Slot::ZERO;
        self.network
            .addresses(members, members.iter().filter(is_later).collect())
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
        let addresses = self.addresses();
        self.announced.addresses = Some(addresses.clone());
        if !addresses.is_empty() {
            // They come first, so that a client can go to a leader that is new to it.
            frames.extend_from_slice(&ServerMessage::Addresses(addresses).encode());
        }
        let Leadership { ballot, leader } = self.announced.leadership;
        frames.extend_from_slice(&ServerMessage::Leader { ballot, leader }.encode());
        self.network.announce(frames.freeze());
    }
}
