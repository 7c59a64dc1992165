//! How long answers take. The round trip of a connection does not tell, since a near leader may have a far quorum.

use crate::ids::Time;

/// A silent replica is doubted after this time at the latest, however slow it has been.
const PATIENCE_NS_MAX: u64 = 4_000_000_000;

/// The last two samples. One long sample may be an outage, but two are the path.
#[derive(Default)]
pub struct Latency {
    samples_ns: [u64; 2],
    sampled_at: Time,
}

impl Latency {
    /// Something that was submitted at that time has been answered.
    pub fn note(&mut self, now: Time, submitted: Time) {
        // All that waited together has waited for the same outage.
        if submitted >= self.sampled_at {
            self.samples_ns = [self.samples_ns[1], now.since(submitted)];
            self.sampled_at = now;
        }
    }

    /// For so long, the lack of an answer means nothing.
    pub fn patience_ns(&self) -> u64 {
        let [earlier_ns, later_ns] = self.samples_ns;
        (2 * earlier_ns.min(later_ns)).min(PATIENCE_NS_MAX)
    }
}
