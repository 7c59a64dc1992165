//! Followers that pass values on, and what happens when that fails.

use synod_engine::config::Limits;
use synod_engine::ids::ReplicaId;
use synod_engine::metrics;
use synod_simulator::checker::Violation;
use synod_simulator::swarm::Plan;
use synod_simulator::world::World;

use crate::scenario::*;

/// With its leader, the relay, and the follower that this serves.
fn relaying(seed: u64) -> Result<(World, [ReplicaId; 3]), Violation> {
    let mut plan = Plan::calm(3, seed);
    plan.links.reorders = true;
    plan.segment_bytes = 8 << 20;
    plan.timers.relay_queue_ns = 0;
    plan.limits = Limits {
        snapshot_distance_bytes: 1 << 40,
        relay_bytes_per_s_min: 100_000,
        ..Limits::default()
    };
    let mut world = flood(World::new(plan));
    let first = leader(&mut world)?;
    let others = followers(&world, first);
    // The nearer one gets the values at once.
    world.links.slow(first, others[1], 3);
    world.run_ms(1_000)?;
    Ok((world, [first, others[0], others[1]]))
}

/// The part of the proposals in the next second that `relay` passes on.
fn relayed_percent(world: &mut World, relay: ReplicaId) -> Result<u64, Violation> {
    let counts = |world: &World| {
        let relayed = world.counter(relay, metrics::VALUES_RELAYED);
        (relayed, total(world, metrics::PROPOSALS))
    };
    let before = counts(world);
    world.run_ms(1_000)?;
    let after = counts(world);
    Ok(100 * (after.0 - before.0) / (after.1 - before.1))
}

#[test]
fn nearly_all_values_are_relayed_and_none_arrives_out_of_order() {
    with_seeds(3, |seed| {
        let (mut world, [_, relay, served]) = relaying(seed)?;
        let percent = relayed_percent(&mut world, relay)?;
        assert!(percent >= 90, "seed {seed}: {percent} %");
        assert!(lag_ms(&mut world, served)? <= 30, "seed {seed}");
        for counter in [metrics::GAPS_REPORTED, metrics::ROUTES_FAILED] {
            assert_eq!(total(&world, counter), 0, "seed {seed}");
        }
        Ok(())
    });
}

#[test]
fn the_death_of_a_relay_hardly_shows() {
    with_seeds(3, |seed| {
        let (mut world, [_, relay, served]) = relaying(seed)?;
        world.crash(relay);
        assert!(longest_gap_ms(&mut world, 500)? <= 20, "seed {seed}");
        assert_eq!(world.counter(served, metrics::SLOTS_FETCHED), 0);
        Ok(())
    });
}

#[test]
fn a_follower_keeps_up_although_its_link_to_the_relay_is_narrow() {
    with_seeds(2, |seed| {
        let (mut world, [first, relay, served]) = relaying(seed)?;
        world.links.narrow(relay, served, 200_000);
        for _ in 0..40 {
            world.run_ms(100)?;
            let lag_ms = lag_ms(&mut world, served)?;
            assert!(lag_ms < 200, "seed {seed}: {lag_ms} ms");
        }
        let failures = world.counter(first, metrics::ROUTES_FAILED);
        assert!((1..=6).contains(&failures), "seed {seed}: {failures}");
        Ok(())
    });
}

#[test]
fn a_relay_that_has_become_the_slower_one_loses_its_place() {
    with_seeds(3, |seed| {
        let (mut world, [first, relay, served]) = relaying(seed)?;
        // No value is overdue because of that.
        world.links.slow(first, relay, 1);
        world.links.heal(first, served);
        world.run_ms(600)?;
        assert!(relayed_percent(&mut world, served)? >= 90, "seed {seed}");
        Ok(())
    });
}
