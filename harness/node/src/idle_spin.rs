//! Staying awake for a moment instead of going to sleep at once.
//!
//! Waking a sleeping core is the largest part of an unloaded command's latency, and on a shared virtual machine it costs more than all the work of a command. A replica that has just been active
//! therefore polls for a short while, and offers the core to others at each step. If one of them takes it, the replica goes to sleep, unless a command waits for it.
//! Under load it sleeps at once, for then one wake-up serves hundreds of commands and the core has better things to do.
//!
//! It also sleeps at once beside a program that does not give the core back. The kernel interrupts such a program for a thread that wakes up, but not for one that has made way.
//!
//! With busy polling it stays awake whatever happens.

use std::time::{Duration, Instant};

use synod_engine::ids::Time;
use synod_engine::seams::Arrival;

/// `sched_yield` returns sooner than this if nobody else wanted the core.
const UNCONTENDED_MAX: Duration = Duration::from_micros(8);
/// If it takes this long, another process has had a turn on the core. The kernel needs less to finish a write.
const SHARED_MIN: Duration = Duration::from_micros(30);
/// How long that keeps a replica from spinning. On a shared core, each spin adds two switches between processes to the way of a command.
const SHARED_NS: u64 = 2_000_000;
/// If it takes this long, the other process may be one that keeps the core for as long as the kernel lets it.
const HELD_MIN: Duration = Duration::from_micros(500);
/// It probably is if that happens again within so many spins. A host that pauses the whole machine does so more rarely.
const HELD_SPINS: u32 = 16;
/// Each time, the replica then sleeps at once for so many times as long as before, up to the limit.
const HELD_GROWTH: u64 = 8;
const HELD_NS_MAX: u64 = 8_000_000_000;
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
    /// Until then it sleeps at once, because it is loaded or its core is held by others.
    rests_until: Time,
    /// Until then it does so unless a command waits for it, because it shares its core.
    shares_until: Time,
    /// How long it has rested when its core was last held, and how often it has begun to spin since.
    held_ns: u64,
    spins: u32,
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
            shares_until: Time(0),
            held_ns: SHARED_NS,
            spins: HELD_SPINS,
            was_active: false,
            awake_until: Time(0),
        }
    }

    /// Looks at what a turn takes in.
    pub fn note(&mut self, now: Time, arrivals: &[Arrival]) {
        self.was_active = true;
        let bytes: usize = arrivals.iter().map(length).sum();
        if bytes >= LOADED_BYTES_MIN && !self.busy_poll {
            self.rests_until = self.rests_until.max(now.plus(LOADED_NS));
        }
    }

    /// The rest of the time to stay awake, if it is worthwhile. It ends at the replica's `deadline`.
    pub fn start(&mut self, now: Time, deadline: Time, is_waited_for: bool) -> Option<Spinning> {
        if std::mem::take(&mut self.was_active) {
            self.awake_until = now.plus(self.budget.as_nanos() as u64);
        }
        let rest_ns = self.awake_until.min(deadline).since(now);
        let is_welcome = is_waited_for || now >= self.shares_until;
        let is_worthwhile = rest_ns > 0 && now >= self.rests_until && is_welcome;
        self.spins = self.spins.saturating_add(is_worthwhile.into());
        is_worthwhile.then(|| Spinning {
            until: Instant::now() + Duration::from_nanos(rest_ns),
            is_waited_for,
        })
    }

    /// Offers the core to others. False once the budget is used up, or the core is better left to them.
    pub fn goes_on(&mut self, spinning: &Spinning) -> bool {
        let before = Instant::now();
        rustix::thread::sched_yield();
        let after = Instant::now();
        self.goes_on_after(after - before, spinning.is_waited_for) && after < spinning.until
    }

    fn goes_on_after(&mut self, absence: Duration, is_waited_for: bool) -> bool {
        if self.busy_poll {
            return true;
        }
        if absence >= HELD_MIN {
            self.held_ns = match std::mem::take(&mut self.spins) < HELD_SPINS {
                true => (HELD_GROWTH * self.held_ns).min(HELD_NS_MAX),
                false => SHARED_NS,
            };
            let back_at = self.awake_until.plus(absence.as_nanos() as u64);
            self.rests_until = back_at.plus(self.held_ns);
            return false;
        }
        if absence >= SHARED_MIN && !is_waited_for {
            self.shares_until = self.awake_until.plus(SHARED_NS);
        }
        is_waited_for || absence < UNCONTENDED_MAX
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
    is_waited_for: bool,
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
        assert!(spin.start(Time(0), NEVER, false).is_some());
        spin.note(
            Time(0),
            &[arrival(LOADED_BYTES_MIN / 2), arrival(LOADED_BYTES_MIN / 2)],
        );
        assert!(spin.start(Time(0), NEVER, false).is_none());
        spin.note(Time(LOADED_NS), &[]);
        assert!(spin.start(Time(LOADED_NS), NEVER, false).is_some());
        let mut never = IdleSpin::new(Duration::ZERO, false);
        never.note(Time(0), &[]);
        assert!(never.start(Time(0), NEVER, false).is_none());
    }

    #[test]
    fn busy_polling_goes_on_under_load_but_not_beyond_a_deadline() {
        let mut spin = IdleSpin::new(Duration::from_millis(1), true);
        spin.note(Time(0), &[arrival(LOADED_BYTES_MIN)]);
        assert!(spin.start(Time(5), Time(6), false).is_some());
        assert!(spin.start(Time(6), Time(6), false).is_none());
        assert!(spin.start(Time(6), Time(0), false).is_none());
    }

    #[test]
    fn a_replica_goes_on_after_somebody_else_had_the_core_only_if_a_command_waits_or_it_polls() {
        let goes_on = |absence, is_waited_for, busy_poll| {
            IdleSpin::new(Duration::from_millis(1), busy_poll).goes_on_after(absence, is_waited_for)
        };
        assert!(!goes_on(UNCONTENDED_MAX, false, false));
        assert!(goes_on(SHARED_MIN, true, false));
        assert!(!goes_on(HELD_MIN, true, false));
        assert!(goes_on(HELD_MIN, false, true));
    }

    #[test]
    fn a_replica_that_shares_its_core_sleeps_at_once_for_a_while_unless_a_command_waits() {
        let spins_at = |ns, absence, is_waited_for, busy_poll| {
            let mut spin = IdleSpin::new(Duration::from_micros(100), busy_poll);
            spin.note(Time(0), &[]);
            spin.start(Time(0), NEVER, false);
            spin.goes_on_after(absence, false);
            spin.note(Time(ns), &[]);
            spin.start(Time(ns), NEVER, is_waited_for).is_some()
        };
        assert!(!spins_at(SHARED_NS, SHARED_MIN, false, false));
        assert!(spins_at(2 * SHARED_NS, SHARED_MIN, false, false));
        assert!(spins_at(SHARED_NS, UNCONTENDED_MAX, false, false));
        assert!(spins_at(SHARED_NS, SHARED_MIN, true, false));
        assert!(spins_at(SHARED_NS, SHARED_MIN, false, true));
    }

    /// How many of 100,000 commands, one each millisecond, find the replica awake, if every `nth` spin loses the core for 3 ms.
    fn spins_beside_others(nth: usize) -> usize {
        let (mut spin, mut spins) = (IdleSpin::new(Duration::from_micros(100), false), 0);
        for now in (0..100_000).map(|ms| Time(ms * 1_000_000)) {
            spin.note(now, &[]);
            if spin.start(now, NEVER, true).is_some() {
                spins += 1;
                let absence = Duration::from_millis(if spins % nth == 0 { 3 } else { 0 });
                spin.goes_on_after(absence, true);
            }
        }
        spins
    }

    #[test]
    fn a_replica_gives_up_spinning_beside_a_busy_program_but_not_for_a_rare_pause() {
        let spins = [1, 4, 100].map(spins_beside_others);
        assert!((10..20).contains(&spins[0]), "{spins:?}");
        assert!(spins[1] < 100 && spins[2] > 90_000, "{spins:?}");
    }

    #[test]
    fn only_what_the_replica_does_keeps_it_awake() {
        let mut spin = IdleSpin::new(Duration::from_micros(100), false);
        assert!(
            spin.start(Time(5), NEVER, false).is_none(),
            "it has done nothing"
        );
        spin.note(Time(0), &[]);
        // The time counts from the end of the turn, however often something else wakes it.
        assert!(spin.start(Time(80_000), NEVER, false).is_some());
        assert!(spin.start(Time(179_999), NEVER, false).is_some());
        assert!(spin.start(Time(180_000), NEVER, false).is_none());
    }

    #[test]
    fn spinning_goes_on_within_its_budget_only() {
        let now = Instant::now();
        let over = Spinning {
            until: now,
            is_waited_for: true,
        };
        assert!(!IdleSpin::new(Duration::ZERO, true).goes_on(&over));
        // Somebody else may take the core, but not every time.
        let within = Spinning {
            until: now + Duration::from_secs(3_600),
            is_waited_for: false,
        };
        let mut spin = IdleSpin::new(Duration::ZERO, false);
        assert!((0..1_000_000).any(|_| spin.goes_on(&within)));
    }
}
