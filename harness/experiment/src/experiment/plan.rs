//! What is going to be done: an experiment, checked and completed. Published as `config.toml`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use serde::Serialize;
use synod_network::network::Network;
use synod_network::presets::LOOPBACK;
use synod_node::choices::{Acknowledgement, BackendChoice, MachineChoice};
use synod_process::command_line;
use synod_process::progress::Progress;
use synod_records::load_file::Load;
use synod_records::mix::Mix;
use synod_records::surge::Surge;
use synod_records::system::{Family, System, Transport};
use synod_transport::mtu_of_paths;

use super::{Experiment, Subject, Tuning};
use crate::fault::Fault;
use crate::layout::{Place, free_name};
use crate::power::Skipped;
use crate::system::Programs;
use crate::system::on_hosts::Hosts;

/// A command without a reply for this long has failed: far beyond a change of leader or a restart of everything.
const DEADLINE_MS: u64 = 15_000;

#[derive(Clone, Debug, Serialize)]
pub struct Plan {
    pub name: String,
    pub command_line: String,
    pub replicas: u8,
    /// Who leads when the load begins, if that is not left to the first election.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<u8>,
    /// Each process has a host of its own in it; without one, all are on the loopback interface, or on other machines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network: Option<Network>,
    pub payload_bytes: u32,
    pub state_machine: MachineChoice,
    pub seconds: u32,
    pub warmup_s: u32,
    pub durability: Acknowledgement,
    pub backend: BackendChoice,
    /// Absent where processes have hosts of their own: each finds out what its interfaces carry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu_max: Option<u16>,
    pub seed: u64,
    #[serde(skip_serializing_if = "Tuning::is_default")]
    pub tuning: Tuning,
    pub deadline_ms: u64,
    /// Of WAL, from snapshot to snapshot; the engine's default if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_distance_bytes: Option<u64>,
    pub out: PathBuf,
    /// The folder in which calibrations are looked for.
    #[serde(skip)]
    pub calibrations: PathBuf,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<PathBuf>,
    /// The machines to run on, if not this one alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inventory: Option<PathBuf>,
    pub load_processes: u32,
    pub keep_data: bool,
    pub check_history: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub surge: Option<Surge>,
    pub subject: Subject,
    pub load: Load,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mix: Option<Mix>,
    /// Syncs that the disks answer and don't do, of a run that has to lose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skip_syncs: Option<Skipped>,
    /// In the order given.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
}

impl Plan {
    /// Finds the programs of the system under test, or builds them.
    pub fn find(experiment: &Experiment, progress: &Progress) -> anyhow::Result<Plan> {
        experiment.check()?;
        let (system, transport) = (experiment.system, experiment.transport());
        let programs = Programs::new(experiment.programs.as_deref(), &[(system, transport)])?;
        let hosts = experiment.inventory.as_deref().map(|inventory| Hosts {
            inventory,
            replicas: experiment.replicas,
        });
        let subject = Subject::find(system, transport, &programs, hosts, progress)?;
        Plan::new(experiment, subject)
    }

    /// `subject` is the experiment's system, found before.
    pub fn new(experiment: &Experiment, subject: Subject) -> anyhow::Result<Plan> {
        experiment.check()?;
        let network = experiment.network()?;
        let mtu_max = mtu_max(experiment, network.as_ref());
        let name = experiment.name.as_deref();
        Ok(Plan {
            name: free_name("run", &experiment.out, name)?,
            command_line: command_line::recorded(),
            replicas: experiment.system.servers(experiment.replicas),
            leader: experiment.leader,
            network,
            payload_bytes: experiment.payload_bytes,
            state_machine: experiment.state_machine,
            seconds: experiment.seconds,
            warmup_s: experiment.warmup_s,
            durability: durability(experiment, &subject),
            backend: experiment.backend,
            mtu_max,
            seed: experiment.seed,
            tuning: experiment.tuning,
            deadline_ms: DEADLINE_MS,
            snapshot_distance_bytes: experiment.snapshot_distance_bytes,
            out: experiment.out.clone(),
            calibrations: experiment.out.clone(),
            data: experiment.data.clone(),
            inventory: experiment.inventory.clone(),
            load_processes: experiment.load_processes,
            keep_data: experiment.keep_data,
            check_history: experiment.check_history,
            surge: experiment.surge,
            load: match subject.transport {
                Transport::Quic => experiment.load,
                // Each of these clients has its own connection.
                Transport::Tcp | Transport::Tls | Transport::Own => {
                    experiment.load.sharing(experiment.clients())
                }
            },
            mix: experiment.mix,
            subject,
            skip_syncs: experiment.skip_syncs.clone(),
            faults: experiment
                .faults
                .iter()
                .map(|asked| asked.fault.clone())
                .collect(),
        })
    }

    pub fn place(&self) -> Place<'_> {
        Place {
            out: &self.out,
            name: &self.name,
            data: self.data.as_deref(),
            replicas: self.replicas,
            keep_data: self.keep_data,
        }
    }

    /// Whether the first leader is told to hand over to the one that was asked for. Otherwise the replicas find that one in their files.
    pub fn transfers_to_leader(&self) -> bool {
        self.subject.system == System::Synod && self.inventory.is_none()
    }

    /// Whether the replicas write to simulated disks, whose power can fail.
    pub fn loses_power(&self) -> bool {
        self.faults.iter().any(Fault::is_of_power)
    }

    /// The disks whose power fails take every write as a whole. But where FUSE stands still so does whoever submits to a ring,
    /// and with him the replica's loop.
    pub fn uses_uring_on_fuse(&self) -> bool {
        self.loses_power() && !self.faults.iter().any(Fault::freezes_disks)
    }

    /// The settings of the system and what this run changes, so that runs which differ in that are no repeats of each other.
    pub fn settings(&self) -> String {
        let tuning = toml::to_string(&self.tuning).expect("it consists of numbers and words");
        let mut all = vec![self.subject.settings.clone()];
        all.extend(tuning.lines().map(str::to_owned));
        let distance = self.snapshot_distance_bytes;
        all.extend(distance.map(|bytes| format!("snapshot_distance_bytes = {bytes}")));
        let skipped = self.skip_syncs.as_ref();
        all.extend(skipped.map(|skipped| format!("skip_syncs = \"{skipped}\"")));
        all.extend(self.leader.map(|id| format!("leader = {id}")));
        all.join(", ")
    }

    /// As results name what is between the processes.
    pub fn network_label(&self) -> String {
        match (&self.network, &self.inventory) {
            (Some(network), _) => network.label(),
            (None, Some(_)) => "that of the hosts".into(),
            (None, None) => LOOPBACK.into(),
        }
    }

    /// What the commands are applied to.
    pub fn machine_name(&self) -> String {
        match &self.subject.recipe {
            Some(recipe) => recipe.state_machine.clone(),
            None => self.state_machine.as_str().to_owned(),
        }
    }
}

/// What an acknowledgement means: of servers, what their adapter says. Only Synod acknowledges what is merely replicated; in a
/// comparison, the others are durable, and their rows say so.
fn durability(experiment: &Experiment, subject: &Subject) -> Acknowledgement {
    let is_ours = subject.system.family(subject.transport) == Family::Product;
    match (
        subject.recipe.as_ref().map(|recipe| recipe.durable),
        experiment.durability,
    ) {
        (None, Acknowledgement::Replicated) if !is_ours => Acknowledgement::Sync,
        (None, asked_for) => asked_for,
        (Some(true), _) => Acknowledgement::Sync,
        (Some(false), _) => Acknowledgement::None,
    }
}

/// What was asked for, or what the loopback interface carries.
fn mtu_max(experiment: &Experiment, network: Option<&Network>) -> Option<u16> {
    let loopback = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let elsewhere = network.is_some() || experiment.inventory.is_some();
    experiment
        .mtu_max
        .or_else(|| (!elsewhere).then(|| mtu_of_paths([loopback])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_name_what_a_run_changes() {
        let mut plan = Plan::find(&Experiment::default(), &Progress::new()).expect("it can be run");
        let usual = plan.subject.settings.clone();
        assert_eq!(plan.settings(), usual);
        plan.tuning.linger_us = Some(9);
        plan.snapshot_distance_bytes = Some(1 << 20);
        plan.skip_syncs = Some(Skipped::All);
        let changes = "linger_us = 9, snapshot_distance_bytes = 1048576, skip_syncs = \"all\"";
        assert_eq!(plan.settings(), format!("{usual}, {changes}"));
    }
}
