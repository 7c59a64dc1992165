//! What keeps the time without a leader short. No timer runs out in these tests.

use synod_engine::ids::{Ballot, Slot};
use synod_engine::message::{HeartbeatRole, Message, Prepare};
use synod_engine::output::Outgoing;

use super::ballot;
use super::one::{One, chosen, config, fetch, heartbeat, promise, reject, to};

/// A replica without any slots, and what it sends besides its promise when replica 3 stands with so many.
fn asked_by_candidate(commit_index: u64) -> (One, Vec<Outgoing>) {
    let (mut one, ballot) = (One::new(config(3)), ballot(2, 3));
    one.receive(3, heartbeat(ballot, HeartbeatRole::Candidate, commit_index));
    let prepare = Prepare {
        ballot,
        commit_index: Slot(commit_index),
        successor_of: Ballot::ZERO,
    };
    let mut sent = one.receive(3, Message::Prepare(prepare));
    assert_eq!(sent.pop(), Some(to(&[3], promise(ballot, 0, &[]))));
    (one, sent)
}

/// The candidate may have them only in its WAL, and then sends this replica no Accept.
#[test]
fn an_acceptor_fetches_at_once_what_a_candidate_is_ahead_by() {
    assert_eq!(asked_by_candidate(0).1, []);
    assert_eq!(asked_by_candidate(2).1, [to(&[3], fetch(1, 2))]);
}

#[test]
fn it_says_at_once_that_it_has_caught_up() {
    let (mut one, _) = asked_by_candidate(2);
    one.receive(3, chosen(1, &["a", "b"]));
    assert_eq!(one.told.map(|told| told.commit_index), Some(Slot(2)));
}

#[test]
fn a_leader_that_was_rejected_stands_as_soon_as_its_followers_have_let_go() {
    let (mut one, own) = One::established(config(3));
    one.receive(2, heartbeat(own, HeartbeatRole::Follower, 1));
    one.receive(3, reject(ballot(5, 3)));
    one.at(1).tick();
    assert_eq!(one.role(), HeartbeatRole::Leaderless);
    one.receive(2, heartbeat(own, HeartbeatRole::Leaderless, 1));
    one.tick();
    assert_eq!(one.role(), HeartbeatRole::Candidate);
}
