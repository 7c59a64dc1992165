//! The stream of a connected client.

use std::time::Instant;

use bytes::Bytes;
use synod_engine::ids::ClientId;

use super::streams::{InStream, OutStream};
use crate::arrivals::{Arrivals, ClientShare};
use crate::counters::Counters;
use crate::gateway::busy;
use crate::holder::ClientIdentity;
use crate::limits::Limits;
use crate::quic::Connection;
use crate::reader::FrameReadError;

/// Bytes read before the arrivals and the refusals are updated.
const READ_BYTES: usize = 1024 * 1024;

pub struct ClientStream {
    pub id: ClientId,
    /// The client that its certificate identifies.
    pub identity: ClientIdentity,
    pub out: OutStream,
    input: InStream,
    share: ClientShare,
    /// Its part of the windows of all clients.
    pub granted_bytes: usize,
    /// When it was let in.
    pub since: Instant,
}

/// Why a client is disconnected after reading from it.
pub enum ClientEnd {
    /// It ended its stream.
    Finished,
    /// It broke the protocol.
    Violation(String),
}

impl ClientStream {
    pub fn new(
        id: ClientId,
        identity: ClientIdentity,
        (out, input): (OutStream, InStream),
        granted_bytes: usize,
        since: Instant,
    ) -> ClientStream {
        ClientStream {
            id,
            identity,
            out,
            input,
            share: ClientShare::new(id),
            granted_bytes,
            since,
        }
    }

    /// Passes on as much as QUIC accepts.
    pub fn write(&mut self, quic: &mut Connection) {
        self.out.write(quic);
    }

    /// Reads everything that has arrived, and refuses requests for which there is no room.
    pub fn read(
        &mut self,
        quic: &mut Connection,
        limits: &Limits,
        arrivals: &mut Arrivals,
        counters: &Counters,
    ) -> Result<(), ClientEnd> {
        let mut frames = Vec::new();
        loop {
            let more = self.input.many(quic, READ_BYTES, &mut frames);
            let more = more.map_err(|error| match error {
                FrameReadError::Frame(error) => ClientEnd::Violation(error.to_string()),
                FrameReadError::Finished | FrameReadError::Stream(_) => ClientEnd::Finished,
            })?;
            if !frames.is_empty() {
                let bytes: usize = frames.iter().map(Bytes::len).sum();
                counters
                    .client_received
                    .add(frames.len() as u64, bytes as u64);
                arrivals.offer_client(&mut self.share, &mut frames);
            }
            for frame in frames.drain(..) {
                counters.inbox_refused.add(1);
                let refused = busy(frame, limits.busy_retry_us)
                    .map_err(|error| ClientEnd::Violation(error.to_string()))?;
                if !self.out.push(&refused, &Bytes::new()) {
                    return Err(ClientEnd::Violation("refusals are not read".to_owned()));
                }
            }
            if !more {
                return Ok(());
            }
        }
    }
}
