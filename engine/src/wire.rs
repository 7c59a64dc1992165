//! The network formats, byte by byte: messages between replicas ([`peer`]), and between clients and replicas
//! ([`client`]).
//!
//! Every frame is `length: u32 | kind: u8 | fields`, little-endian; `length` counts what follows it.

pub mod client;
mod frame;
pub mod peer;

pub use frame::{DecodeError, FRAME_PREFIX_BYTES, Frame, Lane};

/// How long these bytes take at 4 Mbit/s. The latency of short messages says nothing about a long one, so that is not sent again before
/// this time unless there is evidence of its loss.
pub(crate) fn slow_transfer_ns(bytes: usize) -> u64 {
    bytes as u64 * 2_000
}
