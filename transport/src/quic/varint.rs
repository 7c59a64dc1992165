//! Integers of up to 62 bits in one, two, four or eight bytes (RFC 9000, section 16).

/// Removes a number from the front of `bytes`, if they hold a whole one.
#[inline]
pub fn take(bytes: &mut &[u8]) -> Option<u64> {
    let (number, length) = match bytes.first()? >> 6 {
        0 => (u64::from(bytes[0]), 1),
        1 => (
            u64::from(u16::from_be_bytes(*bytes.first_chunk()?) << 2 >> 2),
            2,
        ),
        2 => (
            u64::from(u32::from_be_bytes(*bytes.first_chunk()?) << 2 >> 2),
            4,
        ),
        _ => (u64::from_be_bytes(*bytes.first_chunk()?) << 2 >> 2, 8),
    };
    *bytes = &bytes[length..];
    Some(number)
}

/// Removes a length and so many bytes from the front of `bytes`, and returns the latter.
pub fn take_counted<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take(bytes)?).ok()?;
    bytes.split_off(..length)
}

/// The length of the shortest form of a number.
#[inline]
pub fn length_of(number: u64) -> usize {
    match number {
        0..0x40 => 1,
        0x40..0x4000 => 2,
        0x4000..0x4000_0000 => 4,
        _ => 8,
    }
}

/// Appends a number in its shortest form.
#[inline]
pub fn put(buffer: &mut Vec<u8>, number: u64) {
    put_in(buffer, number, length_of(number));
}

/// Appends a number in a form of this length, which may be longer than it needs.
#[inline]
pub fn put_in(buffer: &mut Vec<u8>, number: u64, length: usize) {
    assert!(number >> (8 * length - 2) == 0, "the number does not fit");
    match length {
        1 => buffer.push(number as u8),
        2 => buffer.extend_from_slice(&(1 << 14 | number as u16).to_be_bytes()),
        4 => buffer.extend_from_slice(&(2 << 30 | number as u32).to_be_bytes()),
        _ => buffer.extend_from_slice(&(3 << 62 | number).to_be_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quinn_proto::VarInt;
    use quinn_proto::coding::Codec;

    use super::*;

    proptest! {
        #[test]
        fn numbers_are_written_as_by_quinn_and_read_back(bits in 2..64_u32, random: u64) {
            let number = random >> bits;
            let (mut ours, mut theirs) = (Vec::new(), Vec::new());
            put(&mut ours, number);
            VarInt::from_u64(number).unwrap().encode(&mut theirs);
            prop_assert_eq!(&ours, &theirs);
            prop_assert_eq!(take(&mut &ours[..ours.len() - 1]), None);
            put_in(&mut ours, number, 8);
            let mut rest = &ours[..];
            prop_assert_eq!([(); 3].map(|()| take(&mut rest)), [Some(number), Some(number), None]);
        }
    }
}
