//! How a leader hands over to another replica, because somebody asks for it, another replica is preferred, its own disk hangs, or its links have slowed down.
//!
//! First the leader takes no more commands in. It lets everything be chosen that it has taken in and can propose, and waits until its
//! successor holds all of it. Then it asks the successor to stand for election at once. The successor names the leader's
//! ballot in its Prepare, because acceptors protect a leader at work from all other candidates. If its links are the reason, or its backlog
//! takes too long, it does not wait for what it has taken in, and the clients send that again.
//!
//! Nothing about safety depends on this. The successor is a candidate like any other: it needs promises from a quorum, and it
//! proposes again what these contain. If the message is lost, late, repeated, or wrong, there is an election too many or none.
//!
//! Clients have nobody to talk to meanwhile, so both stages have a limit. After that the leader goes on.

use crate::config::Config;
use crate::ids::{Ballot, ReplicaId, Slot, Time};
use crate::message::HeartbeatRole;
use crate::paxos::election::{Election, keeps_up};
use crate::paxos::silence::Silence;
use crate::wire::client::TransferRefusal;

/// A leader gives way to the preferred one after this time, and tries again after the same time.
pub const YIELD_AFTER_NS: u64 = 10_000_000_000;
/// No stage takes more election timeouts, even if values are still being chosen. The intake may have been filled for a wider path.
const TIMEOUTS_MAX: u64 = 3;
/// After so many, a backlog is left to the successor.
const BACKLOG_TIMEOUTS_MAX: u64 = 2;

/// What a leader knows about its successor.
#[derive(Clone, Copy, Debug)]
pub struct Handover {
    pub to: ReplicaId,
    /// Whether the successor has been asked to take over.
    pub is_asked: bool,
    /// Whether it is asked although commands are still open.
    pub is_urgent: bool,
    /// The time since this stage began.
    wait: Silence,
}

impl Handover {
    pub fn new(now: Time, to: ReplicaId) -> Handover {
        Handover {
            to,
            is_asked: false,
            is_urgent: false,
            wait: Silence::since(now),
        }
    }

    /// The successor is asked now.
    pub fn ask(&mut self, now: Time) {
        self.is_asked = true;
        self.wait = Silence::since(now);
    }

    /// This replica has not run for so long.
    pub fn on_pause(&mut self, gap_ns: u64) {
        self.wait.excuse(gap_ns);
    }

    /// Whether clients have been refused for so long that they had better send what is still open to the successor.
    pub fn is_held_up(&self, now: Time, timeout_ns: u64) -> bool {
        !self.is_asked && self.wait.ns(now) / BACKLOG_TIMEOUTS_MAX >= timeout_ns
    }

    /// Whether this stage takes too long. The others would have elected a new leader by then if this one had died. Until `chosen_at`,
    /// clients were still being answered: a full intake alone takes about that long.
    pub fn is_overdue(&self, now: Time, chosen_at: Time, timeout_ns: u64) -> bool {
        let waited_ns = now.since(self.wait.began_at().max(chosen_at));
        waited_ns.max(self.wait.ns(now) / TIMEOUTS_MAX) >= timeout_ns
    }
}

/// Whether nothing waits for the disk of `peer`, so that it works.
pub fn owes_nothing(peer: ReplicaId, election: &Election, now: Time, config: &Config) -> bool {
    let mut present = election.present(now, config);
    present.any(|(replica, heartbeat)| replica == peer && heartbeat.unsynced_bytes == 0)
}

/// Whether `peer` says that it holds every slot up to `commit_index`. What it has fetched, it may never acknowledge.
pub fn has_caught_up(
    peer: ReplicaId,
    election: &Election,
    now: Time,
    config: &Config,
    commit_index: Slot,
) -> bool {
    let mut present = election.present(now, config);
    present.any(|(replica, heartbeat)| replica == peer && heartbeat.commit_index >= commit_index)
}

/// Whether `peer` could soon lead instead of the leader of `ballot`, according to its last heartbeat. Its disk has to be almost idle,
/// unless it is known to carry the load.
pub fn suits(
    peer: ReplicaId,
    election: &Election,
    now: Time,
    config: &Config,
    (ballot, expected): (Ballot, Slot),
    carries_load: bool,
) -> Result<(), TransferRefusal> {
    let mut present = election.present(now, config);
    let heard = present.find(|(replica, _)| *replica == peer && !election.is_gone(peer));
    let Some((_, heartbeat)) = heard else {
        return Err(TransferRefusal::Unreachable);
    };
    let hears = |voter: &ReplicaId| heartbeat.heard_from.contains(*voter);
    let hears_quorum = config.voters.iter().filter(hears).count() >= config.quorums.connected();
    if !hears(&config.replica) || !hears_quorum {
        return Err(TransferRefusal::Unreachable);
    }
    let follows = heartbeat.role == HeartbeatRole::Follower && heartbeat.ballot == ballot;
    if follows && (carries_load || keeps_up(heartbeat, config, expected)) {
        Ok(())
    } else {
        Err(TransferRefusal::Behind)
    }
}
