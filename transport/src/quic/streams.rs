//! The streams of a connection, and the credit that they share (RFC 9000, sections 2 to 4).
//!
//! There are a few, and they last as long as the connection. Those that were opened first are sent first.

use bytes::Bytes;
use quinn_proto::{Dir, Side, StreamId, TransportError, TransportErrorCode, VarInt};
use synod_engine::queue::Queue;

use super::frames::{StreamPart, kind};
use super::parameters::Parameters;
use super::recv_stream::{Ended, RecvStream, Window};
use super::send_stream::SendStream;
use super::sent::{Fate, Part};
use super::{varint, violation};

/// The place of the stream of TLS, which carries tickets and needs no credit.
const TICKETS: u8 = u8::MAX;
/// With less room, a packet is full: kind, stream, offset and length, and one byte.
const FRAME_BYTES_MIN: usize = 1 + 1 + 8 + 4 + 1;
/// A chunk is not cut into shorter pieces while an acknowledgement is still to come. Each piece costs memory that no window counts.
const PIECE_BYTES_MIN: u64 = 512;
/// Whole chunks may be shorter, until a stream has one for each so many bytes of its window. Their writer combines those that have to wait.
const WINDOW_BYTES_PER_CHUNK: u64 = 256;
/// The ids of so many streams of each kind have one byte.
const STREAMS_MAX: u64 = 16;

pub struct Streams {
    /// The only stream of a client lies in the queue itself.
    sending: Queue<(StreamId, SendStream)>,
    receiving: Queue<(StreamId, RecvStream)>,
    /// Of all streams together: the bytes written, how many the other side accepts, and those that are not acknowledged.
    written: u64,
    credit: u64,
    kept: u64,
    kept_max: u64,
    /// The same for the other direction.
    received: u64,
    window: Window,
    /// Whether the other side should get new credit.
    owes_credit: bool,
    /// Until they have been acknowledged.
    tickets: Option<Box<SendStream>>,
    counts: Box<Counts>,
}

/// What is only needed to open streams. Arrays are indexed by [`Dir`].
struct Counts {
    side: Side,
    /// Their limits on streams are kept up to date.
    local: Parameters,
    remote: Parameters,
    opened_here: [u64; 2],
    opened_there: [u64; 2],
    accepted: [u64; 2],
}

impl Streams {
    /// At most `kept_max` bytes are kept for retransmission.
    pub fn new(side: Side, [local, remote]: [Parameters; 2], kept_max: u64) -> Streams {
        Streams {
            sending: Queue::default(),
            receiving: Queue::default(),
            written: 0,
            credit: remote.connection_credit,
            kept: 0,
            kept_max,
            received: 0,
            window: Window::new(local.connection_credit),
            owes_credit: false,
            tickets: None,
            counts: Box::new(Counts {
                side,
                local,
                remote,
                opened_here: [0; 2],
                opened_there: [0; 2],
                accepted: [0; 2],
            }),
        }
    }

    pub fn received_bytes(&self) -> u64 {
        self.received
    }

    pub fn send_tickets(&mut self, tickets: Vec<u8>) {
        let mut stream = SendStream::new(tickets.len() as u64);
        stream.push(tickets.into());
        self.tickets = stream.has_output().then(|| Box::new(stream));
    }

    /// Opens a stream, if the other side allows another one.
    pub fn open(&mut self, dir: Dir) -> Option<StreamId> {
        let Counts { local, remote, .. } = *self.counts;
        let opened = &mut self.counts.opened_here[dir as usize];
        if *opened >= remote.streams_max[dir as usize].min(STREAMS_MAX) {
            return None;
        }
        let id = StreamId::new(self.counts.side, dir, *opened);
        *opened += 1;
        let credit = match dir {
            Dir::Uni => remote.one_way_credit,
            Dir::Bi => {
                let stream = RecvStream::new(local.own_stream_credit);
                self.receiving.push_back((id, stream));
                remote.other_stream_credit
            }
        };
        self.sending.push_back((id, SendStream::new(credit)));
        Some(id)
    }

    /// The next stream that the other side has opened.
    pub fn accept(&mut self, dir: Dir) -> Option<StreamId> {
        let counts = &mut *self.counts;
        let index = counts.accepted[dir as usize];
        (index < counts.opened_there[dir as usize]).then(|| {
            counts.accepted[dir as usize] += 1;
            StreamId::new(!counts.side, dir, index)
        })
    }

    /// Lets the other side open so many one-way streams, and sets the windows of both directions. Credit is never taken back.
    pub fn widen(&mut self, one_way_max: u64, window_bytes: u64) {
        assert!(one_way_max <= STREAMS_MAX, "too many streams");
        self.counts.local.streams_max[Dir::Uni as usize] = one_way_max;
        (self.window.bytes, self.kept_max) = (window_bytes, window_bytes);
        self.owes_credit = true;
    }

    /// The connection has ended. Its streams remain, but are empty and take no more bytes.
    pub fn discard(&mut self) {
        for at in 0..self.sending.len() {
            self.sending[at].1 = SendStream::new(0);
        }
        for at in 0..self.receiving.len() {
            self.receiving[at].1 = RecvStream::new(0);
        }
    }

    /// Takes as much from the front of `chunk` as there is room for, and returns how much that is.
    #[inline]
    pub fn write(&mut self, id: StreamId, chunk: &mut Bytes) -> usize {
        let room = (self.credit - self.written).min(self.kept_max.saturating_sub(self.kept));
        let stream = find(&mut self.sending, id.into()).expect("the stream is open");
        let bytes = room.min(stream.room()).min(chunk.len() as u64);
        let chunks_max = match bytes < chunk.len() as u64 {
            true => 0,
            false => self.kept_max / WINDOW_BYTES_PER_CHUNK,
        };
        if bytes == 0 || bytes < PIECE_BYTES_MIN && stream.chunks() > chunks_max {
            return 0;
        }
        stream.push(chunk.split_to(bytes as usize));
        self.written += bytes;
        self.kept += bytes;
        bytes as usize
    }

    pub fn unsent_bytes(&self, id: StreamId) -> usize {
        let stream = self.sending.iter().find(|(each, _)| *each == id);
        stream.map_or(0, |(_, stream)| stream.unsent_bytes() as usize)
    }

    /// The next chunk of a stream, if one has arrived.
    #[inline]
    pub fn read(&mut self, id: StreamId) -> Result<Option<Bytes>, Ended> {
        let stream = find(&mut self.receiving, id.into()).expect("the stream is open");
        let chunk = stream.read()?;
        if let Some(chunk) = &chunk {
            self.window.consume(chunk.len());
            self.owes_credit |= self.window.is_low() || stream.window.is_low();
        }
        Ok(chunk)
    }

    /// See [`RecvStream::release_packets`].
    pub fn release_packets(&mut self, id: StreamId) -> bool {
        find(&mut self.receiving, id.into()).is_some_and(RecvStream::release_packets)
    }

    /// Takes in a part of `packet`.
    #[inline]
    pub fn receive(&mut self, part: &StreamPart<'_>, packet: &Bytes) -> Result<(), TransportError> {
        let window_bytes = self.window.bytes;
        let stream = self.incoming(part.id)?;
        if part.is_last {
            stream.finish(part.offset + part.data.len() as u64);
        }
        let growth = stream.insert(part.offset, packet.slice_ref(part.data), window_bytes)?;
        self.received += growth;
        self.window.check(self.received)
    }

    /// The other side has given up a stream, so the connection is of no more use.
    pub fn reset(&mut self, id: u64) -> Result<(), TransportError> {
        self.incoming(id).map(|stream| stream.finish(0))
    }

    #[inline]
    fn incoming(&mut self, id: u64) -> Result<&mut RecvStream, TransportError> {
        if find(&mut self.receiving, id).is_none() {
            self.open_from_there(VarInt::from_u64(id).expect("it was one").into())?;
        }
        Ok(find(&mut self.receiving, id).expect("it is open"))
    }

    /// The first frame of a stream opens it, and all earlier ones of its kind.
    #[cold]
    fn open_from_there(&mut self, id: StreamId) -> Result<(), TransportError> {
        let (Counts { local, remote, .. }, dir) = (&*self.counts, id.dir());
        if id.initiator() == self.counts.side {
            let reason = "a frame is for a stream that can't have any";
            return Err(violation(TransportErrorCode::STREAM_STATE_ERROR, reason));
        }
        if id.index() >= local.streams_max[dir as usize].min(STREAMS_MAX) {
            let reason = "more streams were opened than are allowed";
            return Err(violation(TransportErrorCode::STREAM_LIMIT_ERROR, reason));
        }
        for index in self.counts.opened_there[dir as usize]..=id.index() {
            let id = StreamId::new(id.initiator(), dir, index);
            let window = match dir {
                Dir::Uni => local.one_way_credit,
                Dir::Bi => {
                    let stream = SendStream::new(remote.own_stream_credit);
                    self.sending.push_back((id, stream));
                    local.other_stream_credit
                }
            };
            self.receiving.push_back((id, RecvStream::new(window)));
        }
        self.counts.opened_there[dir as usize] = id.index() + 1;
        Ok(())
    }

    pub fn allow(&mut self, credit: u64) {
        self.credit = self.credit.max(credit);
    }

    pub fn allow_stream(&mut self, id: u64, credit: u64) -> Result<(), TransportError> {
        if find(&mut self.sending, id).is_none() {
            self.incoming(id)?;
        }
        let reason = "credit is for a stream that can't have any";
        let stream = find(&mut self.sending, id);
        let stream =
            stream.ok_or_else(|| violation(TransportErrorCode::STREAM_STATE_ERROR, reason));
        stream.map(|stream| stream.allow(credit))
    }

    pub fn allow_streams(&mut self, dir: Dir, count: u64) {
        let allowed = &mut self.counts.remote.streams_max[dir as usize];
        *allowed = count.max(*allowed);
    }

    /// Whether [`Streams::write_credit`] has become due.
    pub fn take_credit_due(&mut self) -> bool {
        std::mem::take(&mut self.owes_credit)
    }

    /// Appends all limits of this side. They are few and rarely change, so it is not worth keeping track of which one has.
    pub fn write_credit(&mut self, buffer: &mut Vec<u8>) {
        let one_way_max = self.counts.local.streams_max[Dir::Uni as usize];
        let window = self.window.grant();
        for number in [kind::MAX_STREAMS_UNI, one_way_max, kind::MAX_DATA, window] {
            varint::put(buffer, number);
        }
        for at in 0..self.receiving.len() {
            let (id, stream) = &mut self.receiving[at];
            // One of which nothing was read may not be known to the other side yet.
            if stream.window.has_moved() {
                for number in [kind::MAX_STREAM_DATA, (*id).into(), stream.window.grant()] {
                    varint::put(buffer, number);
                }
            }
        }
    }

    /// Whether bytes wait to be sent.
    #[inline]
    pub fn has_output(&self) -> bool {
        self.sending.iter().any(|(_, stream)| stream.has_output())
            || self.tickets.as_deref().is_some_and(SendStream::has_output)
    }

    /// Whether a packet with this much room takes the last bytes that can be sent before some are acknowledged.
    #[inline]
    pub fn needs_ack(&self, room: usize) -> bool {
        let unsent = self.sending.iter().map(|(_, stream)| stream.unsent_bytes());
        self.kept + PIECE_BYTES_MIN > self.kept_max && unsent.sum::<u64>() <= room as u64
    }

    /// Appends a frame with the most urgent bytes, if there are any and `buffer` is not nearly `end` bytes long.
    #[inline]
    pub fn write_part(&mut self, end: usize, buffer: &mut Vec<u8>) -> Option<Part> {
        if buffer.len() + FRAME_BYTES_MIN > end {
            return None;
        }
        let next = self.sending.iter().position(|(_, each)| each.has_output());
        let (place, stream) = match next {
            Some(at) => {
                let (id, stream) = &mut self.sending[at];
                let kind = kind::STREAM | kind::STREAM_HAS_OFFSET | kind::STREAM_HAS_LENGTH;
                buffer.extend_from_slice(&[kind as u8, u64::from(*id) as u8]);
                (at as u8, stream)
            }
            None => {
                let tickets = self.tickets.as_deref_mut().filter(|it| it.has_output())?;
                buffer.push(kind::CRYPTO as u8);
                (TICKETS, tickets)
            }
        };
        let range = stream.write(end - buffer.len(), buffer);
        Some(Part {
            stream: place,
            bytes: (range.end - range.start) as u16,
            offset: range.start,
        })
    }

    /// A packet with this part was acknowledged, or is lost.
    #[inline]
    pub fn settle(&mut self, part: &Part, fate: Fate) {
        if part.stream == TICKETS {
            return self.settle_tickets(part, fate);
        }
        let (_, stream) = &mut self.sending[usize::from(part.stream)];
        match fate {
            Fate::Acked => self.kept -= stream.acknowledge(part.range()),
            Fate::Lost => stream.lose(part.range()),
        }
    }

    fn settle_tickets(&mut self, part: &Part, fate: Fate) {
        if let Some(tickets) = &mut self.tickets {
            match fate {
                Fate::Acked => _ = tickets.acknowledge(part.range()),
                Fate::Lost => tickets.lose(part.range()),
            }
        }
        self.tickets.take_if(|tickets| tickets.is_empty());
    }
}

#[inline]
fn find<S>(streams: &mut Queue<(StreamId, S)>, id: u64) -> Option<&mut S> {
    let at = streams
        .iter()
        .position(|(each, _)| u64::from(*each) == id)?;
    Some(&mut streams[at].1)
}
