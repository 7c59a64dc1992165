//! A path that has suddenly become longer, as when a far replica takes the place of a near one in the quorum.
//!
//! A queue of our own making grows little by little, and a stall is soon over. Here, the latency rises at one stroke and stays there.

use crate::ids::Time;

/// It has to last for this time, and for two of its round trips.
const LASTS_NS: u64 = 100_000_000;

#[derive(Clone, Debug, Default)]
pub struct Jump {
    previous_ns: u64,
    rise: Option<Rise>,
}

#[derive(Clone, Debug)]
struct Rise {
    at: Time,
    /// It is over when a latency is as short as this.
    floor_ns: u64,
    /// Of what was sent since. Earlier bytes may have had a part of the old path.
    shortest_ns: u64,
}

impl Jump {
    /// Returns the new length of the path, once its latency has been up by more than `step_ns` for long enough.
    #[inline]
    pub fn observe(
        &mut self,
        now: Time,
        latency_ns: u64,
        (shortest_ns, step_ns): (u64, u64),
    ) -> Option<u64> {
        let previous_ns = std::mem::replace(&mut self.previous_ns, latency_ns);
        // Behind a queue, latencies differ more from each other.
        let has_queue = previous_ns > shortest_ns + step_ns;
        let floor_ns = (1 + u64::from(has_queue)) * previous_ns.max(shortest_ns) + step_ns;
        if latency_ns > floor_ns {
            self.rise.get_or_insert(Rise {
                at: now,
                floor_ns,
                shortest_ns: u64::MAX,
            });
        }
        self.rise.take_if(|rise| latency_ns <= rise.floor_ns);
        let rise = self.rise.as_mut()?;
        let lasted_ns = now.since(rise.at);
        if latency_ns <= lasted_ns {
            rise.shortest_ns = latency_ns.min(rise.shortest_ns);
        }
        let has_lasted = lasted_ns >= LASTS_NS && lasted_ns / 2 >= rise.shortest_ns;
        self.rise
            .take_if(|_| has_lasted)
            .map(|rise| rise.shortest_ns)
    }

    /// A rise counts only from now on.
    pub fn postpone(&mut self, now: Time) {
        if let Some(rise) = &mut self.rise {
            (rise.at, rise.shortest_ns) = (now, u64::MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    #[test]
    fn only_a_rise_that_is_sudden_and_lasts_is_a_jump() {
        for (latencies_ms, expected) in [
            ([1, 40, 80, 70, 80, 80], vec![(4, 70)]),
            ([1, 20, 20, 20, 20, 20], vec![(3, 20)]),
            ([10, 20, 70, 70, 70, 70], vec![(5, 70)]),
            ([10, 20, 50, 50, 50, 50], vec![]),
            ([1, 90, 60, 1, 90, 60], vec![]),
        ] {
            let mut jump = Jump::default();
            let found = (0..).zip(latencies_ms).filter_map(|(nth, ms)| {
                let length_ns = jump.observe(Time(nth * 50 * MS), ms * MS, (MS, 12 * MS))?;
                Some((nth, length_ns / MS))
            });
            assert_eq!(found.collect::<Vec<_>>(), expected, "{latencies_ms:?}");
        }
    }
}
