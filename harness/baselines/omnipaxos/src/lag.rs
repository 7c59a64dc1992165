//! Keeps a leader from running away from a follower whose disk is slower than those of a majority.
//!
//! The library sends every entry to every follower, however much that has still to write. Its memory would grow until it ends.

use std::collections::{BTreeMap, VecDeque};

use omnipaxos::util::NodeId;
use synod_engine::ids::Time;

/// A follower may lack so many marks with so many bytes between them: a quarter of what may wait for its disk.
const MARKS: usize = 32;
const MARK_BYTES: usize = 8 << 20;
/// One that has been silent for longer is not waited for. No load fills all marks sooner, so a death delays nothing.
const PATIENCE_NS: u64 = 100_000_000;

/// Of one leadership.
#[derive(Default)]
pub struct Lag {
    /// The length of the log at each of the latest marks, and the bytes since the last one.
    marks: VecDeque<usize>,
    bytes: usize,
    /// What each follower has acknowledged last, and when.
    acknowledged: BTreeMap<NodeId, (usize, Time)>,
}

impl Lag {
    /// The log has `accepted_idx` entries, now that `bytes` were proposed.
    pub fn on_proposed(&mut self, accepted_idx: usize, bytes: usize) {
        self.bytes += bytes;
        if self.bytes >= MARK_BYTES {
            self.bytes = 0;
            self.marks.push_back(accepted_idx);
        }
        if self.marks.len() > MARKS {
            self.marks.pop_front();
        }
    }

    pub fn on_accepted(&mut self, now: Time, from: NodeId, accepted_idx: usize) {
        self.acknowledged.insert(from, (accepted_idx, now));
    }

    /// Whether more may be proposed.
    pub fn has_room(&self, now: Time) -> bool {
        let is_awaited =
            |(idx, at): &(usize, Time)| *idx < self.marks[0] && now.since(*at) < PATIENCE_NS;
        self.marks.len() < MARKS || !self.acknowledged.values().any(is_awaited)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_waits_for_a_follower_that_is_far_behind_as_long_as_that_answers() {
        let mut lag = Lag::default();
        lag.on_accepted(Time(0), 2, 0);
        let proposed = (1..1_000).find(|idx| {
            lag.on_proposed(*idx, MARK_BYTES / 2);
            lag.on_accepted(Time(0), 3, *idx);
            !lag.has_room(Time(0))
        });
        assert_eq!(proposed, Some(2 * MARKS));
        assert!(lag.has_room(Time(PATIENCE_NS)));
        lag.on_accepted(Time(PATIENCE_NS), 2, 1);
        assert!(!lag.has_room(Time(PATIENCE_NS)));
        lag.on_accepted(Time(PATIENCE_NS), 2, 2);
        assert!(lag.has_room(Time(PATIENCE_NS)));
        lag.on_proposed(2 * MARKS + 1, MARK_BYTES);
        assert!(!lag.has_room(Time(PATIENCE_NS)));
    }
}
