//! A leader slows down for a replica that has come back and does not gain on it.

use std::collections::VecDeque;

use synod_engine::entry::VoterChange;
use synod_engine::ids::{Ballot, Incarnation, ReplicaId, Time};
use synod_engine::message::HeartbeatRole;
use synod_engine::metrics;
use synod_engine::replica::Input;

use super::long_paths::measure;
use super::one::{MS, One, accepted, config, heartbeat, request};

/// A leader whose load fills one slot in a millisecond. Replica 2 accepts each at once, and replica 3 has a speed of its own.
struct Cluster {
    one: One,
    own: Ballot,
    request_bytes: usize,
    /// How far replica 3 is, in thousandths of a slot.
    progress: u64,
    role: HeartbeatRole,
    /// Its heartbeats are so old, and these are its positions since then.
    delay_ms: usize,
    positions: VecDeque<u64>,
}

const SILENT: Option<u64> = None;

impl Cluster {
    fn new(throttle_percent: u64) -> Cluster {
        let mut config = config(3);
        config.limits.cache_bytes_max = 16 << 10;
        config.limits.throttle_percent = throttle_percent;
        let (one, own) = One::established(config);
        let mut cluster = Cluster {
            one,
            own,
            request_bytes: 100,
            progress: 0,
            role: HeartbeatRole::Follower,
            delay_ms: 0,
            positions: VecDeque::new(),
        };
        cluster.run(1_000, Some(2_000));
        cluster
    }

    /// Replica 3 has been silent for two seconds.
    fn after_absence(throttle_percent: u64) -> Cluster {
        let mut cluster = Cluster::new(throttle_percent);
        assert_eq!(cluster.run(2_000, SILENT), 100);
        cluster
    }

    fn throttled() -> Cluster {
        let mut cluster = Cluster::after_absence(50);
        cluster.run(1_000, Some(1_000));
        assert_eq!(cluster.one.count(metrics::THROTTLED_FOR), 3);
        cluster
    }

    /// Replica 3 stores so many slots in a second. Returns how many percent of the load got through.
    fn run(&mut self, ms: u64, slots_per_s: Option<u64>) -> u64 {
        let before = self.chosen();
        for _ in 0..ms {
            self.one.now += MS;
            self.submit();
            let proposed = self.chosen() + self.one.replica.in_flight_slots();
            self.one.receive(2, accepted(self.own, proposed));
            self.progress = (self.progress + slots_per_s.unwrap_or(0)).min(proposed * 1_000);
            self.positions.push_front(self.progress / 1_000);
            self.positions.truncate(self.delay_ms + 1);
            if self.one.now.is_multiple_of(30 * MS) {
                let prompt = heartbeat(self.own, HeartbeatRole::Follower, proposed);
                self.one.receive(2, prompt);
                if slots_per_s.is_some() {
                    let known = self.positions[self.positions.len() - 1];
                    let late = heartbeat(self.own, self.role, known);
                    self.one.receive(3, late);
                }
            }
        }
        ((self.chosen() - before) * 100 + ms / 2) / ms
    }

    fn submit(&mut self) {
        match self.one.replica.intake_bytes() {
            0 => (self.one).step(Input::Entry(request(self.request_bytes).into())),
            _ => self.one.tick(),
        };
    }

    /// Leaves a batch that waits for nothing but the throttle.
    fn hold_back_a_batch(&mut self) {
        while self.one.replica.intake_bytes() == 0 {
            self.run(1, Some(1_000));
        }
    }

    fn chosen(&self) -> u64 {
        self.one.replica.commit_index().0
    }

    fn lag(&self) -> u64 {
        self.chosen() - self.progress / 1_000
    }
}

#[test]
fn a_leader_gives_up_its_share_until_the_replica_has_caught_up() {
    for (share, ms) in [(50, 4_000), (25, 8_000), (80, 2_500)] {
        let mut cluster = Cluster::after_absence(share);
        cluster.run(1_000, Some(1_000));
        assert_eq!(cluster.run(ms - 400, Some(1_000)), 100 - share);
        cluster.run(500, Some(1_000));
        assert!(cluster.lag() <= 30, "{}", cluster.lag());
        assert_eq!(cluster.run(2_000, Some(1_000)), 100);
        assert_eq!(cluster.one.count(metrics::THROTTLES), 1);
    }
}

#[test]
fn a_far_replica_is_helped_although_it_moves_only_once_in_a_round_trip() {
    let mut cluster = Cluster::after_absence(50);
    measure(&mut cluster.one, 3, (400, 400));
    let caught_up = (0..30).find(|_| {
        cluster.run(399, Some(0));
        cluster.run(1, Some(400_000));
        cluster.lag() < 400
    });
    assert!(caught_up.is_some(), "{} slots behind", cluster.lag());
}

#[test]
fn the_limit_ends_when_the_news_arrives_that_a_far_replica_has_caught_up() {
    let mut cluster = Cluster::after_absence(50);
    measure(&mut cluster.one, 3, (300, 300));
    cluster.delay_ms = 300;
    let caught_up = (0..1_000).any(|_| {
        cluster.run(10, Some(1_000));
        cluster.lag() == 0
    });
    assert!(caught_up);
    cluster.run(400, Some(1_000));
    assert_eq!(cluster.run(5_000, Some(1_000)), 100);
}

#[test]
fn nothing_is_given_up_where_that_is_needless_hopeless_or_turned_off() {
    for (share, slots_per_s) in [(50, 1_200), (50, 200), (50, 0), (0, 1_000)] {
        let mut cluster = Cluster::after_absence(share);
        cluster.run(15_000, Some(slots_per_s));
        let throttles = cluster.one.count(metrics::THROTTLES);
        assert_eq!(throttles, 0, "{share} %, {slots_per_s} slots/s");
    }
}

#[test]
fn a_light_load_is_not_halved_for_a_replica_that_fetches_the_long_slots_of_a_heavy_one() {
    let mut cluster = Cluster::new(50);
    cluster.request_bytes = 8_000;
    cluster.run(3_000, SILENT);
    cluster.request_bytes = 100;
    assert_eq!(cluster.run(4_000, Some(600)), 100);
}

#[test]
fn a_replica_that_is_merely_slow_does_not_set_the_pace() {
    let mut cluster = Cluster::new(50);
    assert_eq!(cluster.run(5_000, Some(800)), 100);
    // A disk that hangs counts as an absence. So the replica is helped, but only once.
    cluster.run(500, Some(0));
    assert!(cluster.run(10_000, Some(800)) < 80);
    assert_eq!(cluster.run(10_000, Some(800)), 100);
}

#[test]
fn a_replica_that_the_leader_serves_from_memory_needs_no_help() {
    let mut cluster = Cluster::after_absence(50);
    cluster.progress = (cluster.chosen() - 80) * 1_000;
    assert_eq!(cluster.run(5_000, Some(1_000)), 100);
}

#[test]
fn a_replica_that_waits_for_its_vote_is_helped_too() {
    let mut cluster = Cluster::after_absence(50);
    let incarnation = Incarnation(7);
    (cluster.role, cluster.progress) = (HeartbeatRole::Readmitting { incarnation }, 0);
    cluster.run(1_100, Some(1_000));
    assert_eq!(cluster.one.count(metrics::THROTTLED_FOR), 3);
}

#[test]
fn the_leader_does_not_wait_for_a_replica_that_has_stopped() {
    for slots_per_s in [SILENT, Some(0)] {
        let mut cluster = Cluster::throttled();
        cluster.run(340, slots_per_s);
        assert_eq!(cluster.run(1_000, slots_per_s), 100);
    }
}

#[test]
fn help_that_is_in_vain_becomes_rare() {
    let mut cluster = Cluster::after_absence(50);
    assert_eq!(cluster.run(60_000, Some(400)), 97);
    assert_eq!(cluster.one.count(metrics::THROTTLES), 4);
}

#[test]
fn a_new_disk_does_not_inherit_the_pause_of_the_old_one() {
    let mut cluster = Cluster::after_absence(50);
    cluster.run(30_000, Some(400));
    let incarnation = Incarnation(7);
    (cluster.role, cluster.progress) = (HeartbeatRole::Readmitting { incarnation }, 0);
    cluster.run(2_000, Some(400));
    assert_eq!(cluster.one.count(metrics::THROTTLES), 4 + 1);
    cluster.run(28_000, Some(400));
    assert_eq!(
        cluster.one.count(metrics::THROTTLES),
        4 + 4,
        "it has its own"
    );
}

#[test]
fn a_throttled_batch_wakes_the_leader_when_it_is_due() {
    let mut cluster = Cluster::throttled();
    cluster.hold_back_a_batch();
    let one = &mut cluster.one;
    let Time(due) = one.replica.deadline();
    assert!(due > one.now && due <= one.now + 2 * MS);
    one.now = due;
    one.tick();
    assert_eq!(one.replica.intake_bytes(), 0);
    assert!(one.replica.deadline() > Time(due + 3 * MS), "nothing waits");
}

#[test]
fn a_handover_is_not_throttled() {
    let mut cluster = Cluster::throttled();
    cluster.hold_back_a_batch();
    cluster.one.step(Input::HandOver(ReplicaId(2)));
    assert_eq!(cluster.one.replica.intake_bytes(), 0);
}

#[test]
fn a_long_value_holds_up_the_next_one_for_a_limited_time() {
    let mut cluster = Cluster::throttled();
    // At this rate, it is worth more than 200 ms.
    cluster.one.step(Input::Entry(request(15_000).into()));
    assert!(cluster.run(100, Some(1_000)) < 5);
    assert!(cluster.run(100, Some(1_000)) > 45);
}

#[test]
fn a_replica_that_keeps_falling_behind_is_helped_less_and_less_until_it_is_healthy() {
    let mut cluster = Cluster::new(50);
    let is_helped = |cluster: &mut Cluster| {
        cluster.run(500, Some(0));
        let percent = cluster.run(3_000, Some(1_000));
        cluster.run(1_500, Some(2_000));
        percent < 100
    };
    let helped: Vec<u64> = (0..10).filter(|_| is_helped(&mut cluster)).collect();
    assert_eq!(helped, [0, 1, 2, 5]);
    cluster.run(30_000, Some(2_000));
    assert!(is_helped(&mut cluster));
}

#[test]
fn the_load_is_measured_again_during_a_long_help() {
    let mut cluster = Cluster::throttled();
    assert_eq!(cluster.run(14_000, Some(600)), 50);
    assert!(cluster.run(2_000, Some(600)) > 70);
    assert_eq!(cluster.run(2_000, Some(600)), 50);
}

#[test]
fn batches_and_the_intake_follow_the_limit() {
    let mut cluster = Cluster::throttled();
    assert_eq!(cluster.one.replica.intake_limit(), 256 << 10);
    cluster.hold_back_a_batch();
    for _ in 0..20 {
        cluster.one.step(Input::Entry(request(100).into()));
    }
    assert_eq!(cluster.run(20, Some(1_000)), 50);
}

#[test]
fn a_replica_that_was_removed_gets_no_help() {
    let mut cluster = Cluster::throttled();
    let removal = VoterChange::Remove(ReplicaId(3));
    cluster.one.step(Input::Change(removal));
    cluster.run(340, Some(1_000));
    assert_eq!(cluster.run(3_000, Some(1_000)), 100);
}

#[test]
fn a_pause_of_the_leader_is_no_absence_of_a_slow_replica() {
    let mut cluster = Cluster::new(50);
    cluster.run(2_000, Some(800));
    cluster.one.now += 300 * MS;
    cluster.one.step(Input::Paused { gap_ns: 300 * MS });
    assert_eq!(cluster.run(3_000, Some(800)), 100);
}

#[test]
fn a_pause_of_the_leader_does_not_lower_the_share_that_is_left_to_the_load() {
    let mut cluster = Cluster::after_absence(50);
    cluster.run(500, Some(1_000));
    cluster.one.now += 3_000 * MS;
    cluster.one.step(Input::Paused { gap_ns: 3_000 * MS });
    cluster.run(500, Some(1_000));
    assert_eq!(cluster.run(2_000, Some(1_000)), 50);
}
