//! CRC-32C, the checksum of everything in a data directory.

use crc_fast::{CrcAlgorithm, Digest};
use synod_engine::prefetch::{Prefetch, Region};

/// What is copied stays in the first cache until its checksum is computed.
const STEP_BYTES: usize = 4 << 10;

/// The checksum of `bytes`.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// The checksum of what has the checksum `crc`, followed by `bytes`.
pub(crate) fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!crc));
    digest.update(bytes);
    digest.finalize() as u32
}

/// Copies `from` to `to`, which is as long, and returns the checksum `crc` continued over those bytes.
///
/// A buffer of the log is in no cache when its turn comes, so a copy into it waits for memory and computes nothing. A checksum
/// computes and waits for nothing. So the memory for the next step is fetched while the checksum of the last one is computed. See
/// docs/decisions/57-fewer-passes.md.
pub(crate) fn checked_copy(from: &[u8], to: &mut [u8], mut crc: u32) -> u32 {
    assert_eq!(from.len(), to.len(), "a copy has another length");
    for at in (0..from.len()).step_by(STEP_BYTES) {
        let [end, next_end] = [1, 2].map(|steps| from.len().min(at + steps * STEP_BYTES));
        to[at..end].copy_from_slice(&from[at..end]);
        let next = [&to[end..next_end], &from[end..next_end]];
        next.map(Region::of).prefetch();
        crc = crc32c_append(crc, &from[at..end]);
    }
    crc
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The oracle: one bit at a time. The library has other code for each kind of processor, and for each range of lengths.
    fn by_definition(crc: u32, bytes: &[u8]) -> u32 {
        let shift = |state: u32, _| (state >> 1) ^ ((state & 1) * 0x82f6_3b78);
        let step = |state, byte: &u8| (0..8).fold(state ^ u32::from(*byte), shift);
        !bytes.iter().fold(!crc, step)
    }

    #[test]
    fn the_digits_have_the_check_value_of_the_algorithm() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
    }

    proptest! {
        #[test]
        fn it_is_a_copy_and_a_checksum_wherever_the_bytes_begin_and_end(
            start in 0..64_usize,
            steps in 0..4_usize,
            rest in prop_oneof![0..16_usize, 0..512_usize, 0..STEP_BYTES],
            crc: u32,
        ) {
            let end = start + steps * STEP_BYTES + rest;
            let all: Vec<u8> = (0..end).map(|at| (at % 251) as u8 + 1).collect();
            let (from, mut to) = (&all[start..], vec![0; end - start]);
            prop_assert_eq!(checked_copy(from, &mut to, crc), by_definition(crc, from));
            prop_assert_eq!(crc32c(from), by_definition(0, from));
            prop_assert_eq!(to, from);
        }
    }
}
