//! The download of a snapshot by a replica that is far behind. It requests a few parts ahead, so that the receiver
//! limits what is under way, and a lost part or broken connection costs only those parts.

use crate::config::{Config, Limits, SNAPSHOT_PARTS_AHEAD, SNAPSHOT_PARTS_AHEAD_MAX};
use crate::ids::{ReplicaId, Slot, Time};
use crate::message::{FetchSnapshot, SnapshotInfo, SnapshotPart};
use crate::paxos::recent_answers::RecentAnswers;
use crate::paxos::round_trips::COLD_ROUND_TRIPS;
use crate::paxos::silence::Silence;
use crate::paxos::transfer_time::TransferTime;
use crate::wire::slow_transfer_ns;

/// So much fits into the queue of a link, beside a few answers to fetches.
const AHEAD_BYTES_MAX: u64 = 12 << 20;

#[derive(Clone, Debug)]
pub struct Download {
    source: ReplicaId,
    part_bytes: u32,
    /// That of the path to the source.
    pub round_trip_ns: u64,
    answers: RecentAnswers<{ SNAPSHOT_PARTS_AHEAD_MAX as usize }>,
    /// The snapshot, which is unknown until the first part arrives.
    snapshot: Option<SnapshotInfo>,
    /// Every byte before this offset has arrived.
    received: u64,
    /// Every part that starts before this offset has been requested.
    asked: u64,
    /// When to request missing parts again.
    retry_at: Time,
    /// The time since the last part arrived, or since the download began.
    silence: Silence,
    transfer: TransferTime,
    /// Paused until the disk has caught up.
    paused: bool,
    /// Whether the source has answered with another snapshot since the last part arrived.
    has_other: bool,
    /// Present if a log has the slots as well: how long a silent source is waited for then.
    pub optional_patience_ns: Option<u64>,
}

/// What to do with a part that has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartVerdict {
    /// The first part of a snapshot. Parts of any other snapshot are void.
    First,
    Next,
    /// Not the next part: dropped, and requested again if needed.
    Unwanted,
}

impl Download {
    pub fn new(now: Time, source: ReplicaId, part_bytes: u32) -> Download {
        Download {
            source,
            part_bytes,
            round_trip_ns: 0,
            answers: RecentAnswers::NONE,
            snapshot: None,
            received: 0,
            asked: 0,
            retry_at: now,
            silence: Silence::since(now),
            transfer: TransferTime::default(),
            paused: false,
            has_other: false,
            optional_patience_ns: None,
        }
    }

    pub fn source(&self) -> ReplicaId {
        self.source
    }

    /// The slot of the snapshot, once known.
    pub fn slot(&self) -> Option<Slot> {
        self.snapshot.map(|snapshot| snapshot.slot)
    }

    /// Whether every byte has arrived. Only the disk is busy from then on.
    pub fn is_complete(&self) -> bool {
        self.snapshot
            .is_some_and(|snapshot| self.received == snapshot.bytes)
    }

    /// How long the source has been silent while a part was expected.
    pub fn silent_ns(&self, now: Time) -> u64 {
        self.silence.ns(now)
    }

    /// This replica has not run for so long.
    pub fn on_pause(&mut self, gap_ns: u64) {
        self.silence.excuse(gap_ns);
    }

    /// A peer has sent slots that were requested earlier. Parts from the same peer wait behind those.
    pub fn note_slots(&mut self, now: Time, from: ReplicaId) {
        if from == self.source {
            self.silence = Silence::since(now);
        }
    }

    /// Whether the source seems to have lost the snapshot, and has another one that is no newer.
    pub fn is_lost_by_source(&self) -> bool {
        self.has_other
    }

    /// Pauses requests while the disk is busy. Returns whether they resume now.
    pub fn pace(&mut self, now: Time, has_room: bool) -> bool {
        let resumes = self.paused && has_room;
        if self.paused {
            // The silence cannot be blamed on the source, because this replica paused.
            self.silence = Silence::since(now);
        }
        self.paused = !has_room;
        resumes
    }

    /// Handles a part. Parts must arrive in order, and only a snapshot above `newer_than`, which this replica holds
    /// anyway, is of use.
    pub fn take(&mut self, now: Time, part: &SnapshotPart, newer_than: Slot) -> PartVerdict {
        let length = part.bytes.len() as u64;
        let snapshot = part.snapshot;
        let end = part.offset.saturating_add(length);
        let whole = length == u64::from(self.part_bytes) || end == snapshot.bytes;
        if self.is_complete() || length == 0 || !whole || end > snapshot.bytes {
            return PartVerdict::Unwanted;
        }
        if self.snapshot != Some(snapshot) {
            // The source has a newer snapshot by now, and may no longer have the old one.
            let newer = self
                .snapshot
                .is_none_or(|known| known.slot < snapshot.slot && self.asked > self.received);
            if !newer || part.offset != 0 || snapshot.slot <= newer_than {
                self.has_other |= part.offset == 0;
                return PartVerdict::Unwanted;
            }
            self.has_other = false;
            self.snapshot = Some(snapshot);
            self.received = length;
            self.asked = length;
            self.note_progress(now, part);
            return PartVerdict::First;
        }
        if part.offset < self.received {
            // The next one waits behind this copy. To request it again as well would make more copies.
            self.note_progress(now, part);
        }
        // Parts that were never requested could arrive faster than the disk can write them.
        if part.offset != self.received || part.offset >= self.asked {
            return PartVerdict::Unwanted;
        }
        self.has_other = false;
        self.received = end;
        self.asked = self.asked.max(end);
        self.answers.note(now, self.round_trip_ns);
        self.note_progress(now, part);
        PartVerdict::Next
    }

    fn note_progress(&mut self, now: Time, part: &SnapshotPart) {
        self.transfer.note(self.silent_ns(now), part.bytes.len());
        self.silence = Silence::since(now);
    }

    /// After how long a request is repeated. Once all parts have arrived, it brings none, and only keeps the source from trimming.
    pub fn retry_ns(&self, config: &Config) -> u64 {
        match (self.is_complete(), self.optional_patience_ns) {
            (true, _) => config.timers.retransmit_ns,
            // It is given up then.
            (false, Some(patience_ns)) => patience_ns,
            (false, None) => {
                let cold_ns = COLD_ROUND_TRIPS * self.round_trip_ns;
                (config.timers.retransmit_ns + self.part_ns(&config.limits)).max(cold_ns)
            }
        }
    }

    /// How long a part may take: on a slow link, at the rate to which its source keeps, or going by the last ones.
    pub fn part_ns(&self, limits: &Limits) -> u64 {
        let bytes = limits.snapshot_part_bytes;
        let at_rate_ns = u64::from(bytes) * 1_000_000_000 / limits.snapshot_bytes_per_s;
        let assumed_ns = slow_transfer_ns(bytes as usize).max(at_rate_ns);
        assumed_ns.max(self.transfer.patience_ns())
    }

    /// The next requests. After `retry_ns` without a part, they start again from where the download stopped. While the
    /// disk writes the last parts, a request every `retry_ns` tells the source that the following slots are still
    /// needed.
    pub fn ask(&mut self, now: Time, retry_ns: u64, limits: &Limits) -> Option<FetchSnapshot> {
        if self.is_complete() {
            let due = now >= self.retry_at;
            self.retry_at = if due {
                now.plus(retry_ns)
            } else {
                self.retry_at
            };
            return due.then_some(FetchSnapshot {
                snapshot: self.snapshot,
                offset: self.received,
                bytes: self.part_bytes,
            });
        }
        if self.paused {
            return None;
        }
        if now >= self.retry_at && self.silent_ns(now) >= retry_ns {
            self.asked = self.received;
        }
        let (snapshot, limit, end) = match self.snapshot {
            None => (None, 1, 1),
            Some(snapshot) => {
                let part_bytes = u64::from(self.part_bytes);
                let parts_max = parts_ahead(limits, self.round_trip_ns);
                let parts =
                    (self.answers.window(now) as u64).clamp(SNAPSHOT_PARTS_AHEAD, parts_max);
                let limit = self.received + parts * part_bytes;
                (Some(snapshot), limit, snapshot.bytes)
            }
        };
        if self.asked >= limit.min(end) {
            return None;
        }
        let offset = self.asked;
        self.asked += u64::from(self.part_bytes);
        self.retry_at = now.plus(retry_ns);
        Some(FetchSnapshot {
            snapshot,
            offset,
            bytes: self.part_bytes,
        })
    }

    /// Requests or parts may be lost, so [`Download::ask`] continues from the last part that has arrived.
    pub fn rewind(&mut self) {
        self.asked = self.received;
    }

    /// When [`Download::ask`] is next due if nothing arrives.
    pub fn deadline(&self, retry_ns: u64) -> Time {
        if self.is_complete() {
            self.retry_at
        } else {
            self.retry_at.max(self.silence.began_at().plus(retry_ns))
        }
    }
}

/// How many parts to request ahead: what the source may send within a round trip, as far as one lane carries that.
pub fn parts_ahead(limits: &Limits, round_trip_ns: u64) -> u64 {
    let bytes = limits.snapshot_bytes_per_s.saturating_mul(round_trip_ns) / 1_000_000_000;
    let bytes = bytes.min(AHEAD_BYTES_MAX);
    let parts = bytes.div_ceil(limits.snapshot_part_bytes.into());
    parts.clamp(SNAPSHOT_PARTS_AHEAD, SNAPSHOT_PARTS_AHEAD_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETRY_NS: u64 = 100;
    const PART: u64 = 10;

    fn info(slot: u64, bytes: u64) -> SnapshotInfo {
        SnapshotInfo {
            slot: Slot(slot),
            bytes,
            checksum: slot,
        }
    }

    fn part(snapshot: SnapshotInfo, offset: u64, length: u64) -> SnapshotPart {
        SnapshotPart {
            snapshot,
            offset,
            bytes: vec![0; length as usize].into(),
        }
    }

    fn asked(download: &mut Download, now: u64) -> Vec<u64> {
        std::iter::from_fn(|| download.ask(Time(now), RETRY_NS, &Limits::default()))
            .map(|fetch| fetch.offset)
            .collect()
    }

    fn begun(snapshot: SnapshotInfo) -> Download {
        let mut download = Download::new(Time(0), ReplicaId(2), PART as u32);
        assert_eq!(asked(&mut download, 0), [0]);
        let taken = download.take(Time(1), &part(snapshot, 0, PART), Slot(3));
        assert_eq!(taken, PartVerdict::First);
        download
    }

    #[test]
    fn a_few_parts_are_asked_for_ahead_and_lost_ones_again() {
        let snapshot = info(9, 75);
        let mut download = begun(snapshot);
        assert_eq!(asked(&mut download, 1), [10, 20, 30, 40]);
        assert_eq!(asked(&mut download, 2), [0; 0]);
        assert_eq!(
            download.take(Time(5), &part(snapshot, 20, PART), Slot(3)),
            PartVerdict::Unwanted
        );
        assert_eq!(
            download.take(Time(5), &part(snapshot, 10, PART), Slot(3)),
            PartVerdict::Next
        );
        assert_eq!(asked(&mut download, 5), [50]);
        let again = download.deadline(RETRY_NS);
        assert_eq!(again, Time(105));
        // Only after a pause, and only for what is missing.
        assert_eq!(asked(&mut download, 104), [0; 0]);
        assert_eq!(asked(&mut download, 105), [20, 30, 40, 50]);
        for offset in (20..70).step_by(10) {
            let next = part(snapshot, offset, PART);
            assert_eq!(download.take(Time(110), &next, Slot(3)), PartVerdict::Next);
            asked(&mut download, 110);
        }
        assert!(!download.is_complete());
        let last = part(snapshot, 70, 5);
        assert_eq!(download.take(Time(111), &last, Slot(3)), PartVerdict::Next);
        assert!(download.is_complete());
        // From time to time, the source is told that the following slots are still needed.
        assert_eq!(download.ask(Time(150), RETRY_NS, &Limits::default()), None);
        let sign = download.ask(Time(210), RETRY_NS, &Limits::default());
        assert_eq!(sign.map(|fetch| fetch.offset), Some(75));
    }

    #[test]
    fn a_newer_snapshot_starts_over_and_an_older_or_odd_one_does_not() {
        let mut download = begun(info(9, 75));
        assert_eq!(asked(&mut download, 1), [10, 20, 30, 40]);
        for odd in [
            part(info(8, 75), 0, PART),
            part(info(9, 74), 0, PART),
            part(info(11, 75), 10, PART),
            part(info(11, 75), 0, 7),
            part(info(11, 75), 0, 0),
            part(info(11, 5), 0, PART),
        ] {
            assert_eq!(
                download.take(Time(2), &odd, Slot(3)),
                PartVerdict::Unwanted,
                "{odd:?}"
            );
        }
        let newer = part(info(11, 75), 0, PART);
        assert_eq!(
            download.take(Time(2), &newer, Slot(11)),
            PartVerdict::Unwanted
        );
        assert_eq!(download.take(Time(2), &newer, Slot(10)), PartVerdict::First);
        assert_eq!(download.slot(), Some(Slot(11)));
        assert_eq!(asked(&mut download, 2), [10, 20, 30, 40]);
    }

    #[test]
    fn what_nobody_asked_for_is_unwanted_however_well_it_fits() {
        let snapshot = info(9, 75);
        let mut download = begun(snapshot);
        download.pace(Time(2), false);
        let next = part(snapshot, 10, PART);
        let newer = part(info(11, 75), 0, PART);
        for unasked in [&next, &newer] {
            let taken = download.take(Time(2), unasked, Slot(3));
            assert_eq!(taken, PartVerdict::Unwanted);
        }
        assert!(download.pace(Time(3), true));
        assert_eq!(asked(&mut download, 3), [10, 20, 30, 40]);
        assert_eq!(download.take(Time(4), &next, Slot(3)), PartVerdict::Next);
    }

    #[test]
    fn nothing_is_asked_for_while_the_disk_cannot_follow() {
        let snapshot = info(9, 75);
        let mut download = begun(snapshot);
        assert!(!download.pace(Time(2), false));
        assert_eq!(asked(&mut download, 2), [0; 0]);
        assert!(download.pace(Time(900), true));
        assert!(download.silent_ns(Time(950)) < RETRY_NS);
        assert_eq!(asked(&mut download, 950), [10, 20, 30, 40]);
    }
}
