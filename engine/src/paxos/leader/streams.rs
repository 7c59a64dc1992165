//! Where the stream of values to each peer begins, pauses and continues.

use super::Leader;
use super::peer::Stream;
use crate::config::Config;
use crate::ids::{ReplicaId, Slot, Time};
use crate::message::Heartbeat;
use crate::paxos::silence::Silence;
use crate::paxos::slots::Slots;

impl Leader {
    /// Starts to stream to a peer that holds every slot below `next`, either as chosen or received at this ballot.
    pub fn stream_from(&mut self, now: Time, peer: ReplicaId, next: Slot) {
        if let Some(peer) = self.peer_mut(peer) {
            peer.rewind(now, next);
        }
    }

    pub fn streams_to(&self, replica: ReplicaId) -> bool {
        let mut peers = self.peers.iter();
        peers.any(|peer| peer.replica == replica && peer.is_streaming())
    }

    /// What was sent to a peer may be lost. It gets nothing more until a heartbeat shows where to continue.
    pub fn pause_stream(&mut self, peer: ReplicaId) {
        if let Some(peer) = self.peer_mut(peer) {
            peer.stream = Stream::EndedAt(Slot::ZERO);
        }
    }

    /// The slot for which a peer waits in vain, because it is below `base` and has left memory. This is returned once, when all that was
    /// streamed has arrived.
    pub fn take_unstreamed(&mut self, peer: ReplicaId, base: Slot) -> Option<Slot> {
        let peer = self.peer_mut(peer)?;
        let awaited = peer.received.next();
        if !matches!(peer.stream, Stream::EndedAt(end) if (end..base).contains(&awaited)) {
            return None;
        }
        peer.stream = Stream::Paused;
        Some(awaited)
    }

    pub fn note_unsent(&mut self, peer: ReplicaId, bytes: usize) {
        if let Some(peer) = self.peer_mut(peer) {
            peer.note_unsent(bytes);
        }
    }

    /// Returns to a slot that a peer lacks, unless it has acknowledged it since or is about to get it anyway.
    pub fn on_missing(&mut self, now: Time, peer: ReplicaId, from: Slot) {
        if from > self.tally.through(peer)
            && let Some(peer) = self.peer_mut(peer)
            && from < peer.next
        {
            peer.rewind(now, from);
        }
    }

    /// Compares what a peer reports with what it was sent. Resumes a paused stream, or returns to slots that were lost
    /// on the way.
    pub fn on_heartbeat(
        &mut self,
        now: Time,
        from: ReplicaId,
        heartbeat: &Heartbeat,
        slots: &Slots,
        config: &Config,
    ) {
        if heartbeat.ballot > self.ballot {
            return;
        }
        // A peer that does not follow this ballot yet has only what is chosen.
        let received = if heartbeat.ballot == self.ballot {
            heartbeat.received
        } else {
            heartbeat.commit_index
        };
        let oldest = self.in_flight.front();
        let waited_ns = oldest.map_or(0, |open| now.since(open.proposed_at));
        let (next, own) = (self.next, (slots.commit_index(), waited_ns));
        let Some(peer) = self.peer_mut(from) else {
            return;
        };
        // The peer may have fetched chosen slots, which it never acknowledges at this ballot. Only durable slots free
        // its window, because the commit index moves in memory no matter how far behind the disk is.
        peer.acknowledged(now, heartbeat.stored);
        peer.obstacles.heard = heartbeat.heard_from;
        peer.disk_is_behind =
            heartbeat.unsynced_bytes as usize >= config.limits.unsynced_bytes_max / 2;
        if received != peer.received {
            peer.received = received;
            peer.silence = Silence::since(now);
            peer.patience.resends = 0;
        }
        // Chosen values that it has fetched leave memory now, although they may still wait for its disk. The stream would end at them.
        if peer.is_streaming() {
            peer.next = peer.next.max(received.min(slots.commit_index()).next());
        }
        if peer
            .lag
            .observe(now, heartbeat, own, peer.round_trip_ns, config)
        {
            if peer.is_streaming() {
                peer.stream = Stream::Paused;
            }
            return;
        }
        let reachable = received.next() >= slots.base() && received < next;
        if peer.disk_is_behind {
            // It would drop the resent values as well.
            return;
        }
        let awaited = slots.get(received.next());
        let value_bytes = awaited.map_or(0, |entry| entry.value.len());
        let patience_ns = peer.patience.duration_ns(value_bytes, config);
        // A new leader has measured no latency yet.
        let retransmit_ns = patience_ns.max(2 * peer.round_trip_ns);
        if !peer.is_streaming() {
            if reachable {
                peer.rewind(now, received.next());
            }
        } else if received.next() < peer.next && peer.silence.ns(now) >= retransmit_ns {
            if reachable {
                peer.patience.resends += 1;
                peer.rewind(now, received.next());
            } else {
                peer.stream = Stream::Paused;
            }
        }
    }

    /// The next slot to send to a lagging peer now, if any. Such slots are sent one at a time from memory.
    pub fn next_for(&mut self, config: &Config, slots: &Slots) -> Option<(ReplicaId, Slot)> {
        for peer in &mut self.peers {
            if !peer.is_streaming() || peer.next >= self.next || !peer.has_room(config) {
                continue;
            }
            if peer.is_withheld(self.thrift.as_ref()) {
                continue;
            }
            if peer.next < slots.base() {
                // The values have left memory while the peer was behind, so it has to fetch them.
                peer.stream = Stream::EndedAt(peer.next);
                continue;
            }
            return Some((peer.replica, peer.next));
        }
        None
    }

    /// Returns whether the peer was sent this slot before.
    pub fn sent(&mut self, now: Time, to: ReplicaId, slot: Slot, bytes: usize) -> bool {
        let Some(peer) = self.peer_mut(to) else {
            return false;
        };
        let is_repeated = slot < peer.sent_below;
        peer.sent(slot, bytes, now);
        is_repeated
    }
}
