//! The contents of a data directory: its identity and its first segment.

use synod_engine::ids::Incarnation;

use crate::allocator::{Hints, PrepareError, SegmentAllocator};
use crate::buffer::PAGE_BYTES;
use crate::clean_stop::{self, STOPPED_TEMPORARY};
use crate::config::Options;
use crate::disk::{Disk, OpenMode};
use crate::error::OpenError;
use crate::format::{
    GROUPS_AT, HeaderError, IDENTITY_FILE, IDENTITY_TEMPORARY, Identity, PROBE_TEMPORARY, Sequence,
    VERSION, mix,
};
use crate::operator_log::OperatorLog;
use crate::retries::Retries;
use crate::snapshot;

type WriteBackup<'a, D> = Box<dyn FnOnce(&D) -> Result<(), OpenError> + 'a>;

/// Initialises an empty directory for a founding member. Fails if the directory contains parts of a WAL.
pub fn initialise<D: Disk>(disk: &D, options: &Options) -> Result<(), OpenError> {
    found(disk, options, Incarnation::FOUNDING, None)
}

/// The same for the founding member of a cluster that begins with the state of a snapshot, which `write` puts there.
pub fn initialise_restored<D: Disk>(
    disk: &D,
    options: &Options,
    write: impl FnOnce(&D) -> Result<(), OpenError>,
) -> Result<(), OpenError> {
    found(disk, options, Incarnation::FOUNDING, Some(Box::new(write)))
}

/// Initialises an empty directory for a replica that has lost its disk. The incarnation records this permanently:
/// earlier promises are forgotten, so the replica must not vote as if it had never made any. `incarnation` must be a
/// random number that the replica has not used before, because the cluster uses it to distinguish the disks. Fails if
/// the directory contains parts of a WAL.
pub fn initialise_readmitted<D: Disk>(
    disk: &D,
    options: &Options,
    incarnation: Incarnation,
) -> Result<(), OpenError> {
    assert!(
        incarnation != Incarnation::FOUNDING,
        "a readmitted replica is no founding member"
    );
    found(disk, options, incarnation, None)
}

/// The identity is written last, so that a directory with an identity always has a first segment, and a missing one is
/// always a loss. An interrupted initialisation is simply repeated. `backup` is written before it.
fn found<D: Disk>(
    disk: &D,
    options: &Options,
    incarnation: Incarnation,
    backup: Option<WriteBackup<'_, D>>,
) -> Result<(), OpenError> {
    options.check();
    clear_remains(disk)?;
    // It would describe a different log.
    clean_stop::remove(disk).map_err(OpenError::io(
        "removing",
        disk.path(clean_stop::STOPPED_FILE),
    ))?;
    let identity = Identity {
        cluster: options.cluster,
        replica: options.replica,
        incarnation,
        segment_bytes: options.segment_bytes,
        machine: options.machine,
        founders: options.founders,
        is_restored: backup.is_some(),
    };
    let mut allocator = SegmentAllocator {
        disk: disk.clone(),
        cluster: identity.cluster,
        replica: identity.replica,
        segment_bytes: identity.segment_bytes,
        seed: mix(identity.incarnation.0, options.seed),
        next: Sequence::FIRST,
        ready_files: Default::default(),
        ready_files_max: 0,
        unreadable: Default::default(),
        hints: Hints::default(),
        throttled: false,
        lacked_room: false,
        retries: Retries::default(),
        log: OperatorLog::default(),
    };
    allocator.prepare().map_err(|trouble| match trouble {
        PrepareError::NoRoom(source) | PrepareError::Failed(source) => OpenError::Io {
            what: "preparing",
            path: disk.path(&Sequence::FIRST.segment_name()),
            source,
        },
    })?;
    backup.map_or(Ok(()), |write| write(disk))?;
    disk.open(IDENTITY_TEMPORARY, OpenMode::Create)
        .and_then(|file| {
            disk.write_at(&file, 0, &identity.encode())?;
            disk.sync(&file)?;
            disk.rename(IDENTITY_TEMPORARY, IDENTITY_FILE)?;
            disk.sync_directory()
        })
        .map_err(OpenError::io("writing", disk.path(IDENTITY_FILE)))
}

/// Reads the identity and checks that the directory belongs to this replica.
pub fn check_identity<D: Disk>(disk: &D, options: &Options) -> Result<Identity, OpenError> {
    let identity = read_identity(disk)?;
    let path = disk.path("");
    if identity.cluster != options.cluster {
        return Err(OpenError::WrongCluster {
            path,
            found: identity.cluster,
            expected: options.cluster,
        });
    }
    if identity.replica != options.replica {
        return Err(OpenError::WrongReplica {
            path,
            found: identity.replica,
            expected: options.replica,
        });
    }
    if identity.machine != options.machine {
        return Err(OpenError::WrongMachine {
            path,
            found: identity.machine,
            expected: options.machine,
        });
    }
    let (found, expected) = (identity.founders, options.founders);
    if found != expected && found != 0 && expected != 0 {
        return Err(OpenError::WrongFounders {
            path,
            found,
            expected,
        });
    }
    Ok(identity)
}

pub fn read_identity<D: Disk>(disk: &D) -> Result<Identity, OpenError> {
    let path = disk.path(IDENTITY_FILE);
    let files = list(disk)?;
    let Some((_, bytes)) = files.iter().find(|(name, _)| name == IDENTITY_FILE) else {
        return match files.iter().find(|(name, _)| is_data(name)) {
            Some((name, _)) if !is_interrupted_init(disk, &files) => Err(OpenError::Remains {
                path: disk.path(""),
                found: name.clone(),
            }),
            Some(_) | None => Err(OpenError::NotInitialised {
                path: disk.path(""),
            }),
        };
    };
    let mut image = vec![0; (*bytes).min(PAGE_BYTES as u64) as usize];
    disk.open(IDENTITY_FILE, OpenMode::Read)
        .and_then(|file| disk.read_at(&file, 0, &mut image))
        .map_err(OpenError::io("reading", path.clone()))?;
    Identity::decode(&image).map_err(|error| match error {
        HeaderError::Version(found) => OpenError::Version {
            path,
            found,
            expected: VERSION,
        },
        HeaderError::Damaged(why) => OpenError::IdentityDamaged {
            path,
            why: why.to_string(),
        },
    })
}

/// Takes over the files of an earlier process: deletes unfinished ones, and makes the names of the others durable. If
/// that process was killed between renaming a file and syncing the directory, a segment or snapshot has its name only
/// in the kernel's memory, and everything based on it would be lost in a power failure.
pub fn take_over<D: Disk>(disk: &D) -> Result<(), OpenError> {
    clear_temporary(disk)?;
    disk.sync_directory()
        .map_err(OpenError::io("syncing", disk.path("")))
}

/// Deletes unfinished files of an earlier process.
fn clear_temporary<D: Disk>(disk: &D) -> Result<(), OpenError> {
    for (name, _) in list(disk)? {
        let fixed = [
            IDENTITY_TEMPORARY,
            STOPPED_TEMPORARY,
            PROBE_TEMPORARY,
            snapshot::TEMPORARY,
        ];
        if fixed.contains(&&name[..])
            || Sequence::of_name(&name, Sequence::temporary_name).is_some()
        {
            remove(disk, &name)?;
        }
    }
    Ok(())
}

/// Prepares for an initialisation, or fails: anything that may contain data is kept.
fn clear_remains<D: Disk>(disk: &D) -> Result<(), OpenError> {
    let files = list(disk)?;
    if files.iter().any(|(name, _)| name == IDENTITY_FILE) {
        return Err(OpenError::AlreadyInitialised {
            path: disk.path(""),
        });
    }
    if is_interrupted_init(disk, &files) {
        remove(disk, &Sequence::FIRST.segment_name())?;
    } else if let Some((name, _)) = files.iter().find(|(name, _)| is_data(name)) {
        return Err(OpenError::Remains {
            path: disk.path(""),
            found: name.clone(),
        });
    }
    clear_temporary(disk)
}

/// Whether there is only an unused first segment, as left by an interrupted initialisation.
fn is_interrupted_init<D: Disk>(disk: &D, files: &[(String, u64)]) -> bool {
    let first = Sequence::FIRST.segment_name();
    let mut segments = files.iter().filter(|(name, _)| is_data(name));
    if segments.next().is_none_or(|(name, _)| *name != first) || segments.next().is_some() {
        return false;
    }
    let mut page = vec![0; PAGE_BYTES];
    disk.open(&first, OpenMode::Read)
        .and_then(|file| disk.read_at(&file, GROUPS_AT, &mut page))
        .is_ok_and(|()| page.iter().all(|byte| *byte == 0))
}

fn is_data(name: &str) -> bool {
    let segment = name.starts_with("wal-") || name.starts_with("ready-");
    segment && name.ends_with(".seg") || snapshot::slot_of_name(name).is_some()
}

fn list<D: Disk>(disk: &D) -> Result<Vec<(String, u64)>, OpenError> {
    disk.list().map_err(OpenError::io("listing", disk.path("")))
}

fn remove<D: Disk>(disk: &D, name: &str) -> Result<(), OpenError> {
    disk.remove(name)
        .map_err(OpenError::io("removing", disk.path(name)))
}
