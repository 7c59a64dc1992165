//! The files and the directory of a memory disk.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::disk::{Disk, OpenMode};
use crate::format::SECTOR;

/// The fault that affects the next modifying call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// No fault.
    None,
    /// An IO error. The sectors of a write remain, but unsynced.
    Io,
    /// The disk is full.
    Full,
    /// The kernel is short of memory for a moment.
    Transient,
    /// Only this many bytes are written.
    Short(usize),
}

/// A disk in memory. Clones share its contents.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    state: Arc<Mutex<State>>,
}

/// An open file of a [`MemoryDisk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryFile(usize);

#[derive(Clone, Default)]
struct State {
    files: Vec<Contents>,
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    /// Changes to the directory since its last sync.
    name_changes: Vec<NameChange>,
    faults: VecDeque<Fault>,
    /// The error codes of the next attempts to open a file.
    refusals: VecDeque<i32>,
    /// The number of modifying calls so far.
    changes: u64,
    bytes_read: u64,
    /// From this modification on, every call fails: the power is off.
    power_off_at: Option<u64>,
    /// No file can be created or extended.
    full: bool,
    /// Existing files cannot be overwritten either, as on a file system with copy-on-write.
    copies_on_write: bool,
}

/// The contents are shared between both views, and between copies of a disk, until they are modified. A crash
/// therefore copies no file.
#[derive(Clone, Default)]
struct Contents {
    now: Arc<Vec<u8>>,
    durable: Arc<Vec<u8>>,
    unsynced: Vec<Unsynced>,
    /// A read fails if it includes one of these offsets.
    unreadable: Vec<u64>,
}

#[derive(Clone)]
struct Unsynced {
    /// The write of a group becomes durable when it completes, any other one when the file is synced.
    ticket: Option<u64>,
    offset: u64,
    bytes: Vec<u8>,
}

#[derive(Clone)]
enum NameChange {
    Insert(String, usize),
    Rename(String, String, usize),
    Remove(String),
}

impl MemoryDisk {
    /// An empty disk.
    pub fn new() -> MemoryDisk {
        MemoryDisk::default()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state
            .lock()
            .expect("a user of the memory disk panicked")
    }

    /// Injects a fault into each of the next modifying calls.
    pub fn inject(&self, faults: &[Fault]) {
        self.state().faults.extend(faults);
    }

    /// The next attempts to open a file fail with these error codes.
    pub fn refuse_opening(&self, codes: &[i32]) {
        self.state().refusals.extend(codes);
    }

    /// The number of modifying calls so far.
    pub fn changes(&self) -> u64 {
        self.state().changes
    }

    /// The number of bytes that were read so far.
    pub fn bytes_read(&self) -> u64 {
        self.state().bytes_read
    }

    /// Every modifying call from the `n`-th on fails.
    pub fn power_off_at(&self, n: u64) {
        self.state().power_off_at = Some(n);
    }

    /// Cancels all future faults and power failures. A disk that is already off stays off.
    pub fn sound(&self) {
        let state = &mut *self.state();
        state.faults.clear();
        state.power_off_at = state.power_off_at.filter(|at| state.changes >= *at);
    }

    /// Sets whether there is space for new files. Existing ones can always be overwritten.
    pub fn fill(&self, full: bool) {
        self.state().full = full;
    }

    /// Sets whether overwriting needs space as well, as on a file system with copy-on-write.
    pub fn copies_on_write(&self, copies: bool) {
        self.state().copies_on_write = copies;
    }

    /// The number of sectors and name changes that a crash could lose now.
    pub fn at_risk(&self) -> (usize, usize) {
        let state = self.state();
        let writes = state.files.iter().flat_map(|file| &file.unsynced);
        let sectors = writes.map(|write| write.bytes.len().div_ceil(SECTOR)).sum();
        (sectors, state.name_changes.len())
    }

    /// The disk after a power failure. `keep_sector` decides for each unsynced sector, in the order of the writes, and
    /// `keep_name` for each unsynced name change, whether it survives.
    pub fn crash(
        &self,
        mut keep_sector: impl FnMut(usize) -> bool,
        mut keep_name: impl FnMut(usize) -> bool,
    ) -> MemoryDisk {
        let state = self.state();
        let mut names = state.durable_names.clone();
        for (i, change) in state.name_changes.iter().enumerate() {
            if keep_name(i) {
                change.apply(&mut names);
            }
        }
        let mut next_sector = 0;
        let mut files = Vec::new();
        for file in &state.files {
            let mut durable = file.durable.clone();
            for write in &file.unsynced {
                for (i, sector) in write.bytes.chunks(SECTOR).enumerate() {
                    if keep_sector(next_sector) {
                        put(&mut durable, write.offset + (i * SECTOR) as u64, sector);
                    }
                    next_sector += 1;
                }
            }
            files.push(Contents {
                unreadable: file.unreadable.clone(),
                now: durable.clone(),
                durable,
                unsynced: Vec::new(),
            });
        }
        let state = State {
            files,
            durable_names: names.clone(),
            names,
            ..State::default()
        };
        MemoryDisk {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// The disk as seen by the next process after this one was killed at a failed call. It can read everything
    /// written, and unsynced data is still at risk.
    pub fn after_a_kill(&self) -> MemoryDisk {
        let mut state = self.state().clone();
        state.faults.clear();
        state.power_off_at = None;
        let writes = state.files.iter_mut().flat_map(|file| &mut file.unsynced);
        writes.for_each(|write| write.ticket = None);
        MemoryDisk {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// An independent copy, on which everything readable is durable.
    pub fn copy(&self) -> MemoryDisk {
        self.crash(|_| true, |_| true)
    }

    /// The contents of a file, for inspection.
    pub fn contents(&self, name: &str) -> Vec<u8> {
        let state = self.state();
        state.files[state.names[name]].now.to_vec()
    }

    /// Modifies a file durably, without the knowledge of the WAL.
    pub fn tamper(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.state();
        let file = state.names[name];
        let file = &mut state.files[file];
        change(Arc::make_mut(&mut file.now));
        file.durable = file.now.clone();
    }

    /// From now on, every read of this byte fails.
    pub fn make_unreadable(&self, name: &str, offset: u64) {
        let mut state = self.state();
        let file = state.names[name];
        state.files[file].unreadable.push(offset);
    }

    /// Deletes a file durably, without the knowledge of the WAL.
    pub fn lose(&self, name: &str) {
        let mut state = self.state();
        state.names.remove(name);
        state.durable_names.remove(name);
    }

    pub(super) fn start_group(&self, file: &MemoryFile, ticket: u64, offset: u64, bytes: &[u8]) {
        let mut state = self.state();
        if state.power_off_at.is_some_and(|at| state.changes >= at) {
            return;
        }
        let file = &mut state.files[file.0];
        put(&mut file.now, offset, bytes);
        file.unsynced.push(Unsynced {
            ticket: Some(ticket),
            offset,
            bytes: bytes.to_vec(),
        });
    }

    pub(super) fn finish_group(&self, file: &MemoryFile, ticket: u64) -> io::Result<()> {
        let mut state = self.state();
        let bytes_whole = usize::MAX;
        state.take_room(state.copies_on_write)?;
        state.change(bytes_whole)?;
        state.files[file.0].settle(|write| write.ticket == Some(ticket));
        Ok(())
    }
}

impl State {
    /// Counts a modifying call and applies the next fault to it.
    fn change(&mut self, bytes: usize) -> io::Result<()> {
        self.changes += 1;
        if self.power_off_at.is_some_and(|at| self.changes >= at) {
            return Err(io::Error::other("the power is off"));
        }
        match self.faults.pop_front().unwrap_or(Fault::None) {
            Fault::None => Ok(()),
            Fault::Io => Err(io::Error::from_raw_os_error(libc::EIO)),
            Fault::Full => Err(io::Error::from_raw_os_error(libc::ENOSPC)),
            Fault::Transient => Err(io::Error::from_raw_os_error(libc::ENOMEM)),
            Fault::Short(arrived) => Err(io::Error::new(
                io::ErrorKind::WriteZero,
                format!("short write of {arrived} of {bytes} bytes"),
            )),
        }
    }

    /// Fails if a file would be created or extended on a full disk.
    fn take_room(&self, more: bool) -> io::Result<()> {
        if more && self.full {
            return Err(io::Error::from_raw_os_error(libc::ENOSPC));
        }
        Ok(())
    }

    fn change_name(&mut self, change: NameChange) -> io::Result<()> {
        self.change(0)?;
        change.apply(&mut self.names);
        self.name_changes.push(change);
        Ok(())
    }

    fn file_of(&self, name: &str) -> io::Result<usize> {
        let file = self.names.get(name).copied();
        file.ok_or_else(|| io::Error::from_raw_os_error(libc::ENOENT))
    }
}

impl NameChange {
    fn apply(&self, names: &mut BTreeMap<String, usize>) {
        match self {
            NameChange::Insert(name, file) => {
                names.insert(name.clone(), *file);
            }
            NameChange::Rename(from, to, file) => {
                names.remove(from);
                names.insert(to.clone(), *file);
            }
            NameChange::Remove(name) => {
                names.remove(name);
            }
        }
    }
}

impl Contents {
    /// Makes the selected unsynced writes durable.
    fn settle(&mut self, chosen: impl Fn(&Unsynced) -> bool) {
        let durable = &mut self.durable;
        self.unsynced.retain(|write| {
            let settled = chosen(write);
            if settled {
                put(durable, write.offset, &write.bytes);
            }
            !settled
        });
    }
}

fn put(contents: &mut Arc<Vec<u8>>, offset: u64, bytes: &[u8]) {
    let contents = Arc::make_mut(contents);
    let offset = offset as usize;
    let end = offset + bytes.len();
    if contents.len() < end {
        contents.resize(end, 0);
    }
    contents[offset..end].copy_from_slice(bytes);
}

impl Disk for MemoryDisk {
    type File = MemoryFile;
    /// Some of a simulation's files are longer than this, and some are shorter.
    const FREED_BYTES_MAX: u64 = 24 << 10;

    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let state = self.state();
        let size = |file: &usize| state.files[*file].now.len() as u64;
        Ok(state
            .names
            .iter()
            .map(|(name, file)| (name.clone(), size(file)))
            .collect())
    }

    fn open(&self, name: &str, mode: OpenMode) -> io::Result<MemoryFile> {
        let mut state = self.state();
        if let Some(code) = state.refusals.pop_front() {
            return Err(io::Error::from_raw_os_error(code));
        }
        match mode {
            OpenMode::Read
            | OpenMode::ReadSegment
            | OpenMode::ReadGroups
            | OpenMode::Segment
            | OpenMode::EmptySegment => state.file_of(name).map(MemoryFile),
            OpenMode::Create | OpenMode::CreateSegment => {
                if state.names.contains_key(name) {
                    return Err(io::Error::from_raw_os_error(libc::EEXIST));
                }
                state.take_room(true)?;
                let file = state.files.len();
                state.change_name(NameChange::Insert(name.to_string(), file))?;
                state.files.push(Contents::default());
                Ok(MemoryFile(file))
            }
        }
    }

    fn read_at(&self, file: &MemoryFile, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let mut state = self.state();
        state.bytes_read += buffer.len() as u64;
        let is_read = |at: &u64| (offset..offset + buffer.len() as u64).contains(at);
        if state.files[file.0].unreadable.iter().any(is_read) {
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        let from = offset as usize;
        match state.files[file.0].now.get(from..from + buffer.len()) {
            Some(bytes) => {
                buffer.copy_from_slice(bytes);
                Ok(())
            }
            None => Err(io::Error::from(io::ErrorKind::UnexpectedEof)),
        }
    }

    fn write_at(&self, file: &MemoryFile, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.state();
        let grows = state.files[file.0].now.len() < offset as usize + bytes.len();
        state.take_room(grows || state.copies_on_write)?;
        let faulty = state.change(bytes.len());
        let power_is_on = state.power_off_at.is_none_or(|at| state.changes < at);
        if power_is_on || state.power_off_at == Some(state.changes) {
            // A failed write may still have reached some sectors. The crash decides which.
            let file = &mut state.files[file.0];
            put(&mut file.now, offset, bytes);
            file.unsynced.push(Unsynced {
                ticket: None,
                offset,
                bytes: bytes.to_vec(),
            });
        }
        faulty
    }

    fn reserve(&self, _: &MemoryFile, _: u64) -> io::Result<bool> {
        self.state().take_room(true).map(|()| false)
    }

    fn sync(&self, file: &MemoryFile) -> io::Result<()> {
        let mut state = self.state();
        state.change(0)?;
        state.files[file.0].settle(|write| write.ticket.is_none());
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state();
        let file = state.file_of(from)?;
        state.change_name(NameChange::Rename(from.to_string(), to.to_string(), file))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.state();
        state.file_of(name)?;
        state.change_name(NameChange::Remove(name.to_string()))
    }

    fn unlink(&self, name: &str) -> io::Result<Option<(MemoryFile, u64)>> {
        let file = self.open(name, OpenMode::Read)?;
        self.remove(name)?;
        let bytes = self.state().files[file.0].now.len() as u64;
        Ok(Some((file, bytes)))
    }

    /// The bytes are gone at once, even after a crash, which is the worst that a file system may do.
    fn truncate(&self, file: &MemoryFile, bytes: u64) -> io::Result<()> {
        let mut state = self.state();
        state.take_room(state.copies_on_write)?;
        state.change(0)?;
        let file = &mut state.files[file.0];
        file.unsynced.retain_mut(|write| {
            let kept = bytes.saturating_sub(write.offset);
            write.bytes.truncate(kept as usize);
            kept > 0
        });
        for contents in [&mut file.now, &mut file.durable] {
            Arc::make_mut(contents).truncate(bytes as usize);
        }
        Ok(())
    }

    fn sync_directory(&self) -> io::Result<()> {
        let mut state = self.state();
        state.change(0)?;
        let State {
            durable_names,
            name_changes,
            ..
        } = &mut *state;
        for change in name_changes.drain(..) {
            change.apply(durable_names);
        }
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        PathBuf::from("/memory").join(name)
    }
}
