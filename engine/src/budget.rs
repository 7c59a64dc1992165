//! The engine's memory budget: every queue, window, table and buffer by name. The state machine is not included: its
//! size is up to the application, and it exists twice for a moment when a snapshot is installed.

use crate::checked_values::CHECKED_BYTES_MAX;
use crate::config::{Config, READS_WAITING_MAX, SNAPSHOT_PARTS_AHEAD, unsynced_with_promises_max};
use crate::message::SNAPSHOT_PART_BYTES_MAX;
use crate::paxos::cache::CACHE_SLOTS_MAX;
use crate::queries::{QUERIES_WAITING_BYTES_MAX, QUERY_COST_BYTES, QUERY_QUEUES_BYTES_MAX};
use crate::sessions::{REPLY_BYTES_MAX, SESSION_REPLY_BYTES_MAX, SESSIONS_MAX};
use crate::snapshot::READING_MAX;
use crate::wire::client::LENGTH_BYTES;

/// Bytes of one session in the session table, its index and the maps of admission, excluding replies.
const SESSION_BYTES: u64 = 400;
/// Bytes of one slot's entry in memory, excluding its value.
const SLOT_BYTES: u64 = 80;

/// The named limits in bytes. A replica prints their sum when it starts.
pub fn memory_budget(config: &Config) -> Vec<(&'static str, u64)> {
    let limits = &config.limits;
    let slots = CACHE_SLOTS_MAX + config.accept_ahead_slots_max();
    let fetch = limits.fetch_bytes_max as u64;
    // A piece holds whole entries, so it may exceed the step size by one session with all its replies, or by the
    // longest command.
    let piece = limits.snapshot_step_bytes.max(limits.command_bytes_max) + SESSION_REPLY_BYTES_MAX;
    // The last run may exceed the limit on queries. It costs the most if they are all empty.
    let run = limits.request_bytes_max + limits.request_bytes_max / LENGTH_BYTES * QUERY_COST_BYTES;
    vec![
        ("intake_bytes_max", limits.intake_bytes_max as u64),
        (
            "accept_ahead_bytes_max",
            config.accept_ahead_bytes_max() as u64,
        ),
        ("cache_bytes_max", limits.cache_bytes_max as u64),
        ("checked_values", CHECKED_BYTES_MAX as u64),
        ("slot_entries", slots * SLOT_BYTES),
        (
            "unsynced_bytes_max",
            unsynced_with_promises_max(limits.unsynced_bytes_max) as u64,
        ),
        ("session_table", SESSIONS_MAX as u64 * SESSION_BYTES),
        ("reply_bytes_max", REPLY_BYTES_MAX as u64),
        (
            "queries_waiting",
            (QUERIES_WAITING_BYTES_MAX + run + QUERY_QUEUES_BYTES_MAX) as u64,
        ),
        ("fetches_waiting", READS_WAITING_MAX as u64 * fetch),
        (
            "fetches_under_way",
            (limits.fetches_max * (limits.fetch_bytes_max + limits.batch_bytes_max)) as u64,
        ),
        (
            "snapshot_kept_bytes_max",
            limits.snapshot_kept_bytes_max as u64,
        ),
        (
            "snapshot_backlog_bytes_max",
            (limits.snapshot_backlog_bytes_max + piece) as u64,
        ),
        (
            "snapshot_parts_out",
            (READING_MAX * SNAPSHOT_PART_BYTES_MAX) as u64,
        ),
        (
            "snapshot_parts_in",
            SNAPSHOT_PARTS_AHEAD * u64::from(limits.snapshot_part_bytes),
        ),
    ]
}
