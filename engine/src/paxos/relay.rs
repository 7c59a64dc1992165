//! A follower as a *relay*: it passes chosen values on to another follower, as its leader asks. See docs/decisions/99-relays.md.
//!
//! A slot has only one chosen value, so what a relay sends is the very Accept that the leader would have sent. To Paxos, it is a message of
//! the leader that was delayed, and one that a relay does not send is a message that was lost.

use std::ops::Range;

use crate::config::Config;
use crate::ids::{Slot, Time};
use crate::message::Relay;

/// A relay that is no longer asked keeps values for so many heartbeats.
pub const KEPT_HEARTBEATS: u64 = 32;

/// What a relay was last asked for. It serves one follower at a time.
#[derive(Clone, Copy, Debug)]
pub struct Relaying {
    /// Its slots are those that have not been sent yet.
    pub asked: Relay,
    asked_at: Time,
}

impl Relaying {
    /// Questions that come in one turn become one, so that a turn sends no value twice however many there are.
    pub fn new(now: Time, mut asked: Relay, earlier: Option<Relaying>) -> Relaying {
        if let Some(Relaying { asked: earlier, .. }) = earlier
            && (earlier.ballot, earlier.to) == (asked.ballot, asked.to)
            && earlier.slots().end == asked.from.0
        {
            asked.from = earlier.from;
            asked.count = asked.count.saturating_add(earlier.count);
        }
        Relaying {
            asked,
            asked_at: now,
        }
    }

    /// The numbers of the slots to send now.
    pub fn take(&mut self) -> Range<u64> {
        let slots = self.asked.slots();
        (self.asked.from, self.asked.count) = (Slot(slots.end), 0);
        slots
    }

    /// The first slot that has to stay in memory, if the leader still relies on this relay.
    pub fn kept_from(&self, now: Time, config: &Config) -> Option<Slot> {
        let is_recent = now.since(self.asked_at) <= KEPT_HEARTBEATS * config.timers.heartbeat_ns;
        is_recent.then_some(self.asked.kept_from)
    }
}
