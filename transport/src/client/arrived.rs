//! What comes back to a client that submits runs.

use std::task::{Context, Poll};

use bytes::Bytes;
use synod_engine::ids::CommandNumber;
use synod_engine::wire::client::{Answers, Replies};

use super::member::{Mode, Ready};
use super::{Client, ClientError};

/// The next thing that came back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Arrived {
    /// Replies to the next commands.
    Replies(Replies),
    /// Answers to the next queries.
    Answers(Answers),
    /// Every replica has the commands below this number in memory, as far as they came from [`Client::submit_replicated`]. Their replies
    /// follow.
    Held {
        /// The number after the last command.
        end: CommandNumber,
    },
}

impl Client {
    /// Submits a run of `count` queries, encoded as count × (length u32 | query), as [`Client::submit`] does with commands.
    /// [`Client::arrived`] returns the answers. Queries are numbered apart from commands.
    pub fn submit_queries(&self, queries: Bytes, count: u32) -> Result<CommandNumber, ClientError> {
        let now = self.shared().now();
        self.shared().change(|core| {
            let member = core.member(self.at);
            member.ask_in_runs()?;
            let commands_max = self.outstanding_max;
            let outstanding = member.session.outstanding_queries() + member.ready_queries;
            if outstanding + u64::from(count) > u64::from(commands_max) {
                return Err(ClientError::WouldExceed { commands_max });
            }
            let number = member.session.query(now, queries, count)?;
            core.note(self.at);
            Ok(number)
        })
    }

    /// Waits for the next run of replies or answers. All replies arrive in order, and each one exactly once; so do the
    /// answers. [`ClientError::Timeout`] reports a late run of commands once, and its replies may still follow. To be called by
    /// one task at a time.
    pub async fn arrived(&self) -> Result<Arrived, ClientError> {
        std::future::poll_fn(|context| self.poll_arrived(context)).await
    }

    fn poll_arrived(&self, context: &Context<'_>) -> Poll<Result<Arrived, ClientError>> {
        let mut core = self.shared().lock();
        let member = core.member(self.at);
        member.enter(Mode::Runs)?;
        let Some(ready) = member.ready.pop_front() else {
            if let Some(failure) = &member.failed {
                return Poll::Ready(Err(failure.clone().into()));
            }
            member.waiting = Some(context.waker().clone());
            return Poll::Pending;
        };
        Poll::Ready(match ready {
            Ready::Replies(replies) => {
                member.ready_commands -= u64::from(replies.count);
                Ok(Arrived::Replies(replies))
            }
            Ready::Answers(answers) => {
                member.ready_queries -= u64::from(answers.count);
                Ok(Arrived::Answers(answers))
            }
            Ready::Held { end } => Ok(Arrived::Held { end }),
            Ready::TimedOut { first, count } => Err(ClientError::Timeout { first, count }),
            Ready::Gone { first, count } => {
                member.ready_commands -= u64::from(count);
                Err(ClientError::ReplyGone { first, count })
            }
            Ready::Unanswered => {
                drop(core);
                let detail = self.describe_failures();
                Err(ClientError::Unanswered { detail })
            }
        })
    }
}
