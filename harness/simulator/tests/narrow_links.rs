//! Links that carry less than the clients want to have done.

use synod_engine::config::Limits;
use synod_engine::ids::ReplicaId;
use synod_engine::metrics;
use synod_simulator::checker::Violation;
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

/// A cluster with the limits that it has in production, apart from snapshots.
fn narrow(seed: u64) -> Plan {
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
    plan
}

/// Its clients never stop.
fn overloaded(seed: u64, clients: &[ClientPlan]) -> World {
    let mut world = World::new(narrow(seed));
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
        // A command may have two values, and a request has to fit 512 KiB.
        run: 2,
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

/// Some megabytes are written to so many keys while a follower is down. Returns that one, which has just started again.
fn left_behind(plan: Plan, keys: u64) -> Result<(World, ReplicaId), Violation> {
    let mut world = World::new(plan);
    let first = leader(&mut world)?;
    let away = followers(&world, first)[0];
    world.crash(away);
    world.add_client(ClientPlan {
        window: 4,
        run: 1,
        value_bytes: 50_000,
        keys,
        ..EAGER
    });
    world.clients[0].left = 1_000;
    world.run_until(120_000, "completion", all_done)?;
    world.start(away);
    Ok((world, away))
}

#[test]
fn a_snapshot_arrives_although_each_part_takes_long() {
    for (link, source) in [
        (BYTES_PER_S, u64::MAX),
        (BYTES_PER_S / 2, u64::MAX),
        (u64::MAX, 300_000),
    ] {
        with_seeds(1, |seed| {
            let mut plan = narrow(seed);
            plan.links.bytes_per_s = Some(link);
            plan.segment_bytes = 2 << 20;
            plan.limits.snapshot_bytes_per_s = source;
            plan.limits.snapshot_distance_bytes = 2 << 20;
            plan.limits.log_kept_bytes = 0;
            let (mut world, away) = left_behind(plan, 1_000)?;
            let is_installed =
                |world: &World| world.counter(away, metrics::SNAPSHOTS_INSTALLED) > 0;
            world.run_until(60_000, "a snapshot", is_installed)?;
            assert_eq!(world.counter(away, metrics::DOWNLOADS_BEGUN), 1);
            let parts = world.counter(away, metrics::SNAPSHOT_PARTS_ASKED);
            assert!(parts > 8, "{parts} parts");
            Ok(())
        });
    }
}

#[test]
fn an_optional_snapshot_arrives_behind_the_slots_that_were_asked_for() {
    with_seeds(2, |seed| {
        let mut plan = narrow(seed);
        plan.segment_bytes = 2 << 20;
        plan.limits.cache_bytes_max = 1 << 20;
        plan.limits.fetch_bytes_max = 512 << 10;
        plan.limits.snapshot_distance_bytes = 16 << 20;
        let (mut world, away) = left_behind(plan, 60)?;
        world.run_until(120_000, "agreement", all_equal)?;
        let count = |metric| world.counter(away, metric);
        assert_eq!(count(metrics::DOWNLOADS_BEGUN), 1, "seed {seed}");
        assert_eq!(count(metrics::SNAPSHOTS_INSTALLED), 1, "seed {seed}");
        assert_eq!(count(metrics::SNAPSHOT_PARTS_UNWANTED), 0, "seed {seed}");
        assert!(count(metrics::SNAPSHOT_PARTS_ASKED) > 1, "seed {seed}");
        assert_eq!(total(&world, metrics::SNAPSHOTS_PREFERRED), 1);
        Ok(())
    });
}

#[test]
fn a_follower_catches_up_at_nearly_the_rate_of_its_link() {
    for bytes_per_s in [BYTES_PER_S, 5 * BYTES_PER_S] {
        with_seeds(1, |seed| {
            let mut plan = narrow(seed);
            plan.links.bytes_per_s = Some(bytes_per_s);
            // The simulator allows less work in a turn than four answers of the usual size are.
            plan.limits.fetch_bytes_max = 512 << 10;
            let (mut world, away) = left_behind(plan, 1_000)?;
            let since = world.now;
            world.run_until(120_000, "agreement", all_equal)?;
            let bytes = world.counter(away, WAL_BYTES);
            let capacity = (world.now - since) / MS * bytes_per_s / 1_000;
            let fetches = world.counter(away, metrics::FETCHES_SENT);
            assert!(
                bytes > 10 << 20 && fetches > 10,
                "{bytes} bytes in {fetches} fetches"
            );
            assert!(
                4 * bytes > 3 * capacity,
                "{bytes} of {capacity} bytes, {fetches} fetches"
            );
            Ok(())
        });
    }
}
