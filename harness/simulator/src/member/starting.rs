//! Starting a replica with the contents of its disk, using the production recovery.

use synod_engine::ids::{Ballot, Lsn, Slot};
use synod_engine::recovery::{Hole, Recovery};
use synod_engine::seams::{StateMachine, Wal, WalError};
use synod_engine::snapshot::{RestoredState, SnapshotReader};
use synod_storage::Replayed;
use synod_storage::memory::MemoryBackend;
use synod_storage::wal::{OpenSummary, WalCore};

use crate::checker::{Agreement, Found, MEMORY, Model, Seen, Violation};
use crate::milestones::Milestone;
use crate::outbox::Outbox;
use crate::recording_machine::RecordingMachine;
use crate::seams::Seams;
use crate::snapshots::{File, SimulatedStore};
use crate::swarm::Plan;
use crate::wal::SimulatedWal;

use super::{Impairment, Member, Running, SimulatedDriver, StartFailed, options};

impl<S: Seams> Member<S> {
    /// Rebuilds the replica from its disk, and checks the result.
    pub fn start(
        &mut self,
        now: u64,
        plan: &Plan,
        seams: &S,
        agreement: &mut Agreement,
        model: &mut Model,
    ) -> Result<(), StartFailed> {
        assert!(self.running.is_none(), "{} runs already", self.id);
        let config = plan.config(self.id, self.life);
        config.check().expect("plans hold valid configurations");
        let misapplies = plan.misapplies.filter(|which| which.replica == self.id);
        let witness = misapplies.map_or_else(RecordingMachine::default, |which| {
            RecordingMachine::misapplying(which.after)
        });
        let done = witness.done();
        let mut recovery = match self.newest_snapshot(&witness)? {
            Some(restored) => {
                let (slot, state) = (restored.state.applied(), &restored.state);
                model.check_restored(self.id, slot, state.machine.machine(), &state.sessions)?;
                Recovery::from_snapshot(config, restored)
            }
            None => Recovery::new(config, witness),
        };
        let covers = recovery.covers();
        let (core, opened) = self.replay(plan, &mut recovery, agreement)?;
        let store = SimulatedStore::open(
            self.snapshots.clone(),
            plan.parts_read_max,
            plan.has_background,
        );
        let wal = SimulatedWal::new(core, opened.last, plan.has_background);
        let outbox = Outbox::new(plan.seed);
        let driver = recovery.start(
            self.clock.at(now),
            seams.wal(self.id, wal.clone()),
            seams.network(self.id, outbox.clone()),
            seams.snapshots(self.id, store.clone()),
            opened.on_disk(),
        );
        let driver = driver.map_err(|error| Violation::new(MEMORY, error.to_string()))?;
        self.check_promise(&driver, covers, agreement)?;
        self.running = Some(Running {
            driver,
            wal,
            store,
            stored: 0,
            outbox,
            done,
            position: model.operations_through(covers),
            committed: covers,
            writes: Vec::new(),
            next_write: 0,
            announcement: None,
            read_at: Slot::ZERO,
            appended: Vec::new(),
            misapplies: misapplies.is_some(),
        });
        self.observe(now, agreement, model)?;
        Ok(())
    }

    /// Gives the recovery what the WAL holds, and checks it.
    fn replay(
        &mut self,
        plan: &Plan,
        recovery: &mut Recovery<RecordingMachine>,
        agreement: &mut Agreement,
    ) -> Result<(WalCore<MemoryBackend>, OpenSummary), StartFailed> {
        let covers = recovery.covers();
        let mut found = Found {
            covers,
            ..Found::default()
        };
        let opened = MemoryBackend::open_above(
            &self.disk,
            options(plan, self.id, self.life),
            covers,
            &mut |replayed| match replayed {
                Replayed::Record(at, record) => {
                    found.records.push((at.lsn, Seen::of(&record)));
                    recovery.visit(at.lsn, record);
                }
                Replayed::Hole(hole) => {
                    found.holes.push((hole.first, hole.next));
                    recovery.hole(Hole {
                        next: hole.next,
                        promised: hole.carried.promised,
                        trim_floor: hole.carried.trim_floor,
                        slot_max: hole.carried.slot_max,
                    });
                }
            },
        );
        let (mut core, opened) = match opened {
            Ok(opened) => opened,
            Err(error) if self.failure_expected || self.disk_is_full => {
                return Err(StartFailed::Disk(error.to_string()));
            }
            Err(error) if self.impairment == Impairment::Damaged => {
                return Err(StartFailed::Damaged(error.to_string()));
            }
            Err(error) => {
                let what = format!("{} refuses its WAL: {error}", self.id);
                return Err(Violation::new(MEMORY, what).into());
            }
        };
        core.backend_mut().hold();
        if let Err(WalError(why)) = core.durable() {
            return Err(self.failed_at_start(why));
        }
        found.last = opened.last;
        self.note_start(&found);
        self.shadow.recovered(&found, agreement)?;
        self.note_ahead(covers, agreement);
        Ok((core, opened))
    }

    /// What a replica promised before is not forgotten, and one that lost some has no vote yet.
    fn check_promise(
        &mut self,
        driver: &SimulatedDriver<S>,
        covers: Slot,
        agreement: &mut Agreement,
    ) -> Result<(), Violation> {
        if driver.replica().trim_floor() > covers.next() {
            self.milestones.note(Milestone::StartBelowFloor);
        }
        if !driver.replica().may_promise() && driver.replica().promised() > Ballot::ZERO {
            self.milestones.note(Milestone::StartWithoutVote);
            self.shadow.lost_some(agreement);
        }
        if driver.replica().promised() < self.shadow.promised() {
            let (now, before) = (driver.replica().promised(), self.shadow.promised());
            let what = format!(
                "{} recovers the promise {now}, it had made {before}",
                self.id
            );
            return Err(Violation::new(MEMORY, what));
        }
        Ok(())
    }

    /// Restores the newest intact snapshot in the same way as the harness, and removes damaged ones.
    fn newest_snapshot(
        &mut self,
        witness: &RecordingMachine,
    ) -> Result<Option<RestoredState<RecordingMachine>>, Violation> {
        let files = self.snapshots.files();
        for file in files.iter().rev() {
            let File {
                info,
                bytes,
                damaged,
                ..
            } = file;
            let mut restoring = SnapshotReader::new(witness.empty());
            let portions = bytes.chunks(1 + info.slot.0 as usize % 900);
            let restored = portions
                .map(|portion| restoring.take(portion))
                .collect::<Result<Vec<()>, _>>()
                .and_then(|_| restoring.finish());
            match restored {
                Ok(restored) if !damaged => return Ok(Some(restored)),
                Err(_) if *damaged => {
                    self.milestones.note(Milestone::SnapshotDamaged);
                    self.snapshots.remove(info.slot);
                }
                Ok(_) => {
                    let what = format!("{} restores a damaged snapshot", self.id);
                    return Err(Violation::new(MEMORY, what));
                }
                Err(error) => {
                    let what = format!("{} refuses an intact snapshot: {error}", self.id);
                    return Err(Violation::new(MEMORY, what));
                }
            }
        }
        Ok(None)
    }

    /// What a start found on the disk.
    fn note_start(&mut self, found: &Found) {
        let first_start = self.shadow.appended() == Lsn::ZERO;
        let met = [
            (Milestone::StartFromSnapshot, found.covers > Slot::ZERO),
            (
                Milestone::StartFromWal,
                found.covers == Slot::ZERO && !found.records.is_empty(),
            ),
            (Milestone::StartWithHole, !found.holes.is_empty()),
            (Milestone::StartWithHoles, found.holes.len() > 1),
            (
                Milestone::StartWithLess,
                !first_start && found.last < self.shadow.appended(),
            ),
            (
                Milestone::StartWithMore,
                !first_start && found.last > self.shadow.durable(),
            ),
        ];
        for (milestone, _) in met.into_iter().filter(|(_, met)| *met) {
            self.milestones.note(milestone);
        }
    }

    /// Whether the snapshot that was ahead of its WAL is gone while the WAL contains something else.
    fn note_ahead(&mut self, covers: Slot, agreement: &Agreement) {
        let Some(slot) = self.ahead.take_if(|slot| *slot > covers) else {
            return;
        };
        self.milestones.note(Milestone::SnapshotAheadLost);
        let stale = (covers.next().0..=slot.0).map(Slot).any(|slot| {
            let held = self.shadow.held(slot);
            held.is_some() && held != agreement.chosen(slot)
        });
        if stale {
            let over_stale = Milestone::SnapshotAheadLostOverStale;
            self.milestones.note(over_stale);
        }
    }

    fn failed_at_start(&self, why: String) -> StartFailed {
        if self.failure_expected || self.disk_is_full {
            return StartFailed::Disk(why);
        }
        let what = format!("{} fails at its start, the disk is sound: {why}", self.id);
        Violation::new(MEMORY, what).into()
    }
}
