//! The production driver of QUIC on links that become worse under its connections.

use synod_engine::ids::ReplicaId;
use synod_simulator::links::Links;
use synod_simulator::milestones::Milestone;
use synod_simulator::swarm::{ClientPlan, Plan};
use synod_simulator::world::World;
use synod_transport::MTU_MIN;

use crate::scenario::*;

/// Its requests fill several datagrams each.
const BULKY: ClientPlan = ClientPlan {
    window: 64,
    run: 8,
    value_bytes: 1_500,
    keys: 5,
    think_ns: MS,
    retry_after_ns: 2_000 * MS,
};

#[test]
fn commands_get_through_a_queue_that_overflows() {
    gets_through(Milestone::DatagramWithoutRoom, |links, from, to| {
        links.narrow(from, to, 100_000);
    });
}

#[test]
fn commands_get_through_paths_that_have_shrunk_for_good() {
    gets_through(Milestone::DatagramTooLarge, |links, from, to| {
        links.lower_mtu(from, to, MTU_MIN);
    });
}

fn gets_through(milestone: Milestone, worsen: impl Fn(&mut Links, ReplicaId, ReplicaId)) {
    with_seeds(3, |seed| {
        let mut plan = Plan::calm(3, seed);
        plan.datagram_bytes = Some(1_452);
        let mut world = World::new(plan);
        world.add_client(BULKY);
        world.clients[0].left = 400;
        // By then, the connections have got used to good links.
        world.run_until(10_000, "replies", |world| world.operations >= 100)?;
        assert_eq!(world.milestones().of(milestone), 0, "seed {seed}");
        for from in world.replicas() {
            for to in followers(&world, from) {
                worsen(&mut world.links, from, to);
            }
        }
        settles(&mut world)?;
        assert!(world.milestones().of(milestone) > 0, "seed {seed}");
        Ok(())
    });
}
