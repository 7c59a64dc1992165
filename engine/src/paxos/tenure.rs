//! When an established leader steps down although it is heard: because none of its proposals gets chosen, or because
//! its disk delays everyone.

use crate::ids::Time;

/// Each step-down in close succession doubles the patience, up to this power of two, so that a cluster in which nobody
/// makes progress does not keep changing its leader. More would only prolong an outage: no candidate waits longer for
/// promises than eight times the first time either.
const DOUBLINGS_MAX: u32 = 3;
/// After this multiple of the patience without stepping down, the count starts again.
const REMEMBERED_PATIENCES: u64 = 8;
/// A value may take this many times as long as the one before.
const USUAL_TIMES: u64 = 4;

#[derive(Clone, Debug, Default)]
pub struct Tenure {
    doublings: u32,
    gave_way_at: Option<Time>,
    /// How long it took until the last value was chosen.
    usual_ns: u64,
    throttle: Option<Throttle>,
}

/// A time in which this replica's disk has been delaying proposals.
#[derive(Clone, Copy, Debug)]
struct Throttle {
    since: Time,
    /// For how long the others had nothing to do because of that.
    idle_ns: u64,
    /// When that was last seen, unless something was proposed since.
    idle_at: Option<Time>,
}

impl Tenure {
    /// How long a problem may last before this replica steps down. The first time that is `first_ns`, or more if values
    /// take long in any case.
    pub fn patience_ns(&self, now: Time, first_ns: u64) -> u64 {
        let usual_ns = (USUAL_TIMES * self.usual_ns).min(first_ns << DOUBLINGS_MAX);
        usual_ns.max(first_ns << self.doublings_at(now, first_ns))
    }

    /// A value of this leader was chosen after `took_ns`. Whatever made it step down before is over.
    pub fn succeeded(&mut self, took_ns: u64) {
        self.usual_ns = took_ns;
        self.gave_way_at = None;
    }

    fn doublings_at(&self, now: Time, first_ns: u64) -> u32 {
        let memory_ns = (first_ns << self.doublings).saturating_mul(REMEMBERED_PATIENCES);
        match self.gave_way_at {
            Some(at) if now.since(at) < memory_ns => self.doublings,
            _ => 0,
        }
    }

    pub fn gave_way(&mut self, now: Time, first_ns: u64) {
        self.doublings = (self.doublings_at(now, first_ns) + 1).min(DOUBLINGS_MAX);
        self.gave_way_at = Some(now);
        self.throttle = None;
    }

    /// This replica's disk is delaying proposals. `is_idle` tells whether all earlier ones are chosen.
    pub fn throttled(&mut self, now: Time, is_idle: bool) {
        let throttle = self.throttle.get_or_insert(Throttle {
            since: now,
            idle_ns: 0,
            idle_at: None,
        });
        throttle.idle_ns += throttle.idle_at.map_or(0, |at| now.since(at));
        throttle.idle_at = is_idle.then_some(now);
    }

    /// This replica's disk has room for a proposal.
    pub fn has_room(&mut self, now: Time) {
        if self.throttle.is_some() {
            self.throttled(now, false);
        }
    }

    /// This replica has not run for so long, so the others did not wait for its disk.
    pub fn on_pause(&mut self, gap_ns: u64) {
        if let Some(throttle) = &mut self.throttle {
            throttle.since = throttle.since.plus(gap_ns);
            throttle.idle_at = throttle.idle_at.map(|at| at.plus(gap_ns));
        }
    }

    /// This replica's disk keeps up, or it is not leading.
    pub fn kept_up(&mut self) {
        self.throttle = None;
    }

    /// Whether this replica's disk has left the others idle for most of `patience_ns`. Under full load one of several equal disks is
    /// always a little behind, and another leader would gain nothing. So after a time without such a loss, the next one is judged.
    pub fn holds_others_up(&mut self, now: Time, patience_ns: u64) -> bool {
        let Some(throttle) = &mut self.throttle else {
            return false;
        };
        let lasted_ns = now.since(throttle.since);
        if lasted_ns < patience_ns {
            return false;
        }
        let is_mostly_idle = throttle.idle_ns > lasted_ns / 2;
        if !is_mostly_idle {
            (throttle.since, throttle.idle_ns) = (now, 0);
        }
        is_mostly_idle
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_NS: u64 = 100;

    #[test]
    fn giving_way_again_and_again_takes_longer_each_time_and_is_forgotten() {
        let mut tenure = Tenure::default();
        let mut now = Time(5);
        for expected in [100, 200, 400, 800, 800] {
            assert_eq!(tenure.patience_ns(now, FIRST_NS), expected);
            now = now.plus(expected);
            tenure.gave_way(now, FIRST_NS);
        }
        let memory_ns = 800 * REMEMBERED_PATIENCES;
        assert_eq!(tenure.patience_ns(now.plus(memory_ns - 1), FIRST_NS), 800);
        assert_eq!(tenure.patience_ns(now.plus(memory_ns), FIRST_NS), 100);
        tenure.gave_way(now.plus(memory_ns), FIRST_NS);
        assert_eq!(tenure.patience_ns(now.plus(memory_ns), FIRST_NS), 200);
    }

    #[test]
    fn who_succeeds_has_the_patience_that_its_values_need() {
        let mut tenure = Tenure::default();
        tenure.gave_way(Time(10), FIRST_NS);
        tenure.gave_way(Time(20), FIRST_NS);
        assert_eq!(tenure.patience_ns(Time(30), FIRST_NS), 400);
        tenure.succeeded(1);
        assert_eq!(tenure.patience_ns(Time(30), FIRST_NS), 100);
        tenure.succeeded(70);
        assert_eq!(tenure.patience_ns(Time(30), FIRST_NS), 280);
        tenure.succeeded(1_000);
        assert_eq!(tenure.patience_ns(Time(30), FIRST_NS), 800);
    }

    /// Spends 100 ns in which the others are idle for `idle_ns` of every ten.
    fn throttle(tenure: &mut Tenure, from: u64, idle_ns: u64) -> bool {
        for start in (from..from + 100).step_by(10) {
            tenure.throttled(Time(start), false);
            tenure.throttled(Time(start + 10 - idle_ns), true);
            assert!(!tenure.holds_others_up(Time(start + 9), 100));
            tenure.has_room(Time(start + 10));
        }
        tenure.holds_others_up(Time(from + 100), 100)
    }

    #[test]
    fn a_pause_of_the_replica_is_not_blamed_on_its_disk() {
        let mut tenure = Tenure::default();
        tenure.throttled(Time(0), true);
        tenure.on_pause(1_000);
        tenure.has_room(Time(1_001));
        assert!(!tenure.holds_others_up(Time(1_100), 100));
    }

    #[test]
    fn a_disk_holds_the_others_up_if_it_leaves_them_idle_most_of_the_time() {
        let mut tenure = Tenure::default();
        assert!(!tenure.holds_others_up(Time(1_000), 100));
        for from in [1_000, 1_100, 1_200] {
            assert!(!throttle(&mut tenure, from, 4));
        }
        // The good times before don't make up for it.
        assert!(throttle(&mut tenure, 1_300, 6));
        tenure.kept_up();
        assert!(!tenure.holds_others_up(Time(1_400), 100));
        assert!(throttle(&mut tenure, 2_000, 6));
        tenure.gave_way(Time(2_100), FIRST_NS);
        assert!(!tenure.holds_others_up(Time(2_100), 100));
    }
}
