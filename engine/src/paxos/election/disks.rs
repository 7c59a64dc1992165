//! What heartbeats tell about the disks of the peers. One whose disk hangs is heard and learns what is chosen, but is of no use to a quorum.

use super::Election;
use crate::config::Config;
use crate::ids::{ReplicaId, ReplicaSet, Slot};
use crate::message::Heartbeat;

impl Election {
    /// The voters, apart from peers whose disks have stood still for an election timeout.
    pub fn voters_with_disks(&self, config: &Config) -> ReplicaSet {
        let timeout_ns = config.timers.election_timeout_ns;
        let works = |voter: &ReplicaId| {
            let last = self.heard[usize::from(voter.0)].as_ref();
            last.is_none_or(|last| last.silence.began_at().since(last.disk_worked_at) < timeout_ns)
        };
        config.voters.iter().filter(works).collect()
    }
}

/// How far a disk had come when a heartbeat was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    stored: Slot,
    unsynced_bytes: u32,
}

impl Progress {
    pub fn of(heartbeat: &Heartbeat) -> Progress {
        Progress {
            stored: heartbeat.stored,
            unsynced_bytes: heartbeat.unsynced_bytes,
        }
    }

    /// Whether the disk had something to write, and seems to have written nothing until a later heartbeat.
    pub fn stands_still(self, later: &Heartbeat) -> bool {
        (1..=later.unsynced_bytes).contains(&self.unsynced_bytes) && later.stored == self.stored
    }
}
