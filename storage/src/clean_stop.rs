//! The file written by a clean stop, which states what the WAL must contain at the next start.
//!
//! Nothing after the last group of a WAL shows how many groups there were, so an acknowledged group that was lost
//! completely looks as if it had never been written (see `recovery/mod.rs`). After a clean stop, this file tells the
//! difference. It is written last, and deleted before anything else is appended, so that it never describes a log that
//! has continued.
//!
//! ```text
//! stopped (48 bytes)
//!   0  "SYNODEND"    8 version u32   12 crc32c u32 (of bytes 16..48)   16 cluster u128
//!  32  replica u8, zero u8 × 7       40 last lsn u64
//! ```

use std::io;

use synod_engine::ids::Lsn;

use crate::disk::{Disk, OpenMode};
use crate::format::{Identity, check_common, cluster_at_16, put_checksum, put_common, u64_at};
use crate::retries::is_unreadable;

pub const STOPPED_FILE: &str = "stopped";
pub const STOPPED_TEMPORARY: &str = "stopped.tmp";

const BYTES: usize = 48;
const MAGIC: [u8; 8] = *b"SYNODEND";
const VERSION: u32 = 1;

/// States that every record up to `last` is durable and that there are no others.
pub fn write<D: Disk>(disk: &D, identity: &Identity, last: Lsn) -> io::Result<()> {
    let mut bytes = vec![0; BYTES];
    put_common(
        &mut bytes,
        MAGIC,
        VERSION,
        identity.cluster,
        identity.replica,
    );
    bytes[40..48].copy_from_slice(&last.0.to_le_bytes());
    put_checksum(&mut bytes);
    // Possibly left over from an attempt on a full disk.
    if disk
        .list()?
        .iter()
        .any(|(name, _)| name == STOPPED_TEMPORARY)
    {
        disk.remove(STOPPED_TEMPORARY)?;
    }
    let file = disk.open(STOPPED_TEMPORARY, OpenMode::Create)?;
    disk.write_at(&file, 0, &bytes)?;
    disk.sync(&file)?;
    disk.rename(STOPPED_TEMPORARY, STOPPED_FILE)?;
    disk.sync_directory()
}

/// The last record at a clean stop. `None` if there was no clean stop, or if the file is damaged, because it only
/// supplements the log itself.
pub fn read<D: Disk>(disk: &D, identity: &Identity) -> io::Result<Option<Lsn>> {
    let files = disk.list()?;
    let whole = |(name, bytes): &(String, u64)| name == STOPPED_FILE && *bytes == BYTES as u64;
    if !files.iter().any(whole) {
        return Ok(None);
    }
    let mut bytes = vec![0; BYTES];
    let file = disk.open(STOPPED_FILE, OpenMode::Read)?;
    match disk.read_at(&file, 0, &mut bytes) {
        Err(error) if is_unreadable(&error) => return Ok(None),
        read => read?,
    }
    let own = check_common(&bytes, MAGIC, VERSION).is_ok()
        && cluster_at_16(&bytes) == identity.cluster
        && bytes[32] == identity.replica.0;
    Ok(own.then(|| Lsn(u64_at(&bytes, 40))))
}

/// The log continues, and the file would no longer be correct.
pub fn remove<D: Disk>(disk: &D) -> io::Result<()> {
    if disk.list()?.iter().any(|(name, _)| name == STOPPED_FILE) {
        disk.remove(STOPPED_FILE)?;
        disk.sync_directory()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use synod_engine::ids::{ClusterId, Incarnation, MachineName, ReplicaId};

    use super::*;
    use crate::memory::MemoryDisk;

    #[test]
    fn it_says_what_was_written_until_it_is_removed_and_nothing_when_damaged() {
        let disk = MemoryDisk::new();
        let identity = Identity {
            cluster: ClusterId(5),
            replica: ReplicaId(2),
            incarnation: Incarnation(9),
            segment_bytes: 1 << 20,
            machine: MachineName::NONE,
            founders: 0,
            is_restored: false,
        };
        assert_eq!(read(&disk, &identity).unwrap(), None);
        write(&disk, &identity, Lsn(7)).unwrap();
        // A second time, as after a stop without any records in between.
        write(&disk, &identity, Lsn(8)).unwrap();
        assert_eq!(read(&disk, &identity).unwrap(), Some(Lsn(8)));
        let other = Identity {
            replica: ReplicaId(3),
            ..identity
        };
        assert_eq!(read(&disk, &other).unwrap(), None);
        disk.make_unreadable(STOPPED_FILE, 0);
        assert_eq!(read(&disk, &identity).unwrap(), None);
        write(&disk, &identity, Lsn(8)).unwrap();
        let file = disk.open(STOPPED_FILE, OpenMode::Read).unwrap();
        disk.write_at(&file, 40, &[9]).unwrap();
        assert_eq!(read(&disk, &identity).unwrap(), None);
        remove(&disk).unwrap();
        remove(&disk).unwrap();
        assert_eq!(disk.list().unwrap(), []);
    }
}
