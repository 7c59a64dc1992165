//! QUIC (RFC 9000, 9001 and 9002) for connections that have a few streams and keep them.
//!
//! `quinn-proto` makes the handshake, with all that protects a replica from strangers. It never gets the keys that result. Every
//! packet after that is written and read here, because a general implementation spends more on a packet than the protocol does on
//! a command. The packets are standard QUIC, and quinn can be at the other end. See docs/decisions/55-packets-of-our-own.md.
//!
//! Begin with [`Connection`]. Nothing here opens a socket or reads a clock.

mod acks;
mod closing;
mod connection;
mod established;
mod frames;
mod handshake;
mod header;
mod keys;
mod marking;
mod pacer;
mod packet_size;
mod parameters;
mod recovery;
mod recv_stream;
mod reordering;
mod round_trip;
mod routes;
mod send_stream;
mod sent;
mod session;
mod streams;
mod varint;

pub use connection::{Connection, Probe, Settings};
pub use header::split;
pub use recovery::Losses;
pub use recv_stream::{Ended, READY_CHUNKS_MAX};
pub use routes::Routes;
pub use session::{Accepting, Dialling};

use quinn_proto::{TransportError, TransportErrorCode};

/// What the other side has done wrong.
fn violation(code: TransportErrorCode, reason: &str) -> TransportError {
    TransportError {
        code,
        frame: None,
        reason: reason.to_owned(),
    }
}

#[cfg(test)]
mod tests;
