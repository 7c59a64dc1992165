//! Pings for a leader whose answers are late.
//!
//! A process learns that its leader has ended from its spare replica, or when the leader's port refuses a packet. But the spare may have ended too,
//! and clients that only wait send no packets. One report serves all connections of a process, so only the one that sent last pings.
//! If that was a query to a follower, none does, since this follower will name the next leader.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::shared::Shared;

/// No successor is elected sooner with the default timers.
pub const SILENCE_MIN: Duration = Duration::from_millis(30);

/// The clients that have sent last, and when to look at them.
#[derive(Default)]
pub struct LeaderWatch(Option<(Arc<Shared>, Instant)>);

impl LeaderWatch {
    pub fn note_sent(&mut self, clients: &Arc<Shared>, now: Instant) {
        self.0 = Some((Arc::clone(clients), now + SILENCE_MIN));
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.0.as_ref().map(|(_, at)| *at)
    }

    /// `sends` is told the connection that has a ping to send.
    pub fn expire(&mut self, now: Instant, sends: impl FnOnce(usize)) {
        if let Some((clients, _)) = self.0.take_if(|(_, at)| *at <= now) {
            let wait = clients.lock().ping_late_leader(clients.now(), sends);
            self.0 = wait.map(|wait| (clients, now + wait));
        }
    }
}
