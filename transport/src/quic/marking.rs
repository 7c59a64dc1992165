//! Whether packets tell routers that they may mark them instead of dropping them (ECN; RFC 9000, section 13.4).
//!
//! Some paths erase that offer, and some firewalls drop every packet that makes it. To the sender, the latter looks like an outage.
//! So it stops offering after any outage, tries again later, and gives up if that begins another one.

use synod_engine::ids::Time;

/// For so long after an outage, packets can't be marked.
const PAUSE_NS: u64 = 10_000_000_000;

pub struct Marking {
    /// What the other side has counted of each code point. `None` once marks are given up.
    counted: Option<[u64; 3]>,
    /// Packets that leave from this time on can be marked.
    since: Time,
    /// One of them has been acknowledged.
    is_proved: bool,
}

impl Default for Marking {
    fn default() -> Marking {
        Marking {
            counted: Some([0; 3]),
            since: Time(0),
            is_proved: false,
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
        match std::mem::take(&mut self.is_proved) {
            true => self.since = now.plus(PAUSE_NS),
            false => self.counted = None,
        }
    }
}
