//! What a session makes of each answer of a replica.

use crate::client::event::{Event, SessionError};
use crate::client::runs::skip_items;
use crate::ids::{CommandNumber, ReplicaId, SessionId, Time};
use crate::wire::client::{Reason, Refused, Replies};

use super::{Phase, Session};

/// The longest delay that a busy replica can impose.
pub const BUSY_NS_MAX: u64 = 4_000_000_000;

impl Session {
    pub(super) fn on_opened(&mut self, now: Time, from: ReplicaId, token: u64, session: SessionId) {
        let opening = matches!(self.phase, Phase::Opening { .. });
        // A repeated Open may be answered twice. The second session is left to be evicted.
        if opening && token == self.config.token {
            self.phase = Phase::Open(session);
            self.resent_from = None;
            // The replica that opened the session already knows its client.
            self.attach_due = self.routing.target() != Some(from);
            self.progress(now);
            self.events.push_back(Event::Opened);
        }
    }

    pub(super) fn on_replies(&mut self, now: Time, from: ReplicaId, mut replies: Replies) {
        let acknowledged = self.runs.acknowledged();
        let end = replies.first.plus(replies.count);
        if self.id() != Some(replies.session) || end > self.sent_below {
            return;
        }
        self.note_attached(from);
        if end <= acknowledged {
            // The next replies wait behind such copies, and another request would only add to them.
            self.slow_until = now.plus(self.config.retry_after_ns);
            return self.wait_from(now);
        }
        if replies.first > acknowledged {
            // Earlier replies were lost with another connection, but the replicas still have them.
            return self.resend(now, acknowledged);
        }
        let seen = (acknowledged.0 - replies.first.0) as u32;
        skip_items(&mut replies.replies, seen);
        replies.first = acknowledged;
        replies.count -= seen;
        self.acknowledge(now, end, u64::from(replies.count));
        self.events.push_back(Event::Replies(replies));
    }

    pub(super) fn on_gone(
        &mut self,
        now: Time,
        from: ReplicaId,
        session: SessionId,
        first: CommandNumber,
        end: CommandNumber,
    ) {
        let acknowledged = self.runs.acknowledged();
        if self.id() != Some(session) || end <= acknowledged || end > self.sent_below {
            return;
        }
        self.note_attached(from);
        if first > acknowledged {
            return self.resend(now, acknowledged);
        }
        let count = end.0 - acknowledged.0;
        self.acknowledge(now, end, count);
        self.events.push_back(Event::Gone {
            first: acknowledged,
            // This cannot exceed the limit on outstanding commands, which has 32 bits.
            count: u32::try_from(count).unwrap_or(u32::MAX),
        });
    }

    /// Any replica that the session was ever attached to may reply, which says nothing about the target.
    fn note_attached(&mut self, to: ReplicaId) {
        self.attaching &= self.routing.target() != Some(to);
    }

    fn acknowledge(&mut self, now: Time, end: CommandNumber, count: u64) {
        self.runs.note_answer(now);
        let bytes_before = self.runs.bytes();
        self.runs.acknowledge(end);
        self.cursor = self.cursor.max(end);
        // Until then, refusals may come that the resend has made up for.
        self.resent_from.take_if(|from| *from < end);
        self.allowance
            .on_answered(count, bytes_before - self.runs.bytes());
        if self.probing || now.since(self.waiting_since) >= self.config.retry_after_ns {
            self.slow_until = now.plus(self.config.retry_after_ns);
        }
        self.progress(now);
    }

    fn progress(&mut self, now: Time) {
        self.wait_from(now);
        self.retry_factor = 1;
        self.probing = false;
    }

    /// The time for an answer begins. A replica owes none during a pause that it has asked for.
    pub(super) fn wait_from(&mut self, now: Time) {
        self.waiting_since = self.paused_until.map_or(now, |until| until.max(now));
    }

    pub(super) fn on_closed(&mut self, session: SessionId) {
        if matches!(self.phase, Phase::Closing { session: own, .. } if own == session) {
            self.phase = Phase::Over;
            self.runs.clear();
            self.cursor = self.runs.next();
            self.events.push_back(Event::Closed);
        }
    }

    pub(super) fn on_refused(&mut self, now: Time, from: ReplicaId, refused: &Refused) {
        // Only refusals by the target matter. Anything refused by another replica has been resent since.
        let ours = match self.phase {
            Phase::Opening { .. } => refused.session == SessionId::NONE,
            Phase::Open(session) | Phase::Closing { session, .. } => refused.session == session,
            Phase::Over => false,
        };
        if !ours || self.routing.target() != Some(from) {
            return;
        }
        // Number 0 means that an Attach was refused, or that a late one has given the session to another connection.
        let is_about_attach = self.id().is_some() && refused.expected == CommandNumber(0);
        match refused.reason {
            Reason::Busy { retry_after_us } => {
                self.counters.busy += 1;
                let pause = (u64::from(retry_after_us) * 1_000).min(BUSY_NS_MAX);
                self.paused_until = Some(now.plus(pause));
                self.probing = false;
                self.attach_due |= is_about_attach;
                // A refusal as busy shows that the replica is alive.
                self.wait_from(now);
                self.rewind(refused.expected);
                // An Open is refused for want of sessions, which says nothing about the room for commands.
                if self.id().is_some() {
                    self.allowance
                        .on_busy(self.on_the_way(), self.outstanding());
                }
                // Requests sent after the refused one will be refused because of the gap. That has been dealt with
                // already.
                self.resent_from = Some(self.cursor);
                self.say_again();
            }
            // This concerns queries.
            Reason::NotCurrent => {}
            Reason::NotAttached if self.attaching && !is_about_attach => {}
            Reason::NotAttached => {
                self.restart(now);
                self.attaching = true;
            }
            Reason::Gap => self.resend(now, refused.expected),
            Reason::NotLeader => self.on_not_leader(now, from),
            Reason::UnknownSession if matches!(self.phase, Phase::Closing { .. }) => {
                self.on_closed(refused.session);
            }
            Reason::UnknownSession => self.fail(SessionError::Unknown(refused.session)),
            Reason::OverLimit { limit } => self.fail(SessionError::OverLimit {
                number: refused.expected.max(self.uncertain_below),
                limit,
            }),
        }
    }
}
