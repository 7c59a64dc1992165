//! When keys end.
//!
//! Time comes from the clients: a command that has to do with it says what its sender's clock says, and the latest of these
//! times counts. It is part of the state, so it is the same on all replicas and never goes back.

use std::collections::BTreeSet;

use bytes::{BufMut, BytesMut};

use super::steps::{Lifetime, UnixMs};
use super::table::{Table, take_entry};

/// The keys that end, apart from all others: these cost nothing here.
#[derive(Clone, Debug, Default)]
pub struct Deadlines {
    /// The latest time that a command has brought.
    now: UnixMs,
    /// The end of each key that has one, in milliseconds. A table, because snapshots walk over it.
    ends: Table,
    /// The same, the first end first.
    in_order: BTreeSet<(UnixMs, Box<[u8]>)>,
    /// The time when the current snapshot began, if it has anything to say of times.
    snapshot_now: Option<UnixMs>,
}

impl Deadlines {
    pub fn now(&self) -> UnixMs {
        self.now
    }

    pub fn advance(&mut self, now: UnixMs) {
        self.now = self.now.max(now);
    }

    /// When the key ends, if it does.
    pub fn end_of(&self, key: &[u8]) -> Option<UnixMs> {
        if self.ends.is_empty() {
            return None;
        }
        let end = self.ends.get(key)?.try_into();
        Some(UnixMs(u64::from_le_bytes(end.expect("it was put as such"))))
    }

    /// Whether the key's time is over for somebody whose clock says `now`.
    pub fn is_over(&self, key: &[u8], now: UnixMs) -> bool {
        self.end_of(key).is_some_and(|end| end <= now.max(self.now))
    }

    /// The key is gone, or has become endless. Returns whether it had an end.
    pub fn forget(&mut self, key: &[u8]) -> bool {
        let Some(end) = self.end_of(key) else {
            return false;
        };
        self.ends.remove(key);
        self.in_order.remove(&(end, key.into()));
        true
    }

    /// What `lifetime` means for a key that exists. Returns whether anything changes.
    pub fn set(&mut self, key: &[u8], lifetime: Lifetime) -> bool {
        let end = match lifetime {
            Lifetime::AsBefore => return false,
            Lifetime::Endless => return self.forget(key),
            Lifetime::For(ms) => UnixMs(self.now.0.saturating_add(ms)),
            Lifetime::Until(end) => end,
        };
        self.forget(key);
        self.insert(key, end);
        true
    }

    fn insert(&mut self, key: &[u8], end: UnixMs) {
        self.ends.put(key, &end.0.to_le_bytes());
        self.in_order.insert((end, key.into()));
    }

    /// Takes out the key whose time has been over for longest.
    pub fn take_overdue(&mut self) -> Option<Box<[u8]>> {
        let (end, _) = self.in_order.first()?;
        if *end > self.now {
            return None;
        }
        let (_, key) = self.in_order.pop_first().expect("just seen");
        self.ends.remove(&key);
        Some(key)
    }

    pub fn begin_snapshot(&mut self) {
        // A store that never heard of times has the same snapshots as if there were none.
        let has_times = self.now != UnixMs::default() || !self.ends.is_empty();
        self.snapshot_now = has_times.then_some(self.now);
        self.ends.begin_walk();
    }

    /// Whether the current snapshot has anything to say of times.
    pub fn has_snapshot(&self) -> bool {
        self.snapshot_now.is_some()
    }

    /// Appends `now u64 | entries`, where the value of each entry is an end. Returns whether there are more.
    pub fn write_snapshot(&mut self, bytes_max: usize, out: &mut BytesMut) -> bool {
        out.put_u64_le(self.snapshot_now.unwrap_or(self.now).0);
        self.ends.step_walk(bytes_max, out)
    }

    pub fn snapshot_bytes(&self) -> usize {
        self.ends.saved_bytes()
    }

    pub fn limit_snapshot(&mut self, bytes_max: usize) {
        self.ends.limit_walk(bytes_max);
    }

    pub fn end_snapshot(&mut self) {
        self.snapshot_now = None;
        self.ends.end_walk();
    }

    /// Restores a piece. Returns false if it is malformed.
    pub fn restore(&mut self, piece: &[u8]) -> bool {
        let Some((now, mut entries)) = piece.split_first_chunk() else {
            return false;
        };
        self.now = UnixMs(u64::from_le_bytes(*now));
        while !entries.is_empty() {
            let Some((key, end, rest)) = take_entry(entries) else {
                return false;
            };
            let Ok(end) = end.try_into() else {
                return false;
            };
            if self.end_of(key).is_some() {
                return false;
            }
            self.insert(key, UnixMs(u64::from_le_bytes(end)));
            entries = rest;
        }
        true
    }
}
