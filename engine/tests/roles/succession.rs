//! Why a leader was replaced, as its followers tell their operator.

use synod_engine::ids::{ReplicaId, Slot};
use synod_engine::message::{Message, Prepare};
use synod_engine::output::LeaderEnd;
use synod_engine::replica::Input;

use super::ballot;
use super::one::{One, config, leading, prepare, reject};

#[test]
fn a_follower_knows_whether_its_leader_handed_over_died_or_fell_silent() {
    let (old, new) = (ballot(3, 2), ballot(4, 3));
    let message = |message| Input::Message {
        from: ReplicaId(3),
        message,
    };
    let successor = Message::Prepare(Prepare {
        ballot: new,
        commit_index: Slot::ZERO,
        successor_of: old,
    });
    for (input, expected) in [
        (message(successor), LeaderEnd::HandedOver),
        (message(prepare(new)), LeaderEnd::Silent),
        (Input::PeerGone(ReplicaId(2)), LeaderEnd::ProcessEnded),
    ] {
        let mut one = One::new(config(3));
        one.receive(2, leading(old, 0));
        assert_eq!(one.replica.former_end(), None);
        one.at(1_000).input(input);
        one.receive(3, leading(new, 0));
        assert_eq!(one.replica.former_end(), Some(expected));
    }
}

#[test]
fn a_leader_knows_that_it_was_outvoted() {
    let (mut one, own) = One::established(config(3));
    for peer in [2, 3] {
        one.receive(peer, reject(ballot(own.round + 1, 3)));
    }
    assert_eq!(one.replica.former_end(), Some(LeaderEnd::Outvoted));
}
