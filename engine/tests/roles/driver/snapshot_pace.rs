//! How many steps a snapshot takes in a given time.

use synod_engine::replica::Input;
use synod_engine::reply::Reply;
use synod_engine::seams::{Origin, StateMachine};
use synod_engine::sessions::Sessions;
use synod_engine::state::State;

use super::*;
use crate::following::snapshot;
use crate::listed_snapshot::ListedSnapshot;
use crate::one::{One, accept, value};

const STEP_BYTES: usize = 64 << 10;
/// One in every half millisecond, which is as often as steps may come.
const TURNS: u64 = 400;

/// A state whose snapshot never ends.
#[derive(Default)]
struct Endless {
    steps: u64,
    kept_bytes: usize,
}

impl StateMachine for Endless {
    fn apply(&mut self, _command: &[u8], _reply: &mut Reply<'_>) {}

    fn hash(&self) -> u64 {
        0
    }

    fn empty(&self) -> Endless {
        Endless::default()
    }

    fn begin_snapshot(&mut self) {}

    fn write_snapshot(&mut self, bytes_max: usize, out: &mut BytesMut) -> bool {
        self.steps += 1;
        out.resize(out.len() + bytes_max, 0);
        true
    }

    fn snapshot_bytes(&self) -> usize {
        self.kept_bytes
    }

    fn end_snapshot(&mut self) {}

    fn restore(&mut self, _piece: &[u8]) -> bool {
        false
    }
}

/// What a follower meets while it takes a snapshot.
#[derive(Clone, Copy, Debug, Default)]
struct Conditions {
    /// Of the value that each turn brings. With zero there is none.
    value_bytes: usize,
    kept_bytes: usize,
    is_wanted: bool,
    log_stands_still: bool,
}

/// The number of steps, and the time from the last turn to the next one that is asked for.
fn steps(conditions: Conditions) -> (u64, u64) {
    let mut config = config(3);
    config.limits.snapshot_step_bytes = STEP_BYTES;
    config.limits.snapshot_distance_bytes = 4;
    let (mut one, leader) = (One::new(config), crate::ballot(1, 2));
    one.receive(2, accept(leader, 1, 1, value("v")));
    one.disk();
    if conditions.is_wanted {
        one.input(Input::WantSnapshot);
    }
    let machine = Endless {
        kept_bytes: conditions.kept_bytes,
        ..Endless::default()
    };
    let state = State::at(Slot(1), machine, Sessions::default());
    let (world, store) = (
        Handle::default(),
        ListedSnapshot::new(snapshot(0), Origin::Replayable),
    );
    world.0.borrow_mut().durable = one.replica.durable().0;
    let mut driver = Driver::new(one.replica, state, world.clone(), world.clone(), store);
    let mut now = Time(0);
    for turn in 1..=TURNS {
        let value = Value::from(vec![0; conditions.value_bytes]);
        let message = (!value.is_empty()).then(|| accept(leader, turn + 1, turn, value));
        let mut arrivals = message.iter().map(|it| arrival(2, it)).collect();
        now = now.plus(MS / 2);
        let turned = driver.turn(now, &mut arrivals);
        turned.expect("the log does not fail");
        if !conditions.log_stands_still {
            world.0.borrow_mut().durable = driver.replica().appended().0;
        }
    }
    (driver.state().machine.steps, driver.deadline().since(now))
}

fn with_values_of(value_bytes: usize) -> Conditions {
    Conditions {
        value_bytes,
        ..Conditions::default()
    }
}

/// The first step is that of the sessions, and the log has some padding.
#[track_caller]
fn assert_steps(conditions: Conditions, expected: u64) {
    let (steps, _) = steps(conditions);
    assert!(
        steps.abs_diff(expected) <= expected / 10,
        "{steps} steps with {conditions:?}"
    );
}

#[test]
fn a_snapshot_is_written_a_little_faster_than_the_log_within_limits() {
    assert_steps(with_values_of(0), TURNS / 4);
    assert_steps(with_values_of(100), TURNS / 4);
    assert_steps(with_values_of(STEP_BYTES * 3 / 5), TURNS * 3 / 4);
    assert_steps(with_values_of(2 * STEP_BYTES), TURNS);
}

#[test]
fn a_snapshot_has_its_full_speed_if_a_peer_memory_or_the_log_may_be_waiting() {
    let light = with_values_of(100);
    let is_wanted = true;
    assert_steps(Conditions { is_wanted, ..light }, TURNS);
    let kept_bytes = config(3).limits.snapshot_kept_bytes_max / 8;
    assert_steps(
        Conditions {
            kept_bytes,
            ..light
        },
        TURNS,
    );
    let log_stands_still = true;
    assert_steps(
        Conditions {
            log_stands_still,
            ..light
        },
        TURNS * 7 / 8,
    );
}

#[test]
fn an_idle_replica_wakes_for_the_next_step() {
    let (_, sleep_ns) = steps(with_values_of(0));
    assert!((1..=2 * MS).contains(&sleep_ns), "{sleep_ns}");
}
