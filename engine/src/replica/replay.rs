//! A replica during recovery, rebuilt from the records of its WAL.

use std::collections::VecDeque;

use crate::batch::Batcher;
use crate::config::Config;
use crate::disk_summary::DiskSummary;
use crate::ids::{Ballot, Lsn, Slot, Time};
use crate::members::Members;
use crate::message::{Accept, Record, SnapshotInfo};
use crate::output::{Leadership, Output};
use crate::paxos::acceptor::Acceptor;
use crate::paxos::cache::{CACHE_SLOTS_MAX, PeerCommitIndexes};
use crate::paxos::election::Election;
use crate::paxos::fetches::Fetches;
use crate::paxos::learner::Learner;
use crate::paxos::lease::Leases;
use crate::paxos::nonvoters::NonVoters;
use crate::paxos::offers::Offers;
use crate::paxos::optional_downloads::OptionalDownloads;
use crate::paxos::persist::{Persist, stored_bytes, value_bytes};
use crate::paxos::preference::Preference;
use crate::paxos::read_index::ReadQuestions;
use crate::paxos::repair::Repair;
use crate::paxos::retention::{Found, Retention};
use crate::paxos::slots::Slots;
use crate::paxos::tenure::Tenure;
use crate::paxos::validation::Violations;
use crate::quorum::Quorums;

use super::succession::Succession;
use super::{Counters, Replica, Role};

/// A replica whose records are being read.
#[derive(Clone, Debug)]
pub struct Replay {
    config: Config,
    /// The quorum sizes with which the cluster was founded.
    founding: Quorums,
    acceptor: Acceptor,
    slots: Slots,
    repair: Option<Repair>,
    round_seen: u64,
    /// The last slot covered by the snapshot that this started from, or zero without one.
    covers: Slot,
    /// Bytes of records for later slots.
    bytes: u64,
}

impl Replay {
    /// A replica without a snapshot, whose WAL must contain every slot.
    pub fn new(config: Config) -> Replay {
        let members = Members::founding(config.replicas);
        Replay::from_snapshot(config, Slot::ZERO, members)
    }

    /// Starts after a snapshot that covers every slot up to `covers`.
    pub fn from_snapshot(config: Config, covers: Slot, members: Members) -> Replay {
        Replay {
            acceptor: Acceptor::new(config.replica),
            founding: config.quorums,
            config,
            slots: Slots::from_snapshot(covers, members),
            repair: None,
            round_seen: 0,
            covers,
            bytes: 0,
        }
    }

    /// Whether there is no peer that could provide lost slots.
    pub fn is_alone(&self) -> bool {
        self.has_one_voter() && !self.config.has_peers()
    }

    /// Whether only one replica votes, as far as this one knows.
    pub fn has_one_voter(&self) -> bool {
        self.slots.members().voters().len() == 1
    }

    /// The last slot covered by the snapshot.
    pub fn covers(&self) -> Slot {
        self.covers
    }

    /// Slots below this one were trimmed.
    pub fn trim_floor(&self) -> Slot {
        self.acceptor.trim_floor()
    }

    /// Processes the next record. Values that it proves to be chosen are output in slot order.
    pub fn record(&mut self, record: Record, out: &mut Output) {
        let slot = match &record {
            Record::Accepted(accept) => accept.slot,
            Record::Chosen { slot, .. } => *slot,
            Record::Promised { .. } | Record::Settled { .. } | Record::Trimmed { .. } => {
                Slot(u64::MAX)
            }
        };
        if slot > self.covers {
            self.bytes += stored_bytes(value_bytes(&record));
        }
        match record {
            Record::Promised { ballot } => self.promise(ballot),
            Record::Settled { ballot, chosen } => {
                self.promise(ballot);
                if let Some(repair) = &mut self.repair {
                    repair.settled(ballot, chosen);
                }
            }
            // Covered by the snapshot, or written again during a repair. Its ballot counts all the same.
            Record::Accepted(accept) if slot <= self.slots.commit_index() => {
                self.promise(accept.ballot);
            }
            Record::Chosen { .. } if slot <= self.slots.commit_index() => {}
            Record::Accepted(accept) => self.accepted(accept, out),
            Record::Chosen { slot, .. } if self.repair.is_some() => {
                if let Some(repair) = &mut self.repair {
                    repair.learned(slot);
                }
            }
            Record::Chosen { slot, .. } if slot.previous() > self.slots.last() => {
                self.absent(slot.previous());
                return self.record(record, out);
            }
            Record::Chosen { slot, value } => {
                self.slots
                    .advance(slot.previous().max(self.slots.commit_index()), out);
                self.slots.choose(slot, value, Lsn::ZERO, out);
            }
            Record::Trimmed { floor } => self.trim(floor),
        }
        // Everything replayed is durable, so its entries have no Lsn.
        self.slots.evict(
            self.config.limits.cache_bytes_max,
            CACHE_SLOTS_MAX,
            Lsn::ZERO,
        );
    }

    fn accepted(&mut self, accept: Accept, out: &mut Output) {
        self.promise(accept.ballot);
        if let Some(repair) = &mut self.repair {
            repair.accepted(
                accept.slot,
                accept.ballot,
                accept.value,
                accept.commit_index,
            );
            return;
        }
        if accept.commit_index > self.slots.last() || accept.slot > self.slots.last().next() {
            self.absent(accept.slot.previous().max(accept.commit_index));
            return self.accepted(accept, out);
        }
        self.slots
            .advance(accept.commit_index.max(self.slots.commit_index()), out);
        self.slots
            .accept(accept.slot, accept.ballot, accept.value, Lsn::ZERO);
    }

    /// Records of slots up to `slot_max` are lost. They may have replaced values accepted earlier. What has been
    /// applied remains valid.
    pub fn hole(&mut self, slot_max: Slot) {
        let commit_index = self.slots.commit_index();
        self.slots.forget_open();
        self.repair
            .get_or_insert_with(|| Repair::new(commit_index))
            .hole(slot_max, self.acceptor.promised());
    }

    /// The slots up to `through` are chosen, but the snapshot that covered them is gone and so are their records, so
    /// that a peer has to provide them. Values accepted above them remain valid.
    fn absent(&mut self, through: Slot) {
        let open = self.slots.open();
        let first = self.slots.commit_index().next();
        self.slots.forget_open();
        let repair = self
            .repair
            .get_or_insert_with(|| Repair::new(first.previous()));
        repair.absent(first, through);
        for accepted in open.into_iter().filter(|accepted| accepted.slot > through) {
            repair.accepted(accepted.slot, accepted.ballot, accepted.value, through);
        }
    }

    /// Takes into account a promise recorded on disk outside of the records.
    pub fn promise(&mut self, ballot: Ballot) {
        self.round_seen = self.round_seen.max(ballot.round);
        self.acceptor.raise_promise(ballot);
    }

    /// Takes into account a trim floor recorded on disk outside of the records.
    pub fn trim(&mut self, floor: Slot) {
        self.acceptor.trim(floor);
        if floor.previous() > self.slots.commit_index() {
            self.absent(floor.previous());
        }
    }

    /// `complete` lists the snapshots on disk.
    pub fn finish(mut self, now: Time, disk: &DiskSummary, complete: &[SnapshotInfo]) -> Replica {
        self.acceptor.set_incarnation(disk.incarnation);
        let floor = self.acceptor.trim_floor();
        // The WAL may hold stale values for slots below, since the snapshot may have come from a peer just before a
        // crash. No peer is given any of them. The floor on disk stays as it is, and so does what the WAL retains.
        self.acceptor.trim(self.covers.next());
        let mut learner = Learner::new();
        if let Some(repair) = &mut self.repair {
            repair.restarted(self.acceptor.promised());
            learner.observe_commit_index(now, repair.chosen(), self.slots.commit_index());
        }
        // A snapshot newer than the one this replica started from could not be restored.
        let usable = complete.partition_point(|snapshot| snapshot.slot <= self.covers);
        let unsynced_bytes_max = self.config.limits.unsynced_bytes_max;
        let persist = Persist::new(disk.last, unsynced_bytes_max, self.config.block_bytes);
        let found = Found {
            complete: &complete[..usable],
            segments: &disk.segments,
            floor,
            replayed_bytes: self.bytes,
        };
        let retention = Retention::new(&self.config, &found);
        let mut replica = Replica {
            role: Role::Follower,
            election: Election::new(&self.config, now),
            batcher: Batcher::new(self.config.limits.batch_bytes_max),
            config: self.config,
            founding: self.founding,
            peer_commit_indexes: PeerCommitIndexes::default(),
            nonvoters: NonVoters::default(),
            repair: self.repair,
            newcomer: None,
            acceptor: self.acceptor,
            slots: self.slots,
            learner,
            fetches: Fetches::new(),
            persist,
            tenure: Tenure::default(),
            holdings: None,
            relaying: None,
            preference: Preference::default(),
            read_questions: ReadQuestions::default(),
            leases: Leases::new(now),
            retention,
            offers: Offers::default(),
            optional_downloads: OptionalDownloads::default(),
            download: None,
            round_seen: self.round_seen,
            leadership: Leadership::UNKNOWN,
            announced: Leadership::UNKNOWN,
            succession: Succession::default(),
            to_self: VecDeque::new(),
            violations: Violations::default(),
            counters: Counters::default(),
        };
        replica.follow_voters(now);
        replica.end_repair();
        replica
    }
}
