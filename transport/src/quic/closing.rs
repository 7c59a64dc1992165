//! The end of a connection, during which late packets are still recognised (RFC 9000, section 10.2).

use quinn_proto::TransportError;
use synod_engine::ids::Time;

use super::frames::kind;
use super::varint;

/// With a longer reason, the frame might not fit into a packet.
const REASON_BYTES_MAX: usize = 1_024;

pub struct Closing {
    /// When the connection is forgotten.
    pub until: Time,
    /// What the other side is told. Empty if it knows.
    frame: Vec<u8>,
    is_due: bool,
    /// The packets that have come since.
    heard: u64,
}

impl Closing {
    /// The other side has ended the connection.
    pub fn silent(until: Time) -> Closing {
        Closing::with(until, Vec::new())
    }

    /// The user of the connection ends it.
    pub fn on_purpose(until: Time, code: u64, reason: &str) -> Closing {
        Closing::with(until, frame(&[kind::APPLICATION_CLOSE, code], reason))
    }

    /// The other side has broken the rules of QUIC.
    pub fn on_error(until: Time, error: &TransportError) -> Closing {
        let head = [kind::TRANSPORT_CLOSE, error.code.into(), kind::PADDING];
        Closing::with(until, frame(&head, &error.reason))
    }

    fn with(until: Time, frame: Vec<u8>) -> Closing {
        Closing {
            until,
            frame,
            is_due: true,
            heard: 0,
        }
    }

    /// A packet has come, so the other side may not know yet. It is told ever more rarely, since it may be doing the same.
    pub fn hear(&mut self) {
        self.heard += 1;
        self.is_due |= self.heard.is_power_of_two();
    }

    /// The frame that is to be sent now.
    pub fn take_frame(&mut self) -> Option<&[u8]> {
        let is_due = std::mem::take(&mut self.is_due) && !self.frame.is_empty();
        is_due.then_some(&self.frame)
    }
}

fn frame(head: &[u64], reason: &str) -> Vec<u8> {
    let reason = &reason.as_bytes()[..reason.len().min(REASON_BYTES_MAX)];
    let mut frame = Vec::new();
    for number in head.iter().copied().chain([reason.len() as u64]) {
        varint::put(&mut frame, number);
    }
    frame.extend_from_slice(reason);
    frame
}
