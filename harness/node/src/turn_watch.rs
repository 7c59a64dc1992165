//! How long the turns of a replica take, and which part of the longest one took how long. One reading of the clock for
//! each part of a turn, none per command.

use std::time::Instant;

use synod_engine::metrics::Metric;
use synod_engine::work::Stage;

use crate::metrics;

/// The metric of each part.
const PARTS: [(Stage, &Metric); Stage::ALL.len()] = [
    (Stage::Store, metrics::LONGEST_TURN_STORE_US),
    (Stage::Arrivals, metrics::LONGEST_TURN_ARRIVALS_US),
    (Stage::Core, metrics::LONGEST_TURN_CORE_US),
    (Stage::Replicate, metrics::LONGEST_TURN_REPLICATE_US),
    (Stage::Persist, metrics::LONGEST_TURN_PERSIST_US),
    (Stage::Apply, metrics::LONGEST_TURN_APPLY_US),
    (Stage::Serve, metrics::LONGEST_TURN_SERVE_US),
    (Stage::Flush, metrics::LONGEST_TURN_FLUSH_US),
];

#[derive(Debug)]
pub(crate) struct TurnWatch {
    began: Instant,
    last: Instant,
    /// Nanoseconds of each part of this turn.
    parts: [u64; PARTS.len()],
    longest_ns: u64,
}

impl TurnWatch {
    pub fn new() -> TurnWatch {
        let now = Instant::now();
        TurnWatch {
            began: now,
            last: now,
            parts: [0; PARTS.len()],
            longest_ns: 0,
        }
    }

    pub fn begin(&mut self) {
        self.begin_at(Instant::now());
    }

    /// This part of the turn is over.
    pub fn ended(&mut self, stage: Stage) {
        self.ended_at(stage, Instant::now());
    }

    /// How long each part of this turn took, in nanoseconds.
    pub fn parts(&self) -> impl Iterator<Item = (Stage, u64)> + '_ {
        Stage::ALL.into_iter().zip(self.parts)
    }

    /// The turn is over: if it was the longest so far, `note` is told of it and of its parts, in microseconds.
    pub fn end(&mut self, note: impl FnMut(&'static Metric, u64)) {
        self.end_at(Instant::now(), note);
    }

    fn begin_at(&mut self, now: Instant) {
        self.began = now;
        self.last = now;
        self.parts = [0; PARTS.len()];
    }

    fn ended_at(&mut self, stage: Stage, now: Instant) {
        self.parts[stage as usize] += nanos(self.last, now);
        self.last = now;
    }

    fn end_at(&mut self, now: Instant, mut note: impl FnMut(&'static Metric, u64)) {
        let whole = nanos(self.began, now);
        if whole <= self.longest_ns {
            return;
        }
        self.longest_ns = whole;
        note(metrics::LONGEST_TURN_US, whole / 1_000);
        for (stage, metric) in PARTS {
            note(metric, self.parts[stage as usize] / 1_000);
        }
    }
}

fn nanos(from: Instant, to: Instant) -> u64 {
    u64::try_from(to.saturating_duration_since(from).as_nanos()).unwrap_or(u64::MAX)
}

/// The part of the longest turn that took most of it, in a word, by the gauges of a replica.
pub fn longest_part(gauge: impl Fn(&Metric) -> Option<u64>) -> Option<(&'static str, u64)> {
    let parts = PARTS.iter().filter_map(|(_, metric)| {
        let word = metric.name.strip_prefix("longest_turn_")?;
        Some((word.strip_suffix("_us")?, gauge(metric)?))
    });
    parts.max_by_key(|(_, micros)| *micros)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use synod_engine::metrics::Readings;

    use super::*;

    /// One turn with a long part, and what was noted of it.
    fn turn(watch: &mut TurnWatch, stage: Stage, millis: u64) -> Readings {
        let start = Instant::now();
        watch.begin_at(start);
        let long = start + Duration::from_millis(millis);
        for part in Stage::ALL {
            let reached = part as usize >= stage as usize;
            watch.ended_at(part, if reached { long } else { start });
        }
        Readings::of(|report| watch.end_at(long, report))
    }

    #[test]
    fn the_longest_turn_is_told_with_the_part_that_took_it() {
        let mut watch = TurnWatch::new();
        for (stage, metric) in PARTS {
            let millis = 10 + stage as u64;
            let noted = turn(&mut watch, stage, millis);
            assert_eq!(noted.get(metrics::LONGEST_TURN_US), Some(millis * 1_000));
            assert_eq!(noted.get(metric), Some(millis * 1_000));
            let (word, micros) = longest_part(|metric| noted.get(metric)).expect("it is known");
            assert_eq!(micros, millis * 1_000);
            assert!(metric.name.contains(word), "{metric:?} {word}");
        }
        assert_eq!(turn(&mut watch, Stage::Apply, 5), Readings::default());
    }
}
