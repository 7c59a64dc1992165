//! Callers that try to take more of a replica than their share.

use std::time::Duration;

use bytes::BytesMut;

use super::{Received, World, address};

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
