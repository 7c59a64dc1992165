//! The stream of a connected client.

use std::time::{Duration, Instant};

use bytes::Bytes;
use synod_engine::ids::ClientId;

use super::clients::Clients;
use super::streams::{InStream, OutStream};
use crate::arrivals::{Arrivals, ClientShare, cost};
use crate::busy::refusals;
use crate::counters::Counters;
use crate::frame::FrameError;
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
    /// It left a request incomplete for too long.
    Stalled(String),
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

    /// Reads what has arrived, as far as this turn allows, and refuses requests for which there is no room. If one remains incomplete,
    /// this returns when it must have made progress, and how long it has for that.
    pub fn read(
        &mut self,
        quic: &mut Connection,
        limits: &Limits,
        arrivals: &mut Arrivals,
        counters: &Counters,
        (clients, now): (&mut Clients, Instant),
    ) -> Result<Option<(Instant, Duration)>, ClientEnd> {
        let mut frames = Vec::new();
        while let Some(allowance) = clients.allowance(self.id) {
            let bytes_max = allowance.min(READ_BYTES);
            let (more, skipped_frame) = match self.input.many(quic, bytes_max, &mut frames) {
                Ok(more) => (more, None),
                Err(FrameReadError::Frame(FrameError::Skipped(frame))) => (true, Some(frame)),
                Err(FrameReadError::Frame(error)) => {
                    return Err(ClientEnd::Violation(error.to_string()));
                }
                Err(FrameReadError::Finished | FrameReadError::Stream(_)) => {
                    return Err(ClientEnd::Finished);
                }
            };
            if clients.note_read(self.id, frames.iter().map(cost).sum(), more) {
                counters.client_read_waits.add(1);
            }
            if !frames.is_empty() {
                let bytes: usize = frames.iter().map(Bytes::len).sum();
                counters
                    .client_received
                    .add(frames.len() as u64, bytes as u64);
                arrivals.offer_client(&mut self.share, &mut frames);
            }
            let turn_us = |bytes| clients.return_times.skip(now, bytes);
            for refusal in refusals(&mut frames, skipped_frame, limits.busy_retry_us, turn_us) {
                counters.inbox_refused.add(1);
                let refused = refusal.map_err(|error| ClientEnd::Violation(error.to_string()))?;
                if !self.out.push(&refused, &Bytes::new()) {
                    return Err(ClientEnd::Violation("refusals are not read".to_owned()));
                }
            }
            if !more {
                let stall_max = Duration::from_millis(limits.request_stall_ms_max);
                return match self.input.due(now, stall_max) {
                    Ok(due) => Ok(due.map(|due| (due, stall_max))),
                    Err(error) => Err(ClientEnd::Stalled(error.to_string())),
                };
            }
        }
        self.input.release_packets(quic);
        Ok(None)
    }
}
