//! How long a replica is behind its peers. Meanwhile it is of no use for a quorum, so operators are told.

use std::fmt;

use synod_engine::ids::{Slot, Time};

/// Every follower is behind for a moment now and then. Only this long is worth a line in the log.
const FIRST_NOTICE_NS: u64 = 1_000_000_000;
const NEXT_NOTICE_NS: u64 = 10_000_000_000;
/// Under load, news of chosen slots keeps overtaking their values. A replica keeps up if it has them this soon after the news.
const KEEPING_UP_NS: u64 = 100_000_000;

#[derive(Default)]
pub(crate) struct CatchUpWatch {
    behind: Option<Behind>,
    longest_ns: u64,
    taken_ns: Option<u64>,
}

struct Behind {
    since: Time,
    /// The commit index then.
    from: Slot,
    /// A slot that the replica has not reached yet, and when it was the highest known one.
    goal: (Slot, Time),
    told_at: Option<Time>,
}

/// A line for the log.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Notice {
    Behind { for_ns: u64, lacking_slots: u64 },
    CaughtUp { after_ns: u64, slots: u64 },
}

impl CatchUpWatch {
    /// To be called in each turn, with the replica's commit index and the highest one that it knows of.
    pub fn note(&mut self, now: Time, own: Slot, known: Slot) -> Option<Notice> {
        let Some(behind) = &mut self.behind else {
            self.behind = (own < known).then_some(Behind {
                since: now,
                from: own,
                goal: (known, now),
                told_at: None,
            });
            return None;
        };
        let for_ns = now.since(behind.since);
        self.longest_ns = self.longest_ns.max(for_ns);
        let (goal, known_at) = behind.goal;
        if own >= goal {
            behind.goal = (known, now);
        }
        if own >= known || own >= goal && now.since(known_at) <= KEEPING_UP_NS {
            let notice = behind.told_at.map(|_| Notice::CaughtUp {
                after_ns: for_ns,
                slots: own.0.saturating_sub(behind.from.0),
            });
            self.behind = None;
            return notice;
        }
        let due = match behind.told_at {
            Some(at) => at.plus(NEXT_NOTICE_NS),
            None => behind.since.plus(FIRST_NOTICE_NS),
        };
        (now >= due).then(|| {
            behind.told_at = Some(now);
            Notice::Behind {
                for_ns,
                lacking_slots: known.0 - own.0,
            }
        })
    }

    /// The longest time behind so far, even if it still lasts, unless the last call has returned the same.
    pub fn take_longest_us(&mut self) -> Option<u64> {
        let is_new = self.taken_ns.replace(self.longest_ns) != Some(self.longest_ns);
        is_new.then_some(self.longest_ns / 1_000)
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |ns: u64| ns as f64 / 1e9;
        match *self {
            Notice::Behind {
                for_ns,
                lacking_slots,
            } => write!(
                f,
                "this replica has been behind for {:.0} s; slots that it still lacks: {lacking_slots}",
                seconds(for_ns)
            ),
            Notice::CaughtUp { after_ns, slots } => write!(
                f,
                "this replica is no longer behind, after {:.1} s; slots that it gained: {slots}",
                seconds(after_ns)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each turn has its time in ms, the replica's commit index and the highest known one. Returns the lines and the longest time in ms.
    fn told(turns: &[(u64, u64, u64)]) -> (Vec<String>, u64) {
        let mut watch = CatchUpWatch::default();
        let lines = turns.iter().filter_map(|&(ms, own, known)| {
            let notice = watch.note(Time(ms * 1_000_000), Slot(own), Slot(known))?;
            Some(format!("{ms}: {notice}"))
        });
        (lines.collect(), watch.take_longest_us().unwrap() / 1_000)
    }

    #[test]
    fn short_times_are_measured_one_by_one_and_not_told() {
        let turns = [
            (0, 5, 5),
            (5_000, 5, 6),
            (5_700, 6, 6),
            (5_800, 6, 9),
            (6_400, 10, 9),
        ];
        assert_eq!(told(&turns), (vec![], 700));
    }

    #[test]
    fn a_replica_that_always_lacks_the_last_few_slots_keeps_up() {
        let trailing = |slots| {
            let turns = (0..200).map(|nth| (10 * nth, nth, nth + slots));
            told(&turns.collect::<Vec<_>>())
        };
        assert_eq!(trailing(10), (vec![], 100));
        assert_eq!(trailing(11).1, 1_990);
    }

    #[test]
    fn a_long_time_is_told_while_it_lasts_and_when_it_ends() {
        let turns = [
            (500, 10, 90),
            (1_499, 20, 99),
            (1_500, 30, 100),
            (11_499, 40, 100),
            (11_500, 99, 100),
            (12_000, 110, 110),
        ];
        let lines = [
            "1500: this replica has been behind for 1 s; slots that it still lacks: 70",
            "11500: this replica has been behind for 11 s; slots that it still lacks: 1",
            "12000: this replica is no longer behind, after 11.5 s; slots that it gained: 100",
        ];
        assert_eq!(told(&turns), (lines.map(String::from).to_vec(), 11_500));
        assert_eq!(told(&turns[..4]).1, 10_999);
    }
}
