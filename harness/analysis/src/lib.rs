//! Turns records into comparisons, verdicts, plots and pages.
//!
//! [`collection`] reads any folder of results as cells of runs, [`diff`] judges what changed between two of them, and
//! [`report`] draws. The same folder gives the same bytes on every machine.
//!
//! Absent: clocks, networks and processes, and anything that measures. Begin with [`collection`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

pub mod cell;
pub mod collection;
pub mod diff;
pub mod equality;
pub mod figure;
pub mod grouping;
mod mishap;
pub mod outlook;
pub mod report;
pub mod steadiness;
