//! The reasons for closing a connection, sent to the other side as a code and a text.

use quinn::{Connection, ConnectionError, TransportErrorCode, VarInt};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseCode {
    /// The process is ending. It makes sense to connect again later.
    Shutdown = 0,
    /// The Hello has the wrong version, cluster or replica id.
    Hello = 1,
    /// The certificate is valid, but not for the identity in the Hello.
    Certificate = 2,
    /// The data received was not a sequence of valid frames.
    Violation = 3,
    /// Replaced by a newer connection from the same replica.
    Replaced = 4,
    /// The client did not read its replies, or left a request incomplete.
    SlowClient = 5,
    /// `clients_max` clients are already connected.
    ClientsMax = 6,
    /// The certificate was revoked during the connection.
    Revoked = 7,
    /// The Hello did not come in time.
    Late = 8,
}

impl CloseCode {
    pub fn close(self, connection: &Connection, reason: &str) {
        connection.close(VarInt::from_u32(self as u32), reason.as_bytes());
    }
}

pub const EXPIRED: &str =
    "a certificate has expired, or a clock is wrong: renew it (`synod certs --renew`)";

/// TLS alerts that point to something an operator must change.
const ALERTS: [(u64, &str); 4] = [
    (44, "a certificate was revoked: use another one"),
    (45, EXPIRED),
    (
        46,
        "a certificate is not accepted: look into the log of the other side",
    ),
    (
        48,
        "the certificates of the two sides are of different CAs: use those of one set",
    ),
];

/// Describes why a connection failed, for the operator.
pub fn describe(error: &ConnectionError) -> String {
    let code = match error {
        ConnectionError::ConnectionClosed(close) => u64::from(close.error_code),
        ConnectionError::TransportError(error) => u64::from(error.code),
        _ => return error.to_string(),
    };
    let alert = ALERTS
        .into_iter()
        .find(|(alert, _)| TLS_ALERTS + alert == code);
    alert.map_or_else(|| error.to_string(), |(_, remedy)| remedy.to_owned())
}

/// Whether the reason lasts until a configuration changes, so that there is little point in trying again.
pub fn is_lasting(error: &ConnectionError) -> bool {
    match error {
        ConnectionError::ApplicationClosed(close) => {
            let code = close.error_code.into_inner();
            let lasting = [CloseCode::Hello, CloseCode::Certificate, CloseCode::Revoked];
            lasting.into_iter().any(|each| each as u64 == code)
        }
        ConnectionError::ConnectionClosed(close) => is_crypto(u64::from(close.error_code)),
        ConnectionError::TransportError(error) => is_crypto(u64::from(error.code)),
        ConnectionError::VersionMismatch => true,
        ConnectionError::Reset
        | ConnectionError::TimedOut
        | ConnectionError::LocallyClosed
        | ConnectionError::CidsExhausted => false,
    }
}

/// Whether the process on the other side has said that it ends.
pub fn is_farewell(error: &ConnectionError) -> bool {
    match error {
        ConnectionError::ApplicationClosed(close) => {
            close.error_code.into_inner() == CloseCode::Shutdown as u64
        }
        _ => false,
    }
}

/// Whether the other side is full at the moment, in which case hundreds of others may be waiting as well.
pub fn is_crowded(error: &ConnectionError) -> bool {
    match error {
        ConnectionError::ApplicationClosed(close) => {
            close.error_code.into_inner() == CloseCode::ClientsMax as u64
        }
        ConnectionError::ConnectionClosed(close) => {
            close.error_code == TransportErrorCode::CONNECTION_REFUSED
        }
        ConnectionError::TransportError(_)
        | ConnectionError::VersionMismatch
        | ConnectionError::Reset
        | ConnectionError::TimedOut
        | ConnectionError::LocallyClosed
        | ConnectionError::CidsExhausted => false,
    }
}

/// QUIC error codes from here on are TLS alerts.
const TLS_ALERTS: u64 = 0x100;

fn is_crypto(code: u64) -> bool {
    (TLS_ALERTS..2 * TLS_ALERTS).contains(&code)
}
