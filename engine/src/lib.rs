//! Multi-Paxos as a library: it replicates a state machine across a few machines, and does so without IO, threads,
//! clocks or hidden randomness.
//!
//! A cluster of 1 to 15 replicas agrees on a log of commands. Every replica applies the log to its copy of a
//! [`StateMachine`], and the leader answers the clients. Once a command is acknowledged, it is durable on a quorum and
//! was executed exactly once, in the order of its session, even if replicas crash, lose their disks, pause or get
//! disconnected.
//!
//! This crate contains the protocol and the event loop around it. Everything that touches the outside world is passed
//! in: a [`Wal`], a [`SnapshotStore`], a [`Network`], and the current time of each turn. Equal inputs give equal
//! outputs, bit for bit, so that a test can run a whole cluster in a single thread. `synod-storage` and
//! `synod-transport` provide implementations for production: files written with io_uring, and QUIC with mutual TLS.
//!
//! # What it does not provide
//!
//! - Byzantine fault tolerance: malformed messages are rejected, but well-formed ones are believed.
//!
//! # Where to begin
//!
//! To run a state machine of your own in a program, use `synod-node`: it joins this crate with disk and network. To join
//! them yourself:
//!
//! 1. Write the application as a [`SmallState`](machine::SmallState), or as a [`StateMachine`] if its state is large.
//! 2. Use [`Recovery`] to rebuild the replica from its newest snapshot and the records of its log.
//! 3. Call [`Driver::turn`] whenever something has arrived, and at the latest at [`Driver::deadline`].
//! 4. Let clients use a [`client::Session`], which finds the leader, resends what was lost, and delivers each reply once.
//!
//! This example does all of this for a single replica that keeps its disk and network in memory:
//!
//! ```
//! use synod_engine::client::{Event, Session, SessionConfig};
//! use synod_engine::ids::{ClientId, ReplicaSet};
//! use synod_engine::machine::{SmallMachine, SmallState};
//! use synod_engine::memory::{Outbox, VolatileWal};
//! use synod_engine::recovery::DiskSummary;
//! use synod_engine::reply::Reply;
//! use synod_engine::snapshot::NoSnapshots;
//! use synod_engine::wire::client::{ReadMode, ServerMessage};
//! use synod_engine::{Arrival, Config, Recovery, ReplicaId, Time};
//!
//! /// Counts its commands.
//! #[derive(Default)]
//! struct Counter(u8);
//!
//! impl SmallState for Counter {
//!     fn apply(&mut self, _command: &[u8], reply: &mut Reply<'_>) {
//!         self.0 += 1;
//!         reply.put_u8(self.0);
//!     }
//!
//!     fn encode(&self, out: &mut Vec<u8>) {
//!         out.push(self.0);
//!     }
//!
//!     fn decode(bytes: &[u8]) -> Option<Counter> {
//!         bytes.first().copied().map(Counter)
//!     }
//! }
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! const REPLICA: ReplicaId = ReplicaId(1);
//! let seed = 42;
//! let mut driver = Recovery::new(Config::new(REPLICA, 1, seed), SmallMachine::<Counter>::default())
//!     .start(
//!         Time(0),
//!         VolatileWal::default(),
//!         Outbox::default(),
//!         NoSnapshots::default(),
//!         DiskSummary::default(),
//!     )?;
//!
//! let mut client = Session::new(SessionConfig {
//!     replicas: ReplicaSet::first(1),
//!     token: 7, // must be random in production: it protects the session
//!     reads: ReadMode::default(),
//!     outstanding_max: 100,
//!     request_bytes_max: 64 << 10,
//!     retry_after_ns: 1_000_000_000,
//!     resend_delay_ns: 0,
//!     deadline_ns: 10_000_000_000,
//! });
//! client.on_connected(Time(0), REPLICA);
//!
//! let mut now = Time(0);
//! let mut arrivals = Vec::new();
//! let reply = 'replied: loop {
//!     now = now.plus(1_000_000);
//!     client.tick(now);
//!     while let Some((_, frame)) = client.poll(now) {
//!         let (client, frame) = (ClientId(1), frame.payload());
//!         arrivals.push(Arrival::Client { client, frame });
//!     }
//!     driver.turn(now, &mut arrivals)?;
//!     for (_, frame) in driver.network_mut().replies.drain(..) {
//!         client.on_message(now, REPLICA, ServerMessage::decode(frame.slice(4..))?);
//!     }
//!     while let Some(event) = client.event() {
//!         match event {
//!             Event::Opened => {
//!                 let command = b"\x03\0\0\0any"; // its length, then its bytes
//!                 client.submit(now, command.as_slice().into(), 1)?;
//!             }
//!             Event::Replies(replies) => break 'replied replies.iter().next().map(<[u8]>::to_vec),
//!             other => panic!("{other:?}"),
//!         }
//!     }
//! };
//! assert_eq!(reply, Some(vec![1]));
//! # Ok(())
//! # }
//! ```
//!
//! # The path of a command
//!
//! intake → batch → propose → persist ∥ replicate → accept → choose → apply → reply
//!
//! [`admission`] decides what the leader accepts, and [`batch`] collects it into the value of a slot. [`replica`] is
//! the protocol itself: the roles of Paxos combined into a function from inputs to outputs. [`driver`] carries out
//! these outputs and applies what is chosen; [`sessions`] ensure that a repeated command has no effect.
//!
//! A command that only reads can do without all this: see [`queries`].

#![warn(missing_docs)]
// Only `harness` writes to the terminal, and never waits for it.
#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

pub mod admission;
pub mod batch;
pub mod budget;
mod checked_values;
pub mod client;
pub mod config;
mod disk_summary;
pub mod divergence;
pub mod driver;
pub mod entry;
pub mod flow;
pub mod ids;
pub mod machine;
pub mod members;
pub mod memory;
pub mod message;
pub mod metrics;
pub mod output;
#[doc(hidden)]
pub mod paxos;
pub mod prefetch;
pub mod queries;
pub mod queue;
pub mod quorum;
pub mod random;
pub mod recovery;
pub mod replica;
pub mod reply;
pub mod seams;
pub mod sessions;
pub mod snapshot;
pub mod state;
pub mod status;
mod turns;
mod walk;
pub mod wire;
pub mod work;

#[doc(inline)]
pub use config::Config;
#[doc(inline)]
pub use driver::{Driver, DriverError};
#[doc(inline)]
pub use ids::{ReplicaId, Slot, Time};
#[doc(inline)]
pub use recovery::{Recovery, RecoveryError};
#[doc(inline)]
pub use seams::{Arrival, Network, SnapshotStore, StateMachine, Wal};
