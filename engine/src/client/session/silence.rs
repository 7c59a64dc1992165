//! What a session does when nothing comes back.
//!
//! A connection loses nothing that it has taken, and a leader tells what it refuses or forgets. So a leader that is silent is either
//! slow or gone, and a copy helps in neither case: on a narrow link it takes the room of new requests. The other replicas say whether
//! there is a new leader. See docs/decisions/53-retransmission-on-evidence.md.

use crate::client::runs::Runs;
use crate::ids::{ReplicaId, Time};

use super::{Phase, Session};

/// The retry delay doubles up to this factor as long as nothing comes back.
const RETRY_FACTOR_MAX: u64 = 8;

impl Session {
    pub(super) fn handle_silence(&mut self, now: Time) {
        let is_due = |at: &Time| now >= self.postponed_until.max(*at);
        let Some(overdue_at) = self.overdue_at().filter(is_due) else {
            return;
        };
        self.wishes_others = true;
        let resend_at = overdue_at.plus(self.config.resend_delay_ns);
        if now < resend_at && self.leader_owes_answers() {
            self.postponed_until = resend_at.min(now.plus(self.config.retry_after_ns));
            return;
        }
        self.counters.retries += 1;
        self.retry_factor = (self.retry_factor * 2).min(RETRY_FACTOR_MAX);
        self.allowance.on_silence(self.on_the_way());
        // A stalled leader already has all the requests, and another replica could only send the session back to it.
        self.probing = true;
        if self.routing.rotate() {
            self.counters.redirects += 1;
        }
        self.restart(now);
    }

    /// Whether all that is unanswered went to the leader, and nothing suggests that a part of it was dropped.
    fn leader_owes_answers(&self) -> bool {
        let leader = self.routing.leader();
        leader.is_some()
            && leader == self.routing.reachable()
            && !matches!(self.phase, Phase::Opening { .. } | Phase::Closing { .. })
            && !self.attaching
            && (self.config.reads.is_for_any_replica() || !self.queries.are_overtaken())
    }

    /// When silence has to be handled next.
    pub(super) fn retry_at(&self) -> Option<Time> {
        Some(self.overdue_at()?.max(self.postponed_until))
    }

    /// When the target has been silent for too long.
    fn overdue_at(&self) -> Option<Time> {
        let after = |(since, runs): (Time, &Runs)| {
            let factor = (self.retry_factor).max(1 + u64::from(since < self.slow_until));
            since.plus(runs.patience_ns(self.config.retry_after_ns * factor))
        };
        self.awaited().map(after).min()
    }

    /// When the leader's next answer has taken longer than usual, and at least `min_ns`. `None` if it owes none.
    pub fn late_at(&self, min_ns: u64) -> Option<Time> {
        let after = |(since, runs): (Time, &Runs)| since.plus(runs.patience_ns(min_ns));
        self.awaited().map(after).min()
    }

    /// The commands and the queries that wait for the target, and since when.
    fn awaited(&self) -> impl Iterator<Item = (Time, &Runs)> {
        let waiting = match self.phase {
            Phase::Opening { .. } | Phase::Closing { .. } => true,
            Phase::Open(_) => !self.runs.is_empty(),
            Phase::Over => false,
        };
        let commands = waiting.then_some((self.waiting_since, &self.runs));
        let queries = self.queries.waiting_since();
        let queries = queries.filter(|_| !self.config.reads.is_for_any_replica());
        let queries = queries.map(|since| (since, self.queries.runs()));
        commands.into_iter().chain(queries)
    }

    pub(super) fn on_not_leader(&mut self, now: Time, from: ReplicaId) {
        let (changed, factor) = (self.routing.refused(from), self.retry_factor);
        self.redirected(now, changed);
        if self.probing && self.routing.leader().is_some() {
            // It is sent back to the leader that was silent.
            self.retry_factor = factor;
        }
    }
}
