//! Which chosen values a replica keeps in memory.

use synod_engine::ids::Slot;
use synod_engine::message::{Chosen, HeartbeatRole, Message};

use super::ballot;
use super::following::with_chosen;
use super::one::{MS, One, accept, accepted, config, fetch, heartbeat, leading};

#[test]
fn a_value_stays_in_memory_until_every_peer_has_said_that_it_knows_it() {
    let mut one = with_chosen(5, 1 << 20);
    // Returns the first slot that is sent from memory.
    let mut first_in_memory = |from: u8, commit_index| {
        one.receive(
            from,
            heartbeat(ballot(1, 2), HeartbeatRole::Follower, commit_index),
        );
        (1..=5).find(|slot| !one.receive(3, fetch(*slot, *slot)).is_empty())
    };
    assert_eq!(first_in_memory(2, 5), Some(1));
    assert_eq!(first_in_memory(3, 2), Some(3));
    assert_eq!(first_in_memory(3, 5), None);
}

#[test]
fn a_follower_keeps_few_values_unless_a_peer_lags_or_is_silent() {
    // The first slot in memory, after replica 3 has reported `reported` of two slots, and eight more were chosen at `ms`.
    let first_in_memory = |reported, ms| {
        let (mut one, leader) = (with_chosen(2, 32 << 20), ballot(1, 2));
        for _ in 0..2 {
            one.receive(2, leading(leader, 2));
            one.receive(3, heartbeat(leader, HeartbeatRole::Follower, reported));
        }
        one.at(ms).receive(2, leading(leader, 2));
        for slot in 3..=11 {
            one.receive(2, accept(leader, slot, slot - 1, vec![0; 200 << 10].into()));
        }
        (1..=10).find(|slot| !one.receive(3, fetch(*slot, *slot)).is_empty())
    };
    let heartbeat_ms = config(3).timers.heartbeat_ns / MS;
    assert_eq!(first_in_memory(2, heartbeat_ms), Some(9));
    assert_eq!(first_in_memory(1, heartbeat_ms), Some(2));
    assert_eq!(first_in_memory(2, 3 * heartbeat_ms), Some(3));
}

#[test]
fn a_leader_frees_a_value_when_every_peer_has_acknowledged_it() {
    let (mut one, own) = One::elected(config(3));
    let mut is_in_memory_after = |peer| {
        one.receive(peer, accepted(own, 1));
        !one.receive(3, fetch(1, 1)).is_empty()
    };
    assert!(is_in_memory_after(2));
    assert!(!is_in_memory_after(3));
}

#[test]
fn nothing_is_kept_for_a_peer_that_is_away_and_lacks_more_than_memory_has() {
    let is_last_kept = |ms, slots: u64| {
        let (mut one, leader) = (with_chosen(2, 1 << 20), ballot(1, 2));
        one.receive(3, heartbeat(leader, HeartbeatRole::Follower, 2));
        for slot in 3..=slots {
            one.at(ms)
                .receive(2, accept(leader, slot, slot - 1, vec![0; 200 << 10].into()));
            one.receive(2, leading(leader, slot));
        }
        !one.receive(3, fetch(slots, slots)).is_empty()
    };
    assert!(is_last_kept(2_000, 12) && is_last_kept(4_000, 5));
    assert!(!is_last_kept(4_000, 12));
}

/// The others have fetched only what its Prepare has mentioned.
#[test]
fn a_candidate_keeps_what_it_learns() {
    let mut one = One::new(config(5));
    one.hear_all();
    one.stand();
    let (from, values) = (Slot(1), vec![vec![0; 600 << 10].into()]);
    one.receive(2, Message::Chosen(Chosen { from, values }));
    assert!(one.replica.value(from).is_some());
}
