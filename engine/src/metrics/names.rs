//! The metrics of the engine.

crate::define_metrics! {
    // Where the replica stands.
    /// Whether this replica is the leader and serves clients.
    LEADING: Gauge, Flag;
    /// The id of the leader that this replica follows, or 0 if it knows none.
    LEADER: Gauge, Number;
    /// The round of the highest ballot that this replica has promised.
    BALLOT_ROUND: Gauge, Number;
    /// The highest slot up to which everything is known to be chosen.
    COMMIT_INDEX: Gauge, Number;
    /// The last slot that the state machine has executed.
    APPLIED: Gauge, Number;
    /// The first slot that the log has not trimmed.
    TRIM_FLOOR: Gauge, Number;
    /// The last record passed to the write-ahead log.
    LSN_APPENDED: Gauge, Number;
    /// The last record that the replica knows to be durable.
    LSN_DURABLE: Gauge, Number;
    /// Whether this replica votes in elections. It does not while it recovers from lost records or a lost disk.
    VOTING: Gauge, Flag;

    // The path of a command. Where a turn of the event loop is divided, parts of less than a microsecond do not count.
    /// The part of a turn of the event loop that took in what had arrived.
    STAGE_INTAKE_US: Histogram, Microseconds;
    /// How long admitted requests waited until they were proposed.
    STAGE_BATCH_US: Histogram, Microseconds;
    /// The part of a turn that formed batches and proposed them.
    STAGE_PROPOSE_US: Histogram, Microseconds;
    /// From passing records to the write-ahead log until they were durable. A follower accepts a value in this time.
    STAGE_PERSIST_US: Histogram, Microseconds;
    /// The part of a turn that passed messages for peers to the network.
    STAGE_REPLICATE_US: Histogram, Microseconds;
    /// From proposing slots until a quorum had accepted them.
    STAGE_CHOOSE_US: Histogram, Microseconds;
    /// The part of a turn that executed commands and wrote their replies.
    STAGE_APPLY_US: Histogram, Microseconds;
    /// The part of a turn that passed frames to the connections.
    STAGE_REPLY_US: Histogram, Microseconds;
    /// The longest that records ever waited until they were durable.
    LONGEST_PERSIST_US: Watermark, Microseconds;

    // Admission.
    /// Requests of which at least a part was admitted.
    REQUESTS_ADMITTED: Counter, Requests;
    /// Requests that had been admitted before.
    REQUESTS_REPEATED: Counter, Requests;
    /// Frames of stored replies that were sent again.
    REPLIES_REPEATED: Counter, Frames;
    /// Requests refused because too much was waiting.
    REFUSED_BUSY: Counter, Requests;
    /// Those among them that were refused because the clients of one identity had too much on their way.
    REFUSED_OVER_QUOTA: Counter, Requests;
    /// Requests refused because an earlier one of their session was missing.
    REFUSED_GAP: Counter, Requests;
    /// Requests refused because this replica was not the leader.
    REFUSED_NOT_LEADER: Counter, Requests;
    /// Requests refused because their session was not open.
    REFUSED_UNKNOWN_SESSION: Counter, Requests;
    /// Requests refused because the connection was not attached to their session.
    REFUSED_NOT_ATTACHED: Counter, Requests;
    /// Requests refused because of their size.
    REFUSED_OVER_LIMIT: Counter, Requests;

    /// Requests whose clients were told that every replica holds them, before they were chosen.
    HELD_NOTICES: Counter, Requests;

    // Queries.
    /// Queries answered from the state machine, without the log.
    QUERIES_ANSWERED: Counter, Commands;
    /// Queries refused because too many were waiting, or because this replica was not the leader.
    QUERIES_REFUSED: Counter, Commands;
    /// Times that this leader asked the others whether it still leads, once for all queries that came together.
    CONFIRMATIONS: Counter, Times;
    /// Times that this replica asked the leader up to where it has to apply, once for all queries that came together.
    READ_INDEXES: Counter, Times;
    /// Queries answered at once because this leader had a lease.
    QUERIES_LEASED: Counter, Commands;
    /// Times that this replica was elected and had to wait until no earlier leader could have a lease any more.
    LEASES_AWAITED: Counter, Times;
    /// Queries answered by a new leader that still waited until no earlier one could have a lease.
    QUERIES_EARLY: Counter, Commands;
    /// Queries that such a leader could only answer afterwards, because they concerned what it had recovered.
    QUERIES_DEFERRED: Counter, Commands;
    /// How often the queries of a client began to wait until it had taken earlier answers.
    QUERIES_POSTPONED: Counter, Times;
    /// Queries answered at once from a state that may be old, as their clients wanted.
    QUERIES_STALE: Counter, Commands;

    // Batching and proposing.
    /// Admitted requests that wait to be proposed.
    INTAKE_BYTES: Gauge, Bytes;
    /// As many should wait now; beyond that, clients are refused as busy unless they have been kept out for long.
    INTAKE_LIMIT_BYTES: Gauge, Bytes;
    /// Requests of which a part had to wait for later slots, because their session had sent much more than others.
    REQUESTS_DEFERRED: Counter, Requests;
    /// Slots that this leader has proposed and that are not chosen yet.
    WINDOW_SLOTS: Gauge, Slots;
    /// As many may be under way at a time, on the longest path.
    WINDOW_LIMIT_SLOTS: Gauge, Slots;
    /// Values that this leader proposed, each for one slot.
    PROPOSALS: Counter, Slots;
    /// Proposed values without a command, with which a new leader completes the log.
    NO_OPS: Counter, Slots;
    /// Accept messages that the leader sent again because they were lost or got no answer, or because a relay still had them when its route ended.
    ACCEPTS_RESENT: Counter, Messages;
    /// Times that this acceptor asked its leader for values that it had dropped or never received.
    GAPS_REPORTED: Counter, Times;
    /// Values that this acceptor left out of its promises because the candidate did not need them.
    VALUES_OMITTED: Counter, Slots;
    /// Accept messages that this leader sent without their values, because the acceptor had those from an earlier leader.
    ACCEPTS_BY_REFERENCE: Counter, Messages;
    /// Messages that were dropped because they named a value that this replica does not have.
    REFERENCES_UNKNOWN: Counter, Messages;
    /// Times that a batch waited as long as it may for further requests.
    GATHER_TIMEOUTS: Counter, Times;
    /// Times that withheld values were sent on their own, because one was overdue or no other one followed.
    THRIFT_TIMEOUTS: Counter, Times;
    /// Chosen values that this follower has passed on to another one, so that the leader need not send them.
    VALUES_RELAYED: Counter, Slots;
    /// Times that this leader went back to sending values itself, because a follower did not get them from its relay in time.
    ROUTES_FAILED: Counter, Times;
    /// Times that this leader slowed down for a replica that had been away and did not catch up.
    THROTTLES: Counter, Times;
    /// The id of the replica for which it has slowed down at present, or 0.
    THROTTLED_FOR: Gauge, Number;

    // Elections.
    /// Elections in which this replica was a candidate.
    ELECTIONS: Counter, Times;
    /// Elections that this replica won.
    LEADERSHIPS: Counter, Times;
    /// Times that this replica gave up leadership.
    STEP_DOWNS: Counter, Times;
    /// Times that this leader stepped down because its disk completed nothing.
    DISK_STALLS: Counter, Times;
    /// Times that this leader stepped down because nothing was chosen.
    PROGRESS_STALLS: Counter, Times;
    /// Heartbeats that came half an election timeout or more after the one before. Unless a peer was down, an election was close.
    HEARTBEATS_LATE: Counter, Messages;
    /// Times that this leader stepped down because its disk was slower than the others', or began to hand over because it hung.
    DISK_HANDOVERS: Counter, Times;
    /// Times that this leader began to hand over because its links had become much slower.
    LINK_HANDOVERS: Counter, Times;
    /// Times that this leader began to hand over to another replica, on request, because that one is preferred, or because of its own disk or links.
    TRANSFERS: Counter, Times;
    /// Times that this leader went on to lead because the other replica did not take over in time.
    TRANSFERS_FAILED: Counter, Times;
    /// Times that this replica became leader because the leader before it handed over.
    TAKE_OVERS: Counter, Times;
    /// Times that the process was suspended for so long that the silence of its peers meant nothing.
    OWN_STALLS: Counter, Times;
    /// Reports that the process of a peer has ended: it said so, or its port refused a packet. A leader that is still
    /// heard stays all the same.
    PEERS_GONE: Counter, Times;
    /// Promises that reported slots which this replica lacked and others had trimmed, so that it could not lead.
    PREPARE_BELOW_TRIM_FLOOR: Counter, Times;

    // Accepting.
    /// Accept messages for slots that had been accepted before.
    ACCEPTS_DUPLICATE: Counter, Messages;
    /// Accept messages dropped because an earlier slot was missing.
    ACCEPTS_OUT_OF_ORDER: Counter, Messages;
    /// Accept messages dropped because their slot was too far above the commit index.
    ACCEPTS_TOO_FAR_AHEAD: Counter, Messages;
    /// Accept messages dropped because too much was waiting for the disk.
    ACCEPTS_WITHOUT_ROOM: Counter, Messages;
    /// Requests for a promise that were ignored because another leader was at work.
    CANDIDATES_IGNORED: Counter, Messages;
    /// Messages with a new ballot that were dropped because too much was waiting for the disk.
    PROMISES_WITHOUT_ROOM: Counter, Messages;
    /// Answers to fetches that were dropped in part because too much was waiting for the disk.
    CHOSEN_WITHOUT_ROOM: Counter, Messages;
    /// Memory held by records that are not durable yet.
    UNSYNCED_BYTES: Gauge, Bytes;
    /// With more waiting for the disk, no further value is taken.
    UNSYNCED_LIMIT_BYTES: Gauge, Bytes;
    /// Messages refused because a higher ballot had been promised.
    REJECTS: Counter, Messages;
    /// Votes never sent because a higher ballot had been promised by the time they were durable.
    REPLIES_FENCED: Counter, Messages;
    /// Messages left unanswered because this replica has lost what it would have to report.
    VOTES_WITHHELD: Counter, Messages;
    /// Messages of peers refused because of an impossible ballot.
    MESSAGES_REFUSED_BALLOT: Counter, Messages;
    /// Messages of peers refused because of an impossible round.
    MESSAGES_REFUSED_ROUND: Counter, Messages;
    /// Messages of peers refused because of an impossible slot or offset.
    MESSAGES_REFUSED_SLOT: Counter, Messages;
    /// Messages of peers refused because their content was too long.
    MESSAGES_REFUSED_SIZE: Counter, Messages;
    /// Messages of peers refused because they had too many items, or had them out of order.
    MESSAGES_REFUSED_COUNT: Counter, Messages;

    // Catching up, and coming back after a loss.
    /// Requests for chosen slots that this replica sent to its peers.
    FETCHES_SENT: Counter, Messages;
    /// Requests for chosen slots that this replica accepted from its peers.
    FETCHES_SERVED: Counter, Messages;
    /// Requests for chosen slots that were ignored, because too many had been answered in the same turn.
    FETCHES_DROPPED: Counter, Messages;
    /// Chosen slots that came from a peer.
    SLOTS_FETCHED: Counter, Slots;
    /// Slots that this replica lost and has to obtain from its peers before it votes again.
    SLOTS_MISSING: Gauge, Slots;
    /// Slots read back from this replica's own log after a damaged part.
    SLOTS_RECALLED: Counter, Slots;
    /// Slots after a damaged part of the log that could not be read back.
    SLOTS_UNREADABLE: Counter, Slots;
    /// Times that this leader proposed to readmit a replica that had lost its disk.
    READMISSIONS_PROPOSED: Counter, Times;
    /// The replicas that vote.
    VOTERS: Gauge, Number;
    /// Other voters that this replica has not heard for many heartbeats.
    VOTERS_UNHEARD: Gauge, Number;
    /// Changes of who votes that this replica has learned of since it started.
    VOTER_CHANGES: Counter, Times;
    /// Messages ignored because they came from a disk that has been replaced.
    FORMER_LIVES_IGNORED: Counter, Messages;
    /// Peers with an empty disk that were told that they had been members before.
    NEWCOMERS_REFUSED: Counter, Times;
    /// Requests of peers for slots that were dropped because too many reads were waiting.
    READS_DROPPED: Counter, Messages;

    // Applying.
    /// Commands executed.
    APPLIED_COMMANDS: Counter, Commands;
    /// Commands skipped because they had been executed before.
    DUPLICATES_SKIPPED: Counter, Commands;
    /// Commands skipped because an earlier one of their session was missing.
    GAPS_SKIPPED: Counter, Commands;
    /// Commands skipped because their session was not open.
    UNKNOWN_SKIPPED: Counter, Commands;
    /// Chosen values that were no batch of commands and counted as empty.
    VALUES_MALFORMED: Counter, Slots;
    /// Long values that were checked when they arrived, and have not been applied yet.
    VALUES_CHECKED_BYTES: Gauge, Bytes;
    /// Replies sent empty because their frame or slot had no room for them.
    REPLIES_DROPPED: Counter, Replies;
    /// Comparisons in which a peer had the same state.
    STATE_HASHES_EQUAL: Counter, Times;
    /// Comparisons in which a peer had another state.
    STATE_DIVERGENCES: Counter, Times;

    // Sessions.
    /// Open sessions.
    SESSIONS: Gauge, Sessions;
    /// As many can be open.
    SESSIONS_LIMIT: Gauge, Sessions;
    /// Sessions opened.
    SESSIONS_OPENED: Counter, Sessions;
    /// Idle sessions closed to make room for others.
    SESSIONS_EVICTED: Counter, Sessions;
    /// Sessions not opened because there were too many.
    SESSIONS_REFUSED: Counter, Sessions;
    /// Sessions closed by their clients.
    SESSIONS_CLOSED: Counter, Sessions;
    /// Sessions examined to make room for the stored replies of others.
    SESSIONS_EMPTIED: Counter, Sessions;

    // The event loop.
    /// Turns of the event loop.
    TURNS: Counter, Times;
    /// Frames that were no message.
    FRAMES_MALFORMED: Counter, Frames;
    /// Clients disconnected because they sent too many malformed frames.
    CLIENTS_EXPELLED: Counter, Clients;
    /// Status reports built.
    STATUS_BUILT: Counter, Times;
    /// Requests for a status that shared the answer to an earlier one.
    STATUS_COALESCED: Counter, Requests;

    // Snapshots.
    /// The last slot that the newest snapshot covers.
    SNAPSHOT_SLOT: Gauge, Number;
    /// The size of the newest snapshot.
    SNAPSHOT_BYTES: Gauge, Bytes;
    /// Memory held by overwritten data that the current snapshot still needs.
    SNAPSHOT_KEPT_BYTES: Gauge, Bytes;
    /// Snapshots taken.
    SNAPSHOTS_TAKEN: Counter, Snapshots;
    /// Snapshots that could not be completed.
    SNAPSHOTS_FAILED: Counter, Snapshots;
    /// Snapshots abandoned because commands overwrote too much meanwhile.
    SNAPSHOTS_OVER_LIMIT: Counter, Snapshots;
    /// Snapshots that could not be read when a peer needed them.
    SNAPSHOTS_UNREADABLE: Counter, Snapshots;
    /// Snapshots of peers that became the state of this replica.
    SNAPSHOTS_INSTALLED: Counter, Snapshots;
    /// Times that a peer was offered a snapshot in place of the slots that it needed.
    SNAPSHOTS_OFFERED: Counter, Times;
    /// Times that the log still had those slots, but the snapshot was much smaller.
    SNAPSHOTS_PREFERRED: Counter, Times;
    /// Snapshots that this replica began to download from a peer.
    DOWNLOADS_BEGUN: Counter, Snapshots;
    /// Downloads of a snapshot that failed.
    DOWNLOADS_FAILED: Counter, Snapshots;
    /// Parts of a snapshot that this replica requested.
    SNAPSHOT_PARTS_ASKED: Counter, Messages;
    /// Parts of a snapshot that arrived without having been requested.
    SNAPSHOT_PARTS_UNWANTED: Counter, Messages;
    /// Parts of a snapshot sent to peers.
    SNAPSHOT_PARTS_SENT: Counter, Messages;
    /// Requests of peers for a part of a snapshot that were dropped because too many were waiting.
    SNAPSHOT_PARTS_DROPPED: Counter, Messages;
    /// Times that a requested part of a snapshot had to wait because too many were being read.
    SNAPSHOT_PARTS_POSTPONED: Counter, Times;
    /// Times that the log was no longer retained for a peer, because it was silent or needed too much.
    PINS_EXPIRED: Counter, Times;
}
