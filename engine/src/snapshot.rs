//! Snapshots: the replicated state at one slot as a stream of bytes, and how it is written, restored and sent to
//! peers.
//!
//! ```text
//! magic 8 | version u32 | slot u64 | voters u16 | changed u64 | lease u64
//! members: count u8 × (incarnation u64 | since u64 | added u8)
//! pieces:  kind u8 | length u32 | content       sessions (kind 1), then machine (kind 2)
//! end:     kind 255 | length 8 | checksum u64   xxh3 of every byte before this piece
//! ```
//!
//! A snapshot can be verified from its bytes alone, whatever disk or network they came through. Two replicas may write
//! the same state in a different order, so a snapshot is identified by slot, length and checksum together.

mod body;
mod none;
mod pace;
mod reader;
mod refounding;
mod server;
mod writer;

pub use crate::walk::{SnapshotWalk, Stamp};
pub use body::PIECE_BYTES_MAX;
pub use none::NoSnapshots;
pub(crate) use pace::{Progress, SnapshotPace};
pub use reader::{RestoreError, RestoredState, SnapshotReader};
pub use refounding::Refounding;
pub use server::{READING_MAX, SnapshotServer};
pub(crate) use writer::STEP_GROWTH_BYTES_MAX;
pub use writer::{SnapshotWriter, WriteProgress, kept_bytes};

#[cfg(test)]
mod tests;
