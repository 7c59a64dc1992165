//! One write until it is acknowledged, or one read until it is answered, over all its attempts.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};

use crate::target::Target;

/// How long the first attempt may take at most. Well above what a healthy system under full load needs, because a repeated
/// attempt costs it twice.
const FIRST_PATIENCE: Duration = Duration::from_secs(2);
/// The next one knows that something is wrong, and a lost one must not hide when the system serves again. Doubles.
const RETRY_PATIENCE: Duration = Duration::from_millis(250);
/// Between attempts; doubles as well.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(160);
/// Spreads the attempts of many writes over time, so that one of them always comes soon.
const PHASES: u32 = 16;

/// How long a first attempt may take. A follower whose leader has died swallows writes in silence, so with a fixed patience the tail after
/// a fault would be that patience, and say nothing about the system.
#[derive(Clone, Copy, Default)]
pub struct Patience {
    /// A moving average of first attempts that succeeded.
    usual: Option<Duration>,
}

impl Patience {
    /// An attempt is given up after so many times the usual.
    const TIMES: u32 = 16;

    pub fn note(&mut self, took: Duration) {
        self.usual = Some(self.usual.map_or(took, |usual| (7 * usual + took) / 8));
    }

    fn first(self) -> Duration {
        let patience = self
            .usual
            .map_or(FIRST_PATIENCE, |usual| usual * Patience::TIMES);
        patience.clamp(RETRY_PATIENCE, FIRST_PATIENCE)
    }

    /// On a long path, a shorter attempt could not succeed.
    fn second(self) -> Duration {
        (2 * self.usual.unwrap_or_default()).clamp(RETRY_PATIENCE, FIRST_PATIENCE)
    }
}

pub struct Command {
    pub number: u64,
    pub key: u64,
    /// Sent, or in an open loop meant to be sent.
    pub start_ns: u64,
    /// `None`: a read.
    pub value: Option<Bytes>,
}

pub struct Done {
    pub number: u64,
    pub key: u64,
    pub start_ns: u64,
    pub is_read: bool,
    /// Attempts after the first: each may have happened although nobody said so.
    pub retries: u64,
    /// Of those before a retry, how many brought no answer at all.
    pub unanswered: u64,
    /// Why it failed, if it did.
    pub error: Option<String>,
}

impl Command {
    pub async fn run<T: Target>(
        self,
        target: Rc<T>,
        patience: Patience,
        deadline: Duration,
    ) -> Done {
        let begun = Instant::now();
        let mut done = Done {
            number: self.number,
            key: self.key,
            start_ns: self.start_ns,
            is_read: self.value.is_none(),
            retries: 0,
            unanswered: 0,
            error: None,
        };
        let phase = (self.number % u64::from(PHASES)) as u32;
        let (mut pause, mut limit) = (PAUSE, patience.first());
        loop {
            let attempt = async {
                match &self.value {
                    Some(value) => target.write(self.key, value.clone()).await,
                    None => target.read(self.key).await,
                }
            };
            let error = match timeout(limit, attempt).await {
                Ok(Ok(())) => return done,
                Ok(Err(error)) => error.to_string(),
                Err(_) => {
                    done.unanswered += 1;
                    "no answer".to_owned()
                }
            };
            if begun.elapsed() >= deadline {
                done.error = Some(error);
                return done;
            }
            sleep(pause + pause * phase / PHASES).await;
            pause = (pause * 2).min(PAUSE_MAX);
            limit = match done.retries {
                0 => patience.second(),
                _ => (limit * 2).min(FIRST_PATIENCE),
            };
            done.retries += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patience_follows_what_the_system_usually_takes() {
        let mut patience = Patience::default();
        assert_eq!(patience.first(), FIRST_PATIENCE);
        for (took_ms, expected) in [
            (2, RETRY_PATIENCE),
            (500, FIRST_PATIENCE),
            (3, RETRY_PATIENCE),
        ] {
            (0..100).for_each(|_| patience.note(Duration::from_millis(took_ms)));
            assert_eq!(patience.first(), expected);
            assert!(patience.second() > Duration::from_millis(took_ms));
        }
    }
}
