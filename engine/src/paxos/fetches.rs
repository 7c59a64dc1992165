//! Fetches of chosen slots: several ranges under way at once, put back into order as the answers arrive.

use std::collections::VecDeque;

use crate::config::{Config, READS_WAITING_MAX};
use crate::ids::{ReplicaId, ReplicaSet, Slot, Time};
use crate::message::Value;
use crate::paxos::recent_answers::RecentAnswers;
use crate::paxos::transfer_time::TransferTime;
use crate::wire::slow_transfer_ns;

/// Slots in the first request, before an answer has shown how many fit into one.
const SLOTS_FIRST: u64 = 256;
/// The maximum number of slots in one request.
pub(crate) const FETCH_SLOTS_MAX: u64 = 4_096;
/// Silence alone gives an answer at most so many times the usual time.
const PATIENCE_TIMES_MAX: u64 = 16;
/// A replica that falls behind again within this time goes on with the same window.
const RELAPSE_NS: u64 = 1_000_000_000;

#[derive(Clone, Debug)]
pub struct Fetches {
    /// In ascending order, without overlaps.
    ranges: VecDeque<Range>,
    /// The largest window since there were none.
    widest: usize,
    /// How many slots to request at once.
    slots: u64,
    /// The slots and the bytes of the answers so far, of which each counts twice as much as the one before.
    recent: (u64, u64),
    /// Whether there has been an answer to go by.
    is_measured: bool,
    /// Since when nothing has been missing.
    caught_up_at: Option<Time>,
    /// No requests before this time, because of this peer.
    pause: Option<(ReplicaId, Time)>,
    /// The pause ends as soon as this replica's own disk has caught up.
    awaits_disk: bool,
    /// Since when an answer has been expected and none has come, and about the longest such time of late.
    silent_since: Option<Time>,
    silence_ns: u64,
    transfer: TransferTime,
    /// When a request was last repeated.
    repeated_at: Option<Time>,
    /// When one was first repeated, if no answer has come since.
    unanswered_since: Option<Time>,
    answers: RecentAnswers<READS_WAITING_MAX>,
}

#[derive(Clone, Debug)]
struct Range {
    from: Slot,
    through: Slot,
    source: ReplicaId,
    /// When to ask again if there is no answer.
    until: Time,
    /// The answer, kept until the ranges below have arrived.
    values: Option<Vec<Value>>,
}

/// The next request, and a peer to avoid if possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchRange {
    pub from: Slot,
    pub through: Slot,
    pub except: Option<ReplicaId>,
}

impl Fetches {
    pub fn new() -> Fetches {
        Fetches {
            ranges: VecDeque::new(),
            widest: 0,
            slots: SLOTS_FIRST,
            recent: (0, 0),
            is_measured: false,
            caught_up_at: None,
            pause: None,
            awaits_disk: false,
            silent_since: None,
            silence_ns: 0,
            transfer: TransferTime::default(),
            repeated_at: None,
            unanswered_since: None,
            answers: RecentAnswers::NONE,
        }
    }

    /// The next request, if one is due: a range that got no answer, or the lowest slots above `held` and up to `goal`
    /// that have not been requested. At most `ranges_max` ranges are under way, and only one until the number of slots
    /// per answer is known. With those that wait for a lower one, there are at most twice as many.
    pub fn next(
        &mut self,
        now: Time,
        held: Slot,
        goal: Slot,
        ranges_max: usize,
    ) -> Option<FetchRange> {
        self.forget(held);
        // The link may be narrow by now, and a full window would bring a copy of each range at each repetition.
        if (self.caught_up_at.take()).is_some_and(|at| now.since(at) > RELAPSE_NS) {
            (self.is_measured, self.slots, self.recent) = (false, SLOTS_FIRST, (0, 0));
        }
        let mut except = None;
        if let Some((source, until)) = self.pause {
            if now < until {
                return None;
            }
            except = Some(source);
        }
        let silent = |range: &Range| range.values.is_none() && now >= range.until;
        if let Some(at) = self.ranges.iter().position(silent) {
            self.repeated_at = Some(now);
            self.unanswered_since.get_or_insert(now);
            let range = self.ranges.remove(at)?;
            // A snapshot may have covered its beginning, for which a source would only offer that snapshot again.
            let from = range.from.max(held.next());
            return Some(FetchRange {
                from,
                through: range.through.min(goal).max(from),
                except: Some(range.source),
            });
        }
        let ranges_max = if self.is_measured { ranges_max } else { 1 };
        let (from, below) = self.gap(held);
        // The first range is always requested, because the later answers wait for it.
        if !self.has_room(from, ranges_max) && from > held.next() {
            return None;
        }
        let through = goal.min(below).min(Slot(from.0 + self.slots - 1));
        (from <= through).then_some(FetchRange {
            from,
            through,
            except,
        })
    }

    /// Some room is kept for the rest of answers that were cut short. Otherwise each of those would take a round trip of its own.
    fn has_room(&mut self, from: Slot, ranges_max: usize) -> bool {
        self.widest = self.widest.max(ranges_max);
        let kept_max = match self.ranges.back().is_some_and(|last| from < last.from) {
            true => 2 * self.widest,
            false => ranges_max + ranges_max / 2,
        };
        let under_way = self.ranges.iter().filter(|range| range.values.is_none());
        under_way.count() < ranges_max && self.ranges.len() < kept_max
    }

    /// The lowest slot above `held` that is not in any range, and the last slot before the next range.
    fn gap(&self, held: Slot) -> (Slot, Slot) {
        let mut from = held.next();
        for range in &self.ranges {
            if range.from > from {
                return (from, range.from.previous());
            }
            from = range.through.next();
        }
        (from, Slot(u64::MAX))
    }

    /// Until when an answer is waited for that is requested now. Answers are long, and on a narrow link a copy delays all that follow.
    /// So each has twice as long as the last ones have needed, but no longer than a slow link would, unless the link has proved slower.
    pub fn wait(&mut self, now: Time, config: &Config) -> Time {
        self.silent_since.get_or_insert(now);
        now.plus(self.patience_ns(now, config))
    }

    /// How long that is.
    pub fn patience_ns(&mut self, now: Time, config: &Config) -> u64 {
        let since = self.silent_since.unwrap_or(now);
        let least_ns = config.timers.retransmit_ns;
        let most_ns = least_ns + slow_transfer_ns(config.limits.fetch_bytes_max);
        let most_ns = most_ns.min(PATIENCE_TIMES_MAX * least_ns);
        self.silence_ns = self.silence_ns.min(most_ns);
        let patience_ns = 2 * self.silence_ns.max(now.since(since));
        patience_ns
            .clamp(least_ns, most_ns)
            .max(self.transfer.patience_ns())
    }

    /// An answer has come, wanted or not. The others have waited behind it, so their time begins now.
    pub fn note_answer(&mut self, now: Time, bytes: usize, config: &Config) {
        // If it follows a repeated request at once, the silence was that of a loss and says nothing about the link.
        let is_prompt = |at| now.since(at) < config.timers.retransmit_ns / 4;
        let since = self
            .silent_since
            .filter(|_| !self.repeated_at.is_some_and(is_prompt));
        let silence_ns = since.map_or(0, |since| now.since(since));
        self.transfer.note(silence_ns, bytes);
        self.silence_ns = silence_ns.max(self.silence_ns - self.silence_ns / 4);
        (self.silent_since, self.unanswered_since) = (None, None);
        if self.waits() {
            let until = self.wait(now, config);
            for range in self.ranges.iter_mut().filter(|range| range.until > now) {
                range.until = range.until.max(until);
            }
        }
    }

    /// Whether requests have been repeated in vain for longer than a slow disk and a slow link explain. A source whose disk hangs is heard all the same.
    pub fn is_hopeless(&self, now: Time, config: &Config) -> bool {
        let link_ns =
            slow_transfer_ns(config.limits.fetch_bytes_max).max(self.transfer.patience_ns());
        let patience_ns = config.timers.disk_stall_ns.saturating_add(link_ns);
        self.unanswered_since
            .is_some_and(|since| now.since(since) >= patience_ns)
    }

    /// A snapshot has come in place of the slots, so those requests were not in vain, and the link was not silent.
    pub fn note_snapshot(&mut self) {
        (self.silent_since, self.unanswered_since) = (None, None);
    }

    /// An answer that was wanted has come from a source this far away.
    pub fn count_answer(&mut self, now: Time, round_trip_ns: u64) {
        self.answers.note(now, round_trip_ns);
    }

    /// How many ranges may be under way.
    pub fn ranges_max(&self, now: Time, config: &Config) -> usize {
        self.answers
            .window(now)
            .clamp(config.limits.fetches_max, config.far_fetches_max())
    }

    /// Nothing is missing any more. By the next time, the links may be quite different.
    pub fn caught_up(&mut self, now: Time) {
        self.caught_up_at.get_or_insert(now);
        (self.silence_ns, self.transfer, self.unanswered_since) = Default::default();
    }

    pub fn asked(&mut self, question: FetchRange, source: ReplicaId, until: Time) {
        self.pause = None;
        let at = self
            .ranges
            .partition_point(|range| range.from < question.from);
        self.ranges.insert(
            at,
            Range {
                from: question.from,
                through: question.through,
                source,
                until,
                values: None,
            },
        );
    }

    /// Pauses requests until `until`, and avoids `source` after that.
    pub fn pause(&mut self, source: ReplicaId, until: Time) {
        self.pause = Some((source, until));
        self.awaits_disk = false;
    }

    /// Pauses requests until `until`, or until [`Fetches::disk_caught_up`].
    pub fn pause_for_disk(&mut self, own: ReplicaId, until: Time) {
        self.pause(own, until);
        self.awaits_disk = true;
    }

    pub fn is_paused(&self, now: Time) -> bool {
        self.pause.is_some_and(|(_, until)| now < until)
    }

    /// Returns whether requests were waiting for that and can go on.
    pub fn disk_caught_up(&mut self) -> bool {
        let awaited = std::mem::take(&mut self.awaits_disk) && self.pause.is_some();
        if awaited {
            self.pause = None;
        }
        awaited
    }

    /// Takes an answer, or returns it if nothing is waiting for it. `bytes_max` is the maximum size of an answer.
    pub fn answered(
        &mut self,
        from: Slot,
        mut values: Vec<Value>,
        bytes_max: usize,
    ) -> Result<(), Vec<Value>> {
        let waits = |range: &&mut Range| range.from == from && range.values.is_none();
        let Some(range) = self.ranges.iter_mut().find(waits) else {
            return Err(values);
        };
        if values.is_empty() {
            return Err(values);
        }
        let asked = range.through.0 - from.0 + 1;
        values.truncate(asked as usize);
        let got = values.len() as u64;
        range.through = Slot(from.0 + got - 1);
        let bytes: usize = values.iter().map(Value::len).sum();
        range.values = Some(values);
        // A short first answer has not shown how long the link takes, and each early repetition would bring several copies.
        let has_shown = got == asked || self.recent.0 > 0;
        self.is_measured |= bytes >= bytes_max / 2 || (asked == self.slots && has_shown);
        self.recent = (
            self.recent.0 / 2 + 2 * got,
            self.recent.1 / 2 + 2 * bytes as u64,
        );
        if self.is_measured {
            // Answers are meant to be two thirds full, so that few are cut short.
            let fitting = self.recent.0 * bytes_max as u64 * 2 / (3 * self.recent.1.max(1));
            self.slots = fitting.clamp(1, FETCH_SLOTS_MAX.min(2 * self.slots));
        }
        if self.is_measured && got < asked && bytes < bytes_max / 2 {
            // An answer from a log ends where its source's memory begins. That point moves, so a single range would never get past it.
            self.slots = got.max(asked / 4).min(self.slots);
        }
        Ok(())
    }

    /// The answer that continues after `held`, if it has arrived, and its first slot.
    pub fn take(&mut self, held: Slot) -> Option<(Slot, Vec<Value>)> {
        if !self.has_next(held) {
            return None;
        }
        let range = self.ranges.pop_front()?;
        Some((range.from, range.values?))
    }

    /// Whether that answer has arrived.
    pub fn has_next(&mut self, held: Slot) -> bool {
        self.forget(held);
        let front = self.ranges.front();
        front.is_some_and(|front| front.from <= held.next() && front.values.is_some())
    }

    fn forget(&mut self, held: Slot) {
        let is_over = |range: &Range| range.through <= held;
        while self.ranges.front().is_some_and(is_over) {
            self.ranges.pop_front();
        }
        if self.ranges.is_empty() {
            (self.silent_since, self.widest) = (None, 0);
        }
    }

    /// Requests to `source` or its answers may be lost, so those that are open are due again. Returns whether there are any.
    pub fn expire(&mut self, now: Time, source: ReplicaId) -> bool {
        let mut is_due = false;
        for range in self
            .ranges
            .iter_mut()
            .filter(|range| range.source == source)
        {
            range.until = range.until.min(now);
            is_due |= range.values.is_none();
        }
        is_due
    }

    /// The same for all sources but those that are still `heard`. The time for a long answer is not spent on a peer that is silent.
    pub fn expire_unheard(&mut self, now: Time, heard: ReplicaSet) {
        for range in &mut self.ranges {
            if !heard.contains(range.source) {
                range.until = range.until.min(now);
            }
        }
    }

    /// Whether slots above `held` are expected from a source that is not `heard`.
    pub fn waits_in_vain(&self, held: Slot, heard: ReplicaSet) -> bool {
        let mut open = self.ranges.iter().filter(|range| range.values.is_none());
        open.any(|range| range.through > held && !heard.contains(range.source))
    }

    /// Answers that arrive from now on are too late.
    pub fn clear(&mut self) {
        self.unanswered_since = None;
        self.ranges.clear();
        self.pause = None;
    }

    /// Whether an answer is expected.
    pub fn waits(&self) -> bool {
        self.ranges.iter().any(|range| range.values.is_none())
    }

    /// When [`Fetches::next`] may have a request again.
    pub fn deadline(&self) -> Time {
        let waiting = self.ranges.iter().filter(|range| range.values.is_none());
        let silent = waiting.map(|range| range.until).min();
        let pause = self.pause.map(|(_, until)| until);
        pause.max(silent).unwrap_or(Time(0))
    }
}

impl Default for Fetches {
    fn default() -> Fetches {
        Fetches::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_request_leaves_out_what_is_held_by_now() {
        let mut fetches = Fetches::new();
        let first = fetches.next(Time(0), Slot(4), Slot(182), 4).unwrap();
        fetches.asked(first, ReplicaId(2), Time(10));
        let again = fetches.next(Time(10), Slot(162), Slot(238), 4).unwrap();
        assert_eq!((again.from, again.through), (Slot(163), Slot(182)));
    }

    #[test]
    fn the_time_of_a_download_is_no_silence_of_the_link() {
        let (mut fetches, config) = (Fetches::new(), Config::new(ReplicaId(1), 3, 0));
        fetches.wait(Time(0), &config);
        fetches.note_snapshot();
        let patience_ns = fetches.patience_ns(Time(10_000_000_000), &config);
        assert_eq!(patience_ns, config.timers.retransmit_ns);
    }
}
