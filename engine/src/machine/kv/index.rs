//! A hash table from keys to the places of their entries, which grows without long pauses.
//!
//! It consists of many small tables that grow independently, so that only a few thousand small entries are moved at
//! once instead of millions. An entry stores half of the hash of its key, so that growing never looks at the keys, and eight entries
//! share a line of the cache. The order of entries depends on the hashes and is never exposed.

use std::hash::{BuildHasher, RandomState};

use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The number of tables.
const SHARDS: usize = 256;
/// The bits of a hash that select the table. The lower half does everything else.
const SHARD_SHIFT: u32 = 32;

#[derive(Clone, Debug)]
pub struct Index {
    shards: Box<[HashTable<Entry>]>,
    /// Random for each index: keys come from clients, who must not be able to construct collisions. Nothing outside
    /// the table depends on it.
    seed: u64,
    len: usize,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The lower half of the key's hash.
    hash: u32,
    place: u32,
}

impl Entry {
    /// The hash that the table knows: it selects the bucket by the lowest bits and distinguishes its entries by the highest.
    fn spread(&self) -> u64 {
        spread(self.hash)
    }
}

impl Index {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn hash(&self, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, self.seed)
    }

    /// The place of the key with this hash. `is_it` tells whether a place holds the key.
    pub fn get(&self, hash: u64, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        let half = hash as u32;
        let found = self.shards[shard(hash)].find(spread(half), |entry| {
            entry.hash == half && is_it(entry.place)
        });
        found.map(|entry| entry.place)
    }

    /// The place of a key with this hash. There is hardly ever more than one.
    #[inline]
    pub fn first(&self, hash: u64) -> Option<u32> {
        self.get(hash, |_| true)
    }

    /// Adds the place of a key that is not in the index.
    pub fn insert(&mut self, hash: u64, place: u32) {
        let half = hash as u32;
        let entry = Entry { hash: half, place };
        self.shards[shard(hash)].insert_unique(spread(half), entry, Entry::spread);
        self.len += 1;
    }

    pub fn remove(&mut self, hash: u64, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        let (half, table) = (hash as u32, &mut self.shards[shard(hash)]);
        let found = table
            .find_entry(spread(half), |entry| {
                entry.hash == half && is_it(entry.place)
            })
            .ok()?;
        self.len -= 1;
        Some(found.remove().0.place)
    }
}

impl Default for Index {
    fn default() -> Index {
        Index {
            shards: (0..SHARDS).map(|_| HashTable::new()).collect(),
            seed: RandomState::new().hash_one(0),
            len: 0,
        }
    }
}

fn spread(half: u32) -> u64 {
    u64::from(half) << 32 | u64::from(half)
}

/// Tables of equal size would all double within a few thousand keys, which stops a replica like one large table. So their shares rise
/// from the first to twice as much for the last, by the curve x(4 − x)/3 between 0 and 1.
fn shard(hash: u64) -> usize {
    const ONE: u64 = 1 << 16;
    let x = (hash >> SHARD_SHIFT) % ONE;
    (x * (4 * ONE - x) / (3 * ONE * ONE / SHARDS as u64)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_hash_has_a_table() {
        assert_eq!([0, u64::MAX].map(shard), [0, SHARDS - 1]);
    }

    #[test]
    fn few_tables_grow_at_the_same_time() {
        let mut index = Index {
            seed: 1,
            ..Index::default()
        };
        let room = |index: &Index| index.shards.iter().map(HashTable::capacity).sum::<usize>();
        for keys in (0..1_000_000_u32).step_by(10_000) {
            let before = room(&index);
            for key in keys..keys + 10_000 {
                index.insert(index.hash(&key.to_le_bytes()), key);
            }
            let moved = room(&index) - before;
            assert!(
                moved < 60_000,
                "{moved} entries were moved for 10,000 keys after {keys}"
            );
        }
    }
}
