//! When a link wakes its replica, and when it acknowledges.

use std::time::Duration;

use synod_engine::wire::Lane;

use super::world::World;
use super::{SECOND, millis};

fn linked() -> World {
    let mut world = World::new(2, 17);
    world.run(2 * SECOND, false);
    world
}

/// Two replicas answer each other after `pause`. Returns the datagrams of 100 frames, and the shortest sleep that followed one.
fn converse(pause: Duration) -> (u64, Duration) {
    let (mut world, way) = (linked(), Duration::from_micros(100));
    let (before, mut shortest) = (world.carried(), Duration::MAX);
    for nth in 0..100 {
        world.send_frame(nth % 2, 1 - nth % 2, Lane::Data, 100);
        world.run(way, false);
        shortest = shortest.min(world.sleep(0)).min(world.sleep(1));
        world.run(pause - way, false);
    }
    world.expect_all_arrived();
    (world.carried() - before, shortest)
}

#[test]
fn acknowledgements_wait_for_an_answer_that_takes_a_slow_sync() {
    assert_eq!(converse(millis(3)).0, 100);
}

#[test]
fn a_busy_link_has_no_deadline_before_the_next_tick_of_the_kernel() {
    let (_, shortest) = converse(Duration::from_micros(300));
    assert!(shortest > millis(4), "{shortest:?}");
}

/// A new link has a window of 64 kB, which doubles with each acknowledgement.
#[test]
fn a_frame_that_is_longer_than_the_window_does_not_wait_for_answers() {
    let mut world = linked();
    world.send_frame(0, 1, Lane::Data, 400_000);
    world.run(millis(5), false);
    world.expect_all_arrived();
}
