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
    at_work_with(Plan::calm(3, seed))
}

fn at_work_with(mut plan: Plan) -> Result<(World, ReplicaId), Violation> {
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
    with_seeds(1, |seed| {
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

fn narrow(world: &mut World, replica: ReplicaId) {
    for other in followers(world, replica) {
        world.links.narrow(replica, other, BYTES_PER_S);
    }
}

#[test]
fn a_leader_whose_links_become_narrow_hands_over() {
    with_seeds(2, |seed| {
        let (mut world, first) = at_work(seed)?;
        let usual = operations_within(&mut world, 1_000)?;
        narrow(&mut world, first);
        world.run_ms(2_200)?;
        let later = operations_within(&mut world, 1_000)?;
        assert!(later > usual * 8 / 10, "seed {seed}: {later} after {usual}");
        assert_eq!(total(&world, metrics::LINK_HANDOVERS), 1);
        Ok(())
    });
}

#[test]
fn if_all_links_become_narrow_only_one_other_leader_is_tried() {
    with_seeds(2, |seed| {
        let (mut world, _) = at_work(seed)?;
        let leaderships = total(&world, metrics::LEADERSHIPS);
        for replica in world.replicas() {
            narrow(&mut world, replica);
        }
        world.run_ms(15_000)?;
        assert_eq!(total(&world, metrics::LEADERSHIPS), leaderships + 1);
        Ok(())
    });
}

#[test]
fn slow_disks_of_the_followers_are_not_blamed_on_the_links() {
    with_seeds(1, |seed| {
        let (mut world, first) = at_work(seed)?;
        for other in followers(&world, first) {
            world.limp(other, 1_000_000_000 / BYTES_PER_S);
        }
        world.run_ms(5_000)?;
        assert_eq!(total(&world, metrics::TRANSFERS), 0, "seed {seed}");
        Ok(())
    });
}

#[test]
fn a_leader_that_nobody_can_replace_takes_in_less() {
    with_seeds(1, |seed| {
        let (mut world, first) = at_work(seed)?;
        let limit = |world: &World| world.driver(first).unwrap().replica().intake_limit();
        let usual = limit(&world);
        world.crash(followers(&world, first)[0]);
        narrow(&mut world, first);
        world.run_ms(2_500)?;
        assert_eq!(limit(&world), 256 << 10, "seed {seed}: after {usual}");
        assert_eq!(total(&world, metrics::TRANSFERS), 0);
        Ok(())
    });
}

/// A single window can still be too large, since it shows only afterwards that the rate was not the link's.
#[test]
fn what_a_follower_has_fetched_does_not_pile_up_before_its_link() {
    with_seeds(3, |seed| {
        let (mut world, first) = at_work(seed)?;
        let behind = followers(&world, first)[0];
        world.links.narrow(first, behind, BYTES_PER_S);
        world.run_ms(3_000)?;
        let mut bytes = [0; 50];
        for sample in &mut bytes {
            world.run_ms(100)?;
            *sample = world.links.paths(world.now, first).unsent_bytes[usize::from(behind.0)];
        }
        bytes.sort_unstable();
        let (median, most) = (bytes[25] as u64, bytes[49] as u64);
        assert!(
            median < BYTES_PER_S / 2 && most < 2 * BYTES_PER_S,
            "seed {seed}: {bytes:?}"
        );
        Ok(())
    });
}

#[test]
fn a_preferred_leader_with_narrow_links_does_not_come_back_to_stay() {
    with_seeds(1, |seed| {
        let (mut plan, (_, first)) = (Plan::calm(3, seed), at_work(seed)?);
        plan.preferred_leader = Some(first);
        let (mut world, _) = at_work_with(plan)?;
        narrow(&mut world, first);
        // It has no trouble to follow.
        for other in followers(&world, first) {
            world.links.heal(other, first);
        }
        world.run_ms(25_000)?;
        assert_eq!(world.counter(first, metrics::LINK_HANDOVERS), 2);
        assert_eq!(total(&world, metrics::TRANSFERS), 3);
        Ok(())
    });
}

#[test]
fn a_follower_that_is_needed_gets_its_stream_without_a_pause() {
    with_seeds(1, |seed| {
        let (mut world, first) = at_work(seed)?;
        let others = followers(&world, first);
        world.links.narrow(first, others[0], BYTES_PER_S);
        world.run_ms(300)?;
        let resent = world.counter(first, metrics::ACCEPTS_RESENT);
        world.crash(others[1]);
        assert!(longest_gap_ms(&mut world, 4_000)? > 1_000, "it was behind");
        assert_eq!(world.counter(first, metrics::ACCEPTS_RESENT), resent);
        assert_eq!(world.counter(others[0], metrics::SLOTS_FETCHED), 0);
        Ok(())
    });
}
