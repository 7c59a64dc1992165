//! When refused requests that are long should come again. Each of them has to be sent and received before it can be refused, so a
//! crowd that asks too often leaves the leader no time for those that got in.

use crate::client::BUSY_NS_MAX;
use crate::ids::Time;

/// So many bytes may come again each second even if less leaves the intake. That rate says little while a disk stalls.
const BYTES_PER_S_MIN: u64 = 64 << 20;

/// A queue of clients that were told when to come again. Only its end is kept.
#[derive(Clone, Copy, Debug, Default)]
pub struct Returns {
    last: Time,
}

impl Returns {
    /// Appends a request, and returns the microseconds until its turn if the intake drains at `bytes_per_s`.
    pub fn append(&mut self, now: Time, bytes: usize, bytes_per_s: u64) -> u32 {
        let own_ns = bytes as u64 * 1_000_000_000 / bytes_per_s.max(BYTES_PER_S_MIN);
        let ns = (self.last.since(now) + own_ns).min(BUSY_NS_MAX);
        self.last = now.plus(ns);
        (ns / 1_000) as u32
    }
}
