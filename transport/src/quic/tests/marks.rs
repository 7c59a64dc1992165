//! Paths that mark packets, erase the offer to do so, or drop what makes it.

use quinn_proto::EcnCodepoint;
use synod_engine::ids::Time;

use super::*;

/// Whether the caller's packets can be marked, now or after a pause.
fn keeps_marks(pair: &mut Pair) -> bool {
    let recovery = &pair.ends[CALLER].ours().established().recovery;
    recovery.marking.is_on(Time(u64::MAX))
}

#[test]
fn marks_of_routers_close_the_window_and_are_given_up_where_they_are_erased() {
    let after = |makes, mark| {
        let mut pair = Pair::linked(makes, 8, CALM);
        pair.path.mark = mark;
        exchange(&mut pair, 1 << 20, |_| {});
        let recovery = &pair.ends[CALLER].ours().established().recovery;
        (recovery.window() < 30_000, keeps_marks(&mut pair))
    };
    for makes in [OURS, [Make::Ours, Make::Quinn]] {
        assert_eq!(after(makes, CALM.mark), (false, true));
        assert_eq!(
            after(makes, |mark| mark.and(Some(EcnCodepoint::Ce))),
            (true, true)
        );
        assert_eq!(after(makes, |_| None), (false, false));
    }
}

/// They are due to other traffic, and no window could make this sender any slower.
#[test]
fn marks_on_heartbeats_leave_the_window() {
    let mut pair = Pair::linked(OURS, 8, CALM);
    pair.run(SECOND);
    pair.path.mark = |mark| mark.and(Some(EcnCodepoint::Ce));
    for _ in 0..20 {
        pair.ends[CALLER].ours().ping();
        pair.run(SECOND / 10);
    }
    let recovery = &pair.ends[CALLER].ours().established().recovery;
    assert!(recovery.window() > 10_000 && keeps_marks(&mut pair));
}

#[test]
fn a_path_that_drops_markable_packets_carries_a_connection() {
    for drops_markable in [true, false] {
        let path = Path {
            drops_markable,
            ..CALM
        };
        let mut pair = Pair::linked(OURS, 8, path);
        pair.run(SECOND);
        // A connection that has marked packets soon tries once more.
        pair.path.drops_markable = true;
        for _ in 0..2 {
            exchange(&mut pair, 100_000, |_| {});
            pair.run(11 * SECOND);
        }
        let marking = &pair.ends[CALLER].ours().established().recovery.marking;
        let is_on = [60, 120].map(|second| marking.is_on(Time(second * 1_000_000_000)));
        assert_eq!(is_on, [false, true], "from the start: {drops_markable}");
    }
}

/// The other side has nothing in flight, so it never learns that it should stop marking.
#[test]
fn such_a_path_carries_acknowledgements() {
    let mut pair = Pair::linked(OURS, 8, CALM);
    pair.run(SECOND / 10);
    pair.path.drops_markable = true;
    pair.ends[CALLER].ours().ping();
    pair.run(SECOND / 2);
    let recovery = &pair.ends[CALLER].ours().established().recovery;
    assert_eq!(recovery.loss_deadline(), None, "the ping is acknowledged");
}

#[test]
fn marks_count_again_some_time_after_each_outage() {
    for makes in [OURS, [Make::Ours, Make::Quinn]] {
        let mut pair = Pair::linked(makes, 8, CALM);
        for _ in 0..2 {
            exchange(&mut pair, 10_000, |_| {});
            pair.run(SECOND / 10);
            pair.path.lost_percent = 100;
            pair.ends[CALLER].ours().ping();
            pair.run(SECOND / 2);
            pair.path.lost_percent = 0;
            pair.run(11 * SECOND);
        }
        pair.path.mark = |mark| mark.and(Some(EcnCodepoint::Ce));
        let events = |pair: &mut Pair| pair.ends[CALLER].ours().losses().events;
        let before = events(&mut pair);
        exchange(&mut pair, 1 << 20, |_| {});
        assert!(events(&mut pair) > before, "{}", pair.name);
    }
}
