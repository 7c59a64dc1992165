//! The write-ahead log on disks in memory: its layout, its segments, and what recovery reports. These tests take milliseconds,
//! so that they can be run for every mutant (`SURVIVORS.md`).

mod common;

mod counters;
mod groups;
mod holes;
mod late_writes;
mod nonblocking;
mod recovery_report;
mod segments;
mod unreadable;
