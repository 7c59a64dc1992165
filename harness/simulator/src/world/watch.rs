//! What leaves a replica is checked, and written to the trace if somebody listens.

use bytes::Bytes;

use synod_engine::ids::{Incarnation, ReplicaId};
use synod_engine::message::{Message, Promise};
use synod_engine::seams::Arrival;
use synod_engine::wire::client::ServerMessage;
use synod_engine::wire::peer;

use crate::milestones::Milestone;
use crate::seams::Seams;
use crate::trace;

use super::World;

impl<S: Seams> World<S> {
    pub(super) fn check_frame(&mut self, from: ReplicaId, frame: &Bytes) {
        let message = peer::decode(frame.clone()).expect("replicas send well-formed frames");
        let member = &mut self.members[usize::from(from.0) - 1];
        let checked = member
            .shadow
            .check_sent(&message, member.life, &self.agreement);
        let forgotten = std::mem::take(&mut member.shadow.forgotten);
        self.noted.add(Milestone::ForgottenForGood, forgotten);
        self.violate(checked);
        if let Message::Promise(promise) = &message {
            self.note_promise(promise);
        }
    }

    fn note_promise(&mut self, promise: &Promise) {
        for (slot, ballot) in promise.ballots() {
            self.noted.note(Milestone::ValueRecovered);
            if self.agreement.has_rivals(slot) {
                self.noted.note(Milestone::RivalValues);
            }
            if ballot <= self.member(ballot.replica).former_promise {
                self.noted.note(Milestone::FormerBallotRecovered);
            }
        }
    }

    /// Looks for promises that a replica gave before its disk was replaced.
    pub(super) fn note_former_life(&mut self, arrival: &Arrival) {
        let Arrival::Peer { from, frame } = arrival else {
            return;
        };
        let present = self.member(*from).incarnation;
        if present == Incarnation::FOUNDING {
            return;
        }
        if let Ok(Message::Promise(promise)) = peer::decode(frame.clone())
            && promise.incarnation != present
        {
            self.noted.note(Milestone::FormerLifeHeard);
        }
    }

    pub(super) fn trace_frame(&mut self, from: ReplicaId, to: ReplicaId, frame: &Bytes) {
        if self.trace.listens() {
            let message = peer::decode(frame.clone()).expect("replicas send well-formed frames");
            let text = trace::message(&message);
            let cut = if self.links.open(from, to) {
                ""
            } else {
                " (cut)"
            };
            self.trace_line(format_args!("{from} -> {to} {text}{cut}"));
        }
    }

    pub(super) fn trace_answer(&mut self, from: ReplicaId, client: usize, message: &ServerMessage) {
        if self.trace.listens() {
            let text = trace::answer(message);
            self.trace_line(format_args!("{from} -> client {client} {text}"));
        }
    }
}
