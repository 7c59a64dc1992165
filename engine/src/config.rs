//! The configuration of one replica: its identity, timers and limits.

mod check;

use crate::ids::{MachineName, REPLICAS_MAX, ReplicaId, ReplicaSet};
use crate::quorum::Quorums;

/// The configuration of one replica. [`Config::check`] rejects contradictory values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The id of this replica.
    pub replica: ReplicaId,
    /// How many replicas founded the cluster. They have the ids 1 to `replicas`; those that were added later have others.
    pub replicas: u8,
    /// The replicas that this one was told of, with or without itself. A replica adds those that connect to it.
    pub peers: ReplicaSet,
    /// The replicas that vote. It begins with the founding ones, and the replica keeps it as its log says.
    pub voters: ReplicaSet,
    /// The name of the state machine, for reports.
    pub machine: MachineName,
    /// The quorum sizes, which the replica adapts to the number of voters.
    pub quorums: Quorums,
    /// The replica that is to lead whenever it can. Another leader hands over to it.
    pub preferred_leader: Option<ReplicaId>,
    /// Timeouts and intervals.
    pub timers: Timers,
    /// Limits on memory, disk and network use.
    pub limits: Limits,
    /// The longest value that this replica's WAL can store. Longer values from peers are rejected.
    pub value_bytes_max: usize,
    /// The WAL pads each write to a multiple of this many bytes, which counts toward the limits on its length.
    pub block_bytes: u64,
    /// Seeds the random part of election delays. Randomness is an input like any other.
    pub seed: u64,
    /// Another number each time that this replica starts, so that no answer to an earlier life is taken for one to this.
    pub life: u64,
}

/// Timeouts and intervals, all in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timers {
    /// The interval between heartbeats.
    pub heartbeat_ns: u64,
    /// A replica that has been silent for this long is considered gone. This is several heartbeats, so that one late
    /// turn on a busy machine does not trigger an election. A peer with a long or unsteady round trip gets more time.
    pub election_timeout_ns: u64,
    /// The upper bound of the random part of each election delay.
    pub election_jitter_ns: u64,
    /// Missing data is sent or requested again after this long without progress.
    pub retransmit_ns: u64,
    /// A leader whose disk completes nothing for this long steps down.
    pub disk_stall_ns: u64,
    /// The minimum interval between slots while others are in flight. With a commit latency of `l`, up to `l / pace`
    /// slots are in flight: the minimum of two on a LAN, the whole window on a WAN. Questions for queries keep this interval too.
    pub slot_pace_ns: u64,
    /// A batch waits at most this long for the rest of a burst of requests, and three times as long in a stream of them; see [`crate::paxos::gathering`].
    /// A long backlog waits no longer for a new value; see [`crate::paxos::thrift`].
    pub gather_ns: u64,
    /// A batch that is not full leaves no sooner than this after the one before it; see [`crate::paxos::linger`].
    pub linger_ns: u64,
    /// While values keep coming, followers that no quorum needs get them only this often; see [`crate::paxos::thrift`]. Zero:
    /// every follower gets every value at once.
    pub thrift_ns: u64,
    /// Such a follower gets a [relay](crate::paxos::relay) only after the leader's packets have queued for this long at its interface.
    /// Zero: whenever the load is heavy.
    pub relay_queue_ns: u64,
    /// Whether and how long a leader answers queries without asking the others.
    pub lease: LeaseTerms,
}

/// How long a leader answers queries without asking the others each time; see [`crate::paxos::lease`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTerms {
    /// A lease lasts this long after the leader has asked for it. Zero: it has none. If this is less than the election timeout,
    /// a new leader rarely has to wait for the leases of the one before it.
    pub interval_ns: u64,
    /// The rate of no clock differs by more than so many parts per million from that of time.
    pub drift_ppm: u64,
    /// New leaders wait longer by this, for what else may be wrong with clocks.
    pub margin_ns: u64,
}

/// The longest lease, and the longest margin.
pub const LEASE_NS_MAX: u64 = 10_000_000_000;
/// The largest difference in rate that clocks may be expected to have.
pub const DRIFT_PPM_MAX: u64 = 200_000;
/// What [`LeaseTerms::hold_ns`] is at most.
pub const LEASE_HOLD_NS_MAX: u64 = 3 * LEASE_NS_MAX;

impl LeaseTerms {
    /// How long later leaders have to wait after such a lease was asked for, whichever of the clocks runs slow and whichever
    /// fast.
    pub fn hold_ns(&self) -> u64 {
        const ONE: u64 = 1_000_000;
        match self.interval_ns {
            0 => 0,
            interval_ns => {
                let longest = interval_ns * (ONE + self.drift_ppm) / (ONE - self.drift_ppm);
                longest + 1 + self.margin_ns
            }
        }
    }
}

impl Default for LeaseTerms {
    fn default() -> LeaseTerms {
        LeaseTerms {
            interval_ns: 0,
            drift_ppm: 1_000,
            margin_ns: 10_000_000,
        }
    }
}

/// Limits on what a replica holds. [`crate::budget`] turns them into the total memory required.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Slots in flight: proposed but not yet chosen.
    pub window_slots_max: u64,
    /// Bytes of values in flight.
    pub window_bytes_max: usize,
    /// Bytes of values sent to one peer but not yet acknowledged. A far peer needs several windows, since a nearer quorum keeps
    /// choosing while they travel. A near one gets at most 4 MiB.
    pub peer_bytes_max: usize,
    /// A candidate with fewer bytes of open values does without [references](crate::paxos::references).
    pub reference_bytes_min: usize,
    /// From this rate of values on, followers that no quorum needs get them from [relays](crate::paxos::relay). Zero: never.
    /// Nor do they without [`Timers::thrift_ns`].
    pub relay_bytes_per_s_min: u64,
    /// Bytes of records waiting for this replica's disk before it accepts no more values. A peer at half of its limit
    /// gets no more values until it has caught up.
    pub unsynced_bytes_max: usize,
    /// Bytes of the value of one slot.
    pub batch_bytes_max: usize,
    /// Bytes of one client request.
    pub request_bytes_max: usize,
    /// Bytes of one command.
    pub command_bytes_max: usize,
    /// Bytes of admitted requests that wait to be proposed. Beyond that, clients are refused as busy.
    pub intake_bytes_max: usize,
    /// Bytes of commands that the clients of one identity have on their way: admitted and not yet executed. The identity
    /// is the name in their certificates, and those without a name share one. Beyond that, they are refused as busy.
    pub identity_bytes_max: usize,
    /// Bytes of chosen values kept in memory for lagging peers. Older values are read from the WAL.
    pub cache_bytes_max: usize,
    /// Bytes of one answer to a Fetch.
    pub fetch_bytes_max: usize,
    /// Concurrent fetches by a replica that is catching up. A long path gets more: [`Config::far_fetches_max`].
    pub fetches_max: usize,
    /// The share of its throughput that a leader gives up while a replica that was away would not catch up otherwise; see
    /// [`crate::paxos::throttle`].
    pub throttle_percent: u64,
    /// Bytes of WAL between snapshots. Of a small state they are taken up to four times as often, and of a state that is
    /// larger than this, after as many bytes as it has.
    pub snapshot_distance_bytes: u64,
    /// Bytes of WAL that are kept although snapshots cover them, for peers that were away for a while.
    pub log_kept_bytes: u64,
    /// Bytes of a snapshot written in one step between two turns. Steps of an urgent one have up to 2 MiB more.
    pub snapshot_step_bytes: usize,
    /// Bytes that commands may overwrite while a snapshot is being taken. Beyond that it is abandoned and retried
    /// later.
    pub snapshot_kept_bytes_max: usize,
    /// Bytes of a snapshot that may wait for the disk before writing or fetching pauses.
    pub snapshot_backlog_bytes_max: usize,
    /// Bytes of one part of a snapshot fetched from a peer. A few parts are under way at a time.
    pub snapshot_part_bytes: u32,
    /// Bytes of snapshots sent per second, to all peers together.
    pub snapshot_bytes_per_s: u64,
    /// Bytes of WAL that may be retained for a peer that is receiving a snapshot, or fetching the slots after it.
    pub snapshot_pin_bytes_max: u64,
    /// Slots between comparisons of the replicas' states.
    pub state_hash_slots: u64,
}

/// The rule that a configuration breaks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The cluster is too small or too large.
    #[error("replicas = {0}: a cluster has 1 to {REPLICAS_MAX} replicas")]
    Replicas(u8),
    /// No replica can have this id.
    #[error("replica = {0}: replicas have ids from 1 to {REPLICAS_MAX}")]
    Replica(u8),
    /// Two quorums might not intersect.
    #[error(
        "quorums prepare = {prepare}, accept = {accept} of {replicas} replicas do not always intersect: \
         prepare + accept must exceed replicas, and 2 × prepare as well"
    )]
    Quorums {
        /// The size of the cluster.
        replicas: u8,
        /// The size of a prepare quorum.
        prepare: u8,
        /// The size of an accept quorum.
        accept: u8,
    },
    /// A timer or limit is out of range.
    #[error("{name} = {value}: must be {rule}")]
    Limit {
        /// The name of the setting.
        name: &'static str,
        /// The configured value.
        value: u64,
        /// The values allowed.
        rule: &'static str,
    },
}

impl Config {
    /// Whether this replica was told of any other one.
    pub(crate) fn has_peers(&self) -> bool {
        self.peers.iter().any(|peer| peer != self.replica)
    }

    pub(crate) fn prefers(&self, replica: ReplicaId) -> bool {
        self.preferred_leader == Some(replica)
    }

    /// The default configuration of one replica in a cluster of `replicas`.
    pub fn new(replica: ReplicaId, replicas: u8, seed: u64) -> Config {
        Config {
            replica,
            replicas,
            peers: ReplicaSet::first(replicas),
            voters: ReplicaSet::first(replicas),
            machine: MachineName::NONE,
            quorums: Quorums::majority(replicas),
            preferred_leader: None,
            timers: Timers::default(),
            limits: Limits::default(),
            value_bytes_max: BATCH_BYTES_CEILING,
            block_bytes: 1,
            seed,
            life: seed,
        }
    }

    /// Bytes of values that may be accepted but not known to be chosen. A leader has at most one window open, and may
    /// learn that a value is chosen one window before its followers do.
    pub fn accept_ahead_bytes_max(&self) -> usize {
        2 * self.limits.window_bytes_max + 2 * self.limits.batch_bytes_max
    }

    /// The same limit in slots.
    pub fn accept_ahead_slots_max(&self) -> u64 {
        2 * self.limits.window_slots_max + 2
    }

    /// The fetches that may be under way to a far source. Answers are not full, so it takes a third more to carry about as much as a stream.
    pub fn far_fetches_max(&self) -> usize {
        let limits = &self.limits;
        let fetches = limits.peer_bytes_max.saturating_mul(4) / 3 / limits.fetch_bytes_max.max(1);
        let most = READS_WAITING_MAX.min(limits.fetches_max.saturating_mul(4));
        fetches.min(most).max(limits.fetches_max)
    }

    /// Slots that may be sent to one peer and not yet acknowledged. A far peer needs many more than the leader has open, since a near
    /// quorum keeps choosing while they travel. Their records take only a small part of what may wait for its disk.
    pub fn peer_slots_max(&self) -> usize {
        let records = self.limits.unsynced_bytes_max / 8 / UNSYNCED_RECORD_BYTES;
        (records.min(PEER_SLOTS_MAX)).max(self.limits.window_slots_max as usize)
    }

    /// Bytes of records that may wait in the WAL: the limit on unsynced bytes, promises, one value beyond that, and as much again for the
    /// few short records that never wait. That value may be of a leader with other limits.
    pub fn wal_pending_bytes_max(&self) -> usize {
        let slot = BATCH_BYTES_CEILING + UNSYNCED_RECORD_BYTES;
        unsynced_with_promises_max(self.limits.unsynced_bytes_max) + 2 * slot
    }
}

/// Reads for one peer that wait for the WAL's reader, at most.
pub(crate) const READS_WAITING_MAX: usize = 16;
/// Once this many fetches have been answered in a turn, further ones are ignored. Four peers never have more under way.
pub(crate) const FETCHES_PER_TURN_MAX: usize = 64;

/// Replicas compare their states at every multiple of this many slots.
pub const STATE_HASH_SLOTS: u64 = 1_024;
/// The default of [`crate::config::Limits::unsynced_bytes_max`].
pub const UNSYNCED_BYTES_MAX: usize = 16 << 20;

/// Records without a value may exceed the limit on unsynced bytes by this fraction of it.
const PROMISES_FRACTION: usize = 64;

/// The limit on unsynced bytes including promises. It leaves room for a promise when the limit for values has been
/// reached, but not for thousands of them from elections held while a disk hangs.
pub fn unsynced_with_promises_max(unsynced_bytes_max: usize) -> usize {
    unsynced_bytes_max + (unsynced_bytes_max / PROMISES_FRACTION).max(UNSYNCED_RECORD_BYTES)
}

/// Enough for 40,000 slots a second with a round trip of 200 ms. One turn may have to send all of them.
const PEER_SLOTS_MAX: usize = 8_192;

/// Memory used by an unsynced record in addition to its value: its entries in the engine, in the WAL, among the held
/// replies and among the slots.
pub const UNSYNCED_RECORD_BYTES: usize = 256;

/// Parts of a snapshot that a replica requests ahead from a near source.
pub const SNAPSHOT_PARTS_AHEAD: u64 = 4;
/// The most that it requests from a far one.
pub(crate) const SNAPSHOT_PARTS_AHEAD_MAX: u64 = 48;
/// A record must fit into one group of the WAL. This leaves room for a command of 1 MiB and what its request adds.
pub const BATCH_BYTES_CEILING: usize = (1 << 20) + (1 << 10);
/// A Promise carries up to two windows and must fit into one frame of 16 MiB.
pub const WINDOW_BYTES_CEILING: usize = 4 << 20;

impl Default for Timers {
    fn default() -> Timers {
        const MS: u64 = 1_000_000;
        Timers {
            heartbeat_ns: 30 * MS,
            election_timeout_ns: 300 * MS,
            election_jitter_ns: 100 * MS,
            retransmit_ns: 200 * MS,
            disk_stall_ns: 2_000 * MS,
            slot_pace_ns: MS / 4,
            gather_ns: MS / 4,
            linger_ns: 0,
            // Several slots pass in this time on a local network, and none between regions.
            thrift_ns: 4 * MS,
            relay_queue_ns: MS,
            lease: LeaseTerms::default(),
        }
    }
}

impl Default for Limits {
    fn default() -> Limits {
        const KIB: usize = 1 << 10;
        const MIB: usize = 1 << 20;
        Limits {
            window_slots_max: 256,
            window_bytes_max: 4 * MIB,
            // With one batch more, that fits into the queue of a link and into what may wait for a disk.
            peer_bytes_max: 12 * MIB,
            reference_bytes_min: KIB,
            // A gigabit carries twice as much to each of eight followers.
            relay_bytes_per_s_min: 8_000_000,
            unsynced_bytes_max: UNSYNCED_BYTES_MAX,
            batch_bytes_max: MIB,
            request_bytes_max: 512 * KIB,
            command_bytes_max: 256 * KIB,
            intake_bytes_max: 16 * MIB,
            identity_bytes_max: 64 * MIB,
            cache_bytes_max: 32 * MIB,
            fetch_bytes_max: MIB,
            fetches_max: 4,
            throttle_percent: 50,
            snapshot_distance_bytes: 256 << 20,
            log_kept_bytes: 512 << 20,
            snapshot_step_bytes: 64 * KIB,
            snapshot_kept_bytes_max: 64 * MIB,
            snapshot_backlog_bytes_max: 4 * MIB,
            snapshot_part_bytes: 256 << 10,
            snapshot_bytes_per_s: 128 << 20,
            snapshot_pin_bytes_max: 8 << 30,
            state_hash_slots: STATE_HASH_SLOTS,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_for_every_size() {
        for replicas in 1..=REPLICAS_MAX {
            assert_eq!(Config::new(ReplicaId(1), replicas, 0).check(), Ok(()));
        }
    }

    #[test]
    fn each_broken_rule_is_named() {
        let broken = |change: fn(&mut Config)| {
            let mut config = Config::new(ReplicaId(1), 3, 0);
            change(&mut config);
            config.check().expect_err("the rule is broken").to_string()
        };
        assert!(broken(|c| c.replicas = 0).contains("1 to 15"));
        assert!(broken(|c| c.replica = ReplicaId(16)).contains("replica = 16"));
        assert!(broken(|c| c.quorums.accept = 1).contains("intersect"));
        assert!(broken(|c| c.limits.command_bytes_max = 1 << 20).contains("command_bytes_max"));
        assert!(broken(|c| c.limits.request_bytes_max = 2 << 20).contains("request_bytes_max"));
        assert!(broken(|c| c.limits.batch_bytes_max = 2 << 20).contains("batch_bytes_max"));
        assert!(broken(|c| c.preferred_leader = Some(ReplicaId(16))).contains("preferred_leader"));
        assert!(broken(|c| c.timers.linger_ns = 31_000_000).contains("linger_ns"));
        assert!(broken(|c| c.timers.retransmit_ns = u64::MAX).contains("a day"));
        assert!(broken(|c| c.timers.heartbeat_ns = u64::MAX).contains("three heartbeats"));
        assert!(broken(|c| c.limits.throttle_percent = 91).contains("throttle_percent"));
        assert!(broken(|c| c.block_bytes = 0).contains("block_bytes"));
        assert!(broken(|c| c.limits.state_hash_slots = 0).contains("state_hash_slots"));
        assert!(broken(|c| c.timers.heartbeat_ns = 200_000_000).contains("election_timeout_ns"));
    }
}
