//! Puts the results of several client machines together.
//!
//! Each measured its latencies on its own clock. Their windows begin together, so what happened in the same second or
//! interval of the window is added up; no time of one clock is ever compared with a time of another.

use std::path::Path;

use anyhow::Context;
use hdrhistogram::Histogram;
use synod_load::percentiles::INTERVAL_MS;
use synod_load::publish;
use synod_load::recorder::{INTERVALS_PER_SECOND, Recorder, STALL_NS_MIN};
use synod_records::generator::Generator;
use synod_records::latency_log::{histograms, start_s};
use synod_records::load_result::{LoadResult, ReadBack};
use synod_records::timeline::Timeline;

/// The results of one machine, as it wrote them.
pub struct PartFiles {
    /// When its window began, by its own clock.
    start_s: Option<u64>,
    seconds: Vec<Histogram<u64>>,
    timeline: Timeline,
}

impl PartFiles {
    pub fn read(latencies: &Path, timeline: &Path) -> anyhow::Result<PartFiles> {
        let bytes = |path: &Path| {
            std::fs::read(path).with_context(|| format!("{}: cannot be read", path.display()))
        };
        let log = bytes(latencies)?;
        Ok(PartFiles {
            start_s: start_s(&log),
            seconds: histograms(latencies, &log).collect::<anyhow::Result<_>>()?,
            timeline: Timeline::parse(timeline, &bytes(timeline)?)?,
        })
    }
}

/// Writes the merged `latency.hlog` and `timeline.csv`, and returns the merged result. There is at least one part.
pub fn merge(parts: &[(LoadResult, PartFiles)], results: &Path) -> anyhow::Result<LoadResult> {
    // A part that ended early bounds what all have in common.
    let intervals = parts
        .iter()
        .map(|(_, files)| files.timeline.acknowledged.len())
        .min()
        .unwrap_or(0);
    let window_ns = intervals as u64 * INTERVAL_MS * 1_000_000;
    let mut recorder = Recorder::new(0, window_ns)?;
    for (_, files) in parts {
        recorder.add_intervals(&files.timeline);
    }
    let seconds = intervals.div_ceil(INTERVALS_PER_SECOND);
    for second in 0..seconds {
        recorder.add_second(
            parts
                .iter()
                .filter_map(|(_, files)| files.seconds.get(second)),
        )?;
    }
    recorder.finish_minutes();
    // The windows began together; clocks of day may differ, and the earliest of them is no later than any interval.
    let start_s = parts.iter().filter_map(|(_, files)| files.start_s).min();
    let start_s = start_s.unwrap_or_else(synod_process::utc::unix_seconds_now);
    publish::write_files(results, &recorder, start_s)?;
    let sum = |of: fn(&LoadResult) -> u64| parts.iter().map(|(part, _)| of(part)).sum();
    let mut client_counters = std::collections::BTreeMap::new();
    for (name, value) in parts.iter().flat_map(|(part, _)| &part.client_counters) {
        *client_counters.entry(name.clone()).or_insert(0) += value;
    }
    let results = || parts.iter().map(|(part, _)| part);
    Ok(LoadResult {
        acknowledged: recorder.count(),
        acknowledged_total: sum(|part| part.acknowledged_total),
        submitted_total: sum(|part| part.submitted_total),
        failed: sum(|part| part.failed),
        latency_us: publish::latency(recorder.merged()),
        // Their histograms are not among the files.
        kinds: results()
            .next()
            .and_then(|only| only.kinds)
            .filter(|_| parts.len() == 1),
        longest_gap_ms: longest_gap_ns(results()) as f64 / 1e6,
        client_cpu_us: sum(|part| part.client_cpu_us),
        backlog_max: results().map(|part| part.backlog_max).max().unwrap_or(0),
        offer: publish::offer(results().map(|part| part.offer)),
        surge: None,
        timeline: publish::summary(recorder.intervals()),
        minutes: publish::minutes(&recorder),
        accounts: results().flat_map(|part| part.accounts.clone()).collect(),
        client_counters,
        errors: results().flat_map(|part| part.errors.clone()).collect(),
        read_back: read_back(results()),
        // One clock would be needed.
        history: None,
        stalls: common_stalls(results()),
        generator: Generator::worst(results().map(|part| part.generator.clone())),
        start_uncertainty_us: None,
        incomplete: None,
    })
}

/// What all machines together found, if each looked; of our own replicas the disks are read instead.
fn read_back<'a>(parts: impl Iterator<Item = &'a LoadResult>) -> Option<ReadBack> {
    parts
        .map(|part| part.read_back)
        .try_fold(ReadBack::default(), |sum, part| {
            let part = part?;
            Some(ReadBack {
                checked: sum.checked + part.checked,
                lost: sum.lost + part.lost,
                repeated: sum.repeated + part.repeated,
            })
        })
}

/// The longest time in which no machine had an acknowledgement. Silences that no machine remembered are shorter than
/// those it did: then the shortest of the machines' longest is reported, which it cannot exceed.
fn longest_gap_ns<'a>(mut parts: impl Iterator<Item = &'a LoadResult>) -> u64 {
    let Some(first) = parts.next() else {
        return 0;
    };
    let mut bound = (first.longest_gap_ms * 1e6) as u64;
    let mut common = first.stalls.clone();
    for part in parts {
        bound = bound.min((part.longest_gap_ms * 1e6) as u64);
        common = intersect(&common, &part.stalls);
    }
    let longest = common.iter().map(|(begin, end)| end - begin).max();
    longest.unwrap_or_else(|| bound.min(STALL_NS_MIN))
}

/// When no machine had an acknowledgement.
fn common_stalls<'a>(mut parts: impl Iterator<Item = &'a LoadResult>) -> Vec<(u64, u64)> {
    let first = parts.next().map(|part| part.stalls.clone());
    parts.fold(first.unwrap_or_default(), |common, part| {
        intersect(&common, &part.stalls)
    })
}

/// Both lists are in order, and neither overlaps itself.
fn intersect(left: &[(u64, u64)], right: &[(u64, u64)]) -> Vec<(u64, u64)> {
    let (mut common, mut i, mut j) = (Vec::new(), 0, 0);
    while let (Some(a), Some(b)) = (left.get(i), right.get(j)) {
        let (begin, end) = (a.0.max(b.0), a.1.min(b.1));
        if begin < end {
            common.push((begin, end));
        }
        if a.1 < b.1 {
            i += 1;
        } else {
            j += 1;
        }
    }
    common
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_records::names;

    const MS: u64 = 1_000_000;
    const FILES: [&str; 2] = [names::LATENCIES, names::TIMELINE];

    #[test]
    fn only_silence_of_all_is_silence() {
        let left = [(0, 10), (20, 30), (40, 90)];
        let right = [(5, 25), (28, 50), (60, 65)];
        assert_eq!(
            intersect(&left, &right),
            [(5, 10), (20, 25), (28, 30), (40, 50), (60, 65)]
        );
        assert_eq!(intersect(&left, &[]), []);
    }

    /// Commands that one machine would have recorded, and the same as two machines recorded them, with their files.
    fn recorded(directory: &Path) -> (Recorder, Vec<(LoadResult, PartFiles)>) {
        let window_ns = 2_000 * MS;
        let mut whole = Recorder::new(0, window_ns).unwrap();
        let mut recorders = [
            Recorder::new(0, window_ns).unwrap(),
            Recorder::new(0, window_ns).unwrap(),
        ];
        for step in 0..190u64 {
            // Nobody hears anything in the second half of the first second.
            let now = step * 10 * MS + 7;
            if (500 * MS..1_000 * MS).contains(&now) {
                continue;
            }
            let latency = (step % 17 + 1) * MS;
            for recorder in [&mut whole, &mut recorders[step as usize % 2]] {
                recorder.acknowledged(now, step);
                recorder.latency(now.saturating_sub(latency), now, step);
            }
        }
        whole.finish().unwrap();
        let parts = recorders.into_iter().enumerate();
        let parts = parts.map(|(index, mut recorder)| {
            recorder.finish().unwrap();
            let folder = directory.join(index.to_string());
            std::fs::create_dir(&folder).unwrap();
            publish::write_files(&folder, &recorder, 1_700_000_001 - index as u64).unwrap();
            let mut result = publish::result(&recorder, 5, Vec::new());
            result.stalls = recorder.stalls();
            result.read_back = Some(ReadBack {
                checked: 10,
                lost: index as u64,
                repeated: 2,
            });
            let [latencies, timeline] = FILES.map(|name| folder.join(name));
            let files = PartFiles::read(&latencies, &timeline).unwrap();
            (result, files)
        });
        let parts = parts.collect();
        (whole, parts)
    }

    /// What one machine would have recorded of everything is what the parts merge to.
    #[test]
    fn two_machines_merge_to_what_one_would_have_seen() {
        let directory = tempfile::tempdir().unwrap();
        let (whole, mut parts) = recorded(directory.path());
        let merged = merge(&parts, directory.path()).unwrap();
        let expected = publish::result(&whole, 10, Vec::new());
        assert_eq!(merged.acknowledged, expected.acknowledged);
        assert_eq!(merged.latency_us, expected.latency_us);
        assert_eq!(merged.timeline, expected.timeline);
        assert_eq!(merged.longest_gap_ms, expected.longest_gap_ms);
        assert_eq!(merged.client_cpu_us, 10);
        let read_back = ReadBack {
            checked: 20,
            lost: 1,
            repeated: 4,
        };
        assert_eq!(merged.read_back, Some(read_back));
        parts[1].0.read_back = None;
        assert_eq!(
            merge(&parts, directory.path()).unwrap().read_back,
            None,
            "one of them did not look"
        );
        let log = std::fs::read(directory.path().join(FILES[0])).unwrap();
        assert_eq!(
            start_s(&log),
            Some(1_700_000_000),
            "the earliest of the parts"
        );
        let log = String::from_utf8(log).unwrap();
        let first = log.lines().find(|line| line.starts_with("0.000,1.000,"));
        // The longest latency of the first second is 17 ms, and tools expect milliseconds there.
        let most: f64 = first.unwrap().split(',').nth(2).unwrap().parse().unwrap();
        assert!((most - 17.0).abs() < 0.1, "{most}");
        let text = std::fs::read_to_string(directory.path().join(FILES[1])).unwrap();
        assert_eq!(text.lines().count(), 1 + 20);
    }

    /// Without them, a run would count as back after a fault whatever its p99 is.
    #[test]
    fn each_interval_has_the_latencies_of_its_slowest_part() {
        let directory = tempfile::tempdir().unwrap();
        let (whole, parts) = recorded(directory.path());
        merge(&parts, directory.path()).unwrap();
        let [latencies, timeline] = FILES.map(|name| directory.path().join(name));
        let merged = PartFiles::read(&latencies, &timeline).unwrap().timeline;
        assert_eq!(merged.intervals.len(), 14);
        for row in merged.intervals {
            let exact = whole.percentiles_of_intervals()[(row.start_ms / INTERVAL_MS) as usize];
            assert!(
                (row.p99_us - exact.p99_ns as f64 / 1e3).abs() < 1.0,
                "{row:?}"
            );
        }
    }
}
