//! The connection of some clients to one replica, from TLS to its end.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn::ConnectionError;
use quinn_proto::Dir;
use synod_engine::ids::ReplicaId;
use synod_engine::prefetch::Prefetch;
use synod_engine::wire::client::ServerMessage;
use tokio::sync::{Notify, mpsc, oneshot};

use super::keep_alive::{Due, KeepAlive, LOOK_EVERY};
use super::orders::{Call, Callee};
use super::refusal::Refusal;
use super::shared::{Footprint, QUEUE_BYTES_LIMIT, Shared};
use crate::clock::Clock;
use crate::close;
use crate::driver::end::End;
use crate::driver::streams::{InStream, OutStream};
use crate::handshake::{HELLO_FRAME_BYTES_MAX, HandshakeError, Local, PATIENT_HANDSHAKE_MS};
use crate::hello::Hello;
use crate::quic::Connection;
use crate::rate_limited_log;
use crate::tickets::expect_unexpired;
use crate::version::Role;

/// Bytes read before they are passed on.
const READ_BYTES: usize = 1024 * 1024;
/// A call repeats its first packet after 75 and 225 ms, and then not for 300 ms.
const SILENT_AFTER: Duration = Duration::from_millis(200);
/// How long to wait for a replica that is busy.
const PATIENCE: Duration = Duration::from_millis(PATIENT_HANDSHAKE_MS);

pub struct Line {
    /// The number of the call that led to it.
    pub call: u64,
    pub socket: usize,
    pub replica: ReplicaId,
    local: Local,
    clock: Clock,
    clients: Arc<Shared>,
    /// What its clients needed for the last messages.
    footprint: Footprint,
    stage: Stage,
    /// Told when the port of the replica refuses packets.
    doubted: Arc<Notify>,
    /// A replica that is busy with others was given more time.
    was_patient: bool,
    #[expect(dead_code, reason = "somebody waits until it is dropped")]
    held: mpsc::Sender<()>,
}

enum Stage {
    /// TLS is under way, and then the exchange of Hellos, for which there is a stream.
    Calling {
        answered: oneshot::Sender<Result<(), HandshakeError>>,
        ended: oneshot::Sender<(String, Refusal)>,
        streams: Option<(OutStream, InStream)>,
    },
    /// What is sent is kept with the clients.
    Up {
        /// Its place among the connections.
        at: usize,
        ended: oneshot::Sender<(String, Refusal)>,
        input: InStream,
        keep_alive: KeepAlive,
    },
    /// It has ended, and QUIC only tells the other side.
    Closed,
}

/// Buffers in which all connections read, one after the other.
#[derive(Default)]
pub struct Scratch {
    frames: Vec<Bytes>,
    messages: Vec<ServerMessage>,
}

impl Prefetch for Line {
    fn prefetch(&self) {
        self.footprint.prefetch();
    }
}

impl Line {
    pub fn new(call: Call, socket: usize) -> Line {
        let Callee {
            replica,
            local,
            clock,
            clients,
            held,
            ..
        } = call.to;
        Line {
            call: call.number,
            socket,
            replica,
            local,
            clock,
            clients,
            footprint: Footprint::default(),
            stage: Stage::Calling {
                answered: call.answered,
                ended: call.ended,
                streams: None,
            },
            doubted: call.doubted,
            was_patient: false,
            held,
        }
    }

    pub fn clients(&self) -> &Arc<Shared> {
        &self.clients
    }

    /// The port of the replica refuses packets. Returns whether there is no point in waiting for an answer.
    pub fn doubt(&self) -> bool {
        self.doubted.notify_one();
        matches!(self.stage, Stage::Calling { .. })
    }

    /// The time that was given to this stage, `timeout` in all, is over. Returns how much more it gets, and how much it then
    /// has had.
    pub fn expire(
        &mut self,
        quic: &mut Connection,
        timeout: Duration,
    ) -> Result<(Duration, Duration), End> {
        let stats = quic.stats();
        let (received, sent) = (stats.udp_rx.datagrams, stats.udp_tx.datagrams);
        if let Stage::Up { keep_alive, .. } = &mut self.stage {
            match keep_alive.look(received, sent) {
                Due::Nothing => {}
                Due::Ping => quic.ping(),
                Due::End => return Err(End::Unanswered),
            }
            return Ok((LOOK_EVERY, LOOK_EVERY));
        }
        // A replica that has sent anything is there and busy with others, and would have to begin again with the next attempt.
        let is_there = received > 0 || quic.is_established();
        match is_there && !std::mem::replace(&mut self.was_patient, true) {
            true => Ok((PATIENCE, timeout + PATIENCE)),
            false => Err(HandshakeError::TimedOut(timeout).into()),
        }
    }

    /// Tells the clients whether a call that has `lasted` so long should begin again when its replica is said to lead.
    pub fn report_silence(&self, quic: &Connection, lasted: Duration) {
        let is_silent = lasted >= SILENT_AFTER && quic.stats().udp_rx.datagrams == 0;
        let mut clients = self.clients.lock();
        clients.replica(self.replica).note_silence(is_silent);
    }

    /// TLS is done: opens the stream and says Hello. Returns how long the answer may take.
    pub fn greet(&mut self, quic: &mut Connection) -> Result<Duration, End> {
        expect_unexpired(quic.peer_identity(), &self.clock)?;
        if let Stage::Calling { streams, .. } = &mut self.stage
            && let Some(id) = quic.open(Dir::Bi)
        {
            let mut out = OutStream::new(id, QUEUE_BYTES_LIMIT, None);
            self.local = self.local.on(quic.handshake_data());
            let has_room = out.push(&self.local.hello().encode(), &Bytes::new());
            assert!(has_room, "an empty queue accepts anything");
            *streams = Some((out, InStream::new(id, HELLO_FRAME_BYTES_MAX)));
        }
        Ok(self.local.timeout)
    }

    /// Returns whether the replica has said Hello just now, so that the connection can be used.
    pub fn advance(&mut self, at: usize, quic: &mut Connection) -> Result<bool, End> {
        let Stage::Calling {
            streams: Some((_, input)),
            ..
        } = &mut self.stage
        else {
            return Ok(false);
        };
        let Some(frame) = input.one(quic).map_err(HandshakeError::Read)? else {
            return Ok(false);
        };
        input.allow(self.local.frame_bytes_max);
        let hello = Hello::decode(frame, &self.local.hello()).map_err(HandshakeError::from)?;
        hello
            .expect(Some(self.replica))
            .map_err(HandshakeError::from)?;
        let Stage::Calling {
            answered,
            ended,
            streams: Some((mut out, input)),
        } = std::mem::replace(&mut self.stage, Stage::Closed)
        else {
            unreachable!("it was just looked at")
        };
        out.kind_max = self.local.version.kind_max(Role::Client);
        self.clients.connected(self.replica, at, out);
        // Whoever gives up from now on finds the connection in use, and tells the clients.
        if answered.send(Ok(())).is_err() {
            self.clients.left(self.replica);
            return Err(End::Withdrawn);
        }
        self.stage = Stage::Up {
            at,
            ended,
            input,
            keep_alive: KeepAlive::of(quic),
        };
        Ok(true)
    }

    /// Passes on everything that has arrived, and returns when to look at the clients again. `sends` is told which
    /// connections have something to send because of that.
    pub fn read(
        &mut self,
        quic: &mut Connection,
        Scratch { frames, messages }: &mut Scratch,
        mut sends: impl FnMut(usize),
    ) -> Result<Option<Instant>, End> {
        let Stage::Up { input, .. } = &mut self.stage else {
            return Ok(None);
        };
        // Another connection may have ended on a malformed frame, with messages before it.
        messages.clear();
        let mut deadline = None;
        loop {
            let more = input.many(quic, READ_BYTES, frames);
            for frame in frames.drain(..) {
                let message = ServerMessage::decode(frame);
                messages.push(message.map_err(|error| {
                    End::Violation(format!("a frame of replica {}: {error}", self.replica.0))
                })?);
            }
            if !messages.is_empty() {
                (deadline, self.footprint) =
                    self.clients.received(self.replica, messages, &mut sends);
            }
            if !more.map_err(|error| End::Violation(error.to_string()))? {
                return Ok(deadline);
            }
        }
    }

    /// Passes on as much as QUIC accepts. Returns whether clients were waiting for the room that there is now.
    pub fn write(&mut self, quic: &mut Connection) -> bool {
        match &mut self.stage {
            Stage::Calling {
                streams: Some((out, _)),
                ..
            } => {
                out.write(quic);
                false
            }
            Stage::Up { at, .. } => self.clients.write(self.replica, *at, quic),
            Stage::Calling { streams: None, .. } | Stage::Closed => false,
        }
    }

    /// Tells whoever waits for this connection. Returns whether it could be used.
    pub fn end(&mut self, end: End) -> bool {
        match std::mem::replace(&mut self.stage, Stage::Closed) {
            Stage::Calling { answered, .. } => {
                let _ = answered.send(Err(end.into_handshake_error()));
                false
            }
            Stage::Up { ended, .. } => {
                let _ = ended.send(reason(end));
                true
            }
            Stage::Closed => false,
        }
    }
}

/// Why a connection has ended that could be used, and whether the replica refuses its clients.
fn reason(end: End) -> (String, Refusal) {
    match end {
        End::Violation(reason) => (reason, Refusal::None),
        end => {
            let error: ConnectionError = end.into_connection_error();
            let said = rate_limited_log::words(&close::describe(&error));
            (said, Refusal::by(&error))
        }
    }
}
