//! How many commands a session may have under way.

/// Beyond this length, a command that is refused wastes more than a round trip does.
const LONG_COMMAND_BYTES: u64 = 16 << 10;
/// The capacity grows by one for every this many answered commands. If it grew faster, many commands would be refused as busy, and
/// would have to wait twice.
const ANSWERS_PER_GROWTH: u64 = 16;

/// A refusal shows how much a leader takes in. Silence does not, so it only holds back what is sent, and not what is submitted.
#[derive(Clone, Copy, Debug)]
pub struct Allowance {
    /// As many commands as the leader had accepted when it was last busy, plus some for each reply since.
    pub capacity: u64,
    /// How many may be sent: the capacity, or less after silence.
    pub sendable: u64,
    /// Up to this, the capacity doubles with each round trip.
    threshold: u64,
    /// Long commands that were answered and have not made the capacity grow yet.
    long_answers: u64,
}

impl Allowance {
    pub const UNLIMITED: Allowance = Allowance {
        capacity: u64::MAX,
        sendable: u64::MAX,
        threshold: 0,
        long_answers: 0,
    };

    /// The leader has `accepted` so many of the `outstanding` commands and refused the next one. To send more would only get them refused again.
    pub fn on_busy(&mut self, accepted: u64, outstanding: u64) {
        // After a pause, the session that comes last gets next to nothing, whatever its share is. So it soon tries half of what it had.
        // Under a lasting overload, sessions are at their capacity, and that hope fades with each refusal.
        let is_sudden = outstanding < self.capacity / 2;
        self.threshold = match is_sudden {
            true => outstanding / 2,
            false => self.threshold / 2,
        };
        self.capacity = accepted.max(1);
        (self.sendable, self.long_answers) = (self.capacity, 0);
    }

    /// Nothing has come back for the commands that were `sent`. If there were none, they are not the cause.
    pub fn on_silence(&mut self, sent: u64) {
        if sent > 0 {
            self.sendable = self.sendable.min(sent / 2).max(1);
        }
    }

    /// A reply has come for `count` commands, which had `bytes` together.
    pub fn on_answered(&mut self, count: u64, bytes: usize) {
        let mut growth = count / ANSWERS_PER_GROWTH + 1;
        // Each long command has a reply of its own. The capacity would double in a round trip, and half of all bytes would be refused.
        if bytes as u64 > count * LONG_COMMAND_BYTES {
            let answers = self.long_answers + count;
            let needed = self.capacity.min(ANSWERS_PER_GROWTH);
            (growth, self.long_answers) = (answers / needed, answers % needed);
        }
        let doubled = self.capacity.saturating_add(count).min(self.threshold);
        // A run that is longer than the capacity is sent by itself. Its reply shows that there was room for it.
        self.capacity = self.capacity.saturating_add(growth).max(doubled).max(count);
        // Up to the capacity, it doubles with each round trip.
        self.sendable = self.sendable.saturating_add(count).min(self.capacity);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_silence_has_taken_comes_back_quickly_and_the_rest_slowly() {
        let mut allowance = Allowance::UNLIMITED;
        allowance.on_busy(1_600, 2_000);
        allowance.on_silence(0);
        allowance.on_silence(800);
        let round_trips = [(); 5].map(|()| {
            let sent = allowance.sendable;
            allowance.on_answered(sent, 0);
            sent
        });
        assert_eq!(round_trips, [400, 800, 1_600, 1_778, 1_890]);
    }

    #[test]
    fn a_sudden_refusal_of_everything_costs_half_and_so_does_the_next_one() {
        let mut allowance = Allowance::UNLIMITED;
        allowance.on_busy(0, 200);
        allowance.on_busy(0, 200);
        let round_trips = [(); 8].map(|()| {
            allowance.on_answered(allowance.sendable, 0);
            allowance.capacity
        });
        assert_eq!(round_trips, [2, 4, 8, 16, 32, 50, 54, 58]);
    }

    #[test]
    fn replies_to_single_commands_double_it_only_if_those_are_short() {
        for (capacity, bytes, expected) in [(32, 128, 64), (32, 1 << 18, 34), (3, 1 << 18, 4)] {
            let mut allowance = Allowance::UNLIMITED;
            allowance.on_busy(capacity, capacity + 1);
            (0..capacity).for_each(|_| allowance.on_answered(1, bytes));
            assert_eq!(allowance.capacity, expected);
        }
    }

    #[test]
    fn there_is_room_for_as_many_commands_as_were_answered_at_once() {
        let mut allowance = Allowance::UNLIMITED;
        allowance.on_busy(0, 160);
        allowance.on_answered(160, 0);
        assert_eq!(allowance.sendable, 160);
    }
}
