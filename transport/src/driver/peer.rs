//! The lanes of an identified peer.

use std::collections::VecDeque;

use bytes::Bytes;
use quinn_proto::Dir;
use synod_engine::ids::ReplicaId;
use synod_engine::wire::{Frame, Lane};

use super::greeting::Greeted;
use super::hints::Hints;
use super::streams::{InStream, OutStream};
use crate::arrivals::Arrivals;
use crate::counters::{Counters, lane_index};
use crate::handshake::lane_of;
use crate::quic::Connection;
use crate::reader::FrameReadError;

/// Bytes read from a lane before looking again for room among the arrivals.
const READ_BYTES: usize = 1024 * 1024;

pub struct PeerStreams {
    pub peer: ReplicaId,
    /// In the order of [`Lane::ALL`].
    out: [OutLane; 3],
    /// It knows messages of kinds up to this.
    kind_max: u8,
    /// The queue of the Data lane was full, and the engine has not been told yet.
    has_dropped: bool,
    input: Vec<InLane>,
    pub has_other_limits: bool,
    pub hints: Hints,
}

struct OutLane {
    stream: OutStream,
    /// The lengths of the frames that QUIC has not accepted in full, and their sum.
    lengths: VecDeque<u32>,
    bytes: usize,
}

struct InLane {
    /// Unknown until the first byte has arrived.
    lane: Option<Lane>,
    stream: InStream,
    /// There was no room for what it holds.
    waits: bool,
}

impl PeerStreams {
    pub fn new(greeted: Greeted, has_other_limits: bool) -> PeerStreams {
        PeerStreams {
            peer: greeted.peer,
            out: greeted.lanes.map(OutLane::new),
            kind_max: greeted.kind_max,
            has_dropped: false,
            input: vec![InLane {
                lane: Some(Lane::Control),
                stream: greeted.control,
                waits: false,
            }],
            has_other_limits,
            hints: Hints::default(),
        }
    }

    /// Queues a frame, or drops and counts it.
    pub fn send(&mut self, lane: Lane, frame: &Frame, counters: &Counters) {
        let at = lane_index(lane);
        if frame.kind() > self.kind_max {
            counters.link_dropped_frames.add(1);
        } else if self.out[at].push(frame) {
            counters.sent[at].add(1, frame.len() as u64);
        } else {
            self.has_dropped |= lane == Lane::Data;
            counters.link_full_frames.add(1);
            counters.link_dropped_frames.add(1);
        }
    }

    /// Passes on as much as QUIC accepts, Control first.
    pub fn write(&mut self, quic: &mut Connection) {
        for lane in &mut self.out {
            lane.write(quic);
        }
    }

    /// Of the Data lane.
    pub fn unsent_bytes(&self, quic: &Connection) -> usize {
        self.out[lane_index(Lane::Data)].stream.unsent_bytes(quic)
    }

    /// The number of frames that QUIC has not accepted yet.
    pub fn frames(&self) -> u64 {
        self.out.iter().map(|lane| lane.lengths.len() as u64).sum()
    }

    /// Whether frames are waiting for room among the arrivals.
    pub fn waits(&self) -> bool {
        self.input.iter().any(|lane| lane.waits)
    }

    /// Reads everything that has arrived, as far as there is room. Fails with a reason if the peer breaks the protocol.
    pub fn read(
        &mut self,
        quic: &mut Connection,
        frame_bytes_max: usize,
        arrivals: &mut Arrivals,
        counters: &Counters,
    ) -> Result<(), String> {
        // The peer acknowledges the last of the queue, so there is always a read after that has left.
        if self.has_dropped && self.out[lane_index(Lane::Data)].bytes == 0 {
            self.has_dropped = false;
            arrivals.push_link_ready(self.peer);
        }
        while let Some(id) = quic.accept(Dir::Uni) {
            self.input.push(InLane {
                lane: None,
                stream: InStream::new(id, frame_bytes_max),
                waits: false,
            });
        }
        let mut frames = Vec::new();
        for at in 0..self.input.len() {
            let Some(lane) = self.name(at, quic)? else {
                continue;
            };
            let traffic = &counters.received[lane_index(lane)];
            let input = &mut self.input[at];
            loop {
                // Not reading slows the peer down, because its stream runs out of credit. Control has a separate
                // limit, so heartbeats pass while data waits.
                if !arrivals.has_room(lane) {
                    if !std::mem::replace(&mut input.waits, true) {
                        arrivals.note_wait(lane);
                    }
                    break;
                }
                input.waits = false;
                let more = input.stream.many(quic, READ_BYTES, &mut frames);
                let more = more.map_err(|error| match error {
                    FrameReadError::Frame(error) => error.to_string(),
                    FrameReadError::Finished | FrameReadError::Stream(_) => {
                        "the peer ended a lane".to_owned()
                    }
                })?;
                if !frames.is_empty() {
                    let bytes: usize = frames.iter().map(Bytes::len).sum();
                    traffic.add(frames.len() as u64, bytes as u64);
                    arrivals.push_peer(self.peer, lane, &mut frames);
                }
                if !more {
                    break;
                }
            }
        }
        Ok(())
    }

    /// The lane of a stream, if it is known. Data and Bulk may be opened in either order, but only once each.
    fn name(&mut self, at: usize, quic: &mut Connection) -> Result<Option<Lane>, String> {
        if let Some(lane) = self.input[at].lane {
            return Ok(Some(lane));
        }
        let unnamed = |_| "a stream names no lane".to_owned();
        let Some(byte) = self.input[at].stream.byte(quic).map_err(unnamed)? else {
            return Ok(None);
        };
        let lane = lane_of(byte).map_err(|_| "a stream names no lane".to_owned())?;
        if self.input.iter().any(|input| input.lane == Some(lane)) {
            return Err("a lane was opened twice".to_owned());
        }
        self.input[at].lane = Some(lane);
        Ok(Some(lane))
    }
}

impl OutLane {
    fn new(stream: OutStream) -> OutLane {
        OutLane {
            stream,
            lengths: VecDeque::new(),
            bytes: 0,
        }
    }

    /// Returns whether there was room.
    fn push(&mut self, frame: &Frame) -> bool {
        let has_room = self.stream.push(&frame.head, &frame.body);
        if has_room {
            self.lengths.push_back(frame.len() as u32);
            self.bytes += frame.len();
        }
        has_room
    }

    fn write(&mut self, quic: &mut Connection) {
        self.stream.write(quic);
        while let Some(first) = self.lengths.front().map(|length| *length as usize)
            && self.bytes - first >= self.stream.bytes()
        {
            self.lengths.pop_front();
            self.bytes -= first;
        }
    }
}
