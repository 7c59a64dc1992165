//! What may be asked for. Flags and files have the same limits.

use std::ops::RangeInclusive;

use synod_engine::ids::REPLICAS_MAX;

use super::{CLIENTS_MAX, LOAD_PROCESSES_MAX};

/// How many replicas there are, and so also the id of one.
pub const REPLICAS: RangeInclusive<u64> = 1..=REPLICAS_MAX as u64;
/// Commands in flight.
pub const OUTSTANDING: RangeInclusive<u64> = 1..=1_000_000;
/// Commands per second.
pub const RATE: RangeInclusive<u64> = 1..=100_000_000;
/// Client sessions, and so also their connections.
pub const CLIENTS: RangeInclusive<u64> = 1..=CLIENTS_MAX as u64;
pub const LOAD_PROCESSES: RangeInclusive<u64> = 1..=LOAD_PROCESSES_MAX as u64;
/// Runs of each point of a matrix.
pub const REPEAT: RangeInclusive<u64> = 1..=1_000;
/// The length of the measured window.
pub const WINDOW_S: RangeInclusive<u64> = 1..=86_400;
/// A time within that window.
pub const MOMENT_S: RangeInclusive<u64> = 0..=*WINDOW_S.end();
pub const WARMUP_S: RangeInclusive<u64> = 0..=3_600;
