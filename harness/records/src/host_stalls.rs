//! Stalls that the host of a virtual machine has caused while it took back free memory. The guest reports such memory every two seconds,
//! and some hosts serve no disk meanwhile (docs/decisions/86-freed-memory.md).

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Shorter stalls are too common to be told from chance.
const STALL_NS_MIN: u64 = 20_000_000;
/// A report is seen at most so long before the end of the stall that it has caused, and so long after it.
const BEFORE_NS: u64 = 5_000_000;
const AFTER_NS: u64 = 15_000_000;

/// How often nothing was answered until the host had taken back free memory.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HostStalls {
    /// Times of 20 ms or more without an acknowledgement that ended when a report of free memory did.
    pub count: u64,
    /// The longest of them.
    pub longest_ms: f64,
}

impl HostStalls {
    /// `stalls` have their beginnings and ends in nanoseconds of the window. `reports` has the times at which those were seen, in order,
    /// and by the same clock as `window_ns`.
    pub fn among(
        stalls: &[(u64, u64)],
        reports: &[u64],
        window_ns: &Range<u64>,
    ) -> Option<HostStalls> {
        let long = stalls
            .iter()
            .map(|(begin, end)| (end - begin, window_ns.start + end));
        let long = long.filter(|(length, _)| *length >= STALL_NS_MIN);
        // A lone client on a long path waits all the time, so some of its waits would end with a report.
        if long.clone().map(|(length, _)| length).sum::<u64>()
            > (window_ns.end - window_ns.start) / 2
        {
            return None;
        }
        let caused = long.filter(|(_, end)| {
            let next = reports.partition_point(|seen| seen + BEFORE_NS < *end);
            reports
                .get(next)
                .is_some_and(|seen| *seen <= end + AFTER_NS)
        });
        let (longest_ns, _) = caused.clone().max()?;
        Some(HostStalls {
            count: caused.count() as u64,
            longest_ms: (longest_ns as f64 / 1e5).round() / 10.0,
        })
    }

    /// What it means, and the remedy.
    pub fn complaint(&self) -> String {
        format!(
            "the host of this virtual machine took back free memory, which can stop the disk: {} of the gaps, of up to {:.0} ms, \
             ended when it was done; that follows the end of a large program, such as a compiler, so run it again in a minute",
            self.count, self.longest_ms
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All times are milliseconds of a window of ten seconds.
    fn among(stalls: &[(u64, u64)], reports: &[u64]) -> Option<(u64, f64)> {
        let ns = |ms: u64| ms * 1_000_000;
        let stalls: Vec<_> = stalls.iter().map(|it| (ns(it.0), ns(it.1))).collect();
        let reports: Vec<_> = reports.iter().map(|ms| ns(3_000 + ms)).collect();
        let found = HostStalls::among(&stalls, &reports, &(ns(3_000)..ns(13_000)))?;
        Some((found.count, found.longest_ms))
    }

    #[test]
    fn stalls_that_end_with_a_report_are_the_hosts() {
        let stalls = [(200, 417), (1_000, 1_500), (2_420, 2_600)];
        assert_eq!(among(&stalls, &[260, 423, 2_596]), Some((2, 217.0)));
    }

    #[test]
    fn a_report_explains_no_stall_that_outlasts_it_or_is_short_or_was_over() {
        assert_eq!(among(&[(1_000, 1_045)], &[1_020]), None);
        assert_eq!(among(&[(1_000, 1_012)], &[1_015]), None);
        assert_eq!(among(&[(1_000, 1_045)], &[1_070]), None);
        assert_eq!(among(&[(1_000, 1_045)], &[]), None);
    }

    #[test]
    fn nor_any_of_a_client_that_waits_all_the_time() {
        let waits: Vec<_> = (0..100).map(|nth| (nth * 80, nth * 80 + 80)).collect();
        assert_eq!(among(&waits, &[805]), None);
        assert_eq!(among(&waits[..10], &[805]), Some((1, 80.0)));
    }
}
