//! What one run of a matrix measures: a system and the conditions it works under.

use synod_process::progress::counted;
use synod_records::load_file::Load;
use synod_records::system::{System, Transport};

use crate::experiment::CONNECTIONS_DEFAULT;

/// One system under one set of conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    pub system: System,
    pub transport: Transport,
    pub conditions: Conditions,
}

/// What systems are compared under.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conditions {
    pub replicas: u8,
    pub payload_bytes: u32,
    pub load: Load,
}

impl Point {
    /// As progress and tables name the system.
    pub fn label(&self) -> String {
        match self.transport {
            Transport::Own => self.system.name(),
            transport => format!("{} ({})", self.system.name(), transport.name()),
        }
    }

    /// The name of the folder of a run.
    pub fn folder(&self, repeat: u32) -> String {
        let Conditions {
            replicas,
            payload_bytes,
            load,
        } = self.conditions;
        let usual = match load {
            Load::Closed { outstanding, .. } => outstanding.min(CONNECTIONS_DEFAULT),
            Load::Open { .. } => CONNECTIONS_DEFAULT,
        };
        let clients = match load.clients() {
            clients if clients == usual => String::new(),
            clients => format!("-{clients}clients"),
        };
        let load = match load {
            Load::Closed { outstanding, .. } => {
                let greedy = load.greedy().map(|commands| format!("-greedy{commands}"));
                format!("c{outstanding}{clients}{}", greedy.unwrap_or_default())
            }
            Load::Open { rate, .. } => format!("r{rate}{clients}"),
        };
        format!(
            "{}-{}-n{replicas}-{payload_bytes}B-{load}-{}",
            self.system.name(),
            self.transport.name(),
            repeat + 1
        )
    }
}

impl Conditions {
    pub fn label(&self) -> String {
        format!(
            "{}, {} B, {}",
            counted(u64::from(self.replicas), "replica"),
            self.payload_bytes,
            self.load.label()
        )
    }
}
