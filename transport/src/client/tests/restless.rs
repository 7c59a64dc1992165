//! Clients that come again and again.

use std::time::Duration;

use synod_engine::ids::Ballot;
use synod_engine::wire::client::ServerMessage;
use tokio::sync::oneshot::Receiver;

use super::{DetachedClients, HANDSHAKE, REPLICA, Received, World, address};

/// The longest time that a request takes, of clients that ask one after the other.
fn slowest(world: &mut World, clients: usize, mut meanwhile: impl FnMut(&mut World)) -> Duration {
    const ROUNDS: usize = 400;
    let mut slowest = Duration::ZERO;
    for at in (0..clients).cycle().take(ROUNDS * clients) {
        let clients = world.clients.clients(at);
        let asked = clients.change(|core| core.ask_status(REPLICA));
        let (mut asked, since) = (asked.expect("it is connected"), world.now);
        world.run_until(|world| {
            meanwhile(world);
            asked.try_recv().is_ok()
        });
        slowest = slowest.max(world.now - since);
    }
    slowest
}

/// Of these clients, and of one more that has been there for a while.
fn with_a_regular(clients: usize) -> World {
    let mut world = World::new(clients + 1, Duration::from_micros(50));
    let calm_until = world.until_connected(clients + 1) + Duration::from_secs(3);
    world.regular = Some((clients, world.now));
    world.run_until(|world| world.now >= calm_until);
    world
}

/// Somebody with a valid certificate connects, hangs up, and connects again, over many connections at a time.
#[test]
fn clients_that_come_and_go_delay_a_request_of_others_by_one_handshake() {
    const STAYING: usize = 8;
    const RESTLESS: usize = 32;
    let mut world = World::new(STAYING + RESTLESS, Duration::from_micros(50));
    world.until_connected(STAYING + RESTLESS);
    let alone = slowest(&mut world, STAYING, |_| {});
    let begun = world.counters.handshakes_begun.get();
    let beside = slowest(&mut world, STAYING, |world| {
        for at in STAYING..STAYING + RESTLESS {
            world.clients.call_again(at);
        }
    });
    let begun = world.counters.handshakes_begun.get() - begun;
    assert!(begun > RESTLESS as u64 / 2, "only {begun} handshakes");
    let allowed = alone + HANDSHAKE * 5 / 4;
    assert!(beside < allowed, "{alone:?} alone, and {beside:?}");
}

/// Otherwise the replica would do little else.
#[test]
fn clients_that_keep_coming_get_a_part_of_the_time_and_only_as_long_as_they_do() {
    const CLIENTS: usize = 100;
    let second = Duration::from_secs(1);
    let mut world = with_a_regular(CLIENTS);
    let mut handshakes_in = |time: Duration, is_restless: bool| {
        let (until, before) = (world.now + time, world.counters.handshakes_begun.get());
        world.run_until(|world| {
            if is_restless {
                (0..CLIENTS).for_each(|at| world.clients.call_again(at));
            }
            world.now >= until
        });
        world.counters.handshakes_begun.get() - before
    };
    handshakes_in(second / 4, true);
    let spread = [second; 12].map(|time| handshakes_in(time, true));
    let is_few = |handshakes| (8..=30).contains(&handshakes);
    assert!(spread.into_iter().all(is_few), "{spread:?} in a second");
    handshakes_in(6 * second, false);
    let since = world.now;
    (0..CLIENTS).for_each(|at| world.clients.call_again(at));
    let took = world.until_connected(CLIENTS + 1) - since;
    assert!(took < second / 2, "a crowd that stays needs {took:?}");
}

/// Ten a second were served at the end of a load, while thousands waited and the replica had nothing else to do.
#[test]
fn clients_that_ask_once_and_leave_are_held_back_only_for_the_sake_of_others() {
    const CLIENTS: usize = 50;
    let mut world = with_a_regular(CLIENTS);
    let mut asked: [Option<Receiver<_>>; CLIENTS] = std::array::from_fn(|_| None);
    let served = [true, true, false, true].map(|has_regular| {
        world.regular = has_regular.then_some((CLIENTS, world.now));
        let (until, mut served) = (world.now + Duration::from_millis(500), 0);
        world.run_until(|world| {
            for (at, asked) in asked.iter_mut().enumerate() {
                if asked.take_if(|asked| asked.try_recv().is_ok()).is_some() {
                    served += 1;
                    world.clients.call_again(at);
                } else if asked.is_none() && world.clients.is_connected(at) {
                    *asked = (world.clients.clients(at)).change(|core| core.ask_status(REPLICA));
                }
            }
            world.now >= until
        });
        served
    });
    assert!(matches!(served, [_, ..=10, (200..), ..=15]), "{served:?}");
}

#[test]
fn a_crowd_begins_slowly_unless_the_leader_has_changed() {
    const CLIENTS: usize = 200;
    let [expected, unexpected] = [true, false].map(|has_changed| {
        let mut world = with_a_regular(CLIENTS);
        let (since, before) = (world.now, world.counters.handshakes_begun.get());
        if has_changed {
            world.replica.begin(world.origin + since);
            announce_leader(&mut world, 1);
        }
        (0..CLIENTS).for_each(|at| world.clients.call_again(at));
        world.run_until(|world| world.now >= since + 60 * HANDSHAKE);
        let early = world.counters.handshakes_begun.get() - before;
        (early, world.until_connected(CLIENTS + 1) - since)
    });
    let delay = unexpected.1.saturating_sub(expected.1);
    assert!(
        expected.0 >= 40 && unexpected.0 <= 20 && delay < Duration::from_millis(150),
        "{expected:?} and {unexpected:?}"
    );
}

#[test]
fn a_storm_is_recognised_by_its_first_dozen_handshakes() {
    const CLIENTS: usize = 100;
    let mut world = with_a_regular(CLIENTS);
    let (since, before) = (world.now, world.counters.handshakes_begun.get());
    world.run_until(|world| {
        (0..CLIENTS).for_each(|at| world.clients.call_again(at));
        world.now >= since + Duration::from_millis(200)
    });
    let begun = world.counters.handshakes_begun.get() - before;
    assert!((7..=14).contains(&begun), "{begun} handshakes");
}

fn announce_leader(world: &mut World, round: u64) {
    let ballot = Ballot {
        round,
        replica: REPLICA,
    };
    let leader = Some(REPLICA);
    let news = ServerMessage::Leader { ballot, leader };
    world.replica.announce(news.encode());
}

/// At the end of the queue, each of them would wait for seconds.
#[test]
fn clients_of_another_host_overtake_those_that_keep_coming() {
    for (is_idle, allowed_ms) in [(false, 250), (true, 60)] {
        let took = visit_during_a_storm(is_idle);
        assert!(took.as_millis() < allowed_ms, "{took:?}, idle: {is_idle}");
    }
}

fn visit_during_a_storm(is_idle: bool) -> Duration {
    const RESTLESS: usize = 100;
    const VISITORS: usize = 10;
    let mut world = with_a_regular(RESTLESS);
    world.regular.take_if(|_| is_idle);
    let storm = |world: &mut World| (0..RESTLESS).for_each(|at| world.clients.call_again(at));
    let since = world.now + Duration::from_millis(600);
    world.run_until(|world| {
        storm(world);
        world.now >= since
    });
    let visitors = DetachedClients::new(&world.calling, VISITORS, world.origin + world.now);
    let mut visitors = visitors.expect("TLS");
    world.run_until(|world| {
        storm(world);
        let now = world.origin + world.now;
        for datagram in world.elsewhere.drain(..) {
            visitors.receive(now, address(1), &datagram);
        }
        visitors.turn(now, |_, datagram| {
            world.replica.receive(Received {
                from: address(3),
                to: None,
                ecn: None,
                datagram_bytes: datagram.len(),
                bytes: datagram.into(),
            });
        });
        visitors.connected() == VISITORS
    });
    world.now - since
}

/// They share an address, so they are held back together, but only while many of them keep calling.
#[test]
fn a_client_that_keeps_coming_does_not_lock_out_a_crowd_on_its_host() {
    const CLIENTS: usize = 100;
    let mut world = with_a_regular(CLIENTS);
    let until = world.now + Duration::from_secs(2);
    world.run_until(|world| {
        world.clients.call_again(0);
        world.now >= until
    });
    (0..CLIENTS).for_each(|at| world.clients.call_again(at));
    world.run_until(|world| {
        world.clients.call_again(0);
        world.clients.connected() >= CLIENTS
    });
    let took = world.now - until;
    assert!(took < Duration::from_secs(8), "{took:?}");
}

/// A connection that came late, so that the client has called again, may still be there for a moment.
#[test]
fn a_former_connection_takes_no_requests_from_the_one_that_is_used() {
    let mut world = World::new(1, Duration::from_micros(50));
    world.until_connected(1);
    for round in 1..100 {
        let former = world.clients.call_beside(0);
        world.until_connected(1);
        // Both connections have something to acknowledge.
        announce_leader(&mut world, round);
        let until = world.now + Duration::from_micros(round);
        world.run_until(|world| world.now >= until);
        let clients = world.clients.clients(0);
        let asked = clients.change(|core| core.ask_status(REPLICA));
        let mut asked = asked.expect("it is connected");
        let next = world.now + Duration::from_nanos(1);
        world.run_until(|world| world.now >= next);
        drop(former);
        let until = world.now + Duration::from_millis(50);
        world.run_until(|world| asked.try_recv().is_ok() || world.now > until);
        assert!(world.now <= until, "the request of round {round} is lost");
    }
}

/// Another thread may give it up in the very turn in which it is answered.
#[test]
fn a_call_that_was_given_up_is_not_used() {
    let (mut world, until) = (World::new(1, Duration::from_micros(50)), 100 * HANDSHAKE);
    world.turn_of_clients();
    world.clients.give_up(0, world.origin + 2 * until);
    world.run_until(|world| world.now >= until);
    assert_eq!(world.counters.gateway_accepted.get(), 1);
    assert!(
        world
            .clients
            .clients(0)
            .lock()
            .replica(REPLICA)
            .up
            .is_none()
    );
}
