//! The estimate of a path's round trip (RFC 9002, section 5). All times are in nanoseconds.

/// No timer is assumed to be more exact than this.
const GRANULARITY_NS: u64 = 1_000_000;
/// Anything longer is a pause of this process. It would keep a dead connection for three times as long as the pause.
const MEASURED_NS_MAX: u64 = 10_000_000_000;

#[derive(Clone, Copy, Debug)]
pub struct RoundTrip {
    latest: u64,
    smoothed: u64,
    variation: u64,
    min: u64,
    is_measured: bool,
}

impl RoundTrip {
    /// A guess, which the first measurement replaces. That of a handshake contains its signatures, and its wait for a turn.
    pub fn guessed(round_trip_ns: u64) -> RoundTrip {
        RoundTrip {
            latest: round_trip_ns,
            smoothed: round_trip_ns,
            variation: round_trip_ns / 2,
            min: round_trip_ns,
            is_measured: false,
        }
    }

    /// A packet was acknowledged after `latest`, of which the other side says that it has waited for `delay`.
    pub fn measure(&mut self, latest: u64, delay: u64) {
        let latest = latest.min(MEASURED_NS_MAX);
        if !self.is_measured {
            // The guess is rarely too short, so the delay may be believed as far as that remains.
            let first = latest.saturating_sub(delay).max(self.min.min(latest));
            *self = RoundTrip::guessed(first);
            self.is_measured = true;
            return;
        }
        self.latest = latest;
        self.min = self.min.min(latest);
        let adjusted = match latest >= self.min + delay {
            true => latest - delay,
            false => latest,
        };
        self.variation = (3 * self.variation + self.smoothed.abs_diff(adjusted)) / 4;
        self.smoothed = (7 * self.smoothed + adjusted) / 8;
    }

    pub fn smoothed(&self) -> u64 {
        self.smoothed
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
    fn a_delay_is_subtracted_but_never_below_the_shortest_round_trip() {
        let mut estimate = RoundTrip::guessed(1_000);
        estimate.measure(25_800, 25_000);
        assert_eq!((estimate.smoothed(), estimate.min()), (1_000, 1_000));
        estimate.measure(6_800, 5_000);
        assert_eq!(estimate.smoothed(), 1_100);
        estimate.measure(1_900, 5_000);
        assert_eq!((estimate.smoothed(), estimate.min()), (1_200, 1_000));
    }

    #[test]
    fn a_process_that_was_stopped_for_an_hour_does_not_wait_for_another_one() {
        let mut estimate = RoundTrip::guessed(1_000);
        estimate.measure(1_000, 0);
        estimate.measure(3_600_000_000_000, 0);
        assert!(estimate.timeout() < 2 * MEASURED_NS_MAX);
    }
}
