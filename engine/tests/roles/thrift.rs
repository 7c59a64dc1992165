//! A leader sends values at once only to the followers that a quorum needs.

use synod_engine::entry::VoterChange;
use synod_engine::ids::{Ballot, ReplicaId, Time};
use synod_engine::message::{HeartbeatRole, Message, ReadQuestion};
use synod_engine::metrics;
use synod_engine::output::Outgoing;
use synod_engine::replica::Input;
use synod_engine::wire::client::Request;

use super::one::{MS, One, accepted, config, heartbeat, promise, request};

const US: u64 = 1_000;

/// A leader of three with an interval of 4 ms. Slot 2 was proposed at 0 and took `took_us`, and replica 2 was the first to accept it.
fn thrifty(took_us: u64) -> (One, Ballot) {
    let mut config = config(3);
    config.timers.thrift_ns = 4 * MS;
    let (mut one, own) = One::established(config);
    one.receive(3, promise(own, 0, &[]));
    assert_eq!(propose(&mut one, 0), [(2, 2), (3, 2)]);
    accept(&mut one, took_us, (2, own), 2);
    (one, own)
}

/// Each follower that was sent a value, and its slot.
fn values(sent: Vec<Outgoing>) -> Vec<(u8, u64)> {
    let mut values = Vec::new();
    for outgoing in sent {
        if let Message::Accept(accept) = outgoing.message {
            values.extend(outgoing.to.iter().map(|to| (to.0, accept.slot.0)));
        }
    }
    values
}

fn propose(one: &mut One, at_us: u64) -> Vec<(u8, u64)> {
    one.now = at_us * US;
    values(one.step(Input::Entry(request(10).into())))
}

fn accept(one: &mut One, at_us: u64, (from, own): (u8, Ballot), slot: u64) -> Vec<(u8, u64)> {
    one.now = at_us * US;
    values(one.receive(from, accepted(own, slot)))
}

/// Lets the time pass until the leader has something to do.
fn wait(one: &mut One) -> (u64, Vec<(u8, u64)>) {
    let Time(deadline) = one.replica.deadline();
    one.now = deadline;
    (deadline / US, values(one.tick()))
}

#[test]
fn the_other_follower_gets_several_values_together_with_a_new_one() {
    let (mut one, own) = thrifty(500);
    for (at_us, slot) in [(1_000, 3), (2_000, 4)] {
        assert_eq!(propose(&mut one, at_us), [(2, slot)]);
        assert_eq!(accept(&mut one, at_us + 500, (2, own), slot), []);
    }
    assert_eq!(propose(&mut one, 4_000), [(2, 5), (3, 3), (3, 4), (3, 5)]);
    assert_eq!(one.count(metrics::THRIFT_TIMEOUTS), 0);
    assert_eq!(one.count(metrics::ACCEPTS_RESENT), 0);
}

#[test]
fn the_last_values_are_not_withheld_for_ever() {
    let (mut one, own) = thrifty(500);
    propose(&mut one, 1_000);
    accept(&mut one, 1_500, (2, own), 3);
    assert_eq!(wait(&mut one), (8_000, vec![(3, 3)]));
    assert_eq!(wait(&mut one), (30_000, vec![]), "only a heartbeat is left");
}

#[test]
fn an_overdue_value_goes_to_the_other_follower_which_then_takes_the_place() {
    let (mut one, own) = thrifty(500);
    assert_eq!(propose(&mut one, 1_000), [(2, 3)]);
    for (at_us, expected) in [(1_999, vec![]), (2_000, vec![(3, 3)])] {
        one.now = at_us * US;
        assert_eq!(values(one.disk()), expected, "any turn will do");
    }
    assert_eq!(one.count(metrics::THRIFT_TIMEOUTS), 1);
    accept(&mut one, 2_500, (3, own), 3);
    assert_eq!(propose(&mut one, 3_000), [(3, 4)]);
}

#[test]
fn a_leader_is_not_woken_for_an_overdue_value_before_an_interval_has_passed() {
    let (mut one, _) = thrifty(500);
    assert_eq!(propose(&mut one, 1_000), [(2, 3)]);
    assert_eq!(wait(&mut one), (5_000, vec![(3, 3)]));
}

#[test]
fn a_value_after_a_pause_goes_to_everybody() {
    let (mut one, _) = thrifty(500);
    assert_eq!(propose(&mut one, 4_000), [(2, 3), (3, 3)]);
}

#[test]
fn nothing_is_withheld_on_a_long_path() {
    let (mut one, _) = thrifty(4_000);
    assert_eq!(propose(&mut one, 4_000), [(2, 3), (3, 3)]);
    assert_eq!(propose(&mut one, 4_100), [(2, 4), (3, 4)]);
}

#[test]
fn nothing_is_withheld_while_the_disk_of_the_leader_is_the_slowest() {
    let (mut one, own) = thrifty(500);
    one.disk_hangs = true;
    propose(&mut one, 4_000);
    for follower in [2, 3] {
        accept(&mut one, 4_500, (follower, own), 3);
    }
    assert_eq!(propose(&mut one, 4_600), [(2, 4), (3, 4)]);
}

#[test]
fn only_so_many_bytes_are_withheld() {
    let (mut one, own) = thrifty(500);
    const BYTES: u32 = 60 << 10;
    let long = Request {
        count: 1,
        commands: [&BYTES.to_le_bytes()[..], &[0; BYTES as usize]]
            .concat()
            .into(),
        ..request(0)
    };
    let mut sent = Vec::new();
    for slot in 3..=7 {
        let of_slot = values(one.step(Input::Entry(long.clone().into())));
        sent.push(of_slot.contains(&(3, 3)));
        one.receive(2, accepted(own, slot));
    }
    assert_eq!(sent, [false, false, false, false, true]);
}

#[test]
fn whoever_waits_for_the_other_follower_does_not_wait_for_the_interval() {
    let question = Message::ReadQuestion(ReadQuestion { life: 1, number: 1 });
    let reads = Input::Message {
        from: ReplicaId(3),
        message: question,
    };
    for input in [reads, Input::WantHeld, Input::HandOver(ReplicaId(3))] {
        let (mut one, own) = thrifty(500);
        one.receive(3, heartbeat(own, HeartbeatRole::Follower, 2));
        assert_eq!(propose(&mut one, 1_000), [(2, 3)]);
        assert_eq!(values(one.step(input)), [(3, 3)]);
    }
}

#[test]
fn after_a_change_of_voters_the_next_value_goes_to_all_of_them() {
    let (mut one, own) = thrifty(500);
    one.step(Input::Change(VoterChange::Remove(ReplicaId(2))));
    assert_eq!(accept(&mut one, 1_000, (2, own), 3), [(3, 3), (3, 4)]);
}
