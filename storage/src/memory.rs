//! A deterministic disk in memory, for tests and the simulator. It models sectors, directories, syncs, crashes and
//! faults.
//!
//! Reads return what was written. A crash keeps everything synced, and for the rest the caller chooses sector by
//! sector and name by name.

mod disk;

use std::collections::VecDeque;
use std::io;

use synod_engine::ids::Slot;

use crate::backend::{Backend, FinishedWrite, GroupWrite};
use crate::buffer::AlignedBuffer;
use crate::config::Options;
use crate::directory::{check_identity, take_over};
use crate::error::OpenError;
use crate::recovery::Replayed;
use crate::retries::{Retries, is_full};
use crate::signal::Signal;
use crate::wal::{OpenSummary, WalCore, group_bytes_max};

pub use disk::{Fault, MemoryDisk, MemoryFile};

/// A backend for a [`MemoryDisk`]. Writes complete immediately, or when the test decides.
pub struct MemoryBackend {
    disk: MemoryDisk,
    buffers: Vec<AlignedBuffer>,
    under_way: VecDeque<GroupWrite<MemoryFile>>,
    written: VecDeque<FinishedWrite>,
    /// Whether writes stay under way until [`MemoryBackend::complete`].
    holds: bool,
    retries: Retries,
    /// Writes under way that are waiting for space.
    waiting: Vec<u64>,
}

impl MemoryBackend {
    /// A backend with `writes_max` buffers of `group_bytes` each.
    pub fn new(disk: MemoryDisk, group_bytes: usize, writes_max: usize) -> MemoryBackend {
        MemoryBackend {
            disk,
            buffers: (0..writes_max)
                .map(|_| AlignedBuffer::new(group_bytes))
                .collect(),
            under_way: VecDeque::new(),
            written: VecDeque::new(),
            holds: false,
            retries: Retries::default(),
            waiting: Vec::new(),
        }
    }

    /// Opens the WAL of an initialised memory disk, like [`crate::open`] for real files.
    pub fn open(
        disk: &MemoryDisk,
        options: Options,
        visit: &mut dyn FnMut(Replayed),
    ) -> Result<(WalCore<MemoryBackend>, OpenSummary), OpenError> {
        MemoryBackend::open_above(disk, options, Slot::ZERO, visit)
    }

    /// The same with a snapshot, like [`crate::DataDirectory::open_wal`].
    pub fn open_above(
        disk: &MemoryDisk,
        options: Options,
        covers: Slot,
        visit: &mut dyn FnMut(Replayed),
    ) -> Result<(WalCore<MemoryBackend>, OpenSummary), OpenError> {
        options.check();
        let identity = check_identity(disk, &options)?;
        take_over(disk)?;
        let group_bytes = group_bytes_max(identity.segment_bytes);
        let backend = MemoryBackend::new(disk.clone(), group_bytes, options.writes_in_flight_max);
        WalCore::open(backend, options, &identity, covers, visit)
    }

    /// From now on, writes only complete through [`MemoryBackend::complete`].
    pub fn hold(&mut self) {
        self.holds = true;
    }

    /// The number of writes under way.
    pub fn under_way(&self) -> usize {
        self.under_way.len()
    }

    /// The size of the `i`-th write under way.
    pub fn bytes_under_way(&self, i: usize) -> usize {
        self.under_way
            .get(i)
            .map_or(0, |write| write.buffer.part().len())
    }

    /// Completes the `i`-th write under way: its sectors become durable, unless the disk injects a fault. A write that
    /// finds no space remains under way, in the same position.
    pub fn complete(&mut self, i: usize) {
        let write = &self.under_way[i];
        let ticket = write.ticket;
        let outcome = self.disk.finish_group(&write.file, ticket);
        let mut waits = self.waiting.contains(&ticket);
        self.waiting.retain(|other| *other != ticket);
        if outcome.as_ref().is_err_and(is_full) {
            self.retries.note_full(&mut waits);
            self.waiting.push(ticket);
            return;
        }
        self.retries.note_room(&mut waits);
        let write = self.under_way.remove(i);
        let write = write.expect("no such write is under way");
        self.written.push_back(FinishedWrite {
            ticket: write.ticket,
            outcome,
            shares_sync: false,
        });
        self.buffers.push(write.buffer);
    }
}

impl Backend for MemoryBackend {
    type Disk = MemoryDisk;

    fn disk(&self) -> &MemoryDisk {
        &self.disk
    }

    fn signal(&self) -> Option<Signal> {
        None
    }

    fn take_buffer(&mut self) -> Option<AlignedBuffer> {
        self.buffers.pop()
    }

    fn start_write(&mut self, write: GroupWrite<MemoryFile>) {
        let bytes = write.buffer.part();
        self.disk
            .start_group(&write.file, write.ticket, write.offset, bytes);
        self.under_way.push_back(write);
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.holds {
            let mut at = 0;
            for _ in 0..self.under_way.len() {
                let before = self.under_way.len();
                self.complete(at);
                // Writes that found no space are repeated by the next call.
                at += usize::from(self.under_way.len() == before);
            }
        }
        Ok(())
    }

    fn retries(&self) -> Retries {
        self.retries.clone()
    }

    fn take_written(&mut self) -> Option<FinishedWrite> {
        self.written.pop_front()
    }
}
