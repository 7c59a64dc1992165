//! Embed a replicated state machine in a program of your own.
//!
//! You write the state and what a command does to it. Synod keeps the log of commands identical on several machines,
//! applies it on each of them, and answers the clients. A command that was acknowledged is on the disks of a majority,
//! and was executed exactly once, even if replicas crash or lose their disks.
//!
//! ```
//! use synod_node::{Client, ClientFile, Replica, ReplicaConfig, Reply, SmallMachine, SmallState};
//!
//! /// Adds up numbers.
//! #[derive(Default)]
//! struct Counter(u64);
//!
//! impl SmallState for Counter {
//!     fn apply(&mut self, command: &[u8], reply: &mut Reply<'_>) {
//!         // Every replica does the same with a malformed command: it ignores it.
//!         if let Ok(number) = command.try_into() {
//!             self.0 = self.0.wrapping_add(u64::from_le_bytes(number));
//!         }
//!         reply.put_slice(&self.0.to_le_bytes());
//!     }
//!
//!     fn encode(&self, out: &mut Vec<u8>) {
//!         out.extend(self.0.to_le_bytes());
//!     }
//!
//!     fn decode(bytes: &[u8]) -> Option<Counter> {
//!         Some(Counter(u64::from_le_bytes(bytes.try_into().ok()?)))
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! # let folder = folder.path();
//! // The files of a cluster. Here it has a single replica, on this machine.
//! synod_node::create_local_cluster(folder, 1)?;
//! let config = ReplicaConfig::read(folder.join("replica-1.toml"), "counter")?;
//! config.init()?; // creates the data directory: for the first start only
//! let replica = Replica::open(config, SmallMachine::<Counter>::default())?;
//!
//! let client = async {
//!     let config = ClientFile::read(folder.join("client.toml"))?.config()?;
//!     let client = Client::connect(config).await?;
//!     client.call(5_u64.to_le_bytes().to_vec().into()).await?;
//!     let reply = client.call(2_u64.to_le_bytes().to_vec().into()).await?;
//!     client.close().await;
//!     Ok::<_, Box<dyn std::error::Error>>(reply)
//! };
//! tokio::select! {
//!     ended = replica.run() => ended?, // returns on SIGTERM
//!     reply = client => assert_eq!(reply?[..], 7_u64.to_le_bytes()),
//! }
//! # Ok(())
//! # }
//! ```
//!
//! `examples/` has three programs to copy: a counter, a lock service with leases, and an ordered log with a consumer.
//! `docs/embed.md` is the guide.
//!
//! # What a state machine must guarantee
//!
//! - **It is deterministic**: state and reply depend on the earlier state and the command only. It reads no clock, no
//!   file and no environment, draws no random numbers, and does not iterate over a `HashMap`. What it needs of these, a
//!   client puts into a command. Replicas compare hashes of their states, and one that a majority contradicts stops.
//! - **It accepts every command**, malformed ones too, and answers with an error of its own instead of panicking: after
//!   a restart, the same command would come again.
//! - **Its work is bounded**: nothing else happens in the replica while a command executes.
//!
//! # Where to begin
//!
//! With [`Replica`], and with [`SmallState`] for a state of up to about a megabyte, or [`StateMachine`] for a larger one.
//! [`replica_file`] lists what can be configured. The protocol itself is absent here: it is in `synod-engine`.

#![warn(missing_docs)]
#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

#[doc(hidden)]
pub mod backup;
mod budget;
mod catch_up_watch;
#[doc(hidden)]
pub mod certificate_watch;
#[doc(hidden)]
pub mod certificates;
#[doc(hidden)]
pub mod choices;
#[doc(hidden)]
pub mod client_failure;
#[doc(hidden)]
pub mod client_file;
#[doc(hidden)]
pub mod clock;
mod direct_loop;
mod directory;
mod error;
#[doc(hidden)]
pub mod event_loop;
mod exposition;
mod idle_spin;
mod late_notice;
mod leader_log;
#[doc(hidden)]
pub mod leadership;
mod links;
#[doc(hidden)]
pub mod listener;
mod local;
mod losses;
#[doc(hidden)]
pub mod member;
pub mod metrics;
#[doc(hidden)]
pub mod readiness;
mod replica;
mod replica_config;
pub mod replica_file;
mod retirement;
#[cfg(feature = "slowdown")]
mod slowdown;
#[doc(hidden)]
pub mod status;
#[doc(hidden)]
pub mod stop;
#[doc(hidden)]
pub mod turn_watch;

#[doc(no_inline)]
pub use bytes::{Bytes, BytesMut};
pub use client_file::ClientFile;
pub use error::Error;
pub use local::create_local_cluster;
pub use replica::Replica;
pub use replica_config::ReplicaConfig;
pub use stop::stop_signal;
#[doc(inline)]
pub use synod_engine::machine::{SmallMachine, SmallState, check_state_machine};
#[doc(inline)]
pub use synod_engine::reply::Reply;
#[doc(inline)]
pub use synod_engine::seams::StateMachine;
#[doc(inline)]
pub use synod_engine::snapshot::{SnapshotWalk, Stamp};
#[doc(inline)]
pub use synod_transport::{Cipher, Client, ClientConfig, ClientError};
