//! Keeping the code of a replica in memory (docs/decisions/87-resident-code.md).
//!
//! The kernel may drop a page of a program at any time, and reads it again when it is needed. The event loop then waits for
//! the disk that the program lies on, which may be the very one that is overloaded or hangs.

use std::ops::Range;

use anyhow::Context;
use region::LockGuard;

const MAPS: &str = "/proc/self/maps";

/// While this exists, the code and the constants of this program and of its libraries are in memory.
pub struct ResidentProgram {
    _locks: Vec<LockGuard>,
}

impl ResidentProgram {
    /// Reads the whole program and locks it. If that is refused, the log says so, and the program works as any other does.
    pub fn lock() -> Option<ResidentProgram> {
        let locked = ResidentProgram::try_lock().inspect_err(|error| {
            tracing::info!("the program is not locked in memory, so a slow disk may hold up its code: {error:#}");
        });
        locked.ok()
    }

    fn try_lock() -> anyhow::Result<ResidentProgram> {
        let maps = std::fs::read_to_string(MAPS).context(MAPS)?;
        let parts: Vec<Range<usize>> = maps.lines().filter_map(part_of_program).collect();
        let kib = parts.iter().map(Range::len).sum::<usize>() / 1024;
        let lock = |part: &Range<usize>| {
            region::lock(std::ptr::without_provenance::<u8>(part.start), part.len())
        };
        let locks = parts.iter().map(lock).collect::<Result<_, _>>();
        let remedy =
            || format!("that needs `ulimit -l {kib}` or more, or `LimitMEMLOCK=` in its unit");
        Ok(ResidentProgram {
            _locks: locks.with_context(remedy)?,
        })
    }
}

/// The addresses of a line of [`MAPS`], if it maps a file that can be read and not changed. Nothing else is locked: the heap is mostly
/// reserved and not used.
fn part_of_program(line: &str) -> Option<Range<usize>> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [
        addresses,
        "r--p" | "r-xp",
        _offset,
        _device,
        _inode,
        path,
        ..,
    ] = fields[..]
    else {
        return None;
    };
    let (start, end) = addresses.split_once('-')?;
    let address = |digits| usize::from_str_radix(digits, 16).ok();
    path.starts_with('/')
        .then_some(address(start)?..address(end)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_and_constants_are_locked_and_nothing_else() {
        let maps = "\
            1000-2000 r--p 00000000 fe:00 17 /opt/my programs/synod\n\
            2000-5000 r-xp 00001000 fe:00 17 /opt/synod (deleted)\n\
            5000-6000 ---p 00004000 fe:00 17 /opt/synod\n\
            6000-7000 rw-p 00005000 fe:00 17 /opt/synod\n\
            7000-9000 r--p 00000000 00:00 0\n\
            9000-a000 r-xp 00000000 00:00 0 [vdso]\n";
        let parts: Vec<_> = maps.lines().filter_map(part_of_program).collect();
        assert_eq!(parts, [0x1000..0x2000, 0x2000..0x5000]);
    }
}
