//! Sending snapshots to peers: which parts were requested, and when the next one may be sent.

use std::collections::VecDeque;

use crate::config::{SNAPSHOT_PARTS_AHEAD, SNAPSHOT_PARTS_AHEAD_MAX};
use crate::ids::{Slot, Time};
use crate::message::SNAPSHOT_PART_BYTES_MAX;
use crate::output::PartForPeer;

/// The maximum number of parts waiting to be read. Further requests are dropped, and the peers repeat them.
const WAITING_MAX: usize = 4 * SNAPSHOT_PARTS_AHEAD_MAX as usize;
/// The maximum number of parts that the store reads at a time.
pub const READING_MAX: usize = 8;

/// The parts of snapshots requested by peers, waiting or being read.
#[derive(Clone, Debug, Default)]
pub struct SnapshotServer {
    waiting: VecDeque<PartForPeer>,
    /// The parts being read, and for whom.
    reading: Vec<PartForPeer>,
    /// Bytes that may be sent now. They are replenished over time.
    allowance: u64,
    allowed_at: Time,
}

impl SnapshotServer {
    /// Returns false if too many parts are waiting.
    pub fn ask(&mut self, request: PartForPeer) -> bool {
        if self.waiting.contains(&request) {
            return true;
        }
        if self.waiting.len() >= WAITING_MAX {
            return false;
        }
        self.waiting.push_back(request);
        true
    }

    /// The next part to read, limited to `bytes_per_s`.
    pub fn next(&mut self, now: Time, bytes_per_s: u64) -> Option<PartForPeer> {
        let bytes = self.waiting.front()?.bytes as u64;
        if self.reading.len() >= READING_MAX {
            return None;
        }
        let earned = u128::from(now.since(self.allowed_at)) * u128::from(bytes_per_s);
        let earned = u64::try_from(earned / 1_000_000_000).unwrap_or(u64::MAX);
        if earned > 0 {
            // A burst may be as large as what one near peer can have under way.
            let most = SNAPSHOT_PARTS_AHEAD * SNAPSHOT_PART_BYTES_MAX as u64;
            self.allowance = self.allowance.saturating_add(earned).min(most);
            self.allowed_at = now;
        }
        if self.allowance < bytes {
            return None;
        }
        self.allowance -= bytes;
        self.waiting.pop_front()
    }

    /// The store is reading this part.
    pub fn reading(&mut self, part: PartForPeer) {
        self.reading.push(part);
    }

    /// The store reads too much already: this part remains the next one.
    pub fn postpone(&mut self, part: PartForPeer) {
        self.allowance += part.bytes as u64;
        self.waiting.push_front(part);
    }

    /// The peer waiting for a part that was read.
    pub fn read(&mut self, slot: Slot, offset: u64) -> Option<PartForPeer> {
        let asked = |part: &PartForPeer| (part.snapshot.slot, part.offset) == (slot, offset);
        let place = self.reading.iter().position(asked)?;
        Some(self.reading.swap_remove(place))
    }

    /// A snapshot cannot be read. The peers waiting for it will ask again and get another one.
    pub fn forget(&mut self, slot: Slot) {
        self.reading.retain(|part| part.snapshot.slot != slot);
    }

    /// Whether no peer is waiting for a part.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.reading.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ReplicaId;
    use crate::message::SnapshotInfo;

    fn part(to: u8, offset: u64) -> PartForPeer {
        PartForPeer {
            to: ReplicaId(to),
            snapshot: SnapshotInfo {
                slot: Slot(1),
                bytes: 1 << 40,
                checksum: 0,
            },
            offset,
            bytes: SNAPSHOT_PART_BYTES_MAX,
        }
    }

    #[test]
    fn parts_go_out_at_the_rate_that_is_set_after_one_burst() {
        let mut serving = SnapshotServer::default();
        let mut sent = 0;
        let rate = 4 * SNAPSHOT_PART_BYTES_MAX as u64;
        for ms in 0..3_000 {
            serving.ask(part(2, ms));
            while serving.next(Time(ms * 1_000_000), rate).is_some() {
                sent += 1;
            }
        }
        assert!((10..=16).contains(&sent), "{sent} parts in three seconds");
    }

    #[test]
    fn a_part_that_the_store_does_not_take_yet_stays_the_next_one() {
        let mut serving = SnapshotServer::default();
        let rate = SNAPSHOT_PART_BYTES_MAX as u64;
        assert!(serving.ask(part(2, 0)) && serving.ask(part(3, 0)));
        let second = Time(1_000_000_000);
        let refused = serving
            .next(second, rate)
            .expect("one may be sent a second");
        serving.postpone(refused);
        assert_eq!(serving.next(second, rate), Some(refused));
        assert_eq!(serving.next(second, rate), None);
    }

    #[test]
    fn what_is_asked_for_twice_waits_once_and_the_queue_ends() {
        let mut serving = SnapshotServer::default();
        assert!(serving.ask(part(2, 0)));
        assert!(serving.ask(part(2, 0)));
        assert_eq!(serving.waiting.len(), 1);
        let taken = (1..1_000).filter(|i| serving.ask(part(3, *i))).count();
        assert_eq!(taken, WAITING_MAX - 1);
    }
}
