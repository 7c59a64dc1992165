//! Two replicas are close together and choose thousands of slots in a second, and the third is far away.

use synod_engine::ids::ReplicaId;
use synod_engine::metrics;
use synod_simulator::checker::Violation;
use synod_simulator::swarm::{ClientPlan, Plan};
use synod_simulator::world::World;

use crate::scenario::*;

const ROUND_TRIP_MS: u64 = 120;
const FAR: ReplicaId = ReplicaId(3);

/// With the default windows.
fn plan(seed: u64) -> Plan {
    let mut plan = Plan::calm(3, seed);
    plan.links.jitter_ns = 0;
    plan.limits.unsynced_bytes_max = 16 << 20;
    plan.limits.window_bytes_max = 4 << 20;
    plan.limits.peer_bytes_max = 4 << 20;
    plan.limits.cache_bytes_max = 4 << 20;
    plan
}

/// The clients don't wait for their replies.
fn busy(plan: Plan) -> World {
    let mut world = World::new(plan);
    for index in 0..4 {
        world.add_client(ClientPlan {
            window: 500,
            run: 1,
            value_bytes: 30,
            keys: 1_000,
            think_ns: MS / 2,
            retry_after_ns: 2_000 * MS,
        });
        world.clients[index].left = u64::MAX / 2;
    }
    world
}

/// A cluster that has been at work for a while, and the follower beside its leader.
fn at_work(mut world: World) -> Result<(World, ReplicaId), Violation> {
    let slowness = ROUND_TRIP_MS * MS / 2 / world.plan.links.delay_min_ns - 1;
    for near in followers(&world, FAR) {
        world.links.slow(FAR, near, slowness);
        world.links.slow(near, FAR, slowness);
    }
    let leader = leader(&mut world)?;
    assert_ne!(leader, FAR);
    world.run_ms(2_000)?;
    let near = followers(&world, leader)[0];
    Ok((world, near))
}

#[test]
fn a_far_replica_keeps_up_and_takes_the_place_of_the_near_one() {
    with_seeds(1, |seed| {
        let (mut world, near) = at_work(busy(plan(seed)))?;
        let usual = operations_within(&mut world, 500)?;
        let lag_ms = lag_ms(&mut world, FAR)?;
        assert!(lag_ms < ROUND_TRIP_MS, "{lag_ms} ms");
        world.crash(near);
        world.run_ms(1_500)?;
        let later = operations_within(&mut world, 500)?;
        assert!(later > usual * 8 / 10, "{later} after {usual}");
        Ok(())
    });
}

#[test]
fn a_far_replica_returns_from_fetching_to_its_stream() {
    with_seeds(1, |seed| {
        let mut plan = plan(seed);
        plan.limits.cache_bytes_max = 256 << 10;
        plan.limits.fetch_bytes_max = 1 << 20;
        let (mut world, _) = at_work(busy(plan))?;
        world.crash(FAR);
        world.run_ms(1_000)?;
        world.start(FAR);
        world.run_ms(3_000)?;
        let fetched = world.counter(FAR, metrics::SLOTS_FETCHED);
        world.run_ms(500)?;
        assert!(fetched > 0);
        assert_eq!(world.counter(FAR, metrics::SLOTS_FETCHED), fetched);
        let lag_ms = lag_ms(&mut world, FAR)?;
        assert!(lag_ms < ROUND_TRIP_MS, "{lag_ms} ms");
        Ok(())
    });
}

/// Four answers in a round trip are less than is chosen.
#[test]
fn a_far_replica_fetches_faster_than_the_others_write() {
    with_seeds(1, |seed| {
        let mut plan = plan(seed);
        plan.limits.cache_bytes_max = 256 << 10;
        plan.limits.fetch_bytes_max = 24 << 10;
        plan.limits.snapshot_distance_bytes = 1 << 40;
        plan.limits.throttle_percent = 0;
        let (mut world, _) = at_work(busy(plan))?;
        world.crash(FAR);
        world.run_ms(1_000)?;
        world.start(FAR);
        world.run_ms(4_000)?;
        let lag_ms = lag_ms(&mut world, FAR)?;
        assert!(lag_ms < ROUND_TRIP_MS, "{lag_ms} ms");
        Ok(())
    });
}

#[test]
fn a_near_replica_catches_up_from_the_leader_beside_it() {
    with_seeds(1, |seed| {
        let mut plan = plan(seed);
        plan.limits.cache_bytes_max = 256 << 10;
        let (mut world, near) = at_work(busy(plan))?;
        world.crash(near);
        world.run_ms(3_000)?;
        world.start(near);
        let lag_ms = lag_ms(&mut world, near)?;
        assert!(world.counter(near, metrics::SLOTS_FETCHED) > 0);
        assert!(lag_ms < 500, "{lag_ms} ms");
        Ok(())
    });
}

#[test]
fn the_preferred_leader_takes_over_although_it_is_far_and_its_disk_is_never_idle() {
    with_seeds(1, |seed| {
        let mut plan = plan(seed);
        (plan.preferred_leader, plan.timers.thrift_ns) = (Some(FAR), 0);
        let (mut world, _) = at_work(busy(plan))?;
        world.limp(FAR, 200);
        world.run_until(9_000, "a handover", |world| world.serving() == Some(FAR))
    });
}

#[test]
fn the_near_replica_succeeds_a_dead_leader() {
    with_seeds(10, |seed| {
        let mut plan = plan(seed);
        plan.reports_dead = seed % 2 == 0;
        let (mut world, near) = at_work(World::new(plan))?;
        let first = leader(&mut world)?;
        world.crash(first);
        assert_eq!(leader(&mut world)?, near, "seed {seed}");
        Ok(())
    });
}

/// Five replicas lie on a line. They stand before they can hear of each other, and the last one has the highest id.
#[test]
fn a_replica_at_the_far_end_does_not_succeed_a_dead_leader() {
    const PLACES_MS: [u64; 5] = [0, 20, 40, 60, 100];
    with_seeds(10, |seed| {
        let mut plan = Plan::calm(5, seed);
        (plan.links.jitter_ns, plan.reports_dead) = (0, true);
        let mut world = World::new(plan);
        let places = || (1..).map(ReplicaId).zip(PLACES_MS);
        for (from, here) in places() {
            for (to, there) in places() {
                let slowness = here.abs_diff(there) * MS / world.plan.links.delay_min_ns;
                world.links.slow(from, to, slowness);
            }
        }
        world.run_ms(3_000)?;
        let first = leader(&mut world)?;
        world.crash(first);
        assert_ne!(leader(&mut world)?, ReplicaId(5), "seed {seed}");
        Ok(())
    });
}
