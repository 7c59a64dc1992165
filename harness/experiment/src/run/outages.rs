//! What clients saw of each fault: how long nothing was acknowledged, and when the service was as before.

use synod_load::percentiles::INTERVAL_MS;
use synod_records::fault_report::FaultReport;
use synod_records::surge::Surge;
use synod_records::timeline::Timeline;

const INTERVAL_NS: u64 = INTERVAL_MS * 1_000_000;
/// Throughput is back at this share of what was usual before the first fault, the p99 at its inverse.
const BACK_MIN: f64 = 0.9;
/// A p99 that is higher by less than this is back in any case. Under a light load, it moves that much by itself.
const P99_SLACK_US: f64 = 1_000.0;
/// Below this share the service has broken down again, and has not been back.
const BROKEN_MAX: f64 = 0.5;
/// A service that needs longer after the end of a fault has not withstood it.
const RETURN_MS_MAX: u64 = 10_000;
/// Shorter stretches than this many intervals say little.
const STRETCH: usize = 5;
/// Where replies come in bursts, as to a closed loop on a long path, a stretch has this many of them.
const STRETCH_BURSTS: usize = 4;
const STRETCH_MAX: usize = (RETURN_MS_MAX / INTERVAL_MS / 2) as usize;
/// Where replies were too rare for a stretch, the first one shows that the service is back.
const ANY_REPLY: Usual = Usual {
    intervals: STRETCH,
    acknowledged: 0.0,
    p99_us: f64::INFINITY,
};

/// For a load that kept no stalls: whole intervals without an acknowledgement, which are shorter than the stalls were.
pub fn empty_intervals(acknowledged: &[u64]) -> Vec<(u64, u64)> {
    let mut stalls: Vec<(u64, u64)> = Vec::new();
    for (index, count) in (0..).zip(acknowledged) {
        let (begin, end) = (index * INTERVAL_NS, (index + 1) * INTERVAL_NS);
        match stalls.last_mut() {
            _ if *count > 0 => {}
            Some((_, last)) if *last == begin => *last = end,
            Some(_) | None => stalls.push((begin, end)),
        }
    }
    stalls
}

/// Fills in the gap and the time to recovery of every fault. `stalls` are in nanoseconds of the window. What is usual is judged
/// before the first fault, and before a surge.
pub fn attribute(
    faults: &mut [FaultReport],
    stalls: &[(u64, u64)],
    timeline: &Timeline,
    surge_at_ms: Option<u64>,
) {
    let begins: Vec<u64> = faults.iter().map(|fault| fault.began_at_ms).collect();
    let service = Service::of(timeline);
    let end_ms = service.acknowledged.len() as u64 * INTERVAL_MS;
    let Some(first_ms) = begins.first() else {
        return;
    };
    let usual = service.usual_before(surge_at_ms.unwrap_or(u64::MAX).min(*first_ms));
    for (index, fault) in faults.iter_mut().enumerate() {
        let from_ms = fault.began_at_ms;
        let until_ms = begins.get(index + 1).copied().unwrap_or(end_ms);
        let gap = longest(stalls.iter(), &begins, index);
        fault.gap_ms = gap.map(|(begin, end)| (end - begin) as f64 / 1e6);
        // A pause long after the fault, of a disk for instance, counts only if the service breaks down.
        let soon_ns = fault.ended_at_ms * 1_000_000 + STRETCH as u64 * INTERVAL_NS;
        let own = longest(
            stalls.iter().filter(|(begin, _)| *begin < soon_ns),
            &begins,
            index,
        );
        let quiet_until_ms = own.map_or(from_ms, |(_, end)| (end / 1_000_000).max(from_ms));
        let intervals = (until_ms / INTERVAL_MS).saturating_sub(from_ms.div_ceil(INTERVAL_MS));
        fault.unjudged = (usual.as_ref()).is_none_or(|usual| intervals < usual.intervals as u64);
        fault.recovered_after_ms = usual
            .as_ref()
            .and_then(|usual| service.back_from(quiet_until_ms, until_ms, usual))
            .map(|back_ms| back_ms.max(quiet_until_ms) - from_ms);
    }
}

/// The faults after which the service had time to be as before, and was not. A surge keeps the p99 up by itself, so only faults
/// after its end are judged.
pub fn lasting(faults: &[FaultReport], window_ms: u64, surge: Option<Surge>) -> Vec<String> {
    let next = faults.iter().skip(1).map(|fault| fault.began_at_ms);
    let until = next.chain([window_ms]);
    let lasting = faults.iter().zip(until).filter(|(fault, until_ms)| {
        // Shorter stretches before a fault say little about what was usual.
        let usual_ms = surge.map_or(fault.began_at_ms, |surge| surge.at_ms);
        let is_known = usual_ms >= STRETCH as u64 * INTERVAL_MS;
        let is_calm = surge.is_none_or(|surge| surge.end_ms() <= fault.began_at_ms);
        let had_time = fault.ended_at_ms + RETURN_MS_MAX <= *until_ms;
        is_known && is_calm && had_time && fault.recovered_after_ms.is_none()
    });
    let words = lasting.map(|(fault, until_ms)| {
        let seconds = (until_ms - fault.ended_at_ms) / 1_000;
        let kind = fault.kind.replace('-', " ");
        format!("throughput and p99 were not back {seconds} s after the end of `{kind}`")
    });
    words.collect()
}

/// What each interval of the window was like.
struct Service<'a> {
    acknowledged: &'a [u64],
    /// 0 where there was no reply; of a load that does not report it, everywhere.
    p99_us: Vec<f64>,
}

/// Of a stretch of intervals before the first fault.
struct Usual {
    intervals: usize,
    acknowledged: f64,
    /// The highest that still counts as usual.
    p99_us: f64,
}

impl Service<'_> {
    fn of(timeline: &Timeline) -> Service<'_> {
        let mut p99_us = vec![0.0; timeline.acknowledged.len()];
        for row in &timeline.intervals {
            if let Some(p99) = p99_us.get_mut((row.start_ms / INTERVAL_MS) as usize) {
                *p99 = row.p99_us;
            }
        }
        Service {
            acknowledged: &timeline.acknowledged,
            p99_us,
        }
    }

    /// `None` without anything before: a fault at the very start has nothing to compare with.
    fn usual_before(&self, begin_ms: u64) -> Option<Usual> {
        let count = ((begin_ms / INTERVAL_MS) as usize).min(self.acknowledged.len());
        let acknowledged: Vec<f64> = self.acknowledged[..count]
            .iter()
            .map(|count| *count as f64)
            .collect();
        let (intervals, each) = match median(&acknowledged)? {
            0.0 => {
                let bursts = acknowledged.split(|count| *count == 0.0);
                let bursts = bursts.filter(|burst| !burst.is_empty()).count();
                let intervals = STRETCH_BURSTS * count / bursts.max(1);
                if intervals > count.min(STRETCH_MAX) {
                    return Some(ANY_REPLY);
                }
                (intervals, acknowledged.iter().sum::<f64>() / count as f64)
            }
            each => (STRETCH, each),
        };
        let p99_us = &self.p99_us[..count];
        // A p99 of 100 ms jumps by itself: what a stretch had before any fault is usual.
        let seen = p99_us.windows(intervals).map(median_p99);
        let usual_us = median_p99(p99_us);
        let allowed_us = (usual_us / BACK_MIN).max(usual_us + P99_SLACK_US);
        Some(Usual {
            intervals,
            acknowledged: each * intervals as f64,
            p99_us: seen.fold(allowed_us, f64::max),
        })
    }

    /// From when on, in milliseconds of the window, the service was as usual and did not break down again.
    fn back_from(&self, from_ms: u64, until_ms: u64, usual: &Usual) -> Option<u64> {
        let first = from_ms.div_ceil(INTERVAL_MS) as usize;
        let last = ((until_ms / INTERVAL_MS) as usize).min(self.acknowledged.len());
        let rates = self.acknowledged.get(first..last)?.windows(usual.intervals);
        let shares: Vec<f64> = rates
            .map(|stretch| stretch.iter().sum::<u64>() as f64 / usual.acknowledged)
            .collect();
        let broken = shares.iter().rposition(|share| *share < BROKEN_MAX);
        let p99s = self.p99_us[first..last].windows(usual.intervals);
        let back = shares
            .iter()
            .zip(p99s)
            .enumerate()
            .skip(broken.map_or(0, |broken| broken + 1))
            .find(|(_, (share, p99s))| **share >= BACK_MIN && median_p99(p99s) <= usual.p99_us);
        back.map(|(index, _)| (first + index) as u64 * INTERVAL_MS)
    }
}

/// Of the intervals that have one.
fn median_p99(p99_us: &[f64]) -> f64 {
    let known: Vec<f64> = p99_us.iter().copied().filter(|p99| *p99 > 0.0).collect();
    median(&known).unwrap_or(0.0)
}

/// `None` of nothing.
fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied()
}

/// The longest stall of the fault with this index.
fn longest<'a>(
    stalls: impl Iterator<Item = &'a (u64, u64)>,
    begins_ms: &[u64],
    index: usize,
) -> Option<(u64, u64)> {
    let of_fault = stalls.filter(|stall| owner(**stall, begins_ms) == Some(index));
    of_fault.max_by_key(|(begin, end)| end - begin).copied()
}

/// The fault in whose time, up to the next one, most of a stall lies: it begins with the last acknowledgement, which is
/// a little before its cause. `None`: it was over before the first fault.
fn owner((begin, end): (u64, u64), begins_ms: &[u64]) -> Option<usize> {
    let mut most = (0, None);
    for (index, from_ms) in begins_ms.iter().enumerate() {
        let next_ms = begins_ms.get(index + 1);
        let until = next_ms.map_or(u64::MAX, |ms| ms * 1_000_000);
        let common = end
            .min(until)
            .saturating_sub(begin.max(from_ms * 1_000_000));
        if common > most.0 {
            most = (common, Some(index));
        }
    }
    most.1
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_records::timeline::Percentiles;

    /// With a p99 of 2 ms in each interval, but for those of `slow`.
    fn timeline(acknowledged: &[u64], slow: std::ops::Range<usize>) -> Timeline {
        let intervals = (0..acknowledged.len()).filter(|index| acknowledged[*index] > 0);
        let row = intervals.map(|index| Percentiles {
            start_ms: index as u64 * INTERVAL_MS,
            p50_us: 1e3,
            p99_us: if slow.contains(&index) { 50e3 } else { 2e3 },
            max_us: 60e3,
        });
        Timeline {
            interval_ms: INTERVAL_MS,
            acknowledged: acknowledged.to_vec(),
            seconds: Vec::new(),
            intervals: row.collect(),
        }
    }

    fn fault(at_ms: u64) -> FaultReport {
        FaultReport {
            kind: "kill-leader".into(),
            fault: String::new(),
            replicas: vec![1],
            disks: Vec::new(),
            began_at_ms: at_ms,
            ended_at_ms: at_ms + 1_000,
            took_effect: None,
            evidence: String::new(),
            gap_ms: None,
            recovered_after_ms: None,
            full_after_ms: None,
            unjudged: false,
        }
    }

    /// 100 per interval, nothing from 1.05 to 1.45 s, two fifths of it until 2 s; a second fault at 3 s that lasts.
    #[test]
    fn each_fault_has_its_own_gap_and_return() {
        let mut acknowledged = vec![100; 50];
        acknowledged[10..14].fill(0);
        acknowledged[14..20].fill(40);
        acknowledged[30..].fill(10);
        let stalls = [
            (500_000_000, 508_000_000),
            (1_050_000_000, 1_450_000_000),
            (2_995_000_000, 3_030_000_000),
        ];
        let mut faults = [fault(1_000), fault(3_000)];
        attribute(&mut faults, &stalls, &timeline(&acknowledged, 0..0), None);
        assert_eq!(faults[0].gap_ms, Some(400.0));
        assert_eq!(faults[0].recovered_after_ms, Some(1_000));
        assert_eq!(faults[1].gap_ms, Some(35.0));
        assert_eq!(faults[1].recovered_after_ms, None, "it never came back");
    }

    /// The throughput is back at once, breaks down when the killed replica returns, and latencies take a second more.
    #[test]
    fn a_service_that_breaks_down_again_was_not_back() {
        let mut acknowledged = vec![100; 80];
        acknowledged[10..13].fill(0);
        acknowledged[25..40].fill(2);
        let mut faults = [fault(1_000)];
        let stalls = [(1_000_000_000, 1_300_000_000)];
        attribute(&mut faults, &stalls, &timeline(&acknowledged, 0..0), None);
        assert_eq!(faults[0].recovered_after_ms, Some(3_000));
        attribute(&mut faults, &stalls, &timeline(&acknowledged, 40..50), None);
        // The median of half a second is as before when three of its five intervals are.
        assert_eq!(faults[0].recovered_after_ms, Some(3_800));
    }

    #[test]
    fn a_p99_that_is_a_little_higher_is_back() {
        let mut acknowledged = vec![100; 80];
        acknowledged[10..13].fill(0);
        let mut timeline = timeline(&acknowledged, 0..0);
        for interval in &mut timeline.intervals[13..40] {
            interval.p99_us += 500.0;
        }
        let mut faults = [fault(1_000)];
        attribute(&mut faults, &[], &timeline, None);
        assert_eq!(faults[0].recovered_after_ms, Some(300));
    }

    #[test]
    fn a_surge_before_a_fault_is_not_what_is_usual() {
        let mut acknowledged = vec![100; 80];
        acknowledged[10..40].fill(500);
        let mut faults = [fault(5_000)];
        attribute(
            &mut faults,
            &[],
            &timeline(&acknowledged, 0..0),
            Some(1_000),
        );
        assert_eq!(faults[0].recovered_after_ms, Some(0));
    }

    #[test]
    fn only_a_fault_after_a_surge_has_to_be_recovered_from() {
        let judged = [1_000, 4_500].map(|at_ms| {
            let surge = Surge {
                factor: 5,
                at_ms,
                lasts_ms: 1_000,
            };
            lasting(&[fault(5_000)], 60_000, Some(surge)).len()
        });
        assert_eq!(judged, [1, 0]);
    }

    /// Before the fault, 600 replies come together every 600 ms.
    #[test]
    fn replies_that_come_in_bursts_are_judged_by_their_rate() {
        let burst = |count| [count, 0, 0, 0, 0, 0];
        for (after, expected) in [(burst(600), Some(0)), ([100; 6], Some(0)), (burst(1), None)] {
            let acknowledged = [burst(600).repeat(5), after.repeat(10)].concat();
            let mut faults = [fault(3_000)];
            attribute(&mut faults, &[], &timeline(&acknowledged, 0..0), None);
            assert_eq!(faults[0].recovered_after_ms, expected, "{after:?}");
        }
    }

    #[test]
    fn a_load_with_hardly_any_replies_is_back_with_the_next_one() {
        let (mut acknowledged, mut faults) = ([0; 120], [fault(600)]);
        acknowledged[8] = 1;
        attribute(&mut faults, &[], &timeline(&acknowledged, 0..0), None);
        assert_eq!(faults[0].recovered_after_ms, Some(0));
    }

    #[test]
    fn a_short_pause_long_after_a_fault_does_not_put_off_the_return() {
        let mut faults = [fault(1_000)];
        let stalls = [
            (1_000_000_000, 1_042_000_000),
            (9_000_000_000, 9_050_000_000),
        ];
        attribute(&mut faults, &stalls, &timeline(&[100; 120], 0..0), None);
        assert_eq!(faults[0].recovered_after_ms, Some(100));
    }

    #[test]
    fn a_service_that_had_time_to_return_and_did_not_is_a_problem() {
        let mut faults = [fault(3_000), fault(20_000)];
        faults[1].recovered_after_ms = Some(500);
        assert_eq!(
            lasting(&faults, 60_000, None),
            ["throughput and p99 were not back 16 s after the end of `kill leader`"]
        );
        // The first has no time before the second, and the second none before the end.
        let faults = [fault(3_000), fault(6_000)];
        assert!(lasting(&faults, 16_000, None).is_empty());
        assert!(lasting(&[fault(0)], 60_000, None).is_empty());
    }

    #[test]
    fn a_stall_belongs_to_the_fault_that_most_of_it_follows() {
        for (stall_ms, expected) in [
            ((500, 990), None),
            ((500, 1_010), Some(0)),
            ((2_990, 3_500), Some(1)),
            ((2_000, 3_100), Some(0)),
            ((3_100, 9_000), Some(1)),
        ] {
            let stall = (stall_ms.0 * 1_000_000, stall_ms.1 * 1_000_000);
            assert_eq!(owner(stall, &[1_000, 3_000]), expected, "{stall_ms:?}");
        }
    }

    #[test]
    fn a_fault_that_nobody_notices_has_no_gap_and_is_over_at_once() {
        let mut faults = [fault(1_000)];
        attribute(&mut faults, &[], &timeline(&[100; 30], 0..0), None);
        assert_eq!(
            (faults[0].gap_ms, faults[0].recovered_after_ms),
            (None, Some(0))
        );
    }

    #[test]
    fn intervals_without_an_acknowledgement_are_stalls() {
        let stalls = empty_intervals(&[5, 0, 0, 1, 0]);
        let ms = |ms: u64| ms * 1_000_000;
        assert_eq!(stalls, [(ms(100), ms(300)), (ms(400), ms(500))]);
    }

    #[test]
    fn nothing_before_is_nothing_to_compare_with() {
        let mut faults = [fault(0)];
        attribute(
            &mut faults,
            &[(0, 900_000_000)],
            &timeline(&[100; 30], 0..0),
            None,
        );
        assert_eq!(faults[0].gap_ms, Some(900.0));
        assert_eq!(faults[0].recovered_after_ms, None);
        assert!(faults[0].unjudged);
    }

    #[test]
    fn a_fault_is_not_judged_if_the_next_one_or_the_end_follows_at_once() {
        let mut faults = [1_000, 1_000, 1_500, 2_600].map(fault);
        attribute(&mut faults, &[], &timeline(&[100; 30], 0..0), None);
        assert_eq!(faults.map(|it| it.unjudged), [true, false, false, true]);
    }
}
