//! Seeds in which leaders withhold values from the followers that no quorum needs or have them relayed, or let batches wait for more requests
//! or for a peer.

use crate::random::Random;

use super::{FIRST_QUERY_SEED, MS, Plan};

const SAVINGS_STREAM: u64 = 65;

impl Plan {
    /// The longer interval lets it happen on slower links and disks as well. The first seeds are older than thrift, and remain as they were.
    pub(super) fn draw_savings(&mut self, seed: u64) {
        self.timers.thrift_ns = 0;
        self.timers.gather_ns = 0;
        if seed >= FIRST_QUERY_SEED {
            let random = &mut Random::new(seed, SAVINGS_STREAM);
            self.timers.thrift_ns = random.one_of(&[0, 4 * MS, 40 * MS]);
            self.timers.linger_ns = random.one_of(&[0, 0, 0, MS / 4, MS]);
            self.timers.gather_ns = random.one_of(&[0, MS / 4, 2 * MS]);
            self.limits.throttle_percent = random.one_of(&[0, 50, 90]);
            self.limits.relay_bytes_per_s_min = random.one_of(&[0, 1, 1, 100_000]);
            // Simulated machines have no interface that could fill.
            self.timers.relay_queue_ns = 0;
        }
    }
}
