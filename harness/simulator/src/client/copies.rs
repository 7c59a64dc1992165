//! What faults repeat or forge in the name of a client.

use bytes::{BufMut, Bytes, BytesMut};

use synod_engine::wire::FRAME_PREFIX_BYTES;
use synod_engine::wire::client::{ClientMessage, Request};

use super::Client;
use crate::random::Random;
use crate::repeats::SentCommands;

impl Client {
    /// Requests sent in the current session, or sometimes in the previous one.
    pub fn sent(&self, random: &mut Random) -> Option<&SentCommands> {
        if random.permille(300) && self.sent_before.is_some() {
            return self.sent_before.as_ref();
        }
        self.sent.as_ref()
    }

    /// The first message that this client sends on a new connection.
    pub fn attach(&self) -> Option<Bytes> {
        let message = ClientMessage::Attach {
            session: self.session_id?,
            token: self.token,
        };
        Some(message.encode().slice(FRAME_PREFIX_BYTES..))
    }

    /// The last request, as another client might send it over a different connection.
    pub fn last_request(&self) -> Option<Bytes> {
        self.last_request.clone()
    }

    /// A request with different commands under numbers that this client has sent but that were not answered yet, as an
    /// attacker might send it after guessing the session.
    pub fn forged_request(&mut self) -> Option<Bytes> {
        let session = self.session_id?;
        let first = self.operations.front()?.number;
        let count = self
            .sent_end
            .0
            .checked_sub(first.0)
            .filter(|count| *count > 0)?;
        let mut commands = BytesMut::new();
        for _ in 0..count {
            let command = self.command();
            commands.put_u32_le(command.len() as u32);
            commands.put_slice(&command);
        }
        let request = Request {
            session,
            first,
            acknowledged: first,
            count: count as u32,
            commands: commands.freeze(),
        };
        let frame = ClientMessage::Request(request).encode();
        Some(frame.slice(FRAME_PREFIX_BYTES..))
    }
}
