//! Queries: commands that only read.

use bytes::Bytes;
use synod_engine::ids::Slot;
use tokio::sync::oneshot;

use super::{Client, ClientError, run_of_one};

/// The answer to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// What the state machine said.
    pub reply: Bytes,
    /// It was read from the state after this slot of the log.
    pub applied: Slot,
}

impl Client {
    /// Reads the state without writing to the log, and returns the answer of the state machine
    /// ([`synod_engine::StateMachine::query`]). The answer contains the effects of every command that was answered before this
    /// call, whoever sent it. It may lack those of commands that are under way, also of this client. Only with
    /// [`ReadMode::Stale`](synod_engine::wire::client::ReadMode::Stale) in [`ClientConfig::reads`](super::ClientConfig::reads) may it be
    /// older.
    ///
    /// This needs no session, so that a client from [`Client::observe`] can do it too.
    pub async fn query(&self, query: Bytes) -> Result<Bytes, ClientError> {
        Ok(self.ask(query).await?.reply)
    }

    /// The same, and from which state the answer was read.
    pub async fn ask(&self, query: Bytes) -> Result<Answer, ClientError> {
        let run = run_of_one(&query)?;
        let (sender, mut answer) = oneshot::channel();
        let now = self.shared().now();
        self.shared().change(|core| {
            let member = core.member(self.at);
            member.ask_once()?;
            let number = member.session.query(now, run, 1)?;
            member.queries.push_back((number, sender));
            core.note(self.at);
            Ok::<(), ClientError>(())
        })?;
        loop {
            let changed = self.changed.notified();
            if self.shared().lock().is_refused_for_good() {
                return Err(self.turned_away());
            }
            tokio::select! {
                answer = &mut answer => {
                    let detail = || self.describe_failures();
                    return answer.unwrap_or_else(|_| Err(ClientError::Unanswered { detail: detail() }));
                }
                () = changed => {}
            }
        }
    }
}
