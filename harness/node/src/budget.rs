//! The memory that a replica may need beside its state machine.

use crate::listener;
use crate::replica_config::ReplicaConfig;

/// The parts of a replica, each with its limits by name, in bytes.
pub struct MemoryBudget([(&'static str, Lines); 3]);

type Lines = Vec<(&'static str, u64)>;

impl MemoryBudget {
    pub fn of(config: &ReplicaConfig) -> MemoryBudget {
        let storage = synod_storage::memory_budget(&config.storage, &config.engine.limits);
        MemoryBudget([
            (
                "engine",
                synod_engine::budget::memory_budget(&config.engine),
            ),
            ("storage", storage),
            ("transport", listener::memory_budget(config)),
        ])
    }

    pub fn bytes(&self) -> u64 {
        self.0.iter().map(|(_, lines)| sum(lines)).sum()
    }

    /// One line for each limit, and one for their sum.
    pub fn log(&self) {
        for (name, bytes) in self.0.iter().flat_map(|(_, lines)| lines) {
            tracing::info!("memory budget: {name} = {bytes}");
        }
        let parts = self
            .0
            .each_ref()
            .map(|(part, lines)| format!("{part} {}", sum(lines)));
        tracing::info!(
            "memory budget: {} = {} bytes, the state machine not counted",
            parts.join(" + "),
            self.bytes()
        );
    }
}

fn sum(lines: &Lines) -> u64 {
    lines.iter().map(|(_, bytes)| bytes).sum()
}
