//! Staying awake for a moment instead of going to sleep at once.
//!
//! Waking a sleeping core is the largest part of an unloaded command's latency, and on a shared virtual machine it costs more than all the work of a command. A replica that has just been active
//! therefore polls for a short while, but only while that takes nothing from anybody: it offers the core to others at
//! each step and goes to sleep as soon as one of them takes it. Under load it sleeps at once, for then one wake-up
//! serves hundreds of commands and the core has better things to do.
//!
//! With busy polling it stays awake under load too, and when the core comes back from somebody else.

use std::time::{Duration, Instant};

use synod_engine::ids::Time;
use synod_engine::seams::Arrival;

/// `sched_yield` returns sooner than this if nobody else wanted the core.
const UNCONTENDED_MAX: Duration = Duration::from_micros(8);
/// If it takes this long, another process has had a turn on the core. The kernel needs less to finish a write.
const SHARED_MIN: Duration = Duration::from_micros(30);
/// How long that keeps a replica from spinning. On a shared core, each spin adds two switches between processes to the way of a command.
const SHARED_NS: u64 = 2_000_000;
/// A turn that takes in at least this many bytes is one of many commands.
const LOADED_BYTES_MIN: usize = 4 << 10;
/// How long one such turn keeps a replica from spinning. Slots of thousands of commands take tens of milliseconds on a slow
/// disk, and there is nothing to gain while they do.
const LOADED_NS: u64 = 50_000_000;

/// Decides whether a replica stays awake after a turn, and how long.
#[derive(Debug, PartialEq, Eq)]
pub struct IdleSpin {
    budget: Duration,
    busy_poll: bool,
    /// Until then it sleeps at once, because it is loaded or shares its core.
    rests_until: Time,
    /// The replica has acted since it was last asked whether to stay awake.
    was_active: bool,
    /// How long it stays awake after that. What else wakes it meanwhile, such as the signs of life of thousands of clients, does not count.
    awake_until: Time,
}

impl IdleSpin {
    /// `budget` bounds each time awake; zero goes to sleep at once.
    pub fn new(budget: Duration, busy_poll: bool) -> IdleSpin {
        IdleSpin {
            budget,
            busy_poll,
            rests_until: Time(0),
            was_active: false,
            awake_until: Time(0),
        }
    }

    /// Looks at what a turn takes in.
    pub fn note(&mut self, now: Time, arrivals: &[Arrival]) {
        self.was_active = true;
        let bytes: usize = arrivals.iter().map(length).sum();
        if bytes >= LOADED_BYTES_MIN && !self.busy_poll {
            self.rests_until = now.plus(LOADED_NS);
        }
    }

    /// The rest of the time to stay awake, if it is worthwhile. It ends at the replica's `deadline`.
    pub fn start(&mut self, now: Time, deadline: Time) -> Option<Spinning> {
        if std::mem::take(&mut self.was_active) {
            self.awake_until = now.plus(self.budget.as_nanos() as u64);
        }
        let rest_ns = self.awake_until.min(deadline).since(now);
        let is_worthwhile = rest_ns > 0 && now >= self.rests_until;
        is_worthwhile.then(|| Spinning {
            until: Instant::now() + Duration::from_nanos(rest_ns),
        })
    }

    pub fn is_busy_poll(&self) -> bool {
        self.busy_poll
    }

    /// Offers the core to others. False once the budget is used up or, without busy polling, one of them took it.
    pub fn goes_on(&mut self, spinning: &Spinning) -> bool {
        let before = Instant::now();
        rustix::thread::sched_yield();
        let after = Instant::now();
        self.goes_on_after(after - before) && after < spinning.until
    }

    fn goes_on_after(&mut self, absence: Duration) -> bool {
        if absence >= SHARED_MIN && !self.busy_poll {
            self.rests_until = self.awake_until.plus(SHARED_NS);
        }
        self.busy_poll || absence < UNCONTENDED_MAX
    }
}

fn length(arrival: &Arrival) -> usize {
    match arrival {
        Arrival::Peer { frame, .. } | Arrival::Client { frame, .. } => frame.len(),
        Arrival::PeerGone { .. }
        | Arrival::LinkReady { .. }
        | Arrival::ClientNamed { .. }
        | Arrival::ClientGone { .. } => 0,
    }
}

/// One time awake.
pub struct Spinning {
    until: Instant,
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_engine::ids::ReplicaId;

    use super::*;

    const NEVER: Time = Time(u64::MAX);

    fn arrival(bytes: usize) -> Arrival {
        Arrival::Peer {
            from: ReplicaId(1),
            frame: Bytes::from(vec![0; bytes]),
        }
    }

    #[test]
    fn a_loaded_replica_sleeps_at_once_and_a_quiet_one_stays_awake() {
        let mut spin = IdleSpin::new(Duration::from_micros(100), false);
        spin.note(Time(0), &[arrival(200)]);
        assert!(spin.start(Time(0), NEVER).is_some());
        spin.note(
            Time(0),
            &[arrival(LOADED_BYTES_MIN / 2), arrival(LOADED_BYTES_MIN / 2)],
        );
        assert!(spin.start(Time(0), NEVER).is_none());
        spin.note(Time(LOADED_NS), &[]);
        assert!(spin.start(Time(LOADED_NS), NEVER).is_some());
        let mut never = IdleSpin::new(Duration::ZERO, false);
        never.note(Time(0), &[]);
        assert!(never.start(Time(0), NEVER).is_none());
    }

    #[test]
    fn busy_polling_goes_on_under_load_but_not_beyond_a_deadline() {
        let mut spin = IdleSpin::new(Duration::from_millis(1), true);
        spin.note(Time(0), &[arrival(LOADED_BYTES_MIN)]);
        assert!(spin.start(Time(5), Time(6)).is_some());
        assert!(spin.start(Time(6), Time(6)).is_none());
        assert!(spin.start(Time(6), Time(0)).is_none());
    }

    #[test]
    fn only_busy_polling_goes_on_after_somebody_else_had_the_core() {
        for busy_poll in [false, true] {
            let mut spin = IdleSpin::new(Duration::from_millis(1), busy_poll);
            assert_eq!(spin.goes_on_after(UNCONTENDED_MAX), busy_poll);
        }
    }

    #[test]
    fn a_replica_that_shares_its_core_sleeps_at_once_for_a_while() {
        let spins_at = |ns, absence, busy_poll| {
            let mut spin = IdleSpin::new(Duration::from_micros(100), busy_poll);
            spin.note(Time(0), &[]);
            spin.start(Time(0), NEVER);
            spin.goes_on_after(absence);
            spin.note(Time(ns), &[]);
            spin.start(Time(ns), NEVER).is_some()
        };
        assert!(!spins_at(SHARED_NS, SHARED_MIN, false));
        assert!(spins_at(2 * SHARED_NS, SHARED_MIN, false));
        assert!(spins_at(SHARED_NS, UNCONTENDED_MAX, false));
        assert!(spins_at(SHARED_NS, SHARED_MIN, true));
    }

    #[test]
    fn only_what_the_replica_does_keeps_it_awake() {
        let mut spin = IdleSpin::new(Duration::from_micros(100), false);
        assert!(spin.start(Time(5), NEVER).is_none(), "it has done nothing");
        spin.note(Time(0), &[]);
        // The time counts from the end of the turn, however often something else wakes it.
        assert!(spin.start(Time(80_000), NEVER).is_some());
        assert!(spin.start(Time(179_999), NEVER).is_some());
        assert!(spin.start(Time(180_000), NEVER).is_none());
    }

    #[test]
    fn spinning_goes_on_within_its_budget_only() {
        let now = Instant::now();
        let over = Spinning { until: now };
        assert!(!IdleSpin::new(Duration::ZERO, true).goes_on(&over));
        // Somebody else may take the core, but not every time.
        let within = Spinning {
            until: now + Duration::from_secs(3_600),
        };
        let mut spin = IdleSpin::new(Duration::ZERO, false);
        assert!((0..1_000_000).any(|_| spin.goes_on(&within)));
    }
}
