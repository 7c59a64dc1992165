//! What one direction of a link does to the packets that enter it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::quantities::{BurstLength, MegabitsPerSecond, Milliseconds, Percent};

/// The queue in front of a rate, if nothing is said: what operators configure, and one round trip of a long link.
const QUEUE_MS: f64 = 100.0;

/// By default nothing: packets arrive as fast as the machine carries them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Impairment {
    /// One way.
    pub delay_ms: Milliseconds,
    /// Up to this much more, evenly spread. It reorders nothing.
    pub jitter_ms: Milliseconds,
    pub loss_percent: Percent,
    /// How many packets are lost in a row, on average. If absent, each packet is lost independently of the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss_burst: Option<BurstLength>,
    /// Packets that skip the delay, and so overtake others.
    pub reorder_percent: Percent,
    /// Packets that arrive twice.
    pub duplicate_percent: Percent,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mbit_per_s: Option<MegabitsPerSecond>,
    /// How long a packet may wait for its turn; what would wait longer is dropped. If absent, 100 ms, or the round trip of
    /// the link if that is longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_ms: Option<Milliseconds>,
    /// Nothing passes. Packets that are on their way already still arrive.
    pub cut: bool,
}

impl Impairment {
    /// Of a link that does not exist at the moment.
    pub fn cut() -> Impairment {
        Impairment {
            cut: true,
            ..Impairment::default()
        }
    }

    pub fn is_none(&self) -> bool {
        *self == Impairment::default()
    }

    /// The same link with a fault: whole percent and milliseconds, as faults have them.
    #[must_use]
    pub fn worsened(self, cut: bool, lost: u8, duplicated: u8, delay_ms: u64) -> Impairment {
        let more = |usual: Percent, percent: u8| {
            Percent::near(usual.get() + f64::from(percent) * (1.0 - usual.get() / 100.0))
        };
        let later = |usual: Milliseconds, more_ms: f64| Milliseconds::near(usual.get() + more_ms);
        let delay_ms = delay_ms as f64;
        Impairment {
            cut: self.cut || cut,
            loss_percent: more(self.loss_percent, lost),
            duplicate_percent: more(self.duplicate_percent, duplicated),
            delay_ms: later(self.delay_ms, delay_ms),
            jitter_ms: later(self.jitter_ms, delay_ms / 5.0),
            ..self
        }
    }

    /// The same link with at most this rate.
    #[must_use]
    pub fn narrowed(self, mbit_per_s: f64) -> Impairment {
        let usual = self.mbit_per_s.map_or(mbit_per_s, MegabitsPerSecond::get);
        Impairment {
            mbit_per_s: Some(MegabitsPerSecond::near(usual.min(mbit_per_s))),
            ..self
        }
    }

    /// Fails if values that are possible alone make no sense together.
    pub fn check(&self) -> Result<(), String> {
        let loss = self.loss_percent.get() / 100.0;
        if self.queue_ms.is_some() && self.mbit_per_s.is_none() {
            return Err(
                "queue_ms needs mbit_per_s beside it: without a rate there is no queue".into(),
            );
        }
        if self.reorder_percent.get() > 0.0 && self.delay_ms.get() == 0.0 {
            return Err(
                "reorder_percent needs delay_ms beside it: a packet overtakes by skipping the delay"
                    .into(),
            );
        }
        match self.loss_burst {
            Some(_) if loss == 0.0 => Err("loss_burst needs loss_percent beside it".into()),
            // Between two bursts at least one packet arrives.
            Some(burst) if loss < 1.0 && burst.get() * (1.0 - loss) < loss => Err(format!(
                "loss_burst = {} is too short to lose {} % of the packets",
                burst.get(),
                self.loss_percent.get()
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// The longest time that a packet may wait for its turn, if there is a rate.
    pub fn queue(&self) -> Option<Duration> {
        self.mbit_per_s?;
        let round_trip_ms = 2.0 * (self.delay_ms.get() + self.jitter_ms.get());
        let queue_ms = self
            .queue_ms
            .map_or(QUEUE_MS.max(round_trip_ms), Milliseconds::get);
        Some(Duration::from_secs_f64(queue_ms / 1e3))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Impairment {
        toml::from_str(text).expect("valid")
    }

    #[test]
    fn a_queue_is_as_long_as_said_or_as_the_round_trip() {
        for (text, expected_ms) in [
            ("", None),
            ("mbit_per_s = 10", Some(100)),
            ("mbit_per_s = 10\ndelay_ms = 70", Some(140)),
            ("mbit_per_s = 10\ndelay_ms = 70\nqueue_ms = 5", Some(5)),
        ] {
            let expected = expected_ms.map(Duration::from_millis);
            assert_eq!(read(text).queue(), expected, "{text}");
        }
    }

    #[test]
    fn a_fault_loses_its_share_of_what_the_link_would_let_through() {
        let worse = read("loss_percent = 50").worsened(false, 10, 0, 0);
        assert_eq!(worse, read("loss_percent = 55"));
    }

    #[test]
    fn what_makes_no_sense_together_is_refused() {
        for (text, fits) in [
            ("queue_ms = 5", false),
            ("queue_ms = 5\nmbit_per_s = 1", true),
            ("reorder_percent = 5", false),
            ("reorder_percent = 5\ndelay_ms = 1", true),
            ("loss_burst = 5", false),
            ("loss_burst = 5\nloss_percent = 1", true),
            ("loss_burst = 2\nloss_percent = 90", false),
            ("loss_burst = 2\nloss_percent = 100", true),
        ] {
            assert_eq!(read(text).check().is_ok(), fits, "{text}");
        }
    }
}
