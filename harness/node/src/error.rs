//! What ends a program that embeds a replica or a client, and the exit code for each reason.

use std::process::ExitCode;

use synod_process::failure::{self, EXIT_UNANSWERED, EXIT_USAGE, EXIT_WAL_FAILED};
use synod_transport::ClientError;

use crate::client_failure;

/// Why a replica could not start or had to stop, or why a client got no answer.
///
/// The text is one line for the operator: what is wrong with which file or setting, and what to do about it. A program
/// that ends with [`ExitCode::from`] this error tells its supervisor whether to start it again.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration, a certificate or the data directory cannot be used, or the state contradicts that of the other
    /// replicas. Exit code 2: somebody has to correct it before the next start.
    #[error("{0}")]
    Setup(String),
    /// The disk failed, so the replica must not continue. Exit code 3.
    #[error("{0}")]
    Disk(String),
    /// The cluster did not answer a client. Exit code 4: it may be unknown whether a command was executed.
    #[error("{0}")]
    Unanswered(String),
    /// Anything else. Exit code 1.
    #[error("{0}")]
    Stopped(String),
}

impl Error {
    /// Sorts a failure by the exit code that every command of `synod` has for it.
    pub(crate) fn of(error: &anyhow::Error) -> Error {
        let text = failure::one_line(&failure::describe(error));
        match failure::exit_code(error) {
            EXIT_USAGE => Error::Setup(text),
            EXIT_WAL_FAILED => Error::Disk(text),
            EXIT_UNANSWERED => Error::Unanswered(text),
            _ => Error::Stopped(text),
        }
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Error {
        Error::of(&client_failure::failed(error))
    }
}

impl From<Error> for ExitCode {
    fn from(error: Error) -> ExitCode {
        match error {
            Error::Setup(_) => ExitCode::from(EXIT_USAGE),
            Error::Disk(_) => ExitCode::from(EXIT_WAL_FAILED),
            Error::Unanswered(_) => ExitCode::from(EXIT_UNANSWERED),
            Error::Stopped(_) => ExitCode::FAILURE,
        }
    }
}
