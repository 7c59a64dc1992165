//! A connection after its handshake. Times count from its beginning.

mod receive;
mod send;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use quinn_proto::{ConnectionError, ConnectionId, Side, TransportError, TransportErrorCode};
use synod_engine::ids::{Time, earliest};

use super::Settings;
use super::acks::Acks;
use super::closing::Closing;
use super::keys::Keys;
use super::packet_size::PacketSize;
use super::parameters::Parameters;
use super::recovery::Recovery;
use super::recv_stream::RecvStream;
use super::round_trip::RoundTrip;
use super::sent::{Contents, Fate, Notices};
use super::session::Session;
use super::streams::Streams;
use super::violation;

/// A connection is given up or forgotten after so many timeouts at the earliest.
const PATIENCE_TIMEOUTS: u64 = 3;
/// Whatever those timeouts are, a connection that has ended is forgotten after this time. It no longer counts towards any limit.
const CLOSING_NS_MAX: u64 = 3_000_000_000;
/// What TLS may send after the handshake, in all: a few tickets.
const TICKETS_BYTES_MAX: u64 = 64 * 1024;

pub struct Established {
    pub keys: Keys,
    acks: Acks,
    pub streams: Streams,
    pub recovery: Recovery,
    pub remote: SocketAddr,
    local_ip: Option<IpAddr>,
    remote_id: ConnectionId,
    ack_delay_exponent: u32,
    /// Whether the other side can be asked for an acknowledgement.
    takes_requests: bool,
    /// Whether the other side is known to have completed the handshake.
    pub is_confirmed: bool,
    /// What has to be sent besides streams.
    notices: Notices,
    is_ping_due: bool,
    has_path_frames: bool,
    /// The last packet that came, or the first that was sent after it and has to be acknowledged.
    active_at: Time,
    is_answered: bool,
    idle_timeout_ns: u64,
    /// How long the present silence may last: that timeout, or less if an answer was demanded.
    silence_ns_max: u64,
    /// How long it may be silent before it shows that it is alive, and when it does so.
    keep_alive_ns: Option<u64>,
    ping_at: Option<Time>,
    closing: Option<Box<Closing>>,
    pub traffic: Traffic,
    rare: Box<Rare>,
}

/// Since the handshake.
#[derive(Default)]
pub struct Traffic {
    pub received_packets: u64,
    pub sent_trains: u64,
}

/// What few packets need.
struct Rare {
    side: Side,
    session: Session,
    tickets: RecvStream,
    /// How this side wants to be acknowledged.
    ack_packets: u64,
    ack_delay: Duration,
    /// An address from which packets have come, and which has yet to prove that it is the other side's.
    challenge: Option<Challenge>,
    /// The answer that this side owes to such a challenge.
    response: Option<u64>,
    /// Why the connection has ended, until somebody asks.
    lost: Option<ConnectionError>,
}

/// RFC 9000, section 8.2.
struct Challenge {
    to: SocketAddr,
    token: u64,
    /// The size of the packet that is due. Until the address is proved, it gets no more than three times what it has sent.
    due_bytes: Option<usize>,
    again_at: Time,
}

impl Established {
    /// Takes over from a handshake that has just been completed.
    pub fn new(
        now: Time,
        (handshake, session): (&quinn_proto::Connection, &Session),
        settings: &Settings,
    ) -> (Established, Parameters) {
        let (side, local) = (handshake.side(), session.local_parameters());
        let (keys, remote, tickets) = session.finish();
        let mut streams = Streams::new(side, [local, remote], settings.send_window);
        streams.send_tickets(tickets);
        let ack_delay = (settings.ack_delay).max(remote.ack_delay_min.unwrap_or_default());
        let recovery = Recovery::new(
            RoundTrip::guessed(nanos(handshake.rtt())),
            PacketSize::new(settings.discovery, remote.packet_bytes_max),
            // Either may hold until the request is acknowledged.
            nanos(ack_delay.max(remote.ack_delay_max)),
            settings.send_window,
        );
        let keep_alive_ns = settings.keep_alive.map(nanos);
        let idle_timeout_ns = nanos(local.idle_timeout.min(remote.idle_timeout));
        let established = Established {
            keys,
            acks: Acks::new(nanos(local.ack_delay_max)),
            streams,
            recovery,
            remote: handshake.remote_address(),
            local_ip: handshake.local_ip(),
            remote_id: remote.id,
            ack_delay_exponent: remote.ack_delay_exponent,
            takes_requests: remote.ack_delay_min.is_some(),
            is_confirmed: side.is_server(),
            notices: Notices {
                handshake_done: side.is_server(),
                ack_frequency: remote.ack_delay_min.is_some(),
                credit: false,
            },
            is_ping_due: false,
            has_path_frames: false,
            active_at: now,
            is_answered: true,
            idle_timeout_ns,
            silence_ns_max: idle_timeout_ns,
            keep_alive_ns,
            ping_at: keep_alive_ns.map(|ns| now.plus(ns)),
            closing: None,
            traffic: Traffic::default(),
            rare: Box::new(Rare {
                side,
                session: session.clone(),
                tickets: RecvStream::new(TICKETS_BYTES_MAX),
                ack_packets: settings.ack_packets,
                ack_delay,
                challenge: None,
                response: None,
                lost: None,
            }),
        };
        (established, remote)
    }

    /// When something has to be done, even if nothing arrives.
    #[inline]
    pub fn deadline(&self) -> Time {
        if let Some(closing) = &self.closing {
            return closing.until;
        }
        let others = earliest(&[
            self.acks.due(),
            self.loss_deadline(),
            self.recovery.paced_until(),
            self.ping_at,
        ]);
        let idle_at = self.idle_at();
        others.map_or(idle_at, |other| other.min(idle_at))
    }

    /// Until the handshake is confirmed, the other side may lack the keys to acknowledge anything (RFC 9002, section 6.2.1).
    fn loss_deadline(&self) -> Option<Time> {
        self.recovery.loss_deadline().filter(|_| self.is_confirmed)
    }

    fn idle_at(&self) -> Time {
        self.active_at
            .plus(self.silence_ns_max.max(self.patience_ns()))
    }

    fn patience_ns(&self) -> u64 {
        PATIENCE_TIMEOUTS * self.recovery.timeout_ns()
    }

    /// Does what is due. What that gives to send is returned by [`Established::transmit`].
    pub fn expire(&mut self, now: Time) {
        if self.closing.is_some() {
            return;
        }
        if self.idle_at() <= now {
            return self.end(Closing::silent(now), Some(ConnectionError::TimedOut));
        }
        if self.recovery.is_overfull() {
            let reason = "too many packets are not acknowledged";
            return self.fail(now, violation(TransportErrorCode::INTERNAL_ERROR, reason));
        }
        self.is_ping_due |= self.ping_at.take_if(|at| *at <= now).is_some();
        if self.loss_deadline().is_some_and(|at| at <= now) {
            let (streams, notices) = (&mut self.streams, &mut self.notices);
            let settle = |contents: &Contents, fate| settle(contents, fate, streams, notices);
            self.recovery.expire(now, settle);
        }
    }

    pub fn set_ack_frequency(&mut self, packets: u64, delay: Duration) {
        (self.rare.ack_packets, self.rare.ack_delay) = (packets, delay);
    }

    /// Asks for an acknowledgement, which shows both sides that the other one is alive.
    pub fn ping(&mut self) {
        self.is_ping_due = true;
    }

    /// The same with a time limit, unless the idle timeout comes first anyway.
    pub fn demand_answer(&mut self, now: Time, timeout: Duration) {
        if now.plus(nanos(timeout)) < self.active_at.plus(self.silence_ns_max) {
            (self.active_at, self.silence_ns_max) = (now, nanos(timeout));
            self.recovery.owe_probe();
        }
    }

    /// Ends the connection, and tells the other side why.
    pub fn close(&mut self, now: Time, code: u64, reason: &str) {
        let closing = Closing::on_purpose(self.forgotten_at(now), code, reason);
        self.end(closing, None);
    }

    /// The other side has ended the connection, or says that it does not know it.
    pub fn abandon(&mut self, now: Time, reason: ConnectionError) {
        self.end(Closing::silent(self.forgotten_at(now)), Some(reason));
    }

    fn fail(&mut self, now: Time, error: TransportError) {
        let closing = Closing::on_error(self.forgotten_at(now), &error);
        self.end(closing, Some(error.into()));
    }

    fn forgotten_at(&self, now: Time) -> Time {
        now.plus(self.patience_ns().min(CLOSING_NS_MAX))
    }

    /// Its windows are given to others from now on, so it must not keep what is in them.
    fn end(&mut self, closing: Closing, reason: Option<ConnectionError>) {
        if self.closing.is_none() {
            (self.closing, self.rare.lost) = (Some(Box::new(closing)), reason);
            self.streams.discard();
            self.recovery.discard();
        }
    }

    /// Why the connection has ended, if it has done so since the last call and not by [`Established::close`].
    #[inline]
    pub fn take_loss(&mut self) -> Option<ConnectionError> {
        self.closing.as_ref()?;
        self.rare.lost.take()
    }

    pub fn is_closed(&self) -> bool {
        self.closing.is_some()
    }

    /// Whether it can be forgotten.
    pub fn is_over(&self, now: Time) -> bool {
        self.closing.as_ref().is_some_and(|it| it.until <= now)
    }
}

#[inline]
fn settle(contents: &Contents, fate: Fate, streams: &mut Streams, notices: &mut Notices) {
    for part in contents.parts() {
        streams.settle(part, fate);
    }
    if fate == Fate::Lost {
        notices.add(contents.notices);
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
