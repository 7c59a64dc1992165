//! What is remembered of a packet until it is acknowledged or lost.

use std::ops::Range;

use synod_engine::ids::Time;

pub struct Sent {
    pub number: u64,
    pub at: Time,
    pub bytes: u16,
    /// It only tries a size, so its loss is no sign of congestion.
    pub is_size_probe: bool,
    /// It has been acknowledged, and waits for earlier ones to leave the list.
    pub is_acked: bool,
    pub contents: Contents,
}

/// What has to be sent again if the packet is lost.
#[derive(Clone, Copy, Default)]
pub struct Contents {
    /// A heartbeat and a value often travel together. Any further stream waits for the next packet.
    pub parts: [Part; 2],
    pub notices: Notices,
}

/// Bytes of a stream, or none.
#[derive(Clone, Copy, Default)]
pub struct Part {
    /// Its place among the streams that this side sends.
    pub stream: u8,
    pub bytes: u16,
    pub offset: u64,
}

/// Frames about the connection itself. Those that are sent again say what holds by then.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Notices {
    pub handshake_done: bool,
    pub ack_frequency: bool,
    pub credit: bool,
}

impl Contents {
    pub fn parts(&self) -> impl Iterator<Item = &Part> {
        self.parts.iter().filter(|part| part.bytes > 0)
    }
}

impl Part {
    pub fn range(&self) -> Range<u64> {
        self.offset..self.offset + u64::from(self.bytes)
    }
}

impl Notices {
    pub fn is_empty(self) -> bool {
        self == Notices::default()
    }

    pub fn add(&mut self, others: Notices) {
        self.handshake_done |= others.handshake_done;
        self.ack_frequency |= others.ack_frequency;
        self.credit |= others.credit;
    }
}

/// What has become of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Acked,
    Lost,
}
