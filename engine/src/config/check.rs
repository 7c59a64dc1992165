//! The rules for a configuration.

use super::{
    BATCH_BYTES_CEILING, Config, ConfigError, DRIFT_PPM_MAX, LEASE_NS_MAX, READS_WAITING_MAX,
    WINDOW_BYTES_CEILING,
};
use crate::ids::REPLICAS_MAX;
use crate::message::SNAPSHOT_PART_BYTES_MAX;

/// An answer may be longer by one value, and has to fit into a frame of 16 MiB.
const FETCH_BYTES_CEILING: usize = 8 << 20;
/// Timeouts are multiplied, which must not overflow.
const TIMEOUT_NS_MAX: u64 = 86_400_000_000_000;

impl Config {
    /// Checks that the values are valid and consistent.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.replicas < 1 || self.replicas > REPLICAS_MAX {
            return Err(ConfigError::Replicas(self.replicas));
        }
        if self.replica.0 < 1 || self.replica.0 > REPLICAS_MAX {
            return Err(ConfigError::Replica(self.replica.0));
        }
        if self.quorums.replicas != self.replicas || !self.quorums.intersect() {
            return Err(ConfigError::Quorums {
                replicas: self.replicas,
                prepare: self.quorums.prepare,
                accept: self.quorums.accept,
            });
        }
        let preferred = self.preferred_leader.map_or(1, |replica| replica.0);
        rule(
            (1..=REPLICAS_MAX).contains(&preferred),
            "preferred_leader",
            usize::from(preferred),
            "the id of a replica",
        )?;
        self.check_zeros()?;
        self.check_path()?;
        self.check_copies()?;
        self.check_timers()
    }

    /// Checks the settings that may have any value but zero.
    fn check_zeros(&self) -> Result<(), ConfigError> {
        let (timers, limits) = (&self.timers, &self.limits);
        let all = [
            ("block_bytes", self.block_bytes),
            ("retransmit_ns", timers.retransmit_ns),
            ("disk_stall_ns", timers.disk_stall_ns),
            ("window_bytes_max", limits.window_bytes_max as u64),
            ("peer_bytes_max", limits.peer_bytes_max as u64),
            ("state_hash_slots", limits.state_hash_slots),
            ("snapshot_step_bytes", limits.snapshot_step_bytes as u64),
            (
                "snapshot_backlog_bytes_max",
                limits.snapshot_backlog_bytes_max as u64,
            ),
        ];
        all.into_iter()
            .try_for_each(|(name, value)| rule(value > 0, name, 0, "at least 1"))
    }

    /// Checks the limits on the path of a command: request, batch, window and disk.
    fn check_path(&self) -> Result<(), ConfigError> {
        let limits = &self.limits;
        rule(
            limits.window_slots_max >= 1 && limits.window_slots_max <= 65_536,
            "window_slots_max",
            limits.window_slots_max as usize,
            "1 to 65536",
        )?;
        rule(
            limits.batch_bytes_max <= BATCH_BYTES_CEILING,
            "batch_bytes_max",
            limits.batch_bytes_max,
            "at most 1049600 (1 MiB and 1 KiB), so that it fits one write of the WAL",
        )?;
        rule(
            limits.request_bytes_max <= limits.batch_bytes_max,
            "request_bytes_max",
            limits.request_bytes_max,
            "at most batch_bytes_max: a request is never split over slots",
        )?;
        rule(
            limits.command_bytes_max + 64 <= limits.request_bytes_max,
            "command_bytes_max",
            limits.command_bytes_max,
            "at least 64 bytes below request_bytes_max",
        )?;
        rule(
            limits.window_bytes_max <= WINDOW_BYTES_CEILING,
            "window_bytes_max",
            limits.window_bytes_max,
            "at most 4 MiB: a promise carries what is in flight in one frame",
        )?;
        rule(
            limits.unsynced_bytes_max >= limits.batch_bytes_max,
            "unsynced_bytes_max",
            limits.unsynced_bytes_max,
            "at least batch_bytes_max",
        )?;
        rule(
            limits.intake_bytes_max >= limits.batch_bytes_max,
            "intake_bytes_max",
            limits.intake_bytes_max,
            "at least batch_bytes_max",
        )
    }

    /// Checks the limits on catching up and snapshots.
    fn check_copies(&self) -> Result<(), ConfigError> {
        let limits = &self.limits;
        rule(
            (1..=READS_WAITING_MAX).contains(&limits.fetches_max),
            "fetches_max",
            limits.fetches_max,
            "1 to 16",
        )?;
        rule(
            limits.throttle_percent <= 90,
            "throttle_percent",
            limits.throttle_percent as usize,
            "0 to 90",
        )?;
        rule(
            limits.fetch_bytes_max <= FETCH_BYTES_CEILING,
            "fetch_bytes_max",
            limits.fetch_bytes_max,
            "at most 8 MiB: an answer travels in one frame",
        )?;
        rule(
            (1..=SNAPSHOT_PART_BYTES_MAX).contains(&(limits.snapshot_part_bytes as usize)),
            "snapshot_part_bytes",
            limits.snapshot_part_bytes as usize,
            "1 byte to 1 MiB",
        )?;
        rule(
            limits.snapshot_bytes_per_s >= u64::from(limits.snapshot_part_bytes),
            "snapshot_bytes_per_s",
            limits.snapshot_bytes_per_s as usize,
            "at least snapshot_part_bytes, or no peer ever gets a snapshot",
        )
    }

    fn check_timers(&self) -> Result<(), ConfigError> {
        let timers = &self.timers;
        if timers.heartbeat_ns == 0 || timers.election_timeout_ns / 3 < timers.heartbeat_ns {
            return Err(ConfigError::Limit {
                name: "election_timeout_ns",
                value: timers.election_timeout_ns,
                rule: "at least three heartbeats, or one lost heartbeat elects a leader",
            });
        }
        rule(
            timers.linger_ns <= timers.heartbeat_ns,
            "linger_ns",
            timers.linger_ns as usize,
            "at most a heartbeat, or commands would seem to be lost",
        )?;
        for (name, ns) in [
            ("election_timeout_ns", timers.election_timeout_ns),
            ("election_jitter_ns", timers.election_jitter_ns),
            ("retransmit_ns", timers.retransmit_ns),
        ] {
            rule(ns <= TIMEOUT_NS_MAX, name, ns as usize, "at most a day")?;
        }
        let lease = &timers.lease;
        for (name, ns) in [
            ("lease_ns", lease.interval_ns),
            ("lease_margin_ns", lease.margin_ns),
        ] {
            let at_most = "at most ten seconds, which a new leader may have to wait";
            rule(ns <= LEASE_NS_MAX, name, ns as usize, at_most)?;
        }
        rule(
            lease.drift_ppm <= DRIFT_PPM_MAX,
            "clock_drift_ppm",
            lease.drift_ppm as usize,
            "at most 200000, a fifth",
        )
    }
}

fn rule(
    holds: bool,
    name: &'static str,
    value: usize,
    rule: &'static str,
) -> Result<(), ConfigError> {
    let value = value as u64;
    if holds {
        Ok(())
    } else {
        Err(ConfigError::Limit { name, value, rule })
    }
}
