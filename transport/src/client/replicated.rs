//! Commands that are acknowledged as soon as every replica holds them, before they are durable and have a reply.

use bytes::Bytes;
use synod_engine::ids::CommandNumber;
use tokio::sync::oneshot;

use super::member::Mode;
use super::{Client, ClientError, SessionError, run_of_one};

/// The reply to a command that was acknowledged before.
#[derive(Debug)]
pub struct PendingReply(Reply);

#[derive(Debug)]
enum Reply {
    Here(Bytes),
    Awaited(oneshot::Receiver<Result<Bytes, ClientError>>),
}

impl Client {
    /// Like [`Client::call`], but returns as soon as every replica has the command in memory, or a majority has it on disk. So it usually
    /// takes a round trip and no sync.
    ///
    /// Such a command is lost only if a majority of the replicas crash before they have written it, which usually takes
    /// milliseconds, *and* this client ends as well: until the reply comes, it sends the command again if it has to. Queries wait until
    /// the command is durable, so nobody reads what could still be lost.
    pub async fn call_replicated(&self, command: Bytes) -> Result<PendingReply, ClientError> {
        let run = run_of_one(&command)?;
        let (sender, mut reply) = oneshot::channel();
        let (held, is_held) = oneshot::channel();
        let now = self.shared().now();
        self.shared().change(|core| {
            let member = core.member(self.at);
            member.enter(Mode::Calls)?;
            let number = member.session.submit_replicated(now, run, 1)?;
            member.calls.push_back((number, sender));
            member.await_held(number, held);
            core.note(self.at);
            Ok::<(), ClientError>(())
        })?;
        tokio::select! {
            biased;
            answer = &mut reply => {
                let answer = answer.expect("every call is answered, times out or fails while its client lives");
                Ok(PendingReply(Reply::Here(answer?)))
            }
            Ok(()) = is_held => Ok(PendingReply(Reply::Awaited(reply))),
        }
    }

    /// Like [`Client::submit`], but [`Client::arrived`] returns [`Arrived::Held`](super::Arrived::Held) as soon as every replica has the
    /// commands in memory, unless their replies come first. [`Client::call_replicated`] says what that is worth.
    pub fn submit_replicated(
        &self,
        commands: Bytes,
        count: u32,
    ) -> Result<CommandNumber, ClientError> {
        self.submit_by(count, |session, now| {
            session.submit_replicated(now, commands, count)
        })
    }
}

impl PendingReply {
    /// Waits until the command is durable and executed, and returns its reply.
    ///
    /// # Errors
    /// Those of [`Client::call`], and [`SessionError::Abandoned`] if the client was closed or dropped before the reply came.
    pub async fn reply(self) -> Result<Bytes, ClientError> {
        match self.0 {
            Reply::Here(reply) => Ok(reply),
            Reply::Awaited(reply) => reply.await.unwrap_or(Err(SessionError::Abandoned.into())),
        }
    }
}
