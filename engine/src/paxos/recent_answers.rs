//! The window of a replica that asks for long answers. It grows only on a path that is both long and wide.

use crate::ids::Time;

/// As many answers may be under way as have come in so many round trips.
const WINDOW_ROUND_TRIPS: u64 = 3;

/// Up to `MAX` of the latest answers.
#[derive(Clone, Debug)]
pub struct RecentAnswers<const MAX: usize> {
    counted_until: [Time; MAX],
}

impl<const MAX: usize> RecentAnswers<MAX> {
    pub const NONE: Self = RecentAnswers {
        counted_until: [Time(0); MAX],
    };

    /// An answer that was wanted has come from a source this far away.
    pub fn note(&mut self, now: Time, round_trip_ns: u64) {
        self.counted_until.rotate_right(1);
        self.counted_until[0] = now.plus(WINDOW_ROUND_TRIPS * round_trip_ns);
    }

    /// How many may be under way.
    pub fn window(&self, now: Time) -> usize {
        self.counted_until
            .iter()
            .filter(|until| now < **until)
            .count()
    }
}
