//! What was done to the packets of a run.

use serde::{Deserialize, Serialize};

/// More late packets than this say that the machine was too busy to emulate the network.
const LATE_SHARE_MAX: f64 = 0.05;

/// What passed a link.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Passed {
    /// The replica that sent.
    pub from: u8,
    /// The replica that received.
    pub to: u8,
    /// Packets that entered the link while it was impaired.
    pub count: u64,
    /// The delay of the network, without faults.
    pub delay_us: u64,
    /// Packets that were lost as asked.
    pub lost: u64,
    /// Packets that found the queue in front of the link full.
    #[serde(default)]
    pub dropped: u64,
    /// Packets that came while the link was cut.
    #[serde(default)]
    pub cut: u64,
    /// Packets that the emulator had no memory for: nobody asked for that.
    #[serde(default)]
    pub refused: u64,
}

/// How much later than asked delayed packets arrived.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PacketLateness {
    /// Packets, or trains of them, that were delayed.
    pub delayed: u64,
    /// Those that arrived more than 0.3 ms late.
    pub late: u64,
    /// The mean.
    pub mean_us: u64,
    /// The most.
    pub max_us: u64,
}

/// What impaired links did in a run, warm-up included.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LinksReport {
    /// Each link between replicas that was impaired, in each direction.
    pub links: Vec<Passed>,
    /// Further packets that the emulator lost although nobody asked for that: those of clients for which it had no memory, and those
    /// that a host did not take. Absent if there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undelivered: Option<u64>,
    /// CPU time of the emulator; not part of any figure.
    pub cpu_us: u64,
    /// Absent from older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lateness: Option<PacketLateness>,
}

impl LinksReport {
    /// What the emulator did that nobody asked for, if that may have moved a figure.
    pub fn shortfall(&self) -> Option<String> {
        let refused: u64 = self.links.iter().map(|link| link.refused).sum();
        if refused > 0 {
            return Some(format!("the emulator had no memory for {refused} packets"));
        }
        if let Some(undelivered) = self.undelivered {
            return Some(format!(
                "the emulator could not deliver {undelivered} packets"
            ));
        }
        let lateness = self.lateness?;
        let share = lateness.late as f64 / lateness.delayed.max(1) as f64;
        (share > LATE_SHARE_MAX).then(|| {
            format!(
                "{:.0} % of the delayed packets were more than 0.3 ms late: this machine was too busy to emulate the network",
                share * 100.0
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_emulator_that_did_something_else_is_told() {
        let report = |refused, late| LinksReport {
            links: vec![Passed {
                from: 1,
                to: 2,
                count: 1_000,
                delay_us: 500,
                lost: 5,
                dropped: 5,
                cut: 5,
                refused,
            }],
            undelivered: None,
            cpu_us: 1,
            lateness: Some(PacketLateness {
                delayed: 1_000,
                late,
                mean_us: 10,
                max_us: 400,
            }),
        };
        assert_eq!(report(0, 50).shortfall(), None);
        assert!(
            report(1, 0)
                .shortfall()
                .expect("it lost one")
                .contains("no memory")
        );
        assert!(report(0, 60).shortfall().expect("late").starts_with("6 %"));
    }
}
