//! A client that sends or gets much over an Ethernet.

use std::time::Duration;

use bytes::Bytes;
use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::{ClientMessage, ReplicaStatus, ServerMessage};

use super::{REPLICA, World};

fn connected() -> World {
    let mut world = World::with_mtu(1, Duration::from_micros(50), 1_472);
    world.until_connected(1);
    world
}

/// Sends so many bytes every two milliseconds for a second. Returns the number of packets that arrived in fragments.
fn reassembled(mut world: World, bytes: usize) -> u64 {
    let head = Bytes::copy_from_slice(&(bytes as u32).to_le_bytes());
    // The replica of this test does not look into it.
    let body = Bytes::from(vec![ClientMessage::Status.encode()[4]; bytes]);
    for _ in 0..500 {
        let has_room = world.clients.clients(0).change(|core| {
            let (_, out) = core.replica(REPLICA).up.as_mut().expect("it is connected");
            // This has the queue looked at.
            out.push(&head, &body) && core.order(REPLICA, &ClientMessage::Status).is_some()
        });
        assert!(has_room, "the connection does not keep up");
        let until = world.now + Duration::from_millis(2);
        world.run_until(|world| world.now >= until);
    }
    assert_eq!(world.counters.fragments.dropped.get(), 0);
    assert!(world.counters.client_received.bytes.get() >= 490 * bytes as u64);
    world.counters.fragments.reassembled_packets.get()
}

#[test]
fn only_a_client_that_sends_much_has_its_packets_in_fragments() {
    assert_eq!(reassembled(connected(), 2_000), 0);
    let large = reassembled(connected(), 100_000);
    assert!(large > 1_000, "{large}");
}

#[test]
fn a_heavy_stream_of_replies_has_its_packets_in_fragments() {
    let mut world = connected();
    world
        .clients
        .clients(0)
        .change(|core| drop(core.order(REPLICA, &ClientMessage::Status)));
    world.run_until(|world| world.answered.is_some());
    let reply = ServerMessage::StatusReply(ReplicaStatus::default()).encode();
    let replies = Bytes::from(reply.repeat(60_000 / reply.len()));
    for _ in 0..500 {
        world.replica.reply(world.answered.unwrap(), &replies);
        let until = world.now + Duration::from_millis(2);
        world.run_until(|world| world.now >= until);
    }
    let large = world.clients.reassembled();
    assert!(large > 100, "{large}");
}

/// Those to the next leader are made while the old ones and the spare ones are still there.
#[test]
fn connections_to_other_replicas_take_no_fragments_away() {
    let mut world = connected();
    let _others = [ReplicaId(2); 40].map(|other| world.clients.call_other(other));
    world.clients.call_again(0);
    world.until_connected(1);
    assert!(reassembled(world, 100_000) > 0);
}
