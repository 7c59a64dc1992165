//! What a replica counts, and the report of all its metrics.

use crate::metrics::{self, Report};

use super::Replica;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Counters {
    pub(super) elections: u64,
    pub(super) leaderships: u64,
    pub(super) step_downs: u64,
    pub(super) disk_stalls: u64,
    /// Step-downs of an established leader because nothing was chosen, or because its disk delayed the others.
    pub(super) progress_stalls: u64,
    pub(super) disk_handovers: u64,
    pub(super) link_handovers: u64,
    /// Handovers to another replica on request or preference, and those that it did not take up in time.
    pub(super) handovers: u64,
    pub(super) handovers_failed: u64,
    /// Leaderships that began with a handover to this replica.
    pub(super) take_overs: u64,
    /// Suspensions so long that the silence of peers means nothing.
    pub(super) own_stalls: u64,
    /// Reports that the process of a peer has ended.
    pub(super) peers_gone: u64,
    pub(super) heartbeats_late: u64,
    /// Requests of which a part had to wait for a later turn of their session.
    pub(super) requests_deferred: u64,
    pub(super) proposals: u64,
    pub(super) no_ops: u64,
    pub(super) accepts_resent: u64,
    pub(super) gaps_reported: u64,
    pub(super) values_omitted: u64,
    pub(super) accepts_by_reference: u64,
    pub(super) references_unknown: u64,
    pub(super) gather_timeouts: u64,
    pub(super) thrift_timeouts: u64,
    pub(super) values_relayed: u64,
    pub(super) routes_failed: u64,
    pub(super) throttles: u64,
    /// Questions whether this leader still leads, without repetitions.
    pub(super) confirmations_asked: u64,
    /// Questions up to where this replica has to apply, without repetitions.
    pub(super) read_indexes_asked: u64,
    /// Times that this replica began to lead and had to wait for leases of others.
    pub(super) leases_awaited: u64,
    pub(super) fetches_sent: u64,
    pub(super) fetches_served: u64,
    pub(super) fetches_dropped: u64,
    pub(super) slots_fetched: u64,
    pub(super) prepare_below_trim_floor: u64,
    /// Prepares that came while another leader was at work.
    pub(super) candidates_ignored: u64,
    /// Prepares, Accepts at a new ballot, and fetched values dropped because too much was waiting for the disk.
    pub(super) promises_without_room: u64,
    pub(super) chosen_without_room: u64,
    /// Slots read back from this replica's own WAL after a hole.
    pub(super) slots_recalled: u64,
    /// Such slots that turned out to be unreadable.
    pub(super) slots_unreadable: u64,
    pub(super) readmissions_proposed: u64,
    /// Changes of voters in the chosen part of the log, and in the snapshots that replaced it.
    pub(super) voter_changes: u64,
    /// Acknowledgements and heartbeats from superseded disks.
    pub(super) former_lives_ignored: u64,
    /// Peers with an empty disk that were told they had taken part before.
    pub(super) newcomers_refused: u64,
    /// Peers that were offered a snapshot instead of slots.
    pub(super) snapshots_offered: u64,
    pub(super) snapshots_preferred: u64,
    pub(super) downloads_begun: u64,
    pub(super) downloads_failed: u64,
    pub(super) snapshot_parts_asked: u64,
    pub(super) snapshot_parts_unwanted: u64,
}

impl Replica {
    /// Reports the values of its metrics.
    pub fn report_metrics(&self, report: &mut Report<'_>) {
        let acceptor = &self.acceptor.counters;
        let own = &self.counters;
        self.report_place(report);
        report(metrics::REQUESTS_DEFERRED, own.requests_deferred);
        report(metrics::WINDOW_SLOTS, self.in_flight_slots());
        self.report_leader_changes(report);
        report(metrics::PROPOSALS, own.proposals);
        report(metrics::NO_OPS, own.no_ops);
        self.report_streams(report);
        report(metrics::THROTTLES, own.throttles);
        report(metrics::CONFIRMATIONS, own.confirmations_asked);
        report(metrics::READ_INDEXES, own.read_indexes_asked);
        report(metrics::LEASES_AWAITED, own.leases_awaited);
        report(metrics::ACCEPTS_DUPLICATE, acceptor.accepts_duplicate);
        report(metrics::ACCEPTS_OUT_OF_ORDER, acceptor.accepts_out_of_order);
        report(
            metrics::ACCEPTS_TOO_FAR_AHEAD,
            acceptor.accepts_too_far_ahead,
        );
        report(metrics::ACCEPTS_WITHOUT_ROOM, acceptor.accepts_without_room);
        report(metrics::CANDIDATES_IGNORED, own.candidates_ignored);
        report(metrics::PROMISES_WITHOUT_ROOM, own.promises_without_room);
        report(metrics::CHOSEN_WITHOUT_ROOM, own.chosen_without_room);
        report(
            metrics::UNSYNCED_BYTES,
            self.persist.unsynced_bytes() as u64,
        );
        report(metrics::REJECTS, acceptor.rejects);
        report(metrics::REPLIES_FENCED, acceptor.replies_fenced);
        report(metrics::VOTES_WITHHELD, acceptor.votes_withheld);
        report(metrics::VOTING, u64::from(self.may_promise()));
        report(metrics::SLOTS_MISSING, self.slots_missing());
        report(metrics::SLOTS_RECALLED, own.slots_recalled);
        report(metrics::SLOTS_UNREADABLE, own.slots_unreadable);
        report(metrics::READMISSIONS_PROPOSED, own.readmissions_proposed);
        report(metrics::VOTERS, self.config.voters.len() as u64);
        report(metrics::VOTERS_UNHEARD, self.count_unheard() as u64);
        report(metrics::VOTER_CHANGES, own.voter_changes);
        report(metrics::FORMER_LIVES_IGNORED, own.former_lives_ignored);
        report(metrics::NEWCOMERS_REFUSED, own.newcomers_refused);
        report(metrics::FETCHES_SENT, own.fetches_sent);
        report(metrics::FETCHES_SERVED, own.fetches_served);
        report(metrics::FETCHES_DROPPED, own.fetches_dropped);
        report(metrics::SLOTS_FETCHED, own.slots_fetched);
        report(
            metrics::PREPARE_BELOW_TRIM_FLOOR,
            own.prepare_below_trim_floor,
        );
        self.violations.report_metrics(report);
        self.report_snapshots(report);
    }

    fn report_streams(&self, report: &mut Report<'_>) {
        let own = &self.counters;
        report(metrics::ACCEPTS_RESENT, own.accepts_resent);
        report(metrics::GAPS_REPORTED, own.gaps_reported);
        report(metrics::GATHER_TIMEOUTS, own.gather_timeouts);
        report(metrics::THRIFT_TIMEOUTS, own.thrift_timeouts);
        report(metrics::VALUES_RELAYED, own.values_relayed);
        report(metrics::ROUTES_FAILED, own.routes_failed);
    }

    fn report_leader_changes(&self, report: &mut Report<'_>) {
        let own = &self.counters;
        report(metrics::ELECTIONS, own.elections);
        report(metrics::LEADERSHIPS, own.leaderships);
        report(metrics::STEP_DOWNS, own.step_downs);
        report(metrics::DISK_STALLS, own.disk_stalls);
        report(metrics::PROGRESS_STALLS, own.progress_stalls);
        report(metrics::DISK_HANDOVERS, own.disk_handovers);
        report(metrics::LINK_HANDOVERS, own.link_handovers);
        report(metrics::TRANSFERS, own.handovers);
        report(metrics::TRANSFERS_FAILED, own.handovers_failed);
        report(metrics::TAKE_OVERS, own.take_overs);
        report(metrics::OWN_STALLS, own.own_stalls);
        report(metrics::PEERS_GONE, own.peers_gone);
        report(metrics::HEARTBEATS_LATE, own.heartbeats_late);
        report(metrics::VALUES_OMITTED, own.values_omitted);
        report(metrics::ACCEPTS_BY_REFERENCE, own.accepts_by_reference);
        report(metrics::REFERENCES_UNKNOWN, own.references_unknown);
    }

    /// Who leads, and how far this replica is.
    fn report_place(&self, report: &mut Report<'_>) {
        report(metrics::LEADING, u64::from(self.serves()));
        report(
            metrics::LEADER,
            self.leadership
                .leader
                .map_or(0, |replica| u64::from(replica.0)),
        );
        let throttled_for = self.throttled_for().map_or(0, |peer| peer.0);
        report(metrics::THROTTLED_FOR, u64::from(throttled_for));
        report(metrics::BALLOT_ROUND, self.acceptor.promised().round);
        report(metrics::COMMIT_INDEX, self.slots.commit_index().0);
        report(metrics::TRIM_FLOOR, self.acceptor.trim_floor().0);
        report(metrics::LSN_APPENDED, self.persist.appended().0);
        report(metrics::LSN_DURABLE, self.persist.durable().0);
        report(metrics::INTAKE_BYTES, self.batcher.bytes() as u64);
    }
}
