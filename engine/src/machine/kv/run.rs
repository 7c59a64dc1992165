//! Executes commands that consist of steps.

use crate::reply::Reply;

use super::outcome::{OVERDUE, Outcome};
use super::steps::{Condition, Lifetime, STEPS, Step, Steps, UnixMs};
use super::{APPENDS_MAX, KvMachine, MALFORMED, VALUE_BYTES_MAX};

/// How many keys whose time is over are removed with each step, so that they cannot become more and no command has to remove
/// many at once.
const OVERDUE_PER_STEP: usize = 2;
/// How much the appends of one command may copy at worst, if each of them has to move its value.
const COPIED_BYTES_MAX: usize = APPENDS_MAX * VALUE_BYTES_MAX;
/// The length of the lowest number. A longer value is not even read, since a short command can add to it thousands of times.
const NUMBER_BYTES_MAX: usize = 20;

impl KvMachine {
    pub(super) fn run_steps(&mut self, steps: Steps<'_>, reply: &mut Reply<'_>) {
        self.deadlines.advance(steps.now);
        let mut copied = 0;
        follow(steps, reply, |step, reply| {
            self.remove_overdue(step);
            let outcome = match step.only_reads() {
                true => self.look(step, steps.now),
                false => self.change(step, &mut copied),
            };
            outcome.put(reply);
            outcome != Outcome::Skipped
        });
    }

    /// Answers from the present state, unless that needs a command.
    pub(super) fn ask_steps(&self, steps: Steps<'_>, reply: &mut Reply<'_>) {
        let is_over = |key: &[u8]| self.deadlines.is_over(key, steps.now);
        if !steps.iter().all(|step| step.only_reads()) {
            reply.put_u8(MALFORMED);
        } else if steps.iter().any(|step| step.key().is_some_and(is_over)) {
            // If it were hidden here only, somebody whose clock is behind would see it again.
            reply.put_u8(OVERDUE);
        } else {
            follow(steps, reply, |step, reply| {
                let outcome = self.look(step, steps.now);
                outcome.put(reply);
                outcome != Outcome::Skipped
            });
        }
    }

    fn remove_overdue(&mut self, step: &Step<'_>) {
        if let Some(key) = step.key()
            && self.deadlines.is_over(key, self.deadlines.now())
        {
            self.remove(key);
        }
        for _ in 0..OVERDUE_PER_STEP {
            let Some(key) = self.deadlines.take_overdue() else {
                return;
            };
            self.values.remove(&key);
        }
    }

    fn look(&self, step: &Step<'_>, now: UnixMs) -> Outcome<'_> {
        let value = step.key().and_then(|key| self.values.get(key));
        let now = now.max(self.deadlines.now());
        match (step, value) {
            (Step::Time, _) => Outcome::count(self.deadlines.now().0),
            (Step::When { key, condition, .. }, value) => match self.holds(condition, key, value) {
                true => Outcome::Done,
                false => Outcome::Skipped,
            },
            (_, None) => Outcome::Absent,
            (Step::Length { .. }, Some(value)) => Outcome::count(value.len()),
            (Step::Lifetime { key }, Some(_)) => match self.deadlines.end_of(key) {
                Some(end) => Outcome::remaining(end, now),
                None => Outcome::Done,
            },
            (_, Some(value)) => Outcome::Value(value),
        }
    }

    fn holds(&self, condition: &Condition<'_>, key: &[u8], value: Option<&[u8]>) -> bool {
        let is_ending = || self.deadlines.end_of(key).is_some();
        match condition {
            Condition::Absent => value.is_none(),
            Condition::Present => value.is_some(),
            Condition::Equal(expected) => value == Some(*expected),
            Condition::Endless => value.is_some() && !is_ending(),
            Condition::Ending => is_ending(),
        }
    }

    fn change(&mut self, step: &Step<'_>, copied: &mut usize) -> Outcome<'static> {
        match step {
            Step::Delete { key } => match self.remove(key) {
                true => Outcome::Done,
                false => Outcome::Absent,
            },
            Step::Put {
                key,
                value,
                lifetime,
            } => {
                self.values.put(key, value);
                self.deadlines.set(key, *lifetime);
                Outcome::Done
            }
            Step::Expire { key, lifetime } => self.expire(key, *lifetime),
            Step::Add { key, amount } => self.add(key, *amount),
            Step::Append { key, bytes } => self.append(key, bytes, copied),
            Step::Get { .. }
            | Step::Length { .. }
            | Step::Lifetime { .. }
            | Step::When { .. }
            | Step::Time => unreachable!("{step:?} only reads"),
        }
    }

    fn expire(&mut self, key: &[u8], lifetime: Lifetime) -> Outcome<'static> {
        match self.values.get(key).is_some() && self.deadlines.set(key, lifetime) {
            true => Outcome::Done,
            false => Outcome::Absent,
        }
    }

    fn add(&mut self, key: &[u8], amount: i64) -> Outcome<'static> {
        let present = match self.values.get(key).map(number) {
            None => 0,
            Some(Some(number)) => number,
            Some(None) => return Outcome::NoNumber,
        };
        let Some(sum) = present.checked_add(amount) else {
            return Outcome::OutOfRange;
        };
        self.values.put(key, sum.to_string().as_bytes());
        Outcome::Number(sum)
    }

    fn append(&mut self, key: &[u8], bytes: &[u8], copied: &mut usize) -> Outcome<'static> {
        let present = self.values.get(key).unwrap_or_default();
        let length = present.len() + bytes.len();
        if length > VALUE_BYTES_MAX || *copied + length > COPIED_BYTES_MAX {
            return Outcome::TooLong;
        }
        *copied += length;
        self.values.append(key, bytes);
        Outcome::count(length)
    }
}

/// Calls `take` for each step that no condition skips. It writes the outcome, and returns false if a condition does not hold.
fn follow(
    steps: Steps<'_>,
    reply: &mut Reply<'_>,
    mut take: impl FnMut(&Step<'_>, &mut Reply<'_>) -> bool,
) {
    reply.put_u8(STEPS);
    let mut skipped = 0;
    for step in steps.iter() {
        if skipped > 0 {
            skipped -= 1;
            Outcome::Skipped.put(reply);
        } else if !take(&step, reply)
            && let Step::When { steps, .. } = step
        {
            skipped = steps;
        }
    }
}

/// Reads a number as it is written by [`ToString`] and in no other way, as Redis does.
pub fn number(text: &[u8]) -> Option<i64> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let is_plain = match digits {
        [b'0'] => digits.len() == text.len(),
        [b'1'..=b'9', ..] => true,
        _ => false,
    };
    if !is_plain || text.len() > NUMBER_BYTES_MAX {
        return None;
    }
    std::str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests;
