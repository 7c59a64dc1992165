//! Whether to believe that the port of a connected peer has refused a datagram. See docs/decisions/71-hints-are-probed.md.
//!
//! Anyone can forge that, so it starts a probe at once. A packet that merely arrives afterwards proves nothing, since it may have left before
//! the process ended. The acknowledgement of the probe does: only that process has the keys.

use std::time::{Duration, Instant};

use crate::quic::{Connection, Probe};

/// After a false hint, others about the same connection are ignored for so long. A peer that ends meanwhile is noticed by its silence.
pub const DISTRUST: Duration = Duration::from_secs(3);

#[derive(Default)]
pub struct Hints {
    /// The latest probe, and when its hint came.
    probe: Option<(Probe, Instant)>,
    /// When the latest hint came that has proved false.
    false_at: Option<Instant>,
}

impl Hints {
    /// Takes in a hint, and returns whether the engine should hear of it.
    pub fn admit(&mut self, now: Instant, quic: &mut Connection) -> bool {
        if let Some((_, at)) = self.probe.take_if(|(probe, _)| quic.has_answered(*probe)) {
            self.false_at = Some(at);
        }
        // One at a time, since a closed port answers each probe with another hint.
        if self.probe.is_none() {
            self.probe = quic.probe().map(|probe| (probe, now));
        }
        self.false_at.is_none_or(|at| now >= at + DISTRUST)
    }
}
