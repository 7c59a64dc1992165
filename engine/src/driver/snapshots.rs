//! Snapshots in the event loop: writing the next step of one, sending parts to peers, and replacing this replica's
//! state with a peer's.

use crate::ids::{Slot, Time};
use crate::message::{Message, SnapshotInfo, SnapshotPart};
use crate::metrics::{self, Report};
use crate::output::{Incoming, PartForPeer};
use crate::replica::Input;
use crate::seams::{Network, Origin, SnapshotEvent, SnapshotStore, StateMachine, Wal};
use crate::snapshot::{
    Progress, RestoreError, RestoredState, SnapshotPace, SnapshotReader, SnapshotServer,
    SnapshotWriter, WriteProgress, kept_bytes,
};
use crate::state::State;
use crate::wire::peer;

use super::Driver;

/// A snapshot is no longer paced once this fraction of what may be kept for it is waiting. That is well before it becomes urgent.
const UNPACED_KEPT_PART: usize = 16;
/// How often to poll the store while it has something to finish.
const POLL_NS: u64 = 2_000_000;

pub(super) struct Snapshots<S, M> {
    pub(super) store: S,
    task: StoreTask<M>,
    serving: SnapshotServer,
    /// Of the snapshot that is being taken.
    pace: SnapshotPace,
    /// When to poll the store again if nothing else happens.
    wake_at: Option<Time>,
    /// Frees a state that is no longer needed.
    dispose: fn(State<M>),
    /// What was wrong with the last snapshot of a peer, until somebody has asked.
    refusal: Option<RestoreError>,
    counters: Counters,
}

/// The snapshot that the store is writing.
enum StoreTask<M> {
    Idle,
    Write(Box<SnapshotWriter>),
    /// Every byte has been passed to the store.
    Written(Slot),
    Receive(SnapshotInfo, Box<SnapshotReader<M>>),
    /// Every byte has arrived, is intact and was passed to the store.
    Received(SnapshotInfo, Box<RestoredState<M>>),
}

#[derive(Clone, Debug, Default)]
struct Counters {
    parts_sent: u64,
    parts_dropped: u64,
    parts_postponed: u64,
    over_limit: u64,
    unreadable: u64,
}

impl<S, M: StateMachine> Snapshots<S, M> {
    pub(super) fn new(store: S) -> Snapshots<S, M> {
        Snapshots {
            store,
            task: StoreTask::Idle,
            serving: SnapshotServer::default(),
            pace: SnapshotPace::default(),
            wake_at: None,
            dispose: drop,
            refusal: None,
            counters: Counters::default(),
        }
    }

    pub(super) fn wake_at(&self) -> Option<Time> {
        self.wake_at
    }

    /// Returns the store. Peers and clients wait for the farewell, so no state is freed here.
    pub(super) fn end(mut self, state: State<M>) -> S {
        self.end_task();
        (self.dispose)(state);
        self.store
    }

    fn end_task(&mut self) {
        match std::mem::replace(&mut self.task, StoreTask::Idle) {
            StoreTask::Receive(_, reader) => (self.dispose)(reader.abandon()),
            StoreTask::Received(_, restored) => (self.dispose)(restored.state),
            StoreTask::Idle | StoreTask::Write(_) | StoreTask::Written(_) => {}
        }
    }

    fn is_writing(&self) -> bool {
        matches!(self.task, StoreTask::Write(_) | StoreTask::Written(_))
    }

    fn is_receiving(&self) -> bool {
        matches!(self.task, StoreTask::Receive(..) | StoreTask::Received(..))
    }
}

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// From now on, `dispose` gets each state that a snapshot has replaced, what an abandoned download has built, and the last state. Otherwise
    /// they are dropped within the turn, which takes long if they are large.
    pub fn dispose_of_states_with(&mut self, dispose: fn(State<M>)) {
        self.snapshots.dispose = dispose;
    }

    /// How many snapshots were abandoned because commands overwrote too much. The log is not trimmed while that goes on.
    pub fn snapshots_over_limit(&self) -> u64 {
        self.snapshots.counters.over_limit
    }

    /// Why the snapshot of a peer could not be used, if that has happened since the last call. The download is then repeated.
    pub fn take_snapshot_refusal(&mut self) -> Option<RestoreError> {
        self.snapshots.refusal.take()
    }

    /// Runs first in a turn, to handle what the store has finished. A state received from a peer replaces this
    /// replica's own here, between two turns.
    pub(super) fn take_from_store(&mut self, now: Time) {
        while let Some(event) = self.snapshots.store.poll() {
            match event {
                SnapshotEvent::Durable(snapshot) => self.snapshot_durable(now, snapshot),
                SnapshotEvent::Failed { slot, .. } => self.snapshot_failed(now, slot),
                SnapshotEvent::Read {
                    slot,
                    offset,
                    bytes,
                } => {
                    if let Some(part) = self.snapshots.serving.read(slot, offset) {
                        self.send_part(part, bytes);
                    }
                }
                SnapshotEvent::Unreadable { slot, .. } => {
                    self.snapshots.counters.unreadable += 1;
                    self.snapshots.serving.forget(slot);
                    self.step(now, Input::SnapshotUnreadable(slot));
                }
            }
        }
        if self.replica.fetches_snapshot() {
            let backlog_max = self.replica.config().limits.snapshot_backlog_bytes_max;
            let has_room = self.snapshots.store.backlog() < backlog_max;
            self.step(now, Input::StoreHasRoom(has_room));
        }
    }

    fn step(&mut self, now: Time, input: Input) {
        self.replica.step(now, input, &mut self.out);
    }

    fn snapshot_durable(&mut self, now: Time, snapshot: SnapshotInfo) {
        match std::mem::replace(&mut self.snapshots.task, StoreTask::Idle) {
            StoreTask::Written(slot) if slot == snapshot.slot => {
                self.step(now, Input::SnapshotDurable(snapshot));
            }
            StoreTask::Received(expected, restored) if expected == snapshot => {
                self.install(now, snapshot, *restored);
            }
            other => self.snapshots.task = other,
        }
    }

    fn install(&mut self, now: Time, snapshot: SnapshotInfo, restored: RestoredState<M>) {
        if !self.replica.may_install(snapshot.slot) {
            (self.snapshots.dispose)(restored.state);
            return self.step(now, Input::DownloadFailed);
        }
        let RestoredState { state, members, .. } = restored;
        let counters = std::mem::take(&mut self.state.sessions.counters);
        let values_malformed = self.state.values_malformed;
        let scratch = std::mem::take(&mut self.state.scratch);
        (self.snapshots.dispose)(std::mem::replace(&mut self.state, state));
        self.comparison.replaced();
        self.state.scratch = scratch;
        self.state.sessions.counters = counters;
        self.state.values_malformed = values_malformed;
        let members = Box::new(members);
        self.step(now, Input::SnapshotInstalled { snapshot, members });
    }

    fn snapshot_failed(&mut self, now: Time, slot: Slot) {
        let failed = match &self.snapshots.task {
            StoreTask::Idle => return,
            StoreTask::Write(writer) => writer.slot(),
            StoreTask::Written(slot) => *slot,
            StoreTask::Receive(snapshot, _) | StoreTask::Received(snapshot, _) => snapshot.slot,
        };
        if failed != slot {
            return;
        }
        if self.snapshots.is_writing() {
            self.stop_writing();
            self.step(now, Input::SnapshotFailed);
        } else {
            self.snapshots.end_task();
            self.step(now, Input::DownloadFailed);
        }
    }

    fn stop_writing(&mut self) {
        self.snapshots.end_task();
        self.state.sessions.end_snapshot();
        self.state.machine.end_snapshot();
    }

    /// Runs after everything chosen has been applied.
    pub(super) fn run_snapshots(&mut self, now: Time) {
        if let Some(floor) = self.out.trim.take() {
            self.wal.trim(floor);
            self.snapshots.store.drop_below(floor.previous());
        }
        if let Some(from) = self.out.snapshots_from.take() {
            self.snapshots.store.drop_below(from);
        }
        let mut incoming = std::mem::take(&mut self.out.incoming);
        for incoming in incoming.drain(..) {
            self.receive(now, incoming);
        }
        self.out.incoming = incoming;
        // A refused part ends the download of the replica, which may have turned to a newer snapshot within the same turn.
        if !self.replica.fetches_snapshot() {
            self.receive(now, Incoming::Abandon);
        }
        for part in self.out.parts.drain(..) {
            if !self.snapshots.serving.ask(part) {
                self.snapshots.counters.parts_dropped += 1;
            }
        }
        self.serve(now);
        self.take_snapshot(now);
        self.snapshots.wake_at = match &self.snapshots.task {
            StoreTask::Write(writer) => Some(self.snapshot_step_at(now, writer)),
            StoreTask::Written(_) | StoreTask::Receive(..) | StoreTask::Received(..) => {
                Some(now.plus(POLL_NS))
            }
            StoreTask::Idle if self.snapshots.serving.is_idle() => None,
            StoreTask::Idle => Some(now.plus(POLL_NS)),
        };
    }

    fn take_snapshot(&mut self, now: Time) {
        if matches!(self.snapshots.task, StoreTask::Idle) && self.out.snapshot_due {
            self.step(now, Input::SnapshotBegun);
            let snapshots = &mut self.snapshots;
            let members = self.replica.members();
            let writer = SnapshotWriter::begin(
                &mut self.state,
                members,
                self.replica.appended(),
                &mut snapshots.store,
            );
            snapshots.task = StoreTask::Write(Box::new(writer));
            snapshots.pace = SnapshotPace::new(self.replica.appended_bytes());
        }
        if let StoreTask::Write(writer) = &self.snapshots.task
            && now >= self.snapshot_step_at(now, writer)
        {
            self.continue_snapshot(now);
        }
    }

    fn snapshot_step_at(&self, now: Time, writer: &SnapshotWriter) -> Time {
        let kept_bytes_max = self.replica.config().limits.snapshot_kept_bytes_max;
        let keeps_much = kept_bytes(&self.state) > kept_bytes_max / UNPACED_KEPT_PART;
        self.snapshots.pace.step_at(Progress {
            snapshot_bytes: writer.bytes(),
            appended_bytes: self.replica.appended_bytes(),
            is_awaited: keeps_much || self.replica.awaits_snapshot(now),
        })
    }

    fn continue_snapshot(&mut self, now: Time) {
        let snapshots = &mut self.snapshots;
        let StoreTask::Write(writer) = &mut snapshots.task else {
            return;
        };
        snapshots.pace.note_step(now);
        let limits = &self.replica.config().limits;
        let durable = self.replica.durable();
        match writer.step(
            &mut self.state,
            &mut snapshots.store,
            limits.snapshot_step_bytes,
            limits,
            durable,
        ) {
            WriteProgress::More => {}
            WriteProgress::Written => snapshots.task = StoreTask::Written(writer.slot()),
            WriteProgress::OverLimit => {
                snapshots.counters.over_limit += 1;
                snapshots.store.abandon();
                self.stop_writing();
                self.step(now, Input::SnapshotFailed);
            }
        }
    }

    fn receive(&mut self, now: Time, incoming: Incoming) {
        match incoming {
            Incoming::Begin(snapshot) => {
                if self.snapshots.is_writing() {
                    self.step(now, Input::SnapshotFailed);
                }
                self.snapshots.store.abandon();
                self.stop_writing();
                let reader = SnapshotReader::new(self.state.machine.empty());
                self.snapshots.task = StoreTask::Receive(snapshot, Box::new(reader));
                self.snapshots.store.begin(snapshot.slot);
                // This replica writes no log meanwhile, and its peers have to keep theirs.
                self.snapshots.store.set_urgent(true);
            }
            Incoming::Part(bytes) => {
                let StoreTask::Receive(_, reader) = &mut self.snapshots.task else {
                    return;
                };
                if let Err(why) = reader.take(&bytes) {
                    return self.refuse_download(now, why);
                }
                self.snapshots.store.append(bytes);
            }
            Incoming::Complete => self.received(now),
            Incoming::Abandon => {
                if self.snapshots.is_receiving() {
                    self.snapshots.store.abandon();
                    self.snapshots.end_task();
                }
            }
        }
    }

    fn received(&mut self, now: Time) {
        let writing = std::mem::replace(&mut self.snapshots.task, StoreTask::Idle);
        let StoreTask::Receive(snapshot, reader) = writing else {
            self.snapshots.task = writing;
            return;
        };
        let fits = |restored: &RestoredState<M>| {
            restored.checksum == snapshot.checksum && restored.state.applied() == snapshot.slot
        };
        match reader.finish() {
            Ok(restored) if fits(&restored) => {
                self.snapshots
                    .store
                    .finish(snapshot.checksum, Origin::Ahead);
                self.snapshots.task = StoreTask::Received(snapshot, Box::new(restored));
            }
            Ok(_) => self.refuse_download(now, RestoreError::Malformed("another one was offered")),
            Err(why) => self.refuse_download(now, why),
        }
    }

    fn refuse_download(&mut self, now: Time, why: RestoreError) {
        self.snapshots.refusal = Some(why);
        self.snapshots.store.abandon();
        self.snapshots.end_task();
        self.step(now, Input::DownloadFailed);
    }

    fn serve(&mut self, now: Time) {
        let rate = self.replica.config().limits.snapshot_bytes_per_s;
        let snapshots = &mut self.snapshots;
        while let Some(part) = snapshots.serving.next(now, rate) {
            let (slot, offset) = (part.snapshot.slot, part.offset);
            if snapshots.store.read(slot, offset, part.bytes) {
                snapshots.serving.reading(part);
            } else {
                snapshots.counters.parts_postponed += 1;
                snapshots.serving.postpone(part);
                return;
            }
        }
    }

    fn send_part(&mut self, part: PartForPeer, bytes: bytes::Bytes) {
        self.snapshots.counters.parts_sent += 1;
        let message = Message::SnapshotPart(SnapshotPart {
            snapshot: part.snapshot,
            offset: part.offset,
            bytes,
        });
        let frame = peer::encode(&message);
        self.network.send(part.to, peer::lane(&message), frame);
    }

    pub(super) fn report_snapshots(&self, report: &mut Report<'_>) {
        let counters = &self.snapshots.counters;
        report(metrics::SNAPSHOT_KEPT_BYTES, kept_bytes(&self.state) as u64);
        report(metrics::SNAPSHOT_PARTS_SENT, counters.parts_sent);
        report(metrics::SNAPSHOT_PARTS_DROPPED, counters.parts_dropped);
        report(metrics::SNAPSHOT_PARTS_POSTPONED, counters.parts_postponed);
        report(metrics::SNAPSHOTS_OVER_LIMIT, counters.over_limit);
        report(metrics::SNAPSHOTS_UNREADABLE, counters.unreadable);
        self.snapshots.store.report_metrics(report);
    }
}
