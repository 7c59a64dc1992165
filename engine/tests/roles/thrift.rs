//! A leader sends values at once only to the followers that a quorum needs.

use synod_engine::config::Config;
use synod_engine::entry::VoterChange;
use synod_engine::ids::{Ballot, ReplicaId, Time};
use synod_engine::message::{HeartbeatRole, Message, ReadQuestion};
use synod_engine::metrics;
use synod_engine::output::Outgoing;
use synod_engine::replica::Input;
use synod_engine::seams::RoundTrip;
use synod_engine::wire::client::Request;

use super::one::{MS, One, accepted, config, heartbeat, promise, request};

const US: u64 = 1_000;

/// A leader of three with an interval of 4 ms. Slot 2 was proposed at 0 and took `took_us`, and replica 2 was the first to accept it.
fn thrifty(took_us: u64) -> (One, Ballot) {
    thrifty_with(config(3), took_us)
}

fn thrifty_with(mut config: Config, took_us: u64) -> (One, Ballot) {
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

/// A closed loop with one value of 100 KiB in flight, which takes 300 µs.
struct Heavy {
    one: One,
    own: Ballot,
    slot: u64,
}

impl Heavy {
    /// After the leader has sent backlogs of the least length, behind which packets took `queue_us` longer than on an idle link.
    fn with_queue(queue_us: Option<u64>) -> Heavy {
        Heavy::of(config(3), queue_us)
    }

    fn of(config: Config, queue_us: Option<u64>) -> Heavy {
        let values = if config.limits.cache_bytes_max < 512 << 10 {
            2
        } else {
            3
        };
        let (one, own) = thrifty_with(config, 300);
        let mut heavy = Heavy { one, own, slot: 2 };
        // The window of the other follower has to grow first.
        let backlogs: Vec<_> = (0..100).map(|_| heavy.backlog()).collect();
        assert_eq!(backlogs[50..], [(values, 0); 50]);
        if let Some(queue_us) = queue_us {
            heavy.report(2, 0);
            heavy.report(3, queue_us);
        }
        heavy
    }

    fn report(&mut self, peer: u8, queue_us: u64) {
        let round_trip = RoundTrip {
            usual_ns: (50 + queue_us) * US,
            ..RoundTrip::steady(50 * US)
        };
        let peer = ReplicaId(peer);
        self.one.step(Input::RoundTrip { peer, round_trip });
    }

    /// The slots that the other follower is sent at once.
    fn propose(&mut self) -> Vec<u64> {
        const BYTES: u32 = 100 << 10;
        let commands = [&BYTES.to_le_bytes()[..], &[0; BYTES as usize]].concat();
        let long = Request {
            count: 1,
            commands: commands.into(),
            ..request(0)
        };
        self.slot += 1;
        of_other(values(self.one.step(Input::Entry(long.into()))))
    }

    /// Goes on until the other follower gets values. Returns their number, and how many µs after the last proposal they left.
    fn backlog(&mut self) -> (usize, u64) {
        for _ in 0..100 {
            let (at_us, mut sent) = (self.one.now / US, self.propose());
            if sent.is_empty() && self.one.replica.deadline() < Time((at_us + 300) * US) {
                sent = of_other(wait(&mut self.one).1);
            }
            let waited_us = self.one.now / US - at_us;
            accept(&mut self.one, at_us + 300, (2, self.own), self.slot);
            if let Some(last) = sent.last() {
                self.one.receive(3, accepted(self.own, *last));
                return (sent.len(), waited_us);
            }
        }
        panic!("the other follower gets nothing");
    }
}

fn of_other(values: Vec<(u8, u64)>) -> Vec<u64> {
    let of_other = values.into_iter().filter(|(to, _)| *to == 3);
    of_other.map(|(_, slot)| slot).collect()
}

/// The links have 200 µs for it.
#[test]
fn only_so_many_bytes_are_withheld_as_the_links_carry_while_a_value_waits_for_disks() {
    for (queue_us, values) in [(None, 3), (Some(900), 3), (Some(110), 6), (Some(0), 11)] {
        let found = Heavy::with_queue(queue_us).backlog().0;
        assert_eq!(found, values, "with {queue_us:?}");
    }
}

#[test]
fn a_backlog_fits_into_the_memory_of_the_leader() {
    for (cache_kib, queue_us, values) in [(700, Some(0), 4), (300, Some(0), 2), (300, None, 2)] {
        let mut config = config(3);
        config.limits.cache_bytes_max = cache_kib << 10;
        let found = Heavy::of(config, queue_us).backlog().0;
        assert_eq!(found, values, "with {cache_kib} KiB and {queue_us:?}");
    }
}

#[test]
fn a_value_has_a_head_start_before_a_long_backlog_unless_the_links_are_slow() {
    for (queue_us, head_start_us) in [(110, 100), (900, 0)] {
        let mut heavy = Heavy::with_queue(Some(queue_us));
        assert_eq!(heavy.backlog().1, head_start_us);
        assert_eq!(heavy.one.count(metrics::THRIFT_TIMEOUTS), 0);
    }
}

#[test]
fn later_values_do_not_put_off_a_backlog() {
    let mut heavy = Heavy::with_queue(Some(110));
    for _ in 0..5 {
        assert_eq!(heavy.propose(), []);
        heavy.one.now += 300 * US;
        heavy.one.receive(2, accepted(heavy.own, heavy.slot));
    }
    let complete_us = heavy.one.now / US;
    assert_eq!(heavy.propose(), []);
    heavy.one.now += 50 * US;
    assert_eq!(heavy.propose(), []);
    let (at_us, sent) = wait(&mut heavy.one);
    assert_eq!((at_us, of_other(sent).len()), (complete_us + 100, 7));
}

#[test]
fn a_short_backlog_leaves_at_once_on_fast_links_too() {
    for withheld in [0, 2] {
        let mut heavy = Heavy::with_queue(Some(0));
        for _ in 0..withheld {
            heavy.propose();
            heavy.one.receive(2, accepted(heavy.own, heavy.slot));
        }
        heavy.one.now += 4 * MS;
        assert_eq!(heavy.propose().len(), withheld + 1);
    }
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
