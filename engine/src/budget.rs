//! The engine's memory budget: every queue, window, table and buffer by name. The state machine is not included: its
//! size is up to the application, and it exists twice while a snapshot of a peer is received.
//!
//! Limits count contents, and these lines the memory that holds them. `tests/roles/budget.rs` measures that, and docs/limits.md has
//! what no line covers.

use crate::checked_values::CHECKED_BYTES_MAX;
use crate::config::{
    BATCH_BYTES_CEILING, Config, FETCHES_PER_TURN_MAX, Limits, unsynced_with_promises_max,
};
use crate::message::{MEMORY_PER_BYTE_MAX, SNAPSHOT_PART_BYTES_MAX, Value};
use crate::output::Outgoing;
use crate::paxos::cache::CACHE_SLOTS_MAX;
use crate::paxos::download::parts_ahead;
use crate::paxos::fetches::FETCH_SLOTS_MAX;
use crate::queries::{QUERIES_WAITING_BYTES_MAX, QUERY_COST_BYTES, QUERY_QUEUES_BYTES_MAX};
use crate::reply::REPLIES_BYTES_MAX;
use crate::sessions::{REPLY_BYTES_MAX, SESSION_REPLY_BYTES_MAX, SESSIONS_MAX};
use crate::snapshot::{READING_MAX, STEP_GROWTH_BYTES_MAX};
use crate::wire::client::LENGTH_BYTES;

/// Bytes of one session in the session table, its index and the maps of admission, with the room that its queue keeps for replies.
const SESSION_BYTES: usize = 3_400;
/// Bytes of one slot's entry in memory, excluding its value.
const SLOT_BYTES: usize = 80;
/// Bytes of a slot that is on its way to one peer: the leader's note of it, and its message.
const PEER_SLOT_BYTES: usize = 32 + size_of::<Outgoing>();
/// A buffer that grows has up to this many times the room that it needs.
const GROWTH: usize = 2;

type Lines = Vec<(&'static str, usize)>;

/// The named limits in bytes. A replica prints their sum when it starts.
pub fn memory_budget(config: &Config) -> Vec<(&'static str, u64)> {
    let config = &countable(config.clone());
    let limits = &config.limits;
    let lines = [of_values(config), of_clients(), of_snapshots(limits)]
        .into_iter()
        .flatten();
    lines.map(|(name, bytes)| (name, bytes as u64)).collect()
}

/// Some limits may be set to the highest number there is, which leaves no room to calculate.
fn countable(mut config: Config) -> Config {
    let limits = &mut config.limits;
    for bytes in [
        &mut limits.intake_bytes_max,
        &mut limits.cache_bytes_max,
        &mut limits.unsynced_bytes_max,
        &mut limits.snapshot_step_bytes,
        &mut limits.snapshot_kept_bytes_max,
        &mut limits.snapshot_backlog_bytes_max,
    ] {
        *bytes = (usize::MAX >> 8).min(*bytes);
    }
    config
}

/// A value is often in several of these places, and then counts for each.
fn of_values(config: &Config) -> Lines {
    let (limits, ahead) = (&config.limits, config.accept_ahead_bytes_max());
    let slots = (CACHE_SLOTS_MAX + config.accept_ahead_slots_max()) as usize;
    let sent = config.peers.len() * config.peer_slots_max();
    let unsynced = unsynced_with_promises_max(limits.unsynced_bytes_max);
    let list = FETCH_SLOTS_MAX as usize * size_of::<Value>();
    let answer = list + limits.fetch_bytes_max + limits.batch_bytes_max;
    // Answers share their values with the cache until they are encoded, one at a time.
    let answers = FETCHES_PER_TURN_MAX * list + answer;
    vec![
        (
            "intake_bytes_max",
            MEMORY_PER_BYTE_MAX * limits.intake_bytes_max,
        ),
        ("accept_ahead_bytes_max", MEMORY_PER_BYTE_MAX * ahead),
        (
            "cache_bytes_max",
            MEMORY_PER_BYTE_MAX * limits.cache_bytes_max,
        ),
        ("checked_values", MEMORY_PER_BYTE_MAX * CHECKED_BYTES_MAX),
        ("unsynced_bytes_max", MEMORY_PER_BYTE_MAX * unsynced),
        (
            "slot_entries",
            slots * SLOT_BYTES + GROWTH * sent * PEER_SLOT_BYTES,
        ),
        ("promises", config.peers.len() * ahead),
        ("fetches_waiting", answers),
        ("fetches_under_way", 2 * config.far_fetches_max() * answer),
    ]
}

fn of_clients() -> Lines {
    // The last run may exceed the limit on queries. It costs the most if they are all empty.
    let frame = BATCH_BYTES_CEILING;
    let run = frame + frame / LENGTH_BYTES * QUERY_COST_BYTES;
    vec![
        ("session_table", SESSIONS_MAX * SESSION_BYTES),
        ("reply_bytes_max", REPLY_BYTES_MAX),
        // One is for commands, and one for queries.
        ("reply_buffers", 2 * GROWTH * REPLIES_BYTES_MAX),
        (
            "queries_waiting",
            QUERIES_WAITING_BYTES_MAX + run + QUERY_QUEUES_BYTES_MAX,
        ),
    ]
}

fn of_snapshots(limits: &Limits) -> Lines {
    // A piece holds whole entries, so it may exceed its step by one session with all its replies, or by the longest command.
    let piece = STEP_GROWTH_BYTES_MAX
        + limits.snapshot_step_bytes
        + limits.command_bytes_max.max(SESSION_REPLY_BYTES_MAX);
    // Within a turn, the sessions may reach the limit, and so may the state machine, in buffers that are half empty.
    let kept = (1 + GROWTH) * limits.snapshot_kept_bytes_max;
    let received = SESSIONS_MAX * SESSION_BYTES + REPLY_BYTES_MAX;
    vec![
        ("snapshot_kept_bytes_max", kept),
        ("snapshot_sessions_in", received),
        ("snapshot_piece", GROWTH * piece),
        (
            "snapshot_backlog_bytes_max",
            limits.snapshot_backlog_bytes_max + piece,
        ),
        ("snapshot_parts_out", READING_MAX * SNAPSHOT_PART_BYTES_MAX),
        (
            "snapshot_parts_in",
            parts_ahead(limits, u64::MAX) as usize * limits.snapshot_part_bytes as usize,
        ),
    ]
}
