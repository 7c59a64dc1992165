//! `timeline.csv`: what was acknowledged in each interval of the measured window, and percentiles per second and
//! per interval.

use std::path::Path;

use serde::{Deserialize, Serialize};
use synod_process::failure::usage;

/// A day in intervals of 100 ms; no run has more rows.
const ROWS_MAX: usize = 864_000;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Timeline {
    pub interval_ms: u64,
    pub acknowledged: Vec<u64>,
    pub seconds: Vec<Percentiles>,
    /// Latencies of each interval with a reply. Of several load processes, they are the highest. Older results have none.
    pub intervals: Vec<Percentiles>,
}

/// Latencies of the replies that came in one second or interval, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Percentiles {
    /// The interval, or the last one of the second, begins here.
    pub start_ms: u64,
    pub p50_us: f64,
    pub p99_us: f64,
    pub max_us: f64,
}

/// A row of the file: an interval, counted from the start of the measured window. Latencies are empty where no reply came.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Row {
    /// When the interval begins.
    pub start_ms: u64,
    /// Commands that were acknowledged in it.
    pub acknowledged: u64,
    /// The median latency of the second that the interval is in.
    #[serde(default)]
    pub second_p50_us: Option<f64>,
    /// The p99 latency of that second.
    #[serde(default)]
    pub second_p99_us: Option<f64>,
    /// The longest latency of that second.
    #[serde(default)]
    pub second_max_us: Option<f64>,
    /// The median latency of the interval itself; absent from older files.
    #[serde(default)]
    pub p50_us: Option<f64>,
    /// The p99 latency of the interval.
    #[serde(default)]
    pub p99_us: Option<f64>,
    /// The longest latency of the interval.
    #[serde(default)]
    pub max_us: Option<f64>,
}

impl Timeline {
    pub fn parse(path: &Path, bytes: &[u8]) -> anyhow::Result<Timeline> {
        let refuse = |row: usize, what: &str| {
            usage(format!(
                "{}:{row}: {what}: cut off, or not a Synod timeline; remove the file to go on without it",
                path.display()
            ))
        };
        if !bytes.ends_with(b"\n") {
            let ends = bytes.iter().filter(|byte| **byte == b'\n');
            return Err(refuse(ends.count() + 1, "no end of line"));
        }
        let mut reader = csv::Reader::from_reader(bytes);
        let header = reader.headers().map_err(|_| refuse(1, "not text"))?;
        if !["start_ms", "acknowledged"]
            .iter()
            .all(|name| header.iter().any(|column| column == *name))
        {
            return Err(refuse(1, "another header"));
        }
        let mut timeline = Timeline::default();
        for (index, row) in reader.deserialize().enumerate() {
            let line = index + 2;
            if index >= ROWS_MAX {
                return Err(refuse(line, "too many rows"));
            }
            let row: Option<Row> = row.ok();
            row.and_then(|row| timeline.push(&row)).ok_or_else(|| {
                refuse(
                    line,
                    "a row that lacks a field or does not follow the one before",
                )
            })?;
        }
        Ok(timeline)
    }

    fn push(&mut self, row: &Row) -> Option<()> {
        let index = self.acknowledged.len() as u64;
        if index == 1 {
            self.interval_ms = row.start_ms;
        }
        if row.start_ms != index * self.interval_ms {
            return None;
        }
        self.acknowledged.push(row.acknowledged);
        let second = [row.second_p50_us, row.second_p99_us, row.second_max_us];
        if let Some(second) = Percentiles::read(row.start_ms, second)? {
            self.end_second(second);
        }
        let interval = [row.p50_us, row.p99_us, row.max_us];
        self.intervals
            .extend(Percentiles::read(row.start_ms, interval)?);
        Some(())
    }

    /// Newer timelines have the percentiles of a second in each of its rows, older ones in its last.
    fn end_second(&mut self, second: Percentiles) {
        let before = self.seconds.last();
        if before.is_some_and(|before| before.start_ms / 1_000 == second.start_ms / 1_000) {
            self.seconds.pop();
        }
        self.seconds.push(second);
    }

    /// How many intervals make a second; 0 if the timeline is too short to tell.
    pub fn intervals_per_second(&self) -> usize {
        1_000u64.checked_div(self.interval_ms).unwrap_or(0) as usize
    }

    /// Commands per second in each interval.
    pub fn rates(&self) -> Vec<f64> {
        let scale = 1_000.0 / self.interval_ms.max(1) as f64;
        self.acknowledged
            .iter()
            .map(|count| *count as f64 * scale)
            .collect()
    }

    /// Commands in each whole second.
    pub fn per_second(&self) -> Vec<f64> {
        let each = self.intervals_per_second().max(1);
        self.acknowledged
            .chunks_exact(each)
            .map(|second| second.iter().sum::<u64>() as f64)
            .collect()
    }
}

impl Percentiles {
    /// `Some(None)` of empty fields, `None` if only some of them are empty.
    fn read(start_ms: u64, fields: [Option<f64>; 3]) -> Option<Option<Percentiles>> {
        match fields {
            [None, None, None] => Some(None),
            [Some(p50_us), Some(p99_us), Some(max_us)] => Some(Some(Percentiles {
                start_ms,
                p50_us,
                p99_us,
                max_us,
            })),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file;

    /// As older results have it.
    const HEADER: &str = "start_ms,acknowledged,second_p50_us,second_p99_us,second_max_us";

    fn parse(text: &str) -> anyhow::Result<Timeline> {
        Timeline::parse(Path::new("timeline.csv"), text.as_bytes())
    }

    #[test]
    fn rows_and_seconds() {
        let text = format!("{HEADER}\n0,5,,,\n500,7,1,2.5,3\n1000,1,,,\n1500,2,4,5,6\n");
        let timeline = parse(&text).unwrap();
        assert_eq!(timeline.rates(), [10.0, 14.0, 2.0, 4.0]);
        assert_eq!(timeline.per_second(), [12.0, 3.0]);
        assert_eq!(timeline.seconds[0].p99_us, 2.5);
        assert!(timeline.intervals.is_empty());
        let repeated =
            format!("{HEADER}\n0,5,1,2.5,3\n500,7,1,2.5,3\n1000,1,4,5,6\n1500,2,4,5,6\n");
        assert_eq!(parse(&repeated).unwrap(), timeline);
        let newer = file::csv([
            Row {
                acknowledged: 5,
                p50_us: Some(1.0),
                p99_us: Some(2.0),
                max_us: Some(3.0),
                ..Row::default()
            },
            Row {
                start_ms: 100,
                ..Row::default()
            },
        ])
        .unwrap();
        let timeline = parse(&newer).unwrap();
        assert!(timeline.seconds.is_empty());
        assert_eq!(timeline.intervals.len(), 1);
        assert_eq!(timeline.intervals[0].max_us, 3.0);
        let none = file::csv::<Row>([]).unwrap();
        assert_eq!(parse(&none).unwrap(), Timeline::default());
    }

    #[test]
    fn damage_names_its_line() {
        for (text, line) in [
            ("", ":1:"),
            ("a,b\n", ":1:"),
            (&*format!("{HEADER}\n0,5,,,\n100,7\n"), ":3:"),
            (&*format!("{HEADER}\n0,5,,,\n100,7,,,\n300,7,,,\n"), ":4:"),
            (&*format!("{HEADER}\n0,5,,,\n100,7,,"), ":3:"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(line), "{error}");
        }
    }
}
