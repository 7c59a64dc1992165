//! One write until it is acknowledged, or one read until it is answered, over all its attempts.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use synod_records::load_result::READ_PROBLEM;
use tokio::time::{Instant, sleep, timeout};

use crate::target::Target;

/// How long the first attempt may take at most. Well above what a healthy system under full load needs, because a repeated
/// attempt costs it twice.
const FIRST_PATIENCE: Duration = Duration::from_secs(2);
/// The next one knows that something is wrong, and a lost one must not hide when the system serves again. Doubles with each one that it cuts short.
const RETRY_PATIENCE: Duration = Duration::from_millis(250);
/// Between attempts. If it grew, the tail after a fault would be our pauses.
const PAUSE: Duration = Duration::from_millis(20);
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
    /// Why the first attempt was repeated, if it was.
    pub setback: Option<String>,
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
            setback: None,
            error: None,
        };
        let phase = (self.number % u64::from(PHASES)) as u32;
        let mut limit = patience.first();
        loop {
            let attempt = async {
                match &self.value {
                    Some(value) => target.write(self.key, value.clone()).await.map(|()| true),
                    None => target.read(self.key).await,
                }
            };
            let ended = timeout(limit, attempt).await;
            let was_cut_short = ended.is_err();
            let error = match ended {
                Ok(Ok(true)) => return done,
                // That is a wrong answer, which a later one must not hide.
                Ok(Ok(false)) => {
                    let key = self.key;
                    done.error = Some(format!(
                        "{READ_PROBLEM} for key {key}, although it had a value before"
                    ));
                    return done;
                }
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
            done.setback.get_or_insert(error);
            sleep(PAUSE + PAUSE * phase / PHASES).await;
            limit = match done.retries {
                0 => patience.second(),
                _ if was_cut_short => (limit * 2).min(FIRST_PATIENCE),
                _ => limit,
            };
            done.retries += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::target::{Cluster, KeySpace};
    use crate::values::Stamp;

    /// Refuses three attempts to write at once, and swallows the fourth. The first read finds nothing.
    #[derive(Default)]
    struct Failing(RefCell<Vec<Instant>>);

    impl Target for Failing {
        async fn connect(_: &Cluster, _: u32) -> anyhow::Result<Failing> {
            Ok(Failing::default())
        }

        fn key_space(_: &Cluster) -> KeySpace {
            KeySpace::Unique
        }

        async fn write(&self, _: u64, _: Bytes) -> anyhow::Result<()> {
            self.0.borrow_mut().push(Instant::now());
            let attempts = self.0.borrow().len();
            match attempts {
                1..=3 => anyhow::bail!("refused"),
                4 => std::future::pending().await,
                _ => Ok(()),
            }
        }

        async fn read(&self, _: u64) -> anyhow::Result<bool> {
            self.0.borrow_mut().push(Instant::now());
            Ok(self.0.borrow().len() > 1)
        }

        async fn read_back(_: &Cluster, _: &mut impl FnMut(u64, Stamp)) -> anyhow::Result<()> {
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_lengthen_neither_the_pauses_nor_the_patience() {
        let (target, value) = (Rc::new(Failing::default()), Some(Bytes::new()));
        let command = Command {
            number: 0,
            key: 0,
            start_ns: 0,
            value,
        };
        let done = command
            .run(Rc::clone(&target), Patience::default(), Duration::MAX)
            .await;
        assert_eq!(done.setback.as_deref(), Some("refused"));
        let attempts = target.0.borrow();
        let gaps = attempts.windows(2).map(|pair| pair[1] - pair[0]);
        assert!(gaps.eq([PAUSE, PAUSE, PAUSE, RETRY_PATIENCE + PAUSE]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_that_finds_nothing_is_not_repeated() {
        let command = Command {
            number: 0,
            key: 0,
            start_ns: 0,
            value: None,
        };
        let target = Rc::new(Failing::default());
        let done = command
            .run(target, Patience::default(), Duration::MAX)
            .await;
        assert!(done.error.is_some_and(|error| error.contains(READ_PROBLEM)));
    }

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
