//! Frames go from the sessions into the queues of their connections. Sessions take turns when those are full.

use bytes::Bytes;
use synod_engine::ids::{ReplicaId, Time};
use synod_engine::wire::Frame;
use synod_engine::wire::client::ClientMessage;

use super::{Core, Member, QUEUE_BYTES_MAX};

/// How many of a client's frames have found room.
enum Queued {
    All,
    Some,
    None,
}

impl Core {
    /// Puts the clients that wait for room at the front of the list, in their order.
    pub(super) fn retry_blocked(&mut self) {
        if self.blocked.is_empty() {
            return;
        }
        let (blocked, pending) = (
            std::mem::take(&mut self.blocked),
            std::mem::take(&mut self.pending),
        );
        for &at in blocked.iter().chain(&pending) {
            if let Some(member) = &mut self.members[at] {
                (member.is_blocked, member.is_pending) = (false, false);
            }
        }
        for at in blocked.into_iter().chain(pending) {
            self.note(at);
        }
    }

    /// Delivers the events of the clients on the list, and sends their frames.
    pub(super) fn settle(&mut self, now: Time) {
        let mut pending = std::mem::take(&mut self.pending);
        let mut served = Vec::new();
        for at in pending.drain(..) {
            let Some(mut member) = self.members[at].take() else {
                continue;
            };
            member.is_pending = false;
            member.deliver();
            match self.transmit(now, &mut member) {
                Queued::All => {}
                _ if std::mem::replace(&mut member.is_blocked, true) => {}
                Queued::Some => served.push(at),
                Queued::None => self.blocked.push(at),
            }
            self.schedule(at, &mut member);
            self.members[at] = Some(member);
        }
        // Otherwise a client with a backlog would take all the room, time after time.
        self.blocked.append(&mut served);
        // Its memory is used again.
        self.pending = pending;
    }

    /// Queues the frames of a client.
    fn transmit(&mut self, now: Time, member: &mut Member) -> Queued {
        let mut queued = Queued::None;
        while let Some(to) = member.session.wants_to_send(now) {
            let (_, out) = self
                .replica(to)
                .up
                .as_ref()
                .expect("it sends to connected ones");
            // The driving task looks again when there is room.
            if out.bytes() > QUEUE_BYTES_MAX {
                return queued;
            }
            let (_, frame) = member.session.poll(now).expect("it wants to send");
            self.push(to, &frame);
            queued = Queued::Some;
        }
        Queued::All
    }

    /// Queues a frame, and returns whether there was room for it.
    pub(super) fn push(&mut self, to: ReplicaId, frame: &Frame) -> bool {
        let Some((_, out)) = &mut self.replica(to).up else {
            return false;
        };
        // Whoever asks what this replica does not know gets no answer, and waits for the reply.
        let has_room = frame.kind() > out.kind_max || out.push(&frame.head, &frame.body);
        self.unsent.insert(to);
        has_room
    }

    /// The same for a message that belongs to no session.
    pub fn say(&mut self, to: ReplicaId, message: &ClientMessage) -> bool {
        let (head, body) = (message.encode(), Bytes::new());
        self.push(to, &Frame { head, body })
    }
}
