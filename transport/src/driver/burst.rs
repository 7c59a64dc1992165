//! When a connection is read although more is still arriving for it.

use super::socket::LONG_TRAIN_BYTES;
use crate::quic::READY_CHUNKS_MAX;

/// The packets that have come for one connection in a row, and have not been read.
#[derive(Default)]
pub struct Burst {
    packets: usize,
    bytes: usize,
}

impl Burst {
    /// Returns whether to read now, because a stream copies what waits behind many chunks.
    pub fn add(&mut self, bytes: usize) -> bool {
        self.packets += 1;
        self.bytes += bytes;
        self.end_if(self.packets == READY_CHUNKS_MAX)
    }

    /// Returns whether to read now, while the bytes are in the caches. A network card may have divided a long train into many short ones.
    pub fn end_train(&mut self) -> bool {
        self.end_if(self.bytes >= LONG_TRAIN_BYTES)
    }

    fn end_if(&mut self, is_over: bool) -> bool {
        if is_over {
            *self = Burst::default();
        }
        is_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_read_after_many_packets_or_between_trains_after_many_bytes() {
        for (bytes, in_a_train, expected) in [
            (31_830, 1, 2),
            (1_452, 1, 23),
            (1_452, 44, 44),
            (100, 50, 64),
        ] {
            let mut burst = Burst::default();
            let reads = (1..1_000)
                .filter(|nth| burst.add(bytes) || nth % in_a_train == 0 && burst.end_train());
            assert_eq!(reads.take(2).collect::<Vec<_>>(), [expected, 2 * expected]);
        }
    }
}
