//! What is sent again on evidence of a loss. Unless a test sets the time, no timer runs out.

use synod_engine::ids::{Ballot, ReplicaId, Slot};
use synod_engine::message::{HeartbeatRole, Message, Missing};
use synod_engine::output::Outgoing;
use synod_engine::replica::Input;

use super::ballot;
use super::one::{
    One, accept, accepted, chosen, config, fetch, heartbeat, leading, prepare, request, to, value,
};

fn missing(ballot: Ballot, from: u64) -> Message {
    let from = Slot(from);
    Message::Missing(Missing { ballot, from })
}

fn link_ready(peer: u8) -> Input {
    Input::LinkReady(ReplicaId(peer))
}

fn slots(sent: &[Outgoing]) -> Vec<u64> {
    let slots = sent.iter().filter_map(|sent| match &sent.message {
        Message::Accept(accept) => Some(accept.slot.0),
        _ => None,
    });
    slots.collect()
}

/// A leader whose slots 2 and 3 are on their way.
fn streaming() -> (One, Ballot) {
    let (mut one, own) = One::established(config(3));
    for slot in [2, 3] {
        assert_eq!(slots(&one.step(Input::Entry(request(10).into()))), [slot]);
    }
    (one, own)
}

#[test]
fn a_leader_continues_where_the_first_heartbeat_on_a_new_link_says() {
    let (mut one, own) = streaming();
    let behind = || heartbeat(own, HeartbeatRole::Follower, 1);
    one.step(link_ready(3));
    assert_eq!(one.receive(2, behind()), [], "they may still arrive");
    assert_eq!(one.step(link_ready(2)), []);
    assert_eq!(slots(&one.receive(2, behind())), [2, 3]);
    assert_eq!(one.receive(2, behind()), []);
}

#[test]
fn a_follower_says_at_once_what_it_has_received_and_what_is_durable() {
    let (mut one, leader) = (One::new(config(3)), ballot(3, 2));
    one.receive(2, accept(leader, 1, 0, value("a")));
    one.disk_hangs = true;
    one.receive(2, accept(leader, 2, 0, value("b")));
    one.told = None;
    assert_eq!(one.step(link_ready(2)), [to(&[2], accepted(leader, 1))]);
    assert_eq!(one.told.as_ref().map(|told| told.received), Some(Slot(2)));
    assert_eq!(one.step(link_ready(3)), []);
}

#[test]
fn a_candidate_asks_that_peer_again_once_its_own_promise_is_durable() {
    let mut one = One::new(config(3));
    one.disk_hangs = true;
    one.hear_all();
    one.tick();
    assert_eq!(one.step(link_ready(2)), []);
    one.disk();
    let own = one.replica.promised();
    assert_eq!(one.step(link_ready(2)), [to(&[2], prepare(own))]);
}

#[test]
fn a_fetch_is_repeated_if_the_link_to_its_source_was_down() {
    let (mut one, leader) = (One::new(config(3)), ballot(3, 2));
    one.receive(2, leading(leader, 5));
    one.at(200).receive(2, leading(leader, 5));
    assert_eq!(one.tick(), [to(&[2], fetch(1, 5))]);
    one.step(link_ready(3));
    assert_eq!(one.tick(), []);
    assert_eq!(one.step(link_ready(2)), [to(&[2], fetch(1, 5))]);
    // Also right after it has made progress.
    assert_eq!(one.receive(2, chosen(1, &["a"])), [to(&[2], fetch(2, 5))]);
    assert_eq!(one.step(link_ready(2)), [to(&[2], fetch(2, 5))]);
}

#[test]
fn a_download_continues_when_the_link_to_its_source_is_back() {
    let mut one = One::new(config(3));
    let mut trimmed = leading(ballot(3, 2), 99);
    if let Message::Heartbeat(heartbeat) = &mut trimmed {
        heartbeat.trim_floor = Slot(90);
    }
    one.receive(2, trimmed.clone());
    one.at(200).receive(2, trimmed);
    let asked = one.tick();
    assert!(matches!(asked[0].message, Message::FetchSnapshot(_)));
    assert_eq!(one.step(link_ready(3)), []);
    assert_eq!(one.step(link_ready(2)), asked);
}

#[test]
fn an_acceptor_reports_each_gap_once() {
    let (mut one, leader) = (One::new(config(3)), ballot(3, 2));
    let mut gets = |ballot, slot| one.receive(2, accept(ballot, slot, 0, value("a")));
    gets(leader, 1);
    assert_eq!(gets(leader, 3), [to(&[2], missing(leader, 2))]);
    assert_eq!(gets(leader, 4), []);
    assert_eq!(gets(leader, 2), [to(&[2], accepted(leader, 2))]);
    assert_eq!(gets(leader, 4), [to(&[2], missing(leader, 3))]);
    let next = ballot(4, 2);
    assert!(gets(next, 4).contains(&to(&[2], missing(next, 1))));
}

#[test]
fn what_the_disk_had_no_room_for_is_asked_for_when_it_has() {
    let mut config = config(3);
    config.limits.unsynced_bytes_max = 1_000;
    let (mut one, leader) = (One::new(config), ballot(3, 2));
    one.disk_hangs = true;
    for slot in 1..=3 {
        let sent = one.receive(2, accept(leader, slot, 0, vec![0; 1_000].into()));
        assert_eq!(sent, []);
    }
    assert!(one.disk().contains(&to(&[2], missing(leader, 2))));
}

#[test]
fn a_leader_sends_again_what_is_missing_and_counts_nothing_as_acknowledged() {
    let (mut one, own) = streaming();
    let later = ballot(own.round + 1, 1);
    for ignored in [missing(later, 2), missing(own, 1), missing(own, 9)] {
        assert_eq!(one.receive(2, ignored), []);
    }
    assert_eq!(slots(&one.receive(2, missing(own, 3))), [3]);
    assert_eq!(one.replica.commit_index(), Slot(1));
}

/// On a narrow link, the promise for the next ballot would wait behind all copies.
#[test]
fn a_long_promise_is_repeated_only_when_it_must_have_arrived_or_its_link_was_down() {
    let mut one = One::new(config(3));
    one.receive(2, accept(ballot(1, 2), 1, 0, vec![7; 500_000].into()));
    let promises_at = |one: &mut One, ms| {
        let sent = one.at(ms).receive(3, prepare(ballot(2, 3)));
        sent.iter()
            .any(|each| matches!(each.message, Message::Promise(_)))
    };
    let promised = [5_000, 5_200, 5_999, 6_000, 6_200].map(|ms| promises_at(&mut one, ms));
    assert_eq!(promised, [true, false, false, true, false]);
    one.step(link_ready(3));
    assert!(promises_at(&mut one, 6_201));
}

#[test]
fn what_was_requested_from_a_peer_that_is_gone_is_requested_from_another() {
    let (mut one, leader) = (One::new(config(3)), ballot(1, 2));
    for ms in [0, 200] {
        one.at(ms).receive(2, leading(leader, 9));
        one.receive(3, heartbeat(leader, HeartbeatRole::Follower, 9));
    }
    assert_eq!(one.tick(), [to(&[3], fetch(1, 9))]);
    assert_eq!(one.receive(3, chosen(1, &["a"])), [to(&[3], fetch(2, 9))]);
    let gone = Input::PeerGone(ReplicaId(3));
    assert_eq!(one.step(gone), [to(&[2], fetch(2, 9))]);
    assert_eq!(one.receive(2, chosen(2, &["b"])), [to(&[2], fetch(3, 9))]);
}

#[test]
fn a_link_that_holds_useless_values_gets_new_ones_once_it_is_empty() {
    let (mut one, _) = One::established(config(3));
    let peer = ReplicaId(2);
    let inputs = [
        Input::Unsent {
            peer,
            bytes: 1 << 20,
        },
        Input::Entry(request(10).into()),
        Input::Unsent { peer, bytes: 0 },
    ];
    let is_sent = inputs.map(|input| one.step(input).iter().any(|sent| sent.to.contains(peer)));
    assert_eq!(is_sent, [false, false, true]);
}

#[test]
fn a_value_is_not_late_because_the_one_before_waits_for_a_disk() {
    let (mut one, own) = One::established(config(3));
    one.step(Input::Entry(request(10).into()));
    let mut unsynced = heartbeat(own, HeartbeatRole::Follower, 1);
    if let Message::Heartbeat(heartbeat) = &mut unsynced {
        heartbeat.received = Slot(2);
    }
    one.receive(2, unsynced.clone());
    one.at(250).step(Input::Entry(request(10).into()));
    let resent = [251, 450].map(|ms| slots(&one.at(ms).receive(2, unsynced.clone())));
    assert_eq!(resent, [vec![], vec![3]]);
}
