//! The snapshots on the disks, and the state from which a replay starts.

use std::path::Path;

use anyhow::Context;
use synod_engine::ids::{ReplicaId, Slot};
use synod_node::choices::MachineChoice;
use synod_storage::snapshot::Body;

use super::machine::Machine;
use super::sessions::{LastCommands, Sessions};
use super::snapshot_body;

/// A snapshot of a replica.
pub struct Kept {
    pub replica: ReplicaId,
    /// Every slot up to here is part of it.
    pub slot: Slot,
    pub state_hash: u64,
    pub sessions: LastCommands,
}

/// The state that a replay begins with: that after slot `slot`.
pub struct Start {
    pub slot: Slot,
    pub machine: Machine,
    pub sessions: Sessions,
}

impl Start {
    /// Before slot 1.
    pub fn nothing(machine: MachineChoice) -> Start {
        Start {
            slot: Slot::ZERO,
            machine: Machine::new(machine),
            sessions: Sessions::default(),
        }
    }

    /// The state in the snapshot of `slot` in a data directory.
    pub fn read(machine: MachineChoice, directory: &Path, slot: Slot) -> anyhow::Result<Start> {
        let mut found = None;
        each(machine, directory, &mut |start| {
            if start.slot == slot {
                found = Some(start);
            }
        })?;
        found.with_context(|| format!("the snapshot of slot {} is gone", slot.0))
    }
}

/// Every snapshot of a replica, oldest first. One that can't be used is an error.
pub fn read(
    machine: MachineChoice,
    replica: ReplicaId,
    directory: &Path,
) -> anyhow::Result<Vec<Kept>> {
    let mut kept = Vec::new();
    each(machine, directory, &mut |start| {
        kept.push(Kept {
            replica,
            slot: start.slot,
            state_hash: start.machine.hash,
            sessions: start.sessions.last,
        });
    })?;
    Ok(kept)
}

/// One after the other, since a state may be large.
fn each(
    machine: MachineChoice,
    directory: &Path,
    take: &mut dyn FnMut(Start),
) -> anyhow::Result<()> {
    let (files, refused) = synod_storage::scan_snapshots(directory)?;
    if let Some((_, refused)) = refused.first() {
        anyhow::bail!("{refused}");
    }
    for file in files {
        let slot = file.info().slot;
        let mut body = Body::new(file);
        let content = snapshot_body::read(machine, &mut body);
        // Damage explains a refusal better than the content can.
        let whole = match body.finish() {
            Ok(()) => Ok(()),
            Err(error) => Err(anyhow::Error::from(error.of_file()?)),
        };
        let content = whole
            .and(content)
            .with_context(|| format!("restoring the snapshot of slot {}", slot.0))?;
        anyhow::ensure!(
            content.slot == slot,
            "the snapshot of slot {} is of slot {}",
            slot.0,
            content.slot.0
        );
        take(Start {
            slot,
            machine: content.machine,
            sessions: content.sessions,
        });
    }
    Ok(())
}
