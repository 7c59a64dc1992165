//! Generic segmentation offload (GSO): how many packets are passed to the kernel with one `sendmsg`.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The maximum UDP payload over IPv4, and therefore of a single `sendmsg`.
pub const GSO_BYTES_MAX: usize = 65_507;
/// The maximum number of packets (`UDP_MAX_SEGMENTS` in older kernels).
pub const PACKETS_MAX: usize = 64;
/// The packet size in use is determined again after this many sends.
const SENDS: usize = 256;
/// A size is in use if this many sends had it. Path discovery uses larger packets, but only a few.
const SENDS_OF_SIZE: usize = 8;

/// Observes what is sent. The packet size in use is that of several recent packets, not the maximum that discovery
/// might reach: on a network with an MTU of 1,500 bytes, a limit for packets of 65,000 bytes would allow only one
/// packet at a time.
#[derive(Debug)]
pub struct GsoBatches {
    /// The sends since the size was last determined, by the number of packets of their size that fit into one batch.
    sends: [AtomicUsize; PACKETS_MAX + 1],
    count: AtomicUsize,
    packets_max: AtomicUsize,
}

impl Default for GsoBatches {
    fn default() -> GsoBatches {
        GsoBatches {
            sends: std::array::from_fn(|_| AtomicUsize::new(0)),
            count: AtomicUsize::new(0),
            packets_max: AtomicUsize::new(PACKETS_MAX),
        }
    }
}

impl GsoBatches {
    /// The current maximum number of packets in a batch.
    pub fn packets_max(&self) -> usize {
        self.packets_max.load(Relaxed)
    }

    /// Records that packets of `bytes` each are being sent.
    pub fn note(&self, bytes: usize) {
        let packets = packets_of(bytes);
        self.sends[packets].fetch_add(1, Relaxed);
        if self.count.fetch_add(1, Relaxed) + 1 >= SENDS {
            self.count.store(0, Relaxed);
            self.look();
        }
    }

    /// A batch with packets of `bytes` was too long, so the next one must be shorter.
    pub fn was_too_long(&self, bytes: usize) {
        self.packets_max.fetch_min(packets_of(bytes), Relaxed);
    }

    /// The largest size in use counts, because the connection that the next batch belongs to is unknown.
    fn look(&self) {
        let mut sends = 0;
        let mut packets_max = PACKETS_MAX;
        for (packets, of_size) in self.sends.iter().enumerate() {
            sends += of_size.swap(0, Relaxed);
            if sends >= SENDS_OF_SIZE {
                packets_max = packets_max.min(packets);
            }
        }
        self.packets_max.store(packets_max, Relaxed);
    }
}

/// How many packets of this size fit into one batch, at least one.
pub fn packets_of(bytes: usize) -> usize {
    (GSO_BYTES_MAX / bytes.max(1)).clamp(1, PACKETS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(sizes: &[usize]) -> usize {
        let batches = GsoBatches::default();
        for size in sizes.iter().cycle().take(4 * SENDS) {
            batches.note(*size);
        }
        batches.packets_max()
    }

    #[test]
    fn batches_are_as_long_as_the_size_in_use_allows() {
        assert_eq!(after(&[1_452]), 45);
        assert_eq!(after(&[1_452, 40, 40]), 45);
        assert_eq!(after(&[8_952]), 7);
        assert_eq!(after(&[65_000]), 1);
        // If there are two paths, the one with the larger packets counts.
        assert_eq!(after(&[65_000, 1_452]), 1);
    }

    #[test]
    fn probes_do_not_shorten_batches_and_smaller_packets_lengthen_them() {
        let batches = GsoBatches::default();
        let send = |size: usize, times: usize| (0..times).for_each(|_| batches.note(size));
        send(1_452, SENDS - 7);
        send(65_000, 7);
        assert_eq!(batches.packets_max(), 45);
        send(8_952, SENDS);
        assert_eq!(batches.packets_max(), 7);
        send(1_452, SENDS);
        assert_eq!(batches.packets_max(), 45);
    }

    #[test]
    fn one_train_that_was_too_long_is_the_last() {
        let batches = GsoBatches::default();
        batches.note(65_000);
        batches.was_too_long(65_000);
        assert_eq!(batches.packets_max(), 1);
    }
}
