//! A replica of the simulation across restarts: its disk, its clock, and the driver while it is running.

mod starting;

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;

use synod_engine::driver::Driver;
use synod_engine::ids::{Ballot, ClusterId, Incarnation, ReplicaId, Slot};
use synod_engine::metrics::{Metric, Readings};
use synod_engine::seams::{Arrival, StateMachine};
use synod_storage::config::Options;
use synod_storage::memory::MemoryDisk;

use crate::checker::{Agreement, Executed, MEMORY, Model, Restless, Seen, Shadow, Violation};
use crate::clock::Clock;
use crate::milestones::{Milestone, Milestones};
use crate::outbox::{Outbox, Sent};
use crate::recording_machine::RecordingMachine;
use crate::seams::Seams;
use crate::snapshots::{SimulatedStore, SnapshotDisk};
use crate::swarm::Plan;
use crate::wal::{Appended, SimulatedWal};

pub const CLUSTER: ClusterId = ClusterId(0x5e0d);

/// The production event loop with simulated disk, network and snapshots.
pub type SimulatedDriver<S> =
    Driver<<S as Seams>::Wal, <S as Seams>::Network, RecordingMachine, <S as Seams>::Snapshots>;

pub struct Member<S: Seams> {
    pub id: ReplicaId,
    pub disk: MemoryDisk,
    pub snapshots: SnapshotDisk,
    pub clock: Clock,
    /// Incremented with each start, so that events for an earlier one can be ignored.
    pub life: u64,
    pub running: Option<Running<S>>,
    pub shadow: Shadow,
    /// What has arrived since the last turn.
    pub inbox: Vec<Arrival>,
    pub turn_at: Option<u64>,
    pub wake_at: Option<u64>,
    pub restless: Restless,
    /// The process is suspended until then: it has no turns and reads nothing.
    pub paused_until: u64,
    /// It has just resumed, and its first turn takes place before it reads anything.
    pub woke: bool,
    /// Its disk completes nothing before then.
    pub stalled_until: u64,
    pub limp: Option<Limp>,
    pub disk_is_full: bool,
    /// A fault was injected that makes the WAL fail, so a failure is not a bug.
    pub failure_expected: bool,
    /// How many more times it will crash during recovery.
    pub storms: u64,
    /// It must not be started again.
    pub gone: bool,
    /// Since a quorum of others was healed.
    pub hears_nobody: bool,
    pub impairment: Impairment,
    /// The start after which that happened.
    pub impaired_in: u64,
    /// The incarnation under which the cluster knows it, or is to know it.
    pub incarnation: Incarnation,
    /// The ballot and slot of its last proposal.
    pub proposed: (Ballot, Slot),
    /// The highest promise on a disk that it lost.
    pub former_promise: Ballot,
    /// The snapshot that was ahead of its WAL when it crashed.
    pub ahead: Option<Slot>,
    /// Recycled files on its disk that have not been reused yet.
    pub stale_files: usize,
    pub milestones: Milestones,
}

/// The rate limit of a slow disk, and until when the disk is busy.
#[derive(Clone, Copy, Debug)]
pub struct Limp {
    pub ns_per_byte: u64,
    pub busy_until: u64,
}

/// What a replica has lost of what it had acknowledged and not recovered yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impairment {
    None,
    /// Synced data was modified without its knowledge.
    Damaged,
    /// Everything is lost.
    Wiped,
    /// Everything is lost, and the disk was initialised as if the replica were a new member.
    MadeAnew,
}

pub struct Running<S: Seams> {
    pub driver: SimulatedDriver<S>,
    pub wal: SimulatedWal,
    pub store: SimulatedStore,
    /// Operations of the snapshot store whose completion has been scheduled.
    pub stored: usize,
    pub outbox: Outbox,
    done: Rc<RefCell<Vec<Executed>>>,
    /// Commands executed and checked.
    position: usize,
    /// Slots committed and checked.
    committed: Slot,
    /// The writes under way, in the order of the backend.
    pub writes: Vec<u64>,
    pub next_write: u64,
    /// The announcement sent to each new client.
    pub announcement: Option<Bytes>,
    /// The state from which the last queries were answered.
    pub read_at: Slot,
    appended: Vec<Appended>,
    /// The other replicas, and not the simulation, are to notice that its state is wrong.
    misapplies: bool,
}

/// Why a start failed.
pub enum StartFailed {
    /// The disk failed, as expected.
    Disk(String),
    /// The replica cannot repair this much damage. The operator has to wipe the disk and readmit the replica.
    Damaged(String),
    Violation(Violation),
}

impl From<Violation> for StartFailed {
    fn from(violation: Violation) -> StartFailed {
        StartFailed::Violation(violation)
    }
}

pub fn options(plan: &Plan, replica: ReplicaId, life: u64) -> Options {
    Options {
        cluster: CLUSTER,
        replica,
        machine: synod_engine::ids::MachineName::NONE,
        founders: 0,
        segment_bytes: plan.segment_bytes,
        segments_ready: plan.segments_ready,
        segments_at_start: 0,
        segments_recycled_max: 4 + plan.segments_ready,
        writes_in_flight_max: plan.writes_in_flight_max,
        pending_bytes_max: plan.config(replica, life).wal_pending_bytes_max(),
        seed: plan.seed ^ u64::from(replica.0) << 56 ^ life << 32,
    }
}

impl<S: Seams> Member<S> {
    pub fn new(id: ReplicaId, disk: MemoryDisk, clock: Clock, stale_files: usize) -> Member<S> {
        Member {
            id,
            disk,
            snapshots: SnapshotDisk::default(),
            clock,
            life: 0,
            running: None,
            shadow: Shadow::new(id),
            inbox: Vec::new(),
            turn_at: None,
            wake_at: None,
            restless: Restless::default(),
            paused_until: 0,
            woke: false,
            stalled_until: 0,
            limp: None,
            disk_is_full: false,
            failure_expected: false,
            storms: 0,
            gone: false,
            hears_nobody: false,
            impairment: Impairment::None,
            impaired_in: 0,
            incarnation: Incarnation::FOUNDING,
            proposed: (Ballot::ZERO, Slot::ZERO),
            former_promise: Ballot::ZERO,
            ahead: None,
            stale_files,
            milestones: Milestones::default(),
        }
    }

    /// Adds the counters since the last start.
    pub fn count_life(&self, into: &mut Milestones) {
        if let Some(running) = &self.running {
            let driver = &running.driver;
            driver.report_metrics(&mut |metric, value| into.take_counter(metric, value));
        }
    }

    /// Checks how the last turn changed the WAL, the log and the state.
    pub fn observe(
        &mut self,
        now: u64,
        agreement: &mut Agreement,
        model: &mut Model,
    ) -> Result<(), Violation> {
        self.take_appended(agreement)?;
        let running = self.running.as_mut().expect("only what runs is observed");
        self.shadow
            .advance(running.wal.claimed_durable(), agreement)?;
        self.shadow.covered(self.snapshots.covers());
        let covers = self.snapshots.highest();
        // A replica with damaged snapshots recovers what it had trimmed before it takes part again.
        if let Some(floor) = running.wal.take_trimmed()
            && running.driver.replica().may_promise()
        {
            self.shadow.check_trim(floor, covers)?;
        }
        let installed = running.driver.replica().installed();
        let installed_now = running.committed < installed;
        if installed_now {
            self.milestones.note(Milestone::SnapshotInstalled);
            // It has the state after that slot without having executed the commands before.
            if installed > agreement.committed_through() || installed > covers {
                let what = format!("{} installs a snapshot of {installed}", self.id);
                return Err(Violation::new(MEMORY, what));
            }
            running.committed = installed;
            running.position = model.operations_through(installed);
        }
        let commit_index = running.driver.replica().commit_index();
        while running.committed < commit_index {
            let slot = running.committed.next();
            let Some(hash) = self.shadow.held(slot) else {
                let what = format!("{} commits {slot} without a record of it", self.id);
                return Err(Violation::new(MEMORY, what));
            };
            if let Some(value) = agreement.committed(now, self.id, slot, hash)? {
                model.execute(slot, value);
                model.check_told(slot, agreement.told_in(slot))?;
            }
            running.committed = slot;
        }
        let mut done = running.done.borrow_mut();
        model.check_applied(self.id, running.position, &done)?;
        running.position += done.len();
        done.clear();
        if !running.misapplies {
            let state = running.driver.state();
            let hash = state.machine.hash();
            model.check_state(self.id, state.applied(), running.position, hash)?;
        }
        if installed_now {
            let state = running.driver.state();
            let machine = state.machine.machine();
            model.check_restored(self.id, state.applied(), machine, &state.sessions)?;
        }
        Ok(())
    }

    /// The records that the last turn gave to the WAL.
    fn take_appended(&mut self, agreement: &mut Agreement) -> Result<(), Violation> {
        let running = self.running.as_mut().expect("only what runs is observed");
        running.wal.take_appended(&mut running.appended);
        for Appended { lsn, seen, value } in running.appended.drain(..) {
            if let Seen::Accepted {
                slot, ballot, hash, ..
            } = seen
            {
                agreement.proposed(slot, ballot, hash, &value)?;
                agreement.found_again(self.id, slot, hash);
                if ballot.replica == self.id {
                    self.proposed = self.proposed.max((ballot, slot));
                }
            }
            self.shadow.append(lsn, seen)?;
        }
        Ok(())
    }

    /// Something that it had acknowledged is lost. It finds out when it starts, which may be now or later.
    pub fn impair(&mut self, how: Impairment) {
        self.impairment = how;
        let is_over = u64::from(self.running.is_none());
        self.impaired_in = self.life.saturating_sub(is_over);
    }

    /// Notes whether what it lost is back: it takes part again, and everything that it was given is on its disk.
    pub fn note_repair(&mut self) {
        let replica = self
            .running
            .as_ref()
            .map(|running| running.driver.replica());
        let whole = replica.is_some_and(|replica| {
            // If a running replica has not noticed the damage yet, it repairs it after the next start at the earliest.
            self.life > self.impaired_in
                && replica.may_promise()
                && replica.durable() == replica.appended()
        });
        if whole {
            self.impairment = Impairment::None;
        }
    }

    /// Takes everything that the replica has sent.
    pub fn take_sent(&mut self, sent: &mut Sent) {
        if let Some(running) = &self.running {
            running.outbox.take(sent);
        }
    }

    /// A counter since the last start; 0 if it does not run.
    pub fn counter(&self, counter: &Metric) -> u64 {
        let running = self.running.as_ref();
        let reported =
            running.map(|running| Readings::of(|report| running.driver.report_metrics(report)));
        reported.map_or(0, |reported| reported.get(counter).expect("it is reported"))
    }
}
