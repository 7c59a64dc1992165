//! Seeds in which an operator changes the limits of a replica whenever it restarts. So replicas differ, and each of them meets
//! values, logs and requests that were made under other limits.

use synod_engine::config::Limits;
use synod_engine::ids::ReplicaId;

use crate::random::Random;

use super::{FIRST_QUOTA_SEED, KIB, Plan};

const RECONFIGURATION_STREAM: u64 = 66;
const RECONFIGURATION_SEEDS: u64 = 50;

/// The requests of every seed fit into a batch of this length.
const BATCH_BYTES_MIN: usize = 7 * KIB;

impl Plan {
    pub(super) fn draw_reconfiguration(&mut self, seed: u64) {
        let random = &mut Random::new(seed, RECONFIGURATION_STREAM);
        self.reconfigures = seed >= FIRST_QUOTA_SEED && random.permille(RECONFIGURATION_SEEDS);
    }

    /// The limits of a replica in one of its lives.
    pub(super) fn limits_of(&self, replica: ReplicaId, life: u64) -> Limits {
        let usual = self.limits;
        if !self.reconfigures {
            return usual;
        }
        let seed = self.seed ^ life << 40 ^ u64::from(replica.0) << 32;
        let random = &mut Random::new(seed, RECONFIGURATION_STREAM);
        let batch = random.one_of(&[usual.batch_bytes_max, BATCH_BYTES_MIN]);
        Limits {
            batch_bytes_max: batch,
            request_bytes_max: batch,
            window_slots_max: random.one_of(&[usual.window_slots_max, 1, 7, 256]),
            window_bytes_max: random.one_of(&[usual.window_bytes_max, 1, 4 * KIB]),
            peer_bytes_max: random.one_of(&[usual.peer_bytes_max, 1, 16 * KIB]),
            unsynced_bytes_max: random.one_of(&[usual.unsynced_bytes_max, batch]),
            cache_bytes_max: random.one_of(&[usual.cache_bytes_max, 0]),
            reference_bytes_min: random.one_of(&[usual.reference_bytes_min, 1, 64 * KIB]),
            fetch_bytes_max: random.one_of(&[usual.fetch_bytes_max, 500, 64 * KIB]),
            fetches_max: random.one_of(&[usual.fetches_max, 1, 16]),
            snapshot_distance_bytes: random.one_of(&[usual.snapshot_distance_bytes, 20_000]),
            snapshot_part_bytes: random.one_of(&[usual.snapshot_part_bytes, 10_000]),
            ..usual
        }
    }
}
