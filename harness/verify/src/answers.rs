//! What clients were answered, as hashes that can be compared with what a replay answers.
//!
//! A hash is over a block of a session's replies, each with its length in front: as they stand in a frame, however the
//! frames were cut. A replay that begins in the middle compares the blocks that it has from their start on. Blocks grow with
//! their numbers, so that the end of a slow client's replies has some too.

use synod_records::verdict::Answers;
use xxhash_rust::xxh3::Xxh3;

/// A block has at least so many replies. So many blocks have the same length before that doubles.
const BLOCK_MIN: u64 = 16;
const BLOCK_MAX: u64 = 65_536;

/// The replies of a session that one hash is over.
#[derive(Clone, Copy)]
struct Block {
    /// Its place among the hashes.
    index: u64,
    first: u64,
    last: u64,
}

impl Block {
    /// The one with the reply to this command.
    fn of(command: u64) -> Block {
        let before = command - 1;
        let shift = (before / BLOCK_MIN).clamp(BLOCK_MIN, BLOCK_MAX).ilog2();
        let first = (before >> shift << shift) + 1;
        Block {
            index: BLOCK_MIN * u64::from(shift - BLOCK_MIN.ilog2()) + (before >> shift),
            first,
            last: first + (1 << shift) - 1,
        }
    }
}

/// Hashes replies in the order of their commands.
pub struct Adder {
    /// The number of the next command, from 1.
    next: u64,
    /// The command that the current block was started with: not its first one if a replay begins in the middle.
    begun: u64,
    hash: Xxh3,
    /// Each block with its hash, except those that were not seen from their start.
    blocks: Vec<(Block, u64)>,
}

impl Adder {
    /// Begins with command `first` of a session.
    pub fn new(first: u64) -> Adder {
        Adder {
            next: first,
            begun: first,
            hash: Xxh3::new(),
            blocks: Vec::new(),
        }
    }

    pub fn next(&self) -> u64 {
        self.next
    }

    pub fn add(&mut self, reply: &[u8]) {
        self.hash.update(&(reply.len() as u32).to_le_bytes());
        self.hash.update(reply);
        self.count(1);
    }

    /// The replies of `count` commands as they stand in a frame: `length u32 | reply` each.
    pub fn add_frame(&mut self, count: u32, replies: &[u8]) {
        if self.next + u64::from(count) <= Block::of(self.begun).last + 1 {
            self.hash.update(replies);
            self.count(u64::from(count));
        } else {
            synod_engine::wire::client::runs(replies).for_each(|reply| self.add(reply));
        }
    }

    fn count(&mut self, commands: u64) {
        self.next += commands;
        if self.next > Block::of(self.begun).last {
            self.end_block();
        }
    }

    fn end_block(&mut self) {
        let block = Block::of(self.begun);
        if self.next > self.begun && self.begun == block.first {
            self.blocks.push((block, self.hash.digest()));
        }
        self.begun = self.next;
        self.hash.reset();
    }

    /// The hashes of a client that saw all of its replies from the first one on.
    pub fn finish(mut self) -> Answers {
        self.end_block();
        Answers(self.blocks.into_iter().map(|(_, hash)| hash).collect())
    }

    /// The blocks that differ from `told`, each as its first and last command, and how many blocks were compared. The client
    /// had replies to commands 1 to `last`. The last block of a replay that ended earlier cannot be compared.
    pub fn compare(mut self, told: &Answers, last: u64) -> (Vec<(u64, u64)>, u64) {
        if self.next == last + 1 {
            self.end_block();
        }
        let both = self.blocks.iter().filter_map(|(block, hash)| {
            let told = told.0.get(usize::try_from(block.index).ok()?)?;
            Some((*block, told == hash))
        });
        let both: Vec<(Block, bool)> = both.collect();
        let commands = |block: Block| (block.first, block.last.min(last));
        let wrong = both.iter().filter(|(_, equal)| !equal);
        let wrong = wrong.map(|(block, _)| commands(*block)).collect();
        (wrong, both.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::{BufMut, BytesMut};

    fn reply(number: u64) -> Vec<u8> {
        number.to_le_bytes()[..(number % 9) as usize].to_vec()
    }

    /// What a client was told of commands 1 to `last`, in frames of `cut` replies.
    fn told(last: u64, cut: u64, reply: impl Fn(u64) -> Vec<u8>) -> Answers {
        let mut adder = Adder::new(1);
        while adder.next() <= last {
            let end = (adder.next() + cut).min(last + 1);
            let mut frame = BytesMut::new();
            for number in adder.next()..end {
                frame.put_u32_le(reply(number).len() as u32);
                frame.put_slice(&reply(number));
            }
            adder.add_frame((end - adder.next()) as u32, &frame);
        }
        adder.finish()
    }

    fn replayed(from: u64, last: u64) -> Adder {
        let mut adder = Adder::new(from);
        (from..=last).for_each(|number| adder.add(&reply(number)));
        adder
    }

    #[test]
    fn replies_are_compared_however_frames_were_cut_and_wherever_a_replay_begins() {
        let last = 2 * BLOCK_MIN + 10;
        for cut in [1, 7, 20, last] {
            let told = told(last, cut, reply);
            assert_eq!(told.0.len(), 3);
            assert_eq!(replayed(1, last).compare(&told, last), (vec![], 3));
            assert_eq!(replayed(5, last).compare(&told, last), (vec![], 2));
            assert_eq!(
                replayed(BLOCK_MIN + 1, last).compare(&told, last),
                (vec![], 2)
            );
        }
        assert_eq!(
            replayed(1, BLOCK_MIN).compare(&told(BLOCK_MIN, 9, reply), BLOCK_MIN),
            (vec![], 1)
        );
        assert_eq!(Adder::new(1).compare(&Answers::default(), 0), (vec![], 0));
    }

    #[test]
    fn what_a_replay_lacks_at_its_end_is_not_compared() {
        let told = told(BLOCK_MIN + 10, 50, reply);
        let short = replayed(1, BLOCK_MIN + 5);
        assert_eq!(short.compare(&told, BLOCK_MIN + 10), (vec![], 1));
    }

    #[test]
    fn one_wrong_reply_is_found_in_its_block() {
        let last = 2 * BLOCK_MIN + 10;
        for wrong in [1, BLOCK_MIN, BLOCK_MIN + 1, last] {
            let told = told(last, 50, |number| match number == wrong {
                true => b"wrong".to_vec(),
                false => reply(number),
            });
            let (found, _) = replayed(1, last).compare(&told, last);
            assert_eq!(found.len(), 1);
            assert!((found[0].0..=found[0].1).contains(&wrong), "{found:?}");
            assert!(found[0].1 <= last);
        }
    }

    #[test]
    fn a_wrong_reply_is_found_in_a_block_of_the_greatest_length() {
        let first = BLOCK_MIN * BLOCK_MAX + 1;
        let last = first + 2 * BLOCK_MAX - 1;
        let told = told(last, 5_000, |number| {
            reply(number + u64::from(number == last))
        });
        let wrong = vec![(first + BLOCK_MAX, last)];
        assert_eq!(replayed(first - 1, last).compare(&told, last), (wrong, 2));
    }

    #[test]
    fn blocks_follow_each_other_and_grow_up_to_a_limit() {
        let mut block = Block::of(1);
        for index in 0..300 {
            assert_eq!((block.index, Block::of(block.last).index), (index, index));
            let next = Block::of(block.last + 1);
            assert_eq!(next.first, block.last + 1);
            block = next;
        }
        assert_eq!(block.last + 1 - block.first, BLOCK_MAX);
    }

    /// As in a run with long commands, whose logs were trimmed.
    #[test]
    fn the_last_fifth_of_the_replies_of_a_slow_client_is_not_passed_over() {
        for last in [200, 3_000, 60_000] {
            let (wrong, compared) =
                replayed(last / 5 * 4, last).compare(&told(last, 50, reply), last);
            assert!(wrong.is_empty() && compared > 1, "{last}: {compared}");
        }
    }
}
