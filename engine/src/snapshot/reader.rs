//! Restores the state from the bytes of a snapshot.

use crate::ids::Slot;
use crate::members::Members;
use crate::seams::StateMachine;
use crate::sessions::Sessions;
use crate::state::State;

use super::body::{Item, Kind, Reader, VERSION};

/// Rebuilds a state while the bytes of its snapshot arrive.
pub struct SnapshotReader<M> {
    reader: Reader,
    machine: M,
    sessions: Sessions,
    header: Option<(Slot, Members)>,
    checksum: Option<u64>,
}

/// The state restored from a complete and intact snapshot.
#[derive(Debug)]
pub struct RestoredState<M> {
    /// The state after the slot of the snapshot.
    pub state: State<M>,
    /// The membership at that slot.
    pub members: Members,
    /// The checksum of the snapshot.
    pub checksum: u64,
}

/// Why a snapshot cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// It contains something impossible.
    #[error("the snapshot is not well-formed: {0}")]
    Malformed(&'static str),
    /// It was written by another version of Synod.
    #[error("the snapshot is of format {found}, this program reads {VERSION}")]
    Version {
        /// The version of its format.
        found: u32,
    },
    /// Its checksum is wrong.
    #[error("the snapshot's checksum does not fit its content")]
    Checksum,
    /// It is incomplete.
    #[error("the snapshot ends before its content does")]
    Short,
}

impl<M: StateMachine> SnapshotReader<M> {
    /// `machine` must be empty.
    pub fn new(machine: M) -> SnapshotReader<M> {
        SnapshotReader {
            reader: Reader::new(),
            machine,
            sessions: Sessions::default(),
            header: None,
            checksum: None,
        }
    }

    /// Processes the next bytes, in chunks of any size.
    pub fn take(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        self.reader.push(bytes);
        while self.checksum.is_none() {
            match self.reader.next()? {
                None => return Ok(()),
                Some(Item::Header(slot, members)) => self.header = Some((slot, *members)),
                Some(Item::Piece(Kind::Sessions, piece)) => {
                    if !self.sessions.restore(piece) {
                        return Err(RestoreError::Malformed("its sessions can't be"));
                    }
                }
                Some(Item::Piece(Kind::Machine, piece)) => {
                    if !self.machine.restore(&piece) {
                        return Err(RestoreError::Malformed("its state machine can't be"));
                    }
                }
                Some(Item::End(checksum)) => self.checksum = Some(checksum),
            }
        }
        if self.reader.is_empty() {
            Ok(())
        } else {
            Err(RestoreError::Malformed("it goes on after its end"))
        }
    }

    /// What has been restored so far, which is only fit to be dropped.
    pub(crate) fn abandon(self) -> State<M> {
        State::at(Slot::ZERO, self.machine, self.sessions)
    }

    /// Returns the state after the last byte.
    pub fn finish(self) -> Result<RestoredState<M>, RestoreError> {
        let checksum = self.checksum.ok_or(RestoreError::Short)?;
        let (slot, members) = self.header.ok_or(RestoreError::Short)?;
        Ok(RestoredState {
            state: State::at(slot, self.machine, self.sessions),
            members,
            checksum,
        })
    }
}
