//! Asking the CPU for memory before it is needed. See docs/decisions/48-cold-connections.md.

/// The size of a cache line on the CPUs that servers have.
const LINE_BYTES: usize = 64;
/// The cache into which memory is loaded. Of a hundred requests for the first level, a Zen 4 drops most. See
/// docs/decisions/50-prefetches.md.
const SECOND_LEVEL: i32 = 1;
/// How far a [`ReadAhead`] is ahead.
const AHEAD_BYTES: usize = 2_048;
/// Shorter runs are mostly those of a light load, which stay in a cache.
const COLD_BYTES_MIN: usize = 48 << 10;

/// Something that knows which memory it is going to need, besides its own.
pub trait Prefetch {
    /// Begins to load that memory, without waiting for any of it.
    fn prefetch(&self);
}

/// Where a value was in memory. It is never read through this, so it may have moved or ended since: that only wastes a prefetch.
///
/// Code that follows pointers to memory outside of the cache waits for one after the other. If it remembers where they led, it can
/// ask for everything at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Region {
    /// Of its first byte.
    pub address: usize,
    /// Its size.
    pub bytes: usize,
}

impl Region {
    /// All of `value`, but not what it points to.
    pub fn of<T: ?Sized>(value: &T) -> Region {
        Region {
            address: std::ptr::from_ref(value).addr(),
            bytes: size_of_val(value),
        }
    }
}

impl Prefetch for Region {
    #[inline]
    fn prefetch(&self) {
        let end = self.address + self.bytes;
        for line in self.address / LINE_BYTES..end.div_ceil(LINE_BYTES) {
            load(line * LINE_BYTES);
        }
    }
}

impl Prefetch for [Region] {
    fn prefetch(&self) {
        self.iter().for_each(Region::prefetch);
    }
}

/// Loads a long run ahead of the item that is worked on. The CPU does that by itself, but begins anew with each page.
pub(crate) struct ReadAhead {
    /// Nothing below it is asked for.
    next_address: usize,
}

impl ReadAhead {
    pub fn new(run: &[u8]) -> ReadAhead {
        let is_cold = run.len() >= COLD_BYTES_MIN;
        ReadAhead {
            next_address: if is_cold { 0 } else { usize::MAX },
        }
    }

    /// Begins to load what follows `item`, which is worked on next.
    #[inline]
    pub fn pass(&mut self, item: &[u8]) {
        let end = item.as_ptr_range().end.addr();
        self.next_address = self.next_address.max(end);
        while self.next_address < end + AHEAD_BYTES {
            load(self.next_address);
            self.next_address += LINE_BYTES;
        }
    }
}

#[inline]
fn load(address: usize) {
    branches::prefetch_read_data::<u8, SECOND_LEVEL>(std::ptr::without_provenance(address));
}
