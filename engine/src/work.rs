//! The work done in a turn of the event loop. The stages of a turn are fixed, so that a caller with a clock can tell
//! which one took long, and the amount of work is expressed in numbers that do not need a clock. Everything else,
//! including heartbeats, waits for the end of a turn.

/// The stages of a turn, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Results of the snapshot store, including the installation of a snapshot.
    Store,
    /// Messages from peers and clients.
    Arrivals,
    /// Newly durable records, deadlines and proposals.
    Core,
    /// Encoding messages and sending them.
    Replicate,
    /// Passing records to the WAL.
    Persist,
    /// Executing what is chosen, and writing the replies.
    Apply,
    /// Reads for peers, snapshots and status requests.
    Serve,
    /// Flushing the network.
    Flush,
}

impl Stage {
    /// All stages, in the order of a turn.
    pub const ALL: [Stage; 8] = [
        Stage::Store,
        Stage::Arrivals,
        Stage::Core,
        Stage::Replicate,
        Stage::Persist,
        Stage::Apply,
        Stage::Serve,
        Stage::Flush,
    ];
}

/// The amount of work done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// Frames from peers and clients.
    pub messages: u64,
    /// Commands that were executed, or skipped because they were repeated, early, or of an unknown session.
    pub commands: u64,
    /// Sessions opened or evicted, or examined for replies to drop.
    pub sessions: u64,
    /// Bytes of applied values and written replies.
    pub bytes: u64,
}

/// The number of bytes that take about as long as one command.
const BYTES_PER_UNIT: u64 = 256;

impl Work {
    /// The estimated duration in units of 100 ns.
    pub fn units(&self) -> u64 {
        self.messages + self.commands + self.sessions + self.bytes / BYTES_PER_UNIT
    }

    /// The work done since `before`. Both are running totals.
    pub fn since(&self, before: &Work) -> Work {
        Work {
            messages: self.messages.saturating_sub(before.messages),
            commands: self.commands.saturating_sub(before.commands),
            sessions: self.sessions.saturating_sub(before.sessions),
            bytes: self.bytes.saturating_sub(before.bytes),
        }
    }
}
