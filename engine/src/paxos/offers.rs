//! When a peer that lags is offered a snapshot, although the log still has its slots.
//!
//! Slots cost whoever fetches them as much as they cost the others, so under full load it never gains on them. If the state is much
//! smaller than the slots that it lacks, a new snapshot takes it to where the leader's stream can begin. ZooKeeper decides in a
//! similar way (ZOOKEEPER-1413). Nothing about safety depends on this, and the peer gets the slots that it asks for in any case.
//!
//! [`OptionalDownloads`](super::optional_downloads::OptionalDownloads) is the side of that peer.

use crate::config::Config;
use crate::ids::{REPLICAS_MAX, ReplicaId, Slot, Time};
use crate::message::SnapshotInfo;

use super::retention::SNAPSHOT_SIZES;

/// A lag of less than this fraction of the distance between two snapshots is not worth another one.
const LAG_SHARE_MIN: u64 = 16;
/// A peer that could not use a snapshot is left to fetch slots for so many election timeouts.
const PAUSE_TIMEOUTS: u64 = 10;

/// The latest offer to each peer.
#[derive(Clone, Debug, Default)]
pub struct Offers([Option<Offer>; REPLICAS_MAX as usize + 1]);

#[derive(Clone, Copy, Debug)]
enum Offer {
    /// It follows as soon as a snapshot covers this slot.
    Planned(Slot),
    /// The snapshot of this slot, and when a part of it was last asked for.
    Made(Slot, Time),
}

/// The chosen slots that a peer lacks.
#[derive(Clone, Copy, Debug)]
pub struct Lag {
    pub peer: ReplicaId,
    pub from: Slot,
    pub through: Slot,
    /// About how much of the log they take.
    pub bytes: u64,
}

/// What a peer gets beside its slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OfferVerdict {
    Nothing,
    /// Nothing yet: the newest snapshot would leave it behind, so another one is due.
    AfterSnapshot,
    /// The newest snapshot.
    Now,
}

impl Offers {
    /// Judges a request for slots that have left memory. `newest` is the newest snapshot of this replica.
    pub fn judge(
        &mut self,
        now: Time,
        lag: Lag,
        newest: SnapshotInfo,
        config: &Config,
    ) -> OfferVerdict {
        // By the second limit, the snapshots for a peer write little compared with the log, however often it falls behind.
        let bytes_min = config.limits.snapshot_distance_bytes / LAG_SHARE_MIN;
        if lag.bytes < bytes_min.max(newest.bytes.saturating_mul(SNAPSHOT_SIZES)) {
            return OfferVerdict::Nothing;
        }
        let pause_ns = pause_ns(config);
        let offer = &mut self.0[usize::from(lag.peer.0)];
        match *offer {
            Some(Offer::Made(slot, at)) if slot >= lag.from && now.since(at) < pause_ns => {
                OfferVerdict::Nothing
            }
            Some(Offer::Planned(slot)) if slot >= lag.from => match newest.slot >= slot {
                true => OfferVerdict::Now,
                false => OfferVerdict::Nothing,
            },
            _ if newest.slot >= lag.through => OfferVerdict::Now,
            _ => {
                *offer = Some(Offer::Planned(lag.through));
                OfferVerdict::AfterSnapshot
            }
        }
    }

    /// A peer gets a part of the snapshot of this slot, for whatever reason.
    pub fn note_part(&mut self, now: Time, peer: ReplicaId, slot: Slot) {
        self.0[usize::from(peer.0)] = Some(Offer::Made(slot, now));
    }
}

pub(super) fn pause_ns(config: &Config) -> u64 {
    PAUSE_TIMEOUTS * config.timers.election_timeout_ns
}
