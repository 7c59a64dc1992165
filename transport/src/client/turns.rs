//! The order in which the connections of a process call one replica.

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::ticket_stock::TICKETS_MAX;

/// Handshakes that a process has under way with one replica: twice the places that a replica has for one network, so that none of those is idle.
/// If thousands began at once, their process would do nothing but begin them, give them up, and begin them again.
pub const HANDSHAKES_MAX: usize = 64;
const _: () = assert!(2 * HANDSHAKES_MAX <= TICKETS_MAX);

pub struct Turns {
    places: Semaphore,
    /// An idle connection needs one of these to queue for a place. So only a few are ahead of one that is needed, and yet they all get their turns.
    idle: Semaphore,
}

/// The next handshake may begin when this is dropped.
pub struct Turn<'a> {
    _place: SemaphorePermit<'a>,
    _idle: Option<SemaphorePermit<'a>>,
}

impl Default for Turns {
    fn default() -> Turns {
        Turns {
            places: Semaphore::new(HANDSHAKES_MAX),
            idle: Semaphore::new(HANDSHAKES_MAX),
        }
    }
}

impl Turns {
    /// Waits until a handshake may begin. The connection is idle until it is `needed`.
    pub async fn next(&self, needed: impl Future<Output = ()>) -> Turn<'_> {
        let idle = tokio::select! {
            biased;
            () = needed => None,
            idle = self.idle.acquire() => idle.ok(),
        };
        Turn {
            _place: self.places.acquire().await.expect("nobody closes it"),
            _idle: idle,
        }
    }
}
