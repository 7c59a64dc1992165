//! A key-value store of byte strings with get, put, delete and compare-and-swap.
//!
//! ```text
//! command: op u8 | key length u16 | key | rest
//!   get 1, delete 3: rest is empty      put 2: rest is the value
//!   cas 4: rest is  expected? u8 (0 absent, 1 present) | expected length u32 | expected | new value
//! reply: code u8 | value
//!   (empty: the replies of the request were too long together)
//!   0 done   1 value follows   2 not found   3 compare failed, actual value follows   4 malformed command
//! ```
//!
//! Whatever needs more than one of these at once, or a time, is a command of several [`Step`]s, which begins with 5. Only such
//! commands know what time it is. For the others a key is there until one of them has removed it.

mod deadlines;
mod index;
mod outcome;
mod places;
mod run;
mod steps;
mod table;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::reply::Reply;
use crate::seams::StateMachine;

use deadlines::Deadlines;
use table::Table;

pub use outcome::{Outcome, Outcomes, StepsReply};
pub use run::number;
pub use steps::{Condition, Lifetime, Step, Steps, UnixMs};

/// The kinds of pieces in a snapshot.
const PIECE_HASH: u8 = 0;
const PIECE_ENTRIES: u8 = 1;
const PIECE_DEADLINES: u8 = 2;

const GET: u8 = 1;
const PUT: u8 = 2;
const DELETE: u8 = 3;
const CAS: u8 = 4;

const DONE: u8 = 0;
const VALUE: u8 = 1;
const NOT_FOUND: u8 = 2;
const MISMATCH: u8 = 3;
const MALFORMED: u8 = 4;

/// The key-value store as a state machine. It executes [`KvCommand`]s and answers with [`KvReply`]s.
#[derive(Clone, Debug, Default)]
pub struct KvMachine {
    values: Table,
    /// Only of keys in `values`.
    deadlines: Deadlines,
    /// Chained over every command and the part of its reply that was kept, so that equal histories have equal hashes.
    hash: u64,
    /// The hash when the current snapshot began, until it is written.
    snapshot_hash: Option<u64>,
    /// Whether the current snapshot has all values, so that only their ends are missing.
    snapshot_has_values: bool,
}

/// A command of the key-value store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KvCommand<'a> {
    /// Returns a value.
    Get {
        /// The key to look up.
        key: &'a [u8],
    },
    /// Sets a value.
    Put {
        /// The key to set.
        key: &'a [u8],
        /// The new value.
        value: &'a [u8],
    },
    /// Removes a key.
    Delete {
        /// The key to remove.
        key: &'a [u8],
    },
    /// Sets `value` if the current value equals `expected`, where `None` means that the key must not exist.
    Cas {
        /// The key to set.
        key: &'a [u8],
        /// The expected current value.
        expected: Option<&'a [u8]>,
        /// The new value.
        value: &'a [u8],
    },
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KvReply {
    /// The value was set or removed.
    Done,
    /// The value of the key.
    Value(Bytes),
    /// The key does not exist.
    NotFound,
    /// The comparison failed. This is the current value, if any.
    Mismatch(Option<Bytes>),
    /// The command was malformed and had no effect.
    Malformed,
    /// The command was executed, but the replies to its request were too long in total to be kept.
    Dropped,
}

/// The maximum length of a key in bytes.
pub const KEY_BYTES_MAX: usize = u16::MAX as usize;

/// How long a value can become by [`Step::Append`]. Other commands are limited by their own length.
pub const VALUE_BYTES_MAX: usize = 256 << 10;
/// One command may append so many times to values of any length. Further appends fail if the values are long.
pub const APPENDS_MAX: usize = 64;

impl<'a> KvCommand<'a> {
    /// The key that the command concerns.
    pub fn key(&self) -> &'a [u8] {
        match self {
            KvCommand::Get { key }
            | KvCommand::Put { key, .. }
            | KvCommand::Delete { key }
            | KvCommand::Cas { key, .. } => key,
        }
    }
    /// Encodes the command, unless its key is longer than [`KEY_BYTES_MAX`].
    pub fn encode(&self) -> Option<Bytes> {
        let mut out = BytesMut::new();
        let (op, key) = match self {
            KvCommand::Get { key } => (GET, key),
            KvCommand::Put { key, .. } => (PUT, key),
            KvCommand::Delete { key } => (DELETE, key),
            KvCommand::Cas { key, .. } => (CAS, key),
        };
        out.put_u8(op);
        out.put_u16_le(u16::try_from(key.len()).ok()?);
        out.put_slice(key);
        match self {
            KvCommand::Get { .. } | KvCommand::Delete { .. } => {}
            KvCommand::Put { value, .. } => out.put_slice(value),
            KvCommand::Cas {
                expected, value, ..
            } => {
                out.put_u8(u8::from(expected.is_some()));
                let expected = expected.unwrap_or_default();
                out.put_u32_le(u32::try_from(expected.len()).ok()?);
                out.put_slice(expected);
                out.put_slice(value);
            }
        }
        Some(out.freeze())
    }

    /// Decodes a command, if the bytes are one.
    pub fn decode(command: &[u8]) -> Option<KvCommand<'_>> {
        let (op, rest) = command.split_first()?;
        let (length, rest) = rest.split_first_chunk::<2>()?;
        let (key, rest) = rest.split_at_checked(usize::from(u16::from_le_bytes(*length)))?;
        match *op {
            GET if rest.is_empty() => Some(KvCommand::Get { key }),
            DELETE if rest.is_empty() => Some(KvCommand::Delete { key }),
            PUT => Some(KvCommand::Put { key, value: rest }),
            CAS => {
                let (present, rest) = rest.split_first()?;
                let (length, rest) = rest.split_first_chunk::<4>()?;
                let length = u32::from_le_bytes(*length) as usize;
                let (expected, value) = rest.split_at_checked(length)?;
                let expected = match *present {
                    0 if expected.is_empty() => None,
                    1 => Some(expected),
                    _ => return None,
                };
                Some(KvCommand::Cas {
                    key,
                    expected,
                    value,
                })
            }
            _ => None,
        }
    }
}

impl KvReply {
    /// Decodes a reply, if the bytes are one.
    pub fn decode(mut reply: Bytes) -> Option<KvReply> {
        if reply.is_empty() {
            return Some(KvReply::Dropped);
        }
        match reply.get_u8() {
            DONE => Some(KvReply::Done),
            VALUE => Some(KvReply::Value(reply)),
            NOT_FOUND => Some(KvReply::NotFound),
            MISMATCH => match reply.try_get_u8().ok()? {
                0 => Some(KvReply::Mismatch(None)),
                _ => Some(KvReply::Mismatch(Some(reply))),
            },
            MALFORMED => Some(KvReply::Malformed),
            _ => None,
        }
    }
}

impl KvMachine {
    /// The number of keys.
    pub fn len(&self) -> usize {
        self.values.len()
    }

    /// Whether the store is empty.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// All entries, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.values.iter()
    }

    fn get(&self, key: &[u8], reply: &mut Reply<'_>) {
        match self.values.get(key) {
            None => reply.put_u8(NOT_FOUND),
            Some(value) => {
                reply.put_u8(VALUE);
                reply.put_slice(value);
            }
        }
    }

    fn put(&mut self, key: &[u8], value: &[u8]) {
        self.values.put(key, value);
        self.deadlines.forget(key);
    }

    /// Returns whether the key existed.
    fn remove(&mut self, key: &[u8]) -> bool {
        self.deadlines.forget(key);
        self.values.remove(key)
    }

    fn execute(&mut self, command: &[u8], reply: &mut Reply<'_>) {
        match KvCommand::decode(command) {
            None => match Steps::decode(command) {
                Some(steps) => self.run_steps(steps, reply),
                None => reply.put_u8(MALFORMED),
            },
            Some(KvCommand::Get { key }) => self.get(key, reply),
            Some(KvCommand::Put { key, value }) => {
                self.put(key, value);
                reply.put_u8(DONE);
            }
            Some(KvCommand::Delete { key }) => {
                let present = self.remove(key);
                reply.put_u8(if present { DONE } else { NOT_FOUND });
            }
            Some(KvCommand::Cas {
                key,
                expected,
                value,
            }) => {
                let present = self.values.get(key);
                if present == expected {
                    self.put(key, value);
                    reply.put_u8(DONE);
                } else {
                    reply.put_u8(MISMATCH);
                    reply.put_u8(u8::from(present.is_some()));
                    reply.put_slice(present.unwrap_or_default());
                }
            }
        }
    }
}

impl StateMachine for KvMachine {
    fn apply(&mut self, command: &[u8], reply: &mut Reply<'_>) {
        self.execute(command, reply);
        self.hash = xxh3_64_with_seed(command, self.hash);
        self.hash = xxh3_64_with_seed(reply.kept(), self.hash);
    }

    /// A query can be a get, or steps that only read. Anything else is malformed here.
    fn query(&self, query: &[u8], reply: &mut Reply<'_>) {
        match KvCommand::decode(query) {
            Some(KvCommand::Get { key }) => self.get(key, reply),
            Some(_) => reply.put_u8(MALFORMED),
            None => match Steps::decode(query) {
                Some(steps) => self.ask_steps(steps, reply),
                None => reply.put_u8(MALFORMED),
            },
        }
    }

    fn prefetch<'a>(&self, next: impl Iterator<Item = &'a [u8]>) {
        let commands = next.filter_map(KvCommand::decode);
        self.values.prefetch(commands.map(|command| command.key()));
    }

    /// Its key.
    fn part(&self, command: &[u8]) -> Option<u64> {
        KvCommand::decode(command).map(|command| xxh3_64(command.key()))
    }

    fn hash(&self) -> u64 {
        self.hash
    }

    fn empty(&self) -> KvMachine {
        KvMachine::default()
    }

    fn begin_snapshot(&mut self) {
        self.snapshot_hash = Some(self.hash);
        self.snapshot_has_values = false;
        self.values.begin_walk();
        self.deadlines.begin_snapshot();
    }

    fn write_snapshot(&mut self, bytes_max: usize, out: &mut BytesMut) -> bool {
        if let Some(hash) = self.snapshot_hash.take() {
            out.put_u8(PIECE_HASH);
            out.put_u64_le(hash);
            return true;
        }
        // Commands overwrite deadlines too, and their copies can't wait until all values are written.
        if self.snapshot_has_values || self.deadlines.snapshot_bytes() > self.values.saved_bytes() {
            out.put_u8(PIECE_DEADLINES);
            return self.deadlines.write_snapshot(bytes_max, out) || !self.snapshot_has_values;
        }
        out.put_u8(PIECE_ENTRIES);
        self.snapshot_has_values = !self.values.step_walk(bytes_max, out);
        !self.snapshot_has_values || self.deadlines.has_snapshot()
    }

    fn snapshot_bytes(&self) -> usize {
        self.values.saved_bytes() + self.deadlines.snapshot_bytes()
    }

    fn limit_snapshot(&mut self, bytes_max: usize) {
        self.values.limit_walk(bytes_max);
        self.deadlines.limit_snapshot(bytes_max);
    }

    fn end_snapshot(&mut self) {
        self.snapshot_hash = None;
        self.values.end_walk();
        self.deadlines.end_snapshot();
    }

    fn restore(&mut self, piece: &[u8]) -> bool {
        match piece.split_first() {
            Some((&PIECE_HASH, hash)) => match hash.try_into() {
                Ok(hash) => {
                    self.hash = u64::from_le_bytes(hash);
                    true
                }
                Err(_) => false,
            },
            Some((&PIECE_ENTRIES, entries)) => self.values.restore(entries),
            Some((&PIECE_DEADLINES, deadlines)) => self.deadlines.restore(deadlines),
            Some(_) | None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn run(machine: &mut KvMachine, command: &KvCommand<'_>) -> KvReply {
        let mut reply = Vec::new();
        let command = command.encode().expect("the key is short");
        machine.apply(&command, &mut Reply::new(&mut reply, 1 << 20));
        KvReply::decode(reply.into()).expect("replies decode")
    }

    #[derive(Clone, Debug)]
    enum Op {
        Get(u8),
        Put(u8, Vec<u8>),
        Delete(u8),
        Cas(u8, Option<Vec<u8>>, Vec<u8>),
    }

    fn op() -> impl Strategy<Value = Op> {
        let key = 0u8..4;
        let value = || proptest::collection::vec(0u8..3, 0..3);
        prop_oneof![
            key.clone().prop_map(Op::Get),
            (key.clone(), value()).prop_map(|(k, v)| Op::Put(k, v)),
            key.clone().prop_map(Op::Delete),
            (key, proptest::option::of(value()), value()).prop_map(|(k, e, v)| Op::Cas(k, e, v)),
        ]
    }

    fn oracle(map: &mut BTreeMap<u8, Vec<u8>>, op: &Op) -> KvReply {
        match op {
            Op::Get(key) => match map.get(key) {
                Some(value) => KvReply::Value(value.clone().into()),
                None => KvReply::NotFound,
            },
            Op::Put(key, value) => {
                map.insert(*key, value.clone());
                KvReply::Done
            }
            Op::Delete(key) => match map.remove(key) {
                Some(_) => KvReply::Done,
                None => KvReply::NotFound,
            },
            Op::Cas(key, expected, value) => {
                if map.get(key) == expected.as_ref() {
                    map.insert(*key, value.clone());
                    KvReply::Done
                } else {
                    KvReply::Mismatch(map.get(key).map(|value| value.clone().into()))
                }
            }
        }
    }

    proptest! {
        #[test]
        fn behaves_like_a_map(ops in proptest::collection::vec(op(), 0..60)) {
            let mut machine = KvMachine::default();
            let mut map = BTreeMap::new();
            for op in &ops {
                let (key, expected, value);
                let command = match op {
                    Op::Get(k) => { key = [*k]; KvCommand::Get { key: &key } }
                    Op::Put(k, v) => { key = [*k]; value = v.clone(); KvCommand::Put { key: &key, value: &value } }
                    Op::Delete(k) => { key = [*k]; KvCommand::Delete { key: &key } }
                    Op::Cas(k, e, v) => {
                        key = [*k]; expected = e.clone(); value = v.clone();
                        KvCommand::Cas { key: &key, expected: expected.as_deref(), value: &value }
                    }
                };
                prop_assert_eq!(run(&mut machine, &command), oracle(&mut map, op));
            }
            prop_assert_eq!(machine.len(), map.len());
        }

        #[test]
        fn any_bytes_are_a_command_or_refused(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
            if let Some(command) = KvCommand::decode(&bytes) {
                prop_assert_eq!(&command.encode().expect("the key is short")[..], &bytes[..]);
            }
            let mut machine = KvMachine::default();
            let mut reply = Vec::new();
            machine.apply(&bytes, &mut Reply::new(&mut reply, 1 << 20));
            match Steps::decode(&bytes) {
                Some(_) => prop_assert!(StepsReply::decode(&reply).is_some()),
                None => prop_assert!(KvReply::decode(reply.into()).is_some()),
            }
        }
    }
}
