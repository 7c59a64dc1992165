//! Several steps as one command, executed with nothing in between. Together they say whatever a Redis client can ask of a
//! store of byte strings: conditions, counters, lifetimes, transactions.
//!
//! ```text
//! command: 5 | now u64 | steps, at least one
//! step: op u8 | key length u16 | key | rest
//!   get 1, length 2, lifetime 3, delete 4, time 10: rest is empty
//!   put 5: lifetime | value length u32 | value
//!   add 6: amount i64      append 7: length u32 | bytes      expire 8: lifetime
//!   when 9: condition u8 | length u32 | expected | steps u32
//! condition: absent 0, present 1, equal to what is expected 2, endless 3, ending 4
//! lifetime: kind u8 (0 endless, 1 as before, 2 for, 3 until) | milliseconds u64, if the kind is 2 or 3
//! ```
//!
//! [`super::outcome`] has the replies.

use bytes::{BufMut, Bytes, BytesMut};

/// The first byte of such a command.
pub const STEPS: u8 = 5;

const GET: u8 = 1;
const LENGTH: u8 = 2;
const LIFETIME: u8 = 3;
const DELETE: u8 = 4;
const PUT: u8 = 5;
const ADD: u8 = 6;
const APPEND: u8 = 7;
const EXPIRE: u8 = 8;
const WHEN: u8 = 9;
const TIME: u8 = 10;

const ABSENT: u8 = 0;
const PRESENT: u8 = 1;
const EQUAL: u8 = 2;
const IS_ENDLESS: u8 = 3;
const IS_ENDING: u8 = 4;

const ENDLESS: u8 = 0;
const AS_BEFORE: u8 = 1;
const FOR: u8 = 2;
const UNTIL: u8 = 3;

/// Milliseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnixMs(pub u64);

impl UnixMs {
    /// Far beyond what a clock says. A command with a later time is malformed, so that lifetimes can be added to any time.
    pub const MAX: UnixMs = UnixMs((1 << 48) - 1);
}

/// A command that consists of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Steps<'a> {
    /// What the clock of its sender said.
    pub now: UnixMs,
    /// Checked when it was decoded.
    encoded: &'a [u8],
}

/// A part of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// Returns the value.
    Get {
        /// The key to look up.
        key: &'a [u8],
    },
    /// Returns how many bytes the value has.
    Length {
        /// The key to look up.
        key: &'a [u8],
    },
    /// Returns for how many milliseconds the key lasts.
    Lifetime {
        /// The key to look up.
        key: &'a [u8],
    },
    /// Removes a key.
    Delete {
        /// The key to remove.
        key: &'a [u8],
    },
    /// Sets a value.
    Put {
        /// The key to set.
        key: &'a [u8],
        /// The new value.
        value: &'a [u8],
        /// How long the key lasts from now on.
        lifetime: Lifetime,
    },
    /// Adds to a value that is a decimal number; a missing one counts as 0. Returns the sum.
    Add {
        /// The key to change.
        key: &'a [u8],
        /// What to add.
        amount: i64,
    },
    /// Appends to a value; a missing one counts as empty. Returns the new length.
    Append {
        /// The key to change.
        key: &'a [u8],
        /// What to append.
        bytes: &'a [u8],
    },
    /// Changes how long a key lasts. Does nothing if it is missing, or endless before and after.
    Expire {
        /// The key to change.
        key: &'a [u8],
        /// How long it lasts from now on.
        lifetime: Lifetime,
    },
    /// Skips the following steps unless the condition holds.
    When {
        /// The key to look at.
        key: &'a [u8],
        /// What has to be true of it.
        condition: Condition<'a>,
        /// How many steps depend on it.
        steps: u32,
    },
    /// Returns the latest time that a command has brought.
    Time,
}

/// What may be true of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition<'a> {
    /// It has no value.
    Absent,
    /// It has a value.
    Present,
    /// It has this value.
    Equal(&'a [u8]),
    /// It has a value, which lasts until it is removed.
    Endless,
    /// It has a value, which ends at some time.
    Ending,
}

/// How long a key lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// Until it is removed.
    Endless,
    /// As long as it did before.
    AsBefore,
    /// So many milliseconds from now on.
    For(u64),
    /// Until a time by the clocks of the clients.
    Until(UnixMs),
}

impl<'a> Steps<'a> {
    /// Begins a command, to which [`Step::put`] appends.
    pub fn begin(now: UnixMs, out: &mut BytesMut) {
        out.put_u8(STEPS);
        out.put_u64_le(now.0);
    }

    /// Encodes a whole command, unless a key is longer than [`super::KEY_BYTES_MAX`].
    pub fn encode(now: UnixMs, steps: &[Step<'_>]) -> Option<Bytes> {
        let mut out = BytesMut::new();
        Steps::begin(now, &mut out);
        steps
            .iter()
            .all(|step| step.put(&mut out))
            .then(|| out.freeze())
    }

    /// Decodes a command, if the bytes are one.
    pub fn decode(command: &'a [u8]) -> Option<Steps<'a>> {
        let (&[STEPS], rest) = command.split_first_chunk()? else {
            return None;
        };
        let (now, encoded) = rest.split_first_chunk()?;
        let now = UnixMs(u64::from_le_bytes(*now));
        let mut rest = encoded;
        while !rest.is_empty() {
            Step::take(&mut rest)?;
        }
        let is_sound = now <= UnixMs::MAX && !encoded.is_empty();
        is_sound.then_some(Steps { now, encoded })
    }

    /// The steps in their order.
    pub fn iter(&self) -> impl Iterator<Item = Step<'a>> + use<'a> {
        let mut rest = self.encoded;
        std::iter::from_fn(move || Step::take(&mut rest))
    }
}

impl<'a> Step<'a> {
    /// The key that the step concerns, if it concerns one.
    pub fn key(&self) -> Option<&'a [u8]> {
        match self {
            Step::Get { key }
            | Step::Length { key }
            | Step::Lifetime { key }
            | Step::Delete { key }
            | Step::Put { key, .. }
            | Step::Add { key, .. }
            | Step::Append { key, .. }
            | Step::Expire { key, .. }
            | Step::When { key, .. } => Some(key),
            Step::Time => None,
        }
    }

    /// Whether the step changes nothing, so that a query can contain it.
    pub fn only_reads(&self) -> bool {
        match self {
            Step::Get { .. }
            | Step::Length { .. }
            | Step::Lifetime { .. }
            | Step::When { .. }
            | Step::Time => true,
            Step::Delete { .. }
            | Step::Put { .. }
            | Step::Add { .. }
            | Step::Append { .. }
            | Step::Expire { .. } => false,
        }
    }

    /// Appends the step to a command. Returns false, and appends nothing, if the key is longer than
    /// [`super::KEY_BYTES_MAX`].
    #[must_use]
    pub fn put(&self, out: &mut BytesMut) -> bool {
        let key = self.key().unwrap_or_default();
        let Ok(length) = u16::try_from(key.len()) else {
            return false;
        };
        out.put_u8(self.op());
        out.put_u16_le(length);
        out.put_slice(key);
        match self {
            Step::Get { .. }
            | Step::Length { .. }
            | Step::Lifetime { .. }
            | Step::Delete { .. }
            | Step::Time => {}
            Step::Put {
                value, lifetime, ..
            } => {
                lifetime.put(out);
                put_bytes(value, out);
            }
            Step::Add { amount, .. } => out.put_i64_le(*amount),
            Step::Append { bytes, .. } => put_bytes(bytes, out),
            Step::Expire { lifetime, .. } => lifetime.put(out),
            Step::When {
                condition, steps, ..
            } => {
                let (kind, expected) = match condition {
                    Condition::Absent => (ABSENT, &[][..]),
                    Condition::Present => (PRESENT, &[][..]),
                    Condition::Equal(expected) => (EQUAL, *expected),
                    Condition::Endless => (IS_ENDLESS, &[][..]),
                    Condition::Ending => (IS_ENDING, &[][..]),
                };
                out.put_u8(kind);
                put_bytes(expected, out);
                out.put_u32_le(*steps);
            }
        }
        true
    }

    fn op(&self) -> u8 {
        match self {
            Step::Get { .. } => GET,
            Step::Length { .. } => LENGTH,
            Step::Lifetime { .. } => LIFETIME,
            Step::Delete { .. } => DELETE,
            Step::Put { .. } => PUT,
            Step::Add { .. } => ADD,
            Step::Append { .. } => APPEND,
            Step::Expire { .. } => EXPIRE,
            Step::When { .. } => WHEN,
            Step::Time => TIME,
        }
    }

    fn take(rest: &mut &'a [u8]) -> Option<Step<'a>> {
        let op = take_u8(rest)?;
        let length = u16::from_le_bytes(take_array(rest)?);
        let key = take_slice(rest, usize::from(length))?;
        Some(match op {
            GET => Step::Get { key },
            LENGTH => Step::Length { key },
            LIFETIME => Step::Lifetime { key },
            DELETE => Step::Delete { key },
            PUT => Step::Put {
                key,
                lifetime: Lifetime::take(rest)?,
                value: take_bytes(rest)?,
            },
            ADD => Step::Add {
                key,
                amount: i64::from_le_bytes(take_array(rest)?),
            },
            APPEND => Step::Append {
                key,
                bytes: take_bytes(rest)?,
            },
            EXPIRE => Step::Expire {
                key,
                lifetime: Lifetime::take(rest)?,
            },
            WHEN => Step::When {
                key,
                condition: match (take_u8(rest)?, take_bytes(rest)?) {
                    (ABSENT, []) => Condition::Absent,
                    (PRESENT, []) => Condition::Present,
                    (EQUAL, expected) => Condition::Equal(expected),
                    (IS_ENDLESS, []) => Condition::Endless,
                    (IS_ENDING, []) => Condition::Ending,
                    _ => return None,
                },
                steps: u32::from_le_bytes(take_array(rest)?),
            },
            TIME if key.is_empty() => Step::Time,
            _ => return None,
        })
    }
}

impl Lifetime {
    fn put(self, out: &mut BytesMut) {
        let (kind, ms) = match self {
            Lifetime::Endless => (ENDLESS, None),
            Lifetime::AsBefore => (AS_BEFORE, None),
            Lifetime::For(ms) => (FOR, Some(ms)),
            Lifetime::Until(UnixMs(ms)) => (UNTIL, Some(ms)),
        };
        out.put_u8(kind);
        if let Some(ms) = ms {
            out.put_u64_le(ms);
        }
    }

    fn take(rest: &mut &[u8]) -> Option<Lifetime> {
        Some(match take_u8(rest)? {
            ENDLESS => Lifetime::Endless,
            AS_BEFORE => Lifetime::AsBefore,
            FOR => Lifetime::For(u64::from_le_bytes(take_array(rest)?)),
            UNTIL => Lifetime::Until(UnixMs(u64::from_le_bytes(take_array(rest)?))),
            _ => return None,
        })
    }
}

fn put_bytes(bytes: &[u8], out: &mut BytesMut) {
    out.put_u32_le(u32::try_from(bytes.len()).expect("no command is as long as 4 GiB"));
    out.put_slice(bytes);
}

pub(super) fn take_u8(rest: &mut &[u8]) -> Option<u8> {
    let [byte] = take_array(rest)?;
    Some(byte)
}

pub(super) fn take_array<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (array, after) = rest.split_first_chunk()?;
    *rest = after;
    Some(*array)
}

/// A length as u32, and as many bytes.
pub(super) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u32::from_le_bytes(take_array(rest)?);
    take_slice(rest, length as usize)
}

fn take_slice<'a>(rest: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (slice, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some(slice)
}
