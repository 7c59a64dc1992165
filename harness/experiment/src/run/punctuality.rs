//! Whether the load process spoiled a run: its own delays would be taken for those of the system.
//!
//! A pause of the load alone is a fault of the measurement if it can be seen in the figures: so the limits are a length
//! below which a busy machine may fall at any time, and a share of the figure that it spoils. A run with a failover of a
//! second is not spoiled by a pause of 300 ms; one whose longest latency is that pause is. Pauses in which the idle
//! process that watches the run did not get a CPU either are the machine's (a hypervisor took it away, say): the system
//! stood still as well, and a warning is all there is to say.

use synod_load::punctuality::PAUSE_NS_MIN;
use synod_records::load_result::LoadResult;

/// A pause is a problem from this length on ...
pub const PAUSE_MS_MAX: f64 = 200.0;
/// ... if it is at least this share of the longest latency or the longest gap.
pub const PAUSE_SHARE: f64 = 0.5;
/// All pauses together may take this share of the window, and this long in any case.
pub const PAUSES_SHARE_MAX: f64 = 0.1;
const PAUSES_MS_MIN: f64 = 500.0;
/// In an open loop the p99 of the lateness is a problem from here on, if it is `PAUSE_SHARE` of the p99 of the latency.
pub const LATENESS_P99_US_MAX: f64 = 100_000.0;
/// From this share on the load's one thread is busy all the time: what was measured may be the generator's own limit.
pub const BUSY_SHARE_MAX: f64 = 0.95;

/// What the load did to its own figures, in words. `seconds` is the length of the window.
pub fn problem(load: &LoadResult, seconds: f64) -> Option<String> {
    let generator = load.generator.as_ref()?;
    let pause_ms = generator.longest_pause_ms;
    let shown_ms = (load.latency_us.max / 1e3).max(load.longest_gap_ms);
    if pause_ms >= PAUSE_MS_MAX && pause_ms >= PAUSE_SHARE * shown_ms {
        return Some(format!(
            "the load process did not run for {pause_ms:.0} ms, so the longest latency and gap are its own and not those \
             of the system (allowed: {PAUSE_MS_MAX:.0} ms, or less than half of the longest latency)"
        ));
    }
    let pauses_ms = generator.pauses_ms;
    if pauses_ms >= (PAUSES_SHARE_MAX * seconds * 1e3).max(PAUSES_MS_MIN) {
        return Some(format!(
            "the load process did not run for {pauses_ms:.0} ms of {seconds:.0} s, in pauses of {} ms or more: it was \
             short of CPU time (allowed: {:.0} %)",
            PAUSE_NS_MIN / 1_000_000,
            PAUSES_SHARE_MAX * 100.0
        ));
    }
    let late_us = generator.lateness_us?.p99;
    if late_us >= LATENESS_P99_US_MAX && late_us >= PAUSE_SHARE * load.latency_us.p99 {
        return Some(format!(
            "the load process was late: 1 % of the commands left {:.0} ms or more after their time, which is at least \
             half of the p99 of the latency (allowed: {:.0} ms)",
            late_us / 1e3,
            LATENESS_P99_US_MAX / 1e3
        ));
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_load::publish;
    use synod_load::recorder::Recorder;
    use synod_records::generator::{Generator, Lateness};

    fn load(
        pause_ms: f64,
        pauses_ms: f64,
        late_p99_us: f64,
        max_us: f64,
        p99_us: f64,
    ) -> LoadResult {
        let recorder = Recorder::new(0, 1_000_000_000).unwrap();
        let mut load = publish::result(&recorder, 0, Vec::new());
        (load.latency_us.max, load.latency_us.p99) = (max_us, p99_us);
        load.longest_gap_ms = max_us / 1e3;
        load.generator = Some(Generator {
            longest_pause_ms: pause_ms,
            pauses_ms,
            lateness_us: Some(Lateness {
                p99: late_p99_us,
                ..Lateness::default()
            }),
            ..Generator::default()
        });
        load
    }

    #[test]
    fn what_can_be_seen_in_the_figures_is_a_problem() {
        let problem_of = |load: LoadResult| problem(&load, 10.0).unwrap_or_default();
        // Stopped for half a second, nothing else was slow.
        let text = problem_of(load(512.0, 512.0, 0.0, 515_000.0, 4_000.0));
        assert!(
            text.starts_with("the load process did not run for 512 ms"),
            "{text}"
        );
        // A failover of two seconds hides it, and a short wait on a busy machine is none.
        assert_eq!(
            problem_of(load(512.0, 512.0, 0.0, 2_100_000.0, 4_000.0)),
            ""
        );
        assert_eq!(
            problem_of(load(199.0, 420.0, 900.0, 210_000.0, 4_000.0)),
            ""
        );
        // Throttled by 40 ms again and again.
        let text = problem_of(load(40.0, 4_000.0, 0.0, 60_000.0, 4_000.0));
        assert!(text.contains("4000 ms of 10 s"), "{text}");
        let text = problem_of(load(180.0, 900.0, 105_000.0, 190_000.0, 145_000.0));
        assert!(text.starts_with("the load process was late"), "{text}");
        assert_eq!(
            problem_of(load(180.0, 900.0, 105_000.0, 900_000.0, 450_000.0)),
            ""
        );
        let mut unknown = load(512.0, 512.0, 0.0, 515_000.0, 4_000.0);
        unknown.generator = None;
        assert_eq!(problem_of(unknown), "");
    }
}
