//! What a replica sent in a turn: checked, then handed to the links and to the clients.

use bytes::Bytes;

use synod_engine::ids::ReplicaId;
use synod_engine::seams::Arrival;
use synod_engine::wire::Lane;

use crate::seams::Seams;

use super::event::{Entry, Event};
use super::{INBOX_FRAMES_MAX, World};

impl<S: Seams> World<S> {
    /// Picks up what a replica sent: checks it, and hands it to links and clients.
    pub(super) fn post(&mut self, from: ReplicaId) {
        let mut sent = std::mem::take(&mut self.sent);
        self.member_mut(from).take_sent(&mut sent);
        if !sent.is_empty() {
            let mut last_checked: *const u8 = std::ptr::null();
            for (to, lane, frame) in sent.frames.drain(..) {
                if frame.as_ptr() != last_checked {
                    self.check_frame(from, &frame);
                    last_checked = frame.as_ptr();
                }
                self.trace_frame(from, to, &frame);
                self.transmit(from, to, lane, frame);
            }
            self.turn_transport(from);
            self.told_status.clear();
            for (client, frame) in sent.replies.drain(..) {
                self.reply(from, client, frame);
            }
            for client in sent.expelled.drain(..) {
                self.expel(from, client);
            }
            if let Some(frame) = sent.announced.take() {
                self.announce(from, frame);
            }
        }
        self.sent = sent;
    }

    /// The port of a process that has ended refuses what arrives there, and the sender learns of that.
    pub(super) fn refuse_if_ended(&mut self, from: ReplicaId, to: ReplicaId) {
        let is_refused = self.plan.reports_dead && !self.alive(to);
        if is_refused && self.links.open(from, to) && self.links.open(to, from) {
            let round_trip_ns = 2 * self.plan.links.delay_min_ns;
            self.report_gone(from, to, self.now + round_trip_ns);
        }
    }

    /// Tells a replica, truthfully or not, that the process of `peer` has ended.
    pub fn report_gone(&mut self, told: ReplicaId, peer: ReplicaId, at: u64) {
        let life = self.member(told).life;
        let event = Event::Refusal {
            at: told,
            life,
            peer,
        };
        self.schedule(at, event);
    }

    /// Where links carry datagrams, the driver decides whether the engine hears of it.
    pub(super) fn refusal(&mut self, at: ReplicaId, life: u64, peer: ReplicaId) {
        let is_current = self.member(at).life == life;
        match &mut self.transports {
            Some(transports) if is_current => {
                transports.refuse(at, peer);
                self.wake_transport(at);
            }
            _ => self.deliver(at, life, Arrival::PeerGone { peer }),
        }
    }

    pub(super) fn deliver(&mut self, to: ReplicaId, life: u64, arrival: Arrival) {
        if self.member(to).life != life || !self.alive(to) {
            return;
        }
        self.note_former_life(&arrival);
        let member = self.member_mut(to);
        if member.inbox.len() < INBOX_FRAMES_MAX {
            member.inbox.push(arrival);
        }
        self.turn_soon(to);
    }

    fn transmit(&mut self, from: ReplicaId, to: ReplicaId, lane: Lane, frame: Bytes) {
        let (life, local) = (self.member(to).life, self.member(from).clock.at(self.now));
        if let Some(transports) = &mut self.transports {
            return transports.send(from, local, (to, lane), frame);
        }
        self.refuse_if_ended(from, to);
        let World {
            links,
            strikes,
            events,
            sequence,
            now,
            ..
        } = self;
        links.transmit(*now, (from, to, lane), frame, strikes, |at, frame| {
            *sequence += 1;
            let arrival = Arrival::Peer { from, frame };
            let event = Event::Deliver { to, life, arrival };
            events.push(Entry {
                at,
                sequence: *sequence,
                event,
            });
        });
    }
}
