//! The unanswered commands of a session, in the runs in which they were submitted.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::SubmitError;
use crate::ids::{CommandNumber, SessionId, Time};
use crate::queue::Queue;
use crate::wire::client::{
    ClientMessage, Queries, REQUEST_HEADER_BYTES, ReadMode, Request, check_run,
};
use crate::wire::{FRAME_PREFIX_BYTES, Frame, slow_transfer_ns};

use super::latency::Latency;

/// Maximum bytes of a request with its header, if the replicas have their default limit.
pub const REQUEST_BYTES_MAX: usize = 512 * 1024;
/// Maximum bytes of unanswered commands, which are kept so that they can be resent.
pub const OUTSTANDING_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Small runs are merged into requests of up to this many bytes, because admission, batching and replies cost the same
/// for each request.
const MERGE_BYTES_MAX: usize = 64 * 1024;

pub struct Run {
    pub first: CommandNumber,
    pub count: u32,
    /// count × (length u32 | command)
    pub commands: Bytes,
    submitted: Time,
    expired: bool,
}

/// Consecutive runs, from the first unanswered command to the last one submitted.
pub struct Runs {
    runs: Queue<Run>,
    bytes: usize,
    /// Of the commands in one request.
    run_bytes_max: usize,
    /// How many of the first runs were already reported as late.
    expired: usize,
    /// Every command below this number has been answered.
    acknowledged: CommandNumber,
    /// The number of the next command to be submitted.
    next: CommandNumber,
    latency: Latency,
}

impl Run {
    fn end(&self) -> CommandNumber {
        self.first.plus(self.count)
    }
}

impl Runs {
    pub fn new(first: CommandNumber, request_bytes_max: usize) -> Runs {
        Runs {
            runs: Queue::default(),
            bytes: 0,
            run_bytes_max: request_bytes_max.saturating_sub(REQUEST_HEADER_BYTES),
            expired: 0,
            acknowledged: first,
            next: first,
            latency: Latency::default(),
        }
    }

    pub fn acknowledged(&self) -> CommandNumber {
        self.acknowledged
    }

    pub fn next(&self) -> CommandNumber {
        self.next
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Run> {
        self.runs.iter()
    }

    /// How long to wait for an answer: `usual_ns`, unless answers have lately been slow, or the oldest run may take longer to arrive.
    /// A copy would only queue up behind it.
    pub fn patience_ns(&self, usual_ns: u64) -> u64 {
        let bytes = self.iter().next().map_or(0, |run| run.commands.len());
        let usual_ns = usual_ns.max(self.latency.patience_ns());
        usual_ns.max(slow_transfer_ns(bytes))
    }

    /// The oldest run is being answered.
    pub fn note_answer(&mut self, now: Time) {
        if let Some(run) = self.runs.get(0) {
            self.latency.note(now, run.submitted);
        }
    }

    /// Whether a caller has given a run that can be sent.
    pub fn check(&self, commands: &[u8], count: u32) -> Result<(), SubmitError> {
        let (bytes, bytes_max) = (commands.len(), self.run_bytes_max);
        if bytes > bytes_max {
            return Err(SubmitError::TooLong { bytes, bytes_max });
        }
        match count > 0 && check_run(commands, count).is_ok() {
            true => Ok(()),
            false => Err(SubmitError::Malformed { count }),
        }
    }

    /// The run has passed [`Runs::check`].
    pub fn append(&mut self, now: Time, commands: Bytes, count: u32) -> CommandNumber {
        let first = self.next;
        self.next = first.plus(count);
        self.bytes += commands.len();
        self.runs.push_back(Run {
            first,
            count,
            commands,
            submitted: now,
            expired: false,
        });
        first
    }

    /// Discards every command below `end`.
    pub fn acknowledge(&mut self, end: CommandNumber) {
        assert!(
            end > self.acknowledged && end <= self.next,
            "the replies up to {end:?} answer nothing that is outstanding"
        );
        self.acknowledged = end;
        while let Some(run) = self.runs.front_mut() {
            if run.end() > end {
                if run.first < end {
                    let before = run.commands.len();
                    let answered = (end.0 - run.first.0) as u32;
                    skip_items(&mut run.commands, answered);
                    self.bytes -= before - run.commands.len();
                    run.first = end;
                    run.count -= answered;
                }
                return;
            }
            self.bytes -= run.commands.len();
            self.expired -= usize::from(run.expired);
            self.runs.pop_front();
        }
    }

    pub fn clear(&mut self) {
        self.runs = Queue::default();
        self.bytes = 0;
        self.expired = 0;
        self.acknowledged = self.next;
    }

    /// The next run whose deadline has passed. Each run is returned once.
    pub fn expire(&mut self, now: Time, deadline_ns: u64) -> Option<(CommandNumber, u32)> {
        if now < self.expires_at(deadline_ns)? {
            return None;
        }
        let run = &mut self.runs[self.expired];
        run.expired = true;
        self.expired += 1;
        // With a patience beyond their deadline, one query after the other would expire at a silent replica.
        self.latency = Latency::default();
        Some((run.first, run.count))
    }

    /// When the next deadline passes.
    pub fn expires_at(&self, deadline_ns: u64) -> Option<Time> {
        let run = self.runs.get(self.expired)?;
        Some(run.submitted.plus(deadline_ns))
    }

    /// The end of the run that has this outstanding command.
    pub fn end_of(&self, command: CommandNumber) -> CommandNumber {
        self.runs[self.index_of(command)].end()
    }

    fn index_of(&self, command: CommandNumber) -> usize {
        self.runs.partition_point(|run| run.end() <= command)
    }

    /// A request that starts with command `first`, and the number of commands in it.
    pub fn request(&self, session: SessionId, first: CommandNumber) -> (Frame, u32) {
        self.frame(first, |count| {
            ClientMessage::Request(Request {
                session,
                first,
                acknowledged: self.acknowledged,
                count,
                commands: Bytes::new(),
            })
        })
    }

    /// The same for queries.
    pub fn queries(&self, mode: ReadMode, token: u64, first: CommandNumber) -> (Frame, u32) {
        self.frame(first, |count| {
            ClientMessage::Queries(Queries {
                mode,
                token,
                first,
                count,
                queries: Bytes::new(),
            })
        })
    }

    /// A frame that starts with command `first`, and the number of commands in it. `empty` is the message without its
    /// commands.
    fn frame(
        &self,
        first: CommandNumber,
        empty: impl FnOnce(u32) -> ClientMessage,
    ) -> (Frame, u32) {
        assert!(
            first >= self.acknowledged && first < self.next,
            "{first:?} is not outstanding"
        );
        let at = self.index_of(first);
        let mut commands = self.runs[at].commands.clone();
        let skipped = (first.0 - self.runs[at].first.0) as u32;
        skip_items(&mut commands, skipped);
        let mut count = self.runs[at].count - skipped;
        let mut bytes = commands.len();
        let mut end = at + 1;
        while let Some(run) = self.runs.get(end) {
            if bytes + run.commands.len() > MERGE_BYTES_MAX.min(self.run_bytes_max) {
                break;
            }
            bytes += run.commands.len();
            count += run.count;
            end += 1;
        }
        let head = head(&empty(count), bytes);
        if end == at + 1 {
            let head = head.freeze();
            let body = commands;
            return (Frame { head, body }, count);
        }
        let mut whole = head;
        whole.reserve(bytes);
        whole.put_slice(&commands);
        for run in self.runs.iter().take(end).skip(at + 1) {
            whole.put_slice(&run.commands);
        }
        let head = whole.freeze();
        let body = Bytes::new();
        (Frame { head, body }, count)
    }
}

/// Everything in a frame before the commands. It is made from the frame of an empty run by filling in the two lengths,
/// the first and the last field, because the engine only encodes whole messages.
fn head(empty: &ClientMessage, bytes: usize) -> BytesMut {
    let mut head = BytesMut::from(empty.encode());
    let end = head.len();
    let length = (end - FRAME_PREFIX_BYTES + bytes) as u32;
    head[..FRAME_PREFIX_BYTES].copy_from_slice(&length.to_le_bytes());
    head[end - 4..].copy_from_slice(&(bytes as u32).to_le_bytes());
    head
}

/// Removes `count` items from the front of a well-formed run.
pub fn skip_items(run: &mut Bytes, count: u32) {
    for _ in 0..count {
        let length = run.get_u32_le() as usize;
        run.advance(length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(commands: &[&[u8]]) -> (Bytes, u32) {
        let mut out = BytesMut::new();
        for command in commands {
            out.put_u32_le(command.len() as u32);
            out.put_slice(command);
        }
        (out.freeze(), commands.len() as u32)
    }

    fn decode(frame: &Frame) -> Request {
        let mut whole = BytesMut::from(&frame.head[..]);
        whole.put_slice(&frame.body);
        let length = whole.get_u32_le() as usize;
        assert_eq!(length, whole.len());
        match ClientMessage::decode(whole.freeze()).expect("well-formed") {
            ClientMessage::Request(request) => request,
            other => panic!("not a request: {other:?}"),
        }
    }

    #[test]
    fn runs_that_wait_together_become_one_request_and_are_cut_at_any_command() {
        let mut runs = Runs::new(CommandNumber(1), REQUEST_BYTES_MAX);
        for commands in [&[&b"a"[..], b"bb"][..], &[b"ccc"], &[b"", b"e"]] {
            let (commands, count) = run(commands);
            runs.append(Time(0), commands, count);
        }
        let all: [&[u8]; 5] = [b"a", b"bb", b"ccc", b"", b"e"];
        for first in 1..=5 {
            let (frame, count) = runs.request(SessionId(7), CommandNumber(first));
            let request = decode(&frame);
            assert_eq!((request.first.0, request.count), (first, count));
            assert_eq!(
                request.iter().collect::<Vec<_>>(),
                all[first as usize - 1..]
            );
        }
        runs.acknowledge(CommandNumber(2));
        let (frame, _) = runs.request(SessionId(7), CommandNumber(2));
        let request = decode(&frame);
        assert_eq!(request.acknowledged, CommandNumber(2));
        assert_eq!(request.iter().collect::<Vec<_>>(), all[1..]);
    }

    #[test]
    fn a_long_run_is_sent_without_a_copy() {
        let mut runs = Runs::new(CommandNumber(1), REQUEST_BYTES_MAX);
        let (commands, count) = run(&[&[1; MERGE_BYTES_MAX]]);
        runs.append(Time(0), commands.clone(), count);
        runs.append(Time(0), commands.clone(), count);
        let (frame, count) = runs.request(SessionId(7), CommandNumber(1));
        assert_eq!((count, frame.body.as_ptr()), (1, commands.as_ptr()));
    }
}
