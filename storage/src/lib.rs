//! The write-ahead log of a replica, with group commit in the background and a recovery that distinguishes a torn tail
//! from damage; and its snapshots. The log consists of segments, which are files that are prepared in advance.
//! `format` describes the files, and `group` the groups in them.
//!
//! ```text
//!   append ─► pending ─► seal ─► Backend::start_write ─► take_written ─► durable
//!                          ▲                                  │
//!              allocator: prepared segments            reader: values of slots
//! ```
//! Nothing in the upper row waits for the disk. Allocator and reader are threads if the files are real. With the
//! memory disk they are ordinary calls, so that a simulation stays deterministic.
//!
//! Absent: the meaning of ballots and values. Begin with [`DataDirectory`].

#![warn(missing_docs)]
// Only `harness` writes to the terminal, and never waits for it.
#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

#[doc(hidden)]
pub mod backend;
#[doc(hidden)]
pub mod buffer;
#[doc(hidden)]
pub mod checksum;
pub mod config;
pub mod disk;
pub mod error;
#[doc(hidden)]
pub mod format;
#[doc(hidden)]
pub mod group;
pub mod memory;
pub mod metrics;
pub mod recovery;
pub mod snapshot;
pub mod wal;

mod allocator;
mod budget;
mod clean_stop;
mod data_directory;
mod directory;
mod directory_lock;
mod file_system;
mod file_wal;
mod index;
mod operator_log;
mod reader;
mod record;
mod removal;
mod retries;
mod scan;
mod segments;
mod signal;
mod worker;

pub use budget::memory_budget;
pub use config::{BackendChoice, Config, Durability};
pub use data_directory::{
    DataDirectory, FileSnapshots, examine, identity_of, init, readmit, restore,
};
pub use directory::{initialise, initialise_readmitted};
pub use error::{OpenError, READMISSION};
pub use file_wal::{FileWal, OpenReport, open};
pub use operator_log::OperatorLog;
pub use recovery::{Hole, RecordAt, Replayed};
pub use scan::{ScanReport, scan, scan_directory, scan_disk, scan_snapshots};
pub use snapshot::Snapshots;
pub use wal::{WalCore, value_bytes_max};
