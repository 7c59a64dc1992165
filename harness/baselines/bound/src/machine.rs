//! The state machine of `synod run`, for commands that all have one length.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A chain of hashes over the commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine {
    command_bytes: usize,
    hash: u64,
}

impl Machine {
    pub fn new(command_bytes: usize) -> Machine {
        Machine {
            command_bytes,
            hash: 0,
        }
    }

    pub fn apply(&mut self, commands: &[u8]) {
        let commands = commands.chunks(self.command_bytes);
        self.hash = commands.fold(self.hash, |hash, command| xxh3_64_with_seed(command, hash));
    }
}
