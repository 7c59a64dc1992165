//! The model asks for relays in a leader's place. A real one asks for less, and only under a load that no search could go through.

use synod_engine::ids::{ReplicaId, Slot};
use synod_engine::message::{Message, Relay};
use synod_engine::replica::Replica;

use crate::model::node::{Sent, peers};

/// Each follower is to pass all that is chosen on to the other one.
pub fn questions(leader: &Replica) -> Sent {
    let followers: Vec<ReplicaId> = peers(leader.config().replica).collect();
    let question = |to| Relay {
        ballot: leader.promised(),
        to,
        kept_from: Slot(1),
        from: Slot(1),
        count: leader.commit_index().0 as u32,
    };
    let routes = followers.iter().zip(followers.iter().rev());
    routes
        .map(|(via, to)| (*via, Message::Relay(question(*to))))
        .collect()
}
