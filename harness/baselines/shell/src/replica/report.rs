//! What a replica says about itself.

use synod_engine::ids::Time;
use synod_engine::metrics::{self, Readings, Report};
use synod_engine::seams::{Network, StateMachine, Wal};
use synod_engine::wire::client::{ReplicaStatus, ServerMessage};

use super::Replica;
use crate::protocol::Protocol;

impl<P: Protocol, M: StateMachine> Replica<P, M> {
    pub(super) fn report_status(&mut self, now: Time) {
        let waiting = self.status.take(now);
        if waiting.is_empty() {
            return;
        }
        let frame = ServerMessage::StatusReply(self.status()).encode();
        for client in waiting {
            self.network.reply(client, frame.clone());
        }
    }

    fn status(&self) -> ReplicaStatus {
        ReplicaStatus {
            replica: self.id,
            machine: self.machine,
            leading: self.serving,
            leader: self.announced.leader,
            ballot: self.announced.ballot,
            commit_index: self.protocol.commit_index(),
            applied: self.state.applied(),
            state_hash: self.state.machine.hash(),
            metrics: Readings::of(|report| self.report_metrics(report)),
            ..ReplicaStatus::default()
        }
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        let leadership = &self.announced;
        let leader = leadership.leader.map_or(0, |leader| u64::from(leader.0));
        let sessions = &self.state.sessions.counters;
        let admission = &self.admission.counters;
        for (metric, value) in [
            (metrics::LEADING, u64::from(self.serving)),
            (metrics::LEADER, leader),
            (metrics::BALLOT_ROUND, leadership.ballot.round),
            (metrics::COMMIT_INDEX, self.protocol.commit_index().0),
            (metrics::APPLIED, self.state.applied().0),
            (metrics::LSN_APPENDED, self.out.appended().0),
            (metrics::LSN_DURABLE, self.durable.0),
            (metrics::INTAKE_BYTES, self.batcher.bytes() as u64),
            (metrics::WINDOW_SLOTS, self.in_flight.len() as u64),
            (metrics::SESSIONS, self.state.sessions.len() as u64),
            (metrics::APPLIED_COMMANDS, sessions.commands_applied),
            (metrics::DUPLICATES_SKIPPED, sessions.duplicates_skipped),
            (metrics::GAPS_SKIPPED, sessions.gaps_skipped),
            (metrics::UNKNOWN_SKIPPED, sessions.unknown_skipped),
            (metrics::SESSIONS_OPENED, sessions.sessions_opened),
            (metrics::SESSIONS_EVICTED, sessions.sessions_evicted),
            (metrics::SESSIONS_REFUSED, sessions.sessions_refused),
            (metrics::SESSIONS_CLOSED, sessions.sessions_closed),
            (metrics::REQUESTS_ADMITTED, admission.requests_admitted),
            (metrics::REQUESTS_REPEATED, admission.requests_repeated),
            (metrics::REFUSED_BUSY, admission.refused_busy),
            (metrics::QUERIES_ANSWERED, self.reads.answered()),
            (metrics::REFUSED_GAP, admission.refused_gap),
            (metrics::REFUSED_NOT_LEADER, admission.refused_not_leader),
            (
                metrics::REFUSED_UNKNOWN_SESSION,
                admission.refused_unknown_session,
            ),
            (
                metrics::REFUSED_NOT_ATTACHED,
                admission.refused_not_attached,
            ),
            (metrics::REFUSED_OVER_LIMIT, admission.refused_over_limit),
            (metrics::TURNS, self.counters.turns),
            (metrics::PROPOSALS, self.counters.proposals),
            (metrics::LEADERSHIPS, self.counters.leaderships),
            (metrics::FRAMES_MALFORMED, self.counters.frames_malformed),
        ] {
            report(metric, value);
        }
        self.protocol.report_metrics(report);
        self.wal.report_metrics(report);
        self.network.report_metrics(report);
    }
}
