//! Experiments: a cluster is started, loaded, disturbed, measured and checked.
//!
//! An [`experiment`] says what is to be found out. [`run`] does one, [`compare`] and [`sweep`] many of them by a [`matrix`],
//! and [`chaos`] draws its faults from a seed; [`load`] offers the load of a run to a system that is there already. All others go the
//! same way:
//!
//! ```text
//! flags ─► Experiment ─► Plan ─► deployment: a cluster, its links and disks ─► load ∥ injection ─► conclusion
//! ```
//!
//! A [`fault`] is a line of text, and [`injection`] does it. A [`cluster`] is the same to them whatever its members run and
//! wherever.
//!
//! Absent: whatever is measured. The systems under test are processes of their own ([`system`]), and so is the load. Begin with
//! [`run`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

mod bad_clients;
pub mod chaos;
pub mod cluster;
pub mod compare;
pub mod deployment;
pub mod disk_speed;
pub mod experiment;
pub mod fault;
mod handshake_flood;
pub mod injection;
pub mod layout;
pub mod links;
pub mod load;
mod loop_disks;
pub mod matrix;
pub mod power;
mod process;
pub mod run;
mod supervisor;
pub mod sweep;
pub mod system;
