//! How long nothing is chosen after processes have ended, in simulated time and with the default timers.
//!
//! A race that costs a timeout once in a hundred elections breaks no invariant, and twenty real kills rarely show it.

mod cluster;

use synod_engine::config::Timers;
use synod_engine::ids::ReplicaId;
use synod_engine::random::SplitMix64;

use crate::one::MS;
use cluster::{Cluster, Process};

/// Kills the leader of a loaded cluster, and then does `more`. No gap may be long enough for a timeout to have ended it, beyond
/// the one that a silent end needs.
fn check(sizes: &[u8], value_bytes: usize, more: impl Fn(&mut Cluster, &mut SplitMix64)) {
    check_gaps(sizes, value_bytes, |cluster, random| {
        let killed_at = cluster.now;
        cluster.kill(cluster.leader().expect("it still leads"));
        more(cluster, random);
        let needed_ns = u64::from(!cluster.has_hints) * Timers::default().election_timeout_ns;
        cluster.run_until_led().since(killed_at.plus(needed_ns))
    });
}

/// One follower is away for a while, and the other one leaves as soon as it is back.
fn check_return(value_bytes: usize, meanwhile: fn(Process) -> Process) {
    check_gaps(&[3], value_bytes, |cluster, random| {
        let leave = |cluster: &mut Cluster| {
            let follower = cluster.find(|replica| !replica.leads());
            cluster.disconnect(follower.expect("one is left"))
        };
        let first = leave(cluster);
        cluster.run_for(random.below(100 * MS));
        leave(cluster);
        let left_at = cluster.now;
        cluster.connect(meanwhile(first));
        // What was accepted before is chosen by then.
        cluster.run_for(15 * MS);
        let before = cluster.commit_index();
        cluster.run_until(|cluster| cluster.commit_index() > before);
        cluster.now.since(left_at)
    });
}

fn check_gaps(
    sizes: &[u8],
    value_bytes: usize,
    gap_ns: impl Fn(&mut Cluster, &mut SplitMix64) -> u64,
) {
    let seeds = std::env::var("SYNOD_SEEDS").map_or(150, |seeds| seeds.parse().expect("a number"));
    let mut failures = Vec::new();
    for &replicas in sizes {
        let gap = |seed| {
            let (mut cluster, mut random) = (Cluster::new(replicas, seed), SplitMix64::new(!seed));
            cluster.run_until_led();
            cluster.run_for(70 * MS + random.below(30 * MS));
            cluster.value_bytes = value_bytes;
            cluster.run_for(10 * MS);
            (gap_ns(&mut cluster, &mut random) / MS, seed)
        };
        let mut gaps: Vec<(u64, u64)> = (0..seeds).map(gap).collect();
        gaps.sort_unstable();
        let [p50, p99, longest] = [50, 99, 100].map(|p| gaps[(gaps.len() - 1) * p / 100].0);
        gaps.retain(|(ms, _)| ms * MS >= Timers::default().retransmit_ns);
        let slow = gaps.len();
        println!(
            "{replicas} replicas: p50 {p50}, p99 {p99}, longest {longest} ms; {slow} of {seeds} too long"
        );
        failures.extend(
            gaps.pop()
                .map(|(ms, seed)| format!("{replicas} replicas, seed {seed}: {ms} ms")),
        );
    }
    assert!(failures.is_empty(), "{failures:?}");
}

#[test]
fn the_leader_dies() {
    check(&[3, 4, 5, 9], 100, |_, _| {});
}

#[test]
fn the_leader_falls_silent() {
    check(&[3, 5], 100, |cluster, _| cluster.has_hints = false);
}

#[test]
fn the_leader_dies_while_values_are_long() {
    check(&[3, 5], 300 << 10, |_, _| {});
}

#[test]
fn a_follower_dies_soon_after_the_leader() {
    check(&[5, 9], 100, |cluster, random| {
        cluster.run_for(random.below(30 * MS));
        let follower = cluster.find(|_| true);
        cluster.kill(follower.expect("some are left"));
    });
}

#[test]
fn the_first_candidate_dies_too() {
    check(&[5, 9], 100, |cluster, random| {
        let candidate = |cluster: &Cluster| -> Option<ReplicaId> {
            cluster.find(|replica| replica.promised().replica == replica.config().replica)
        };
        cluster.run_until(|cluster| candidate(cluster).is_some());
        let first = candidate(cluster).expect("it stands");
        cluster.run_for(random.below(6 * MS));
        cluster.kill(first);
    });
}

#[test]
fn a_follower_is_needed_just_after_its_restart() {
    check_return(100, Process::restarted);
}

#[test]
fn a_follower_is_needed_that_has_missed_more_than_memory_holds() {
    check_return(100 << 10, |process| process);
}

/// A few slots may have hundreds of megabytes, and the others would wait while it fetches them.
#[test]
fn a_follower_that_lacks_chosen_values_rarely_succeeds_the_leader() {
    let wins = |seed: &u64| {
        let mut cluster = Cluster::new(5, *seed);
        cluster.run_until_led();
        let laggard = cluster
            .find(|replica| !replica.leads())
            .expect("a follower");
        cluster.run_for(100 * MS);
        let process = cluster.disconnect(laggard);
        cluster.value_bytes = 100;
        cluster.run_for(10 * MS);
        cluster.kill(cluster.leader().expect("it still leads"));
        cluster.connect(process);
        cluster.run_until_led();
        cluster.leader() == Some(laggard)
    };
    let seeds: Vec<u64> = (0..100).filter(wins).collect();
    assert!(seeds.len() <= 2, "seeds {seeds:?}");
}
