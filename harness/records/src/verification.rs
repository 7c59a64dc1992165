//! How the disks of a run were checked.

use serde::{Deserialize, Serialize};
use synod_process::progress::{counted, thousands};
use synod_process::table::Rows;

use crate::fault_report::FaultReport;
use crate::verdict::Verdict;

/// Slots 1 to `slots` in two parts: those from `from_slot` on were replayed, and a snapshot vouches for those before.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Verification {
    /// The last slot that was chosen.
    pub slots: u64,
    /// The first slot that was replayed; 1 means all of them. What is proven of earlier ones is explained in the crate
    /// `synod-verify`.
    pub from_slot: u64,
    /// How many slots were replayed.
    pub slots_replayed: u64,
    /// Commands in the replayed slots.
    pub commands_executed: u64,
    /// Commands in earlier slots, by the session table of the snapshot.
    pub commands_vouched: u64,
    /// Blocks of up to 65,536 replies to a client that were compared with the replay's.
    pub reply_blocks: u64,
    /// Those of them that differ.
    pub reply_blocks_wrong: u64,
    /// Slots that a replica did not have on its disk when it stopped, over all replicas. Others have them.
    pub slots_lacking: u64,
    /// Chosen slots that no disk has.
    pub slots_gone: u64,
    /// Snapshots that were compared with the replay.
    pub snapshots: u64,
    /// How long the check took.
    pub seconds: f64,
    /// How often disks lost what was not synced. Without any power cut, "lost 0" says nothing about syncs: the kernel keeps
    /// what a killed process wrote.
    pub power_cuts: usize,
    /// The first few findings, in words.
    pub findings: Vec<String>,
}

impl Verification {
    /// Which commands were checked, and how.
    pub fn commands(&self) -> String {
        let replayed = format!("{} replayed", thousands(self.commands_executed));
        match self.commands_vouched {
            0 => replayed,
            vouched => format!(
                "{replayed}, {} before them vouched for by a snapshot only",
                thousands(vouched)
            ),
        }
    }

    /// Which slots the replayed commands are from.
    pub fn range(&self) -> String {
        let from = self.from_slot.max(1);
        let (first, last) = (thousands(from), thousands(self.slots));
        format!(
            "of {}: {first} to {last}",
            thousands((self.slots + 1).saturating_sub(from))
        )
    }

    /// Adds to a table which slots were replayed, and which were not.
    pub fn add_rows(&self, rows: &mut Rows) {
        let range = |from: u64, to: u64| format!("slots {} to {}", thousands(from), thousands(to));
        if self.slots > 0 {
            let slots = range(self.from_slot, self.slots);
            let commands = counted(self.commands_executed, "command");
            rows.row("replayed", &format!("{slots}: {commands}"));
        }
        if self.from_slot > 1 {
            let slots = range(1, self.from_slot - 1);
            let commands = counted(self.commands_vouched, "command");
            rows.row(
                "vouched for",
                &format!("{slots}: {commands}, by a snapshot only"),
            );
        }
    }

    /// Of what was found on the disks, in so many seconds, after these faults.
    pub fn of(verdict: Verdict, seconds: f64, faults: &[FaultReport]) -> Verification {
        let power_cuts = faults.iter().filter(|fault| !fault.disks.is_empty());
        Verification {
            slots: verdict.slots,
            from_slot: verdict.from_slot,
            slots_replayed: (verdict.slots + 1).saturating_sub(verdict.from_slot.max(1)),
            commands_executed: verdict.executed,
            commands_vouched: verdict.vouched,
            reply_blocks: verdict.answers,
            reply_blocks_wrong: verdict.misanswered,
            slots_lacking: verdict.lacking,
            slots_gone: verdict.gone,
            snapshots: verdict.snapshots,
            seconds,
            power_cuts: power_cuts.count(),
            findings: verdict.findings,
        }
    }
}
