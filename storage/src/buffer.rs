//! Page-aligned memory for direct IO, without unsafe code.

use memmap2::{Advice, MmapMut};

/// The alignment that direct IO requires for memory, file offset and length.
pub const PAGE_BYTES: usize = 4096;
/// The size of a huge page where small ones have 4 KiB.
const HUGE_PAGE_BYTES: usize = 2 << 20;

/// A zeroed buffer that starts at a page boundary and never moves.
pub struct AlignedBuffer {
    /// One page longer than requested, so that it contains an aligned range. Never resized, because the kernel may
    /// know its address.
    storage: Storage,
    start: usize,
    len: usize,
    index: u16,
}

enum Storage {
    Heap(Vec<u8>),
    Mapping(MmapMut),
}

impl AlignedBuffer {
    pub fn new(len: usize) -> AlignedBuffer {
        let storage = vec![0; len + PAGE_BYTES];
        AlignedBuffer {
            start: to_boundary(&storage, PAGE_BYTES),
            storage: Storage::Heap(storage),
            len,
            index: 0,
        }
    }

    /// A buffer for a ring, in which `index` identifies it. It lies in huge pages if the kernel has any, so that the disk is given
    /// one piece of memory for a write instead of one for every 4 KiB.
    pub fn numbered(len: usize, index: u16) -> std::io::Result<AlignedBuffer> {
        let storage = MmapMut::map_anon(len + HUGE_PAGE_BYTES)?;
        let start = to_boundary(&storage, HUGE_PAGE_BYTES);
        // Small pages work as well.
        let _ = storage.advise_range(Advice::HugePage, start, len);
        Ok(AlignedBuffer {
            storage: Storage::Mapping(storage),
            start,
            len,
            index,
        })
    }

    pub fn index(&self) -> u16 {
        self.index
    }

    pub fn as_mut_slice(&mut self) -> &mut [u8] {
        let all: &mut [u8] = match &mut self.storage {
            Storage::Heap(heap) => heap,
            Storage::Mapping(mapping) => mapping,
        };
        &mut all[self.start..self.start + self.len]
    }
}

impl AsRef<[u8]> for AlignedBuffer {
    fn as_ref(&self) -> &[u8] {
        let all: &[u8] = match &self.storage {
            Storage::Heap(heap) => heap,
            Storage::Mapping(mapping) => mapping,
        };
        &all[self.start..self.start + self.len]
    }
}

/// The distance from the start of `memory` to the next multiple of `alignment`.
fn to_boundary(memory: &[u8], alignment: usize) -> usize {
    let address = memory.as_ptr().addr();
    address.next_multiple_of(alignment) - address
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_for_a_ring_begins_a_huge_page_and_asks_for_one() {
        let len = HUGE_PAGE_BYTES + PAGE_BYTES;
        let buffer = AlignedBuffer::numbered(len, 3).expect("memory");
        assert_eq!(buffer.as_ref(), vec![0; len]);
        let address = buffer.as_ref().as_ptr().addr();
        assert!(address.is_multiple_of(HUGE_PAGE_BYTES));
        if !std::path::Path::new("/sys/kernel/mm/transparent_hugepage").exists() {
            return;
        }
        let maps = std::fs::read_to_string("/proc/self/smaps").expect("Linux");
        let end = format!("-{:x} ", address + len);
        let mut own = maps.lines().skip_while(|line| !line.contains(&end));
        let flags = own.find(|line| line.starts_with("VmFlags"));
        assert!(
            flags.is_some_and(|flags| flags.contains(" hg")),
            "{flags:?}"
        );
    }
}
