//! When replicas give their leader up. The same timers are not the same time: openraft waits for a lease to end before its timeout begins, and
//! OmniPaxos needs several rounds. So where something is done to a cluster, each library gets the timers with which it notices a silent leader as
//! soon as Synod does. Without a fault all keep the longer ones, which only spare them elections.

use std::time::Duration;

use synod_engine::config::Timers;
use synod_node::choices::Consistency;
use synod_node::replica_file::TimersTable;
use synod_records::system::{Family, SETTLED_TIMEOUTS, System};

use super::Plan;

/// How long leases last if reads use them.
const LEASE_MS: u64 = 200;
/// The rest of the round in which the leader was last heard, one round without it, and one in which the next is found.
const OMNIPAXOS_ROUNDS: f64 = 2.5;

/// A follower gives its leader up after a time between `least_ms` and `least_ms + jitter_ms`.
#[derive(Clone, Copy)]
struct Timeout {
    least_ms: u64,
    jitter_ms: u64,
}

impl Plan {
    /// Replicas that are far from each other have to wait longer before they give each other up, so the timeouts grow with the longest round
    /// trip. Leases end before a leader is given up.
    pub fn timers(&self) -> TimersTable {
        let (usual, trip_ms) = (Timers::default(), self.answer_ms());
        let lease_ms = self.has_leases().then_some(LEASE_MS + 5 * trip_ms);
        if trip_ms == 0 && self.shortening().is_none() {
            return TimersTable {
                lease_ms,
                ..TimersTable::default()
            };
        }
        let timeout = self.timeout();
        // Only raft-rs is better off with fewer heartbeats: each answer to one repeats a long message to a follower that has returned.
        let is_raft_rs = self.subject.system == System::RaftRs;
        TimersTable {
            heartbeat_ms: is_raft_rs.then(|| millis(usual.heartbeat_ns) + trip_ms),
            election_timeout_ms: Some(timeout.least_ms),
            election_jitter_ms: Some(timeout.jitter_ms),
            retransmit_ms: Some(millis(usual.retransmit_ns) + 4 * trip_ms),
            lease_ms,
            ..TimersTable::default()
        }
    }

    /// How long a first leader has to last before it is likely to stay. OmniPaxos often deposes it in one of the next rounds.
    pub fn leader_settled_after(&self) -> Duration {
        match self.subject.system {
            System::Omnipaxos => Duration::from_millis(SETTLED_TIMEOUTS * self.timeout().least_ms),
            _ => Duration::ZERO,
        }
    }

    /// The mean time from the last sign of a leader until the first of the others acts, as it follows from the timers. `None` without a
    /// fault, and where it is not known.
    pub fn detection_ms(&self) -> Option<f64> {
        let time = detection_ms(self.subject.system, self.timeout(), self.replicas)?;
        (!self.faults.is_empty()).then_some(time.round())
    }

    /// The longest one between replicas that the network was asked for.
    pub fn round_trip_ms(&self) -> u64 {
        let network = self.network.as_ref();
        network.map_or(0, |network| network.round_trip_ms_max(self.replicas))
    }

    /// The round trip for which the timers are made. The libraries fill the queue of a narrow link, and their heartbeats wait there.
    /// Synod keeps it short, and gets the longer timers only with a fault, where all have to be equal.
    fn answer_ms(&self) -> u64 {
        let is_ours = self.subject.system.family(self.subject.transport) == Family::Product;
        let queue_ms = match &self.network {
            Some(network) if !is_ours || !self.faults.is_empty() => {
                network.queue_ms_min(self.replicas)
            }
            _ => 0,
        };
        self.round_trip_ms().max(queue_ms)
    }

    fn has_leases(&self) -> bool {
        self.mix
            .is_some_and(|mix| mix.consistency == Consistency::Lease)
    }

    fn usual_timeout(&self) -> Timeout {
        let (usual, trip_ms) = (Timers::default(), self.answer_ms());
        Timeout {
            least_ms: millis(usual.election_timeout_ns) + 5 * trip_ms,
            jitter_ms: millis(usual.election_jitter_ns) + trip_ms,
        }
    }

    fn timeout(&self) -> Timeout {
        let (usual, factor) = (self.usual_timeout(), self.shortening().unwrap_or(1.0));
        let shortened = |ms: u64| (ms as f64 * factor).round() as u64;
        Timeout {
            least_ms: shortened(usual.least_ms),
            jitter_ms: shortened(usual.jitter_ms),
        }
    }

    /// The factor that makes this system notice as soon as Synod, if it needs one.
    fn shortening(&self) -> Option<f64> {
        let system = self.subject.system;
        if self.faults.is_empty() || system.is_external() {
            return None;
        }
        let of = |system| detection_ms(system, self.usual_timeout(), self.replicas);
        Some(of(System::Synod)? / of(system)?).filter(|factor| *factor < 1.0)
    }
}

/// Servers of other projects have timers of their own (`harness/baselines/external`).
fn detection_ms(system: System, timeout: Timeout, replicas: u8) -> Option<f64> {
    // Of n - 1 followers that draw evenly, the first has drawn an n-th of the range on average.
    let first = |least_ms: u64, jitter_ms: u64| {
        Some(least_ms as f64 + jitter_ms as f64 / f64::from(replicas))
    };
    let Timeout {
        least_ms,
        jitter_ms,
    } = timeout;
    match system {
        System::Synod | System::RaftRs => first(least_ms, jitter_ms),
        // The lease is as long as the longest timeout.
        System::Openraft => first(2 * least_ms + jitter_ms, jitter_ms),
        System::Omnipaxos => Some(OMNIPAXOS_ROUNDS * least_ms as f64),
        System::Etcd | System::EtcdBatched => first(1_000, 1_000),
        System::EtcdTuned => first(250, 250),
        System::Nats | System::NatsDefault => first(4_000, 5_000),
        System::Zookeeper | System::Redis => None,
    }
}

fn millis(ns: u64) -> u64 {
    ns / 1_000_000
}

#[cfg(test)]
mod tests {
    use synod_network::network::Network;
    use synod_process::progress::Progress;

    use super::*;
    use crate::experiment::Experiment;
    use crate::fault::Fault;

    #[test]
    fn timers_allow_for_the_queue_of_a_narrow_link() {
        let mut plan = Plan::find(&Experiment::default(), &Progress::new()).expect("it can be run");
        plan.network = Network::find("narrow").expect("a preset");
        let mut timeout_ms = |system, kills| {
            (plan.subject.system, plan.faults) = (system, vec![Fault::kill_leader(1); kills]);
            plan.timers().election_timeout_ms
        };
        assert_eq!(timeout_ms(System::Synod, 0), None);
        assert_eq!(timeout_ms(System::Omnipaxos, 0), Some(800));
        assert_eq!(timeout_ms(System::Synod, 1), Some(800));
        assert_eq!(timeout_ms(System::RaftRs, 1), Some(800));
    }

    #[test]
    fn under_faults_all_libraries_notice_a_silent_leader_equally_soon() {
        let mut plan = Plan::find(&Experiment::default(), &Progress::new()).expect("it can be run");
        for system in [
            System::Synod,
            System::RaftRs,
            System::Openraft,
            System::Omnipaxos,
            System::EtcdTuned,
        ] {
            plan.subject.system = system;
            plan.faults.clear();
            assert_eq!(plan.detection_ms(), None);
            assert_eq!(plan.timers().election_timeout_ms, None, "{system:?}");
            plan.faults.push(Fault::kill_leader(1));
            let detection_ms = plan.detection_ms().expect("known");
            assert!((detection_ms - 333.0).abs() <= 2.0, "{system:?}");
            let is_shortened = matches!(system, System::Openraft | System::Omnipaxos);
            let timeout = plan.timers().election_timeout_ms;
            assert_eq!(timeout.is_some_and(|ms| ms < 150), is_shortened);
        }
    }
}
