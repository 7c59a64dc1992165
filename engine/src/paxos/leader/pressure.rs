//! Whether relays are worthwhile. Where the leader has time and room for all copies, they only add a step.

use crate::config::Config;
use crate::ids::Time;

/// Links count as full when packets have queued for so many heartbeats in a row, and as free when they have hardly done so for so many.
const FULL_HEARTBEATS: u32 = 3;
const FREE_HEARTBEATS: u32 = 8;
/// Relays shorten the queue, so this part of it keeps them at work.
const QUEUE_PART: u64 = 4;
/// Packets also queue for a busy core of their recipient, where relays don't help. So this much must be seen to wait for the interface.
const INTERFACE_BYTES_MIN: usize = 16 << 10;
/// So much counts as a queue however soon it leaves. On a fast interface, the rest of a long one is before the socket, and no round trip shows that.
const QUEUE_BYTES: u64 = 512 << 10;

/// The load of a leader and the queues on its links, measured once in each heartbeat.
#[derive(Clone, Debug, Default)]
pub struct Pressure {
    /// How much longer packets usually take than on idle links.
    pub queue_ns: u64,
    since: Time,
    bytes: u64,
    is_heavy: bool,
    is_full: bool,
    /// The measurements in a row that have contradicted `is_full`.
    contradictions: u32,
}

impl Pressure {
    pub fn on_proposed(&mut self, now: Time, bytes: usize, config: &Config) {
        let elapsed_ns = now.since(self.since);
        if elapsed_ns >= config.timers.heartbeat_ns {
            let bytes_per_s = self.bytes.saturating_mul(1_000_000_000) / elapsed_ns;
            self.is_heavy = (1..=bytes_per_s).contains(&config.limits.relay_bytes_per_s_min);
            (self.since, self.bytes) = (now, 0);
        }
        self.bytes += bytes as u64;
    }

    /// So many bytes wait for the interface at present.
    pub fn look_at_links(&mut self, interface_bytes: usize, config: &Config) {
        let has_queue = |part| {
            self.queue_ns >= config.timers.relay_queue_ns / part
                || interface_bytes as u64 >= QUEUE_BYTES / part
        };
        let contradicts = match self.is_full {
            false => has_queue(1),
            true => !has_queue(QUEUE_PART),
        };
        self.contradictions = match contradicts {
            true => self.contradictions.saturating_add(1),
            false => 0,
        };
        let changes = match self.is_full {
            false => {
                self.contradictions >= FULL_HEARTBEATS && interface_bytes >= INTERFACE_BYTES_MIN
            }
            true => self.contradictions >= FREE_HEARTBEATS,
        };
        if changes {
            (self.is_full, self.contradictions) = (!self.is_full, 0);
        }
    }

    pub fn wants_relays(&self, config: &Config) -> bool {
        self.is_heavy && (self.is_full || config.timers.relay_queue_ns == 0)
    }
}
