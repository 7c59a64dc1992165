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

/// The same for a client that a service manager starts. A clock that is behind after a boot is usually set a little later, so it has to try again.
pub fn service_failed(error: ClientError) -> anyhow::Error {
    match error {
        ClientError::Transport(TransportError::Identity(IdentityError::NotYet { .. })) => {
            error.into()
        }
        error => failed(error),
    }
}

#[cfg(test)]
mod tests {
    use synod_process::failure::exit_code;

    use super::*;

    #[test]
    fn a_clock_that_is_behind_does_not_keep_a_service_from_being_restarted() {
        let early = || {
            let certificate = "client.pem".into();
            ClientError::Transport(
                IdentityError::NotYet {
                    certificate,
                    in_s: 60,
                }
                .into(),
            )
        };
        assert_eq!(exit_code(&service_failed(early())), 1);
        // For `synod client get`, 1 means that there is no such key.
        assert_eq!(exit_code(&failed(early())), 2);
    }
}
