//! Seeds in which the threads beside the event loop take their time, as in production. A read of the WAL ends in a later turn, a
//! snapshot can fail halfway, one that was abandoned can still become durable, and a leader sleeps through writes that nothing waits for.

use crate::random::Random;

use super::{FIRST_QUOTA_SEED, Plan};

const BACKGROUND_STREAM: u64 = 67;
const BACKGROUND_SEEDS: u64 = 500;

impl Plan {
    pub(super) fn draw_background(&mut self, seed: u64) {
        let random = &mut Random::new(seed, BACKGROUND_STREAM);
        self.has_background = seed >= FIRST_QUOTA_SEED && random.permille(BACKGROUND_SEEDS);
    }
}
