//! A cluster was away, and all clients of a busy machine return at once.

use synod_simulator::swarm::{CallerPlan, Plan};
use synod_simulator::world::World;

use crate::scenario::{MS, add_load, all_equal, leader};

/// The replicas have just begun, on a machine that the clients keep busy as well. So the last clients wait much longer than
/// an attempt takes by default.
const HANDSHAKE_MS: u64 = 3;

/// If each client gave up while the replica was busy with those before it, the replica would only ever work for clients that
/// have given up.
#[test]
fn a_thousand_clients_return_in_the_time_that_their_handshakes_take() {
    all_return(1_000, HANDSHAKE_MS);
}

/// A short queue can take too long as well. Seed 3088 found that.
#[test]
fn a_few_clients_do_not_give_up_on_a_replica_that_is_very_slow() {
    all_return(12, 200);
}

/// Its peers have called all the time, and go on doing so faster than it can answer. Seed 53345 found that.
#[test]
fn a_slow_replica_that_stood_still_does_not_work_for_calls_that_were_given_up() {
    let mut world = World::new(slow(7, 0, 90));
    let last = world.replicas().last().expect("there are seven");
    let returned = (|| {
        world.run_ms(5_000)?;
        world.pause(last, world.now + 10_000 * MS);
        // By then, its old connections have ended.
        world.run_ms(9_000)?;
        add_load(&mut world, 1, 10, 1);
        world.run_ms(1_000)?;
        assert!(!all_equal(&world), "it has missed nothing");
        world.run_until(3_000, "agreement", all_equal)
    })();
    returned.unwrap_or_else(|violation| panic!("{violation}"));
}

/// The simulator's clients vanish as soon as all are connected. Those of a crowd may be silent for a minute.
#[test]
fn clients_that_were_killed_do_not_keep_their_successors_out() {
    let mut world = World::new(slow(3, 1_000, 0));
    let returned = leader(&mut world).and_then(|called| {
        [1_000, 300].into_iter().try_for_each(|clients| {
            world.call(clients, called);
            world.run_until(25_000, "connection for each client", |world| {
                world.callers_waiting() == 0
            })
        })
    });
    returned.unwrap_or_else(|violation| panic!("{violation}"));
}

fn slow(replicas: u8, clients: usize, handshake_ms: u64) -> Plan {
    let mut plan = Plan::calm(replicas, 1);
    plan.datagram_bytes = Some(1_452);
    plan.callers = Some(CallerPlan {
        clients,
        handshake_ns: handshake_ms * MS,
    });
    plan
}

fn all_return(clients: usize, handshake_ms: u64) {
    let mut world = World::new(slow(3, clients, handshake_ms));
    let returned = (|| {
        let called = leader(&mut world)?;
        for replica in world.replicas() {
            world.crash(replica);
            world.start(replica);
        }
        world.call(clients, called);
        // Peers overtake the clients.
        leader(&mut world)?;
        let longest_ms = clients as u64 * handshake_ms * 3 / 2;
        world.run_until(longest_ms, "connection for each client", |world| {
            world.callers_waiting() == 0
        })
    })();
    returned.unwrap_or_else(|violation| panic!("{violation}"));
}
