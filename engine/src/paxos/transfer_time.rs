//! How long the long answers of a source take. See docs/decisions/76-far-reads-and-returns.md.
//!
//! A request that is repeated too soon brings a copy, which delays the next answer, and so on until the link carries little else.

use crate::wire::slow_transfer_ns;

/// A link is believed to be at most so many times slower than a slow one, which makes 1 Mbit/s. More is a pause or a loss.
const SLOWNESS_MAX: u64 = 4;

#[derive(Clone, Debug, Default)]
pub struct TransferTime {
    /// About the longest of late.
    longest_ns: u64,
}

impl TransferTime {
    /// An answer of so many bytes has come after this much silence.
    pub fn note(&mut self, silence_ns: u64, bytes: usize) {
        let credible_ns = silence_ns.min(SLOWNESS_MAX * slow_transfer_ns(bytes));
        self.longest_ns = credible_ns.max(self.longest_ns - self.longest_ns / 4);
    }

    /// How long the next one is waited for at least.
    pub fn patience_ns(&self) -> u64 {
        2 * self.longest_ns
    }
}
