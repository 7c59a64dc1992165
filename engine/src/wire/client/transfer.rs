//! The request to move leadership to another replica.
//!
//! ```text
//! transfer (kind 7):
//!   to u8, or 0 for any replica | is dry u8
//! transfer reply (kind 25):
//!   refusal u8, or 0 | to u8
//! ```

use bytes::{BufMut, Bytes, BytesMut};

use crate::ids::ReplicaId;

use super::super::DecodeError;
use super::super::frame::take_u8;
use super::TRANSFER_REPLY;

/// Asks the leader to hand over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The next leader. The leader chooses if it is `None`.
    pub to: Option<ReplicaId>,
    /// Only says who would lead, and changes nothing.
    pub is_dry: bool,
}

/// Why a replica does not hand over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferRefusal {
    /// It does not lead.
    #[error("the replica that was asked does not lead")]
    NotLeader,
    /// It is about to hand over already.
    #[error("the leader is handing over already")]
    UnderWay,
    /// The cluster has no such replica.
    #[error("the cluster has no such replica")]
    Unknown,
    /// The replica to hand over to leads already.
    #[error("it leads already")]
    Leads,
    /// Leader and successor do not hear each other, or the successor hears no quorum.
    #[error("the leader and that replica do not hear each other, or it hears no quorum")]
    Unreachable,
    /// The successor lacks too much, or has no vote.
    #[error("that replica has not caught up with the leader, or has no vote yet")]
    Behind,
    /// No replica could lead now.
    #[error(
        "no other replica has caught up with the leader, or too few disks work for an election"
    )]
    Nobody,
    /// It had no room for the request.
    #[error("the leader has no room for the request now: try again")]
    Busy,
}

const REFUSALS: [TransferRefusal; 8] = [
    TransferRefusal::NotLeader,
    TransferRefusal::UnderWay,
    TransferRefusal::Unknown,
    TransferRefusal::Leads,
    TransferRefusal::Unreachable,
    TransferRefusal::Behind,
    TransferRefusal::Nobody,
    TransferRefusal::Busy,
];

pub(super) fn put_transfer(out: &mut BytesMut, transfer: Transfer) {
    out.put_u8(transfer.to.map_or(0, |to| to.0));
    out.put_u8(u8::from(transfer.is_dry));
}

pub(super) fn take_transfer(frame: &mut Bytes) -> Result<Transfer, DecodeError> {
    Ok(Transfer {
        to: Some(take_u8(frame)?).filter(|to| *to > 0).map(ReplicaId),
        is_dry: match take_u8(frame)? {
            0 => false,
            1 => true,
            _ => return Err(DecodeError::Range),
        },
    })
}

pub(super) fn put_outcome(out: &mut BytesMut, outcome: Result<ReplicaId, TransferRefusal>) {
    let (refusal, to) = match outcome {
        Ok(to) => (0, to.0),
        Err(refusal) => {
            let at = REFUSALS.iter().position(|other| *other == refusal);
            (at.expect("every refusal is listed") as u8 + 1, 0)
        }
    };
    out.put_u8(TRANSFER_REPLY);
    out.put_u8(refusal);
    out.put_u8(to);
}

pub(super) fn take_outcome(
    frame: &mut Bytes,
) -> Result<Result<ReplicaId, TransferRefusal>, DecodeError> {
    let (refusal, to) = (take_u8(frame)?, take_u8(frame)?);
    match usize::from(refusal) {
        0 => Ok(Ok(ReplicaId(to))),
        number => match REFUSALS.get(number - 1) {
            Some(refusal) => Ok(Err(*refusal)),
            None => Err(DecodeError::Range),
        },
    }
}
