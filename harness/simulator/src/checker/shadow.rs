//! What a replica must remember: a copy of its WAL that no crash affects, and what it has told others.

mod claims;
mod seen;

use synod_engine::ids::{Ballot, Lsn, ReplicaId, Slot};
use synod_engine::message::{Message, Promise, SnapshotPart, TakeOver};

use super::{Agreement, DURABILITY, MEMORY, Violation};
pub use seen::Seen;

pub struct Shadow {
    replica: ReplicaId,
    /// `records[i]` has lsn i + 1.
    records: Vec<Seen>,
    durable: Lsn,
    floor: Slot,
    /// The highest ballot in any durable record.
    promised: Ballot,
    /// The newest durable record of each slot: its ballot (zero if the value was learned as chosen) and its value.
    newest: Vec<Option<(Ballot, u64)>>,
    /// The newest appended record of each slot, whether or not it is durable.
    held: Vec<Option<u64>>,
    /// Every slot up to this one durably holds the chosen value.
    settled: Slot,
    /// The highest ballot promised to any replica.
    promised_to_others: Ballot,
    /// How far slots were acknowledged at which ballot. No entry is lower than another in both respects.
    acknowledged: Vec<(Ballot, Slot)>,
    /// The same from before a loss. A promise may leave out those that can no longer be chosen.
    acknowledged_before_loss: Vec<(Ballot, Slot)>,
    /// The number of slots that promises left out for this reason, since this was last read.
    pub forgotten: u64,
    /// The ballot of the last acknowledgement, and up to where its slots were checked at that time.
    vouched: (Ballot, Slot),
    /// The highest ballot for which promises were requested, and the incarnation that did so.
    prepared: (Ballot, u64),
}

/// The result of a recovery.
#[derive(Clone, Debug, Default)]
pub struct Found {
    pub records: Vec<(Lsn, Seen)>,
    /// The first lost lsn, and the first one after the hole.
    pub holes: Vec<(Lsn, Lsn)>,
    /// The end of the WAL.
    pub last: Lsn,
    /// The last slot of the snapshot that it started from.
    pub covers: Slot,
}

impl Found {
    /// The first record that was read, or the start of the first hole.
    fn first(&self) -> Lsn {
        let record = self.records.first().map(|(lsn, _)| *lsn);
        let hole = self.holes.first().map(|(first, _)| *first);
        let first = record.into_iter().chain(hole).min();
        first.unwrap_or(self.last.next())
    }
}

impl Shadow {
    pub fn new(replica: ReplicaId) -> Shadow {
        Shadow {
            replica,
            records: Vec::new(),
            durable: Lsn::ZERO,
            floor: Slot(1),
            promised: Ballot::ZERO,
            newest: Vec::new(),
            held: Vec::new(),
            settled: Slot::ZERO,
            promised_to_others: Ballot::ZERO,
            acknowledged: Vec::new(),
            acknowledged_before_loss: Vec::new(),
            forgotten: 0,
            vouched: (Ballot::ZERO, Slot::ZERO),
            prepared: (Ballot::ZERO, 0),
        }
    }

    pub fn durable(&self) -> Lsn {
        self.durable
    }

    pub fn appended(&self) -> Lsn {
        Lsn(self.records.len() as u64)
    }

    /// Whether the replica could no longer report what it had accepted, and therefore has no vote until this is
    /// settled.
    pub fn lost_some(&mut self, agreement: &mut Agreement) {
        self.lose_open(agreement);
        for news in std::mem::take(&mut self.acknowledged) {
            note_acknowledged(&mut self.acknowledged_before_loss, news);
        }
    }

    /// The values that it has written for slots that nobody has committed yet.
    fn open(&self, agreement: &Agreement) -> Vec<(Slot, u64)> {
        let committed = agreement.committed_through().0;
        let open = (committed + 1..).zip(self.held.iter().skip(committed as usize));
        open.filter_map(|(slot, held)| Some((Slot(slot), (*held)?)))
            .collect()
    }

    /// It may have lost all of them.
    pub fn lose_open(&self, agreement: &mut Agreement) {
        for (slot, hash) in self.open(agreement) {
            agreement.lost(self.replica, slot, hash);
        }
    }

    /// Everything that this replica must remember in any case.
    pub fn promised(&self) -> Ballot {
        self.promised.max(self.promised_to_others)
    }

    /// The value that the replica holds for `slot`, according to its newest record.
    pub fn held(&self, slot: Slot) -> Option<u64> {
        self.held.get(slot.0 as usize - 1).copied().flatten()
    }

    pub fn append(&mut self, lsn: Lsn, seen: Seen) -> Result<(), Violation> {
        if lsn.0 != self.records.len() as u64 + 1 {
            let what = format!("{} appends {lsn:?} out of order", self.replica);
            return Err(Violation::new(MEMORY, what));
        }
        self.records.push(seen);
        if let Seen::Accepted { slot, hash, .. } | Seen::Chosen { slot, hash } = seen {
            *entry(&mut self.held, slot) = Some(hash);
        }
        Ok(())
    }

    /// The WAL reports that everything up to `durable` is on disk. Passes this on to the checker of agreement.
    pub fn advance(&mut self, durable: Lsn, agreement: &mut Agreement) -> Result<(), Violation> {
        while self.durable < durable {
            let Some(seen) = self.records.get(self.durable.0 as usize).copied() else {
                let what = format!(
                    "{} claims {durable:?} durable, which is not written",
                    self.replica
                );
                return Err(Violation::new(DURABILITY, what));
            };
            self.durable = self.durable.next();
            match seen {
                Seen::Promised { ballot } => self.promise(ballot, agreement),
                Seen::Accepted {
                    slot, ballot, hash, ..
                } => {
                    self.promise(ballot, agreement);
                    *entry(&mut self.newest, slot) = Some((ballot, hash));
                    agreement.accepted(self.replica, slot, ballot, hash)?;
                }
                Seen::Chosen { slot, hash } => {
                    *entry(&mut self.newest, slot) = Some((Ballot::ZERO, hash));
                }
                Seen::Trimmed { floor } => self.floor = self.floor.max(floor),
            }
        }
        Ok(())
    }

    fn promise(&mut self, ballot: Ballot, agreement: &mut Agreement) {
        self.promised = self.promised.max(ballot);
        agreement.promised(self.replica, self.promised);
    }

    /// Checks the result of a recovery: it must contain everything that was durable, or a hole in its place, and
    /// nothing that was never written.
    pub fn recovered(&mut self, found: &Found, agreement: &mut Agreement) -> Result<(), Violation> {
        let wrong = |what: String| Err(Violation::new(MEMORY, what));
        for (lsn, seen) in &found.records {
            let written = self.records.get(lsn.0 as usize - 1);
            if written != Some(seen) {
                return wrong(format!(
                    "{} found {seen:?} at {lsn:?}, written was {written:?}",
                    self.replica
                ));
            }
        }
        let (first, last) = (found.first(), found.last);
        let lost: u64 = found
            .holes
            .iter()
            .map(|(first, next)| next.0 - first.0)
            .sum();
        if last < self.durable || found.records.len() as u64 + lost != last.next().0 - first.0 {
            return wrong(format!(
                "{} found {} records and {lost} lost ones up to {last:?}, durable were all up to {:?}",
                self.replica,
                found.records.len(),
                self.durable
            ));
        }
        self.check_passed_over(first, found.covers)?;
        self.records.truncate(last.0 as usize);
        let before = self.open(agreement);
        self.held.clear();
        for seen in &self.records {
            if let Seen::Accepted { slot, hash, .. } | Seen::Chosen { slot, hash } = seen {
                *entry(&mut self.held, *slot) = Some(*hash);
            }
        }
        for (slot, hash) in before {
            if lost > 0 || self.held(slot) != Some(hash) {
                agreement.lost(self.replica, slot, hash);
            }
        }
        self.advance(last, agreement)?;
        if lost > 0 {
            self.newest_from(&found.records);
        }
        self.settled = Slot::ZERO;
        self.vouched = (Ballot::ZERO, Slot::ZERO);
        self.covered(found.covers);
        Ok(())
    }

    /// Everything that a start skips was trimmed or is part of its snapshot.
    fn check_passed_over(&self, first: Lsn, covers: Slot) -> Result<(), Violation> {
        let passed_over = &self.records[..first.0 as usize - 1];
        let gone = self.floor.previous().max(covers);
        for seen in passed_over {
            if let Seen::Accepted { slot, .. } | Seen::Chosen { slot, .. } = seen
                && *slot > gone
            {
                let what = format!(
                    "{} passes over a record of {slot}, its snapshot covers {covers} and it trimmed to {gone}",
                    self.replica
                );
                return Err(Violation::new(MEMORY, what));
            }
        }
        Ok(())
    }

    /// A durable snapshot covers every slot up to this one, and all of them must be chosen.
    pub fn covered(&mut self, slot: Slot) {
        self.settled = self.settled.max(slot);
    }

    /// Nothing may be trimmed before the floor has been recorded durably, and there must be a snapshot that covers it.
    pub fn check_trim(&self, floor: Slot, covers: Slot) -> Result<(), Violation> {
        let (replica, durable) = (self.replica, self.floor);
        if floor > durable {
            let what = format!("{replica} trims to {floor}, durable is the floor {durable} only");
            return Err(Violation::new(DURABILITY, what));
        }
        if floor.previous() > covers {
            let what = format!("{replica} trims to {floor}, its snapshots cover {covers} only");
            return Err(Violation::new(DURABILITY, what));
        }
        Ok(())
    }

    /// Lost records are no longer durable until they are written again.
    fn newest_from(&mut self, records: &[(Lsn, Seen)]) {
        self.settled = Slot::ZERO;
        self.vouched = (Ballot::ZERO, Slot::ZERO);
        self.newest.clear();
        for (_, seen) in records {
            match seen {
                Seen::Accepted {
                    slot, ballot, hash, ..
                } => {
                    *entry(&mut self.newest, *slot) = Some((*ballot, *hash));
                }
                Seen::Chosen { slot, hash } => {
                    *entry(&mut self.newest, *slot) = Some((Ballot::ZERO, *hash));
                }
                Seen::Promised { .. } | Seen::Trimmed { .. } => {}
            }
        }
    }

    /// Checks an outgoing message against what is durable, and remembers what it promises.
    pub fn check_sent(
        &mut self,
        message: &Message,
        life: u64,
        agreement: &Agreement,
    ) -> Result<(), Violation> {
        match message {
            Message::Prepare(prepare) => self.check_prepare(prepare.ballot, life),
            Message::Promise(promise) => self.check_promise(promise, agreement),
            Message::Accepted(accepted) => {
                self.check_accepted(accepted.ballot, accepted.through, agreement)
            }
            Message::Chosen(chosen) => self.check_chosen(chosen.from, &chosen.values, agreement),
            Message::Relayed(accept) => {
                self.check_chosen(accept.slot, std::slice::from_ref(&accept.value), agreement)
            }
            Message::Relay(relay) if relay.count > 0 => {
                self.check_claim("asks a relay for", Slot(relay.slots().end - 1), agreement)
            }
            Message::Accept(accept) if accept.ballot.replica != self.replica => {
                let what = format!("{} proposes at {}", self.replica, accept.ballot);
                Err(Violation::new(AGREEMENT_OF_BALLOTS, what))
            }
            Message::SnapshotPart(SnapshotPart { snapshot, .. }) => {
                self.check_claim("hands out a snapshot of", snapshot.slot, agreement)
            }
            Message::TakeOver(TakeOver { commit_index, .. }) => {
                self.check_claim("hands over at", *commit_index, agreement)
            }
            Message::Confirmed(confirmed) => self.check_confirmed(confirmed.confirmation.ballot),
            Message::ReadIndex(read_index) => {
                self.check_claim("lets others read at", read_index.commit_index, agreement)
            }
            // The others promise nothing that a disk could take back.
            _ => Ok(()),
        }
    }

    fn check_prepare(&mut self, ballot: Ballot, life: u64) -> Result<(), Violation> {
        let (highest, of_life) = self.prepared;
        if ballot.replica != self.replica
            || ballot < highest
            || ballot == highest && life != of_life
        {
            let what = format!(
                "{} asks for {ballot} after {highest} in another life",
                self.replica
            );
            return Err(Violation::new(AGREEMENT_OF_BALLOTS, what));
        }
        self.prepared = (ballot, life);
        if self.promised < ballot {
            let what = format!("{} asks for {ballot} before it is durable", self.replica);
            return Err(Violation::new(DURABILITY, what));
        }
        Ok(())
    }

    fn check_promise(&mut self, promise: &Promise, agreement: &Agreement) -> Result<(), Violation> {
        let ballot = promise.ballot;
        if self.promised < ballot {
            let what = format!("{} promises {ballot} before it is durable", self.replica);
            return Err(Violation::new(DURABILITY, what));
        }
        if ballot < self.promised_to_others {
            let what = format!(
                "{} promises {ballot} after {}",
                self.replica, self.promised_to_others
            );
            return Err(Violation::new(MEMORY, what));
        }
        self.promised_to_others = ballot;
        if let Some((slot, at)) = left_out(&self.acknowledged, promise, agreement).next() {
            return Err(self.forgets(slot, at, ballot));
        }
        // A replica that has lost records may not withdraw anything that may be chosen. It may drop the rest once it
        // holds everything that a later leader knows to be chosen: that leader was elected by others, which had
        // accepted nothing for the later slots and accept nothing for them below its ballot any more, so these can no
        // longer be chosen at an earlier one (`synod_engine::paxos::repair`). This check examines the disks of all
        // acceptors instead of relying on that argument.
        for (slot, at) in left_out(&self.acknowledged_before_loss, promise, agreement) {
            if agreement.may_be_chosen(self.replica, slot, at) {
                return Err(self.forgets(slot, at, ballot));
            }
            self.forgotten += 1;
        }
        Ok(())
    }

    fn forgets(&self, slot: Slot, acknowledged_at: Ballot, promised: Ballot) -> Violation {
        let what = format!(
            "{} acknowledged {slot} at {acknowledged_at} and its promise of {promised} does not say so",
            self.replica
        );
        Violation::new(MEMORY, what)
    }

    fn check_confirmed(&self, ballot: Ballot) -> Result<(), Violation> {
        if ballot < self.promised_to_others {
            let what = format!(
                "{} confirms {ballot} after it promised {}",
                self.replica, self.promised_to_others
            );
            return Err(Violation::new(MEMORY, what));
        }
        Ok(())
    }

    fn check_accepted(
        &mut self,
        ballot: Ballot,
        through: Slot,
        agreement: &Agreement,
    ) -> Result<(), Violation> {
        if ballot < self.promised_to_others {
            let what = format!(
                "{} acknowledges at {ballot} after it promised {}",
                self.replica, self.promised_to_others
            );
            return Err(Violation::new(MEMORY, what));
        }
        while self.newest_is_chosen(self.settled.next(), agreement) {
            self.settled = self.settled.next();
        }
        let (at, said) = self.vouched;
        let checked = self
            .settled
            .max(if at == ballot { said } else { Slot::ZERO });
        for slot in (checked.0 + 1..=through.0).map(Slot) {
            let newest = self.newest.get(slot.0 as usize - 1).copied().flatten();
            let at_ballot = newest.is_some_and(|(at, _)| at == ballot);
            if !at_ballot && !self.newest_is_chosen(slot, agreement) {
                let what = format!(
                    "{} acknowledges {slot} at {ballot}, its disk has {newest:?}",
                    self.replica
                );
                return Err(Violation::new(DURABILITY, what));
            }
        }
        self.vouched = (ballot, through.max(checked));
        note_acknowledged(&mut self.acknowledged, (ballot, through));
        Ok(())
    }

    fn newest_is_chosen(&self, slot: Slot, agreement: &Agreement) -> bool {
        let newest = self.newest.get(slot.0 as usize - 1).copied().flatten();
        newest.is_some_and(|(_, hash)| agreement.chosen(slot) == Some(hash))
    }

    fn check_chosen(
        &self,
        from: Slot,
        values: &[synod_engine::message::Value],
        agreement: &Agreement,
    ) -> Result<(), Violation> {
        for (slot, value) in (from.0..).map(Slot).zip(values) {
            if agreement.chosen(slot) != Some(Agreement::hash_of(value)) {
                let what = format!(
                    "{} hands out a value for {slot} that was never chosen",
                    self.replica
                );
                return Err(Violation::new(super::AGREEMENT, what));
            }
        }
        Ok(())
    }
}

const AGREEMENT_OF_BALLOTS: &str = "no ballot is used twice";

/// Keeps an entry unless another one has a higher ballot and slot.
fn note_acknowledged(acknowledged: &mut Vec<(Ballot, Slot)>, news: (Ballot, Slot)) {
    let covers = |a: &(Ballot, Slot), b: &(Ballot, Slot)| a.0 >= b.0 && a.1 >= b.1;
    if !acknowledged.iter().any(|known| covers(known, &news)) {
        acknowledged.retain(|known| !covers(&news, known));
        acknowledged.push(news);
    }
}

/// Slots above the commit index of a promise that were acknowledged at a ballot, and for which the promise contains
/// neither that ballot nor a later one.
fn left_out<'a>(
    acknowledged: &'a [(Ballot, Slot)],
    promise: &'a Promise,
    agreement: &'a Agreement,
) -> impl Iterator<Item = (Slot, Ballot)> + 'a {
    let slots = acknowledged.iter().flat_map(|(at, through)| {
        let above = promise.commit_index.0 + 1..=through.0;
        above.map(|slot| (Slot(slot), *at))
    });
    slots.filter(|(slot, at)| {
        let told = promise.ballots().find(|(told, _)| told == slot);
        !told.is_some_and(|(_, ballot)| ballot >= *at || agreement.is_chosen_value(*slot, ballot))
    })
}

fn entry<T: Copy>(table: &mut Vec<Option<T>>, slot: Slot) -> &mut Option<T> {
    let index = slot.0 as usize - 1;
    if table.len() <= index {
        table.resize(index + 1, None);
    }
    &mut table[index]
}

#[cfg(test)]
mod tests;
