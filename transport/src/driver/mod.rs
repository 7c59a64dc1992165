//! A replica's network without tasks: QUIC as a state machine that is driven by the loop which also owns the engine.
//!
//! [`endpoint`] has all connections, and opens no socket and reads no clock, so that a simulated network can carry its
//! datagrams as well. [`DirectNetwork`] gives it a socket.

mod ancillary;
mod batch;
mod burst;
mod caller_queue;
mod churn;
mod client;
mod clients;
pub mod connections;
mod crowd;
mod deadlines;
mod detached;
mod dialler;
pub mod end;
pub mod endpoint;
pub mod fragmentation;
mod fragments;
mod greeting;
mod hints;
mod links;
mod network;
mod output_queue;
mod peer;
pub mod reassembly;
pub mod received;
mod redundancy;
mod refusals;
mod renewals;
mod reset_limit;
mod roll_call;
pub mod socket;
pub mod streams;
pub mod trains;
mod uring;

pub use detached::DetachedEndpoint;
pub use network::DirectNetwork;
pub use socket::Woken;

#[cfg(test)]
mod tests;
