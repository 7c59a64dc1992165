//! Reports of the event loop: its status, its metrics, and the work done in the last turn.

use crate::metrics::{self, HistogramReport, Metric, Readings, Report};
use crate::seams::{Network, SnapshotStore, StateMachine, Wal};
use crate::sessions::SESSIONS_MAX;
use crate::wire::client::ReplicaStatus;
use crate::work::{Stage, Work};

use super::Driver;

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// The work done in the last turn.
    pub fn work(&self) -> Work {
        self.done().since(&self.before)
    }

    /// The work done since the start, from counters that exist anyway: nothing extra is counted per command.
    pub(super) fn done(&self) -> Work {
        let sessions = &self.state.sessions.counters;
        Work {
            messages: self.counters.messages,
            commands: sessions.commands_applied
                + sessions.duplicates_skipped
                + sessions.gaps_skipped
                + sessions.unknown_skipped
                + self.queries.counters.answered,
            sessions: sessions.sessions_opened
                + sessions.sessions_evicted
                + sessions.sessions_emptied,
            bytes: self.counters.applied_bytes + self.state.scratch.bytes_written,
        }
    }

    /// What this replica reports about itself to everyone who asks.
    pub fn status(&self) -> ReplicaStatus {
        let replica = &self.replica;
        let mut metrics = Readings::of(|report| self.report_metrics(report));
        self.report_histograms(&mut |metric, histogram| {
            *metrics.histogram_mut(metric.name) = histogram.clone();
        });
        ReplicaStatus {
            replica: replica.config().replica,
            incarnation: replica.incarnation(),
            machine: replica.config().machine,
            leading: replica.serves(),
            leader: replica.leader(),
            ballot: replica.promised(),
            commit_index: replica.commit_index(),
            applied: self.state.applied(),
            state_hash: self.state.machine.hash(),
            metrics,
        }
    }

    /// What fills up is shown beside its limit.
    fn report_limits(&self, report: &mut Report<'_>) {
        let limits = &self.replica.config().limits;
        let intake = self.replica.intake_limit() as u64;
        report(metrics::INTAKE_LIMIT_BYTES, intake);
        report(metrics::WINDOW_LIMIT_SLOTS, limits.window_slots_max);
        let unsynced = limits.unsynced_bytes_max as u64;
        report(metrics::UNSYNCED_LIMIT_BYTES, unsynced);
        report(metrics::SESSIONS_LIMIT, SESSIONS_MAX as u64);
    }

    /// How long a stage of the last turn took, as a caller with a clock found.
    pub fn note_stage(&mut self, stage: Stage, ns: u64) {
        self.stages.note_part(stage, ns);
    }

    /// Reports how long the stages on the path of a command take.
    pub fn report_histograms(&self, report: &mut HistogramReport<'_>) {
        self.stages.report(report);
    }

    /// Sets a metric of the surrounding process, for [`Driver::report_metrics`].
    pub fn note_metric(&mut self, metric: &'static Metric, value: u64) {
        let mut known = self.noted_outside.iter_mut();
        match known.find(|(other, _)| other.name == metric.name) {
            Some((_, known)) => *known = value,
            None => self.noted_outside.push((metric, value)),
        }
    }

    /// Reports the values of all metrics of this replica.
    pub fn report_metrics(&self, report: &mut Report<'_>) {
        self.replica.report_metrics(report);
        self.report_limits(report);
        let longest_persist_us = self.stages.longest_persist_ns() / 1_000;
        report(metrics::LONGEST_PERSIST_US, longest_persist_us);
        let sessions = &self.state.sessions.counters;
        let admission = &self.admission.counters;
        report(metrics::APPLIED, self.state.applied().0);
        self.report_comparison(report);
        report(metrics::APPLIED_COMMANDS, sessions.commands_applied);
        report(metrics::DUPLICATES_SKIPPED, sessions.duplicates_skipped);
        report(metrics::GAPS_SKIPPED, sessions.gaps_skipped);
        report(metrics::UNKNOWN_SKIPPED, sessions.unknown_skipped);
        report(metrics::SESSIONS, self.state.sessions.len() as u64);
        report(metrics::SESSIONS_OPENED, sessions.sessions_opened);
        report(metrics::SESSIONS_EVICTED, sessions.sessions_evicted);
        let refused = sessions.sessions_refused + admission.refused_crowded;
        report(metrics::SESSIONS_REFUSED, refused);
        report(metrics::SESSIONS_CLOSED, sessions.sessions_closed);
        report(metrics::REQUESTS_ADMITTED, admission.requests_admitted);
        report(metrics::REQUESTS_REPEATED, admission.requests_repeated);
        report(metrics::REPLIES_REPEATED, admission.replies_repeated);
        report(metrics::REFUSED_BUSY, admission.refused_busy);
        let over_quota = self.admission.refused_over_quota();
        report(metrics::REFUSED_OVER_QUOTA, over_quota);
        report(metrics::REFUSED_GAP, admission.refused_gap);
        report(metrics::REFUSED_NOT_LEADER, admission.refused_not_leader);
        report(
            metrics::REFUSED_UNKNOWN_SESSION,
            admission.refused_unknown_session,
        );
        report(
            metrics::REFUSED_NOT_ATTACHED,
            admission.refused_not_attached,
        );
        report(metrics::REFUSED_OVER_LIMIT, admission.refused_over_limit);
        report(metrics::HELD_NOTICES, self.held.sent);
        report(metrics::QUERIES_ANSWERED, self.queries.counters.answered);
        report(metrics::QUERIES_REFUSED, self.queries.counters.refused);
        report(metrics::QUERIES_LEASED, self.queries.counters.leased);
        report(metrics::QUERIES_EARLY, self.queries.counters.early);
        report(metrics::QUERIES_DEFERRED, self.queries.counters.deferred);
        report(metrics::QUERIES_POSTPONED, self.queries.counters.waits);
        report(metrics::QUERIES_STALE, self.queries.counters.stale);
        report(metrics::VALUES_MALFORMED, self.state.values_malformed);
        report(
            metrics::VALUES_CHECKED_BYTES,
            self.state.checked_bytes() as u64,
        );
        report(metrics::REPLIES_DROPPED, self.state.scratch.replies_dropped);
        report(metrics::SESSIONS_EMPTIED, sessions.sessions_emptied);
        report(metrics::TURNS, self.counters.turns);
        report(metrics::FRAMES_MALFORMED, self.counters.frames_malformed);
        report(metrics::CLIENTS_EXPELLED, self.counters.clients_expelled);
        report(metrics::STATUS_BUILT, self.status.built);
        report(metrics::STATUS_COALESCED, self.status.coalesced);
        report(metrics::READS_DROPPED, self.counters.reads_dropped);
        self.report_snapshots(report);
        self.wal.report_metrics(report);
        self.network.report_metrics(report);
        for (metric, value) in &self.noted_outside {
            report(metric, *value);
        }
    }
}
