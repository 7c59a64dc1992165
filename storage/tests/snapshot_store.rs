//! Snapshot files: written beside the log, lost or torn by power cuts, and chosen at a start.

mod common;

mod power;
mod removal;
mod snapshot_calls;
mod snapshots;
