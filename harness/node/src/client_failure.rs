//! Which exit code an error of the client library stands for.

use synod_process::failure::{Unanswered, usage, usage_unless_passing};
use synod_transport::client::SessionError;
use synod_transport::{ClientError, TransportError};

/// `error`, told in `words`, as the caller of `synod client` has to hear it.
pub fn explained(error: ClientError, words: &str) -> anyhow::Error {
    match error {
        ClientError::Transport(TransportError::Bind { source, .. }) => {
            usage_unless_passing(&source, words)
        }
        ClientError::Transport(_)
        | ClientError::NoReplicas
        | ClientError::NoOutstanding
        | ClientError::Refused { .. }
        | ClientError::UnknownReplica(_)
        | ClientError::WouldExceed { .. }
        | ClientError::Submit(_)
        | ClientError::Session(SessionError::OverLimit { .. }) => usage(words),
        ClientError::Connect { .. } | ClientError::Unanswered { .. } => Unanswered(format!(
            "{words}; check that a majority of the replicas runs and that the addresses are right"
        ))
        .into(),
        ClientError::Timeout { .. }
        | ClientError::ReplyGone { .. }
        | ClientError::Session(_)
        | ClientError::NotConnected { .. } => Unanswered(words.to_owned()).into(),
        ClientError::NoRandomness | ClientError::Mode => error.into(),
    }
}

pub fn failed(error: ClientError) -> anyhow::Error {
    let words = error.to_string();
    explained(error, &words)
}
