//! A replica that has to turn a client away finds out which of the others are still there.
//!
//! The clients of a crowd may be silent for a minute. So those of a process that was killed would keep its successor out for that long.

use std::time::{Duration, Instant};

use synod_engine::ids::ClientId;

/// So many clients are asked at a time, with this pause after them. Each costs about as much as a command.
const GROUP_MAX: usize = 16;
const GROUP_PAUSE: Duration = Duration::from_millis(2);
/// The pause after the last group. It limits the work that strangers can cause by calling.
const PAUSE: Duration = Duration::from_secs(10);

pub struct RollCall {
    /// Those that have yet to be asked.
    clients: Vec<ClientId>,
    next_at: Instant,
}

impl RollCall {
    pub fn new(now: Instant) -> RollCall {
        RollCall {
            clients: Vec::new(),
            next_at: now,
        }
    }

    /// Does nothing if one is under way, or has just ended.
    pub fn begin(&mut self, now: Instant, clients: impl Iterator<Item = ClientId>) {
        if self.clients.is_empty() && now >= self.next_at {
            (self.clients, self.next_at) = (clients.collect(), now);
            // They come from a hash table, and a simulation has to repeat itself.
            self.clients.sort_unstable();
        }
    }

    pub fn deadline(&self) -> Option<Instant> {
        (!self.clients.is_empty()).then_some(self.next_at)
    }

    /// Those that are to be asked now. They may have left.
    pub fn take_due(&mut self, now: Instant) -> Vec<ClientId> {
        if self.deadline().is_none_or(|at| now < at) {
            return Vec::new();
        }
        let rest = self.clients.len().saturating_sub(GROUP_MAX);
        self.next_at = now + if rest > 0 { GROUP_PAUSE } else { PAUSE };
        self.clients.split_off(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_asked_in_groups_and_rarely_however_many_are_turned_away() {
        let start = Instant::now();
        let mut roll_call = RollCall::new(start);
        let asked = [0, 1, 2, 4, 6, 10_003, 10_004].map(|ms| {
            let now = start + Duration::from_millis(ms);
            roll_call.begin(now, (0..40).map(ClientId));
            roll_call.take_due(now).len()
        });
        assert_eq!(asked, [16, 0, 16, 8, 0, 0, 16]);
    }
}
