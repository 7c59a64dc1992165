//! Whether packets tell routers that they may mark them instead of dropping them (ECN; RFC 9000, section 13.4).
//!
//! Some paths erase that offer, and some firewalls drop every packet that makes it. To the sender, the latter looks like an outage.
//! So it stops offering after any outage, and tries again later. If that begins another one, it waits much longer. It never gives up for that
//! reason, since a link lasts for months, and an unrelated stall meets the end of a pause sooner or later.

use synod_engine::ids::Time;

/// For so long after an outage, packets can't be marked.
const PAUSE_NS: u64 = 10_000_000_000;
/// A pause grows by this factor if no marked packet has got through since the last one.
const PAUSE_GROWTH: u64 = 10;

pub struct Marking {
    /// What the other side has counted of each code point. `None` once marks are given up.
    counted: Option<[u64; 3]>,
    /// Packets that leave from this time on can be marked.
    since: Time,
    /// One of them has been acknowledged.
    is_proved: bool,
    /// The length of the last pause.
    pause_ns: u64,
}

impl Default for Marking {
    fn default() -> Marking {
        Marking {
            counted: Some([0; 3]),
            since: Time(0),
            is_proved: false,
            pause_ns: PAUSE_NS,
        }
    }
}

impl Marking {
    /// Whether a packet that leaves at this time can be marked.
    pub fn is_on(&self, at: Time) -> bool {
        self.counted.is_some() && at >= self.since
    }

    /// Takes in the counts of an acknowledgement that newly covers so many packets which could be marked. Returns whether a router has
    /// reported congestion.
    pub fn count(&mut self, counted: Option<[u64; 3]>, packets: u64) -> bool {
        let Some([plain_before, _, congested_before]) = self.counted else {
            return false;
        };
        self.is_proved |= packets > 0;
        let [plain, other, congested] = counted.unwrap_or_default();
        // Something on the path removes or changes marks if they don't add up.
        let have_grown = plain >= plain_before && congested >= congested_before;
        let expected = plain_before + congested_before + packets;
        let add_up = have_grown && other == 0 && plain + congested >= expected;
        self.counted = add_up.then_some([plain, other, congested]);
        add_up && congested > congested_before
    }

    /// Not even probes are acknowledged.
    pub fn note_outage(&mut self, now: Time) {
        if !self.is_on(now) {
            return;
        }
        self.pause_ns = match std::mem::take(&mut self.is_proved) {
            true => PAUSE_NS,
            false => self.pause_ns.saturating_mul(PAUSE_GROWTH),
        };
        self.since = now.plus(self.pause_ns);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn pauses_grow_until_a_marked_packet_gets_through() {
        let (mut marking, mut second) = (Marking::default(), 0);
        let pauses = [0, 0, 1, 0, 1].map(|acknowledged| {
            marking.count(Some([second, 0, 0]), acknowledged);
            marking.note_outage(Time(second * SECOND));
            let pause = (0..10_000).find(|more| marking.is_on(Time((second + more) * SECOND)));
            second += pause?;
            pause
        });
        assert_eq!(pauses, [100, 1_000, 10, 100, 10].map(Some));
    }
}
