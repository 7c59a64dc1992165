//! What follows from a packet.

use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use quinn_proto::coding::Codec;
use quinn_proto::{
    ApplicationClose, ConnectionClose, ConnectionError, EcnCodepoint, TransportError,
    TransportErrorCode as Code, VarInt,
};
use ring::rand::{SystemRandom, generate};
use synod_engine::ids::Time;

use super::{Challenge, Established, TICKETS_BYTES_MAX, nanos, settle, violation};
use crate::path::MTU_MIN;
use crate::quic::frames::{Ack, Frame};
use crate::quic::varint;

impl Established {
    /// Takes in a packet that bears the id of this connection. Anybody may have written it.
    pub fn receive(
        &mut self,
        now: Time,
        (from, mark): (SocketAddr, Option<EcnCodepoint>),
        packet: BytesMut,
    ) {
        if let Some(closing) = &mut self.closing {
            return closing.hear();
        }
        // Only the caller may move (RFC 9000, section 9).
        if from != self.remote && self.rare.side.is_client() {
            return;
        }
        if let Err(error) = self.take_in(now, (from, mark), packet) {
            self.fail(now, error);
        }
    }

    fn take_in(
        &mut self,
        now: Time,
        (from, mark): (SocketAddr, Option<EcnCodepoint>),
        mut packet: BytesMut,
    ) -> Result<(), TransportError> {
        let expected = self.acks.expected();
        let Some((number, frames)) = self.keys.open(&mut packet, expected)? else {
            return Ok(());
        };
        if !self.acks.insert(now, number, mark) {
            return Ok(());
        }
        self.traffic.received_packets += 1;
        (self.active_at, self.is_answered) = (now, true);
        self.silence_ns_max = self.idle_timeout_ns;
        self.ping_at = self.keep_alive_ns.map(|ns| now.plus(ns));
        let packet = packet.freeze();
        let (mut rest, mut needs_ack, mut has_ack) = (&packet[frames], false, false);
        while !rest.is_empty() && self.closing.is_none() {
            let frame = Frame::take(&mut rest);
            let malformed = || violation(Code::FRAME_ENCODING_ERROR, "a frame is malformed");
            let frame = frame.ok_or_else(malformed)?;
            needs_ack |= !matches!(frame, Frame::Ack(_) | Frame::Padding);
            match frame {
                Frame::Stream(part) => self.streams.receive(&part, &packet)?,
                // No honest packet has a second one, and hundreds of them would take long.
                Frame::Ack(_) if std::mem::replace(&mut has_ack, true) => {}
                Frame::Ack(ack) => self.acknowledge(now, &ack)?,
                Frame::Padding => {}
                other => self.take_in_rare(now, from, other)?,
            }
        }
        if needs_ack {
            self.acks.owe(now, number);
        }
        if from != self.remote && number >= expected {
            self.challenge(now, from, packet.len());
        }
        Ok(())
    }

    fn acknowledge(&mut self, now: Time, ack: &Ack<'_>) -> Result<(), TransportError> {
        if ack.newest.end > self.keys.next_number() {
            let reason = "a packet was acknowledged before it was sent";
            return Err(violation(Code::PROTOCOL_VIOLATION, reason));
        }
        self.acks.confirm(ack);
        let delay_ns = ack.delay.saturating_mul(1_000 << self.ack_delay_exponent);
        let (streams, notices, mut is_agreed) = (&mut self.streams, &mut self.notices, false);
        (self.recovery).acknowledge(now, (ack, delay_ns), |contents, fate| {
            is_agreed |= contents.notices.ack_frequency && fate == super::Fate::Acked;
            settle(contents, fate, streams, notices);
        });
        if is_agreed {
            self.recovery.ack_delay_ns = nanos(self.rare.ack_delay);
        }
        Ok(())
    }

    fn take_in_rare(
        &mut self,
        now: Time,
        from: SocketAddr,
        frame: Frame<'_>,
    ) -> Result<(), TransportError> {
        match frame {
            Frame::Stream(_) | Frame::Ack(_) | Frame::Padding | Frame::Ping => {}
            Frame::ImmediateAck => self.acks.hurry(now),
            Frame::AckFrequency(asked) => {
                self.acks.set_frequency(now, &asked);
                self.recovery.own_ack_delay_ns = asked.delay_max_us.saturating_mul(1_000);
            }
            Frame::MaxData(credit) => self.streams.allow(credit),
            Frame::MaxStreamData { id, credit } => self.streams.allow_stream(id, credit)?,
            Frame::MaxStreams(dir, count) => self.streams.allow_streams(dir, count),
            Frame::ResetStream { id } => self.streams.reset(id)?,
            Frame::HandshakeDone | Frame::Crypto { .. } if self.rare.side.is_server() => {
                let reason = "a caller has sent what only a replica may";
                return Err(violation(Code::PROTOCOL_VIOLATION, reason));
            }
            Frame::HandshakeDone => self.is_confirmed = true,
            Frame::Crypto { offset, data } => {
                let rare = &mut *self.rare;
                rare.tickets
                    .insert(offset, Bytes::copy_from_slice(data), TICKETS_BYTES_MAX)?;
                while let Ok(Some(chunk)) = rare.tickets.read() {
                    rare.session.read(&chunk)?;
                }
            }
            // Further ids would only hide from observers that a connection has moved.
            Frame::NewConnectionId { retired_end: 0 } => {}
            Frame::NewConnectionId { .. } => {
                let reason = "Synod keeps the first connection id, so it must not be retired";
                return Err(violation(Code::CONNECTION_ID_LIMIT_ERROR, reason));
            }
            Frame::PathChallenge(token) if from == self.remote => {
                (self.rare.response, self.has_path_frames) = (Some(token), true);
            }
            // That address is challenged itself, and gets its answers when it has passed.
            Frame::PathChallenge(_) => {}
            Frame::PathResponse(token) => self.move_on(now, token),
            Frame::TransportClose { code, reason } => self.abandon(now, failure(code, reason)),
            Frame::ApplicationClose { code, reason } => {
                let close = ApplicationClose {
                    error_code: VarInt::from_u64(code).expect("it was one"),
                    reason: Bytes::copy_from_slice(reason),
                };
                self.abandon(now, ConnectionError::ApplicationClosed(close));
            }
        }
        Ok(())
    }

    /// The newest packet has come from another address, as happens when a NAT has forgotten the connection. Somebody may also have
    /// copied it there, so nothing else is sent to that address until it has answered.
    #[cold]
    fn challenge(&mut self, now: Time, from: SocketAddr, bytes: usize) {
        let rare = &mut *self.rare;
        rare.challenge.take_if(|challenge| challenge.to != from);
        let challenge = rare.challenge.get_or_insert_with(|| Challenge {
            to: from,
            token: unpredictable(),
            due_bytes: None,
            again_at: now,
        });
        if challenge.again_at <= now {
            challenge.again_at = now.plus(self.recovery.timeout_ns());
            challenge.due_bytes = Some((3 * bytes).min(usize::from(MTU_MIN)));
            self.has_path_frames = true;
        }
    }

    fn move_on(&mut self, now: Time, token: u64) {
        // Each move sends probes, whatever the window says. A caller that acknowledges nothing must not pile them up.
        if self.recovery.has_room_for_probes()
            && let Some(passed) = self.rare.challenge.take_if(|it| it.token == token)
        {
            let former = std::mem::replace(&mut self.remote, passed.to);
            self.recovery.moved(now, former.ip() != passed.to.ip());
        }
    }
}

/// Not even the other side may be able to guess it. It has no effect on a simulation, since it only travels encrypted.
fn unpredictable() -> u64 {
    let random = generate(&SystemRandom::new()).expect("the system has random numbers");
    u64::from_le_bytes(random.expose())
}

/// The other side says that QUIC or TLS has failed.
fn failure(code: u64, reason: &[u8]) -> ConnectionError {
    // Quinn makes a code only from the form in which it travels.
    let mut written = Vec::new();
    varint::put(&mut written, code);
    ConnectionError::ConnectionClosed(ConnectionClose {
        error_code: Code::decode(&mut &written[..]).expect("it was just written"),
        frame_type: None,
        reason: Bytes::copy_from_slice(reason),
    })
}
