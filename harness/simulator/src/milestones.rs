//! Milestones are the boundary cases of the engine's rules. A search that never reaches one does not test it.
//!
//! To add a milestone, add a line to the table below. If it names a counter of the replicas, that counter is added up
//! automatically; otherwise the code that observes the event calls [`Milestones::note`].

use synod_engine::metrics::*;
use synod_storage::metrics::*;

macro_rules! milestones {
    ($($milestone:ident $name:literal $(($counter:ident))?: $meaning:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Milestone {
            $(#[doc = $meaning] $milestone,)*
        }

        impl Milestone {
            pub const ALL: &[Milestone] = &[$(Milestone::$milestone,)*];
        }

        const ROWS: [Row; Milestone::ALL.len()] = [$(Row {
            name: $name,
            counter: [$(Some($counter),)? None][0],
            meaning: $meaning,
        },)*];
    };
}

struct Row {
    name: &'static str,
    /// The replicas' counter, if there is one.
    counter: Option<&'static Metric>,
    meaning: &'static str,
}

milestones! {
    // Answers to clients.
    SessionOpened "session-opened" (SESSIONS_OPENED): "a session was opened",
    SessionClosed "session-closed" (SESSIONS_CLOSED): "a client closed its session",
    SessionEvicted "session-evicted": "the agreed log evicted a session to make room",
    SessionCrowded "session-crowded" (SESSIONS_REFUSED): "no session could go to make room for another one",
    RequestAdmitted "request-admitted" (REQUESTS_ADMITTED): "a leader took a request in",
    RequestRepeated "request-repeated" (REQUESTS_REPEATED): "a request came again as a whole",
    RepliesRepeated "replies-repeated" (REPLIES_REPEATED): "kept replies were sent again",
    RefusedBusy "refused-busy" (REFUSED_BUSY): "a client was told to come back later",
    RefusedGap "refused-gap" (REFUSED_GAP): "a request came before an earlier one of its session",
    RefusedNotLeader "refused-not-leader" (REFUSED_NOT_LEADER): "a client asked a replica that does not lead",
    RefusedUnknownSession "refused-unknown-session" (REFUSED_UNKNOWN_SESSION): "a client asked for a session that is over",
    RefusedNotAttached "refused-not-attached" (REFUSED_NOT_ATTACHED): "a request came over a connection without that session",
    RefusedOverLimit "refused-over-limit" (REFUSED_OVER_LIMIT): "a command was longer than any may be",
    HeldTold "held-told" (HELD_NOTICES): "a client was told that all replicas hold its commands, before these were chosen",
    HeldLost "held-lost": "commands of which clients had been told that all hold them were lost, as so many replicas had lost them",
    QueryAnswered "query-answered" (QUERIES_ANSWERED): "a replica answered a query without the log",
    QueryLeased "query-leased" (QUERIES_LEASED): "a leader with a lease answered a query without asking anybody",
    LeaseAwaited "lease-awaited" (LEASES_AWAITED): "a new leader waited until no earlier one could have a lease",
    QueryEarly "query-early" (QUERIES_EARLY): "a new leader answered a query while an earlier one could have a lease",
    QueryDeferred "query-deferred" (QUERIES_DEFERRED): "a query had to wait because it concerned what a new leader had recovered",
    LeaseTermsChanged "lease-terms-changed": "the agreed log said anew how long leases last",
    QueryPostponed "query-postponed" (QUERIES_POSTPONED): "a query waited because its client had a backlog of answers",
    QueryStale "query-stale" (QUERIES_STALE): "a replica answered a query at once from what it had applied",
    ReadIndexAsked "read-index-asked" (READ_INDEXES): "a replica asked the leader up to where it has to apply for a query",
    QueryRefused "query-refused" (QUERIES_REFUSED): "a query was refused",
    FrameMalformed "frame-malformed" (FRAMES_MALFORMED): "a client sent what is no message",
    StatusCoalesced "status-coalesced" (STATUS_COALESCED): "one status answered several questions",

    // The agreed log as seen by the session table.
    ExecutedBefore "executed-before": "the log held a request once more that had executed",
    ExecutedInPart "executed-in-part": "the log held a request of which a part had executed",
    BehindGap "behind-a-gap": "the log held a request before an earlier one of its session",
    SessionOver "session-over": "the log held a request of a session that was over",
    ValueMalformed "value-malformed" (VALUES_MALFORMED): "the log held a value that is no batch",

    // Elections.
    Election "election" (ELECTIONS): "a replica stood for leader",
    Leadership "leadership" (LEADERSHIPS): "a replica was elected",
    StepDown "step-down" (STEP_DOWNS): "a leader gave up",
    DiskStall "disk-stall" (DISK_STALLS): "a leader gave way because its disk stood still",
    ProgressStall "progress-stall" (PROGRESS_STALLS): "a leader gave way because nothing was chosen",
    DiskHandover "disk-handover" (DISK_HANDOVERS): "a leader gave way because its disk held up the others'",
    Transfer "transfer" (TRANSFERS): "a leader began to hand over to another replica",
    TransferFailed "transfer-failed" (TRANSFERS_FAILED): "a leader went on because the other replica did not take over in time",
    OwnStall "own-stall" (OWN_STALLS): "a replica noticed that it had not been run",
    PeerGone "peer-gone" (PEERS_GONE): "a replica was told that the process of a peer had ended",
    Rejected "rejected" (REJECTS): "a ballot was refused for a higher one",
    ReplyFenced "reply-fenced" (REPLIES_FENCED): "a vote became durable after a higher promise, and was not sent",
    RivalValues "rival-values": "a promise told of a value for which another ballot had another one",
    ValueRecovered "value-recovered": "a promise told of a value that was accepted and not known as chosen",
    ValueOmitted "value-omitted" (VALUES_OMITTED): "a promise left out a value that the candidate did not need",
    AcceptByReference "accept-by-reference" (ACCEPTS_BY_REFERENCE): "a leader proposed a value again without sending it",
    GapClosed "gap-closed" (NO_OPS): "a new leader proposed a no-op",
    PromiseBelowFloor "promise-below-floor" (PREPARE_BELOW_TRIM_FLOOR): "a candidate lacked slots that a voter had trimmed, and gave up",

    // Links.
    LinkOfDatagrams "link-of-datagrams": "a replica started with the production driver of QUIC",
    DatagramWithoutRoom "datagram-without-room": "a datagram was dropped at the full queue of a narrow link",
    DatagramTooLarge "datagram-too-large": "a datagram was lost because its path had shrunk",
    StormServed "storm-served": "all clients that had come at once were connected",

    // Accepting.
    AcceptRepeated "accept-repeated" (ACCEPTS_DUPLICATE): "a value came again",
    AcceptOutOfOrder "accept-out-of-order" (ACCEPTS_OUT_OF_ORDER): "a value came before an earlier one",
    AcceptTooFar "accept-too-far-ahead" (ACCEPTS_TOO_FAR_AHEAD): "a value was further ahead than a replica takes",
    AcceptResent "accept-resent" (ACCEPTS_RESENT): "a leader sent a value again",
    GapReported "gap-reported" (GAPS_REPORTED): "an acceptor asked its leader for values that it had missed",
    ThriftTimeout "thrift-timeout" (THRIFT_TIMEOUTS): "a leader stopped withholding values because it had waited long enough",
    ValueRelayed "value-relayed" (VALUES_RELAYED): "a follower passed a chosen value on to another one",
    RouteFailed "route-failed" (ROUTES_FAILED): "a leader went back to sending values itself because a relay did not deliver them",
    AcceptWithoutRoom "accept-without-room" (ACCEPTS_WITHOUT_ROOM): "a value was dropped because the disk owed too much",
    PromiseWithoutRoom "promise-without-room" (PROMISES_WITHOUT_ROOM): "a promise was not given because the disk owed too much",
    ChosenWithoutRoom "chosen-without-room" (CHOSEN_WITHOUT_ROOM): "a fetched value was dropped because the disk owed too much",

    // Catching up.
    FetchSent "fetch-sent" (FETCHES_SENT): "a replica asked for chosen slots",
    SlotFetched "slot-fetched" (SLOTS_FETCHED): "a chosen slot came from a peer",
    FetchFromDisk "fetch-from-disk" (WAL_READS): "slots were read back from a WAL",
    ReadDropped "read-dropped" (READS_DROPPED): "a peer's question for slots was dropped, for too many were being read",
    ReadDamaged "read-damaged" (WAL_READS_DAMAGED): "slots that a peer or the replica itself wanted could not be read back",
    SnapshotOffered "snapshot-offered" (SNAPSHOTS_OFFERED): "a peer was given a snapshot in place of slots",
    SnapshotPreferred "snapshot-preferred" (SNAPSHOTS_PREFERRED): "a peer was offered a snapshot that was much smaller than the slots that it lacked",
    Throttled "throttled" (THROTTLES): "a leader slowed down for a replica that did not catch up",
    DownloadBegun "download-begun" (DOWNLOADS_BEGUN): "a replica began to fetch a snapshot",
    DownloadFailed "download-failed" (DOWNLOADS_FAILED): "a replica gave up fetching a snapshot",
    PartPostponed "part-postponed" (SNAPSHOT_PARTS_POSTPONED): "a part of a snapshot was not read yet, for too many were being read",
    PartUnwanted "part-unwanted" (SNAPSHOT_PARTS_UNWANTED): "a part of a snapshot came that nobody waited for",
    SnapshotInstalled "snapshot-installed": "a peer's snapshot became a replica's state",
    PinExpired "pin-expired" (PINS_EXPIRED): "slots were no longer kept for a peer that fetched a snapshot",

    // Snapshots and the WAL.
    SnapshotDurable "snapshot-durable": "a snapshot became durable",
    SnapshotFailed "snapshot-failed" (SNAPSHOTS_FAILED): "a snapshot could not be finished",
    SnapshotUnreadable "snapshot-unreadable" (SNAPSHOTS_UNREADABLE): "a snapshot turned out to be damaged when a peer wanted it",
    SnapshotOverLimit "snapshot-over-limit" (SNAPSHOTS_OVER_LIMIT): "a snapshot was given up because commands overwrote too much",
    SegmentDropped "segment-dropped" (WAL_SEGMENTS_DROPPED): "a segment was trimmed",
    SegmentRecycled "segment-recycled" (WAL_SEGMENTS_RECYCLED): "a trimmed segment was used again",
    WaitForSegment "wait-for-segment" (WAL_WAITS_FOR_SEGMENT): "records waited because no new segment was ready",
    WriteWithoutRoom "write-without-room": "a write to the WAL found no room",
    WriteSleptThrough "write-slept-through": "a write to the WAL ended, and no turn followed because nothing waited for it",
    ReadEndedLater "read-ended-later": "a read of the WAL ended after the turn that asked for it",
    StatesCompared "states-compared" (STATE_HASHES_EQUAL): "two replicas compared their states",

    // Starts.
    StartFromWal "start-from-wal": "a start found records and no snapshot",
    StartFromSnapshot "start-from-snapshot": "a start took its state from a snapshot",
    StartBelowFloor "start-below-floor": "a start's snapshot ended below the trim floor, so that a peer had to help",
    StartWithHole "start-with-hole": "a start found records missing in the middle of its WAL",
    StartWithHoles "start-with-holes": "a start found several such holes",
    StartWithLess "start-with-less": "a start did not find the last records, which were not durable",
    StartWithMore "start-with-more": "a start found records that the WAL had not called durable yet",
    StartWithoutVote "start-without-vote": "a start had to find out first what it had promised or accepted",
    DiskUnrepairable "disk-unrepairable": "a start could not go on from a damaged disk, which was replaced",
    SnapshotDamaged "snapshot-damaged": "a start found a damaged snapshot",
    SnapshotAheadLost "snapshot-ahead-lost": "a start lacked a snapshot that had been ahead of its WAL",
    SnapshotAheadLostOverStale "snapshot-ahead-lost-over-stale": "and its WAL held values of those slots that were never chosen",

    // Recovery after a loss.
    SlotRecalled "slot-recalled" (SLOTS_RECALLED): "a slot behind a hole was read back from the own WAL",
    SlotUnreadable "slot-unreadable" (SLOTS_UNREADABLE): "such a slot turned out to be unreadable",
    VoteWithheld "vote-withheld" (VOTES_WITHHELD): "a replica did not vote because it had lost what it would have to tell",
    ForgottenForGood "forgotten-for-good": "a promise left out what was acknowledged before a loss and can't be chosen any more",
    NewcomerRefused "newcomer-refused" (NEWCOMERS_REFUSED): "a peer told an emptied disk that it had taken part before",
    NewcomerDisowned "newcomer-disowned": "a replica that had been started as if it were new ended, and was readmitted",
    ReadmissionProposed "readmission-proposed" (READMISSIONS_PROPOSED): "a leader proposed to readmit a replica",
    ReadmissionChosen "readmission-chosen": "the agreed log readmitted a replica",
    VotersChanged "voters-changed": "the agreed log added a replica to the voters, or removed one",
    VoterDismissed "voter-dismissed": "a replica that was removed ended, and began again with an empty disk",
    FormerLifeHeard "former-life-heard": "a promise of a replaced disk arrived late",
    FormerBallotRecovered "former-ballot-recovered": "a promise told of a value at a ballot of a disk that was replaced since",
}

/// How often each milestone was reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Milestones([u64; ROWS.len()]);

impl Default for Milestones {
    fn default() -> Milestones {
        Milestones([0; ROWS.len()])
    }
}

impl Milestone {
    pub fn name(self) -> &'static str {
        ROWS[self as usize].name
    }

    pub fn meaning(self) -> &'static str {
        ROWS[self as usize].meaning
    }
}

impl Milestones {
    pub fn note(&mut self, milestone: Milestone) {
        self.add(milestone, 1);
    }

    pub fn add(&mut self, milestone: Milestone, times: u64) {
        self.0[milestone as usize] += times;
    }

    /// Adds the counters of a replica between two starts, as far as they are in the table.
    pub fn take_counter(&mut self, metric: &'static Metric, value: u64) {
        if value > 0
            && let Some(at) = ROWS.iter().position(|row| row.counter == Some(metric))
        {
            self.0[at] += value;
        }
    }

    pub fn of(&self, milestone: Milestone) -> u64 {
        self.0[milestone as usize]
    }

    pub fn merge(&mut self, other: &Milestones) {
        for (mine, theirs) in self.0.iter_mut().zip(other.0) {
            *mine += theirs;
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (Milestone, u64)> {
        Milestone::ALL.iter().copied().zip(self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use synod_engine::ids::ReplicaId;

    use super::*;
    use crate::swarm::Plan;
    use crate::world::World;

    #[test]
    fn names_are_unique_and_every_counter_of_the_table_is_reported() {
        let names: BTreeSet<_> = Milestone::ALL.iter().map(|one| one.name()).collect();
        assert_eq!(names.len(), Milestone::ALL.len());
        let world = World::new(Plan::calm(3, 1));
        let driver = world.driver(ReplicaId(1)).expect("it runs");
        let reported = Readings::of(|report| driver.report_metrics(report));
        for counter in ROWS.iter().filter_map(|row| row.counter) {
            assert!(reported.get(counter).is_some(), "no {}", counter.name);
        }
    }
}
