//! Retention: which snapshots are complete, how far the WAL may be trimmed, and when the next snapshot is due.
//!
//! Snapshots decide how long a start takes, and the log how long peers may be away without needing one. So small states
//! have a snapshot more often, while the log keeps the same length.
//!
//! The trim floor never passes the older of the two newest snapshots, and never waits for a peer that is slow or gone (Paxos
//! Made Moderately Complex, §4.2, trims by the slowest). The exception is a peer that catches up from a snapshot. It holds it back, within
//! limits: that peer needs the slots after the snapshot next, and would otherwise start over forever (openraft#1706,
//! braft#423).

use crate::config::{Config, Limits};
use crate::disk_summary::SegmentEnd;
use crate::ids::{Lsn, ReplicaId, Slot, Time};
use crate::message::{FetchSnapshot, SNAPSHOT_PART_BYTES_MAX, SnapshotInfo};
use crate::output::PartForPeer;

use super::log_extent::LogExtent;
use super::round_trips::RoundTrips;
use crate::paxos::silence::Silence;

/// Nothing is retained for a peer after this many election timeouts without progress.
const PIN_TIMEOUTS: u64 = 10;
/// After a failed snapshot, the next one is due after this fraction of the distance.
const RETRY_SHARE: u64 = 4;
/// The distance to the next snapshot is this many times the size of the last one, so that snapshots of small states write
/// little compared with the log,
pub(super) const SNAPSHOT_SIZES: u64 = 8;
/// but it is at least this fraction of the configured distance.
const SMALL_SHARE: u64 = 4;
/// Snapshots that are kept for a start, because the newest one may turn out to be damaged.
const SNAPSHOTS_KEPT: usize = 2;

#[derive(Clone, Debug)]
pub struct Retention {
    /// Oldest first.
    complete: Vec<SnapshotInfo>,
    log: LogExtent,
    /// The floor according to the newest record of one. After a start from a snapshot, peers get no slots below that, and
    /// the log may still have many.
    floor: Slot,
    /// The position in the log where the current snapshot began.
    begun_at_bytes: u64,
    pins: Vec<Pin>,
    /// The next snapshot is due at this many bytes of WAL.
    due_at_bytes: u64,
    /// The record of the newest floor, until it is durable.
    trimming: Option<(Lsn, Slot)>,
    /// A peer needs a snapshot that covers this slot, because the slots it requested cannot be read.
    wanted: Option<Slot>,
    /// The current snapshot was begun for that reason.
    was_wanted: bool,
    installed: Slot,
    pub counters: Counters,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    pub snapshots_taken: u64,
    pub snapshots_failed: u64,
    pub snapshots_installed: u64,
    /// Peers for which slots were retained until they fell silent or needed too much.
    pub pins_expired: u64,
}

#[derive(Clone, Copy, Debug)]
struct Pin {
    peer: ReplicaId,
    /// The peer holds every slot up to this one, or will once its snapshot has arrived.
    slot: Slot,
    /// The time since it last showed progress.
    silence: Silence,
    since_bytes: u64,
    /// It still needs the snapshot, and not only the log after it.
    is_downloading: bool,
}

/// What there is at the start of a replica.
pub struct Found<'a> {
    /// The snapshots, oldest first.
    pub complete: &'a [SnapshotInfo],
    pub segments: &'a [SegmentEnd],
    /// The trim floor according to the log.
    pub floor: Slot,
    /// What the log contains after the snapshot that this replica started from.
    pub replayed_bytes: u64,
}

impl Found<'_> {
    /// Replay sees neither padding nor the unused ends of files. The sizes of segments include both, but the first one after the snapshot may begin before it.
    fn bytes_after_snapshot(&self) -> u64 {
        let covered = self.complete.last().map_or(Slot::ZERO, |it| it.slot);
        let later = self.segments.iter().filter(|it| it.slot_max > covered);
        let padded: u64 = later.skip(1).map(|it| it.bytes + it.unused_bytes).sum();
        padded.max(self.replayed_bytes)
    }
}

/// Bytes of log from one snapshot to the next, after one of `snapshot_bytes`. Snapshots never write more than the log.
fn distance(limits: &Limits, snapshot_bytes: u64) -> u64 {
    let configured = limits.snapshot_distance_bytes;
    let apt = snapshot_bytes.saturating_mul(SNAPSHOT_SIZES);
    apt.clamp(configured / SMALL_SHARE, configured)
        .max(snapshot_bytes)
}

impl Retention {
    /// Replicas take their first snapshots at different times, since those are delayed by a fraction of the distance that depends on
    /// the replica. Later ones may coincide: the distance grows with the state, and each log has its own padding.
    pub fn new(config: &Config, found: &Found) -> Retention {
        let newest = found.complete.last().map_or(0, |snapshot| snapshot.bytes);
        let distance = distance(&config.limits, newest);
        // A cluster that began with fewer, as a restored one does, is expected to grow.
        let places = u64::from(config.replicas).max(3);
        let share = distance / places * (u64::from(config.replica.0 - 1) % places);
        Retention {
            complete: found.complete.to_vec(),
            log: LogExtent::new(found.segments),
            floor: found.floor,
            begun_at_bytes: 0,
            pins: Vec::new(),
            due_at_bytes: (distance + share).saturating_sub(found.bytes_after_snapshot()),
            trimming: None,
            wanted: None,
            was_wanted: false,
            installed: Slot::ZERO,
            counters: Counters::default(),
        }
    }

    /// Whether a snapshot is due.
    pub fn due(&self, appended_bytes: u64, commit_index: Slot) -> bool {
        (appended_bytes >= self.due_at_bytes || self.is_wanted())
            && self.newest().slot < commit_index
    }

    /// Whether somebody waits for the current snapshot, or for the next one.
    pub fn is_awaited(&self) -> bool {
        self.was_wanted || self.is_wanted()
    }

    fn is_wanted(&self) -> bool {
        self.wanted.is_some_and(|slot| self.newest().slot < slot)
    }

    /// A peer asked for `slot`, which cannot be read here. The next snapshot is due now, however little has been
    /// written since the last one.
    pub fn want(&mut self, slot: Slot) {
        self.wanted = self.wanted.max(Some(slot));
    }

    /// About how much of the log the slots from `from` to the commit index take.
    pub fn bytes_from(&self, from: Slot, commit_index: Slot, appended_bytes: u64) -> u64 {
        self.log.bytes_from(from, commit_index, appended_bytes)
    }

    /// The newest complete snapshot, or one of slot zero with no bytes if there is none.
    pub fn newest(&self) -> SnapshotInfo {
        self.complete.last().copied().unwrap_or(SnapshotInfo {
            slot: Slot::ZERO,
            bytes: 0,
            checksum: 0,
        })
    }

    /// This replica begins a snapshot. The distance to the next one is counted from here.
    pub fn begun(&mut self, limits: &Limits, appended_bytes: u64) {
        self.was_wanted = self.is_wanted();
        self.wanted = None;
        self.begun_at_bytes = appended_bytes;
        let distance = distance(limits, self.newest().bytes);
        self.due_at_bytes = appended_bytes.saturating_add(distance);
    }

    /// The distance to the next one follows the size of this one, which was unknown when it began.
    pub fn taken(&mut self, snapshot: SnapshotInfo, limits: &Limits) {
        self.counters.snapshots_taken += 1;
        let distance = distance(limits, snapshot.bytes);
        self.due_at_bytes = self.begun_at_bytes.saturating_add(distance);
        self.log.note(snapshot.slot, self.begun_at_bytes);
        self.add(snapshot);
    }

    pub fn failed(&mut self, limits: &Limits, appended_bytes: u64) {
        self.counters.snapshots_failed += 1;
        let pause = distance(limits, self.newest().bytes) / RETRY_SHARE;
        self.due_at_bytes = appended_bytes.saturating_add(pause);
    }

    pub fn installed(&mut self, snapshot: SnapshotInfo, limits: &Limits, appended_bytes: u64) {
        self.counters.snapshots_installed += 1;
        self.installed = snapshot.slot;
        self.log.note(snapshot.slot, appended_bytes);
        self.add(snapshot);
        self.begun(limits, appended_bytes);
    }

    pub fn installed_slot(&self) -> Slot {
        self.installed
    }

    fn add(&mut self, snapshot: SnapshotInfo) {
        assert!(
            self.newest().slot <= snapshot.slot,
            "the snapshot of {} came after that of {}",
            snapshot.slot,
            self.newest().slot
        );
        self.complete.retain(|known| known.slot < snapshot.slot);
        self.complete.push(snapshot);
    }

    /// A complete snapshot turned out to be unreadable. The WAL may have been trimmed because of it, so another one is
    /// due even if nothing more is written.
    pub fn mark_unreadable(&mut self, slot: Slot) {
        self.complete.retain(|known| known.slot != slot);
        self.want(slot);
    }

    /// Slots below the returned one are not needed here, nor by a peer that is catching up from a snapshot.
    pub fn floor(
        &mut self,
        now: Time,
        config: &Config,
        round_trips: &RoundTrips,
        appended_bytes: u64,
    ) -> Slot {
        let kept_bytes = config.limits.log_kept_bytes;
        let oldest_pin = self.pins.iter().map(|pin| pin.slot).min();
        let beyond = self.log.last_before(kept_bytes, appended_bytes, oldest_pin);
        let Some(older) = self.complete.len().checked_sub(SNAPSHOTS_KEPT) else {
            return Slot(1);
        };
        let floor = self.complete[older].slot.min(beyond).next();
        let pinned = self.pins.len();
        let (newest, bytes_max) = (self.newest().slot, config.limits.snapshot_pin_bytes_max);
        self.pins.retain(|pin| {
            // What the peer has fetched meanwhile is not kept for it.
            let lacking_bytes = || self.log.bytes_from(pin.slot.next(), newest, appended_bytes);
            let longest = PIN_TIMEOUTS * round_trips.timeout_ns(pin.peer, config);
            pin.silence.ns(now) < longest
                && (appended_bytes - pin.since_bytes <= bytes_max || lacking_bytes() <= bytes_max)
        });
        self.counters.pins_expired += (pinned - self.pins.len()) as u64;
        let needed = self.pins.iter().map(|pin| pin.slot.next());
        needed.fold(floor, Slot::min)
    }

    /// Snapshots of earlier slots are needed neither for a start nor by a peer that is receiving one. This replica forgets
    /// them.
    pub fn drop_old(&mut self) -> Slot {
        let older = self.complete.len().saturating_sub(SNAPSHOTS_KEPT);
        let Some(older) = self.complete.get(older) else {
            return Slot::ZERO;
        };
        let needed = self
            .pins
            .iter()
            .filter(|pin| pin.is_downloading)
            .map(|pin| pin.slot);
        let from = needed.fold(older.slot, Slot::min);
        self.complete.retain(|known| known.slot >= from);
        from
    }

    /// The snapshot from which to send a part to a peer: the requested one, or else the newest from its beginning.
    pub fn serve(
        &mut self,
        now: Time,
        to: ReplicaId,
        fetch: &FetchSnapshot,
        appended_bytes: u64,
    ) -> Option<PartForPeer> {
        let newest = *self.complete.last()?;
        let wanted = fetch
            .snapshot
            .filter(|wanted| self.complete.contains(wanted));
        let (snapshot, offset) = wanted.map_or((newest, 0), |wanted| (wanted, fetch.offset));
        match self.pins.iter_mut().find(|pin| pin.peer == to) {
            Some(pin) => {
                pin.silence = Silence::since(now);
                pin.slot = pin.slot.max(snapshot.slot);
                pin.is_downloading = true;
            }
            None => self.pins.push(Pin {
                peer: to,
                slot: snapshot.slot,
                silence: Silence::since(now),
                since_bytes: appended_bytes,
                is_downloading: true,
            }),
        }
        (offset < snapshot.bytes).then_some(PartForPeer {
            to,
            snapshot,
            offset,
            bytes: (fetch.bytes as usize).clamp(1, SNAPSHOT_PART_BYTES_MAX),
        })
    }

    /// A peer holds every slot up to `commit_index`. Once that is beyond the newest snapshot and the peer `keeps_up`, nothing is
    /// retained for it. The snapshot alone does not tell: the peer may just have installed it, and lack all that came since.
    pub fn observe_peer(&mut self, now: Time, peer: ReplicaId, commit_index: Slot, keeps_up: bool) {
        if self.pins.is_empty() {
            return;
        }
        let newest = self.newest().slot;
        self.pins
            .retain(|pin| pin.peer != peer || !keeps_up || commit_index < newest.max(pin.slot));
        for pin in self.pins.iter_mut().filter(|pin| pin.peer == peer) {
            pin.is_downloading &= commit_index < pin.slot;
            if commit_index > pin.slot {
                pin.slot = commit_index;
                pin.silence = Silence::since(now);
            }
        }
    }

    /// This replica has not run for so long.
    pub fn on_pause(&mut self, gap_ns: u64) {
        for pin in &mut self.pins {
            pin.silence.excuse(gap_ns);
        }
    }

    /// The floor of the newest record of one.
    pub fn recorded_floor(&self) -> Slot {
        self.floor
    }

    /// The record `lsn` sets the floor to `floor`.
    pub fn trimming(&mut self, lsn: Lsn, floor: Slot) {
        self.floor = floor;
        self.trimming = Some((lsn, floor));
        // The newest snapshot at or below the floor replaces the slots below it.
        self.complete.retain(|known| known.slot >= floor.previous());
    }

    pub fn is_trimming(&self) -> bool {
        self.trimming.is_some()
    }

    /// The floor whose record has just become durable, returned once. If the snapshots it relied on have been lost in
    /// the meantime, the WAL still contains the slots and is not trimmed until there is another snapshot.
    pub fn trimmed(&mut self, durable: Lsn) -> Option<Slot> {
        let (_, floor) = self.trimming?;
        if self.newest().slot < floor.previous() {
            return None;
        }
        self.trimming.take_if(|(lsn, _)| *lsn <= durable)?;
        Some(floor)
    }
}

#[cfg(test)]
mod tests;
