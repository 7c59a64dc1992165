//! The frames of QUIC that a packet consists of (RFC 9000, section 19, and draft-ietf-quic-ack-frequency).

use std::ops::Range;

use quinn_proto::Dir;

use super::varint::{take, take_counted};

/// The numbers with which frames begin.
pub mod kind {
    pub const PADDING: u64 = 0x00;
    pub const PING: u64 = 0x01;
    pub const ACK: u64 = 0x02;
    pub const ACK_WITH_MARKS: u64 = 0x03;
    pub const RESET_STREAM: u64 = 0x04;
    pub const STOP_SENDING: u64 = 0x05;
    pub const CRYPTO: u64 = 0x06;
    pub const NEW_TOKEN: u64 = 0x07;
    /// With any of the three flags that follow.
    pub const STREAM: u64 = 0x08;
    pub const STREAM_IS_LAST: u64 = 0x01;
    pub const STREAM_HAS_LENGTH: u64 = 0x02;
    pub const STREAM_HAS_OFFSET: u64 = 0x04;
    pub const MAX_DATA: u64 = 0x10;
    pub const MAX_STREAM_DATA: u64 = 0x11;
    pub const MAX_STREAMS_BI: u64 = 0x12;
    pub const MAX_STREAMS_UNI: u64 = 0x13;
    pub const DATA_BLOCKED: u64 = 0x14;
    pub const STREAM_DATA_BLOCKED: u64 = 0x15;
    pub const STREAMS_BLOCKED_BI: u64 = 0x16;
    pub const STREAMS_BLOCKED_UNI: u64 = 0x17;
    pub const NEW_CONNECTION_ID: u64 = 0x18;
    pub const RETIRE_CONNECTION_ID: u64 = 0x19;
    pub const PATH_CHALLENGE: u64 = 0x1a;
    pub const PATH_RESPONSE: u64 = 0x1b;
    pub const TRANSPORT_CLOSE: u64 = 0x1c;
    pub const APPLICATION_CLOSE: u64 = 0x1d;
    pub const HANDSHAKE_DONE: u64 = 0x1e;
    pub const IMMEDIATE_ACK: u64 = 0x1f;
    pub const ACK_FREQUENCY: u64 = 0xaf;
}

#[derive(Debug, PartialEq, Eq)]
pub enum Frame<'a> {
    Padding,
    /// A ping, or anything else that only has to be acknowledged.
    Ping,
    Ack(Ack<'a>),
    ImmediateAck,
    AckFrequency(AckFrequency),
    Stream(StreamPart<'a>),
    ResetStream {
        id: u64,
    },
    Crypto {
        offset: u64,
        data: &'a [u8],
    },
    MaxData(u64),
    MaxStreamData {
        id: u64,
        credit: u64,
    },
    MaxStreams(Dir, u64),
    NewConnectionId {
        /// The ids before this one may no longer be used.
        retired_end: u64,
    },
    PathChallenge(u64),
    PathResponse(u64),
    TransportClose {
        code: u64,
        reason: &'a [u8],
    },
    ApplicationClose {
        code: u64,
        reason: &'a [u8],
    },
    HandshakeDone,
}

#[derive(Debug, PartialEq, Eq)]
pub struct StreamPart<'a> {
    pub id: u64,
    pub offset: u64,
    pub data: &'a [u8],
    pub is_last: bool,
}

/// How the other side wants its packets to be acknowledged.
#[derive(Debug, PartialEq, Eq)]
pub struct AckFrequency {
    /// Counts these frames.
    pub sequence: u64,
    /// So many packets may wait, and for so long.
    pub packets_max: u64,
    pub delay_max_us: u64,
    /// Whether a packet that comes out of order may wait as well.
    pub ignores_order: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Ack<'a> {
    /// The range with the highest numbers.
    pub newest: Range<u64>,
    /// How long it has waited, in the unit of its sender.
    pub delay: u64,
    /// Pairs of a gap and a length, which have been checked.
    older: &'a [u8],
    /// The packets that came with ECT(0), ECT(1) and CE (RFC 3168).
    pub marks: Option<[u64; 3]>,
}

impl<'a> Frame<'a> {
    /// Removes a frame from the front of `rest`. `None` if it is malformed or unknown.
    #[inline]
    pub fn take(rest: &mut &'a [u8]) -> Option<Frame<'a>> {
        Some(match take(rest)? {
            flags if flags & !7 == kind::STREAM => Frame::Stream(StreamPart::take(flags, rest)?),
            kind::ACK => Frame::Ack(Ack::take(false, rest)?),
            kind::ACK_WITH_MARKS => Frame::Ack(Ack::take(true, rest)?),
            kind::PADDING => {
                *rest = &rest[rest.iter().take_while(|byte| **byte == 0).count()..];
                Frame::Padding
            }
            other => Frame::take_rare(other, rest)?,
        })
    }

    fn take_rare(kind: u64, rest: &mut &'a [u8]) -> Option<Frame<'a>> {
        let token =
            |rest: &mut &[u8]| Some(u64::from_be_bytes(*rest.split_off(..8)?.first_chunk()?));
        Some(match kind {
            kind::PING => Frame::Ping,
            kind::IMMEDIATE_ACK => Frame::ImmediateAck,
            kind::HANDSHAKE_DONE => Frame::HandshakeDone,
            kind::ACK_FREQUENCY => Frame::AckFrequency(AckFrequency {
                sequence: take(rest)?,
                packets_max: take(rest)?,
                delay_max_us: take(rest)?,
                ignores_order: take(rest)? == 0,
            }),
            kind::RESET_STREAM => {
                let (id, _code, _size) = (take(rest)?, take(rest)?, take(rest)?);
                Frame::ResetStream { id }
            }
            kind::CRYPTO => Frame::Crypto {
                offset: take(rest)?,
                data: take_counted(rest)?,
            },
            kind::MAX_DATA => Frame::MaxData(take(rest)?),
            kind::MAX_STREAM_DATA => Frame::MaxStreamData {
                id: take(rest)?,
                credit: take(rest)?,
            },
            kind::MAX_STREAMS_BI => Frame::MaxStreams(Dir::Bi, take(rest)?),
            kind::MAX_STREAMS_UNI => Frame::MaxStreams(Dir::Uni, take(rest)?),
            kind::NEW_CONNECTION_ID => {
                let (_sequence, retired_end) = (take(rest)?, take(rest)?);
                let id_bytes = usize::from(*rest.split_off_first()?);
                let _id_and_reset_token = rest.split_off(..id_bytes + 16)?;
                Frame::NewConnectionId { retired_end }
            }
            kind::PATH_CHALLENGE => Frame::PathChallenge(token(rest)?),
            kind::PATH_RESPONSE => Frame::PathResponse(token(rest)?),
            kind::TRANSPORT_CLOSE => {
                let (code, _frame, reason) = (take(rest)?, take(rest)?, take_counted(rest)?);
                Frame::TransportClose { code, reason }
            }
            kind::APPLICATION_CLOSE => Frame::ApplicationClose {
                code: take(rest)?,
                reason: take_counted(rest)?,
            },
            kind::NEW_TOKEN => take_counted(rest).map(|_| Frame::Ping)?,
            // A stream lasts as long as its connection. Whoever stops reading one is treated like anybody who reads too slowly.
            kind::STOP_SENDING | kind::STREAM_DATA_BLOCKED => {
                take(rest).and_then(|_| take(rest)).map(|_| Frame::Ping)?
            }
            kind::DATA_BLOCKED
            | kind::STREAMS_BLOCKED_BI
            | kind::STREAMS_BLOCKED_UNI
            | kind::RETIRE_CONNECTION_ID => take(rest).map(|_| Frame::Ping)?,
            _ => return None,
        })
    }
}

impl<'a> StreamPart<'a> {
    #[inline]
    fn take(flags: u64, rest: &mut &'a [u8]) -> Option<StreamPart<'a>> {
        Some(StreamPart {
            id: take(rest)?,
            offset: match flags & kind::STREAM_HAS_OFFSET {
                0 => 0,
                _ => take(rest)?,
            },
            data: match flags & kind::STREAM_HAS_LENGTH {
                0 => std::mem::take(rest),
                _ => take_counted(rest)?,
            },
            is_last: flags & kind::STREAM_IS_LAST != 0,
        })
    }
}

impl<'a> Ack<'a> {
    #[inline]
    fn take(has_marks: bool, rest: &mut &'a [u8]) -> Option<Ack<'a>> {
        let (largest, delay, older_count) = (take(rest)?, take(rest)?, take(rest)?);
        let newest = largest.checked_sub(take(rest)?)?..largest + 1;
        let (older, mut start) = (*rest, newest.start);
        for _ in 0..older_count {
            start = range_below(start, rest)?.start;
        }
        Some(Ack {
            newest,
            delay,
            older: &older[..older.len() - rest.len()],
            marks: match has_marks {
                true => Some([take(rest)?, take(rest)?, take(rest)?]),
                false => None,
            },
        })
    }

    /// The numbers of the packets that have arrived, the highest first.
    pub fn ranges(&self) -> impl Iterator<Item = Range<u64>> {
        let mut older = self.older;
        let below = move |above: &Range<u64>| range_below(above.start, &mut older);
        std::iter::successors(Some(self.newest.clone()), below)
    }
}

#[inline]
fn range_below(start: u64, rest: &mut &[u8]) -> Option<Range<u64>> {
    let largest = start.checked_sub(take(rest)? + 2)?;
    Some(largest.checked_sub(take(rest)?)?..largest + 1)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_acknowledgement_names_its_ranges_unless_one_is_below_zero() {
        let ranges = |mut bytes: &[u8]| match Frame::take(&mut bytes)? {
            Frame::Ack(ack) => Some(ack.ranges().collect::<Vec<_>>()),
            other => panic!("{other:?}"),
        };
        let good = ranges(&[2, 20, 0, 2, 3, 0, 5, 4, 4]);
        assert_eq!(good, Some(vec![17..21, 10..16, 0..5]));
        assert_eq!(ranges(&[2, 20, 0, 2, 3, 0, 5, 4, 5]), None);
        assert_eq!(ranges(&[2, 20, 0, 0, 21]), None);
        assert_eq!(ranges(&[2, 20, 0, 1, 3]), None);
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_to_their_end_or_refused(
            bytes in prop::collection::vec(prop_oneof![0..32_u8, any::<u8>()], 0..60),
        ) {
            let (mut rest, mut before) = (&bytes[..], bytes.len());
            while Frame::take(&mut rest).is_some() {
                prop_assert!(std::mem::replace(&mut before, rest.len()) > rest.len());
            }
        }
    }
}
