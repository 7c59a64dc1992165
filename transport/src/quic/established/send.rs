//! Which packets leave, and what is in them.

use std::net::SocketAddr;

use quinn_proto::{EcnCodepoint, Transmit};
use synod_engine::ids::Time;

use super::Established;
use crate::path::MTU_MIN;
use crate::quic::frames::kind;
use crate::quic::keys::TAG_BYTES;
use crate::quic::sent::{Contents, Sent};
use crate::quic::varint;

/// Packets are padded to a multiple of this. Those of different connections then mostly have the same size, and leave as one train.
const SIZE_STEP: usize = 16;
/// The other side is asked to report a gap at once when so many packets have come after it. A second one may never come.
const GAP_PACKETS: u64 = 1;

/// Why a packet is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// There is something to say, and room for it on the path.
    Contents,
    /// An acknowledgement is overdue, or the connection is in doubt. This packet is small, in case large ones no longer arrive.
    Probe,
    /// An acknowledgement can wait no longer.
    Ack,
}

impl Established {
    /// Writes up to `packets_max` packets to `buffer`, which is empty. Only the last one may be shorter than the others.
    pub fn transmit(
        &mut self,
        now: Time,
        packets_max: usize,
        buffer: &mut Vec<u8>,
    ) -> Option<Transmit> {
        if self.keys.are_worn() && self.closing.is_none() {
            let renewed = (self.keys).renew(self.recovery.acked_end(), self.is_confirmed);
            renewed.unwrap_or_else(|error| self.fail(now, error));
        }
        if self.closing.is_some() || self.has_path_frames {
            return self.transmit_rare(now, packets_max, buffer);
        }
        let (full_bytes, mut packets) = (usize::from(self.recovery.size.packet_bytes()), 0);
        // An acknowledgement by itself is never markable, since nothing would show that a path drops it for that.
        let mut is_markable = false;
        while packets < packets_max
            && let Some(purpose) = self.next_purpose(now)
        {
            packets += 1;
            is_markable |= purpose != Purpose::Ack;
            if self.write_packet(now, purpose, buffer) < full_bytes {
                break;
            }
        }
        if packets == 0 {
            // The other side has to be able to read a probe, or its loss would mean nothing.
            let size = self.is_confirmed.then_some(&mut self.recovery.size)?;
            let bytes = size.next_probe(now)?;
            self.write_size_probe(now, bytes, buffer);
            is_markable = true;
        }
        let mut train = self.train(self.remote, (packets > 1).then_some(full_bytes), buffer);
        train.ecn = (is_markable && self.recovery.marking.is_on(now)).then_some(EcnCodepoint::Ect0);
        Some(train)
    }

    #[inline]
    fn next_purpose(&mut self, now: Time) -> Option<Purpose> {
        self.notices.credit |= self.streams.take_credit_due();
        if self.recovery.take_probe() {
            return Some(Purpose::Probe);
        }
        if !self.streams.has_output() && self.notices.is_empty() && !self.is_ping_due {
            self.recovery.rest();
        } else if self.recovery.may_send(now) {
            return Some(Purpose::Contents);
        }
        self.acks.due().filter(|due| *due <= now)?;
        Some(Purpose::Ack)
    }

    /// Returns its size.
    fn write_packet(&mut self, now: Time, purpose: Purpose, buffer: &mut Vec<u8>) -> usize {
        let bytes_max = usize::from(match purpose {
            Purpose::Probe => MTU_MIN,
            Purpose::Contents | Purpose::Ack => self.recovery.size.packet_bytes(),
        });
        let start = buffer.len();
        let packet = (self.keys).begin(&self.remote_id, self.recovery.acked_end(), buffer);
        let number = packet.number;
        self.acks.write(now, number, buffer);
        let end = start + bytes_max - TAG_BYTES;
        let contents = (purpose != Purpose::Ack).then(|| self.write_contents(purpose, end, buffer));
        let is_watched = purpose == Purpose::Contents && self.recovery.is_lossy(now);
        if is_watched && !self.streams.has_output() && buffer.len() < end {
            self.ask_for_ack(buffer);
        }
        let bytes = buffer.len() - start + TAG_BYTES;
        assert!(bytes <= bytes_max, "the frames do not fit into the packet");
        // Padding must not make a packet need fragments.
        let mtu = usize::from(self.recovery.size.mtu());
        let padded_max = bytes_max.min(if bytes <= mtu { mtu } else { usize::MAX });
        let padded = bytes.next_multiple_of(SIZE_STEP).min(padded_max);
        let bytes = self.keys.seal(packet, padded, buffer);
        if let Some(contents) = contents {
            self.note_sent(now, (number, bytes as u16), contents, false);
        }
        bytes
    }

    /// Appends frames that have to be acknowledged, at least one, until `buffer` has `end` bytes.
    fn write_contents(&mut self, purpose: Purpose, end: usize, buffer: &mut Vec<u8>) -> Contents {
        let mut contents = Contents {
            notices: std::mem::take(&mut self.notices),
            ..Contents::default()
        };
        let is_last = self.streams.needs_ack(end - buffer.len());
        if purpose == Purpose::Probe || is_last || self.recovery.needs_ack(self.keys.next_number())
        {
            self.ask_for_ack(buffer);
        } else if self.is_ping_due {
            varint::put(buffer, kind::PING);
        }
        self.is_ping_due = false;
        if contents.notices.handshake_done {
            varint::put(buffer, kind::HANDSHAKE_DONE);
        }
        if contents.notices.ack_frequency {
            let (sequence, packets) = (0, self.rare.ack_packets);
            let delay_us = self.rare.ack_delay.as_micros() as u64;
            for number in [
                kind::ACK_FREQUENCY,
                sequence,
                packets,
                delay_us,
                GAP_PACKETS,
            ] {
                varint::put(buffer, number);
            }
        }
        if contents.notices.credit {
            self.streams.write_credit(buffer);
        }
        for part in &mut contents.parts {
            match self.streams.write_part(end, buffer) {
                Some(written) => *part = written,
                None => break,
            }
        }
        contents
    }

    fn ask_for_ack(&self, buffer: &mut Vec<u8>) {
        match self.takes_requests {
            true => varint::put(buffer, kind::IMMEDIATE_ACK),
            false => varint::put(buffer, kind::PING),
        }
    }

    fn write_size_probe(&mut self, now: Time, bytes: u16, buffer: &mut Vec<u8>) {
        let packet = (self.keys).begin(&self.remote_id, self.recovery.acked_end(), buffer);
        let number = packet.number;
        self.ask_for_ack(buffer);
        self.keys.seal(packet, usize::from(bytes), buffer);
        self.note_sent(now, (number, bytes), Contents::default(), true);
    }

    #[inline]
    fn note_sent(
        &mut self,
        now: Time,
        (number, bytes): (u64, u16),
        contents: Contents,
        is_size_probe: bool,
    ) {
        if std::mem::take(&mut self.is_answered) {
            self.active_at = now;
        }
        self.recovery.sent(Sent {
            number,
            at: now,
            bytes,
            is_size_probe,
            is_acked: false,
            contents,
        });
    }

    /// Frames that travel alone, and are only repeated if the other side gives a reason.
    #[cold]
    fn transmit_rare(
        &mut self,
        now: Time,
        packets_max: usize,
        buffer: &mut Vec<u8>,
    ) -> Option<Transmit> {
        let path_frame = |kind, token: u64| [&[kind as u8][..], &token.to_be_bytes()].concat();
        let (to, frame, bytes_min) = if let Some(closing) = &mut self.closing {
            (self.remote, closing.take_frame()?.to_vec(), 0)
        } else if let Some(token) = self.rare.response.take() {
            let frame = path_frame(kind::PATH_RESPONSE, token);
            (self.remote, frame, usize::from(MTU_MIN))
        } else if let Some(challenge) = &mut self.rare.challenge
            && let Some(bytes) = challenge.due_bytes.take()
        {
            let frame = path_frame(kind::PATH_CHALLENGE, challenge.token);
            (challenge.to, frame, bytes)
        } else {
            self.has_path_frames = false;
            return self.transmit(now, packets_max, buffer);
        };
        let packet = (self.keys).begin(&self.remote_id, self.recovery.acked_end(), buffer);
        buffer.extend_from_slice(&frame);
        self.keys.seal(packet, bytes_min, buffer);
        Some(self.train(to, None, buffer))
    }

    fn train(&mut self, to: SocketAddr, segment_size: Option<usize>, buffer: &[u8]) -> Transmit {
        self.traffic.sent_trains += 1;
        Transmit {
            destination: to,
            ecn: None,
            size: buffer.len(),
            segment_size,
            src_ip: self.local_ip,
        }
    }

    /// What an address has to send back to pass its challenge.
    #[cfg(test)]
    pub fn token(&self) -> Option<u64> {
        Some(self.rare.challenge.as_ref()?.token)
    }

    /// Its TLS.
    #[cfg(test)]
    pub fn session(&self) -> &crate::quic::session::Session {
        &self.rare.session
    }

    /// A packet with any frames at all, as a hostile peer might send.
    #[cfg(test)]
    pub fn forge(&mut self, frames: &[u8]) -> Vec<u8> {
        let mut buffer = Vec::new();
        let packet = self.keys.begin(&self.remote_id, 0, &mut buffer);
        buffer.extend_from_slice(frames);
        self.keys.seal(packet, 0, &mut buffer);
        buffer
    }
}
