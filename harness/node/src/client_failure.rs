//! Which exit code an error of the client library stands for.

use synod_process::failure::{Unanswered, usage, usage_unless_passing};
use synod_transport::client::SessionError;
use synod_transport::{ClientError, IdentityError, TransportError};

/// `error`, told in `words`, as the caller of `synod client` has to hear it.
pub fn explained(error: ClientError, words: &str) -> anyhow::Error {
    match error {
        ClientError::Transport(TransportError::Bind { source, .. }) => {
            usage_unless_passing(&source, words)
        }
        // A clock that is behind after a boot is usually set a little later.
        ClientError::Transport(TransportError::Identity(IdentityError::NotYet { .. })) => {
            anyhow::anyhow!("{words}")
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

#[cfg(test)]
mod tests {
    use synod_process::failure::exit_code;

    use super::*;

    #[test]
    fn a_clock_that_is_behind_does_not_keep_a_client_from_being_restarted() {
        let early = IdentityError::NotYet {
            certificate: "client.pem".into(),
            in_s: 60,
        };
        assert_eq!(exit_code(&failed(ClientError::Transport(early.into()))), 1);
    }
}
