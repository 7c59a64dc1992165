//! What every process of the harness shares, whether it is a replica, a load, an agent on a host or a command.
//!
//! How it ends ([`failure`]: one line and an exit code that a script can rely on), how it speaks ([`log`] never blocks and
//! never ends a process, [`output`] is an answer that has to arrive), what it reads ([`toml_file`] names file, line and
//! key), and the kernel's account of it ([`usage`], [`environment`]).
//!
//! Absent: ballots, slots and experiments. Begin with [`failure`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

pub mod child;
#[cfg(feature = "clap")]
pub mod command_line;
pub mod control_groups;
pub mod counter_fd;
pub mod environment;
pub mod failure;
pub mod folder_lock;
pub mod input;
pub mod interrupt;
mod lines;
pub mod log;
pub mod machine_time;
pub mod memory_limit;
pub mod memory_settings;
pub mod numbers;
pub mod open_files;
pub mod output;
pub mod own_folder;
pub mod page_reports;
pub mod parent;
pub mod ports;
pub mod proc_fs;
pub mod progress;
pub mod random;
pub mod resident_program;
pub mod screen;
pub mod supervisor;
pub mod table;
pub mod tcp_port;
pub mod toml_file;
pub mod usage;
pub mod utc;
