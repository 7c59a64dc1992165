//! Links that become narrow while the cluster is at work.

use synod_engine::config::Limits;
use synod_engine::ids::ReplicaId;
use synod_engine::metrics;
use synod_simulator::checker::Violation;
use synod_simulator::swarm::{ClientPlan, Plan};
use synod_simulator::world::World;

use crate::scenario::*;

/// A small part of the load.
const BYTES_PER_S: u64 = 500_000;

/// With its leader.
fn at_work(seed: u64) -> Result<(World, ReplicaId), Violation> {
    let mut plan = Plan::calm(3, seed);
    // Heartbeats overtake long values, as they do in QUIC.
    plan.links.reorders = true;
    plan.segment_bytes = 8 << 20;
    plan.limits = Limits {
        snapshot_distance_bytes: 1 << 40,
        fetch_bytes_max: 256 << 10,
        ..Limits::default()
    };
    let mut world = World::new(plan);
    for index in 0..4 {
        world.add_client(ClientPlan {
            window: 256,
            run: 8,
            value_bytes: 3_000,
            keys: 5,
            think_ns: 5 * MS,
            retry_after_ns: 10_000 * MS,
        });
        world.clients[index].left = u64::MAX / 2;
    }
    let first = leader(&mut world)?;
    world.run_ms(1_000)?;
    Ok((world, first))
}

#[test]
fn a_follower_with_a_narrow_link_to_its_leader_keeps_up_through_its_neighbour() {
    with_seeds(2, |seed| {
        let (mut world, first) = at_work(seed)?;
        let behind = followers(&world, first)[0];
        world.links.narrow(first, behind, BYTES_PER_S);
        for _ in 0..3 {
            world.run_ms(1_500)?;
            let lag_ms = lag_ms(&mut world, behind)?;
            assert!(lag_ms < 1_500, "seed {seed}: {lag_ms} ms");
        }
        world.links.heal(first, behind);
        world.run_ms(1_500)?;
        let fetched = world.counter(behind, metrics::SLOTS_FETCHED);
        world.run_ms(1_000)?;
        assert_eq!(world.counter(behind, metrics::SLOTS_FETCHED), fetched);
        assert_eq!(total(&world, metrics::TRANSFERS), 0);
        Ok(())
    });
}
