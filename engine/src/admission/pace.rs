//! How fast the intake drains and which sessions fill it. This decides when a refused client should retry and which
//! sessions are refused first.

use super::returns::Returns;
use crate::ids::Time;
use crate::turns::SESSION_TURN_BYTES;
use crate::wire::slow_transfer_ns;

/// Minimum retry delay in microseconds: about one turn of a busy leader.
const RETRY_US_MIN: u32 = 2_000;
/// Maximum retry delay in microseconds, since the drain rate may change. Only a crowd of long requests waits longer.
const RETRY_US_MAX: u32 = 500_000;
/// Retry delay while the rate is still unknown.
const RETRY_US_UNKNOWN: u32 = 20_000;
/// Minimum time over which the rate is measured.
const MEASURE_NS: u64 = 10_000_000;
/// While nothing drains, the retry delay is at least this fraction of the time for which that has been so.
const STALL_SHARE: u64 = 4;
/// The limit of the path is this many times higher for a session that has not had its share of it.
const SHARE_PATH_FACTOR: usize = 3;
/// While a session is kept out, it may exceed the limit of the path by one byte for so many that leave the intake.
const DRAINED_PER_PATH_BYTE: u64 = 2;
/// The same for the second half of the memory. That soon ends, and then it no longer shows who has waited longer.
const DRAINED_PER_MEMORY_BYTE: u64 = 32;
/// A session that returns this much later than it was asked to has not been waiting. Otherwise a client could collect claims in idle
/// sessions.
const LATE_NS: u64 = 2_000_000_000;

#[derive(Clone, Debug, Default)]
pub struct Pace {
    /// The time of the last turn.
    now: Time,
    /// Bytes in the intake.
    waiting: u64,
    /// The same after the last turn.
    left: u64,
    /// Total bytes that ever left the intake.
    drained: u64,
    /// Drain rate in bytes per second, while something waited. Zero until it is known.
    rate: u64,
    measured_at: Time,
    measured_drained: u64,
    /// Bytes of refused requests whose clients were told when to retry, less what has drained since.
    expected: u64,
    /// Long requests that were refused once, and those that were refused again. The latter need not wait behind the former.
    returns: Returns,
    repeated_returns: Returns,
    /// Shares start again from zero whenever everything that was waiting has drained.
    generation: u64,
    generation_ends: u64,
    /// Sessions that contributed during this generation, and during the one before.
    sessions: u64,
    sessions_before: u64,
    /// How much should wait at most for the path to the followers, if the protocol says so.
    pub path_limit: Option<usize>,
}

/// One session's share of the intake.
#[derive(Clone, Copy, Debug, Default)]
pub struct Share {
    generation: u64,
    bytes: u64,
    /// If it has found the intake full since it last got in, how much had drained by then.
    refused_at: Option<u64>,
    /// The last time that it was given for its return.
    returns_at: Time,
}

impl Pace {
    /// Called once per turn with the number of bytes waiting.
    pub fn turn(&mut self, now: Time, waiting: usize) {
        let drained = self.waiting.saturating_sub(waiting as u64);
        (self.now, self.waiting) = (now, waiting as u64);
        self.drained += drained;
        self.expected = self.expected.saturating_sub(drained);
        if self.drained >= self.generation_ends {
            self.generation += 1;
            self.generation_ends = self.drained + self.waiting;
            self.sessions_before = std::mem::take(&mut self.sessions);
        }
        let elapsed = now.since(self.measured_at);
        if self.left == 0 {
            // What has come since then was taken in at once, so that its rate is that of the load.
            self.measured_at = now;
            self.measured_drained = self.drained;
        } else if elapsed >= MEASURE_NS && drained > 0 {
            // A stall is a single measurement, because it says little about the time after it.
            let bytes = u128::from(self.drained - self.measured_drained);
            let rate = bytes * 1_000_000_000 / u128::from(elapsed);
            self.rate = self.rate / 2 + u64::try_from(rate).unwrap_or(u64::MAX) / 2;
            self.measured_at = now;
            self.measured_drained = self.drained;
        }
        self.left = self.waiting;
    }

    /// Whether a session may add `bytes` to an intake with memory for `limit` bytes, in which they may have room. Half of the intake
    /// is first come, first served; the other half is divided equally among the sessions, so that a greedy session is refused
    /// before one with short requests. A refusal says after how many microseconds to try again.
    pub fn admit(
        &mut self,
        share: &mut Share,
        bytes: usize,
        memory: (bool, usize),
    ) -> Result<(), u32> {
        if self.now.since(share.returns_at) > LATE_NS + slow_transfer_ns(bytes) {
            share.refused_at = None;
        }
        let was_refused = share.refused_at.is_some();
        if self.takes(share, bytes, memory) {
            return Ok(());
        }
        let mut us = self.retry_after_us(bytes);
        if bytes > SESSION_TURN_BYTES {
            let returns = match was_refused {
                true => &mut self.repeated_returns,
                false => &mut self.returns,
            };
            us = us.max(match share.returns_at.since(self.now) {
                0 => returns.append(self.now, bytes, self.rate),
                // It is early and still has its place. With a second one, it would delay everybody.
                ns => (ns / 1_000) as u32,
            });
        }
        share.returns_at = self.now.plus(u64::from(us) * 1_000);
        Err(us)
    }

    /// Those that were sent away don't keep their times under another leadership.
    pub fn forget_refused(&mut self) {
        (self.expected, self.returns, self.repeated_returns) = Default::default();
    }

    fn takes(&mut self, share: &mut Share, bytes: usize, (has_room, limit): (bool, usize)) -> bool {
        if !has_room || self.is_full(bytes, share, limit) {
            share.refused_at.get_or_insert(self.drained);
            return false;
        }
        let (bytes, half) = (bytes as u64, limit as u64 / 2);
        if share.generation != self.generation {
            (share.generation, share.bytes) = (self.generation, 0);
        }
        let newcomer = share.bytes == 0;
        let sessions = self.sessions + u64::from(newcomer);
        let crowded = self.waiting + bytes > half;
        if crowded && !newcomer && share.bytes + bytes > half / sessions {
            return false;
        }
        self.sessions = sessions;
        (share.bytes, share.refused_at) = (share.bytes + bytes, None);
        self.waiting += bytes;
        true
    }

    /// Whether too much is waiting for this session. The request itself does not count, since the path may allow less than one.
    ///
    /// A client that has just been answered takes any room the moment it is free, and one that was sent away would always come too
    /// late. So that one gets more room as others are served, and not by asking again. Memory does not grow, so long requests leave
    /// half of it to those who were sent away.
    fn is_full(&self, bytes: usize, share: &Share, limit: usize) -> bool {
        let missed = share.refused_at.map_or(0, |at| self.drained - at);
        let exceeds = |room: usize, per_byte: u64| self.waiting >= room as u64 + missed / per_byte;
        let gives_way = bytes > SESSION_TURN_BYTES && self.expected > 0;
        let exceeds_path = |room| {
            exceeds(room, DRAINED_PER_PATH_BYTE)
                && (self.exceeds_share(bytes, share, room / 2)
                    || exceeds(SHARE_PATH_FACTOR * room, DRAINED_PER_PATH_BYTE))
        };
        self.path_limit.is_some_and(exceeds_path)
            || gives_way && exceeds(limit / 2, DRAINED_PER_MEMORY_BYTE)
    }

    /// Whether a session would get more than an equal part of `room` in this generation. Only the beginning of a long request counts,
    /// since all of it would never fit.
    fn exceeds_share(&self, bytes: usize, share: &Share, room: usize) -> bool {
        let had = share.bytes * u64::from(share.generation == self.generation);
        let sessions = self.sessions.max(self.sessions_before).max(1);
        had + bytes.min(SESSION_TURN_BYTES) as u64 > room as u64 / sessions
    }

    /// When a client should retry a refused request of `bytes` bytes: after the clients refused before it, so that
    /// they do not all return at once.
    fn retry_after_us(&mut self, bytes: usize) -> u32 {
        let mut expected = self.expected.saturating_add(bytes as u64);
        let us = self.drained_after_us(&mut expected);
        self.expected = expected;
        us
    }

    /// How long it takes to drain these bytes of refused requests.
    pub fn drained_after_us(&self, expected: &mut u64) -> u32 {
        let stall_us = self.now.since(self.measured_at) / 1_000 / STALL_SHARE;
        let least_us = stall_us.clamp(RETRY_US_MIN.into(), RETRY_US_MAX.into()) as u32;
        if self.rate == 0 {
            return RETRY_US_UNKNOWN.max(least_us);
        }
        let us = u128::from(*expected) * 1_000_000 / u128::from(self.rate);
        let us = u32::try_from(us).unwrap_or(RETRY_US_MAX);
        if us > RETRY_US_MAX {
            // Delays are capped, so the backlog must be capped as well: clients never wait longer than this.
            *expected = self.rate.div_ceil(1_000_000 / u64::from(RETRY_US_MAX));
        }
        us.clamp(least_us, RETRY_US_MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const MS: u64 = 1_000_000;

    /// One megabyte per second.
    fn running() -> Pace {
        let mut pace = Pace {
            waiting: 1_000_000,
            ..Pace::default()
        };
        for ms in 0..=200 {
            pace.turn(Time(ms * MS), 1_000_000 - ms as usize * 1_000);
        }
        assert!((900_000..=1_000_000).contains(&pace.rate), "{}", pace.rate);
        pace
    }

    #[test]
    fn who_is_refused_comes_back_in_turn_at_the_pace_of_the_intake() {
        let mut pace = running();
        let hints: Vec<u32> = (0..4).map(|_| pace.retry_after_us(10_000)).collect();
        for (turn, hint) in (1..).zip(&hints) {
            assert!(hint.abs_diff(turn * 10_000) < turn * 1_500, "{hints:?}");
        }
        // The bytes that drained have made room for them.
        pace.waiting = 30_000;
        pace.turn(Time(201 * MS), 0);
        assert!(pace.retry_after_us(10_000) < hints[2]);
        assert_eq!(pace.retry_after_us(1 << 40), RETRY_US_MAX);
        assert!(pace.retry_after_us(1) <= RETRY_US_MAX);
        assert_eq!(running().retry_after_us(1), RETRY_US_MIN);
        assert_eq!(Pace::default().retry_after_us(1), RETRY_US_UNKNOWN);
    }

    #[test]
    fn clients_are_sent_away_for_longer_as_a_stall_goes_on_but_only_for_a_part_of_it() {
        let mut pace = running();
        let mut before = 0;
        for ms in 201..3_000 {
            pace.turn(Time(ms * MS), 800_000);
            let hint = pace.drained_after_us(&mut 10_000);
            assert!(hint >= before, "{hint} after {before} at {ms} ms");
            // When it ends, they would leave the leader idle for longer than it has lasted.
            assert!(
                u64::from(hint) <= 15_000.max((ms - 200) * 250),
                "{hint} at {ms} ms"
            );
            before = hint;
        }
        assert_eq!(before, RETRY_US_MAX);
        let mut emptied = pace.clone();
        for ns in 0..2 {
            emptied.turn(Time(2_999 * MS + ns), 0);
        }
        assert!(emptied.drained_after_us(&mut 10_000) <= RETRY_US_UNKNOWN);
        for ms in 0..50 {
            pace.turn(Time((3_000 + ms) * MS), 800_000 - ms as usize * 1_000);
        }
        assert!(pace.drained_after_us(&mut 10_000) < 15_000);
    }

    /// Otherwise, the first clients that come after a quiet time would be sent away for half a second.
    #[test]
    fn a_light_load_says_nothing_about_how_fast_the_intake_drains() {
        let mut pace = Pace::default();
        for ms in 0..1_000 {
            pace.waiting += 10;
            pace.turn(Time(ms * MS), 0);
        }
        assert_eq!(pace.retry_after_us(100_000), RETRY_US_UNKNOWN);
        // What is known from a busier time remains.
        let mut pace = running();
        for ms in 201..1_000 {
            pace.turn(Time(ms * MS), 0);
        }
        assert!(pace.retry_after_us(10_000) < 15_000);
    }

    /// The most turns that any of these closed loops waits. In each turn of 10 ms one request is answered, and its client sends the next one at
    /// once. Clients that were refused return when they were asked to.
    fn longest_wait(clients: usize, bytes: usize, limit: usize, path_limit: Option<usize>) -> u64 {
        let mut pace = Pace {
            path_limit,
            ..Pace::default()
        };
        let mut shares = vec![Share::default(); clients];
        let (mut intake, mut due) = (VecDeque::new(), vec![0; clients]);
        let (mut answered_at, mut longest) = (vec![0; clients], 0);
        for turn in 1..=2_000 {
            let answered = intake.pop_front();
            pace.turn(Time(turn * 10 * MS), intake.len() * bytes);
            answered.inspect(|client: &usize| answered_at[*client] = turn);
            let returning: Vec<usize> = (0..clients).filter(|it| due[*it] <= turn).collect();
            for client in answered.into_iter().chain(returning) {
                let has_room = (intake.len() + 1) * bytes <= limit;
                let refusal = pace
                    .admit(&mut shares[client], bytes, (has_room, limit))
                    .err();
                intake.extend(refusal.is_none().then_some(client));
                due[client] = refusal.map_or(u64::MAX, |us| turn + u64::from(us.div_ceil(10_000)));
            }
            longest = longest.max(turn - answered_at.iter().min().unwrap());
        }
        longest
    }

    #[test]
    fn clients_that_were_sent_away_are_not_kept_out_by_those_that_got_in() {
        const CLIENTS: usize = 40;
        for (bytes, limit, path_limit) in [
            (1_000, 16 << 20, Some(10_000)),
            (400_000, 16 << 20, Some(300_000)),
            (1 << 20, 16 << 20, None),
        ] {
            let turns = longest_wait(CLIENTS, bytes, limit, path_limit);
            assert!(
                turns <= 4 * CLIENTS as u64,
                "{turns} turns with {bytes} bytes"
            );
        }
    }

    #[test]
    fn a_crowd_of_long_requests_returns_no_faster_than_a_leader_can_take_it() {
        const MIB: usize = 1 << 20;
        let mut pace = running();
        let mut refuse = |share: &mut Share, bytes| {
            let refusal = pace.admit(share, bytes, (false, 16 * MIB));
            refusal.expect_err("there is no room")
        };
        let mut shares = [Share::default(); 400];
        let hints = shares.each_mut().map(|share| refuse(share, MIB));
        // A few of them wait no longer than short ones, however slowly the intake drains.
        assert_eq!(hints[31], RETRY_US_MAX);
        assert_eq!([hints[63], hints[127]], [1_000_000, 2_000_000]);
        assert_eq!(hints[399], 4_000_000);
        assert_eq!(refuse(&mut Share::default(), 100), RETRY_US_MAX);
        // Who is early keeps its place.
        assert!((0..1_000).all(|_| refuse(&mut shares[63], MIB) == 1_000_000));
        // Who has had its turn does not wait behind the crowd.
        pace.now = pace.now.plus(500 * MS);
        let again = pace.admit(&mut shares[0], MIB, (false, 16 * MIB));
        assert_eq!(again, Err(RETRY_US_MAX));
        pace.forget_refused();
        let first = pace.admit(&mut Share::default(), MIB, (false, 16 * MIB));
        assert_eq!(first, Err(RETRY_US_MAX));
    }

    #[test]
    fn a_session_that_stays_away_collects_no_claim() {
        for (away_ms, is_admitted) in [(1_000, true), (3_000, false)] {
            let mut pace = running();
            pace.path_limit = Some(10_000);
            let mut share = Share::default();
            assert!(pace.admit(&mut share, 100, (true, 1 << 30)).is_err());
            pace.turn(pace.now.plus(away_ms * MS), 100_000);
            let outcome = pace.admit(&mut share, 100, (true, 1 << 30));
            assert_eq!(outcome.is_ok(), is_admitted, "{away_ms} ms");
        }
    }

    #[test]
    fn a_request_longer_than_the_path_allows_gets_in_and_asking_again_gains_nothing() {
        let mut pace = Pace {
            path_limit: Some(1_000),
            ..Pace::default()
        };
        let mut share = Share::default();
        let admitted = (0..1_000).filter(|_| pace.takes(&mut share, 5_000, (true, 1 << 20)));
        assert_eq!(admitted.count(), 1);
    }

    #[test]
    fn a_session_that_has_not_had_its_share_of_a_full_path_gets_in_up_to_a_limit() {
        // Of a crowd of sessions that each have one request, behind one that has filled the intake.
        for (bytes, expected) in [(1_000, 50), (20_000, 3), (100_000, 2)] {
            let mut pace = Pace {
                path_limit: Some(100_000),
                ..Pace::default()
            };
            let mut takes = |share: &mut Share, bytes| pace.takes(share, bytes, (true, 1 << 30));
            let mut greedy = Share::default();
            assert!(takes(&mut greedy, 100_000) && !takes(&mut greedy, 1));
            let admitted = (0..1_000).filter(|_| takes(&mut Share::default(), bytes));
            assert_eq!(admitted.count(), expected, "{bytes} bytes");
        }
    }

    #[test]
    fn a_greedy_session_is_refused_before_a_modest_one() {
        let mut pace = Pace::default();
        let (mut greedy, mut modest) = (Share::default(), Share::default());
        let mut taken = 0;
        while pace.takes(&mut greedy, 100, (true, 10_000)) {
            taken += 100;
        }
        assert_eq!(taken, 5_000);
        for _ in 0..25 {
            assert!(pace.takes(&mut modest, 100, (true, 10_000)));
        }
        assert!(!pace.takes(&mut modest, 100, (true, 10_000)));
        assert!(!pace.takes(&mut greedy, 100, (true, 10_000)));
        // Once all of it has drained, the shares start again.
        pace.turn(Time(1), 0);
        assert!(pace.takes(&mut greedy, 100, (true, 10_000)));
    }
}
