//! Why a connection ends.

use quinn_proto::ConnectionError;

use crate::close::CloseCode;
use crate::handshake::HandshakeError;

pub enum End {
    /// The other side closed it, or the network lost it.
    Lost(ConnectionError),
    /// The handshake failed.
    Handshake(HandshakeError),
    /// The other side broke the protocol.
    Violation(String),
    /// This side closes it for another reason.
    Closed(CloseCode, String),
    /// Another attempt to reach the same peer was answered.
    Withdrawn,
    /// This side waits no longer for an answer, although QUIC would.
    Unanswered,
}

impl End {
    /// What the other side is told, unless it knows.
    pub fn farewell(&self) -> Option<(CloseCode, String)> {
        match self {
            End::Lost(_) | End::Handshake(HandshakeError::Connection(_)) => None,
            End::Handshake(error) => Some((error.close_code(), error.to_string())),
            End::Violation(reason) => Some((CloseCode::Violation, reason.clone())),
            End::Closed(code, reason) => Some((*code, reason.clone())),
            End::Withdrawn | End::Unanswered => Some((CloseCode::Shutdown, String::new())),
        }
    }

    /// The same for a connection whose handshake has not been completed.
    pub fn into_handshake_error(self) -> HandshakeError {
        match self {
            End::Handshake(error) => error,
            End::Lost(reason) => HandshakeError::Connection(reason),
            End::Unanswered => HandshakeError::Connection(ConnectionError::TimedOut),
            End::Violation(_) | End::Closed(..) | End::Withdrawn => {
                HandshakeError::Connection(ConnectionError::LocallyClosed)
            }
        }
    }

    /// The same for a connection that was established.
    pub fn into_connection_error(self) -> ConnectionError {
        match self {
            End::Lost(reason) => reason,
            End::Unanswered => ConnectionError::TimedOut,
            End::Handshake(_) | End::Violation(_) | End::Closed(..) | End::Withdrawn => {
                ConnectionError::LocallyClosed
            }
        }
    }
}

impl From<HandshakeError> for End {
    fn from(error: HandshakeError) -> End {
        End::Handshake(error)
    }
}
