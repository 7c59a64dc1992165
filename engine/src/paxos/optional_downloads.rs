//! Whether a replica takes a snapshot that was [offered](super::offers) although a log has its next slots.
//!
//! It fetches no slots while it downloads. So such a download is *optional*: it is given up as soon as a fetch would be.

use crate::config::Config;
use crate::ids::{Slot, Time};

use super::offers::pause_ns;

/// What a replica remembers of its optional downloads.
#[derive(Clone, Debug, Default)]
pub struct OptionalDownloads {
    /// When it last gave one up, and its commit index then.
    given_up: Option<(Time, Slot)>,
}

/// What a replica does with an offer although a log seems to have its next slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OfferAnswer {
    Try,
    Decline,
    /// It has got no slot since it gave up the last one, so that log may be unreadable.
    Need,
}

impl OptionalDownloads {
    /// Answers an offer. The pause is kept here as well, because each peer knows only of its own offers.
    pub fn answer(&self, now: Time, commit_index: Slot, config: &Config) -> OfferAnswer {
        match self.given_up {
            Some((_, held)) if held >= commit_index => OfferAnswer::Need,
            Some((at, _)) if now.since(at) < pause_ns(config) => OfferAnswer::Decline,
            _ => OfferAnswer::Try,
        }
    }

    /// An optional download has ended without a snapshot.
    pub fn note_given_up(&mut self, now: Time, commit_index: Slot) {
        self.given_up = Some((now, commit_index));
    }
}
