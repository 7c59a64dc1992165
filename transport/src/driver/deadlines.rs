//! When something has to be done with each of many connections.

use std::collections::BTreeSet;
use std::time::Instant;

/// Enough for all peers and a few clients. Where more connections are active, their packets end a sleep before any deadline does.
const UPDATED_DEADLINES_MAX: usize = 16;

/// A deadline moves with every packet. Looking too early now and then is cheaper than moving its entry each time.
#[derive(Default)]
pub struct Deadlines {
    /// When to look at a connection again. Each one that is due has an entry at that time or before.
    entries: BTreeSet<(Instant, usize)>,
    /// By the number of the connection.
    timers: Vec<Timer>,
}

#[derive(Clone, Default)]
struct Timer {
    due: Option<Instant>,
    /// Its first entry.
    listed: Option<Instant>,
    /// A later entry. After each command a quiet connection returns to a distant deadline, whose entry lies among thousands of others,
    /// outside of the cache. So it stays there meanwhile.
    later: Option<Instant>,
}

impl Deadlines {
    /// Replaces the deadline of a connection.
    pub fn set(&mut self, at: usize, due: Option<Instant>) {
        if self.timers.len() <= at {
            self.timers.resize(at + 1, Timer::default());
        }
        self.timers[at].due = due;
        self.list(at);
    }

    /// Forgets a connection.
    pub fn remove(&mut self, at: usize) {
        let timer = self.timers.get_mut(at).map(std::mem::take);
        let Timer { listed, later, .. } = timer.unwrap_or_default();
        for entry in [listed, later].into_iter().flatten() {
            self.entries.remove(&(entry, at));
        }
    }

    /// No deadline is before this time.
    pub fn first(&self) -> Option<Instant> {
        self.entries.first().map(|(listed, _)| *listed)
    }

    /// Moves the first entries to where their deadlines are now. To be woken too early costs much more than to look too early.
    pub fn update_first(&mut self) {
        for _ in 0..UPDATED_DEADLINES_MAX {
            match self.entries.first().copied() {
                Some((listed, at)) if self.timers[at].due != Some(listed) => self.move_first(at),
                Some(_) | None => return,
            }
        }
    }

    /// The next connection whose deadline has passed. It has none after that.
    pub fn next_expired(&mut self, now: Instant) -> Option<usize> {
        while let Some((listed, at)) = self.entries.first().copied()
            && listed <= now
        {
            let expired = self.timers[at].due.take_if(|due| *due <= now);
            self.move_first(at);
            if expired.is_some() {
                return Some(at);
            }
        }
        None
    }

    /// `at` is the connection of the first entry.
    fn move_first(&mut self, at: usize) {
        self.entries.pop_first();
        let timer = &mut self.timers[at];
        timer.listed = timer.later.take();
        self.list(at);
    }

    fn list(&mut self, at: usize) {
        let timer = &mut self.timers[at];
        let is_missed = |due: &Instant| timer.listed.is_none_or(|listed| *due < listed);
        let Some(due) = timer.due.filter(is_missed) else {
            return;
        };
        match timer.listed.replace(due) {
            Some(before) if timer.later.is_some() => {
                self.entries.remove(&(before, at));
            }
            before => timer.later = before,
        }
        self.entries.insert((due, at));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;

    const CONNECTIONS: usize = 4;

    proptest! {
        #[test]
        fn each_deadline_expires_once_and_on_time(
            steps in proptest::collection::vec((0..8, 0..CONNECTIONS, 0..30u64), 0..200),
        ) {
            let (mut deadlines, mut model) = (Deadlines::default(), BTreeMap::new());
            let mut now = Instant::now();
            for (kind, at, ms) in steps {
                let due = now + Duration::from_millis(ms);
                model.remove(&at);
                match kind {
                    0 => deadlines.remove(at),
                    1 => deadlines.set(at, None),
                    _ => deadlines.set(at, Some(*model.entry(at).or_insert(due))),
                }
                let first = model.values().min().copied();
                if kind == 2 {
                    deadlines.update_first();
                    prop_assert_eq!(deadlines.first(), first);
                }
                now += Duration::from_millis(2);
                while let Some(at) = deadlines.next_expired(now) {
                    prop_assert!(model.remove(&at).is_some_and(|due| due <= now));
                }
                let is_ahead = |due| deadlines.first().is_some_and(|at| now < at && at <= due);
                prop_assert!(model.values().copied().all(is_ahead));
                prop_assert!(deadlines.entries.len() <= 2 * CONNECTIONS);
            }
        }
    }
}
