//! How long the turns of a replica take, and which part of the longest one took how long. One reading of the clock for
//! each part of a turn, none per command.

use synod_engine::ids::Time;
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

#[derive(Debug, Default)]
pub(crate) struct TurnWatch {
    began: Time,
    /// When its latest part ended.
    last: Time,
    /// Nanoseconds of each part of this turn.
    parts: [u64; PARTS.len()],
    longest_ns: u64,
}

impl TurnWatch {
    pub fn begin(&mut self, now: Time) {
        self.began = now;
        self.last = now;
        self.parts = [0; PARTS.len()];
    }

    /// This part of the turn is over.
    pub fn ended(&mut self, stage: Stage, now: Time) {
        self.parts[stage as usize] += now.since(self.last);
        self.last = now;
    }

    /// How long each part of this turn took, in nanoseconds.
    pub fn parts(&self) -> impl Iterator<Item = (Stage, u64)> + '_ {
        Stage::ALL.into_iter().zip(self.parts)
    }

    /// The last part is over: if the turn was the longest so far, `note` is told of it and of its parts, in microseconds.
    pub fn end(&mut self, mut note: impl FnMut(&'static Metric, u64)) {
        let whole = self.last.since(self.began);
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
    use synod_engine::metrics::Readings;

    use super::*;

    /// One turn with a long part, and what was noted of it.
    fn turn(watch: &mut TurnWatch, stage: Stage, millis: u64) -> Readings {
        let start = Time(7_000_000);
        watch.begin(start);
        let long = start.plus(millis * 1_000_000);
        for part in Stage::ALL {
            let reached = part as usize >= stage as usize;
            watch.ended(part, if reached { long } else { start });
        }
        Readings::of(|report| watch.end(report))
    }

    #[test]
    fn the_longest_turn_is_told_with_the_part_that_took_it() {
        let mut watch = TurnWatch::default();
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
