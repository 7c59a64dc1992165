//! Replies for more connections than one turn reads.

use std::time::Duration;

use synod_engine::wire::client::ReplicaStatus;
use tokio::sync::oneshot::Receiver;

use super::{REPLICA, World};
use crate::client::lines::READ_IN_A_TURN_MAX;
use crate::endpoint::CROWD_FROM;

const CLIENTS: usize = CROWD_FROM + 69;
const TURNS: usize = CLIENTS.div_ceil(READ_IN_A_TURN_MAX);
const DELAY: Duration = Duration::from_micros(50);

/// Every client has asked something, and all answers arrive with the next turn.
fn answered() -> (World, Vec<Receiver<ReplicaStatus>>) {
    let mut world = World::new(CLIENTS, DELAY);
    let quiet_at = world.until_connected(CLIENTS) + Duration::from_millis(200);
    world.run_until(|world| world.now >= quiet_at && world.datagrams.is_empty());
    let ask = |at| {
        world
            .clients
            .clients(at)
            .change(|core| core.ask_status(REPLICA))
    };
    let asking = (0..CLIENTS).map(|at| ask(at).expect("it is connected"));
    let asking = asking.collect();
    world.turn_of_clients();
    world.now += DELAY;
    world.turn_of_replica();
    world.now = world.busy_until + DELAY;
    (world, asking)
}

/// The number of clients that are still waiting after each turn.
fn turns(world: &mut World, mut asking: Vec<Receiver<ReplicaStatus>>) -> [usize; TURNS] {
    std::array::from_fn(|_| {
        world.turn_of_clients();
        asking.retain_mut(|answer| answer.try_recv().is_err());
        let is_due = world.clients.deadline() <= world.origin + world.now;
        assert!(is_due || asking.is_empty(), "the rest would be forgotten");
        asking.len()
    })
}

#[test]
fn the_first_clients_have_their_answers_before_the_others_are_read() {
    let (mut world, asking) = answered();
    let waiting = turns(&mut world, asking);
    let unread = |turn: usize| CLIENTS.saturating_sub((turn + 1) * READ_IN_A_TURN_MAX);
    assert_eq!(waiting, std::array::from_fn(unread));
}

/// The process was stopped for a second, so the timeouts of all connections have passed.
#[test]
fn nothing_is_sent_again_whose_answer_only_waits_to_be_read() {
    let (mut world, asking) = answered();
    world.now += Duration::from_secs(1);
    let before = world.carried;
    assert_eq!(turns(&mut world, asking)[TURNS - 1], 0);
    let sent = world.carried - before;
    assert!(
        sent <= CLIENTS as u64,
        "{sent} packets, more than an acknowledgement each"
    );
}

#[test]
fn clients_that_found_a_crowd_wait_longer_for_a_request_to_carry_their_acknowledgement() {
    let (mut world, asking) = answered();
    let before = world.carried;
    turns(&mut world, asking);
    let [soon, later] = [(); 2].map(|()| {
        world.now += Duration::from_millis(15);
        world.turn_of_clients();
        (world.carried - before) as usize
    });
    assert!((CROWD_FROM..CLIENTS).contains(&soon), "{soon}");
    assert_eq!(later, CLIENTS);
}
