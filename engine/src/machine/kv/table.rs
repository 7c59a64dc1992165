//! The hash map of the key-value machine, laid out so that a snapshot can be taken while commands change it.
//!
//! Every entry has a fixed place, and the snapshot visits the places in order. An entry that changes before its turn
//! is saved first, so that a snapshot costs each command at most one copy of what it overwrites, and unchanged entries
//! are never copied. Without a snapshot, a change costs one additional branch.

use std::ops::Range;

use bytes::{BufMut, BytesMut};

use crate::seams::PREFETCH_MAX;
use crate::walk::{SnapshotWalk, Stamp};

use super::index::Index;
use super::places::Places;

/// An entry of a piece also has the length of its value.
const LENGTH_BYTES: usize = 4;
/// A CPU loads memory in lines of this size.
const LINE_BYTES: usize = 64;
/// Saved entries are collected in buffers of about this size, so that none is moved as a buffer grows.
const SAVED_PART_BYTES: usize = 64 << 10;

#[derive(Clone, Debug)]
pub struct Table {
    /// The place of each key.
    index: Index,
    places: Places<Place>,
    /// Free places.
    free: Vec<u32>,
    walk: SnapshotWalk<Range<usize>>,
}

#[derive(Clone, Debug)]
struct Place {
    /// The length of the key (u16), the key and the value, side by side in memory. Empty while the place is free.
    entry: Box<[u8]>,
    stamp: Stamp,
}

impl Place {
    fn new(key: &[u8], value: &[u8], stamp: Stamp) -> Place {
        let length = u16::try_from(key.len()).expect("keys are short");
        Place {
            entry: [&length.to_le_bytes(), key, value].concat().into(),
            stamp,
        }
    }

    fn is(&self, key: &[u8]) -> bool {
        self.entry().is_some_and(|(own, _)| own == key)
    }

    /// The key and the value.
    fn entry(&self) -> Option<(&[u8], &[u8])> {
        let (length, rest) = self.entry.split_first_chunk()?;
        Some(rest.split_at(usize::from(u16::from_le_bytes(*length))))
    }

    fn value(&self) -> &[u8] {
        self.entry().map_or(&[], |(_, value)| value)
    }

    /// Returns whether the new value is as long as the old one, and has replaced it.
    fn overwrite(&mut self, value: &[u8]) -> bool {
        let length = self.value().len();
        let begin = self.entry.len() - length;
        if length == value.len() {
            self.entry[begin..].copy_from_slice(value);
        }
        length == value.len()
    }
}

impl Table {
    pub fn len(&self) -> usize {
        self.index.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let place = self.find(self.index.hash(key), key)?;
        Some(self.places[place as usize].value())
    }

    fn find(&self, hash: u64, key: &[u8]) -> Option<u32> {
        self.index
            .get(hash, |place| self.places[place as usize].is(key))
    }

    /// Loads the entries of the first [`PREFETCH_MAX`] of these keys into the cache of the CPU. An entry is behind several places in
    /// memory, one leading to the next. Those of different keys do not depend on each other, so the CPU fetches them side by side if
    /// the instructions between them are few.
    pub fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        let mut hashes = [0; PREFETCH_MAX];
        let hashed = hashes.iter_mut().zip(keys);
        let count = hashed
            .map(|(hash, key)| *hash = self.index.hash(key))
            .count();
        if count == 1 {
            return;
        }
        let mut places = [None; PREFETCH_MAX];
        for (place, hash) in places.iter_mut().zip(&hashes[..count]) {
            *place = self.index.first(*hash);
        }
        let mut entries: [&[u8]; PREFETCH_MAX] = [&[]; PREFETCH_MAX];
        for (entry, place) in entries.iter_mut().zip(places.iter().flatten()) {
            *entry = &self.places[*place as usize].entry;
        }
        let mut seen = 0;
        for entry in &entries {
            let parts = [entry.first(), entry.get(LINE_BYTES), entry.last()];
            seen ^= parts
                .into_iter()
                .flatten()
                .fold(0, |seen, byte| seen ^ byte);
        }
        std::hint::black_box(seen);
    }

    /// All entries, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.places.iter().filter_map(Place::entry)
    }

    /// A value of the same length is overwritten in place, so that the steady state allocates nothing.
    pub fn put(&mut self, key: &[u8], value: &[u8]) {
        let hash = self.index.hash(key);
        let Some(place) = self.find(hash, key) else {
            return self.insert(hash, key, value);
        };
        self.save(place);
        let present = &mut self.places[place as usize];
        if !present.overwrite(value) {
            *present = Place::new(key, value, present.stamp);
        }
    }

    /// Allocators round sizes up, so a long value mostly grows where it is.
    pub fn append(&mut self, key: &[u8], bytes: &[u8]) {
        let hash = self.index.hash(key);
        let Some(place) = self.find(hash, key) else {
            return self.insert(hash, key, bytes);
        };
        self.save(place);
        let entry = &mut self.places[place as usize].entry;
        let mut longer = std::mem::take(entry).into_vec();
        longer.reserve_exact(bytes.len());
        longer.extend_from_slice(bytes);
        *entry = longer.into();
    }

    /// Returns whether the key existed.
    pub fn remove(&mut self, key: &[u8]) -> bool {
        let (hash, places) = (self.index.hash(key), &self.places);
        let removed = self
            .index
            .remove(hash, |place| places[place as usize].is(key));
        let Some(place) = removed else {
            return false;
        };
        self.save(place);
        self.places[place as usize].entry = Box::default();
        self.free.push(place);
        true
    }

    fn insert(&mut self, hash: u64, key: &[u8], value: &[u8]) {
        let entry = Place::new(key, value, self.walk.stamp());
        let place = match self.free.pop() {
            Some(place) => {
                self.places[place as usize] = entry;
                place
            }
            None => {
                let place = u32::try_from(self.places.len()).expect("fewer than 2^32 keys");
                self.places.push(entry);
                place
            }
        };
        self.index.insert(hash, place);
    }

    /// Starts a snapshot of the current entries. Any earlier one is abandoned.
    pub fn begin_walk(&mut self) {
        self.walk.begin(0..self.places.len());
    }

    pub fn limit_walk(&mut self, bytes_max: usize) {
        self.walk.limit(bytes_max);
    }

    pub fn end_walk(&mut self) {
        self.walk.end();
    }

    /// Bytes of saved entries that have not been written yet.
    pub fn saved_bytes(&self) -> usize {
        self.walk.saved_bytes()
    }

    /// Appends the next entries of the snapshot, about `bytes_max` bytes. Returns whether there are more.
    pub fn step_walk(&mut self, bytes_max: usize, out: &mut BytesMut) -> bool {
        let places = &mut self.places;
        self.walk.step(bytes_max, out, |index, now, out| {
            let Place { entry, stamp } = &mut places[index];
            if !entry.is_empty() && stamp.renew(now) {
                put_entry(out, &places[index]);
            }
        })
    }

    /// Saves an entry for the snapshot, unless the snapshot has already visited it.
    fn save(&mut self, place: u32) {
        if self.walk.is_idle() {
            return;
        }
        let place = &mut self.places[place as usize];
        if self.walk.must_save(&mut place.stamp) {
            let length = LENGTH_BYTES + place.entry.len();
            self.walk.save(length, |out| put_entry(out, place));
        }
    }

    /// Restores entries written by a snapshot. Returns false if they are malformed.
    pub fn restore(&mut self, mut entries: &[u8]) -> bool {
        while !entries.is_empty() {
            let Some((key, value, rest)) = take_entry(entries) else {
                return false;
            };
            // A snapshot contains each key once.
            let hash = self.index.hash(key);
            if self.find(hash, key).is_some() {
                return false;
            }
            self.insert(hash, key, value);
            entries = rest;
        }
        true
    }
}

impl Default for Table {
    fn default() -> Table {
        Table {
            index: Index::default(),
            places: Places::default(),
            free: Vec::new(),
            walk: SnapshotWalk::new(SAVED_PART_BYTES),
        }
    }
}

fn put_entry(out: &mut BytesMut, place: &Place) {
    let (key, value) = place.entry().expect("only what is there is written");
    out.put_u16_le(u16::try_from(key.len()).expect("keys are short"));
    out.put_u32_le(u32::try_from(value.len()).expect("values are part of a command"));
    out.put_slice(key);
    out.put_slice(value);
}

pub(super) fn take_entry(entries: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let (key_bytes, rest) = entries.split_first_chunk::<2>()?;
    let (value_bytes, rest) = rest.split_first_chunk::<4>()?;
    let (key, rest) = rest.split_at_checked(usize::from(u16::from_le_bytes(*key_bytes)))?;
    let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*value_bytes) as usize)?;
    Some((key, value, rest))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Act {
        Put(u8, Vec<u8>),
        Append(u8, u8),
        Remove(u8),
        Begin,
        Step(usize),
    }

    fn act() -> impl Strategy<Value = Act> {
        prop_oneof![
            4 => (0u8..12, proptest::collection::vec(any::<u8>(), 0..6)).prop_map(|(k, v)| Act::Put(k, v)),
            2 => (0u8..12, any::<u8>()).prop_map(|(k, v)| Act::Append(k, v)),
            2 => (0u8..12).prop_map(Act::Remove),
            1 => Just(Act::Begin),
            4 => (1usize..30).prop_map(Act::Step),
        ]
    }

    type Contents = BTreeMap<Vec<u8>, Vec<u8>>;

    fn contents(table: &Table) -> Contents {
        table
            .iter()
            .map(|(k, v)| (k.to_vec(), v.to_vec()))
            .collect()
    }

    proptest! {
        #[test]
        fn a_walk_gives_what_was_there_when_it_began_whatever_changes_meanwhile(
            acts in proptest::collection::vec(act(), 0..120),
        ) {
            let mut table = Table::default();
            let mut walked: Option<(Contents, BytesMut)> = None;
            let mut oracle = BTreeMap::new();
            for act in acts {
                match act {
                    Act::Put(key, value) => {
                        table.put(&[key], &value);
                        oracle.insert(vec![key], value);
                    }
                    Act::Append(key, byte) => {
                        table.append(&[key], &[byte]);
                        oracle.entry(vec![key]).or_default().push(byte);
                    }
                    Act::Remove(key) => {
                        prop_assert_eq!(table.remove(&[key]), oracle.remove(&vec![key]).is_some());
                    }
                    Act::Begin => {
                        table.begin_walk();
                        walked = Some((oracle.clone(), BytesMut::new()));
                    }
                    Act::Step(bytes) => {
                        if let Some((then, out)) = &mut walked
                            && !table.step_walk(bytes, out)
                        {
                            let mut restored = Table::default();
                            prop_assert!(restored.restore(out));
                            prop_assert_eq!(&contents(&restored), &*then);
                            prop_assert_eq!(table.saved_bytes(), 0);
                            walked = None;
                        }
                    }
                }
                // Of keys that are there and others.
                let keys: Vec<[u8; 1]> = (0..12).map(|key| [key]).collect();
                table.prefetch(keys.iter().map(|key| &key[..]));
                prop_assert_eq!(&contents(&table), &oracle);
                prop_assert_eq!(table.len(), oracle.len());
            }
        }

        #[test]
        fn garbage_is_refused_not_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
            let _ = Table::default().restore(&bytes);
        }
    }
}
