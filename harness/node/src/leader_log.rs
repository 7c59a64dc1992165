//! One event in the log for each change of who leads, with its cause as far as this replica knows it, and for each time
//! that it slows down as the leader.

use synod_engine::ids::ReplicaId;
use synod_engine::output::{LeaderEnd, Leadership};
use synod_engine::replica::Replica;

pub(crate) struct LeaderLog {
    told: Leadership,
    /// The last one known, or 0.
    former: u8,
    throttled_for: Option<ReplicaId>,
}

impl LeaderLog {
    pub fn new() -> LeaderLog {
        LeaderLog {
            told: Leadership::UNKNOWN,
            former: 0,
            throttled_for: None,
        }
    }

    /// To be called in each turn.
    pub fn note(&mut self, replica: &Replica) {
        self.note_throttle(replica.throttled_for());
        self.note_leadership(replica);
    }

    fn note_throttle(&mut self, now: Option<ReplicaId>) {
        if now == self.throttled_for {
            return;
        }
        if let Some(ReplicaId(peer)) = std::mem::replace(&mut self.throttled_for, now) {
            tracing::info!("commands are no longer slowed down for replica {peer}");
        }
        if let Some(ReplicaId(peer)) = now {
            tracing::warn!(
                "replica {peer} does not catch up with this load, so commands are slowed down for it (limits.throttle_percent)"
            );
        }
    }

    fn note_leadership(&mut self, replica: &Replica) {
        let now = replica.leadership();
        if now == self.told {
            return;
        }
        let Leadership { ballot, leader } = now;
        let former = self.former;
        let cause = replica.former_end();
        match (leader, cause) {
            (Some(leader), cause) => {
                let cause = cause.map_or("none-known", LeaderEnd::name);
                let leader = leader.0;
                tracing::info!(leader, former, %ballot, cause, "replica {leader} leads");
                self.former = leader;
            }
            // A successor is at work already, or will be in a moment.
            (None, None | Some(LeaderEnd::HandedOver | LeaderEnd::Outvoted)) => return,
            (None, Some(cause)) => {
                let cause = cause.name();
                tracing::warn!(leader = 0, former, %ballot, cause, "replica {former} gave up leadership");
            }
        }
        self.told = now;
    }
}
