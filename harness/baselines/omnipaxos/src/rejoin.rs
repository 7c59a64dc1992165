//! When a replica that has restarted asks its peers for a new `Prepare`.
//!
//! The library asks at its start, when no link is up, and again after a second. Its manual wants a call of `reconnected` for each new
//! connection. Each direction has one of its own here, and the answer needs the other one, so both are waited for.

use synod_engine::ids::{ReplicaId, ReplicaSet};

#[derive(Default)]
pub struct Rejoin {
    /// Peers that frames can be sent to.
    linked: ReplicaSet,
    asked: ReplicaSet,
}

impl Rejoin {
    pub fn on_link_ready(&mut self, peer: ReplicaId) {
        self.linked.insert(peer);
        self.asked.remove(peer);
    }

    /// A frame of this peer has arrived. Returns whether it is to be asked now.
    pub fn on_frame(&mut self, peer: ReplicaId) -> bool {
        let is_due = self.linked.contains(peer) && !self.asked.contains(peer);
        if is_due {
            self.asked.insert(peer);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_asked_once_when_both_directions_work() {
        let (mut rejoin, peer) = (Rejoin::default(), ReplicaId(2));
        assert!(!rejoin.on_frame(peer));
        rejoin.on_link_ready(peer);
        assert!(!rejoin.on_frame(ReplicaId(3)));
        assert_eq!([(); 2].map(|()| rejoin.on_frame(peer)), [true, false]);
    }
}
