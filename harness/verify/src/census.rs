//! All disks together: which value each slot has, which WAL supplies it, and how many disks have it.
//!
//! Three findings are distinguished. Replicas *differ* if two of them claim that different values were chosen for a slot,
//! which must never happen. A replica *lacks* a slot if neither its WAL nor a snapshot has the chosen value: it was behind,
//! its disk was full, or it stood still, and none of that breaks a promise. A chosen value was on the disks of a quorum when
//! it was acknowledged; if fewer have it now, it is *at risk*, and if none has it, it is *gone*.

use synod_engine::ids::Slot;

use super::Verdict;
use super::slots::{Held, Slots};

/// Where each slot from `first` on is found.
pub struct Census {
    first: u64,
    places: Vec<Place>,
}

/// Where the replay takes a slot from: the index of a replica, or [`NOWHERE`], and a mark if too few disks have it.
#[derive(Clone, Copy)]
struct Place(u8);

const NOWHERE: u8 = 0x7f;
const AT_RISK: u8 = 0x80;

/// Slots that a replica lacks.
#[derive(Default)]
struct Missing {
    count: u64,
    first: u64,
    last: u64,
}

impl Missing {
    fn add(&mut self, slot: Slot) {
        if self.count == 0 {
            self.first = slot.0;
        }
        self.count += 1;
        self.last = slot.0;
    }
}

impl Census {
    /// `quorum` is how many of the cluster's disks must have a slot before it counts as chosen.
    pub fn take(tables: &[Slots], quorum: usize, verdict: &mut Verdict) -> Census {
        let first = tables.iter().map(|table| table.floor.0).min().unwrap_or(1);
        let last = tables.first().map_or(0, |table| table.commit_index().0);
        let mut lacking: Vec<Missing> = tables.iter().map(|_| Missing::default()).collect();
        let mut places = Vec::with_capacity((last + 1).saturating_sub(first) as usize);
        let mut before = 0;
        for slot in (first..=last).map(Slot) {
            let chosen = chosen(tables, slot, quorum);
            let (mut copies, mut place) = (0, NOWHERE);
            for (table, at) in tables.iter().zip(0u8..) {
                let held = table.held(slot);
                if held.is_some_and(|held| Some(held.hash) == chosen) {
                    copies += 1;
                    // Whoever had the last one, so that as few WALs as possible are read twice.
                    if place == NOWHERE || at == before {
                        place = at;
                    }
                    continue;
                }
                if held.is_some_and(|held| table.claims(slot, held)) {
                    verdict.diverged += 1;
                    let replica = table.replica.0;
                    verdict.finding(|| {
                        format!("replica {replica} holds another value of slot {}", slot.0)
                    });
                } else if slot <= table.covered || slot < table.floor {
                    copies += 1;
                } else {
                    lacking[usize::from(at)].add(slot);
                }
            }
            if place != NOWHERE {
                before = place;
            }
            let risk = if copies < quorum { AT_RISK } else { 0 };
            places.push(Place(place | risk));
        }
        report_lacking(tables, &lacking, verdict);
        Census { first, places }
    }

    fn place(&self, slot: Slot) -> Place {
        let at = slot.0.checked_sub(self.first);
        let place = at.and_then(|at| self.places.get(at as usize));
        place.copied().unwrap_or(Place(NOWHERE))
    }

    /// The index of a replica whose WAL has the chosen value.
    pub fn source(&self, slot: Slot) -> Option<usize> {
        let place = self.place(slot).0 & !AT_RISK;
        (place != NOWHERE).then_some(usize::from(place))
    }

    /// Whether fewer disks than a quorum have it.
    pub fn is_at_risk(&self, slot: Slot) -> bool {
        self.place(slot).0 & AT_RISK != 0
    }

    /// The earliest slot from which a replay can go on without a gap; `None` if there is none. `starts` are slot 0 and the
    /// slots of all snapshots. The replay ends at `end`, and one may have been taken later, while the replicas were stopped.
    pub fn earliest_start(&self, starts: impl Iterator<Item = Slot>, end: Slot) -> Option<Slot> {
        let mut starts: Vec<Slot> = starts.collect();
        starts.sort_unstable();
        let newest = end.min(*starts.last()?);
        let missing = (self.first..=newest.0).rev().map(Slot);
        let missing = missing
            .into_iter()
            .find(|slot| self.source(*slot).is_none());
        let behind = missing.unwrap_or(Slot(self.first - 1));
        starts.into_iter().find(|start| *start >= behind)
    }
}

/// The hash of the value that was chosen for a slot, as far as disks can tell: what a WAL says was chosen; or else what a
/// quorum accepted; or else what was accepted last, which is what a new leader would choose.
fn chosen(tables: &[Slots], slot: Slot, quorum: usize) -> Option<u64> {
    let mut all = tables
        .iter()
        .filter_map(|table| Some((table, table.held(slot)?)));
    let (_, first) = all.next()?;
    if all.all(|(_, held)| held.hash == first.hash) {
        return Some(first.hash);
    }
    let held = || {
        let each = tables.iter();
        each.filter_map(move |table| Some((table, table.held(slot)?)))
    };
    let count = |one: &Held| held().filter(|(_, held)| held.hash == one.hash).count();
    let claimed = held().find(|(table, held)| table.claims(slot, *held));
    let accepted = held().find(|(_, held)| count(held) >= quorum);
    let last = held().max_by_key(|(_, held)| held.ballot);
    let chosen = claimed.or(accepted).or(last);
    chosen.map(|(_, held)| held.hash)
}

fn report_lacking(tables: &[Slots], lacking: &[Missing], verdict: &mut Verdict) {
    for (table, missing) in tables.iter().zip(lacking) {
        verdict.lacking += missing.count;
        if missing.count > 0 {
            verdict.finding(|| {
                format!(
                    "replica {} lacks {} of the slots {} to {}: it was behind when it stopped",
                    table.replica.0, missing.count, missing.first, missing.last
                )
            });
        }
    }
}
