//! One machine: a disk, and perhaps a process with what the event loop keeps around a replica.

use std::collections::VecDeque;

use bytes::Bytes;
use synod_engine::ids::{Incarnation, ReplicaId, Slot, Time};
use synod_engine::message::{
    Chosen, Confirmation, HeartbeatRole, Message, Promise, SnapshotInfo, SnapshotPart,
};
use synod_engine::output::{Incoming, Output, ReadForPeer};
use synod_engine::replica::{Input, Replica};

use crate::dice::Dice;
use crate::disk::Disk;
use crate::oracle::Oracle;

/// Further reads for peers are dropped, as in the event loop.
const READS_MAX: usize = 16;

#[derive(Clone)]
pub struct Node {
    pub id: ReplicaId,
    pub disk: Disk,
    pub process: Option<Process>,
    pub health: Health,
    pub questions: Questions,
    pub last_turn: u64,
    /// Until this tick it has no turn, and does not start.
    pub paused_until: u64,
    /// Until this tick it is not told of its deadlines, so it keeps leading or standing.
    pub unhurried_until: u64,
    /// Until this tick its disk completes nothing.
    pub stalled_until: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// It has never had a vote.
    New,
    Whole,
    /// Records were lost while it was running, and it has not started since.
    Damaged,
    /// It has lost records or its disk, and has had no vote since.
    Recovering,
}

#[derive(Clone)]
pub struct Process {
    pub replica: Replica,
    /// What queries wait for, each with the last slot that anybody knew to be chosen when it came.
    pub queries: Vec<(Confirmation, Slot)>,
    pub queries_of_follower: Vec<(u64, Slot)>,
    /// What its last heartbeat said.
    pub role: HeartbeatRole,
    /// What has come for its last candidacy.
    pub promises: Vec<(ReplicaId, Promise)>,
    reads: VecDeque<ReadForPeer>,
    snapshot: SnapshotTask,
}

/// The highest and the latest `Confirm` that a replica has received.
#[derive(Clone, Copy, Default)]
pub struct Questions {
    pub highest: Confirmation,
    pub last: Confirmation,
}

/// A snapshot has one byte, since the oracle knows what it stands for.
#[derive(Clone, Copy)]
enum SnapshotTask {
    Idle,
    Writing(SnapshotInfo),
    Receiving(SnapshotInfo),
    Received(SnapshotInfo),
}

impl Node {
    pub fn new(id: ReplicaId, incarnation: Incarnation) -> Node {
        Node {
            id,
            disk: Disk::new(incarnation),
            process: None,
            health: Health::New,
            questions: Questions::default(),
            last_turn: 0,
            paused_until: 0,
            unhurried_until: 0,
            stalled_until: 0,
        }
    }

    pub fn replica(&self) -> Option<&Replica> {
        self.process.as_ref().map(|process| &process.replica)
    }

    /// Passes an input on, and remembers of it what the replica keeps to itself.
    pub fn step(&mut self, now: Time, input: Input, out: &mut Output) {
        let process = self.process.as_mut().expect("it runs");
        let promised = process.replica.promised();
        process.promises.retain(|(_, it)| it.ballot == promised);
        if let Input::Message { from, message } = &input {
            match message {
                Message::Promise(promise) if promise.ballot == promised => {
                    process.promises.push((*from, promise.clone()));
                }
                Message::Confirm(last) => {
                    let (highest, last) = (self.questions.highest.max(*last), *last);
                    self.questions = Questions { highest, last };
                }
                _ => {}
            }
        }
        process.replica.step(now, input, out);
    }

    /// Hands the disk its part of an output. Parts of snapshots become messages at once.
    pub fn store(&mut self, out: &mut Output) {
        let process = self.process.as_mut().expect("it has had a step");
        for (_, record) in out.records.drain(..) {
            self.disk.append(record);
        }
        for read in out.reads.drain(..) {
            if read.to == self.id || process.reads.len() < READS_MAX {
                process.reads.push_back(read);
            }
        }
        if let Some(floor) = out.trim {
            self.disk.floor = floor;
        }
        let kept = out.snapshots_from.max(out.trim.map(Slot::previous));
        self.disk.snapshots.retain(|it| Some(it.slot) >= kept);
        for incoming in out.incoming.drain(..) {
            use SnapshotTask::{Idle, Received, Receiving};
            process.snapshot = match (incoming, process.snapshot) {
                (Incoming::Begin(snapshot), _) => Receiving(snapshot),
                (Incoming::Complete, Receiving(snapshot)) => Received(snapshot),
                (Incoming::Abandon, Receiving(_) | Received(_)) => Idle,
                (_, task) => task,
            };
        }
        for part in std::mem::take(&mut out.parts) {
            let message = SnapshotPart {
                snapshot: part.snapshot,
                offset: part.offset,
                bytes: Bytes::from_static(&[0]),
            };
            out.send(part.to, Message::SnapshotPart(message));
        }
    }

    /// Begins the snapshot that is due, unless the store is busy.
    pub fn begin_snapshot(&mut self) -> Option<Input> {
        let process = self.process.as_mut()?;
        matches!(process.snapshot, SnapshotTask::Idle).then(|| {
            let slot = process.replica.commit_index();
            process.snapshot = SnapshotTask::Writing(SnapshotInfo {
                slot,
                bytes: 1,
                checksum: slot.0,
            });
            Input::SnapshotBegun
        })
    }

    /// Completes the snapshot that is being written or has been received.
    pub fn finish_snapshot(&mut self, oracle: &Oracle) -> Option<Input> {
        let process = self.process.as_mut()?;
        let (snapshot, input) = match process.snapshot {
            SnapshotTask::Idle | SnapshotTask::Receiving(_) => return None,
            SnapshotTask::Writing(snapshot) => (snapshot, Input::SnapshotDurable(snapshot)),
            SnapshotTask::Received(snapshot) if process.replica.may_install(snapshot.slot) => {
                let members = Box::new(oracle.members_after(snapshot.slot));
                (snapshot, Input::SnapshotInstalled { snapshot, members })
            }
            SnapshotTask::Received(snapshot) => (snapshot, Input::DownloadFailed),
        };
        process.snapshot = SnapshotTask::Idle;
        let snapshots = &mut self.disk.snapshots;
        if let Err(at) = snapshots.binary_search_by_key(&snapshot.slot, |it| it.slot) {
            snapshots.insert(at, snapshot);
        }
        Some(input)
    }

    /// Completes the oldest read. That ends in an input, or in a message for a peer.
    pub fn finish_read(&mut self, dice: &mut Dice, out: &mut Output) -> Option<Input> {
        let read = self.process.as_mut()?.reads.pop_front()?;
        let (values, ReadForPeer { to, from, .. }) = (self.disk.read(read, dice), read);
        if to == self.id {
            return Some(Input::ReadBack { from, values });
        }
        if values.is_empty() {
            return Some(Input::NothingToRead { to, from });
        }
        out.send(to, Message::Chosen(Chosen { from, values }));
        None
    }

    pub fn has_reads(&self) -> bool {
        self.process.as_ref().is_some_and(|it| !it.reads.is_empty())
    }
}

impl Process {
    pub fn new(replica: Replica) -> Process {
        Process {
            replica,
            queries: Vec::new(),
            queries_of_follower: Vec::new(),
            role: HeartbeatRole::Leaderless,
            promises: Vec::new(),
            reads: VecDeque::new(),
            snapshot: SnapshotTask::Idle,
        }
    }

    /// Whether it leads, or stands and has had a promise.
    pub fn proposes(&self) -> bool {
        self.replica.leads() || self.role == HeartbeatRole::Candidate && !self.promises.is_empty()
    }
}
