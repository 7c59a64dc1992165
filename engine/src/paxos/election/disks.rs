//! What heartbeats tell about the disks of the peers. One whose disk hangs is heard and learns what is chosen, but is of no use to a quorum.

use super::Election;
use crate::config::Config;
use crate::ids::{ReplicaId, ReplicaSet};
use crate::message::Heartbeat;

impl Election {
    /// The voters, apart from peers whose disks have stood still for an election timeout.
    pub fn voters_with_disks(&self, config: &Config) -> ReplicaSet {
        let timeout_ns = config.timers.election_timeout_ns;
        let works = |voter: &ReplicaId| {
            let last = self.heard[usize::from(voter.0)].as_ref();
            last.is_none_or(|last| last.at.since(last.disk_worked_at) < timeout_ns)
        };
        config.voters.iter().filter(works).collect()
    }
}

/// Whether a disk had something to write, and seems to have written nothing between two heartbeats.
pub(super) fn stands_still(before: &Heartbeat, after: &Heartbeat) -> bool {
    (1..=after.unsynced_bytes).contains(&before.unsynced_bytes) && after.stored == before.stored
}
