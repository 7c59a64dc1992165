//! The time since a peer or a disk last showed progress, without a pause of this replica.

use crate::ids::Time;

/// A replica that was suspended could not notice anything meanwhile, so that time is no evidence against others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Silence {
    began_at: Time,
    excused_ns: u64,
}

impl Silence {
    pub fn since(began_at: Time) -> Silence {
        Silence {
            began_at,
            excused_ns: 0,
        }
    }

    /// Later than it really began, if a pause was excused.
    pub fn began_at(self) -> Time {
        self.began_at
    }

    pub fn ns(self, now: Time) -> u64 {
        now.since(self.began_at)
    }

    /// Takes a pause off, and returns by how much that shortens the silence. Only the longest pause counts, or a replica that is
    /// suspended again and again would never notice that a peer is gone or that its disk hangs.
    pub fn excuse(&mut self, gap_ns: u64) -> u64 {
        let more_ns = gap_ns.saturating_sub(self.excused_ns);
        self.excused_ns += more_ns;
        self.began_at = self.began_at.plus(more_ns);
        more_ns
    }
}
