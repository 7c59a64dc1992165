//! The estimate of a path's round trip (RFC 9002, section 5). All times are in nanoseconds.

use synod_engine::ids::Time;

/// No timer is assumed to be more exact than this.
const GRANULARITY_NS: u64 = 1_000_000;
/// Anything longer is a pause of this process. It would keep a dead connection for three times as long as the pause.
const MEASURED_NS_MAX: u64 = 10_000_000_000;
/// No measurement counts as more than so many times the usual round trip. A path that has become slow shows that again and again.
const CREDIBLE_TIMES: u64 = 8;
/// A route may become longer, so the shortest round trip is forgotten after this time, as in the TCP of Linux. It takes some measurements
/// as well, since a single one may contain a pause.
const PERIOD_NS: u64 = 300_000_000_000;
const PERIOD_MEASUREMENTS_MIN: u8 = 16;

#[derive(Clone, Copy, Debug)]
pub struct RoundTrip {
    latest: u64,
    smoothed: u64,
    variation: u64,
    usual: u64,
    /// When a measurement was last too long to be credible.
    doubted_at: Time,
    min: u64,
    is_measured: bool,
    /// The shortest of the current period without the other side's delay, and the number of its measurements.
    period_min: u64,
    period_measurements: u8,
    period_began: Time,
}

impl RoundTrip {
    /// A guess, which the first measurement replaces. That of a handshake contains its signatures, and its wait for a turn.
    pub fn guessed(round_trip_ns: u64) -> RoundTrip {
        RoundTrip {
            latest: round_trip_ns,
            smoothed: round_trip_ns,
            usual: round_trip_ns,
            doubted_at: Time(0),
            variation: round_trip_ns / 2,
            min: round_trip_ns,
            is_measured: false,
            period_min: u64::MAX,
            period_measurements: 0,
            period_began: Time(0),
        }
    }

    /// A packet was acknowledged after `latest`, of which the other side says that it has waited for `delay`.
    pub fn measure(&mut self, now: Time, latest: u64, delay: u64) {
        let latest = latest.min(MEASURED_NS_MAX);
        if !self.is_measured {
            // The guess is rarely too short, so the delay may be believed as far as that remains.
            let first = latest.saturating_sub(delay).max(self.min.min(latest));
            let usual = first.min(CREDIBLE_TIMES * self.usual + GRANULARITY_NS);
            *self = RoundTrip {
                usual,
                ..RoundTrip::guessed(first)
            };
            (self.is_measured, self.period_began) = (true, now);
            return;
        }
        self.latest = latest;
        self.min = self.min.min(latest);
        self.period_min = self.period_min.min(latest.saturating_sub(delay));
        self.period_measurements = self.period_measurements.saturating_add(1);
        // The standard subtracts all or nothing. If `min` is too long and every acknowledgement is delayed, that is always nothing.
        let adjusted = latest.saturating_sub(delay).max(self.min);
        self.variation = (3 * self.variation + self.smoothed.abs_diff(adjusted)) / 4;
        self.smoothed = (7 * self.smoothed + adjusted) / 8;
        // All that was in flight then has met the same pause.
        if now.since(self.doubted_at) >= latest {
            let credible = adjusted.min(CREDIBLE_TIMES * self.usual + GRANULARITY_NS);
            self.usual = (7 * self.usual + credible) / 8;
            if credible < adjusted {
                self.doubted_at = now;
            }
        }
    }

    /// The path seems to have room, so a round trip that has long been longer is not due to a queue.
    pub fn age(&mut self, now: Time) {
        if now.since(self.period_began) > PERIOD_NS
            && self.period_measurements >= PERIOD_MEASUREMENTS_MIN
        {
            self.min = self.min.max(self.period_min);
            (self.period_min, self.period_measurements) = (u64::MAX, 0);
            self.period_began = now;
        }
    }

    pub fn smoothed(&self) -> u64 {
        self.smoothed
    }

    /// The same, but hardly moved by a pause of either side. After one of 300 ms, the smoothed round trip of a data centre is hundreds of
    /// times too long. Packets that were spread over it would bring few measurements to correct it.
    pub fn usual(&self) -> u64 {
        self.usual
    }

    pub fn min(&self) -> u64 {
        self.min
    }

    pub fn is_measured(&self) -> bool {
        self.is_measured
    }

    /// After this time a packet is lost if a later one has arrived.
    pub fn loss_delay(&self) -> u64 {
        (self.smoothed.max(self.latest) / 8 * 9).max(GRANULARITY_NS)
    }

    /// After this time an acknowledgement is overdue, unless the other side has delayed it.
    pub fn timeout(&self) -> u64 {
        self.smoothed + (4 * self.variation).max(GRANULARITY_NS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_within_the_first_measurement_hardly_moves_the_usual_round_trip() {
        let mut estimate = RoundTrip::guessed(1_000_000);
        estimate.measure(Time(0), 2_000_000_000, 0);
        assert_eq!(estimate.usual(), 9_000_000);
    }

    #[test]
    fn a_delay_is_subtracted_but_never_below_the_shortest_round_trip() {
        let mut estimate = RoundTrip::guessed(1_000);
        estimate.measure(Time(0), 25_800, 25_000);
        assert_eq!((estimate.smoothed(), estimate.min()), (1_000, 1_000));
        estimate.measure(Time(0), 6_800, 5_000);
        assert_eq!(estimate.smoothed(), 1_100);
        estimate.measure(Time(0), 1_900, 5_000);
        assert_eq!((estimate.smoothed(), estimate.min()), (1_087, 1_000));
    }

    #[test]
    fn a_process_that_was_stopped_for_an_hour_does_not_wait_for_another_one() {
        let mut estimate = RoundTrip::guessed(1_000);
        estimate.measure(Time(0), 1_000, 0);
        estimate.measure(Time(0), 3_600_000_000_000, 0);
        assert!(estimate.timeout() < 2 * MEASURED_NS_MAX);
    }

    #[test]
    fn the_shortest_follows_a_longer_route_but_not_a_longer_delay() {
        for (delay, expected) in [(0, 9_000), (8_000, 1_000)] {
            let mut estimate = RoundTrip::guessed(1_000);
            for nth in 0..300 {
                let latest = if nth < 10 { 1_000 } else { 9_000 };
                let now = Time(nth * PERIOD_NS / 100);
                estimate.measure(now, latest, delay);
                estimate.age(now);
            }
            assert_eq!(estimate.min(), expected);
        }
    }

    /// As with a spare connection that began on a busy machine. After a failover, its backlog is paced by this estimate.
    #[test]
    fn the_delay_is_not_taken_for_a_path_that_is_shorter_than_it_first_seemed() {
        let mut estimate = RoundTrip::guessed(500_000);
        for second in 0..100 {
            estimate.measure(Time(second * 1_000_000_000), 10_100_000, 10_000_000);
        }
        assert_eq!(estimate.usual(), 500_000);
    }
}
