//! Seeds in which replicas talk through the production driver of QUIC, and links carry its datagrams.

use bytes::Bytes;

use synod_engine::ids::ReplicaId;
use synod_engine::seams::Arrival;

use crate::links::Dropped;
use crate::milestones::Milestone;
use crate::seams::Seams;
use crate::transports::Host;

use super::World;
use super::event::Event;

impl<S: Seams> World<S> {
    pub(super) fn start_transport(&mut self, replica: ReplicaId) {
        let member = self.member(replica);
        let (now, life) = (member.clock.at(self.now), member.life);
        let seed = self.plan.seed ^ u64::from(replica.0) << 48 ^ life << 32;
        if let Some(transports) = &mut self.transports {
            transports.start(replica, now, seed);
            self.noted.note(Milestone::LinkOfDatagrams);
            self.turn_transport(replica);
        }
    }

    /// Does what QUIC has to do at a replica, and carries what it sends.
    pub(super) fn turn_transport(&mut self, at: ReplicaId) {
        let member = self.member(at);
        let (now, life) = (member.clock.at(self.now), member.life);
        let Some(transports) = &mut self.transports else {
            return;
        };
        let (mut arrivals, mut sent) = (Vec::new(), Vec::new());
        let turned = transports.turn(at, now, &mut arrivals, &mut sent);
        for datagram in sent {
            self.carry(Host::Replica(at), datagram.to, datagram.bytes);
        }
        for arrival in arrivals {
            // The clients that come over datagrams want nothing but their connections.
            if matches!(
                arrival,
                Arrival::Peer { .. } | Arrival::PeerGone { .. } | Arrival::LinkReady { .. }
            ) {
                self.deliver(at, life, arrival);
            }
        }
        if let Some(plan) = self.plan.callers
            && turned.as_ref().is_some_and(|turned| turned.is_busy)
        {
            // While it begins a handshake, it does nothing else.
            let until = self.now + plan.handshake_ns;
            let member = self.member_mut(at);
            member.paused_until = member.paused_until.max(until);
        }
        let Some(due) = turned.and_then(|turned| turned.due) else {
            return;
        };
        let due = self.member(at).clock.when(due, self.now + 1);
        let due = due.max(self.reads_at(at));
        let transports = self.transports.as_mut();
        if transports.is_some_and(|transports| transports.wakes(at, due)) {
            self.schedule(due, Event::TransportDue { at, life });
        }
    }

    pub(super) fn transport_due(&mut self, at: ReplicaId, life: u64) {
        let now = self.now;
        let transports = self.transports.as_mut();
        if self.members[usize::from(at.0) - 1].life != life
            || !transports.is_some_and(|transports| transports.woken(at, now))
        {
            return;
        }
        match now >= self.reads_at(at) {
            true => self.turn_transport(at),
            false => self.wake_transport(at),
        }
    }

    /// When a replica reads its socket, which may be now. After a pause, the engine has its turn first: otherwise one handshake
    /// after the other would keep it from that.
    fn reads_at(&self, at: ReplicaId) -> u64 {
        let behind_turn = self.member(at).paused_until.saturating_add(1);
        self.now.max(behind_turn)
    }

    pub(super) fn carry(&mut self, from: Host, to: Host, bytes: Bytes) {
        let (Host::Replica(sender), Host::Replica(receiver)) = (from, to) else {
            let at = self.now + self.plan.client_delay_ns;
            return self.schedule(at, Event::Datagram { from, to, bytes });
        };
        self.refuse_if_ended(sender, receiver);
        let (path, length) = ((sender, receiver), bytes.len());
        // A probe for more than the path ever carried would have been lost anyway.
        let fitted = length <= self.plan.datagram_bytes.map_or(0, usize::from);
        match self.links.carry(self.now, path, length, &mut self.strikes) {
            Ok((first, copy)) => {
                for at in [first].into_iter().chain(copy) {
                    let bytes = bytes.clone();
                    self.schedule(at, Event::Datagram { from, to, bytes });
                }
            }
            Err(Dropped::QueueFull) => self.noted.note(Milestone::DatagramWithoutRoom),
            Err(Dropped::TooLarge) if fitted => self.noted.note(Milestone::DatagramTooLarge),
            Err(Dropped::TooLarge | Dropped::Cut | Dropped::ByChance) => {}
        }
    }

    /// What comes while a replica is busy or stands still lies in the socket.
    pub(super) fn datagram(&mut self, from: Host, to: Host, bytes: Bytes) {
        let Host::Replica(at) = to else {
            return self.callers_receive(from, &bytes);
        };
        if let Some(transports) = &mut self.transports {
            transports.receive(at, from, bytes);
            self.wake_transport(at);
        }
    }

    /// A replica reads its socket as soon as it can.
    pub(super) fn wake_transport(&mut self, at: ReplicaId) {
        let (due, life) = (self.reads_at(at), self.member(at).life);
        let transports = self.transports.as_mut();
        if transports.is_some_and(|transports| transports.wakes(at, due)) {
            self.schedule(due, Event::TransportDue { at, life });
        }
    }
}
