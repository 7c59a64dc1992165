//! What is equal around every baseline: a replica process with the contract of `synod replica`, except that another
//! protocol decides what is chosen.
//!
//! ```text
//!   client ───────→ gateway → inbox → door → intake ─┐            ┌→ WAL (Synod's)
//!                                                  v            │
//!                              Replica::turn → Protocol::flush ─┼→ peers (Synod's QUIC links, or TCP)
//!                                                               └→ sessions → state machine → reply
//! ```
//! Everything but [`Protocol`] is Synod's own code, so that a comparison shows the protocol and nothing else.
//!
//! To add a baseline, begin with [`Protocol`], and look at how `raft-rs` implements it. Absent: every Raft or Paxos library;
//! each is a package of its own.

mod cli;
mod gateway;
mod log;
mod network;
mod output;
mod protocol;
mod reads;
mod recovery;
mod replica;
mod tcp;

pub use cli::{main, main_of_synod};
pub use log::{Log, tail_bytes_max};
pub use output::Output;
pub use protocol::{Malformed, Protocol, Setting, is_long_path};
pub use recovery::Recovered;

/// The product's: under load an allocator is worth several percent.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
