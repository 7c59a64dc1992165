//! What the first bytes of a long message say: enough to refuse it without keeping the rest.

use bytes::Bytes;

use crate::ids::{CommandNumber, SessionId};

use super::super::DecodeError;
use super::super::frame::{take_u8, take_u64};
use super::{QUERIES, REQUEST};

/// Only runs of commands or queries are longer than this, and so many bytes say whose they are.
pub const RUN_HEAD_BYTES: usize = 64;

/// The beginning of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunHead {
    /// Of a [`Request`](super::Request).
    Commands {
        /// The session of the commands.
        session: SessionId,
        /// The number of the first command.
        first: CommandNumber,
    },
    /// Of [`Queries`](super::Queries).
    Queries {
        /// The token of their client.
        token: u64,
        /// The number of the first query.
        first: CommandNumber,
    },
}

impl RunHead {
    /// Decodes the beginning of a frame without its length prefix. Fails if it is of another kind.
    pub fn decode(mut head: Bytes) -> Result<RunHead, DecodeError> {
        match take_u8(&mut head)? {
            REQUEST => Ok(RunHead::Commands {
                session: SessionId(take_u64(&mut head)?),
                first: CommandNumber(take_u64(&mut head)?),
            }),
            QUERIES => {
                let _mode = take_u8(&mut head)?;
                Ok(RunHead::Queries {
                    token: take_u64(&mut head)?,
                    first: CommandNumber(take_u64(&mut head)?),
                })
            }
            kind => Err(DecodeError::Kind(kind)),
        }
    }
}
