//! The memory that a command and its reply need in the client library.

use synod_engine::ids::ReplicaId;
use synod_engine::prefetch::Region;

use super::{Core, Shared};

/// A waker points to the head of its task, and what the task has to remember follows. That is a guess, which holds for tokio.
const TASK_BYTES: usize = 256;
/// What precedes the contents of an `Arc`.
const COUNTS_BYTES: usize = 16;

pub type Footprint = [Region; 8];

impl Shared {
    /// That of the first client, with this replica. It matters where that is the only one: a connection that many share is used often
    /// enough to stay in the cache.
    pub(super) fn footprint(&self, core: &Core, replica: ReplicaId) -> Footprint {
        let Some(first @ Some(member)) = core.members.first() else {
            return Footprint::default();
        };
        let shared = Region {
            address: Region::of(self).address - COUNTS_BYTES,
            bytes: COUNTS_BYTES + size_of::<Shared>(),
        };
        let task = member.waiting.as_ref().map(|waker| Region {
            address: waker.data().addr(),
            bytes: TASK_BYTES,
        });
        let session = member.opened.and_then(|id| core.by_session.get(&id));
        [
            shared,
            Region::of(first),
            Region::of(&**member),
            Region::of(&core.replicas[usize::from(replica.0)]),
            core.pending.first().map(Region::of).unwrap_or_default(),
            core.timers.first().map(Region::of).unwrap_or_default(),
            session.map(Region::of).unwrap_or_default(),
            task.unwrap_or_default(),
        ]
    }
}
