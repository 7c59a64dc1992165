//! The random part of an election.

use super::*;

fn campaign_at(replica: u8, attempts: u32) -> u64 {
    let config = Config::new(ReplicaId(replica), 3, 42);
    let mut election = Election::new(&config, Time(0));
    for _ in 0..attempts {
        election.campaign_begun();
    }
    election.back_off(Time(0), &config);
    election.campaign_at.0
}

#[test]
fn trap_9_back_off_differs_between_replicas_and_widens_with_failures() {
    assert_ne!(campaign_at(1, 1), campaign_at(2, 1));
    assert_ne!(campaign_at(2, 1), campaign_at(3, 1));
    let widest = |attempts| (1..=15).map(|replica| campaign_at(replica, attempts)).max();
    assert!(widest(5) > widest(0));
    // Bounded, so that a long partition does not keep a replica away forever.
    assert!(widest(1_000) <= Some(Config::new(ReplicaId(1), 3, 0).timers.election_jitter_ns << 5));
}

#[test]
fn a_leader_that_has_retired_is_not_hastened_until_another_one_has_led() {
    let (config, now) = (Config::new(ReplicaId(1), 5, 42), Time(0));
    let mut election = Election::new(&config, now);
    let stands_soon = |election: &mut Election| {
        election.hasten_campaign(now, &config);
        election.campaign_at.0 < config.timers.election_timeout_ns
    };
    election.retire(now, &config);
    assert!(!stands_soon(&mut election));
    let (round, replica) = (2, ReplicaId(2));
    election.on_leader(now, Ballot { round, replica }, &config);
    assert!(stands_soon(&mut election));
}
