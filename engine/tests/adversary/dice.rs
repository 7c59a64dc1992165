//! The draws of one seed.

use synod_engine::random::SplitMix64;

#[derive(Clone)]
pub struct Dice(SplitMix64);

impl Dice {
    pub fn new(seed: u64) -> Dice {
        Dice(SplitMix64::new(seed))
    }

    pub fn below(&mut self, limit: u64) -> u64 {
        self.0.below(limit)
    }

    pub fn index(&mut self, length: usize) -> usize {
        self.below(length as u64) as usize
    }

    pub fn permille(&mut self, share: u64) -> bool {
        self.below(1_000) < share
    }

    pub fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.index(choices.len())]
    }

    /// From 1 to 2<sup>`bits`</sup>, of any order of magnitude.
    pub fn magnitude(&mut self, bits: u64) -> u64 {
        let bits = 1 + self.below(bits);
        1 + self.below(1 << bits)
    }
}
