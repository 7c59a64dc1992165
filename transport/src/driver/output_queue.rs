//! The order in which connections send, which matters when the interface can't carry all that they have. See
//! docs/decisions/73-full-interfaces.md.
//!
//! In one line with a thousand clients that read, a heartbeat or a handshake would wait for a train of each. With strict priorities, values
//! would hold up all replies. So there are three lines, which take turns by bytes.

use std::collections::VecDeque;

/// The turn of a line ends after so many bytes, so one long train counts as much as hundreds of short replies.
const TURN_BYTES: usize = 48 << 10;
/// A connection is heavy if it has lately sent more than this at once. A handshake does not.
const LIGHT_BYTES_MAX: u16 = 8 << 10;
/// Each transmission makes this part of the past forgotten, so a heavy connection stays so after a few acknowledgements.
const FADING: u16 = 8;
const LINES: usize = 3;

/// The numbers of connections that may have something to send.
#[derive(Default)]
pub struct OutputQueue {
    lines: [VecDeque<usize>; LINES],
    /// The line whose turn it is. It is only empty if all are.
    current: usize,
    turn_bytes: usize,
}

/// What decides the line of a connection.
#[derive(Clone, Copy, Default)]
pub struct Sender {
    pub is_peer: bool,
    /// The most that it has lately sent at once.
    recent_bytes: u16,
}

impl Sender {
    /// There is one for peers, one for light connections and one for heavy ones.
    fn line(self) -> usize {
        match (self.is_peer, self.recent_bytes) {
            (true, _) => 0,
            (false, ..=LIGHT_BYTES_MAX) => 1,
            (false, _) => 2,
        }
    }
}

impl OutputQueue {
    pub fn push(&mut self, at: usize, sender: Sender) {
        if self.first().is_none() {
            self.current = sender.line();
        }
        self.lines[sender.line()].push_back(at);
    }

    /// The connection that sends next.
    pub fn first(&self) -> Option<usize> {
        self.lines[self.current].front().copied()
    }

    /// The first connection has sent `bytes`. If it `gives_way`, it goes to the end of its line.
    pub fn note_sent(&mut self, sender: &mut Sender, bytes: usize, gives_way: bool) {
        let faded = sender.recent_bytes - sender.recent_bytes / FADING;
        sender.recent_bytes = faded.max(bytes.try_into().unwrap_or(u16::MAX));
        if gives_way {
            let first = self.lines[self.current].pop_front();
            self.lines[sender.line()].extend(first);
        }
        self.turn_bytes += bytes;
        self.end_turn_if_due();
    }

    /// Removes the first connection.
    pub fn pop(&mut self) -> Option<usize> {
        let first = self.lines[self.current].pop_front();
        self.end_turn_if_due();
        first
    }

    fn end_turn_if_due(&mut self) {
        if self.turn_bytes >= TURN_BYTES || self.first().is_none() {
            let mut following = (1..LINES).map(|step| (self.current + step) % LINES);
            let next = following.find(|line| !self.lines[*line].is_empty());
            (self.current, self.turn_bytes) = (next.unwrap_or(self.current), 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRAIN_BYTES: usize = 64_000;

    /// Numbers below 10 are peers.
    struct Crowd {
        queue: OutputQueue,
        senders: [Sender; 1_000],
    }

    impl Crowd {
        /// The clients from 100 on have sent a train each, and have more.
        fn new() -> Crowd {
            let mut crowd = Crowd {
                queue: OutputQueue::default(),
                senders: [Sender::default(); 1_000],
            };
            for at in 100..1_000 {
                crowd.senders[at].recent_bytes = TRAIN_BYTES as u16;
                crowd.push(at);
            }
            crowd
        }

        fn push(&mut self, at: usize) {
            self.senders[at].is_peer = at < 10;
            self.queue.push(at, self.senders[at]);
        }

        fn send(&mut self, bytes: impl Fn(usize) -> usize) -> usize {
            let at = self.queue.first().expect("all have more");
            self.queue.note_sent(&mut self.senders[at], bytes(at), true);
            at
        }
    }

    #[test]
    fn the_lines_get_equal_bytes_however_long_they_are() {
        let mut crowd = Crowd::new();
        (10..100).chain([1, 2]).for_each(|at| crowd.push(at));
        let bytes = |at| match at {
            10..100 => TURN_BYTES / 6,
            _ => TRAIN_BYTES,
        };
        let order = std::array::from_fn(|_| crowd.send(bytes));
        assert_eq!(order, [100, 1, 10, 11, 12, 13, 14, 15, 101, 2, 16]);
    }

    #[test]
    fn a_new_connection_goes_ahead_of_heavy_ones_until_it_is_one() {
        let mut crowd = Crowd::new();
        crowd.push(10);
        let order = std::array::from_fn(|_| crowd.send(|_| TRAIN_BYTES));
        assert_eq!(order, [100, 10, 101, 102]);
        assert_eq!(std::iter::from_fn(|| crowd.queue.pop()).count(), 901);
    }

    #[test]
    fn a_heavy_connection_is_light_again_after_many_short_packets() {
        let (mut queue, mut sender) = (OutputQueue::default(), Sender::default());
        let light = sender.line();
        queue.push(10, sender);
        queue.note_sent(&mut sender, TRAIN_BYTES, true);
        let packets = (1..100).find(|_| {
            queue.note_sent(&mut sender, 40, false);
            sender.line() == light
        });
        assert_eq!(packets, Some(16));
    }
}
