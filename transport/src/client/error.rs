//! Client errors, worded for the operator.

use synod_engine::client::{SessionError, SubmitError};
use synod_engine::ids::{CommandNumber, ReplicaId};

use crate::TransportError;

/// An error of a client.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The configuration is invalid.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The token that protects a session requires random bytes.
    #[error("the system gives no random bytes")]
    NoRandomness,
    /// The configuration contains no replica.
    #[error("no replica is configured: give the address of at least one")]
    NoReplicas,
    /// The configuration leaves no room for a command.
    #[error("`outstanding_max` is 0: it must be at least 1")]
    NoOutstanding,
    /// No session could be opened within the deadline, or every replica is full.
    #[error("no session with the cluster: {detail}")]
    Connect {
        /// The result of the last attempt.
        detail: String,
    },
    /// A replica refuses this client for a lasting reason, and no other could be reached.
    #[error("the cluster refuses this client: {detail}")]
    Refused {
        /// The reason given by the replica.
        detail: String,
        /// Whether all replicas of the configuration refuse it. If others were only down, a later attempt may succeed.
        by_all: bool,
    },
    /// The commands may or may not be executed. The session continues, and later commands are executed after these.
    #[error(
        "no reply to {} within the deadline: it is unknown whether {} executed",
        commands(*first, *count),
        if *count == 1 { "it was" } else { "they were" }
    )]
    Timeout {
        /// The number of the first command without a reply.
        first: CommandNumber,
        /// The number of commands.
        count: u32,
    },
    /// The commands were executed, but their replies are lost. The session continues.
    #[error(
        "{} executed, but the cluster could not keep the replies until this client was connected again",
        match *count {
            1 => format!("{} was", commands(*first, *count)),
            _ => format!("{} were", commands(*first, *count)),
        }
    )]
    ReplyGone {
        /// The number of the first command.
        first: CommandNumber,
        /// The number of commands.
        count: u32,
    },
    /// The query was not answered. As it changes nothing, it can be repeated.
    #[error("no answer to the query within the deadline: {detail}")]
    Unanswered {
        /// The state of each connection.
        detail: String,
    },
    /// Nothing was submitted. Wait for replies and submit again.
    #[error(
        "more than {commands_max} commands, or too many bytes, would be outstanding: take replies first"
    )]
    WouldExceed {
        /// The maximum number of outstanding commands.
        commands_max: u32,
    },
    /// The session did not accept the commands.
    #[error(transparent)]
    Submit(SubmitError),
    /// The session has ended. Create a new client.
    #[error("the session is over: {0}")]
    Session(#[from] SessionError),
    /// There is no connection to the replica whose status was requested.
    #[error("replica {} is not connected: {detail}", .replica.0)]
    NotConnected {
        /// The replica.
        replica: ReplicaId,
        /// The reason.
        detail: String,
    },
    /// The configuration contains no address for this replica.
    #[error("replica {} is not among the configured ones", .0.0)]
    UnknownReplica(ReplicaId),
    /// [`super::Client::call`] and [`super::Client::submit`] were both used on one client.
    #[error("one client either calls, or submits runs and takes their replies: use two clients")]
    Mode,
}

/// `command 7`, or `3 commands from number 7 on`.
fn commands(first: CommandNumber, count: u32) -> String {
    match count {
        1 => format!("command {}", first.0),
        _ => format!("{count} commands from number {} on", first.0),
    }
}

impl From<SubmitError> for ClientError {
    fn from(error: SubmitError) -> ClientError {
        match error {
            SubmitError::WouldExceed { commands_max } => ClientError::WouldExceed { commands_max },
            SubmitError::Failed(failure) => ClientError::Session(failure),
            SubmitError::NotOpen | SubmitError::TooLong { .. } | SubmitError::Malformed { .. } => {
                ClientError::Submit(error)
            }
        }
    }
}
