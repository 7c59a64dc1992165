//! What a check of the disks found, and what it compares them with: the accounts of the clients.

use serde::{Deserialize, Serialize};
use synod_process::progress::counted;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// Acknowledged to a client and not executed, from whatever disk the slots are taken.
    pub lost: u64,
    /// Acknowledged commands that fewer disks have than a quorum: another failure could lose them.
    pub at_risk: u64,
    /// Slots that were chosen and that no disk has.
    pub gone: u64,
    /// Executed more than once.
    pub duplicated: u64,
    /// Executed, but not in the order in which the client numbered them, or never submitted.
    pub disordered: u64,
    /// Blocks of replies to a client that are not those of the replay.
    pub misanswered: u64,
    /// Slots of which replicas hold different values, and states that disagree.
    pub diverged: u64,
    /// Slots that a replica did not have on its disk when it stopped, over all replicas. No promise is broken by that.
    pub lacking: u64,
    /// Slots whose value is not a batch of commands and counts for nothing.
    pub malformed: u64,
    /// Commands that the replay executed, from `from_slot` on.
    pub executed: u64,
    /// Commands that only the session table of the replay's snapshot says were executed.
    pub vouched: u64,
    /// The first slot that was replayed: 1 is all of them.
    pub from_slot: u64,
    /// Snapshots that were compared with the replay.
    pub snapshots: u64,
    /// Blocks of replies that were compared with the replay.
    pub answers: u64,
    pub slots: u64,
    /// The first few findings, for people.
    pub findings: Vec<String>,
}

/// Findings beyond this many are only counted.
pub const FINDINGS_MAX: usize = 8;

impl Verdict {
    /// Every broken promise, in words.
    pub fn problems(&self) -> Vec<String> {
        let lost = "acknowledged command";
        let counts = [
            (self.lost, lost, "was lost", "were lost"),
            (
                self.at_risk,
                lost,
                "is on fewer disks than a quorum",
                "are on fewer disks than a quorum",
            ),
            (self.gone, "chosen slot", "is on no disk", "are on no disk"),
            (
                self.duplicated,
                "command",
                "was executed twice",
                "were executed twice",
            ),
            (
                self.disordered,
                "command",
                "was executed out of order",
                "were executed out of order",
            ),
            (
                self.misanswered,
                "reply block",
                "differs from what the replay answers",
                "differ from what the replay answers",
            ),
            (
                self.diverged,
                "difference",
                "in slots or states between replicas",
                "in slots or states between replicas",
            ),
            (
                self.malformed,
                "chosen slot",
                "holds no batch of commands",
                "hold no batch of commands",
            ),
        ];
        let broken = counts.into_iter().filter(|(count, ..)| *count > 0);
        let words = broken.map(|(count, noun, one, many)| {
            let predicate = if count == 1 { one } else { many };
            format!("{} {predicate}", counted(count, noun))
        });
        words.collect()
    }

    pub fn is_clean(&self) -> bool {
        self.problems().is_empty()
    }

    pub fn finding(&mut self, text: impl FnOnce() -> String) {
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(text());
        }
    }

    /// Adds what a part of the check found.
    pub fn add(&mut self, part: Verdict) {
        self.lost += part.lost;
        self.at_risk += part.at_risk;
        self.gone += part.gone;
        self.duplicated += part.duplicated;
        self.disordered += part.disordered;
        self.misanswered += part.misanswered;
        self.diverged += part.diverged;
        self.malformed += part.malformed;
        self.executed += part.executed;
        self.vouched += part.vouched;
        self.answers += part.answers;
        for finding in part.findings {
            self.finding(|| finding);
        }
    }
}

/// What a client submitted and which replies it had, at the end of a load.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientAccount {
    pub tag: u64,
    /// Commands 1 to `submitted` were handed to the client library.
    pub submitted: u64,
    /// Commands 1 to `acknowledged` were answered.
    pub acknowledged: u64,
    /// The session whose command numbers are those of the stamps, if there was only one.
    #[serde(default)]
    pub session: Option<u64>,
    /// Hashes of the replies to commands 1 to `acknowledged` of that session, if they were kept.
    #[serde(default)]
    pub answers: Answers,
}

/// One hash per block, from a session's first command on. The last block may not be full.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Answers(pub Vec<u64>);
