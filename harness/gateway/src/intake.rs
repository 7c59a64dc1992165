//! What a connection has sent and is not answered yet: everything between the socket and the cluster.

use std::net::SocketAddr;

use bytes::{Buf, BytesMut};
use synod_engine::machine::kv::Outcomes;

use crate::batch::Batch;
use crate::conversation::{Conversation, Next};
use crate::counters::Event;
use crate::limits::OWN_BYTES;
use crate::request::{Parsed, Parser};
use crate::shared::Shared;

pub struct Intake<'a> {
    conversation: Conversation<'a>,
    parser: Parser,
    /// Bytes are appended as they arrive.
    pub input: BytesMut,
    /// Commands that were taken.
    taken: u64,
}

/// What the input holds after a batch was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rest {
    /// Perhaps more commands, once this batch is answered.
    Commands,
    /// Nothing, or a part of a command.
    Part,
    /// Nothing that matters: the connection ends when this batch is answered.
    Over,
}

impl<'a> Intake<'a> {
    pub fn new(id: u64, address: SocketAddr, shared: &'a Shared) -> Intake<'a> {
        Intake {
            conversation: Conversation::new(id, address, shared),
            parser: Parser::default(),
            input: BytesMut::new(),
            taken: 0,
        }
    }

    /// Takes commands until the batch is full or has to be answered first.
    pub fn take(&mut self, batch: &mut Batch) -> Rest {
        while !batch.is_full() {
            let is_stranger = self.conversation.is_stranger();
            let next = match self.parser.parse(&mut self.input, is_stranger) {
                Ok(Parsed::Whole(length)) => {
                    let arguments = self.parser.arguments(&self.input);
                    let next = self.conversation.take(arguments, batch);
                    if next != Next::Repeat {
                        self.finish_command(length);
                    }
                    next
                }
                Ok(Parsed::TooLong(length)) => {
                    self.finish_command(length);
                    self.conversation.refuse_long(batch);
                    Next::Go
                }
                Ok(Parsed::Part(length)) => {
                    self.input.advance(length);
                    return Rest::Part;
                }
                Err(error) => {
                    self.conversation
                        .shared
                        .counters
                        .count(Event::ProtocolError);
                    self.conversation.refuse(&format!("ERR {error}"), batch);
                    Next::Close
                }
            };
            match next {
                Next::Go => {}
                Next::Answer | Next::Repeat => return Rest::Commands,
                Next::Close => return Rest::Over,
            }
        }
        Rest::Commands
    }

    fn finish_command(&mut self, length: usize) {
        self.input.advance(length);
        self.parser.next();
        self.taken += 1;
    }

    /// Writes the replies to a batch.
    pub fn answer(&mut self, batch: Batch, found: Result<Outcomes<'_>, &str>, out: &mut BytesMut) {
        self.conversation.answer(batch, found, out);
    }

    /// Whether the client has yet to say the password.
    pub fn is_stranger(&self) -> bool {
        self.conversation.is_stranger()
    }

    /// The number of the command of which a part is there.
    pub fn within(&self) -> Option<u64> {
        let is_within = self.parser.is_within(&self.input);
        is_within.then_some(self.taken)
    }

    /// The memory that it occupies.
    pub fn held_bytes(&self) -> usize {
        self.input.capacity() + self.parser.held_bytes() + self.conversation.held_bytes()
    }
}

/// A buffer that was needed for something long does not stay.
pub fn give_back(buffer: &mut BytesMut) {
    // Its capacity leaves out what has been consumed.
    if buffer.is_empty() && buffer.try_reclaim(OWN_BYTES + 1) {
        *buffer = BytesMut::new();
    }
}

#[cfg(test)]
mod tests;
