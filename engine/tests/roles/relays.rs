//! Under a heavy load, followers that no quorum needs get their values from other followers.

use synod_engine::config::Config;
use synod_engine::entry::VoterChange;
use synod_engine::ids::{Ballot, ReplicaId, Slot, Time};
use synod_engine::message::{Heartbeat, HeartbeatRole, Message, Missing, ReadQuestion};
use synod_engine::metrics;
use synod_engine::output::Outgoing;
use synod_engine::replica::Input;
use synod_engine::seams::RoundTrip;

use super::one::{MS, One, accepted, config, heartbeat, promise, request, set};

mod blame;
mod followers;
mod transitions;

const US: u64 = 1_000;

/// What a leader has sent.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Sent {
    /// A follower and a slot.
    Value(u8, u64),
    /// A relay, its recipient, and the slots.
    Question(u8, u8, Vec<u64>),
}

use Sent::{Question, Value};

/// A leader that proposes a value each millisecond. The followers in `prompt` accept it half a millisecond later.
struct Steady {
    one: One,
    own: Ballot,
    slot: u64,
    prompt: Vec<u8>,
    /// Whether the others acknowledge what relays were asked for.
    relays_work: bool,
    /// What each replica has been sent.
    received: [u64; 6],
}

fn relaying(replicas: u8) -> Config {
    let mut config = config(replicas);
    config.timers.thrift_ns = 4 * MS;
    config.timers.relay_queue_ns = 0;
    config.limits.relay_bytes_per_s_min = 10_000;
    config
}

impl Steady {
    /// Until just before the load counts as heavy. Everything is acknowledged.
    fn new(config: Config, prompt: &[u8]) -> Steady {
        let mut one = One::new(config);
        let own = one.stand();
        for peer in 2..=one.config.replicas {
            one.receive(peer, promise(own, 0, &[]));
        }
        let mut steady = Steady {
            one,
            own,
            slot: 1,
            prompt: prompt.to_vec(),
            relays_work: true,
            received: [1; 6],
        };
        (2..=steady.one.config.replicas).for_each(|peer| drop(steady.acknowledge(peer, 1)));
        steady.run(28);
        steady.one.now += MS;
        steady.beat();
        steady
    }

    /// A leader of three whose first relayed slot is the last one that it has proposed. Returns that slot as well.
    fn routed() -> (Steady, u64) {
        let mut steady = Steady::new(relaying(3), &[2]);
        steady.until_a_route_begins(10).expect("the load is heavy");
        let first = steady.slot;
        (steady, first)
    }

    fn propose(&mut self) -> Vec<Sent> {
        self.one.now = (self.one.now / MS + 1) * MS;
        self.slot += 1;
        sent(self.one.step(Input::Entry(request(100).into())))
    }

    fn acknowledge(&mut self, peer: u8, through: u64) -> Vec<Sent> {
        sent(self.one.receive(peer, accepted(self.own, through)))
    }

    /// One value is proposed and chosen.
    fn round(&mut self) -> Vec<Sent> {
        let mut all = self.propose();
        self.one.now += 500 * US;
        for peer in self.prompt.clone() {
            all.extend(self.acknowledge(peer, self.slot));
        }
        for each in all.clone() {
            let (to, slot) = match each {
                Value(to, slot) => (to, slot),
                Question(_, to, slots) if self.relays_work => (to, *slots.last().unwrap_or(&0)),
                Question(..) => continue,
            };
            let received = &mut self.received[usize::from(to)];
            *received = slot.max(*received);
            all.extend(self.acknowledge(to, slot.max(1)));
        }
        if (self.one.now / MS).is_multiple_of(30) {
            all.extend(self.beat());
        }
        all
    }

    fn run(&mut self, rounds: usize) -> Vec<Sent> {
        (0..rounds).flat_map(|_| self.round()).collect()
    }

    /// Each follower sends a heartbeat.
    fn beat(&mut self) -> Vec<Sent> {
        let peers = 2..=self.one.config.replicas;
        let beats = peers.flat_map(|peer| {
            let received = self.received[usize::from(peer)];
            let beat = heartbeat(self.own, HeartbeatRole::Follower, received);
            self.one.receive(peer, beat)
        });
        sent(beats.collect())
    }

    /// The number of rounds, if it is within the limit.
    fn until_a_route_begins(&mut self, rounds_max: usize) -> Option<usize> {
        let begins = |each: &Sent| matches!(each, Question(_, _, slots) if slots.is_empty());
        (1..=rounds_max).find(|_| self.round().iter().any(begins))
    }

    /// The same until replica 3 is sent a value directly.
    fn until_the_route_ends(&mut self, rounds_max: usize) -> Option<usize> {
        (1..=rounds_max).find(|_| !direct(&self.round(), 3).is_empty())
    }

    /// Lets the time pass until the leader has something to do. Returns how many µs that took.
    fn wait(&mut self) -> (u64, Vec<Sent>) {
        let (before, Time(deadline)) = (self.one.now, self.one.replica.deadline());
        self.one.now = deadline;
        ((deadline - before) / US, sent(self.one.tick()))
    }
}

fn sent(outgoing: Vec<Outgoing>) -> Vec<Sent> {
    let each = outgoing.iter().flat_map(|outgoing| {
        outgoing.to.iter().filter_map(|to| match &outgoing.message {
            Message::Accept(accept) => Some(Value(to.0, accept.slot.0)),
            Message::Relay(relay) => Some(Question(to.0, relay.to.0, relay.slots().collect())),
            _ => None,
        })
    });
    each.collect()
}

fn direct(sent: &[Sent], follower: u8) -> Vec<u64> {
    let slots = sent.iter().filter_map(|each| match each {
        Value(to, slot) if *to == follower => Some(*slot),
        _ => None,
    });
    slots.collect()
}

fn questions(sent: Vec<Sent>) -> Vec<Sent> {
    let all = sent.into_iter();
    all.filter(|each| matches!(each, Question(..))).collect()
}

#[test]
fn the_leader_sends_one_copy_and_asks_for_the_chosen_values_with_a_new_one() {
    let (mut steady, first) = Steady::routed();
    let mut expected: Vec<_> = (first + 1..=first + 4).map(|slot| Value(2, slot)).collect();
    expected.push(Question(2, 3, (first..first + 4).collect()));
    assert_eq!(steady.run(4), expected);
    assert_eq!(direct(&steady.run(200), 3), []);
    assert_eq!(steady.one.count(metrics::THRIFT_TIMEOUTS), 0);
}

#[test]
fn a_light_load_is_not_relayed() {
    for bytes_per_s_min in [0, 1_000_000] {
        let mut config = relaying(3);
        config.limits.relay_bytes_per_s_min = bytes_per_s_min;
        assert_eq!(questions(Steady::new(config, &[2]).run(100)), []);
    }
}

#[test]
fn relays_begin_when_packets_queue_at_the_interface_and_end_when_they_hardly_do() {
    let mut config = relaying(3);
    config.timers.relay_queue_ns = MS;
    let mut steady = Steady::new(config, &[2]);
    for (queue_us, interface_kib, heartbeats, is_relayed) in [
        (900, 100, 10, false),
        (1_000, 100, 2, false),
        (0, 0, 1, false),
        (5_000, 0, 10, false),
        (1_000, 100, 1, true),
        (250, 0, 20, true),
        (240, 100, 7, true),
        (240, 100, 1, false),
        (0, 512, 3, true),
        (0, 128, 20, true),
    ] {
        let round_trip = RoundTrip {
            usual_ns: (50 + queue_us) * US,
            ..RoundTrip::steady(50 * US)
        };
        let (peer, bytes) = (ReplicaId(3), interface_kib << 10);
        for _ in 0..heartbeats {
            steady.one.step(Input::RoundTrip { peer, round_trip });
            steady.one.step(Input::Interface { bytes });
            steady.run(20);
        }
        let has_asked = !questions(steady.run(10)).is_empty();
        assert_eq!(has_asked, is_relayed, "{queue_us} µs, {interface_kib} KiB");
    }
}

#[test]
fn the_last_values_are_relayed_without_a_new_one_and_a_pause_ends_the_route() {
    let (mut steady, first) = Steady::routed();
    assert_eq!(steady.wait(), (7_500, vec![Question(2, 3, vec![first])]));
    steady.acknowledge(3, first);
    steady.one.now += 100 * MS;
    assert_eq!(steady.propose(), [Value(2, first + 1), Value(3, first + 1)]);
}

#[test]
fn no_relayed_value_overtakes_a_direct_one() {
    let mut steady = Steady::new(relaying(3), &[2]);
    let mut all = Vec::new();
    for _ in 0..12 {
        all.extend(steady.propose());
        steady.one.now += 500 * US;
        all.extend(steady.acknowledge(2, steady.slot));
    }
    let last = *direct(&all, 3).last().expect("it had a backlog");
    assert_eq!(questions(all), [Question(2, 3, vec![])]);
    let rest = (last + 1..=steady.slot).collect();
    assert_eq!(steady.acknowledge(3, last), [Question(2, 3, rest)]);
}

#[test]
fn if_the_relay_stalls_the_other_follower_gets_all_that_it_has_not_acknowledged() {
    let (mut steady, first) = Steady::routed();
    steady.relays_work = false;
    steady.run(4);
    assert_eq!(steady.propose(), [Value(2, first + 5)]);
    let all = (first..=first + 5).map(|slot| Value(3, slot)).collect();
    assert_eq!(steady.wait(), (4_000, all));
    assert_eq!(steady.one.count(metrics::THRIFT_TIMEOUTS), 1);

    steady.acknowledge(3, first + 5);
    steady.prompt = vec![3];
    steady.received[2..4].fill(first + 5);
    assert_eq!(questions(steady.round()), [Question(3, 2, vec![])]);
    assert_eq!(steady.one.count(metrics::ROUTES_FAILED), 0);
}

#[test]
fn all_followers_compete_again_from_time_to_time() {
    let (mut steady, _) = Steady::routed();
    steady.run(239);
    let all = steady.propose();
    assert_eq!(direct(&all, 3).last(), Some(&steady.slot));
    assert_eq!(questions(steady.propose()), [], "it is not decided yet");
    steady.acknowledge(3, steady.slot);
    assert_eq!(questions(steady.propose()), [Question(3, 2, vec![])]);
}

/// As when the relay is of an earlier release, or its link to the other follower drops long packets.
#[test]
fn a_relay_that_delivers_nothing_is_tried_less_and_less_often() {
    let (mut steady, _) = Steady::routed();
    steady.relays_work = false;
    for (failures, pause_ms) in [(1, 240), (2, 480), (3, 960)] {
        let ended = steady.until_the_route_ends(150);
        assert!(ended.is_some_and(|ms| ms > 60), "{ended:?}");
        assert_eq!(steady.one.count(metrics::ROUTES_FAILED), failures);
        assert_eq!(steady.until_a_route_begins(1_000), Some(pause_ms + 1));
    }
}

/// Each route ends before the follower's heartbeats can show that it lacks something.
#[test]
fn overdue_values_do_not_hide_a_relay_that_delivers_nothing() {
    let (mut steady, _) = Steady::routed();
    let mut failures = Vec::new();
    for relays_work in [false, false, true, false, false, false] {
        steady.relays_work = relays_work;
        steady.run(12);
        steady.propose();
        steady.wait();
        for peer in [2, 3] {
            steady.acknowledge(peer, steady.slot);
        }
        steady.received[2..4].fill(steady.slot);
        failures.push(steady.one.count(metrics::ROUTES_FAILED));
        let paused = steady.until_a_route_begins(1_000);
        assert_eq!(paused >= Some(240), failures.contains(&1), "{paused:?}");
    }
    assert_eq!(failures, [0, 0, 0, 0, 0, 1]);
}

#[test]
fn a_gap_is_filled_directly() {
    let (mut steady, first) = Steady::routed();
    steady.relays_work = false;
    steady.run(4);
    let (ballot, from) = (steady.own, Slot(first + 2));
    let missing = Message::Missing(Missing { ballot, from });
    let all = sent(steady.one.receive(3, missing));
    assert_eq!(direct(&all, 3), [first + 2, first + 3, first + 4]);
    assert_eq!(steady.one.count(metrics::ROUTES_FAILED), 1);
}

#[test]
fn whoever_waits_for_the_other_follower_ends_routes_for_a_while() {
    let question = Message::ReadQuestion(ReadQuestion { life: 1, number: 1 });
    let reads = Input::Message {
        from: ReplicaId(3),
        message: question,
    };
    for input in [
        reads.clone(),
        Input::WantHeld,
        Input::HandOver(ReplicaId(3)),
    ] {
        let (mut steady, first) = Steady::routed();
        steady.propose();
        assert_eq!(direct(&sent(steady.one.step(input)), 3), [first, first + 1]);
    }
    let (mut steady, _) = Steady::routed();
    steady.one.step(reads);
    assert_eq!(steady.until_a_route_begins(300), Some(241));
}

#[test]
fn a_relay_that_is_removed_is_not_waited_for() {
    let (mut steady, first) = Steady::routed();
    let remove = Input::Change(VoterChange::Remove(ReplicaId(2)));
    steady.one.step(remove);
    let all = steady.acknowledge(2, first + 1);
    assert_eq!(direct(&all, 3), [first, first + 1, first + 2]);
}

#[test]
fn no_route_joins_followers_that_are_far_or_do_not_hear_each_other() {
    for peer in [2, 3] {
        let mut far = Steady::new(relaying(3), &[2]);
        let (id, round_trip) = (ReplicaId(peer), RoundTrip::steady(6 * MS));
        far.one.step(Input::RoundTrip {
            peer: id,
            round_trip,
        });
        assert_eq!(questions(far.run(20)), []);

        let mut deaf = Steady::new(relaying(3), &[2]);
        deaf.one.now -= MS;
        let Message::Heartbeat(beat) = heartbeat(deaf.own, HeartbeatRole::Follower, deaf.slot)
        else {
            unreachable!()
        };
        let heard_from = set(&[1, peer]);
        let beat = Message::Heartbeat(Heartbeat { heard_from, ..beat });
        deaf.one.receive(peer, beat);
        assert_eq!(questions(deaf.run(1)), []);
    }
}

#[test]
fn each_relay_serves_one_follower() {
    let mut five = Steady::new(relaying(5), &[3, 5]);
    let expected = [Question(3, 2, vec![]), Question(5, 4, vec![])];
    assert_eq!(questions(five.run(3)), expected);

    let mut config = relaying(5);
    (config.quorums.prepare, config.quorums.accept) = (4, 2);
    let mut flexible = Steady::new(config, &[2]);
    assert_eq!(questions(flexible.run(3)), [Question(2, 3, vec![])]);
    let later = flexible.run(20);
    assert!(direct(&later, 4).len() >= 16 && direct(&later, 5).len() >= 16);
}

#[test]
fn a_relay_is_only_asked_for_what_it_has_acknowledged() {
    let mut config = relaying(5);
    (config.quorums.prepare, config.quorums.accept) = (4, 2);
    let mut steady = Steady::new(config, &[2]);
    steady.until_a_route_begins(10).expect("the load is heavy");
    let first = steady.slot;
    let mut all = Vec::new();
    for _ in 0..4 {
        all.extend(steady.propose());
        all.extend(steady.acknowledge(4, steady.slot));
    }
    all.retain(|each| matches!(each, Question(2, ..)));
    assert_eq!(all, [Question(2, 3, vec![first])]);
}

#[test]
fn a_failure_long_after_the_last_one_does_not_lengthen_the_pause() {
    let (mut steady, _) = Steady::routed();
    for _ in 0..3 {
        steady.run(4);
        let (ballot, from) = (steady.own, Slot(steady.slot));
        steady.relays_work = false;
        steady.run(5);
        steady
            .one
            .receive(3, Message::Missing(Missing { ballot, from }));
        steady.relays_work = true;
        assert_eq!(steady.until_a_route_begins(1_000), Some(241));
        // No route lasts for long.
        for _ in 0..20 {
            steady.run(100);
            steady.propose();
            steady.one.now += 2 * MS;
            steady.one.tick();
            steady.acknowledge(2, steady.slot);
            steady.acknowledge(3, steady.slot);
        }
    }
}

#[test]
fn queries_of_the_relay_do_not_end_its_route() {
    let (mut steady, _) = Steady::routed();
    let question = Message::ReadQuestion(ReadQuestion { life: 1, number: 1 });
    assert_eq!(sent(steady.one.receive(2, question)), []);
    assert_eq!(direct(&steady.run(20), 3), []);
}
