//! What one connection may keep in a socket that has been full. See docs/decisions/81-shared-sockets.md.
//!
//! A datagram takes room in the socket until it has left the machine. So a connection with a slow way out, such as a class of `tc` or a second
//! interface, would fill it, and all others would get only that rate. The kernel does not tell whose datagrams wait, but round trips do, as in
//! TCP Vegas (Brakmo, Peterson, JSAC 1995).

use synod_engine::ids::Time;

/// A connection may fill this part of the socket.
const SOCKET_PART: u64 = 4;
/// For so long after the socket was full. What waits may be in a router instead, where a connection that holds back loses to others.
const LASTS_NS: u64 = 2_000_000_000;
/// A round trip may exceed the shortest by this time or this part without any queue, because both sides have other work.
const SLACK_NS: u64 = 2_000_000;
const SLACK_PART: u64 = 8;
/// A round has to span several acknowledgements.
const ROUND_NS_MIN: u64 = 10_000_000;

#[derive(Clone)]
pub struct SocketShare {
    bytes: u64,
    until: Time,
    window: u64,
    round: Round,
}

/// What was acknowledged since the window was last set.
#[derive(Clone)]
struct Round {
    began: Time,
    bytes: u64,
    /// Whether every acknowledgement has shown one.
    has_queue: bool,
}

impl SocketShare {
    /// `None` if a connection with so much `in_flight` can't have exceeded its share.
    pub fn new(now: Time, socket_bytes: u64, in_flight: u64) -> Option<SocketShare> {
        let bytes = socket_bytes / SOCKET_PART;
        (in_flight > bytes).then_some(SocketShare {
            bytes,
            until: now.plus(LASTS_NS),
            window: u64::MAX,
            round: Round::new(now),
        })
    }

    /// The socket has been full again.
    pub fn renew(&mut self, now: Time) {
        self.until = now.plus(LASTS_NS);
    }

    pub fn is_over(&self, now: Time) -> bool {
        now >= self.until
    }

    /// How much may be in flight, now that so much was `acked` after `latency_ns`, and so much remains `in_flight`.
    pub fn window(
        &mut self,
        now: Time,
        (acked, in_flight): (u64, u64),
        (latency_ns, shortest_ns): (u64, u64),
    ) -> u64 {
        self.round.bytes += acked;
        let empty_ns = shortest_ns + SLACK_NS.max(shortest_ns / SLACK_PART);
        // The last acknowledgement before a pause is delayed, and so is the first one after a stall.
        self.round.has_queue &= latency_ns > empty_ns && in_flight > self.bytes / 2;
        let elapsed_ns = now.since(self.round.began);
        if elapsed_ns >= empty_ns.max(ROUND_NS_MIN) {
            let round = std::mem::replace(&mut self.round, Round::new(now));
            let needed = self.bytes + round.bytes.saturating_mul(empty_ns) / elapsed_ns;
            self.window = match round.has_queue {
                true => needed,
                // The rate may be that of a light load.
                false => needed.max(self.window),
            };
        }
        self.window
    }
}

impl Round {
    fn new(began: Time) -> Round {
        Round {
            began,
            bytes: 0,
            has_queue: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    #[test]
    fn a_late_acknowledgement_shows_a_queue_only_if_much_remains_in_flight() {
        let windows = [0, 900_000].map(|in_flight| {
            let mut share = SocketShare::new(Time(0), 400_000, 1_000_000).expect("it has more");
            share.window(Time(90 * MS), (100_000, in_flight), (90 * MS, 40 * MS))
        });
        assert_eq!(windows, [u64::MAX, 150_000]);
    }
}
