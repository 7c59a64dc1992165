//! Queries: commands that only read, outside of the session. They go to the same replica as its commands, or to another one if any
//! may answer them.

use bytes::Bytes;

use crate::client::event::{Event, SubmitError};
use crate::client::runs::OUTSTANDING_BYTES_MAX;
use crate::ids::{CommandNumber, ReplicaId, Time};
use crate::wire::client::{Answers, ReadMode, Reason, Unanswered};

use super::Session;
use super::answers::BUSY_NS_MAX;

/// The pause after a replica could not tell what is current. Another one may, or this one when it hears a leader.
const NOT_CURRENT_NS: u64 = 10_000_000;
/// A leader that has taken over the queries of another replica keeps them for so long. The time doubles, since that one may
/// delay them again.
const FALLBACK_NS: u64 = 10_000_000_000;
const FALLBACK_DOUBLINGS_MAX: u32 = 6;

impl Session {
    /// Submits a run of `count` queries, encoded as count × (length u32 | query), and returns the number of the first.
    /// Queries have numbers of their own, and need no session. Unless the client is content with stale answers, these contain the
    /// effects of every command that was answered before, to this client or to any other; those of unanswered commands may be
    /// missing.
    pub fn query(
        &mut self,
        now: Time,
        queries: Bytes,
        count: u32,
    ) -> Result<CommandNumber, SubmitError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone().into());
        }
        let bytes = queries.len();
        self.runs.check(&queries, count)?;
        let commands_max = self.config.outstanding_max;
        let pending = self.queries.runs();
        let outstanding = self.outstanding_queries() + u64::from(count);
        if outstanding > u64::from(commands_max) || pending.bytes() + bytes > OUTSTANDING_BYTES_MAX
        {
            return Err(SubmitError::WouldExceed { commands_max });
        }
        Ok(self.queries.submit(now, queries, count))
    }

    /// Who answers the queries.
    pub fn reads(&self) -> ReadMode {
        self.config.reads
    }

    /// The number of unanswered queries.
    pub fn outstanding_queries(&self) -> u64 {
        let pending = self.queries.runs();
        pending.next().0 - pending.acknowledged().0
    }

    /// The port of this replica refuses packets, although its connection has not ended yet. Queries that any replica may answer go
    /// elsewhere for a while, or until there is another connection.
    pub fn on_doubted(&mut self, now: Time, replica: ReplicaId) {
        self.routing.doubt(replica);
        self.reader_changed_at = now;
        if self.is_reader(replica) {
            self.ask_next(now);
        }
    }

    /// Tells when bytes last came from each replica, for this session or another one on its connection. Call it before [`Session::tick`].
    /// Queries that any replica may answer then stay with one whose answers are merely waiting for a narrow link.
    pub fn note_arrivals(&mut self, heard_at: impl FnOnce(ReplicaId) -> Time) {
        self.reader_heard_at = self.routing.reader().map(heard_at).unwrap_or_default();
    }

    fn is_reader(&self, replica: ReplicaId) -> bool {
        self.config.reads.is_for_any_replica() && self.routing.reader() == Some(replica)
    }

    /// There is a new connection to this replica. Queries sent over an earlier one may be lost.
    pub(super) fn review_reader(&mut self, now: Time, replica: ReplicaId) {
        if self.is_reader(replica) {
            self.queries.restart(now);
        }
        self.spare_leader(now);
    }

    /// The connected replica that gets the next queries.
    pub fn answering(&self) -> Option<ReplicaId> {
        match self.config.reads.is_for_any_replica() {
            true => self.routing.reader(),
            false => self.routing.reachable(),
        }
    }

    /// The leader has enough to do, so another replica is better at answering queries. The others may have just refused, so this
    /// needs a reason: a new connection, another leader, or time.
    pub(super) fn spare_leader(&mut self, now: Time) {
        if self.config.reads.is_for_any_replica() && self.routing.reads_from_leader() {
            self.ask_next(now);
        }
    }

    pub(super) fn replace_lost_reader(&mut self, now: Time) {
        if self.config.reads.is_for_any_replica() && self.routing.lacks_reader() {
            self.ask_next(now);
        }
    }

    fn ask_next(&mut self, now: Time) {
        self.routing.next_reader();
        self.reader_changed_at = now;
        self.queries.restart(now);
    }

    /// When queries that any replica may answer go to another one, if nothing comes back.
    pub(super) fn reader_retry_at(&self) -> Option<Time> {
        let since = self.queries.waiting_since();
        let mut since = since.filter(|_| self.config.reads.is_for_any_replica())?;
        if !self.queries.are_overtaken() {
            since = (self.reader_heard_at).clamp(since, since.plus(self.config.resend_delay_ns));
        }
        Some(since.plus(self.queries.runs().patience_ns(self.config.retry_after_ns)))
    }

    pub(super) fn try_other_reader(&mut self, now: Time) {
        if self.reader_retry_at().is_some_and(|at| now >= at) {
            self.counters.retries += 1;
            self.wishes_others = true;
            if let Some(silent) = self.routing.reader() {
                self.routing.doubt(silent);
            }
            self.ask_next(now);
        }
    }

    pub(super) fn on_answers(&mut self, now: Time, from: ReplicaId, answers: Answers) {
        if answers.token != self.config.token {
            return;
        }
        self.routing.trust(from);
        if self.answering() == Some(from) {
            self.queries.note_repeated(now, &answers);
        }
        if let Some(answers) = self.queries.on_answers(now, answers) {
            self.retry_factor = 1;
            // Commands that are outstanding may wait for a disk, which an answer says nothing about.
            self.probing &= !self.runs.is_empty();
            self.events.push_back(Event::Answers(answers));
        }
        let is_due = now.since(self.reader_changed_at) >= FALLBACK_NS << self.reader_returns;
        if is_due {
            // Those who were silent get no queries, so nothing else would show that they are back.
            self.routing.trust_all();
        }
        if is_due && self.routing.reads_from_leader() {
            self.reader_returns = (self.reader_returns + 1).min(FALLBACK_DOUBLINGS_MAX);
            self.spare_leader(now);
        } else if is_due {
            self.reader_returns = 0;
        }
    }

    pub(super) fn on_unanswered(&mut self, now: Time, from: ReplicaId, unanswered: &Unanswered) {
        let asked = match self.config.reads.is_for_any_replica() {
            true => self.routing.reader(),
            false => self.routing.target(),
        };
        // Anything refused by another replica has been sent again since.
        if unanswered.token != self.config.token || asked != Some(from) {
            return;
        }
        match unanswered.reason {
            Reason::Busy { retry_after_us } => {
                self.counters.busy += 1;
                let pause_ns = (u64::from(retry_after_us) * 1_000).min(BUSY_NS_MAX);
                self.queries.on_busy(now, unanswered.first, pause_ns);
            }
            Reason::NotLeader | Reason::NotCurrent if self.config.reads.is_for_any_replica() => {
                // All those that are connected may belong to a minority.
                let is_lost = self.queries.on_not_current(now, self.config.retry_after_ns);
                // The wait for a silent leader makes the next refusal a late one, although other followers may be current again.
                let asks_leader = is_lost && !self.routing.doubts_leader();
                if is_lost {
                    self.wishes_others = true;
                    self.routing.trust_all();
                    self.routing.trust_former_leaders();
                }
                // It would have counted as silent, but for what it has sent to other sessions.
                let patience_ns = self.queries.runs().patience_ns(self.config.retry_after_ns);
                let since = self.queries.waiting_since();
                if since.is_some_and(|since| now.since(since) >= patience_ns) {
                    self.routing.doubt(from);
                }
                self.ask_next(now);
                if asks_leader {
                    self.routing.read_from_leader_unless(from);
                }
                self.queries.on_busy(now, unanswered.first, NOT_CURRENT_NS);
            }
            Reason::NotLeader => self.on_not_leader(now, from),
            // These concern sessions.
            Reason::NotCurrent
            | Reason::Gap
            | Reason::UnknownSession
            | Reason::NotAttached
            | Reason::OverLimit { .. } => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::SessionConfig;
    use crate::ids::{ReplicaSet, Slot};

    #[test]
    fn a_replica_that_repeats_its_answers_is_not_silent() {
        let mut session = Session::reader(SessionConfig {
            replicas: ReplicaSet::first(1),
            token: 4,
            reads: ReadMode::Stale,
            outstanding_max: 2,
            request_bytes_max: 1_000,
            retry_after_ns: 500_000_000,
            resend_delay_ns: 0,
            deadline_ns: 2_000_000_000,
        });
        session.on_connected(Time(0), ReplicaId(1));
        session.query(Time(0), vec![0; 8].into(), 2).unwrap();
        assert!(session.poll(Time(0)).is_some());
        // What another replica repeats says nothing about this one.
        for (now, from, since) in [(1, 1, 1), (2, 1, 2), (3, 2, 2)] {
            let answers = Answers {
                token: 4,
                first: CommandNumber(1),
                applied: Slot(1),
                through: Slot(1),
                count: 1,
                replies: vec![0; 4].into(),
            };
            session.on_answers(Time(now), ReplicaId(from), answers);
            assert_eq!(session.deadline(), Some(Time(since + 500_000_000)));
        }
    }
}
