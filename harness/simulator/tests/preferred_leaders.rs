//! A replica is preferred as the leader, but to hand over to it would do harm.

use synod_engine::ids::ReplicaId;
use synod_engine::metrics;
use synod_simulator::checker::Violation;
use synod_simulator::swarm::Plan;
use synod_simulator::world::World;

use crate::scenario::*;

const PREFERRED: ReplicaId = ReplicaId(1);

/// Another replica has just become the leader. Returns the followers apart from the preferred one.
fn led_by_another(mut plan: Plan) -> Result<(World, Vec<ReplicaId>), Violation> {
    plan.preferred_leader = Some(PREFERRED);
    let mut world = loaded(plan, 1, u64::MAX / 2, 1);
    leader(&mut world)?;
    world.run_ms(500)?;
    world.crash(PREFERRED);
    world.run_until(5_000, "leader", |world| world.serving().is_some())?;
    let first = leader(&mut world)?;
    world.start(PREFERRED);
    world.run_ms(1_000)?;
    let others = followers(&world, first).split_off(1);
    Ok((world, others))
}

#[test]
fn one_that_has_failed_as_leader_is_not_tried_again_soon() {
    with_seeds(1, |seed| {
        let (mut world, _) = led_by_another(Plan::calm(3, seed))?;
        mute_values(&mut world, PREFERRED);
        world.run_ms(30_000)?;
        assert_eq!(total(&world, metrics::TRANSFERS), 1, "seed {seed}");
        for other in followers(&world, PREFERRED) {
            world.links.mend_data(PREFERRED, other);
        }
        let leads = |world: &World| world.serving() == Some(PREFERRED);
        world.run_until(30_000, "handover", leads)?;
        // That success is what counts from now on.
        world.run_ms(10_100)?;
        world.pause(PREFERRED, world.now + 1_000 * MS);
        world.run_ms(2_000)?;
        world.run_until(10_000, "second handover", leads)
    });
}

#[test]
fn one_that_hears_no_quorum_is_not_asked() {
    with_seeds(1, |seed| {
        let (mut world, others) = led_by_another(Plan::calm(5, seed))?;
        for other in others {
            world.links.cut(other, PREFERRED);
        }
        world.run_ms(11_000)?;
        assert_eq!(total(&world, metrics::TRANSFERS), 0);
        Ok(())
    });
}

#[test]
fn none_is_asked_while_too_few_disks_work_for_an_election() {
    with_seeds(1, |seed| {
        let mut plan = Plan::calm(5, seed);
        (plan.quorums.prepare, plan.quorums.accept) = (4, 2);
        let (mut world, others) = led_by_another(plan)?;
        for other in &others[1..] {
            world.stall_disk(*other, world.now + 11_000 * MS);
        }
        let gap_ms = longest_gap_ms(&mut world, 13_000)?;
        assert!(gap_ms < 100, "{gap_ms} ms");
        assert_eq!(world.serving(), Some(PREFERRED));
        Ok(())
    });
}
