//! A cluster was away, and all clients of a busy machine return at once.

#[expect(dead_code, reason = "the rest is for other scenarios")]
mod scenario;

use synod_simulator::swarm::{CallerPlan, Plan};
use synod_simulator::world::World;

use scenario::{MS, leader};

const CLIENTS: usize = 1_000;
/// The replicas have just begun, on a machine that the clients keep busy as well. So the last clients wait much longer than
/// an attempt takes by default.
const HANDSHAKE_MS: u64 = 3;

/// If each client gave up while the replica was busy with those before it, the replica would only ever work for clients that
/// have given up.
#[test]
fn a_thousand_clients_return_in_the_time_that_their_handshakes_take() {
    let mut plan = Plan::calm(3, 1);
    plan.datagram_bytes = Some(1_452);
    plan.callers = Some(CallerPlan {
        clients: CLIENTS,
        handshake_ns: HANDSHAKE_MS * MS,
    });
    let mut world = World::new(plan);
    let returned = (|| {
        let called = leader(&mut world)?;
        for replica in world.replicas() {
            world.crash(replica);
            world.start(replica);
        }
        world.call(CLIENTS, called);
        // Peers overtake the clients.
        leader(&mut world)?;
        let longest_ms = CLIENTS as u64 * HANDSHAKE_MS * 3 / 2;
        world.run_until(longest_ms, "connection for each client", |world| {
            world.callers_waiting() == 0
        })
    })();
    returned.unwrap_or_else(|violation| panic!("{violation}"));
}
