//! The beginning of a connection, which quinn handles.

use std::net::SocketAddr;
use std::time::Instant;

use bytes::BytesMut;
use quinn_proto::{ConnectionError, ConnectionEvent, EcnCodepoint, Transmit};

use super::Settings;

pub struct Handshake {
    pub quinn: quinn_proto::Connection,
    pub settings: Settings,
    /// A packet that has overtaken the end of the handshake.
    pub early: Option<((SocketAddr, Option<EcnCodepoint>), BytesMut)>,
    pub lost: Option<ConnectionError>,
    /// When a caller's handshake had failed, and nothing was left to tell it. Quinn would keep the connection for as long as the caller
    /// chooses, which may be a minute, and nothing counts it any more.
    pub ended_at: Option<Instant>,
    pub silence: Silence,
}

/// Whether a caller says nothing more after its first packets until it is answered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Silence {
    None,
    Due,
    Begun,
}

impl Handshake {
    pub fn new(quinn: quinn_proto::Connection, settings: Settings) -> Handshake {
        Handshake {
            quinn,
            settings,
            early: None,
            lost: None,
            ended_at: None,
            silence: Silence::None,
        }
    }

    pub fn receive(&mut self, packets: ConnectionEvent) {
        self.silence = Silence::None;
        self.quinn.handle_event(packets);
    }

    /// Writes up to `packets_max` datagrams to `buffer`, which is empty.
    pub fn transmit(
        &mut self,
        now: Instant,
        packets_max: usize,
        buffer: &mut Vec<u8>,
    ) -> Option<Transmit> {
        while let Some(transmit) = self.quinn.poll_transmit(now, packets_max, buffer) {
            if self.silence != Silence::Begun {
                // Quinn would never connect over a path that drops markable packets.
                return Some(Transmit {
                    ecn: None,
                    ..transmit
                });
            }
            // To quinn, the network has lost them.
            buffer.clear();
        }
        if self.silence == Silence::Due {
            self.silence = Silence::Begun;
        }
        None
    }
}
