//! The time since a peer or a disk last showed progress, without a pause of this replica.

use crate::ids::Time;

/// A replica that was suspended could not notice anything meanwhile, so that time is no evidence against others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    began_at: Time,
    is_excused: bool,
}

impl Silence {
    pub fn since(began_at: Time) -> Silence {
        Silence {
            began_at,
            is_excused: false,
        }
    }

    /// Later than it really began, if a pause was excused.
    pub fn began_at(self) -> Time {
        self.began_at
    }

    pub fn ns(self, now: Time) -> u64 {
        now.since(self.began_at)
    }

    /// Takes a pause off, and returns whether it did. That is done only once, or a replica that is suspended again and again
    /// would never notice that a peer is gone or that its disk hangs.
    pub fn excuse(&mut self, gap_ns: u64) -> bool {
        let is_first = !std::mem::replace(&mut self.is_excused, true);
        if is_first {
            self.began_at = self.began_at.plus(gap_ns);
        }
        is_first
    }
}
