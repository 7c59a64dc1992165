//! Leaders that are heard and yet of no use, and leaders that were not run for a while.

use synod_engine::metrics;
use synod_simulator::swarm::Plan;
use synod_simulator::world::World;

use crate::scenario::*;

#[test]
fn a_leader_whose_values_get_through_to_nobody_gives_way_once() {
    with_seeds(5, |seed| {
        let mut world = flooded(Plan::calm(3, seed));
        let first = leader(&mut world)?;
        world.run_ms(500)?;
        for other in followers(&world, first) {
            world.links.cut_data(first, other);
        }
        let stall_ms = world.plan.timers.disk_stall_ns / MS;
        world.run_ms(stall_ms + ELECTION_MS)?;
        let second = world.serving();
        assert!(second.is_some_and(|second| second != first), "{second:?}");
        assert_eq!(world.counter(first, metrics::PROGRESS_STALLS), 1);
        let (elections, before) = (total(&world, metrics::ELECTIONS), world.operations);
        world.run_ms(20_000)?;
        assert_eq!(world.serving(), second);
        assert_eq!(total(&world, metrics::ELECTIONS), elections);
        assert!(world.operations > before + 1_000);
        Ok(())
    });
}

#[test]
fn a_leader_whose_disk_holds_all_others_up_hands_over_once() {
    with_seeds(5, |seed| {
        let mut world = flooded(Plan::calm(3, seed));
        let first = leader(&mut world)?;
        world.run_ms(1_000)?;
        let before = world.operations;
        world.run_ms(3_000)?;
        let usual = world.operations - before;
        // 50 KB/s, a small part of the load.
        world.limp(first, 20_000);
        let stall_ms = world.plan.timers.disk_stall_ns / MS;
        world.run_ms(2 * stall_ms + ELECTION_MS)?;
        let second = world.serving();
        assert!(second.is_some_and(|second| second != first), "{second:?}");
        let (elections, before) = (total(&world, metrics::ELECTIONS), world.operations);
        world.run_ms(20_000)?;
        assert_eq!(total(&world, metrics::ELECTIONS), elections);
        assert_eq!(total(&world, metrics::DISK_HANDOVERS), 1);
        let later = (world.operations - before) * 3 / 20;
        assert!(later * 10 > usual * 8, "{later} after {usual}");
        Ok(())
    });
}

#[test]
fn a_leader_whose_disk_costs_a_little_throughput_stays() {
    with_seeds(3, |seed| {
        let mut plan = Plan::calm(3, seed);
        // As by default, the window keeps a follower's disk far from its limit.
        plan.limits.unsynced_bytes_max = 256 << 10;
        plan.limits.window_bytes_max = 32 << 10;
        // A single write takes a third of a second here, which would count as hanging.
        plan.timers.election_timeout_ns = 400 * MS;
        let mut world = flood(World::new(plan));
        let first = leader(&mut world)?;
        // Its disk takes five sixths of the load.
        for replica in world.replicas() {
            world.limp(replica, if replica == first { 5_000 } else { 2_000 });
        }
        world.run_ms(4_000)?;
        for _ in 0..6 {
            world.run_ms(1_000)?;
            let behind = world.counter(first, metrics::UNSYNCED_BYTES);
            assert!(behind >= 128 << 10, "its disk keeps up: {behind} bytes");
        }
        assert_eq!(total(&world, metrics::DISK_HANDOVERS), 0);
        assert_eq!(world.serving(), Some(first));
        Ok(())
    });
}

#[test]
fn a_pause_of_the_whole_machine_changes_no_leader() {
    with_seeds(10, |seed| {
        let mut world = loaded(Plan::calm(3, seed), 1, 1_000_000, 16);
        let first = leader(&mut world)?;
        world.run_ms(100)?;
        let elections = total(&world, metrics::ELECTIONS);
        for pause_ms in [100, 400, 1_500, 5_000] {
            let until = world.now + pause_ms * MS;
            for replica in world.replicas() {
                world.pause(replica, until);
            }
            world.run_ms(pause_ms + 1_000)?;
            assert_eq!(world.serving(), Some(first), "after {pause_ms} ms");
        }
        assert_eq!(total(&world, metrics::ELECTIONS), elections);
        assert!(total(&world, metrics::OWN_STALLS) >= 12);
        Ok(())
    });
}

#[test]
fn a_leader_alone_that_slept_notices_that_the_others_are_gone() {
    with_seeds(5, |seed| {
        let mut world = loaded(Plan::calm(3, seed), 0, 0, 1);
        let first = leader(&mut world)?;
        for other in followers(&world, first) {
            world.crash(other);
        }
        // It is run for a moment now and then only.
        for _ in 0..10 {
            let until = world.now + 500 * MS;
            world.pause(first, until);
            world.run_ms(510)?;
        }
        assert_eq!(world.serving(), None);
        Ok(())
    });
}

/// Each of them is heard by everybody, so that each can win; only the others can make progress.
#[test]
fn two_leaders_whose_values_get_through_to_nobody_do_not_take_turns() {
    with_seeds(24, |seed| {
        let mut world = flooded(Plan::calm(5, seed));
        let stall_ms = world.plan.timers.disk_stall_ns / MS;
        let first = leader(&mut world)?;
        world.run_ms(500)?;
        let second = followers(&world, first)[0];
        mute_values(&mut world, first);
        mute_values(&mut world, second);
        // Each of the two may lead in vain once.
        world.run_ms(2 * (stall_ms + ELECTION_MS))?;
        let third = world.serving();
        assert!(
            third.is_some_and(|third| third != first && third != second),
            "{third:?} leads, seed {seed}"
        );
        Ok(())
    });
}

#[test]
fn a_leader_whose_disk_hangs_hands_over_before_clients_have_waited_long() {
    with_seeds(3, |seed| {
        // The first limit is reached at once, and the second never.
        for (unsynced_bytes_max, stall_ms, gap_ms_max) in
            [(64 << 10, 1_800, 300), (16 << 20, 3_000, 50)]
        {
            let mut plan = Plan::calm(3, seed);
            plan.limits.unsynced_bytes_max = unsynced_bytes_max;
            plan.limits.window_bytes_max = 64 << 10;
            plan.limits.peer_bytes_max = 32 << 10;
            let mut world = flood(World::new(plan));
            let first = leader(&mut world)?;
            world.run_ms(500)?;
            world.stall_disk(first, world.now + stall_ms * MS);
            let gap_ms = longest_gap_ms(&mut world, 3_000)?;
            assert!(gap_ms <= gap_ms_max, "seed {seed}: {gap_ms} ms");
            assert_eq!(total(&world, metrics::DISK_HANDOVERS), 1);
        }
        Ok(())
    });
}

/// If the other disks stop later than the leader's, it does not know yet that they hang when its own has done so for long enough.
#[test]
fn a_leader_stays_if_another_disk_hangs_as_well() {
    with_seeds(6, |seed| {
        let mut world = flooded(Plan::calm(3, seed));
        let first = leader(&mut world)?;
        world.run_ms(500)?;
        let until = world.now + 1_800 * MS;
        world.stall_disk(first, until);
        world.run_ms(seed / 2 * 50)?;
        for replica in followers(&world, first).into_iter().skip(seed as usize % 2) {
            world.stall_disk(replica, until);
        }
        world.run_ms(3_000)?;
        assert_eq!(total(&world, metrics::TRANSFERS), 0, "seed {seed}");
        assert_eq!(world.serving(), Some(first), "seed {seed}");
        Ok(())
    });
}

#[test]
fn nobody_waits_for_a_leader_that_has_said_that_it_gave_up() {
    with_seeds(5, |seed| {
        let mut world = flooded(Plan::calm(3, seed));
        let first = leader(&mut world)?;
        world.run_ms(500)?;
        for other in followers(&world, first) {
            world.links.cut(other, first);
        }
        world.run_until(1_000, "resignation", |world| world.serving() != Some(first))?;
        world.run_until(50, "leader", |world| world.serving().is_some())
    });
}

/// What the others had sent arrives when the links return, the oldest first.
#[test]
fn a_leader_that_was_cut_off_does_not_depose_its_successor() {
    with_seeds(6, |seed| {
        let mut world = World::new(Plan::calm(3, seed));
        let first = leader(&mut world)?;
        let others = followers(&world, first);
        for held_ms in [1_500, 1_400] {
            for other in &others {
                world.links.cut(first, *other);
                world.links.clog(*other, first, world.now + held_ms * MS);
            }
            world.run_ms(200)?;
        }
        let elections = world.counter(first, metrics::ELECTIONS);
        world.run_ms(2_000)?;
        assert_eq!(world.counter(first, metrics::ELECTIONS), elections);
        Ok(())
    });
}
