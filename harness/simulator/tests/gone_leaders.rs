//! Leaders whose processes have ended, and leaders of which that is only said.

use synod_engine::metrics;
use synod_simulator::swarm::Plan;

use crate::scenario::*;

/// Nobody waits for an election timeout, which is ten heartbeats.
#[test]
fn a_leader_whose_process_has_ended_is_replaced_within_three_heartbeats() {
    for replicas in [3, 5] {
        for load in [0, 1] {
            with_seeds(20, |seed| {
                let mut plan = Plan::calm(replicas, seed);
                plan.reports_dead = true;
                plan.datagram_bytes = (seed % 5 == 0).then_some(1_452);
                let heartbeat_ms = plan.timers.heartbeat_ns / MS;
                let mut world = loaded(plan, load, 1_000_000, 16);
                let first = leader(&mut world)?;
                world.run_ms(1_000 + seed)?;
                world.crash(first);
                world.run_until(3 * heartbeat_ms, "other leader", |world| {
                    world.serving().is_some()
                })
            });
        }
    }
}

#[test]
fn a_leader_at_work_is_not_deposed_by_what_is_said_of_it() {
    with_seeds(10, |seed| {
        let mut world = loaded(Plan::calm(3, seed), seed as usize % 2, 1_000_000, 16);
        let first = leader(&mut world)?;
        let elections = total(&world, metrics::ELECTIONS);
        for _ in 0..5_000 {
            for told in followers(&world, first) {
                world.report_gone(told, first, world.now);
            }
            world.run_ms(1)?;
        }
        assert_eq!(world.serving(), Some(first));
        assert_eq!(total(&world, metrics::ELECTIONS), elections);
        assert!(total(&world, metrics::PEERS_GONE) > 100);
        Ok(())
    });
}

/// Its pauses are longer than those that a hint allows, and shorter than an election timeout.
#[test]
fn a_leader_that_pauses_is_not_deposed_by_a_known_liar() {
    with_seeds(3, |seed| {
        let mut plan = Plan::calm(3, seed);
        plan.datagram_bytes = Some(1_452);
        let pause_ns = 4 * plan.timers.heartbeat_ns;
        let mut world = loaded(plan, 0, 0, 1);
        let first = leader(&mut world)?;
        world.run_ms(500)?;
        let elections = total(&world, metrics::ELECTIONS);
        for step in 1..=1_050 {
            for told in followers(&world, first) {
                world.report_gone(told, first, world.now);
            }
            if step % 100 == 0 {
                world.pause(first, world.now + pause_ns);
            }
            world.run_ms(5)?;
        }
        assert_eq!(total(&world, metrics::ELECTIONS), elections, "seed {seed}");
        Ok(())
    });
}

/// It learns the truth from its neighbours, which still hear the leader.
#[test]
fn who_is_cut_off_from_a_leader_and_told_that_it_has_ended_asks_the_others_first() {
    with_seeds(10, |seed| {
        let mut world = loaded(Plan::calm(3, seed), 1, 1_000_000, 16);
        let first = leader(&mut world)?;
        let elections = total(&world, metrics::ELECTIONS);
        let misled = followers(&world, first)[0];
        world.links.cut(first, misled);
        world.links.cut(misled, first);
        for _ in 0..1_000 {
            world.report_gone(misled, first, world.now);
            world.run_ms(1)?;
        }
        assert_eq!(world.serving(), Some(first));
        assert_eq!(total(&world, metrics::ELECTIONS), elections);
        Ok(())
    });
}
