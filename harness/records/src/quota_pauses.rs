//! Pauses of the whole machine that a quota of CPU time has caused. A virtual machine can't see a quota of its host, but it can tell by
//! their rhythm: whoever has used up a quota stands still until the next period begins (Linux, "CFS Bandwidth Control").

use serde::{Deserialize, Serialize};

/// A pause is at least this long, which is more than a thread waits for a busy core.
pub const PAUSE_NS_MIN: u64 = 4_000_000;
/// The period that Linux, systemd, Docker, Kubernetes and libvirt have by default.
const PERIOD_NS: u64 = 100_000_000;
/// By so much the end of a pause may miss the rhythm. One pause in twenty hits it by chance.
const SLACK_NS: u64 = 2_500_000;
/// So many pauses have to keep the rhythm, and half of all.
const IN_RHYTHM_MIN: usize = 4;

/// How often a quota of CPU time stopped the machine.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QuotaPauses {
    /// Pauses of an idle thread that ended a multiple of 100 ms after the one before.
    pub count: u64,
    /// The longest of them, as far as that thread has seen it.
    pub longest_ms: f64,
}

impl QuotaPauses {
    /// `pauses` have their beginnings and ends in nanoseconds, and are in order. `None` if they have no such rhythm.
    pub fn among(pauses: &[(u64, u64)]) -> Option<QuotaPauses> {
        let in_rhythm = pauses.windows(2).filter(|pair| {
            let apart_ns = pair[1].1 - pair[0].1 + SLACK_NS;
            apart_ns >= PERIOD_NS && apart_ns % PERIOD_NS <= 2 * SLACK_NS
        });
        let lengths: Vec<u64> = in_rhythm.map(|pair| pair[1].1 - pair[1].0).collect();
        let longest_ns = *lengths.iter().max()?;
        (lengths.len() >= IN_RHYTHM_MIN.max(pauses.len() / 2)).then_some(QuotaPauses {
            count: lengths.len() as u64,
            longest_ms: (longest_ns as f64 / 1e5).round() / 10.0,
        })
    }

    /// What it means, and the remedy.
    pub fn complaint(&self) -> String {
        format!(
            "a quota of CPU time, of a container or of this virtual machine's host, stopped everything {} times for up to {:.0} ms, \
             which shows in the tails; `taskset` with fewer cores stays within it",
            self.count, self.longest_ms
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pauses of 10 ms that end at these microseconds.
    fn among(ends_us: impl IntoIterator<Item = u64>) -> Option<u64> {
        let pause = |end_us: u64| (end_us * 1_000, end_us * 1_000 + 10_000_000);
        let pauses: Vec<(u64, u64)> = ends_us.into_iter().map(pause).collect();
        QuotaPauses::among(&pauses).map(|found| found.count)
    }

    #[test]
    fn pauses_that_end_with_periods_are_those_of_a_quota() {
        // As they were seen on a virtual machine, with one of another cause.
        let seen = [
            98_400, 198_700, 298_500, 598_700, 631_800, 698_500, 798_400, 998_800,
        ];
        assert_eq!(among(seen), Some(5));
        assert_eq!(among(seen.into_iter().take(4)), None, "too few");
    }

    #[test]
    fn other_rhythms_and_chance_are_not() {
        assert_eq!(among([]), None);
        for apart_us in [1_000, 30_000, 96_000, 104_000, 250_000] {
            assert_eq!(among((0..100).map(|nth| nth * apart_us)), None);
        }
        assert_eq!(among((0..1_000).map(|nth| nth * nth * 137)), None);
    }
}
