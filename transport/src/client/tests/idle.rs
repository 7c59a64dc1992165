//! Clients that have nothing to say.

use std::time::Duration;

use synod_engine::client::Session;
use synod_engine::ids::Ballot;
use synod_engine::wire::client::ReadMode;

use super::searching::config;
use super::{REPLICA, World, started};
use crate::client::leader_watch::SILENCE_MIN;
use crate::client::member::Member;
use crate::endpoint::{CLIENT_IDLE_TIMEOUT, CLIENT_KEEP_ALIVE, CROWD_FROM, CROWD_IDLE_TIMEOUT};

const CLIENTS: usize = 2 * CROWD_FROM;

fn crowd() -> World {
    let mut world = World::new(CLIENTS, Duration::from_micros(50));
    world.until_connected(CLIENTS);
    pass(&mut world, CLIENT_IDLE_TIMEOUT);
    world
}

fn pass(world: &mut World, time: Duration) {
    let until = world.now + time;
    world.run_until(|world| world.now >= until);
}

/// Only the clients have turns: nothing of theirs arrives, and nothing comes back.
fn pass_without_replica(world: &mut World, time: Duration) {
    let until = world.now + time;
    while world.now < until {
        world.turn_of_clients();
        world.datagrams.clear();
        world.now += Duration::from_millis(50);
    }
}

fn doubt_leader(world: &mut World) {
    for at in 0..CLIENTS {
        let clients = world.clients.clients(at);
        clients.change(|core| core.doubt_leader(clients.now(), Some(REPLICA)));
    }
}

#[test]
fn a_crowd_stays_connected_with_few_signs_of_life() {
    let mut world = crowd();
    let (before, begun) = (world.carried, world.counters.handshakes_begun.get());
    let time = CROWD_IDLE_TIMEOUT + CLIENT_IDLE_TIMEOUT;
    pass(&mut world, time);
    assert_eq!(world.clients.connected(), CLIENTS);
    assert_eq!(world.counters.handshakes_begun.get(), begun);
    // Each has an answer. The first half show it often, and so may those whose handshakes were under way with the last of them.
    let signs = (world.carried - before) as f64 / 2.0;
    let often = signs / time.div_duration_f64(CLIENT_KEEP_ALIVE) / CLIENTS as f64;
    assert!((0.5..0.7).contains(&often), "{often} of them");
}

#[test]
fn a_client_of_a_crowd_soon_gives_up_a_replica_that_does_not_answer() {
    let mut world = crowd();
    for at in 0..CLIENTS {
        let asked = world
            .clients
            .clients(at)
            .change(|core| core.ask_status(REPLICA));
        assert!(asked.is_some(), "it is connected");
    }
    pass_without_replica(
        &mut world,
        CLIENT_IDLE_TIMEOUT - CLIENT_KEEP_ALIVE - CLIENT_KEEP_ALIVE / 3,
    );
    assert_eq!(world.clients.connected(), CLIENTS);
    pass_without_replica(&mut world, CLIENT_IDLE_TIMEOUT);
    assert_eq!(world.clients.connected(), 0);
}

/// Nothing is resent to a silent leader, so only a ping can show that it is gone.
#[test]
fn a_client_of_a_crowd_soon_gives_up_a_leader_that_has_taken_its_request_and_died() {
    let mut world = crowd();
    doubt_leader(&mut world);
    pass_without_replica(&mut world, 2 * CLIENT_IDLE_TIMEOUT);
    assert_eq!(world.clients.connected(), 0);
}

/// No closed port has told them, so each needs a stateless reset of its own.
#[test]
fn a_whole_crowd_learns_at_once_that_its_replica_has_restarted() {
    let mut world = crowd();
    world.replica = started(&world.config, &world.counters, world.origin + world.now);
    doubt_leader(&mut world);
    pass(&mut world, Duration::from_secs(1));
    let returned = world.counters.gateway_accepted.get() as usize - CLIENTS;
    assert_eq!(returned, CLIENTS);
}

/// This replica acknowledges their requests, but opens no sessions.
#[test]
fn of_many_connections_that_wait_for_their_leader_one_pings_it() {
    let mut world = World::new(20, Duration::from_micros(50));
    world.until_connected(20);
    pass(&mut world, CLIENT_KEEP_ALIVE / 4);
    for at in 0..20 {
        let clients = world.clients.clients(at);
        clients.hear(Ballot::ZERO, REPLICA);
        clients.join(Member::new(Session::new(config(1, ReadMode::Quorum)), 1));
    }
    pass(&mut world, SILENCE_MIN - Duration::from_millis(2));
    let before = world.carried;
    // Sessions go by the real clock.
    std::thread::sleep(SILENCE_MIN);
    pass(&mut world, SILENCE_MIN);
    assert_eq!(world.carried - before, 2, "a ping and its acknowledgement");
}
