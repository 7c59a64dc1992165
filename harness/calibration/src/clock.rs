//! What it costs to read the clock, and how exactly a sleep ends.

use std::hint::black_box;
use std::time::{Duration, Instant};

use synod_process::numbers::ratio;
use synod_records::calibration::Clock;

const SOURCE: &str = "/sys/devices/system/clocksource/clocksource0/current_clocksource";
const READS: u32 = 10_000;
const SLEEP: Duration = Duration::from_millis(1);

pub fn measure() -> Clock {
    let reads = (0..20).map(|_| {
        let began = Instant::now();
        for _ in 0..READS {
            black_box(Instant::now());
        }
        began.elapsed()
    });
    // The fastest series is one that nothing interrupted.
    let fastest = reads.min().unwrap_or_default();
    let late = (0..1_000).map(|_| {
        let began = Instant::now();
        std::thread::sleep(SLEEP);
        began.elapsed().saturating_sub(SLEEP)
    });
    let source = std::fs::read_to_string(SOURCE).unwrap_or_else(|_| "unknown".into());
    Clock {
        source: source.trim().to_owned(),
        read_ns: ratio(fastest.as_nanos() as f64, f64::from(READS), 1),
        oversleep_us: crate::quantiles(late.collect()),
    }
}
