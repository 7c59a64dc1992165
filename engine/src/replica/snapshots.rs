//! Snapshots of a replica: when one is due, how far the WAL may be trimmed, and sending them to and receiving them
//! from peers.

use crate::config::SNAPSHOT_PARTS_AHEAD;
use crate::ids::{ReplicaId, Slot, Time};
use crate::members::Members;
use crate::message::{FetchSnapshot, Message, Record, SnapshotInfo, SnapshotPart};
use crate::metrics::{self, Report};
use crate::output::{Incoming, Output};
use crate::paxos::download::{Download, PartVerdict};
use crate::paxos::offers::{Lag, OfferVerdict};
use crate::paxos::optional_downloads::OfferAnswer;
use crate::paxos::repair::Repair;

use super::{Replica, Role};

impl Replica {
    /// Whether a snapshot is due.
    pub(super) fn snapshot_due(&self) -> bool {
        self.download.is_none()
            && self
                .retention
                .due(self.persist.appended_bytes(), self.slots.commit_index())
    }

    /// Whether a peer or the operator waits for a snapshot, or the log may: on a full disk, that gets its room from one.
    pub(crate) fn awaits_snapshot(&self, now: Time) -> bool {
        self.retention.is_awaited() || self.persist.stalled(now, self.config.timers.heartbeat_ns)
    }

    /// The bytes of all records since the start, by which snapshots are due.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.persist.appended_bytes()
    }

    /// The membership according to what has been applied, to be stored in a snapshot.
    pub fn members(&self) -> &Members {
        self.slots.members()
    }

    /// The newest complete snapshot, or one of slot 0 if there is none.
    pub fn newest_snapshot(&self) -> SnapshotInfo {
        self.retention.newest()
    }

    /// The slot of the last snapshot installed from a peer, or zero if there was none.
    pub fn installed(&self) -> Slot {
        self.retention.installed_slot()
    }

    pub(super) fn on_snapshot_begun(&mut self) {
        let appended = self.persist.appended_bytes();
        self.retention.begun(&self.config.limits, appended);
    }

    pub(super) fn on_snapshot_durable(&mut self, snapshot: SnapshotInfo, out: &mut Output) {
        self.retention.taken(snapshot, &self.config.limits);
        out.snapshots_from = Some(self.retention.drop_old());
    }

    pub(super) fn on_snapshot_failed(&mut self) {
        let appended = self.persist.appended_bytes();
        self.retention.failed(&self.config.limits, appended);
    }

    /// Trims the WAL as far as durable snapshots and peers that are receiving one allow. The new floor is recorded
    /// durably before anything is freed.
    pub(super) fn retain(&mut self, now: Time, out: &mut Output) {
        if let Some(floor) = self.retention.trimmed(self.persist.durable()) {
            out.trim = Some(floor);
        }
        if self.retention.is_trimming() {
            return;
        }
        let appended = self.persist.appended_bytes();
        let (config, round_trips) = (&self.config, &self.election.round_trips);
        let floor = self.retention.floor(now, config, round_trips, appended);
        if floor > self.retention.recorded_floor() {
            self.raise_floor(now, floor, out);
        }
    }

    fn raise_floor(&mut self, now: Time, floor: Slot, out: &mut Output) {
        let lsn = self.persist.append(now, Record::Trimmed { floor }, out);
        self.acceptor.trim(floor);
        self.retention.trimming(lsn, floor);
    }

    /// For a start from a snapshot that is ahead of the WAL, before any other record is written. If that snapshot is
    /// lost later, the values that the WAL holds for the slots it covers must not be mistaken for the chosen ones, nor
    /// for everything that this replica acknowledged.
    ///
    /// This happens after a crash between the snapshot and the record of its floor. Without that record, a later start
    /// from an older snapshot would find records whose commit index is higher, and would take the newest earlier
    /// record of each slot for the chosen value. That may be a value of a deposed leader that was never chosen.
    pub(crate) fn started_ahead(&mut self, now: Time, covers: Slot, out: &mut Output) {
        self.raise_floor(now, covers.next(), out);
    }

    pub(super) fn on_fetch_snapshot(
        &mut self,
        now: Time,
        from: ReplicaId,
        fetch: &FetchSnapshot,
        out: &mut Output,
    ) {
        let stands_for_floor = self.acceptor.trim_floor().previous();
        if self.retention.newest().slot < stands_for_floor {
            // Slots below the floor no longer exist here, so neither this peer nor any other can get them.
            self.retention.want(stands_for_floor);
        }
        let snapshot = fetch.snapshot.unwrap_or(self.retention.newest());
        self.offers.note_part(now, from, snapshot.slot);
        let appended = self.persist.appended_bytes();
        out.parts
            .extend(self.retention.serve(now, from, fetch, appended));
    }

    /// A peer requested slots from `from` on, which are read from the WAL. A snapshot may be the shorter way for it.
    pub(super) fn offer_if_far_behind(
        &mut self,
        now: Time,
        peer: ReplicaId,
        from: Slot,
        out: &mut Output,
    ) {
        let (through, appended) = (self.slots.commit_index(), self.persist.appended_bytes());
        let lag = Lag {
            peer,
            from,
            through,
            bytes: self.retention.bytes_from(from, through, appended),
        };
        let newest = self.retention.newest();
        match self.offers.judge(now, lag, newest, &self.config) {
            OfferVerdict::Nothing => {}
            OfferVerdict::AfterSnapshot => self.retention.want(through),
            OfferVerdict::Now => {
                self.counters.snapshots_preferred += 1;
                self.offer_snapshot(now, peer, from, out);
            }
        }
    }

    /// A peer requested slots from `from` on that are trimmed, unreadable or too many. It gets the beginning of the newest
    /// snapshot.
    pub(super) fn offer_snapshot(
        &mut self,
        now: Time,
        to: ReplicaId,
        from: Slot,
        out: &mut Output,
    ) {
        if self.retention.newest().slot < from {
            // No snapshot covers it yet. The peer will ask again, and there may be no other replica to help it.
            if from <= self.slots.commit_index() {
                self.retention.want(from);
                out.snapshot_due = self.snapshot_due();
            }
            return;
        }
        let fetch = FetchSnapshot {
            snapshot: None,
            offset: 0,
            bytes: self.config.limits.snapshot_part_bytes,
        };
        self.counters.snapshots_offered += 1;
        self.on_fetch_snapshot(now, to, &fetch, out);
    }

    /// Whether a snapshot is being downloaded and the source shows signs of life.
    pub(super) fn is_downloading(&self, now: Time) -> bool {
        let round_trips = &self.election.round_trips;
        self.download.as_ref().is_some_and(|download| {
            let silence_ns = round_trips.timeout_ns(download.source(), &self.config);
            download.is_complete() || download.silent_ns(now) < silence_ns
        })
    }

    pub(super) fn begin_download(&mut self, now: Time, source: ReplicaId, out: &mut Output) {
        self.counters.downloads_begun += 1;
        self.download = Some(Download::new(
            now,
            source,
            self.config.limits.snapshot_part_bytes,
        ));
        self.continue_download(now, out);
    }

    /// Requests the next parts, and repeats requests for lost ones. If the source has gone silent, another peer is
    /// asked.
    pub(super) fn continue_download(&mut self, now: Time, out: &mut Output) {
        let (commit_index, is_member) = (self.slots.commit_index(), self.is_member());
        let Some(download) = &mut self.download else {
            return;
        };
        if download.slot().unwrap_or(self.learner.known()) <= commit_index {
            return self.end_download(out);
        }
        if let Some(patience_ns) = download.optional_patience_ns
            && !download.is_complete()
            && (download.silent_ns(now) >= patience_ns || self.election.is_gone(download.source()))
        {
            self.optional_downloads.note_given_up(now, commit_index);
            self.counters.downloads_failed += 1;
            self.fetches.pause(download.source(), now);
            self.end_download(out);
            return self.catch_up(now, 0, out);
        }
        let (source, round_trips) = (download.source(), &self.election.round_trips);
        // Heartbeats don't say which replicas without a vote their sender hears.
        let may_answer = match is_member {
            true => self.election.is_heard_by(now, &self.config, source),
            false => self.election.heard_from(now, &self.config).contains(source),
        };
        download.round_trip_ns = round_trips.ns(source);
        // Another source begins again, so one that is alive gets as long as several parts may take.
        let mut patience_ns = round_trips.timeout_ns(source, &self.config);
        if self.election.has_departed(now, source, &self.config) {
            patience_ns = round_trips.silence_ns(source, &self.config);
        } else if may_answer {
            patience_ns += round_trips.cold_ns(source)
                + SNAPSHOT_PARTS_AHEAD * download.part_ns(&self.config.limits);
        }
        if !download.is_complete() && download.silent_ns(now) >= patience_ns {
            let except = Some(source);
            let other = self
                .election
                .best_source(now, &self.config, commit_index, Slot::ZERO, except)
                .or_else(|| {
                    self.election
                        .snapshot_source(now, &self.config, commit_index, except)
                });
            if other.is_some() || download.is_lost_by_source() {
                self.fetches.pause(download.source(), now);
                self.end_download(out);
                return self.fetch_if_behind(now, 0, Slot(u64::MAX), out);
            }
        }
        let retry_ns = download.retry_ns(&self.config);
        while let Some(fetch) = download.ask(now, retry_ns, &self.config.limits) {
            self.counters.snapshot_parts_asked += 1;
            out.send(source, Message::FetchSnapshot(fetch));
        }
    }

    /// Whether a snapshot is being downloaded from a peer.
    pub fn fetches_snapshot(&self) -> bool {
        self.download.is_some()
    }

    pub(super) fn pace_download(&mut self, now: Time, has_room: bool, out: &mut Output) {
        if let Some(download) = &mut self.download
            && download.pace(now, has_room)
        {
            self.continue_download(now, out);
        }
    }

    pub(super) fn end_download(&mut self, out: &mut Output) {
        if self.download.take().is_some() {
            out.incoming.push(Incoming::Abandon);
        }
    }

    pub(super) fn catch_up_deadline(&self) -> Option<Time> {
        match &self.download {
            Some(download) => Some(download.deadline(download.retry_ns(&self.config))),
            // The end of that read continues the repair.
            None if self.repair.as_ref().is_some_and(Repair::is_reading) => None,
            None => {
                let impatient_at = self.learner.impatient_at(self.config.timers.retransmit_ns);
                impatient_at.map(|at| at.max(self.fetches.deadline()))
            }
        }
    }

    pub(super) fn on_snapshot_part(
        &mut self,
        now: Time,
        from: ReplicaId,
        part: SnapshotPart,
        out: &mut Output,
    ) {
        let commit_index = self.slots.commit_index();
        let leads = self.leads();
        let offered = self.download.is_none() && part.offset == 0;
        if offered && self.may_install(part.snapshot.slot) {
            self.take_offer(now, from);
        }
        let Some(download) = &mut self.download else {
            return;
        };
        if leads || download.source() != from {
            self.counters.snapshot_parts_unwanted += 1;
            return;
        }
        match download.take(now, &part, commit_index) {
            PartVerdict::Unwanted => self.counters.snapshot_parts_unwanted += 1,
            PartVerdict::First => {
                out.incoming.push(Incoming::Begin(part.snapshot));
                self.take_part(now, part, out);
            }
            PartVerdict::Next => self.take_part(now, part, out),
        }
    }

    fn take_offer(&mut self, now: Time, from: ReplicaId) {
        let (config, held) = (&self.config, self.slots.commit_index());
        let log = self.election.best_source(now, config, held, held, None);
        let answer = log.map_or(OfferAnswer::Need, |_| {
            self.optional_downloads.answer(now, held, config)
        });
        let mut download = Download::new(now, from, config.limits.snapshot_part_bytes);
        let cold_ns = self.election.round_trips.cold_ns(from);
        download.optional_patience_ns = match answer {
            OfferAnswer::Try => Some(self.fetches.patience_ns(now, config).max(cold_ns)),
            OfferAnswer::Need => None,
            OfferAnswer::Decline => return,
        };
        self.counters.downloads_begun += 1;
        self.download = Some(download);
    }

    fn take_part(&mut self, now: Time, part: SnapshotPart, out: &mut Output) {
        let commit_index = self.slots.commit_index();
        self.learner.progressed(now, commit_index);
        out.incoming.push(Incoming::Part(part.bytes));
        let complete = self.download.as_ref().is_some_and(Download::is_complete);
        if complete {
            out.incoming.push(Incoming::Complete);
        }
        self.continue_download(now, out);
    }

    /// The next attempt follows after a pause, unless a log has the slots.
    pub(super) fn on_download_failed(&mut self, now: Time, out: &mut Output) {
        if let Some(download) = self.download.take() {
            self.counters.downloads_failed += 1;
            let mut pause_ns = self.config.timers.election_timeout_ns;
            if download.optional_patience_ns.is_some() {
                self.optional_downloads
                    .note_given_up(now, self.slots.commit_index());
                pause_ns = 0;
            }
            self.fetches.pause(download.source(), now.plus(pause_ns));
            out.snapshot_due = self.snapshot_due();
        }
    }

    /// Whether a snapshot at `slot` would advance this replica. A leader already holds everything, and another replica
    /// may have caught up in the meantime.
    pub fn may_install(&self, slot: Slot) -> bool {
        !self.leads() && slot > self.slots.commit_index()
    }

    /// A snapshot from a peer is durable and has become this replica's state. The slots it covers are acknowledged
    /// only when the floor has been recorded, and therefore only when the snapshot is durable (ClickHouse/NuRaft#121
    /// acknowledged first).
    pub(super) fn on_installed(
        &mut self,
        now: Time,
        snapshot: SnapshotInfo,
        members: Members,
        out: &mut Output,
    ) {
        let slot = snapshot.slot;
        assert!(
            self.may_install(slot),
            "a snapshot of {slot} is installed at {}",
            self.slots.commit_index()
        );
        self.download = None;
        self.fetches.note_snapshot();
        self.slots.install(slot, members);
        self.follow_voters(now);
        let appended = self.persist.appended_bytes();
        self.retention
            .installed(snapshot, &self.config.limits, appended);
        self.raise_floor(now, slot.next(), out);
        self.acceptor.caught_up(slot, self.persist.appended());
        self.caught_up(now, out);
        if matches!(self.role, Role::Candidate(_)) {
            self.continue_phase1(now, out);
        }
    }

    pub(super) fn report_snapshots(&self, report: &mut Report<'_>) {
        let (own, kept) = (&self.counters, &self.retention.counters);
        report(metrics::SNAPSHOT_SLOT, self.retention.newest().slot.0);
        report(metrics::SNAPSHOT_BYTES, self.retention.newest().bytes);
        report(metrics::SNAPSHOTS_TAKEN, kept.snapshots_taken);
        report(metrics::SNAPSHOTS_FAILED, kept.snapshots_failed);
        report(metrics::SNAPSHOTS_INSTALLED, kept.snapshots_installed);
        report(metrics::PINS_EXPIRED, kept.pins_expired);
        report(metrics::SNAPSHOTS_OFFERED, own.snapshots_offered);
        report(metrics::SNAPSHOTS_PREFERRED, own.snapshots_preferred);
        report(metrics::DOWNLOADS_BEGUN, own.downloads_begun);
        report(metrics::DOWNLOADS_FAILED, own.downloads_failed);
        report(metrics::SNAPSHOT_PARTS_ASKED, own.snapshot_parts_asked);
        report(
            metrics::SNAPSHOT_PARTS_UNWANTED,
            own.snapshot_parts_unwanted,
        );
    }
}
