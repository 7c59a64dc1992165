//! The tables of `replica.toml` in which everything may be left out.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use synod_engine::config::{Limits, Timers};

use crate::choices::{CipherChoice, DriverChoice};

/// Durations. They should be the same on all replicas. Whatever is left out has the default of [`Timers`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimersTable {
    /// From one heartbeat to the next.
    pub heartbeat_ms: Option<u64>,
    /// Silence after which a leader counts as gone; at least three heartbeats.
    pub election_timeout_ms: Option<u64>,
    /// The upper end of the random part of each election delay.
    pub election_jitter_ms: Option<u64>,
    /// Without progress for this long, what is missing is sent or requested again.
    pub retransmit_ms: Option<u64>,
    /// A leader whose disk completes nothing for this long gives up leadership.
    pub disk_stall_ms: Option<u64>,
    /// One slot may be in flight for each such part of the commit latency.
    pub slot_pace_us: Option<u64>,
    /// A batch waits at most this long for the rest of a burst of requests, and three times as long in a stream of them; 0 for not at all.
    pub gather_us: Option<u64>,
    /// A batch that is not full leaves no sooner than this after the one before it; at most a heartbeat.
    pub linger_us: Option<u64>,
    /// While values keep coming, followers that no quorum needs get them only this often; 0 for at once.
    pub thrift_us: Option<u64>,
    /// Such a follower gets a relay only after the leader's packets have queued for this long at its interface.
    /// Zero: whenever the load is heavy.
    pub relay_queue_us: Option<u64>,
    /// A leader answers queries that allow it without asking the others, for so long after they have confirmed it; 0 for never.
    pub lease_ms: Option<u64>,
    /// The rate of no clock is wrong by more than so many parts per million.
    pub clock_drift_ppm: Option<u64>,
    /// A new leader waits longer by this for the leases of the one before it.
    pub lease_margin_ms: Option<u64>,
}

/// Limits on memory and on work. Whatever is left out has the default of [`Limits`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LimitsTable {
    /// Slots that are proposed and not yet chosen.
    pub window_slots_max: Option<u64>,
    /// The same in bytes.
    pub window_bytes_max: Option<usize>,
    /// Values sent to one peer that it has not acknowledged.
    pub peer_bytes_max: Option<usize>,
    /// From this rate of values on, followers that no quorum needs get them from other followers; 0 for never.
    pub relay_bytes_per_s_min: Option<u64>,
    /// What may be waiting for the disk before no further value is accepted.
    pub unsynced_bytes_max: Option<usize>,
    /// The value of one slot.
    pub batch_bytes_max: Option<usize>,
    /// One message of a client.
    pub request_bytes_max: Option<usize>,
    /// One command.
    pub command_bytes_max: Option<usize>,
    /// Requests admitted and not yet proposed. Beyond it, clients are told to come back later.
    pub intake_bytes_max: Option<usize>,
    /// Commands of the clients of one identity that are admitted and not yet executed.
    pub identity_bytes_max: Option<usize>,
    /// Chosen values kept in memory for peers that lag.
    pub cache_bytes_max: Option<usize>,
    /// One answer to a replica that catches up.
    pub fetch_bytes_max: Option<usize>,
    /// Concurrent requests of a replica that catches up.
    pub fetches_max: Option<usize>,
    /// The share of its throughput that a leader gives up while a replica that was away would not catch up otherwise.
    pub throttle_percent: Option<u64>,
    /// Connections of clients.
    pub clients_max: Option<usize>,
    /// The log written from one snapshot to the next.
    pub snapshot_distance_bytes: Option<u64>,
    /// The log that is kept although snapshots cover it.
    pub log_kept_bytes: Option<u64>,
    /// The part of a snapshot that is written between two turns.
    pub snapshot_step_bytes: Option<usize>,
    /// What commands may overwrite while a snapshot is taken, before it is abandoned and tried again.
    pub snapshot_kept_bytes_max: Option<usize>,
    /// The part of a snapshot that may be waiting for the disk.
    pub snapshot_backlog_bytes_max: Option<usize>,
    /// The part of a snapshot that is requested from a peer at a time.
    pub snapshot_part_bytes: Option<u32>,
    /// Snapshots sent to peers in a second, all together.
    pub snapshot_bytes_per_s: Option<u64>,
    /// The log that may be kept for the sake of a peer that is downloading a snapshot.
    pub snapshot_pin_bytes_max: Option<u64>,
}

/// The files of the log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StorageTable {
    /// The size of one file. It is fixed when the data directory is created.
    pub segment_bytes: Option<u64>,
    /// Files prepared in advance.
    pub segments_ready: Option<usize>,
    /// Files are prepared at the start until the log has so many.
    pub segments_at_start: Option<usize>,
    /// Files of a trimmed log that are kept for reuse. Left out, it follows from the distance of snapshots.
    pub segments_recycled_max: Option<usize>,
    /// Concurrent writes.
    pub writes_in_flight_max: Option<usize>,
    /// Use io_uring on a FUSE file system too. Only for one that never performs a part of a write.
    pub uring_on_fuse: Option<bool>,
}

/// The connections to peers and clients.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TransportTable {
    /// Who drives QUIC.
    pub driver: Option<DriverChoice>,
    /// What encrypts the connections.
    pub cipher: Option<CipherChoice>,
    /// Whether the kernel is given many packets at once, which it or the network card divides.
    pub gso: Option<bool>,
    /// Whether the kernel may combine packets that it has received.
    pub gro: Option<bool>,
    /// Whether heavy traffic on an Ethernet has packets that are larger than it carries, in fragments.
    pub fragments: Option<bool>,
    /// The newest version of the network format to speak. An older one imitates an earlier release, for tests of upgrades.
    pub protocol_max: Option<u16>,
}

/// The metrics for Prometheus.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetricsTable {
    /// The TCP address at which `/metrics` is served, to everybody who reaches it. Left out, it is not.
    pub listen: Option<SocketAddr>,
}

impl MetricsTable {
    pub(super) fn is_empty(&self) -> bool {
        *self == MetricsTable::default()
    }
}

impl TimersTable {
    pub(super) fn is_empty(&self) -> bool {
        *self == TimersTable::default()
    }

    /// The engine counts in nanoseconds.
    pub(crate) fn apply(&self, timers: &mut Timers) {
        const MS: u64 = 1_000_000;
        let nanos = |value: Option<u64>, unit: u64| value.map(|value| value.saturating_mul(unit));
        set(&mut timers.heartbeat_ns, nanos(self.heartbeat_ms, MS));
        set(
            &mut timers.election_timeout_ns,
            nanos(self.election_timeout_ms, MS),
        );
        set(
            &mut timers.election_jitter_ns,
            nanos(self.election_jitter_ms, MS),
        );
        set(&mut timers.retransmit_ns, nanos(self.retransmit_ms, MS));
        set(&mut timers.disk_stall_ns, nanos(self.disk_stall_ms, MS));
        set(&mut timers.slot_pace_ns, nanos(self.slot_pace_us, 1_000));
        set(&mut timers.gather_ns, nanos(self.gather_us, 1_000));
        set(&mut timers.linger_ns, nanos(self.linger_us, 1_000));
        set(&mut timers.thrift_ns, nanos(self.thrift_us, 1_000));
        set(
            &mut timers.relay_queue_ns,
            nanos(self.relay_queue_us, 1_000),
        );
        let lease = &mut timers.lease;
        set(&mut lease.interval_ns, nanos(self.lease_ms, MS));
        set(&mut lease.drift_ppm, self.clock_drift_ppm);
        set(&mut lease.margin_ns, nanos(self.lease_margin_ms, MS));
    }
}

impl LimitsTable {
    pub(super) fn is_empty(&self) -> bool {
        *self == LimitsTable::default()
    }

    pub(crate) fn apply(&self, limits: &mut Limits) {
        set(&mut limits.window_slots_max, self.window_slots_max);
        set(&mut limits.window_bytes_max, self.window_bytes_max);
        set(&mut limits.peer_bytes_max, self.peer_bytes_max);
        set(
            &mut limits.relay_bytes_per_s_min,
            self.relay_bytes_per_s_min,
        );
        set(&mut limits.unsynced_bytes_max, self.unsynced_bytes_max);
        set(&mut limits.batch_bytes_max, self.batch_bytes_max);
        set(&mut limits.request_bytes_max, self.request_bytes_max);
        set(&mut limits.command_bytes_max, self.command_bytes_max);
        set(&mut limits.intake_bytes_max, self.intake_bytes_max);
        set(&mut limits.identity_bytes_max, self.identity_bytes_max);
        set(&mut limits.cache_bytes_max, self.cache_bytes_max);
        set(&mut limits.fetch_bytes_max, self.fetch_bytes_max);
        set(&mut limits.fetches_max, self.fetches_max);
        set(&mut limits.throttle_percent, self.throttle_percent);
        set(
            &mut limits.snapshot_distance_bytes,
            self.snapshot_distance_bytes,
        );
        // So that a single key makes everything smaller.
        limits.log_kept_bytes = self
            .log_kept_bytes
            .unwrap_or(limits.snapshot_distance_bytes.saturating_mul(2));
        set(&mut limits.snapshot_step_bytes, self.snapshot_step_bytes);
        set(
            &mut limits.snapshot_kept_bytes_max,
            self.snapshot_kept_bytes_max,
        );
        set(
            &mut limits.snapshot_backlog_bytes_max,
            self.snapshot_backlog_bytes_max,
        );
        set(&mut limits.snapshot_part_bytes, self.snapshot_part_bytes);
        set(&mut limits.snapshot_bytes_per_s, self.snapshot_bytes_per_s);
        set(
            &mut limits.snapshot_pin_bytes_max,
            self.snapshot_pin_bytes_max,
        );
    }
}

impl StorageTable {
    pub(super) fn is_empty(&self) -> bool {
        *self == StorageTable::default()
    }
}

impl TransportTable {
    pub(super) fn is_empty(&self) -> bool {
        *self == TransportTable::default()
    }
}

/// What is given replaces the default.
pub(crate) fn set<T>(field: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *field = value;
    }
}
