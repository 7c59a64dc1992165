//! Copies a value and computes its checksum in one pass. See docs/decisions/57-fewer-passes.md.
//!
//! A buffer of the log is in no cache when its turn comes, so a copy into it waits for memory and computes nothing. A checksum
//! computes and waits for nothing. In small steps, the memory for the next ones is fetched while the checksum is computed.

use synod_engine::prefetch::{Prefetch, Region};

/// The `crc32c` crate is fast for multiples of 768 bytes that begin at a multiple of [`WORD_BYTES`].
const STEP_BYTES: usize = 2 * 768;
const WORD_BYTES: usize = 8;
/// How far ahead of the copy memory is asked for.
const AHEAD_BYTES: usize = 2 * STEP_BYTES;

/// Copies `from` to `to`, which is as long, and returns the CRC-32C `crc` continued over those bytes.
pub fn checked_copy(from: &[u8], to: &mut [u8], mut crc: u32) -> u32 {
    assert_eq!(from.len(), to.len(), "a copy has another length");
    let unaligned = from.as_ptr().addr().wrapping_neg() % WORD_BYTES;
    let (mut at, mut end) = (0, unaligned);
    while at < from.len() {
        end = from.len().min(end + STEP_BYTES);
        to[at..end].copy_from_slice(&from[at..end]);
        let [first, last] = [at, end].map(|place| from.len().min(place + AHEAD_BYTES));
        [Region::of(&to[first..last]), Region::of(&from[first..last])].prefetch();
        crc = crc32c::crc32c_append(crc, &from[at..end]);
        at = end;
    }
    crc
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_is_a_copy_and_a_checksum_wherever_the_bytes_begin_and_end(
            start in 0..WORD_BYTES,
            steps in 0..5_usize,
            rest in prop_oneof![0..2 * WORD_BYTES, 0..STEP_BYTES],
            crc: u32,
        ) {
            let end = start + steps * STEP_BYTES + rest;
            let all: Vec<u8> = (0..end).map(|at| (at % 251) as u8 + 1).collect();
            let (from, mut to) = (&all[start..], vec![0; end - start]);
            prop_assert_eq!(checked_copy(from, &mut to, crc), crc32c::crc32c_append(crc, from));
            prop_assert_eq!(to, from);
        }
    }
}
