//! The messages between replicas, and the records of the WAL.

use std::ops::Range;

use bytes::Bytes;

use crate::ids::{Ballot, Incarnation, ReplicaId, ReplicaSet, Slot};

/// The encoded entries of one slot (see [`crate::batch`]). An empty value is a no-op.
pub type Value = Bytes;

/// Values may lie in a buffer of up to this many times their length. Limits count their length, and the memory budget their buffer.
pub(crate) const MEMORY_PER_BYTE_MAX: usize = 4;
/// Values smaller than this are copied out of the network buffers, which have 64 KiB.
const PINNING_BYTES_MIN: usize = (64 << 10) / MEMORY_PER_BYTE_MAX;

/// A small value must not keep a whole network buffer alive that is many times its size. Only for values of peers: after a loss
/// a buffer may be much longer, and a client could fill the rest with frames that nobody counts.
pub(crate) fn unpinned(value: Value) -> Value {
    if value.len() < PINNING_BYTES_MIN {
        Value::copy_from_slice(&value)
    } else {
        value
    }
}

/// Slots above the sender's commit index in one Promise. This is more than two of the widest windows, because each
/// leader that fails to get established adds a no-op to what it recovered.
pub const PROMISE_SLOTS_MAX: u64 = 1 << 18;

/// Slots in one answer to a Fetch: more than any replica keeps in memory.
pub const CHOSEN_SLOTS_MAX: usize = 1 << 18;

/// A message from one replica to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A candidate asks for promises.
    Prepare(Prepare),
    /// An acceptor makes a promise.
    Promise(Promise),
    /// An acceptor rejects a ballot that is too low.
    Reject(Reject),
    /// The leader proposes a value.
    Accept(Accept),
    /// An acceptor acknowledges values.
    Accepted(Accepted),
    /// Liveness, leadership and progress.
    Heartbeat(Heartbeat),
    /// A request for chosen values.
    Fetch(Fetch),
    /// Chosen values.
    Chosen(Chosen),
    /// A request for part of a snapshot.
    FetchSnapshot(FetchSnapshot),
    /// Part of a snapshot.
    SnapshotPart(SnapshotPart),
    /// The hash of the state after a slot.
    StateHash(StateHash),
    /// The answer to a newcomer.
    Known(Known),
    /// A leader asks whether it still leads.
    Confirm(Confirmation),
    /// An acceptor has promised no higher ballot.
    Confirmed(Confirmed),
    /// A leader asks its successor to stand for election.
    TakeOver(TakeOver),
    /// A replica asks the leader up to where it has to apply before it answers queries.
    ReadQuestion(ReadQuestion),
    /// The leader's answer to that.
    ReadIndex(ReadIndex),
    /// A leader asks up to where the acceptors hold its values, durable or not.
    AskHeld(Ballot),
    /// An acceptor's answer to that.
    Held(Held),
    /// An acceptor has dropped values, and can take them now.
    Missing(Missing),
    /// A candidate says which values it has.
    Holdings(Holdings),
    /// The leader proposes a value that the acceptor has.
    AcceptByReference(AcceptByReference),
    /// The leader asks a follower to pass chosen values on to another one.
    Relay(Relay),
    /// A follower passes one of them on.
    Relayed(Accept),
}

/// Phase 1a, once per leader, over every slot above `commit_index`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepare {
    /// The ballot for which promises are requested.
    pub ballot: Ballot,
    /// Every slot up to this one is chosen and held by the candidate.
    pub commit_index: Slot,
    /// The leader of this ballot has asked the candidate to take over, so it needs no protection from it. Zero if nobody
    /// has. See [`crate::paxos::handover`].
    pub successor_of: Ballot,
}

/// Phase 1b: a promise to accept nothing below `ballot`, with everything accepted so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Promise {
    /// The promised ballot.
    pub ballot: Ballot,
    /// The incarnation of the acceptor's disk. A promise from before the loss of a disk is void.
    pub incarnation: Incarnation,
    /// Every slot up to this one is chosen and held by the acceptor, and not listed in `accepted`.
    pub commit_index: Slot,
    /// The acceptor's WAL no longer contains slots below this one. They were chosen, so their absence does not mean
    /// that nothing was accepted.
    pub trim_floor: Slot,
    /// The first values above `commit_index`, if the candidate has said that it does not need them.
    pub omitted: Option<Prefix>,
    /// Everything else accepted above `commit_index`, in slot order.
    pub accepted: Vec<AcceptedValue>,
    /// Which leader may still answer from a lease because of this acceptor.
    pub granted: Granted,
}

impl Promise {
    /// Each slot with the ballot at which it was accepted, whether or not its value is omitted.
    pub fn ballots(&self) -> impl Iterator<Item = (Slot, Ballot)> {
        let listed = self.accepted.iter().map(|it| (it.slot, it.ballot));
        self.omitted_ballots().chain(listed)
    }

    pub(crate) fn omitted_ballots(&self) -> impl Iterator<Item = (Slot, Ballot)> {
        self.omitted.iter().flat_map(|prefix| {
            let slots = self.commit_index.next().0..=prefix.through.0;
            slots.map(|slot| (Slot(slot), prefix.ballot))
        })
    }
}

/// The first open values of the sender, without their bytes; see [`crate::paxos::references`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prefix {
    /// The ballot at which all of them were accepted.
    pub ballot: Ballot,
    /// Every slot up to this one was accepted at that ballot, or is chosen and held.
    pub through: Slot,
    /// The leader of that ballot has said that every slot up to this one is chosen.
    pub commit_index: Slot,
}

/// Precedes a Prepare, so that promises can omit values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holdings {
    /// The ballot of the Prepare.
    pub ballot: Ballot,
    /// What the candidate has accepted.
    pub prefix: Prefix,
}

/// What an acceptor has done for the leases of leaders; see [`crate::paxos::lease`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Granted {
    /// The last question that it has answered since it started, or zero if there is none.
    pub confirmed: Confirmation,
    /// How long ago that was, or the start if there is none. Zero means that it may have been just now.
    pub ago_ns: u64,
}

/// A value accepted by an acceptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptedValue {
    /// The slot.
    pub slot: Slot,
    /// The ballot at which it was accepted.
    pub ballot: Ballot,
    /// The value.
    pub value: Value,
}

/// The response to a Prepare, an Accept or a leader's heartbeat whose ballot is lower than `promised`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reject {
    /// The ballot that the acceptor has promised, or that a quorum has promised to a later leader.
    pub promised: Ballot,
}

/// Phase 2a. It is encoded once, and the same buffer goes to every peer and into the WAL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accept {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The slot of the value.
    pub slot: Slot,
    /// Every slot up to this one is chosen.
    pub commit_index: Slot,
    /// The proposed value.
    pub value: Value,
}

/// An [`Accept`] whose value the acceptor has reported in its promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcceptByReference {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The slot of the value.
    pub slot: Slot,
    /// Every slot up to this one is chosen.
    pub commit_index: Slot,
    /// The value is the one that this earlier ballot has proposed in the slot.
    pub accepted_at: Ballot,
}

/// Asks a follower to send Accepts in the leader's place; see [`crate::paxos::relay`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Relay {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The follower that is to get them.
    pub to: ReplicaId,
    /// It may still lack this slot, so the values from here on are to stay in memory.
    pub kept_from: Slot,
    /// The first slot to send.
    pub from: Slot,
    /// How many slots to send, which may be none yet. All of them are chosen.
    pub count: u32,
}

impl Relay {
    /// The numbers of the slots to send.
    pub fn slots(&self) -> Range<u64> {
        self.from.0..self.from.0 + u64::from(self.count)
    }
}

/// Phase 2b: a cumulative acknowledgement. Every slot up to `through` is durable here, either accepted at `ballot` or
/// known to be chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The ballot of the acknowledged values.
    pub ballot: Ballot,
    /// The last slot acknowledged.
    pub through: Slot,
    /// See [`Heartbeat::member_since`].
    pub member_since: Slot,
}

/// Every slot up to `through` is in the memory of this acceptor, or on its disk: either accepted at `ballot` or known to be
/// chosen. It counts for nothing but [`crate::paxos::held`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// The ballot of the leader that asked.
    pub ballot: Ballot,
    /// The last slot that it holds.
    pub through: Slot,
    /// See [`Heartbeat::member_since`].
    pub member_since: Slot,
}

/// The acceptor has dropped an Accept, and will drop all later ones until it gets the slot `from`. This acknowledges nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The ballot of that Accept.
    pub ballot: Ballot,
    /// The first slot to send again.
    pub from: Slot,
}

/// Sent by every replica to every other one on the control lane. It never waits for data or for the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// The ballot that this replica leads or follows.
    pub ballot: Ballot,
    /// The current role of this replica.
    pub role: HeartbeatRole,
    /// The slot that readmitted this replica under its current incarnation, or zero for a founding member. It
    /// identifies the incarnation of the disk, so that an earlier one restored from a backup does not count.
    pub member_since: Slot,
    /// The replicas heard from within an election timeout, including this one.
    pub heard_from: ReplicaSet,
    /// From a leader: every slot up to this one is chosen. From a follower: every slot up to this one is chosen and
    /// held by it.
    pub commit_index: Slot,
    /// Every slot up to this one was received at `ballot`, or is chosen and held here, whether durable or not.
    pub received: Slot,
    /// Every slot up to this one is chosen and durable here.
    pub stored: Slot,
    /// Memory used by records waiting for this replica's disk, in bytes.
    pub unsynced_bytes: u32,
    /// This replica's WAL no longer contains slots below this one.
    pub trim_floor: Slot,
}

/// The role that a replica reports in its heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatRole {
    /// Leads `ballot` and hears a quorum.
    Leader,
    /// Has heard the leader of `ballot` within an election timeout.
    Follower,
    /// Asks for promises for `ballot`, or has a quorum of them but is not established yet. The others give it time.
    Candidate,
    /// Has a quorum of promises for `ballot`, and waits until no earlier leader can have a lease. Until then it only answers queries.
    Elected,
    /// Knows of no live leader.
    Leaderless,
    /// Has the empty disk of a founding member, and no vote until enough peers have said that they do not know it.
    Newcomer,
    /// Has lost its disk and its vote, and asks the leader to readmit it.
    Readmitting {
        /// The incarnation of the new disk.
        incarnation: Incarnation,
    },
}

/// Requests chosen values, for a replica that is catching up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// The first slot requested.
    pub from: Slot,
    /// The last slot requested.
    pub through: Slot,
}

/// The answer to a Fetch: chosen values of consecutive slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chosen {
    /// The slot of the first value.
    pub from: Slot,
    /// One value per slot.
    pub values: Vec<Value>,
}

/// A complete snapshot on disk, identified by slot, length and checksum together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// The snapshot covers every slot up to this one.
    pub slot: Slot,
    /// Its length in bytes.
    pub bytes: u64,
    /// The checksum of all its bytes, as computed by the engine.
    pub checksum: u64,
}

/// Maximum size of one part of a snapshot sent to a peer.
pub const SNAPSHOT_PART_BYTES_MAX: usize = 1 << 20;

/// Requests part of a snapshot, for a replica that is below the trim floor. Every byte before the lowest offset
/// requested has arrived. A request at the end of the snapshot means that everything has arrived and that the slots
/// after it are still needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchSnapshot {
    /// The snapshot to continue with. `None` requests the newest one, which the answer then identifies.
    pub snapshot: Option<SnapshotInfo>,
    /// Where the part begins.
    pub offset: u64,
    /// The length of the part. Only the last part may be shorter.
    pub bytes: u32,
}

/// Part of a snapshot. If the sender no longer has the requested snapshot, this is the beginning of a newer one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotPart {
    /// The snapshot that it belongs to.
    pub snapshot: SnapshotInfo,
    /// Where the part begins.
    pub offset: u64,
    /// The bytes of the part.
    pub bytes: Bytes,
}

/// A hash of the sender's state after `slot`. The receiver compares it with its own; see [`crate::divergence`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateHash {
    /// The last slot applied.
    pub slot: Slot,
    /// The hash of the state machine.
    pub machine: u64,
    /// The hash of the session table.
    pub sessions: u64,
}

/// The answer to a heartbeat with [`HeartbeatRole::Newcomer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Known {
    /// Whether the sender knows that the newcomer had a vote before. In that case its disk is not new but has lost its
    /// contents.
    pub took_part: bool,
    /// Every slot up to this one is chosen and held by the sender.
    pub commit_index: Slot,
}

/// One of the questions with which a leader makes sure that it still leads; see [`crate::paxos::confirmations`]. Later
/// ones compare as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Confirmation {
    /// The ballot of the leader.
    pub ballot: Ballot,
    /// Counts the questions of this leader, from 1.
    pub number: u64,
}

/// The answer to a [`Confirmation`] by an acceptor that has promised no ballot above that of the leader. It also answers
/// every earlier question of the same leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirmed {
    /// What was asked.
    pub confirmation: Confirmation,
    /// See [`Heartbeat::member_since`].
    pub member_since: Slot,
}

/// Asked once for all queries that a replica took in together; see [`crate::paxos::read_index`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadQuestion {
    /// [`crate::config::Config::life`] of the replica that asks.
    pub life: u64,
    /// Counts the questions of this life, from 1.
    pub number: u64,
}

/// The answer of a leader that was confirmed after the question came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadIndex {
    /// What was asked.
    pub question: ReadQuestion,
    /// The ballot of the leader.
    pub ballot: Ballot,
    /// Every slot up to this one is chosen. No client had been told anything of a later one when the question came.
    pub commit_index: Slot,
}

/// The leader of `ballot` has handed over: it proposes nothing more for now, and the recipient holds everything that it ever
/// proposed. The recipient is to stand for election at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TakeOver {
    /// The ballot of the leader.
    pub ballot: Ballot,
    /// Every slot up to this one is chosen.
    pub commit_index: Slot,
    /// The leader no longer has a lease from its questions up to this one, and never will again.
    pub lease_void_through: u64,
}

/// A record of a replica's WAL. The WAL stores records without interpreting them, except for their slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Promised `ballot`: nothing below it is accepted from here on.
    Promised {
        /// The promised ballot.
        ballot: Ballot,
    },
    /// Accepted `value` at `ballot`. The `commit_index` is this replica's own: every slot up to it is chosen, and the
    /// newest record of each such slot in this WAL holds the chosen value. This allows a replica to replay its WAL
    /// without help.
    Accepted(Accept),
    /// Learned that `value` is chosen for `slot`, whatever the ballot.
    Chosen {
        /// The slot.
        slot: Slot,
        /// The chosen value.
        value: Value,
    },
    /// The leader of `ballot` reported that exactly the slots up to `chosen` are chosen, and this replica held them all:
    /// whatever earlier records of later slots were lost, nothing in them counts any more. Promises `ballot`, too.
    Settled {
        /// The ballot of that leader.
        ballot: Ballot,
        /// The last chosen slot.
        chosen: Slot,
    },
    /// Slots below `floor` are no longer needed from this WAL, because a durable snapshot covers them. Earlier records
    /// of these slots prove nothing any more, since the snapshot may come from a peer.
    Trimmed {
        /// The first slot still needed.
        floor: Slot,
    },
}
