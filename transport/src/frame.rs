//! Extracts length-prefixed frames (`length: u32 | content`) from the chunks that QUIC delivers.

use std::time::{Duration, Instant};

use bytes::{Buf, Bytes, BytesMut};
use synod_engine::wire::FRAME_PREFIX_BYTES;
use synod_engine::wire::client::RUN_HEAD_BYTES;

use crate::total::{Reservation, Total};

/// Frames of clients up to this length don't suffer from a crowd of longer ones: they have room of their own while they are incomplete,
/// and don't wait behind those if they are skipped.
pub const SHORT_FRAME_BYTES_MAX: usize = 16 * 1024;
/// Long frames leave this fraction of the limit on incomplete ones to short frames.
const SHORT_FRAMES_SHARE: usize = 8;
/// An incomplete frame makes progress with each so many bytes. A limit on its whole time would let a crowd on a narrow link finish none.
const PROGRESS_BYTES: usize = 16 * 1024;
/// If the end of the time for that is noticed later than this fraction of it, the reader itself has stood still.
const LATE_SHARE: u32 = 8;

/// Extracts the frames of one stream. A frame within a single chunk is a slice of it. One that spans several chunks is
/// copied once, into a buffer of its exact size.
pub struct FrameCutter {
    frame_bytes_max: usize,
    prefix: [u8; FRAME_PREFIX_BYTES],
    /// The number of bytes of `prefix` received so far. It is only complete while the content of the frame is not.
    prefix_bytes: usize,
    /// The content of a frame that started in an earlier chunk.
    partial: BytesMut,
    /// Limits the total size of incomplete frames, together with other streams.
    shared: Option<(Total, usize)>,
    held: Option<Held>,
    /// What is still to come of a frame that is skipped.
    skip_bytes: usize,
}

/// The room that an incomplete frame takes from other streams.
struct Held {
    _room: Reservation,
    /// When it must have made progress, and how many times [`PROGRESS_BYTES`] had arrived when that was set.
    due: Option<(Instant, usize)>,
}

/// Why there is no frame. Unless one was only skipped, the connection must be closed, because the next frame cannot be found.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("a frame of {bytes} bytes is over the limit of {bytes_max} bytes")]
    OverLimit { bytes: usize, bytes_max: usize },
    #[error("a frame of no bytes has no kind")]
    Empty,
    #[error("a frame of {} bytes was skipped: too many others are incomplete", .0.bytes)]
    Skipped(SkippedFrame),
    #[error(
        "less than {PROGRESS_BYTES} bytes of an incomplete request arrived in {0:?}: it has to be sent faster"
    )]
    Stalled(Duration),
}

/// A frame that found no room among the incomplete ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedFrame {
    /// Its first [`RUN_HEAD_BYTES`].
    pub head: Bytes,
    /// Its whole length.
    pub bytes: usize,
}

impl FrameCutter {
    pub fn new(frame_bytes_max: usize) -> FrameCutter {
        assert!(frame_bytes_max > 0, "a limit of 0 would refuse every frame");
        FrameCutter {
            frame_bytes_max,
            prefix: [0; FRAME_PREFIX_BYTES],
            prefix_bytes: 0,
            partial: BytesMut::new(),
            shared: None,
            held: None,
            skip_bytes: 0,
        }
    }

    /// From now on, incomplete frames count towards this total, and are skipped if they exceed its limit. Those that are no
    /// longer than what is kept of a skipped one always have room.
    pub fn share(&mut self, unfinished: Total, bytes_max: usize) {
        self.shared = Some((unfinished, bytes_max));
    }

    /// Sets the maximum length, starting with the next frame.
    pub fn allow(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = frame_bytes_max;
    }

    /// Whether an incomplete frame takes shared room.
    pub fn takes_room(&self) -> bool {
        self.held.is_some()
    }

    /// When the frame that takes shared room must have made progress, if there is one. To be asked whenever all that has arrived was
    /// read, and then again at that time.
    pub fn due(
        &mut self,
        now: Instant,
        stall_max: Duration,
    ) -> Result<Option<Instant>, FrameError> {
        let Some(Held { due, .. }) = &mut self.held else {
            return Ok(None);
        };
        let steps = self.partial.len() / PROGRESS_BYTES;
        due.take_if(|(at, before)| *before < steps || now > *at + stall_max / LATE_SHARE);
        let (at, _) = *due.get_or_insert((now + stall_max, steps));
        match now < at {
            true => Ok(Some(at)),
            false => Err(FrameError::Stalled(stall_max)),
        }
    }

    /// The next complete frame without its length prefix, or `None` when `chunk` has been used up.
    pub fn cut(&mut self, chunk: &mut Bytes) -> Result<Option<Bytes>, FrameError> {
        if self.skip_bytes > 0 {
            let available = self.skip_bytes.min(chunk.len());
            chunk.advance(available);
            self.skip_bytes -= available;
        }
        if !self.take_prefix(chunk) {
            return Ok(None);
        }
        let length = u32::from_le_bytes(self.prefix) as usize;
        if length == 0 {
            return Err(FrameError::Empty);
        }
        if length > self.frame_bytes_max {
            return Err(FrameError::OverLimit {
                bytes: length,
                bytes_max: self.frame_bytes_max,
            });
        }
        if self.partial.is_empty() && chunk.len() >= length {
            self.prefix_bytes = 0;
            return Ok(Some(chunk.split_to(length)));
        }
        match chunk.is_empty() {
            true => Ok(None),
            false => self.collect(chunk, length),
        }
    }

    /// Takes what `chunk` has of a frame of `length` bytes that spans several chunks.
    fn collect(&mut self, chunk: &mut Bytes, length: usize) -> Result<Option<Bytes>, FrameError> {
        let mut kept = length;
        if let Some((unfinished, bytes_max)) = &self.shared
            && length > RUN_HEAD_BYTES
        {
            if self.partial.is_empty() {
                let spared = match length > SHORT_FRAME_BYTES_MAX {
                    true => bytes_max / SHORT_FRAMES_SHARE,
                    false => 0,
                };
                let room = unfinished.hold(length, bytes_max - spared);
                self.held = room.map(|room| Held {
                    _room: room,
                    due: None,
                });
            }
            if self.held.is_none() {
                kept = RUN_HEAD_BYTES;
            }
        }
        let missing = kept - self.partial.len();
        self.partial.reserve(missing);
        let available = missing.min(chunk.len());
        self.partial.extend_from_slice(&chunk[..available]);
        chunk.advance(available);
        if available < missing {
            return Ok(None);
        }
        (self.prefix_bytes, self.held, self.skip_bytes) = (0, None, length - kept);
        let content = std::mem::take(&mut self.partial).freeze();
        if kept == length {
            return Ok(Some(content));
        }
        Err(FrameError::Skipped(SkippedFrame {
            head: content,
            bytes: length,
        }))
    }

    /// Takes bytes of the length prefix from `chunk`, and returns whether it is complete.
    fn take_prefix(&mut self, chunk: &mut Bytes) -> bool {
        let missing = FRAME_PREFIX_BYTES - self.prefix_bytes;
        let available = missing.min(chunk.len());
        self.prefix[self.prefix_bytes..self.prefix_bytes + available]
            .copy_from_slice(&chunk[..available]);
        chunk.advance(available);
        self.prefix_bytes += available;
        self.prefix_bytes == FRAME_PREFIX_BYTES
    }
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;
    use proptest::prelude::*;

    use super::*;

    /// The oracle: collects everything in one buffer and then extracts the frames.
    fn naive(mut stream: &[u8]) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        while stream.len() >= 4 {
            let length = u32::from_le_bytes(stream[..4].try_into().expect("four bytes")) as usize;
            if stream.len() < 4 + length {
                break;
            }
            frames.push(stream[4..4 + length].to_vec());
            stream = &stream[4 + length..];
        }
        frames
    }

    fn cut_all(cutter: &mut FrameCutter, chunk: &[u8]) -> Result<Vec<Bytes>, FrameError> {
        let mut chunk = Bytes::copy_from_slice(chunk);
        let mut frames = Vec::new();
        while let Some(frame) = cutter.cut(&mut chunk)? {
            frames.push(frame);
        }
        assert!(chunk.is_empty(), "the cutter left bytes behind");
        Ok(frames)
    }

    proptest! {
        #[test]
        fn any_chunking_gives_the_frames_of_the_naive_cutter(
            contents in prop::collection::vec(prop::collection::vec(any::<u8>(), 1..300), 0..30),
            cuts in prop::collection::vec(1usize..120, 1..60),
            room in 0usize..400,
        ) {
            let mut stream = BytesMut::new();
            for content in &contents {
                stream.put_u32_le(content.len() as u32);
                stream.put_slice(content);
            }
            let mut cutter = FrameCutter::new(300);
            let others = Total::default();
            others.add(1);
            cutter.share(others.clone(), 1 + room);
            // Each frame or its head, with its whole length.
            let mut frames = Vec::new();
            let mut rest = &stream[..];
            for cut in cuts.iter().cycle() {
                if rest.is_empty() {
                    break;
                }
                let (chunk, after) = rest.split_at((*cut).min(rest.len()));
                let mut chunk = Bytes::copy_from_slice(chunk);
                while let Some(outcome) = cutter.cut(&mut chunk).transpose() {
                    frames.push(match outcome {
                        Ok(frame) => (frame.len(), frame),
                        Err(FrameError::Skipped(frame)) => (frame.bytes, frame.head),
                        Err(error) => panic!("{error}"),
                    });
                }
                prop_assert!(chunk.is_empty());
                rest = after;
            }
            let expected = naive(&stream);
            prop_assert_eq!(frames.len(), expected.len());
            for ((bytes, kept), whole) in frames.iter().zip(&expected) {
                prop_assert_eq!(*bytes, whole.len());
                let is_head = *bytes > room && whole.get(..RUN_HEAD_BYTES) == Some(kept);
                prop_assert!(is_head || kept == whole);
            }
            prop_assert_eq!(others.bytes(), 1);
        }
    }

    #[test]
    fn a_frame_inside_one_chunk_is_not_copied() {
        let mut chunk = Bytes::from(vec![3, 0, 0, 0, 7, 8, 9]);
        let content = chunk[4..].as_ptr();
        let frame = FrameCutter::new(16).cut(&mut chunk).expect("fits");
        assert_eq!(frame.expect("whole").as_ptr(), content);
    }

    #[test]
    fn frames_that_do_not_end_are_bounded_together_and_give_back_what_they_held() {
        let unfinished = Total::default();
        let cutter = || {
            let mut cutter = FrameCutter::new(200);
            cutter.share(unfinished.clone(), 250);
            cutter
        };
        let (mut one, mut two) = (cutter(), cutter());
        assert_eq!(cut_all(&mut one, &[200, 0, 0, 0, 1]), Ok(vec![]));
        assert_eq!(cut_all(&mut two, &[100, 0, 0, 0, 1]), Ok(vec![]));
        assert_eq!(unfinished.bytes(), 200);
        let frames = cut_all(&mut one, &[1; 199]);
        assert_eq!(frames.map(|frames| frames.len()), Ok(1));
        // The other one stays skipped, although there is room now.
        let rest = cut_all(&mut two, &[1; 99]);
        assert!(matches!(rest, Err(FrameError::Skipped(_))), "{rest:?}");
        // Content that comes in one piece is never counted.
        assert_eq!(cut_all(&mut one, &[100, 0, 0, 0]), Ok(vec![]));
        assert!(cut_all(&mut one, &[1; 100]).is_ok());
        assert_eq!(unfinished.bytes(), 0);
        assert_eq!(cut_all(&mut one, &[100, 0, 0, 0, 1]), Ok(vec![]));
        assert_eq!(unfinished.bytes(), 100);
        drop(one);
        assert_eq!(unfinished.bytes(), 0);
    }

    #[test]
    fn long_frames_leave_room_for_short_ones() {
        const LONG: usize = 2 * SHORT_FRAME_BYTES_MAX;
        let unfinished = Total::default();
        let begin = |length: usize| {
            let mut cutter = FrameCutter::new(LONG);
            cutter.share(unfinished.clone(), 8 * LONG);
            let beginning = [&(length as u32).to_le_bytes()[..], &[1; 100]].concat();
            cut_all(&mut cutter, &beginning).ok().map(|_| cutter)
        };
        let long: Vec<_> = (0..8).map_while(|_| begin(LONG)).collect();
        let short: Vec<_> = (0..8).map_while(|_| begin(LONG / 2)).collect();
        assert_eq!((long.len(), short.len()), (7, 2));
    }

    /// Two frames arrive in chunks, each at its second. Returns after each one when more is due, or that it was too late.
    fn dues<const N: usize>(chunks: [(u64, usize); N]) -> [Result<Option<u64>, FrameError>; N] {
        const LENGTH: usize = 3 * PROGRESS_BYTES - FRAME_PREFIX_BYTES;
        let mut cutter = FrameCutter::new(LENGTH);
        cutter.share(Total::default(), LENGTH);
        let stream = [&(LENGTH as u32).to_le_bytes()[..], &[1; LENGTH]].concat();
        let (stream, start) = (stream.repeat(2), Instant::now());
        let mut rest = &stream[..];
        chunks.map(|(second, bytes)| {
            cut_all(&mut cutter, rest.split_off(..bytes).unwrap()).unwrap();
            let due = cutter.due(start + Duration::from_secs(second), STALL_MAX)?;
            Ok(due.map(|at| (at - start).as_secs()))
        })
    }

    const STALL_MAX: Duration = Duration::from_secs(10);

    #[test]
    fn a_trickle_is_no_progress() {
        let stalled = Err(FrameError::Stalled(STALL_MAX));
        let found = dues([(0, 10), (9, 1_000), (10, 1)]);
        assert_eq!(found, [Ok(Some(10)), Ok(Some(10)), stalled]);
    }

    #[test]
    fn progress_and_the_next_frame_get_more_time() {
        const STEP: usize = PROGRESS_BYTES;
        let found = dues([(0, 10), (10, STEP), (12, 2 * STEP), (13, 3 * STEP - 10)]);
        assert_eq!(found, [Some(10), Some(20), Some(22), None].map(Ok));
    }

    #[test]
    fn a_reader_that_stood_still_does_not_blame_the_sender() {
        assert_eq!(dues([(0, 10), (12, 0)]), [Some(10), Some(22)].map(Ok));
    }

    #[test]
    fn frames_over_the_limit_and_empty_frames_are_refused() {
        let over = FrameError::OverLimit {
            bytes: 17,
            bytes_max: 16,
        };
        assert_eq!(
            cut_all(&mut FrameCutter::new(16), &[17, 0, 0, 0]),
            Err(over)
        );
        assert_eq!(
            cut_all(&mut FrameCutter::new(16), &[0, 0, 0, 0]),
            Err(FrameError::Empty)
        );
        // A frame of exactly the maximum length is allowed.
        let mut whole = vec![16, 0, 0, 0];
        whole.extend([1; 16]);
        assert_eq!(
            cut_all(&mut FrameCutter::new(16), &whole).map(|frames| frames.len()),
            Ok(1)
        );
    }
}
