//! Links that carry less than the clients want to have done.

use synod_engine::config::Limits;
use synod_engine::metrics;
use synod_simulator::swarm::{ClientPlan, Plan};
use synod_simulator::world::World;
use synod_storage::metrics::WAL_BYTES;

use crate::scenario::*;

/// 10 Mbit/s.
const BYTES_PER_S: u64 = 1_250_000;

/// A few of these want several times as much.
const EAGER: ClientPlan = ClientPlan {
    window: 256,
    run: 8,
    value_bytes: 3_000,
    keys: 5,
    think_ns: 10 * MS,
    retry_after_ns: 10_000 * MS,
};

/// A cluster with the limits that it has in production, and clients that never stop.
fn overloaded(seed: u64, clients: &[ClientPlan]) -> World {
    let mut plan = Plan::calm(3, seed);
    plan.links.delay_min_ns = MS;
    plan.links.bytes_per_s = Some(BYTES_PER_S);
    // Heartbeats overtake long values, as they do in QUIC.
    plan.links.reorders = true;
    plan.segment_bytes = 8 << 20;
    plan.limits = Limits {
        snapshot_distance_bytes: 1 << 40,
        ..Limits::default()
    };
    let mut world = World::new(plan);
    for (index, client) in clients.iter().enumerate() {
        world.add_client(*client);
        world.clients[index].left = u64::MAX / 2;
    }
    world
}

#[test]
fn a_link_that_carries_less_than_the_load_is_kept_busy_with_values_that_are_new() {
    const SECONDS: u64 = 10;
    with_seeds(3, |seed| {
        let mut world = overloaded(seed, &[EAGER; 8]);
        let first = leader(&mut world)?;
        let elections = total(&world, metrics::ELECTIONS);
        world.run_ms(3_000)?;
        let resent = world.counter(first, metrics::ACCEPTS_RESENT);
        let written = world.counter(first, WAL_BYTES);
        world.run_ms(SECONDS * 1_000)?;
        let bytes = world.counter(first, WAL_BYTES) - written;
        let capacity = SECONDS * BYTES_PER_S;
        assert!(bytes * 10 > capacity * 9, "{bytes} of {capacity} bytes");
        assert!(bytes * 5 < capacity * 6, "{bytes} of {capacity} bytes");
        assert_eq!(total(&world, metrics::ELECTIONS), elections);
        assert_eq!(world.counter(first, metrics::ACCEPTS_RESENT), resent);
        Ok(())
    });
}

/// Those who send short requests take whatever room there is as soon as it becomes free. So it has to be kept for the others.
#[test]
fn every_client_gets_its_turn_whatever_the_size_of_its_requests() {
    let sized = |window, value_bytes| ClientPlan {
        window,
        value_bytes,
        ..EAGER
    };
    let clients = [
        EAGER,
        EAGER,
        EAGER,
        EAGER,
        sized(2, 30_000),
        sized(4, 120_000),
    ];
    with_seeds(3, |seed| {
        let mut world = overloaded(seed, &clients);
        leader(&mut world)?;
        world.run_ms(5_000)?;
        for _ in 0..15 {
            let before: Vec<u64> = world.clients.iter().map(|it| it.completed).collect();
            world.run_ms(2_000)?;
            for (client, before) in world.clients.iter().zip(before) {
                let index = client.index;
                assert!(
                    client.completed > before,
                    "seed {seed}: client {index} waits in vain"
                );
            }
        }
        assert_eq!(total(&world, metrics::ACCEPTS_RESENT), 0, "seed {seed}");
        Ok(())
    });
}
