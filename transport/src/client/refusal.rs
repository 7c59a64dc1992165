//! Refusals of clients by replicas, and how long they last.

use std::time::Duration;

use quinn::ConnectionError;

use crate::{close, return_times};

/// Why a replica refuses this client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    None,
    /// All its places are taken at the moment.
    Crowded {
        /// How long it has asked this client to wait. Before the handshake it can't, and this is zero.
        wait: Duration,
    },
    /// The reason lasts until a configuration changes.
    Lasting,
}

impl Refusal {
    pub fn by(error: &ConnectionError) -> Refusal {
        match error {
            ConnectionError::ApplicationClosed(said) if close::is_crowded(error) => {
                Refusal::Crowded {
                    wait: return_times::wait_in(&said.reason).unwrap_or_default(),
                }
            }
            error if close::is_crowded(error) => Refusal::Crowded {
                wait: Duration::ZERO,
            },
            error if close::is_lasting(error) => Refusal::Lasting,
            _ => Refusal::None,
        }
    }
}
