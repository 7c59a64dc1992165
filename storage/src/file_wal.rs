//! The WAL on real files: choosing the backend, and opening.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::time::{Duration, Instant};

use synod_engine::ids::{Lsn, Slot};
use synod_engine::message::Record;
use synod_engine::metrics::Report;
use synod_engine::recovery::DiskSummary;
use synod_engine::seams::{Wal, WalError, WalRead};

use crate::backend::{BlockingWriter, FileBackend, UringWriter, Writer};
use crate::clean_stop::{self, STOPPED_FILE};
use crate::config::{BackendChoice, Config, Durability};
use crate::data_directory::DataDirectory;
use crate::disk::{Disk, RealDisk};
use crate::error::OpenError;
use crate::file_system::{FileSystem, copies_on_write};
use crate::format::Identity;
use crate::operator_log::OperatorLog;
use crate::recovery::{Hole, Replayed};
use crate::retries::is_out_of_handles;
use crate::signal::Signal;
use crate::wal::{OpenSummary, WalCore, group_bytes_max};

/// The number of holes described individually in a report.
const HOLE_NOTES_MAX: usize = 16;

/// A WAL on real files, in a directory that it keeps locked.
pub struct FileWal {
    core: WalCore<FileBackend>,
    signal: Signal,
    /// Used for the file that a clean stop writes.
    plain: RealDisk,
    identity: Identity,
}

/// The interval at which a clean stop checks the disk.
const FINISH_PAUSE: Duration = Duration::from_millis(1);

/// The result of opening a WAL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenReport {
    /// The backend in use, described for the operator.
    pub backend: String,
    /// Messages for the operator about fallbacks, holes and a torn tail.
    pub notes: Vec<String>,
    /// What the engine has to know apart from the records.
    pub on_disk: DiskSummary,
    /// The number of records replayed.
    pub records: u64,
    /// The size of the segments that contain them, in bytes.
    pub bytes: u64,
    /// The number of used segments skipped because the snapshot covers their contents.
    pub segments_skipped: u64,
}

impl DataDirectory {
    /// Opens the WAL, and passes every record and hole to `visit` in order.
    ///
    /// `covers` is the last slot covered by the restored snapshot, or zero without one. The replay starts with the
    /// segment that contains the first slot after it, and may therefore visit some records of earlier slots. The
    /// report includes promises and trim floors from skipped segments. If its trim floor is above the slot after
    /// `covers`, slots in between are gone, and the caller has to decide what to do.
    pub fn open_wal(
        self,
        covers: Slot,
        visit: &mut dyn FnMut(Replayed),
    ) -> Result<(FileWal, OpenReport), OpenError> {
        let DataDirectory {
            config,
            identity,
            plain,
            signal,
        } = self;
        let mut notes = Vec::new();
        let (backend, mut name) = choose_backend(&config, &plain, &identity, &signal, &mut notes)?;
        name.push_str(note_copying(&config.directory, &mut notes));
        if identity.segment_bytes != config.segment_bytes {
            notes.push(format!(
                "segments have {} bytes as initialised, the configured {} is ignored",
                identity.segment_bytes, config.segment_bytes
            ));
        }
        let (core, opened) = WalCore::open(backend, config.options(), &identity, covers, visit)?;
        check_end(&plain, &identity, opened.last)?;
        describe_losses(&opened, &mut notes);
        let report = OpenReport {
            backend: name,
            notes,
            on_disk: opened.on_disk(),
            records: opened.records,
            bytes: opened.bytes,
            segments_skipped: opened.segments_skipped,
        };
        let wal = FileWal {
            core,
            signal,
            plain: plain.like(false, config.durability == Durability::Sync),
            identity,
        };
        Ok((wal, report))
    }
}

/// Opens the WAL of a directory without snapshots, and replays every record.
pub fn open(
    config: Config,
    visit: &mut dyn FnMut(Replayed),
) -> Result<(FileWal, OpenReport), OpenError> {
    DataDirectory::open(config)?.open_wal(Slot::ZERO, visit)
}

impl FileWal {
    /// Makes everything appended durable and records the clean stop on disk, so that the next start can detect missing
    /// records. After `patience` it gives up, and the next start treats the log as after a crash. The inner error is
    /// why the clean stop was not recorded.
    pub fn finish(mut self, patience: Duration) -> Result<io::Result<()>, WalError> {
        let started = Instant::now();
        let last = self.core.appended();
        while self.durable()? < last {
            if started.elapsed() >= patience {
                let why = "the disk has not finished the last writes";
                return Ok(Err(io::Error::new(io::ErrorKind::TimedOut, why)));
            }
            self.submit();
            std::thread::sleep(FINISH_PAUSE);
        }
        // If this fails, only the additional check is lost. A full disk has no space for the file.
        Ok(clean_stop::write(&self.plain, &self.identity, last))
    }

    /// Promises that only this thread uses, finishes and drops the WAL from now on. In return, the disk does not wake the thread unless
    /// it waits for [`FileWal::event_fd`]. What [`Wal::durable`] has returned may then never set that event.
    ///
    /// Fails before Linux 6.1 or while writes are under way, and then everything remains as it was.
    pub fn bind_to_thread(&mut self) -> io::Result<()> {
        self.core.backend_mut().bind_to_thread()
    }

    /// Becomes readable when [`Wal::durable`] or [`Wal::take_read`] may have new results.
    pub fn event_fd(&self) -> BorrowedFd<'_> {
        self.signal.as_fd()
    }

    /// Messages for the operator while the WAL is in use.
    pub fn operator_log(&self) -> OperatorLog {
        self.core.operator_log()
    }

    /// Resets the event. Call this before asking for the results.
    pub fn acknowledge_event(&self) {
        self.signal.acknowledge();
    }
}

impl Wal for FileWal {
    fn append(&mut self, lsn: Lsn, record: &Record) {
        self.core.append(lsn, record);
    }

    fn pending_bytes_max(&self) -> usize {
        self.core.pending_bytes_max()
    }

    fn submit(&mut self) {
        self.core.submit();
    }

    fn has_backlog(&self) -> bool {
        self.core.has_backlog()
    }

    fn durable(&mut self) -> Result<Lsn, WalError> {
        self.core.durable()
    }

    fn read(&mut self, from: Slot, through: Slot, bytes_max: usize) -> bool {
        self.core.read(from, through, bytes_max)
    }

    fn take_read(&mut self) -> Result<Option<WalRead>, WalError> {
        self.core.take_read()
    }

    fn trim(&mut self, floor: Slot) {
        self.core.trim(floor);
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        self.core.report_metrics(report);
    }
}

/// After a clean stop, the log must contain the same records. From now on it may grow.
fn check_end(disk: &RealDisk, identity: &Identity, found: Lsn) -> Result<(), OpenError> {
    let path = || disk.path(STOPPED_FILE);
    let last = clean_stop::read(disk, identity).map_err(OpenError::io("reading", path()))?;
    if let Some(last) = last.filter(|last| found < *last) {
        return Err(OpenError::CutShort {
            path: disk.path(""),
            found,
            last,
        });
    }
    clean_stop::remove(disk).map_err(OpenError::io("removing", path()))
}

/// Copy-on-write is part of the backend's name, because it affects performance.
fn note_copying(directory: &Path, notes: &mut Vec<String>) -> &'static str {
    match copies_on_write(directory) {
        None => "",
        Some(false) => ", no copy-on-write",
        Some(true) => {
            notes.push(format!(
                "{}: its file system copies what is overwritten, which makes each write dearer and lets it find no \
                 room; `--init` turns that off for a directory that it makes, `chattr +C` for files made from then on",
                directory.display()
            ));
            ", with copy-on-write"
        }
    }
}

fn describe_losses(opened: &OpenSummary, notes: &mut Vec<String>) {
    notes.extend(opened.holes.iter().take(HOLE_NOTES_MAX).map(describe_hole));
    if opened.holes.len() > HOLE_NOTES_MAX {
        notes.push(format!(
            "{} more holes; `synod wal inspect` lists them",
            opened.holes.len() - HOLE_NOTES_MAX
        ));
    }
    notes.extend(opened.cut.iter().map(|cut| {
        format!(
            "the last write did not complete before the crash: cut {} at offset {} ({})",
            cut.file.display(),
            cut.offset,
            cut.why
        )
    }));
}

fn describe_hole(hole: &Hole) -> String {
    format!(
        "{}, offset {}: damaged ({}); the records from lsn {} to {} are lost, of slots up to {} and promises up to \
         {}: to be fetched again from the other replicas",
        hole.file.display(),
        hole.offset,
        hole.why,
        hole.first.0,
        hole.next.0 - 1,
        hole.carried.slot_max.0,
        hole.carried.promised
    )
}

fn choose_backend(
    config: &Config,
    plain: &RealDisk,
    identity: &Identity,
    signal: &Signal,
    notes: &mut Vec<String>,
) -> Result<(FileBackend, String), OpenError> {
    let syncs = config.durability == Durability::Sync;
    let directory = &config.directory;
    let unsafe_note = if syncs { "" } else { ", NOT DURABLE: no syncs" };
    if config.backend != BackendChoice::Blocking {
        match uring(config, plain, identity, signal, notes) {
            Ok((backend, name)) => return Ok((backend, format!("{name}{unsafe_note}"))),
            Err(error) if config.backend == BackendChoice::Uring => {
                return Err(OpenError::Uring(error));
            }
            // A lack of memory is another matter: a low `ulimit -l` causes it for good.
            Err(error) if is_out_of_handles(&error) => {
                return Err(OpenError::io("setting up io_uring for", directory.clone())(error));
            }
            Err(error) => notes.push(format!(
                "io_uring with direct writes cannot be used here ({error}); a blocking thread writes instead"
            )),
        }
    }
    // FUSE may write less than it was given, and the rest would not be aligned.
    let direct = syncs && FileSystem::of(directory) != FileSystem::Fuse && plain.takes_direct()?;
    let disk = plain.like(direct, syncs);
    let group_bytes = group_bytes_max(identity.segment_bytes);
    let blocking = BlockingWriter::new(
        disk.clone(),
        signal.clone(),
        group_bytes,
        config.writes_in_flight_max,
    )
    .map_err(OpenError::thread(directory.clone()))?;
    let way = if direct { "direct" } else { "page cache" };
    let name = format!("blocking ({way}, a thread with pwrite and fdatasync){unsafe_note}");
    let writer = Writer::Blocking(blocking);
    Ok((FileBackend::new(disk, signal.clone(), writer), name))
}

fn uring(
    config: &Config,
    plain: &RealDisk,
    identity: &Identity,
    signal: &Signal,
    notes: &mut Vec<String>,
) -> io::Result<(FileBackend, &'static str)> {
    if let Some(why) = FileSystem::of(&config.directory).refuses_uring()
        && !config.uring_on_fuse
    {
        return Err(io::Error::other(why));
    }
    let syncs = config.durability == Durability::Sync;
    // Without syncs the page cache is the point of the setting; with syncs, writes bypass it.
    let disk = plain.like(syncs, syncs);
    if syncs {
        disk.try_direct()?;
    }
    let group_bytes = group_bytes_max(identity.segment_bytes);
    let writes_max = config.writes_in_flight_max;
    let uring = UringWriter::new(signal, group_bytes, writes_max, syncs)?;
    if !uring.registered() {
        notes.push(
            "the limit on locked memory is too low to register write buffers; raise `ulimit -l` for a little less \
             CPU per write"
                .to_string(),
        );
    }
    let name = match (uring.registered(), syncs) {
        (true, true) => "io_uring (direct, registered buffers, a sync with each write)",
        (false, true) => "io_uring (direct, a sync with each write)",
        (_, false) => "io_uring (page cache)",
    };
    let writer = Writer::Uring(Box::new(uring));
    Ok((FileBackend::new(disk, signal.clone(), writer), name))
}
