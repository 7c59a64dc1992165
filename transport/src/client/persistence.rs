//! How patiently a client calls a replica, and when it calls again.

use std::time::Duration;

use super::refusal::Refusal;
use crate::backoff::{self, Backoff};
use crate::handshake::{HandshakeError, PATIENT_HANDSHAKE_MS};

/// One in this many attempts has more time to succeed, so that connections over long or lossy paths are possible. The
/// others are short, so that a restarted replica is found quickly.
const PATIENT_EVERY: u32 = 3;
const PATIENCE: Duration = Duration::from_millis(PATIENT_HANDSHAKE_MS);
/// After this many unanswered attempts, and again after twice as many each time, the next attempt uses another port. A
/// device on the path, such as a NAT, may keep sending packets from the old port to the wrong place for as long as
/// there are any.
const OTHER_PORT_AFTER: u32 = 2;
/// No port gets more attempts than this.
const PORT_ATTEMPTS_MAX: u32 = 64;

pub struct Persistence {
    backoff: Backoff,
    /// Consecutive attempts.
    unanswered: u32,
    is_doubtful: bool,
}

impl Persistence {
    pub fn new(seed: u64) -> Persistence {
        Persistence {
            backoff: Backoff::new(seed),
            unanswered: 0,
            is_doubtful: false,
        }
    }

    /// How long the next attempt may take, if it is `usual` for most.
    pub fn timeout(&self, usual: Duration) -> Duration {
        match self.unanswered % PATIENT_EVERY == PATIENT_EVERY - 1 {
            true => usual.max(PATIENCE),
            false => usual,
        }
    }

    /// Whether the next attempt uses another port.
    pub fn leaves_port(&self) -> bool {
        let attempts = self.unanswered;
        attempts >= OTHER_PORT_AFTER
            && (attempts.is_power_of_two() || attempts.is_multiple_of(PORT_ATTEMPTS_MAX))
    }

    /// Whether the replica is probably not there: its connection has ended, or nothing listened at its port.
    pub fn is_doubtful(&self) -> bool {
        self.is_doubtful
    }

    pub fn doubt(&mut self, is_doubtful: bool) {
        self.is_doubtful = is_doubtful;
    }

    /// The replica was reached.
    pub fn note_success(&mut self) {
        self.unanswered = 0;
    }

    pub fn note_failure(&mut self, error: &HandshakeError) {
        if error.is_silence() {
            self.reset();
            self.unanswered = self.unanswered.saturating_add(1);
        }
    }

    /// The next pause is short again.
    pub fn reset(&mut self) {
        self.backoff.reset();
    }

    /// How long to wait after an attempt, or after a connection, that ended in this way.
    pub fn pause(&mut self, refused: Refusal) -> Duration {
        let (delay_min, delay_max) = match refused {
            Refusal::None => (Duration::ZERO, backoff::DELAY_MAX),
            Refusal::Crowded { wait } => (wait, backoff::CLIENT_REFUSED_DELAY_MAX),
            Refusal::Lasting => (Duration::ZERO, backoff::CLIENT_REFUSED_DELAY_MAX),
        };
        self.backoff.next(delay_max).max(delay_min)
    }

    /// How long to wait while nothing listens at the port. Hundreds of connections that all try for themselves would take
    /// the CPU that a replica on the same machine needs to return, so those who are told when it is back wait for that.
    pub fn absence(&mut self, is_told: bool) -> Duration {
        match is_told {
            true => self.backoff.some_of(backoff::TOLD_DELAY_MAX),
            false => self.backoff.next(backoff::ABSENT_DELAY_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use quinn::{ApplicationClose, ConnectionError};

    use super::*;
    use crate::client::replica::ReplicaState;
    use crate::close::CloseCode;

    #[test]
    fn another_port_is_tried_however_long_a_replica_has_been_silent() {
        let mut persistence = Persistence::new(1);
        let changes = (1..200).filter(|_| {
            persistence.note_failure(&HandshakeError::TimedOut(PATIENCE));
            persistence.leaves_port()
        });
        assert_eq!(Vec::from_iter(changes), [2, 4, 8, 16, 32, 64, 128, 192]);
    }

    #[test]
    fn a_client_waits_as_long_as_a_full_replica_asks_but_its_user_does_not() {
        for (ms, gives_up) in [(700, false), (9_000, true)] {
            let refusal = Refusal::by(&ConnectionError::ApplicationClosed(ApplicationClose {
                error_code: (CloseCode::ClientsMax as u32).into(),
                reason: format!("full: try again in {ms} ms").into(),
            }));
            assert_eq!(Persistence::new(1).pause(refusal).as_millis(), ms);
            let mut replica = ReplicaState::default();
            replica.disconnected("full".to_owned(), refusal);
            assert_eq!(replica.refuses(), gives_up);
        }
    }

    #[test]
    fn a_replica_that_was_full_before_the_last_connection_gets_a_second_look() {
        let full = |wait| Refusal::Crowded { wait };
        let mut replica = ReplicaState::default();
        replica.disconnected("full".to_owned(), full(Duration::MAX));
        replica.left();
        replica.disconnected("full".to_owned(), full(Duration::ZERO));
        assert!(!replica.refuses());
    }
}
