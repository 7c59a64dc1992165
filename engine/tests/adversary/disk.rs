//! The disk of one replica: a list of records in which some may be lost, and the slots of its snapshots.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};

use synod_engine::config::Config;
use synod_engine::ids::{Ballot, Incarnation, Lsn, Slot, Time};
use synod_engine::message::{Record, SnapshotInfo, Value};
use synod_engine::output::{Output, ReadForPeer};
use synod_engine::recovery::DiskSummary;
use synod_engine::replica::{Replay, Replica};

use crate::dice::Dice;
use crate::oracle::Oracle;

#[derive(Clone)]
pub struct Disk {
    pub incarnation: Incarnation,
    /// Oldest first.
    pub snapshots: Vec<SnapshotInfo>,
    /// Slots below this one can't be read.
    pub floor: Slot,
    /// The highest ballot of any promise or acknowledgement that was sent from this disk.
    pub promised: Ballot,
    /// The highest ballot at which each slot was acknowledged.
    pub acknowledged: BTreeMap<Slot, Ballot>,
    records: Vec<Stored>,
    durable: usize,
}

#[derive(Clone)]
struct Stored {
    record: Record,
    state: Readability,
    /// Of this record and all before it. The group after a hole says the same.
    summary: Summary,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Readability {
    Intact,
    /// It was lost after the start, so a read fails.
    Unreadable,
    /// It was lost before the start, so a read finds an older record of its slot.
    Unknown,
}

#[derive(Clone, Copy, Default)]
struct Summary {
    promised: Ballot,
    trim_floor: Slot,
    slot_max: Slot,
    /// The last slot that any record calls chosen.
    chosen: Slot,
}

impl Disk {
    pub fn new(incarnation: Incarnation) -> Disk {
        Disk {
            incarnation,
            snapshots: Vec::new(),
            floor: Slot::ZERO,
            promised: Ballot::ZERO,
            acknowledged: BTreeMap::new(),
            records: Vec::new(),
            durable: 0,
        }
    }

    pub fn append(&mut self, record: Record) {
        let mut summary = self.summary();
        let (ballot, slot, chosen) = match &record {
            Record::Promised { ballot } => (*ballot, Slot::ZERO, Slot::ZERO),
            Record::Settled { ballot, chosen } => (*ballot, Slot::ZERO, *chosen),
            Record::Accepted(accept) => (accept.ballot, accept.slot, accept.commit_index),
            Record::Chosen { slot, .. } => (Ballot::ZERO, *slot, *slot),
            Record::Trimmed { floor } => {
                summary.trim_floor = summary.trim_floor.max(*floor);
                (Ballot::ZERO, Slot::ZERO, floor.previous())
            }
        };
        summary.promised = summary.promised.max(ballot);
        summary.slot_max = summary.slot_max.max(slot);
        summary.chosen = summary.chosen.max(chosen);
        self.records.push(Stored {
            record,
            state: Readability::Intact,
            summary,
        });
    }

    fn summary(&self) -> Summary {
        let last = self.records.last();
        last.map_or(Summary::default(), |stored| stored.summary)
    }

    /// The last slot that a durable record or a snapshot calls chosen.
    pub fn chosen(&self) -> Slot {
        let recorded = self.records[..self.durable]
            .last()
            .map(|it| it.summary.chosen);
        let covered = self.snapshots.last().map(|it| it.slot);
        recorded.max(covered).unwrap_or_default()
    }

    /// The kinds of the newest records, with repetitions left out, and `None` for lost ones.
    pub fn ending(&self) -> Vec<Option<Discriminant<Record>>> {
        let newest = self.records.iter().rev().take(16);
        let kind =
            |it: &Stored| (it.state == Readability::Intact).then(|| discriminant(&it.record));
        let mut kinds: Vec<_> = newest.map(kind).collect();
        kinds.dedup();
        kinds.truncate(3);
        kinds
    }

    /// Makes all waiting records durable, or some of them, and returns the last one.
    pub fn sync(&mut self, dice: &mut Dice) -> Option<Lsn> {
        let waiting = self.records.len() - self.durable;
        (waiting > 0).then(|| {
            self.durable += waiting.min(1 + dice.index(4 * waiting));
            Lsn(self.durable as u64)
        })
    }

    /// What was accepted in the durable records after this one.
    pub fn votes_after(&self, lsn: Lsn) -> Vec<(Slot, Ballot)> {
        let records = self.records[lsn.0 as usize..self.durable].iter();
        let votes = records.filter_map(|stored| match &stored.record {
            Record::Accepted(accept) => Some((accept.slot, accept.ballot)),
            _ => None,
        });
        votes.collect()
    }

    pub fn crash(&mut self, dice: &mut Dice) {
        if dice.permille(500) {
            self.sync(dice);
        }
        self.records.truncate(self.durable);
    }

    /// Loses some records, more likely recent ones, and returns the first and the last. The newest one stays, since nothing
    /// would show that it is gone.
    pub fn damage(&mut self, dice: &mut Dice) -> Option<(Lsn, Lsn)> {
        let end = self.durable.checked_sub(dice.magnitude(4) as usize)?;
        let start = end.checked_sub(dice.magnitude(3) as usize)?;
        for stored in &mut self.records[start..end] {
            if stored.state == Readability::Intact {
                stored.state = Readability::Unreadable;
            }
        }
        Some((Lsn(start as u64 + 1), Lsn(end as u64)))
    }

    /// The newest record of each slot. The log does not promise whether that includes those that are not durable.
    pub fn read(&self, read: ReadForPeer, dice: &mut Dice) -> Vec<Value> {
        let records = &self.records[..dice.one_of(&[self.durable, self.records.len()])];
        let value = |wanted: Slot| {
            let known = records.iter().filter(|it| it.state != Readability::Unknown);
            let (state, value) = known.rev().find_map(|stored| match &stored.record {
                Record::Accepted(it) if it.slot == wanted => Some((stored.state, &it.value)),
                Record::Chosen { slot, value } if *slot == wanted => Some((stored.state, value)),
                _ => None,
            })?;
            (state == Readability::Intact && wanted >= self.floor).then(|| value.clone())
        };
        let slots = (read.from.0..=read.through.0).map(Slot);
        let count = dice.magnitude(7) as usize;
        slots.take(count).map_while(value).collect()
    }

    /// The replay of `Recovery`, from the newest snapshot.
    pub fn recover(
        &mut self,
        (now, config): (Time, Config),
        oracle: &Oracle,
        dice: &mut Dice,
        out: &mut Output,
    ) -> Replica {
        let covers = self.snapshots.last().map_or(Slot::ZERO, |it| it.slot);
        let mut replay = Replay::from_snapshot(config, covers, oracle.members_after(covers));
        // Segments that a snapshot covers are skipped with their holes. Where they end is a matter of chance.
        let covered = |it: &Stored| covers > Slot::ZERO && it.summary.slot_max <= covers;
        let covered = self.records.partition_point(covered);
        let skipped = covered.saturating_sub(dice.magnitude(6) as usize - 1);
        let mut lost: Option<Summary> = None;
        for stored in &mut self.records[skipped..] {
            if stored.state != Readability::Intact {
                stored.state = Readability::Unknown;
                lost = Some(stored.summary);
                continue;
            }
            if let Some(lost) = lost.take() {
                replay.promise(lost.promised);
                replay.trim(lost.trim_floor);
                replay.hole(lost.slot_max);
            }
            replay.record(stored.record.clone(), out);
        }
        replay.promise(self.summary().promised);
        replay.trim(self.summary().trim_floor);
        let summary = DiskSummary {
            incarnation: self.incarnation,
            last: Lsn(self.durable as u64),
            ..DiskSummary::default()
        };
        let mut replica = replay.finish(now, &summary, &self.snapshots);
        replica.begin_as_newcomer(now);
        replica
    }
}
