//! One client among those that share their connections: its session, and who is waiting for what.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;
use synod_engine::client::{Event, Session, SessionError};
use synod_engine::ids::{CommandNumber, SessionId, Time};
use synod_engine::queue::Queue;
use synod_engine::wire::client::{Answers, Replies, runs};
use tokio::sync::{Notify, oneshot};

use super::error::ClientError;
use super::query::Answer;

pub struct Member {
    pub session: Session,
    /// The token that opens the session.
    pub token: u64,
    /// The results for [`super::Client::replies`].
    pub ready: Queue<Ready>,
    /// The task that waits for one of them, or for the end of the session.
    pub waiting: Option<Waker>,
    /// The number of commands in `ready`, which count as outstanding until they are taken.
    pub ready_commands: u64,
    /// The same of queries.
    pub ready_queries: u64,
    /// Who waits in [`super::Client::call`].
    pub calls: Calls<Bytes>,
    /// Who waits in [`super::Client::call_replicated`].
    held: VecDeque<(CommandNumber, oneshot::Sender<()>)>,
    /// Who waits in [`super::Client::query`].
    pub queries: Calls<Answer>,
    mode: Option<Mode>,
    /// Whether queries are submitted in runs as well.
    asks_in_runs: bool,
    pub failed: Option<SessionError>,
    /// Connections that were re-established, each counted by one of the clients that share it.
    pub reconnects: u64,
    /// Told when the session was opened or closed, or a connection has changed.
    pub changed: Arc<Notify>,
    /// The entry among the timers.
    pub wake_at: Option<Time>,
    /// Its session, as long as the client exists.
    pub opened: Option<SessionId>,
    /// Whether it is listed among those to which something has happened.
    pub is_pending: bool,
    /// Whether it is listed among those that found a queue full.
    pub is_blocked: bool,
}

/// The tasks that wait for a reply, by the number of their command.
pub type Calls<T> = VecDeque<(CommandNumber, oneshot::Sender<Result<T, ClientError>>)>;

pub enum Ready {
    Replies(Replies),
    TimedOut {
        first: CommandNumber,
        count: u32,
    },
    Gone {
        first: CommandNumber,
        count: u32,
    },
    Answers(Answers),
    Held {
        end: CommandNumber,
    },
    /// Queries got no answer in time.
    Unanswered,
}

/// How a client is used. The two ways cannot be mixed, because replies do not show which one they belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Calls,
    Runs,
}

impl Member {
    pub fn new(session: Session, token: u64) -> Member {
        Member {
            session,
            token,
            ready: Queue::default(),
            waiting: None,
            ready_commands: 0,
            ready_queries: 0,
            calls: VecDeque::new(),
            held: VecDeque::new(),
            queries: VecDeque::new(),
            mode: None,
            asks_in_runs: false,
            failed: None,
            reconnects: 0,
            changed: Arc::default(),
            wake_at: None,
            opened: None,
            is_pending: false,
            is_blocked: false,
        }
    }

    /// Fails if the client is already being used in the other way.
    pub fn enter(&mut self, mode: Mode) -> Result<(), ClientError> {
        if *self.mode.get_or_insert(mode) == mode {
            Ok(())
        } else {
            Err(ClientError::Mode)
        }
    }

    /// Prepares for queries in runs. They cannot be mixed with single ones, whose answers look the same.
    pub fn ask_in_runs(&mut self) -> Result<(), ClientError> {
        self.enter(Mode::Runs)?;
        if !self.queries.is_empty() {
            return Err(ClientError::Mode);
        }
        self.asks_in_runs = true;
        Ok(())
    }

    /// Prepares for a single query.
    pub fn ask_once(&self) -> Result<(), ClientError> {
        match self.asks_in_runs {
            true => Err(ClientError::Mode),
            false => Ok(()),
        }
    }

    /// `waiting` is told when every replica holds this command, unless its reply comes first.
    pub fn await_held(&mut self, number: CommandNumber, waiting: oneshot::Sender<()>) {
        while self
            .held
            .front()
            .is_some_and(|(_, waiting)| waiting.is_closed())
        {
            self.held.pop_front();
        }
        self.held.push_back((number, waiting));
    }

    /// Passes the events of the session to whoever waits for them.
    pub fn deliver(&mut self) {
        while let Some(event) = self.session.event() {
            if matches!(event, Event::Opened | Event::Closed | Event::Failed(_)) {
                self.changed.notify_waiters();
            }
            self.handle(event);
            if let Some(waiting) = self.waiting.take() {
                waiting.wake();
            }
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Opened | Event::Closed => {}
            Event::Replies(replies) if self.mode == Some(Mode::Calls) => {
                answer(&mut self.calls, replies.first, &replies.replies, |reply| {
                    reply
                });
            }
            Event::Held { end } => self.tell_held(end),
            Event::Answers(answers) if self.asks_in_runs => {
                self.ready_queries += u64::from(answers.count);
                self.ready.push_back(Ready::Answers(answers));
            }
            Event::Unanswered { .. } if self.asks_in_runs => {
                self.ready.push_back(Ready::Unanswered);
            }
            Event::Answers(answers) => {
                let applied = answers.applied;
                let of = |reply| Answer { reply, applied };
                answer(&mut self.queries, answers.first, &answers.replies, of);
            }
            // Who waits notices that nobody will answer any more.
            Event::Unanswered { first, count } => {
                let end = first.plus(count);
                // Tens of thousands may expire one by one, so the others are not looked at.
                let count = self.queries.partition_point(|(number, _)| *number < end);
                self.queries.drain(..count);
            }
            Event::Replies(replies) => {
                self.ready_commands += u64::from(replies.count);
                self.ready.push_back(Ready::Replies(replies));
            }
            Event::TimedOut { first, count } if self.mode == Some(Mode::Calls) => {
                let error = |first| ClientError::Timeout { first, count: 1 };
                self.give_up(first.plus(count), error);
            }
            Event::Gone { first, count } if self.mode == Some(Mode::Calls) => {
                let error = |first| ClientError::ReplyGone { first, count: 1 };
                self.give_up(first.plus(count), error);
            }
            Event::Gone { first, count } => {
                self.ready_commands += u64::from(count);
                self.ready.push_back(Ready::Gone { first, count });
            }
            Event::TimedOut { first, count } => {
                self.ready.push_back(Ready::TimedOut { first, count });
            }
            Event::Failed(failure) => {
                if let SessionError::OverLimit { number, .. } = failure {
                    // Earlier commands were not refused, and may have been executed.
                    self.give_up(number, |first| ClientError::Timeout { first, count: 1 });
                }
                for (_, waiting) in self.calls.drain(..) {
                    let _ = waiting.send(Err(failure.clone().into()));
                }
                for (_, waiting) in self.queries.drain(..) {
                    let _ = waiting.send(Err(failure.clone().into()));
                }
                self.failed = Some(failure);
            }
        }
    }

    fn tell_held(&mut self, end: CommandNumber) {
        if self.mode != Some(Mode::Calls) {
            return self.ready.push_back(Ready::Held { end });
        }
        while self.held.front().is_some_and(|(number, _)| *number < end)
            && let Some((_, waiting)) = self.held.pop_front()
        {
            // Its reply may have come first.
            let _ = waiting.send(());
        }
    }

    /// Tells the waiting calls below `end` why they will not get a reply.
    fn give_up(&mut self, end: CommandNumber, error: impl Fn(CommandNumber) -> ClientError) {
        while self
            .calls
            .front()
            .is_some_and(|(waiting, _)| *waiting < end)
        {
            let (number, waiting) = self.calls.pop_front().expect("just seen");
            let _ = waiting.send(Err(error(number)));
        }
    }
}

/// Hands each reply, from the command `number` on, to the call that waits for it.
fn answer<T>(
    calls: &mut Calls<T>,
    mut number: CommandNumber,
    replies: &Bytes,
    result: impl Fn(Bytes) -> T,
) {
    for reply in runs(replies) {
        // A call that timed out has already been removed.
        if calls.front().is_some_and(|(first, _)| *first == number)
            && let Some((_, waiting)) = calls.pop_front()
        {
            // The caller may keep it for long, and a slice would keep all packets that came with it.
            let _ = waiting.send(Ok(result(Bytes::copy_from_slice(reply))));
        }
        number = number.plus(1);
    }
}

#[cfg(test)]
mod tests {
    use synod_engine::client::SessionConfig;
    use synod_engine::ids::ReplicaSet;
    use synod_engine::wire::client::ReadMode;

    use super::*;

    #[test]
    fn a_call_before_one_that_is_over_a_limit_may_have_been_executed() {
        let session = Session::new(SessionConfig {
            replicas: ReplicaSet::first(1),
            token: 4,
            reads: ReadMode::Quorum,
            outstanding_max: 2,
            request_bytes_max: 1_000,
            retry_after_ns: 1,
            resend_delay_ns: 0,
            deadline_ns: 1,
        });
        let mut member = Member::new(session, 4);
        let results = [1, 2].map(|number| {
            let (waiting, result) = oneshot::channel();
            member.calls.push_back((CommandNumber(number), waiting));
            result
        });
        member.handle(Event::Failed(SessionError::OverLimit {
            number: CommandNumber(2),
            limit: 9,
        }));
        let errors = results.map(|mut result| result.try_recv().unwrap().unwrap_err());
        let timed_out = errors.map(|error| matches!(error, ClientError::Timeout { .. }));
        assert_eq!(timed_out, [true, false]);
    }

    #[test]
    fn the_reply_to_a_call_does_not_keep_the_buffer_in_which_it_came() {
        let buffer = Bytes::from(b"\x01\0\0\0a\x02\0\0\0bc".to_vec());
        let (waiting, mut reply) = oneshot::channel();
        let mut calls = Calls::from([(CommandNumber(8), waiting)]);
        answer(&mut calls, CommandNumber(7), &buffer, |reply| reply);
        assert!(buffer.is_unique());
        assert_eq!(reply.try_recv().unwrap().unwrap(), "bc");
    }
}
