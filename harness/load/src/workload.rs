//! The commands of one client: each carries a stamp, so that the check can tell it from every other.

use std::borrow::Cow;
use std::sync::LazyLock;

use bytes::{BufMut, Bytes};
use synod_engine::machine::kv::KvCommand;
use synod_engine::random::SplitMix64;
use synod_engine::wire::client::LENGTH_BYTES;
use synod_node::choices::MachineChoice;
use synod_verify::STAMP_BYTES;

use crate::keys::{KEYS_MAX, KeyChooser};

/// Of the client that gives every key a value. No client of a load has this tag.
pub const FILLING_TAG: u64 = 1 << 32;
/// Bytes of a key: `k` and seven digits.
const KEY_BYTES: usize = 8;
/// The least bytes of a kv command: operation, lengths, key and stamp, and some value.
const KV_PAYLOAD_BYTES_MIN: u32 = 40;
/// The random bytes that all commands are filled from, prepared once: no random number per command.
const FILLER_BYTES: usize = 4_096;
/// Commands that go to the client library in one piece; well below what a replica takes in one request.
const RUN_BYTES_MAX: usize = 256 * 1_024;

pub struct Workload {
    tag: u64,
    /// The number of the next command, from 1.
    next: u64,
    payload_bytes: usize,
    /// What goes before the key of a put; a command of `log` has neither.
    put: Option<Bytes>,
    /// The keys of a mix. Without one, they follow from the numbers of the commands.
    keys: Option<KeyChooser>,
    /// Filler after the stamp of each command.
    filler_bytes: usize,
    filler: Cow<'static, [u8]>,
    /// Where in the filler this client begins.
    filler_offset: usize,
    /// The run that is being made.
    buffer: Vec<u8>,
}

impl Workload {
    pub fn new(machine: MachineChoice, payload_bytes: u32, tag: u64, seed: u64) -> Workload {
        let payload_bytes = payload_bytes as usize;
        let put = match machine {
            MachineChoice::Log => None,
            MachineChoice::Kv => Some(put_prefix()),
        };
        let key_bytes = put.as_ref().map_or(0, |prefix| prefix.len() + KEY_BYTES);
        let filler_bytes = payload_bytes - key_bytes - STAMP_BYTES;
        Workload {
            tag,
            next: 1,
            payload_bytes,
            put,
            keys: None,
            filler_bytes,
            filler: filler(FILLER_BYTES + filler_bytes),
            filler_offset: SplitMix64::new(seed ^ tag).below(FILLER_BYTES as u64) as usize,
            buffer: Vec::new(),
        }
    }

    /// Writes that give each key a value, in order.
    pub fn for_each_key(payload_bytes: u32, tag: u64, seed: u64) -> Workload {
        let workload = Workload::new(MachineChoice::Kv, payload_bytes, tag, seed);
        workload.with_keys(KeyChooser::each())
    }

    /// The same with keys that are drawn.
    #[must_use]
    pub fn with_keys(self, keys: KeyChooser) -> Workload {
        Workload {
            keys: Some(keys),
            ..self
        }
    }

    /// The number of the next command.
    pub fn next_number(&self) -> u64 {
        self.next
    }

    /// How many commands fit one run.
    pub fn run_commands_max(&self) -> u32 {
        (RUN_BYTES_MAX / (LENGTH_BYTES + self.payload_bytes)).max(1) as u32
    }

    /// The next `count` commands, encoded as a run.
    pub fn run(&mut self, count: u32) -> Bytes {
        let bytes = count as usize * (LENGTH_BYTES + self.payload_bytes);
        self.buffer.reserve_exact(bytes);
        for _ in 0..count {
            self.command();
        }
        std::mem::take(&mut self.buffer).into()
    }

    /// The same with another command in the place of the first.
    pub fn run_after(&mut self, command: &[u8], count: u32) -> Bytes {
        self.next += 1;
        self.buffer.put_u32_le(command.len() as u32);
        self.buffer.put_slice(command);
        self.run(count - 1)
    }

    /// `count` reads of drawn keys, after `first` if there is such a read. They are commands of the session if they are
    /// `in_session`, and have no room for a stamp.
    pub fn reads(&mut self, first: Option<&[u8]>, count: u32, in_session: bool) -> Bytes {
        if in_session {
            self.next += u64::from(count);
        }
        let drawn = count - u32::from(first.is_some());
        if let Some(first) = first {
            self.buffer.put_u32_le(first.len() as u32);
            self.buffer.put_slice(first);
        }
        for _ in 0..drawn {
            let keys = self.keys.as_mut().expect("a mix has keys");
            let key = key_name(keys.to_read());
            let get = KvCommand::Get { key: &key }.encode();
            let get = get.expect("the key is short");
            self.buffer.put_u32_le(get.len() as u32);
            self.buffer.put_slice(&get);
        }
        std::mem::take(&mut self.buffer).into()
    }

    fn command(&mut self) {
        let number = self.next;
        self.next += 1;
        // A different stretch for each command, so that equal commands don't hide a mix-up.
        let from = (self.filler_offset + number as usize * 64) % FILLER_BYTES;
        let filler = &self.filler[from..from + self.filler_bytes];
        let out = &mut self.buffer;
        out.put_u32_le(self.payload_bytes as u32);
        if let Some(prefix) = &self.put {
            out.put_slice(prefix);
            let key = match &mut self.keys {
                Some(keys) => keys.to_write(),
                None => SplitMix64::new(self.tag ^ number.rotate_left(32)).below(KEYS_MAX),
            };
            out.put_slice(&key_name(key));
        }
        out.put_u64_le(self.tag);
        out.put_u64_le(number);
        out.put_slice(filler);
    }
}

/// At least so many random bytes. Clients with short commands share them, so that they stay in the cache of the CPU.
fn filler(bytes: usize) -> Cow<'static, [u8]> {
    fn random(bytes: usize) -> Vec<u8> {
        let mut random = SplitMix64::new(0);
        (0..bytes).map(|_| random.next_u64() as u8).collect()
    }
    static SHORT: LazyLock<Vec<u8>> = LazyLock::new(|| random(2 * FILLER_BYTES));
    match bytes <= SHORT.len() {
        true => Cow::Borrowed(&SHORT),
        false => Cow::Owned(random(bytes)),
    }
}

/// The least payload that a stamped command of this machine needs.
pub fn payload_bytes_min(machine: MachineChoice) -> u32 {
    match machine {
        MachineChoice::Log => STAMP_BYTES as u32,
        MachineChoice::Kv => KV_PAYLOAD_BYTES_MIN,
    }
}

/// The bytes of every put before its key, which are the same for keys of one length.
fn put_prefix() -> Bytes {
    let key = [0; KEY_BYTES];
    let put = KvCommand::Put {
        key: &key,
        value: &[],
    };
    let mut encoded = put.encode().expect("the key is short");
    encoded.truncate(encoded.len() - KEY_BYTES);
    encoded
}

/// Clients share the keys, so that they write over each other's.
pub fn key_name(mut left: u64) -> [u8; KEY_BYTES] {
    let mut key = *b"k0000000";
    for digit in key[1..].iter_mut().rev() {
        *digit += (left % 10) as u8;
        left /= 10;
    }
    key
}

/// The number of a key with such a name.
pub fn key_number(key: &[u8]) -> Option<usize> {
    let digits = key.strip_prefix(b"k")?.iter();
    digits.copied().try_fold(0, |number, digit| {
        digit
            .is_ascii_digit()
            .then(|| number * 10 + usize::from(digit - b'0'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_engine::wire::client::runs;
    use synod_verify::machine::{Machine, Stamp};

    #[test]
    fn a_key_has_a_number() {
        for number in [0, 7, 99_999] {
            assert_eq!(key_number(&key_name(number)), Some(number as usize));
        }
        assert_eq!(key_number(b"h0.1"), None);
    }

    #[test]
    fn every_command_has_the_asked_size_and_its_stamp() {
        for machine in [MachineChoice::Log, MachineChoice::Kv] {
            let oracle = Machine::new(machine);
            for payload in [payload_bytes_min(machine), 128, 5_000] {
                let mut workload = Workload::new(machine, payload, 3, 1);
                let first = workload.run(2);
                let second = workload.run(3);
                let commands: Vec<&[u8]> = runs(&first).chain(runs(&second)).collect();
                assert_eq!(commands.len(), 5);
                for (command, number) in commands.into_iter().zip(1u64..) {
                    assert_eq!(command.len(), payload as usize);
                    let stamp = [3u64.to_le_bytes(), number.to_le_bytes()].concat();
                    let stamp = stamp.first_chunk().expect("two numbers");
                    assert_eq!(oracle.stamp(command), Stamp::Of(stamp));
                }
            }
        }
    }
}
