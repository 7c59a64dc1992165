//! The acceptor: it makes promises, accepts values, and holds each reply until its record is durable.

use std::collections::VecDeque;

use crate::config::Config;
use crate::ids::{Ballot, Incarnation, Lsn, ReplicaId, Slot, Time};
use crate::message::{Accept, Accepted, Granted, Message, Missing, Promise};
use crate::paxos::slots::Slots;
use crate::wire::slow_transfer_ns;

/// From this length on, a promise may take longer than a candidate waits before it asks again.
const LONG_PROMISE_BYTES: usize = 64 << 10;

#[derive(Clone, Debug)]
pub struct Acceptor {
    replica: ReplicaId,
    incarnation: Incarnation,
    /// Nothing below this ballot is promised or accepted any more.
    promised: Ballot,
    /// The highest ballot at which something was accepted. `received` and `acknowledged` refer to it.
    accepting: Ballot,
    /// Every slot up to this one was accepted at `accepting`, or is chosen and held here.
    received: Slot,
    /// The durable part of `received`.
    acknowledged: Slot,
    gap: Gap,
    /// The slot of the newest relayed value, if that came after a gap.
    relayed_ahead: Option<Slot>,
    /// Slots below this one were trimmed from the WAL. They were chosen.
    trim_floor: Slot,
    /// Replies waiting for the disk, in the order of their records.
    held: VecDeque<HeldReply>,
    /// Until when the last promise may be on its way. It may carry all open values, and a copy would delay whatever follows.
    promise_arrives_by: Time,
    pub counters: Counters,
}

/// Whether values of the ballot `accepting` were dropped since one was accepted, and whether their leader was told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Gap {
    None,
    Unreported,
    Reported,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    pub accepts_duplicate: u64,
    pub accepts_out_of_order: u64,
    pub accepts_too_far_ahead: u64,
    /// Values dropped because too much was already waiting for the disk.
    pub accepts_without_room: u64,
    pub rejects: u64,
    /// Prepares and Accepts left unanswered because this replica has lost what it would have to report.
    pub votes_withheld: u64,
    /// Replies that were never sent because a higher ballot had been promised by the time they were durable.
    pub replies_fenced: u64,
}

#[derive(Clone, Debug)]
struct HeldReply {
    after: Lsn,
    ballot: Ballot,
    reply: ReplyKind,
}

#[derive(Clone, Debug)]
enum ReplyKind {
    Promise { to: ReplicaId },
    Accepted { through: Slot },
}

/// The verdict on a Prepare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrepareVerdict {
    /// A new promise: the caller appends `Record::Promised` and then holds the reply.
    Promise,
    /// Promised before: the reply is repeated once the promise is durable.
    Repeat,
    Reject,
}

/// The verdict on an Accept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcceptVerdict {
    /// The caller appends `Record::Accepted` and then holds the reply.
    Accept,
    /// Accepted before at this ballot: the durable part is acknowledged again.
    Duplicate,
    /// An earlier slot is missing: dropped. The proposer resends from there.
    OutOfOrder,
    /// Further above the commit index than any window allows: dropped.
    TooFarAhead,
    /// Too much is waiting for the disk: dropped, so that a hanging disk cannot fill the memory.
    NoRoom,
    Reject,
}

/// How far above the commit index an acceptor accepts values, and whether its disk has room for more.
#[derive(Clone, Copy, Debug)]
pub struct AheadLimit {
    pub slots: u64,
    pub bytes: usize,
    pub disk_has_room: bool,
}

impl AheadLimit {
    /// For this replica's own proposals, which are limited by the leader's window.
    pub const NONE: AheadLimit = AheadLimit {
        slots: u64::MAX,
        bytes: usize::MAX,
        disk_has_room: true,
    };

    pub fn of(config: &Config, disk_has_room: bool) -> AheadLimit {
        AheadLimit {
            slots: config.accept_ahead_slots_max(),
            bytes: config.accept_ahead_bytes_max(),
            disk_has_room,
        }
    }
}

impl Acceptor {
    pub fn new(replica: ReplicaId) -> Acceptor {
        Acceptor {
            replica,
            incarnation: Incarnation::FOUNDING,
            promised: Ballot::ZERO,
            accepting: Ballot::ZERO,
            received: Slot::ZERO,
            acknowledged: Slot::ZERO,
            gap: Gap::None,
            relayed_ahead: None,
            trim_floor: Slot(1),
            held: VecDeque::new(),
            promise_arrives_by: Time(0),
            counters: Counters::default(),
        }
    }

    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    pub fn promised(&self) -> Ballot {
        self.promised
    }

    pub fn trim_floor(&self) -> Slot {
        self.trim_floor
    }

    /// The slot that an acknowledgement at `ballot` would reach if everything were durable.
    pub fn received(&self, ballot: Ballot, commit_index: Slot) -> Slot {
        if ballot == self.accepting {
            self.received.max(commit_index)
        } else {
            commit_index
        }
    }

    pub fn prepare(&mut self, ballot: Ballot) -> PrepareVerdict {
        if ballot < self.promised {
            self.counters.rejects += 1;
            return PrepareVerdict::Reject;
        }
        if ballot == self.promised {
            return PrepareVerdict::Repeat;
        }
        self.promised = ballot;
        PrepareVerdict::Promise
    }

    pub fn hold_promise(&mut self, to: ReplicaId, after: Lsn) {
        let ballot = self.promised;
        let reply = ReplyKind::Promise { to };
        self.held.push_back(HeldReply {
            after,
            ballot,
            reply,
        });
    }

    /// Acknowledgements of slots that are already chosen wait for the record `after`.
    pub fn accept(
        &mut self,
        accept: &Accept,
        slots: &Slots,
        after: Lsn,
        ahead: AheadLimit,
    ) -> AcceptVerdict {
        if accept.ballot < self.promised {
            self.counters.rejects += 1;
            return AcceptVerdict::Reject;
        }
        // Accepting at a ballot implies promising it. The record of the value carries the ballot to disk.
        self.promised = accept.ballot;
        self.begin(accept.ballot, slots.commit_index(), after);
        if accept.slot <= self.received {
            self.counters.accepts_duplicate += 1;
            return AcceptVerdict::Duplicate;
        }
        if accept.slot > self.received.next() {
            self.counters.accepts_out_of_order += 1;
            self.note_gap();
            return AcceptVerdict::OutOfOrder;
        }
        if !ahead.disk_has_room {
            self.counters.accepts_without_room += 1;
            // This may have been the answer to a report.
            self.gap = Gap::Unreported;
            return AcceptVerdict::NoRoom;
        }
        // The exact count is only needed near the limit: values above this slot that former leaders left behind are
        // about to be replaced and do not count.
        let mut bytes = slots.open_bytes() + accept.value.len();
        if bytes > ahead.bytes {
            bytes = slots.open_bytes_below(accept.slot) + accept.value.len();
        }
        // One value always fits, since it may stem from a time when the limits were higher.
        let open = accept.slot.0 - slots.commit_index().0;
        if open > ahead.slots || open > 1 && bytes > ahead.bytes {
            self.counters.accepts_too_far_ahead += 1;
            self.note_gap();
            return AcceptVerdict::TooFarAhead;
        }
        self.received = accept.slot;
        self.gap = Gap::None;
        AcceptVerdict::Accept
    }

    /// Whether a relayed value should be passed to [`Acceptor::accept`]. Of those in a row after a gap, only the first is. The others arrive between
    /// the values with which the leader fills that gap, so each would look like a new one.
    pub fn takes_relayed(&mut self, accept: &Accept, commit_index: Slot) -> bool {
        let is_ahead = accept.slot > self.received(accept.ballot, commit_index).next();
        let last = std::mem::replace(&mut self.relayed_ahead, is_ahead.then_some(accept.slot));
        let is_known = is_ahead && last.is_some_and(|last| last.next() == accept.slot);
        self.counters.accepts_out_of_order += u64::from(is_known);
        !is_known
    }

    /// Everything that was under way behind a lost value is dropped too. A report for each would have all of them sent as many times.
    fn note_gap(&mut self) {
        if self.gap == Gap::None {
            self.gap = Gap::Unreported;
        }
    }

    /// What the leader has to send again, once for each gap.
    pub fn take_missing(&mut self, commit_index: Slot) -> Option<Missing> {
        if self.gap != Gap::Unreported {
            return None;
        }
        self.gap = Gap::Reported;
        let ballot = self.accepting;
        let from = self.received(ballot, commit_index).next();
        Some(Missing { ballot, from })
    }

    /// Starts to count for a higher ballot. Values accepted earlier only count if they are known to be chosen.
    fn begin(&mut self, ballot: Ballot, commit_index: Slot, after: Lsn) {
        if self.accepting < ballot {
            self.accepting = ballot;
            self.received = commit_index;
            self.acknowledged = Slot::ZERO;
            self.gap = Gap::None;
            self.hold_accepted(commit_index, after);
        } else {
            self.received = self.received.max(commit_index);
        }
    }

    pub fn hold_accepted(&mut self, through: Slot, after: Lsn) {
        let ballot = self.accepting;
        let reply = ReplyKind::Accepted { through };
        self.held.push_back(HeldReply {
            after,
            ballot,
            reply,
        });
    }

    /// The replies that may be sent now that everything up to `durable` is on disk. Acknowledgements are cumulative,
    /// so several become one. Fencing happens here, at release: if a higher ballot has been promised since, the reply
    /// is never sent.
    pub fn release(
        &mut self,
        durable: Lsn,
        slots: &Slots,
    ) -> impl Iterator<Item = (ReplicaId, Message)> + use<> {
        let mut promises = Vec::new();
        let mut acknowledges = false;
        while self.held.front().is_some_and(|held| held.after <= durable) {
            let held = self.held.pop_front().expect("the front was just seen");
            if held.ballot != self.promised {
                self.counters.replies_fenced += 1;
                continue;
            }
            match held.reply {
                ReplyKind::Promise { to } => {
                    promises.push((to, Message::Promise(self.promise(slots))));
                }
                ReplyKind::Accepted { through } => {
                    self.acknowledged = self.acknowledged.max(through);
                    acknowledges = true;
                }
            }
        }
        let acknowledgement = acknowledges.then(|| self.acknowledgement(slots));
        promises.into_iter().chain(acknowledgement.flatten())
    }

    /// The promise, with everything accepted so far. It is built when it is sent, so that it cannot lack anything
    /// accepted between its record and its release.
    fn promise(&self, slots: &Slots) -> Promise {
        Promise {
            ballot: self.promised,
            incarnation: self.incarnation,
            commit_index: slots.commit_index(),
            trim_floor: self.trim_floor,
            omitted: None,
            accepted: slots.open(),
            // Whoever sends it knows the time.
            granted: Granted::default(),
        }
    }

    /// The cumulative acknowledgement for the current ballot, unless a higher one has been promised since.
    pub fn acknowledgement(&self, slots: &Slots) -> Option<(ReplicaId, Message)> {
        let nobody_asked = self.accepting == Ballot::ZERO || self.acknowledged == Slot::ZERO;
        if nobody_asked || self.accepting != self.promised {
            return None;
        }
        let accepted = Accepted {
            ballot: self.accepting,
            through: self.acknowledged,
            member_since: self.member_since(slots),
        };
        Some((self.accepting.replica, Message::Accepted(accepted)))
    }

    /// The slot since which this replica takes part with its current disk.
    pub fn member_since(&self, slots: &Slots) -> Slot {
        slots.members().since_as(self.replica, self.incarnation)
    }

    /// Every slot up to `through` is chosen and held, and the last record needed for that is `after`. They count as
    /// received.
    pub fn caught_up(&mut self, through: Slot, after: Lsn) {
        self.received = self.received.max(through);
        if self.accepting == self.promised {
            self.hold_accepted(through, after);
        }
    }

    /// Whether a reply to `ballot` is still waiting for the disk.
    pub fn holds_promise_to(&self, replica: ReplicaId) -> bool {
        self.held.iter().any(|held| {
            held.ballot == self.promised
                && matches!(held.reply, ReplyKind::Promise { to } if to == replica)
        })
    }

    /// A promise leaves. A short one may be repeated at any time.
    pub fn note_promise_sent(&mut self, now: Time, promise: &Promise) {
        let bytes = promise.accepted.iter().map(|it| it.value.len()).sum();
        let long = Some(bytes).filter(|bytes| *bytes >= LONG_PROMISE_BYTES);
        self.promise_arrives_by = now.plus(long.map_or(0, slow_transfer_ns));
    }

    /// What was sent to this replica may be lost.
    pub fn note_loss(&mut self, to: ReplicaId) {
        if to == self.promised.replica {
            self.promise_arrives_by = Time(0);
        }
    }

    /// Whether the last promise may not have arrived yet, even if nothing is lost.
    pub fn is_promise_under_way(&self, now: Time) -> bool {
        now < self.promise_arrives_by
    }

    pub fn set_incarnation(&mut self, incarnation: Incarnation) {
        self.incarnation = incarnation;
    }

    pub fn raise_promise(&mut self, ballot: Ballot) {
        self.promised = self.promised.max(ballot);
    }

    pub fn trim(&mut self, floor: Slot) {
        self.trim_floor = self.trim_floor.max(floor);
    }

    /// Trap 4: accepting at a ballot implies promising it.
    pub fn check(&self) {
        assert!(
            self.accepting <= self.promised,
            "accepted at {} above the promise {}",
            self.accepting,
            self.promised
        );
        assert!(
            self.acknowledged <= self.received,
            "acknowledged {} beyond what was received, {}",
            self.acknowledged,
            self.received
        );
    }
}
