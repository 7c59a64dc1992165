//! Callers that try to take more of a replica than their share.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use synod_engine::wire::client::ClientMessage;

use super::{REPLICA, Received, World, address};

/// Quinn counts only their own length towards its limits.
#[test]
fn the_packets_of_a_caller_that_waits_keep_nothing_else_in_memory() {
    let mut world = World::new(1, Duration::ZERO);
    world.turn_of_clients();
    let first = world.arrived(true).remove(0);
    let mut buffer = BytesMut::from(&[&first.bytes[..], &[0; 60_000]].concat()[..]);
    let bytes = buffer.split_to(first.bytes.len());
    world.replica.receive(Received { bytes, ..first });
    assert_eq!(world.replica.next_caller(), Some(address(2)));
    assert!(buffer.freeze().is_unique());
}

/// Heartbeats would wait for all of it.
#[test]
fn a_backlog_of_tiny_frames_is_read_in_several_turns_without_a_pause() {
    const CLIENTS: usize = 48;
    const FRAMES: usize = 10_000;
    let mut world = World::new(CLIENTS, Duration::from_micros(50));
    let calm_until = world.until_connected(CLIENTS) + Duration::from_millis(100);
    world.run_until(|world| world.now >= calm_until);
    let frames = Bytes::from(ClientMessage::Status.encode().repeat(FRAMES - 1));
    for at in 0..CLIENTS {
        world.clients.clients(at).change(|core| {
            let (_, out) = core.replica(REPLICA).up.as_mut().expect("it is connected");
            assert!(out.push(&frames, &Bytes::new()));
            // This has the queue looked at.
            assert!(core.order(REPLICA, &ClientMessage::Status).is_some());
        });
    }
    world.busy_until = world.now + Duration::from_millis(50);
    let (mut read, mut most) = (0, 0);
    world.run_until(|world| {
        let before = std::mem::replace(&mut read, world.counters.client_received.frames.get());
        most = most.max(read - before);
        let is_done = read == (CLIENTS * FRAMES) as u64;
        assert!(is_done || read == 0 || world.replica.has_input());
        is_done
    });
    assert!((100_000..150_000).contains(&most), "{most} in one turn");
}
