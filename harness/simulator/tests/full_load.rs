//! A replica is behind in a cluster whose disks are all as busy as they can be.

use synod_engine::ids::ReplicaId;
use synod_engine::metrics;
use synod_simulator::checker::Violation;
use synod_simulator::swarm::{ClientPlan, Plan};
use synod_simulator::world::World;

use crate::scenario::*;

/// With its leader.
fn saturated(seed: u64, throttle_percent: u64) -> Result<(World, ReplicaId), Violation> {
    let mut plan = Plan::calm(3, seed);
    plan.limits.throttle_percent = throttle_percent;
    plan.limits.intake_bytes_max = 256 << 10;
    let mut world = World::new(plan);
    for index in 0..16 {
        world.add_client(ClientPlan {
            window: 8,
            run: 8,
            value_bytes: 1_500,
            keys: 5,
            think_ns: MS,
            retry_after_ns: 2_000 * MS,
        });
        world.clients[index].left = u64::MAX / 2;
    }
    let first = leader(&mut world)?;
    for replica in world.replicas() {
        world.limp(replica, 500);
    }
    Ok((world, first))
}

/// How many milliseconds nothing is chosen if the leader dies ten seconds after a follower has come back.
fn gap_ms(seed: u64, throttle_percent: u64) -> Result<u64, Violation> {
    let (mut world, first) = saturated(seed, throttle_percent)?;
    let away = followers(&world, first)[0];
    world.run_ms(500)?;
    world.pause(away, world.now + 3_000 * MS);
    world.run_ms(13_000)?;
    assert_eq!(world.serving(), Some(first), "seed {seed}");
    assert_eq!(total(&world, metrics::THROTTLED_FOR), 0, "seed {seed}");
    world.crash(first);
    let since = world.now;
    world.run_until(20_000, "a leader", |world| world.serving().is_some())?;
    Ok((world.now - since) / MS)
}

#[test]
fn only_with_throttling_is_a_replica_ready_for_the_next_failure() {
    with_seeds(3, |seed| {
        let (with, without) = (gap_ms(seed, 50)?, gap_ms(seed, 0)?);
        assert!(
            with < 1_000 && without > 2_000,
            "seed {seed}: {with} ms with throttling, {without} ms without"
        );
        Ok(())
    });
}

/// And the other follower.
fn with_slow_follower(seed: u64) -> Result<(World, ReplicaId), Violation> {
    let (mut world, first) = saturated(seed, 0)?;
    let others = followers(&world, first);
    world.limp(others[0], 1_000);
    world.run_ms(15_000)?;
    Ok((world, others[1]))
}

/// The slow replica is the only one that may stand when the leader has given up.
#[test]
fn nobody_waits_for_a_candidate_that_is_far_behind() {
    with_seeds(1, |seed| {
        let (mut world, fast) = with_slow_follower(seed)?;
        let first = leader(&mut world)?;
        world.stall_disk(fast, world.now + 3_500 * MS);
        world.stall_disk(first, world.now + 3_500 * MS);
        world.run_ms(3_500)?;
        world.run_until(1_000, "a leader", |world| world.serving().is_some())
    });
}

#[test]
fn a_leader_waits_for_a_follower_that_it_needs_and_that_is_catching_up() {
    with_seeds(2, |seed| {
        let (mut world, fast) = with_slow_follower(seed)?;
        match seed {
            0 => world.crash(fast),
            _ => world.stall_disk(fast, world.now + 60_000 * MS),
        }
        world.run_ms(100)?;
        let (since, before) = (world.now, world.operations);
        let elections = total(&world, metrics::ELECTIONS);
        world.run_until(30_000, "answer", |world| world.operations > before)?;
        assert!(world.now - since > 2 * world.plan.timers.disk_stall_ns);
        assert_eq!(total(&world, metrics::ELECTIONS), elections);
        Ok(())
    });
}

#[test]
fn it_does_not_wait_if_another_leader_might_reach_more_replicas() {
    with_seeds(1, |seed| {
        let (mut world, fast) = with_slow_follower(seed)?;
        let first = leader(&mut world)?;
        world.links.cut(first, fast);
        world.run_ms(2_500)?;
        assert_eq!(world.counter(first, metrics::PROGRESS_STALLS), 1);
        Ok(())
    });
}
