//! How long a peer may receive nothing new before values are sent again. They may still be on their way, and on a slow path copies
//! would delay everything that follows.

use crate::config::Config;
use crate::wire::slow_transfer_ns;

/// What was sent again in vain is sent again after twice the time, up to this power of two.
const RESEND_DOUBLINGS_MAX: u32 = 2;
/// A path is believed to become at most so many times slower within one round trip. A stall of either replica, of a disk or of the
/// network holds up all values that are under way, and says nothing about the next ones.
const SLOWDOWN_MAX: u64 = 3;

#[derive(Clone, Debug, Default)]
pub struct Patience {
    /// The time that the last acknowledged value took.
    pub latency_ns: u64,
    /// The latency that was known when that value was sent.
    pub expected_ns: u64,
    /// Times that values were sent again since the peer received anything new.
    pub resends: u32,
}

impl Patience {
    /// `value_bytes` is the length of the value that the peer should receive next.
    pub fn duration_ns(&self, value_bytes: usize, config: &Config) -> u64 {
        let retransmit_ns = config.timers.retransmit_ns;
        let credible_ns = SLOWDOWN_MAX * self.expected_ns.max(retransmit_ns);
        let usual_ns = retransmit_ns.max(2 * self.latency_ns.min(credible_ns));
        let usual_ns = usual_ns.max(slow_transfer_ns(value_bytes));
        usual_ns << self.resends.min(RESEND_DOUBLINGS_MAX)
    }
}
