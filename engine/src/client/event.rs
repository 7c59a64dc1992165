//! The events, errors and counters of a client session.

use crate::ids::{CommandNumber, SessionId};
use crate::wire::client::{Answers, Replies};

use super::runs::OUTSTANDING_BYTES_MAX;

/// What the session reports to its user, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The session is open, and commands may be submitted.
    Opened,
    /// Replies to the next commands. Every command is answered exactly once, in order.
    Replies(Replies),
    /// Every replica holds all commands below this number, of which the user wanted to know it
    /// ([`Session::submit_replicated`](super::Session::submit_replicated)). Their replies follow.
    Held {
        /// The number after the last command.
        end: CommandNumber,
    },
    /// These commands got no reply within the deadline. The reply may still arrive as [`Event::Replies`].
    TimedOut {
        /// The number of the first command.
        first: CommandNumber,
        /// The number of commands.
        count: u32,
    },
    /// These commands were executed but their replies are lost: the replicas stopped caching them before this client
    /// could receive them.
    Gone {
        /// The number of the first command.
        first: CommandNumber,
        /// The number of commands.
        count: u32,
    },
    /// Answers to the next queries. Every query is answered at most once, in order.
    Answers(Answers),
    /// These queries got no answer within the deadline, and will not get one any more.
    Unanswered {
        /// The number of the first query.
        first: CommandNumber,
        /// The number of queries.
        count: u32,
    },
    /// The session was closed, as requested by [`Session::close`](super::Session::close).
    Closed,
    /// The session has failed. No events follow.
    Failed(SessionError),
}

/// Why a session ended without being closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    /// It was closed or evicted in the meantime.
    #[error(
        "the cluster no longer knows session {}: it is unknown whether outstanding commands were executed",
        .0.0
    )]
    Unknown(SessionId),
    /// A command, or the amount outstanding, exceeds what the replicas accept.
    #[error(
        "the replica refuses command {} and all after it, because it or an earlier one exceeds a limit of {limit}: send smaller \
         commands or fewer at once, or raise the limit",
        number.0
    )]
    OverLimit {
        /// The first command that will certainly not be executed. Earlier ones may be, if they were sent to another leader before.
        number: CommandNumber,
        /// The limit, in bytes or in commands.
        limit: u32,
    },
    /// Nothing carries its messages any more.
    #[error(
        "the client was closed, or its runtime has ended: it is unknown whether outstanding commands were executed"
    )]
    Abandoned,
}

/// Why the session did not accept commands.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// The session is not open yet: wait for [`Event::Opened`].
    #[error("no session is open")]
    NotOpen,
    /// Too much is outstanding: wait for replies.
    #[error(
        "more than {commands_max} commands or {OUTSTANDING_BYTES_MAX} bytes would be outstanding"
    )]
    WouldExceed {
        /// The maximum number of outstanding commands.
        commands_max: u32,
    },
    /// The commands are too long for one request.
    #[error("{bytes} bytes of commands exceed the limit of {bytes_max} bytes: send less at once")]
    TooLong {
        /// Their length in bytes.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The bytes are not `count` × (length u32 | command), or `count` is zero.
    #[error("this is not a run of {count} × (length u32 | command), with at least one of them")]
    Malformed {
        /// The number of commands that was given.
        count: u32,
    },
    /// The session has failed.
    #[error(transparent)]
    Failed(#[from] SessionError),
}

/// What a session had to do to get its commands executed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionCounters {
    /// Timeouts after which everything outstanding was resent.
    pub retries: u64,
    /// Times the session switched to another replica.
    pub redirects: u64,
    /// Commands sent more than once.
    pub resent: u64,
    /// Refusals because a replica was busy.
    pub busy: u64,
    /// Commands that got no reply within the deadline.
    pub timed_out: u64,
}
