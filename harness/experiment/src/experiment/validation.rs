//! What the settings of an experiment must not say, alone or together. It is found before anything is built or written, and
//! named by the flag or key that was given.

use std::path::Path;

use synod_cluster::inventory::Inventory;
use synod_engine::machine::kv::VALUE_BYTES_MAX;
use synod_engine::sessions::SESSION_OUTSTANDING_MAX;
use synod_engine::wire::client::LENGTH_BYTES;
use synod_load::workload::payload_bytes_min;
use synod_network::privileges;
use synod_node::choices::{Acknowledgement, MachineChoice};
use synod_process::failure::usage;
use synod_process::memory_limit;
use synod_process::progress::{counted, thousands};
use synod_records::load_file::Load;
use synod_records::system::{
    ADAPTER_CLIENTS_MAX, ADAPTER_OUTSTANDING_MAX, ADAPTER_RATE_MAX, Family, Transport,
};
use synod_transport::client::OUTSTANDING_BYTES_MAX;

use super::{Experiment, LOAD_PROCESSES_MAX, RequestedFault, WrittenIn};
use crate::fault::{Action, FAULTS_MAX, Fault, Verb};
use crate::{loop_disks, power};

/// The longest command that fits into a slot, with room for what its request adds.
pub(super) const PAYLOAD_BYTES_MAX: u32 = 1 << 20;

/// What the packet filter of a host can lose.
const FILTERED_LOSS_PERCENT: u8 = 10;

impl Experiment {
    pub fn check(&self) -> anyhow::Result<()> {
        self.check_settings()?;
        self.check_store(memory_limit::find())
    }

    /// What holds on any machine, and so for a system that runs elsewhere too.
    pub fn check_settings(&self) -> anyhow::Result<()> {
        self.system.check(self.transport())?;
        self.check_payload()?;
        self.check_outstanding()?;
        self.check_adapter()?;
        self.check_faults()?;
        self.network()?;
        self.check_surge()?;
        self.check_history()?;
        self.check_mix()?;
        self.check_durability()?;
        self.check_leader()?;
        self.check_load_processes()
    }

    fn check_leader(&self) -> anyhow::Result<()> {
        let Some(id) = self.leader else {
            return Ok(());
        };
        let why = if !(1..=self.replicas).contains(&id) {
            format!("expected a replica from 1 to {}", self.replicas)
        } else if self.system.is_external() {
            format!(
                "{} chooses its own leader; leave out one of the two",
                self.system.name()
            )
        } else if self.inventory.is_some() && !self.faults.is_empty() {
            "with an inventory, Synod would return to that replica after a fault, and other systems would not; leave out the faults".into()
        } else {
            return Ok(());
        };
        let name = self.written_in.name("--leader", "leader =");
        Err(usage(format!("{name} {id}: {why}")))
    }

    fn check_load_processes(&self) -> anyhow::Result<()> {
        let name = |flag, key| self.written_in.name(flag, key);
        let needs_one = [
            (self.surge.is_some(), "--surge"),
            (self.check_history, "--check-history"),
            (self.load.greedy().is_some(), name("--greedy", "greedy")),
        ];
        let (processes, connections) = (self.load_processes, self.load.connections());
        let why = match needs_one.iter().find(|(is_asked_for, _)| *is_asked_for) {
            _ if processes == 1 => return Ok(()),
            _ if !(1..=LOAD_PROCESSES_MAX).contains(&processes) => {
                format!("expected 1 to {LOAD_PROCESSES_MAX}")
            }
            _ if self.inventory.is_some() => {
                "an inventory has one for each host with the role `client`; add hosts there".into()
            }
            Some((_, what)) => format!("{what} needs all clients in one process"),
            None if processes > connections => format!(
                "each needs a connection, and this load has {connections}; raise {}",
                name("--clients and --connections", "clients and connections")
            ),
            None => return Ok(()),
        };
        let name = name("--load-processes", "load_processes =");
        Err(usage(format!("{name} {processes}: {why}")))
    }

    fn check_durability(&self) -> anyhow::Result<()> {
        let forgets = |asked: &RequestedFault| {
            let ends_it = asked.fault.verb().is_some_and(Verb::ends_process);
            asked.fault.ends_several() || self.replicas == 1 && ends_it
        };
        if let Some(asked) = self.faults.iter().find(|asked| forgets(asked))
            && self.durability == Acknowledgement::Replicated
            && self.check_history
        {
            return Err(usage(format!(
                "--check-history: with {} replicated, {} may take back for a moment what clients were told, so there is \
                 nothing to check; let one replica fail at a time",
                self.written_in.name("--durability", "durability ="),
                asked.request
            )));
        }
        if self.system.is_external() && self.durability == Acknowledgement::None {
            return Err(usage(format!(
                "{} none: the adapter of {} decides this itself",
                self.written_in.name("--durability", "durability ="),
                self.system.name()
            )));
        }
        Ok(())
    }

    fn check_payload(&self) -> anyhow::Result<()> {
        let least = payload_bytes_min(self.state_machine);
        let is_stored = self.state_machine == MachineChoice::Kv || self.system.is_external();
        let (most, why) = match is_stored {
            true => (VALUE_BYTES_MAX as u32, "for a key-value store or a server"),
            false => (PAYLOAD_BYTES_MAX, "so that a command fits into one slot"),
        };
        let name = self.written_in.name("--payload", "payload_bytes =");
        let bytes = self.payload_bytes;
        if bytes < least {
            return Err(usage(format!(
                "{name} {bytes}: at least {least} bytes are needed with this state machine, because each command carries a \
                 stamp"
            )));
        }
        if bytes > most {
            return Err(usage(format!(
                "{name} {bytes}: the limit is {most} bytes {why}"
            )));
        }
        Ok(())
    }

    /// Only a store that is read has a history to check, and only our clients write it down.
    fn check_history(&self) -> anyhow::Result<()> {
        if !self.check_history {
            return Ok(());
        }
        if self.system.is_external() {
            return Err(usage(format!(
                "--check-history: the clients of {} do not write down what they see",
                self.system.name()
            )));
        }
        if self.state_machine != MachineChoice::Kv {
            return Err(usage(
                "--check-history: the state machine `log` has no replies that could be checked; add --state-machine kv",
            ));
        }
        Ok(())
    }

    /// What one session may have in flight bounds what a client can be asked for.
    fn check_outstanding(&self) -> anyhow::Result<()> {
        let Load::Closed {
            outstanding,
            clients,
            greedy,
            ..
        } = self.load
        else {
            return Ok(());
        };
        if greedy.is_some() && (self.system.is_external() || self.inventory.is_some()) {
            return Err(usage(format!(
                "{}: this needs the clients of Synod on one machine",
                self.written_in.name("--greedy", "greedy")
            )));
        }
        let bytes = u64::from(self.payload_bytes) + LENGTH_BYTES as u64;
        let each_max = SESSION_OUTSTANDING_MAX.min(OUTSTANDING_BYTES_MAX as u64 / bytes);
        if let Some(greedy) = greedy.filter(|greedy| u64::from(*greedy) > each_max) {
            return Err(usage(format!(
                "{} {greedy}: a client may have at most {each_max} commands of {} bytes in flight",
                self.written_in.name("--greedy", "greedy ="),
                self.payload_bytes
            )));
        }
        if u64::from(outstanding.div_ceil(clients)) > each_max {
            return Err(usage(format!(
                "{} {outstanding}: too many commands of {} bytes for {}, each of which may have {} commands and {} bytes in \
                 flight; lower it, or raise {}",
                self.written_in.name("--outstanding", "outstanding ="),
                self.payload_bytes,
                counted(u64::from(clients), "client"),
                thousands(SESSION_OUTSTANDING_MAX),
                thousands(OUTSTANDING_BYTES_MAX as u64),
                self.written_in.name("--clients", "clients")
            )));
        }
        Ok(())
    }

    /// Otherwise the load would fail once the servers run, and a comparison would blame them for it.
    fn check_adapter(&self) -> anyhow::Result<()> {
        let offered = match self.load {
            Load::Closed { outstanding, .. } => (
                self.written_in.name("--outstanding", "outstanding ="),
                u64::from(outstanding),
                u64::from(ADAPTER_OUTSTANDING_MAX),
            ),
            Load::Open { rate, .. } => (
                self.written_in.name("--rate", "rates ="),
                rate,
                ADAPTER_RATE_MAX,
            ),
        };
        let clients = (
            self.written_in.name("--clients", "clients ="),
            u64::from(self.load.clients()),
            u64::from(ADAPTER_CLIENTS_MAX),
        );
        match [offered, clients]
            .iter()
            .find(|(_, given, most)| given > most)
        {
            Some((name, given, most)) if self.system.is_external() => Err(usage(format!(
                "{name} {given}: the limit is {} with {}",
                thousands(*most),
                self.system.name()
            ))),
            Some(_) | None => Ok(()),
        }
    }

    fn check_surge(&self) -> anyhow::Result<()> {
        let Some(surge) = &self.surge else {
            return Ok(());
        };
        if surge.end_ms() >= u64::from(self.seconds) * 1_000 {
            return Err(usage(format!(
                "--surge {surge}: it must end before the measured window of {} s does (--seconds), or the recovery from it \
                 is not seen",
                self.seconds
            )));
        }
        if self.inventory.is_some() {
            return Err(usage(
                "--surge: its effect is measured on one client machine only; leave out --inventory",
            ));
        }
        if self.system.is_external() {
            return Err(usage(format!(
                "--surge: the clients of {} can only offer one rate",
                self.system.name()
            )));
        }
        Ok(())
    }

    fn check_faults(&self) -> anyhow::Result<()> {
        if self.faults.len() > FAULTS_MAX && self.written_in != WrittenIn::Seed {
            return Err(usage(format!(
                "{} faults were given, and the limit is {FAULTS_MAX}",
                self.faults.len()
            )));
        }
        for RequestedFault { fault, request } in &self.faults {
            let fits = fault.check(self.system.servers(self.replicas), self.seconds);
            let why = fits.err().or_else(|| self.obstacle(fault));
            if let Some(why) = why {
                return Err(usage(format!("{request}: {why}")));
            }
        }
        let cuts_power = |asked: &RequestedFault| asked.fault.is_of_power();
        if self.skip_syncs.is_some() && !self.faults.iter().any(cuts_power) {
            return Err(usage(
                "--skip-syncs: without a power cut nobody misses a sync; add --fault 'power-cut all at 5s'",
            ));
        }
        Ok(())
    }

    /// Why this system, or this machine, cannot have such a fault.
    pub fn obstacle(&self, fault: &Fault) -> Option<String> {
        let verb = fault.verb();
        if matches!(verb, Some(Verb::Kill | Verb::Terminate | Verb::Stop)) {
            return None;
        }
        let is_of_links = fault.is_of_links();
        if self.system.is_external() && (!is_of_links || self.inventory.is_some()) {
            let system = self.system.name();
            return Some(format!(
                "with the servers of {system}, only kill, terminate, stop and faults of links on this machine work"
            ));
        }
        if self.inventory.is_some() {
            return self.obstacle_on_hosts(fault).map(str::to_owned);
        }
        if is_of_links {
            return self.obstacle_of_links();
        }
        let transport = self.transport();
        let is_ours = self.system.family(transport) == Family::Product;
        match verb {
            Some(Verb::PowerCut) if privileges::is_in_namespace() => Some(
                "without root, disks whose power can fail and hosts of their own exclude each other; use --network loopback"
                    .into(),
            ),
            Some(Verb::PowerCut) => power::impossible(),
            Some(Verb::Freeze | Verb::SlowDisk) => loop_disks::impossible(),
            Some(verb) if verb.is_of_callers() && transport != Transport::Quic => {
                Some("its handshakes and clients speak only QUIC".into())
            }
            Some(Verb::Transfer) if !is_ours => {
                Some("only leaders of Synod over QUIC can be told to hand over".into())
            }
            Some(verb) if (verb.costs_data() || verb == Verb::BlockLog) && !is_ours => {
                Some("only replicas of Synod over QUIC are known to recover from it".into())
            }
            Some(_) | None => None,
        }
    }

    fn obstacle_on_hosts(&self, fault: &Fault) -> Option<&'static str> {
        match (fault.verb(), &fault.action) {
            (Some(Verb::PowerCut), _) => {
                Some("only disks of this machine lose their power; leave out --inventory")
            }
            (Some(Verb::Freeze | Verb::SlowDisk), _) => {
                Some("only file systems of this machine are made and frozen")
            }
            (Some(Verb::FillDisk), _) => Some("the limit is set on processes of this machine only"),
            (Some(Verb::Outdate), _) => {
                Some("the trim floors are watched, and ssh is too slow for that")
            }
            (Some(Verb::Corrupt | Verb::Wipe | Verb::Reinit), _) => {
                Some("only files of this machine are damaged")
            }
            (Some(Verb::BlockLog), _) => Some("only logs of this machine are left unread"),
            (Some(Verb::Remove), _) => {
                Some("only clusters of this machine are told to; `synod cluster remove` works")
            }
            (Some(Verb::Transfer), _) => {
                Some("only leaders on this machine are told to hand over; `terminate leader` works")
            }
            (Some(verb), _) if verb.is_of_callers() => {
                Some("only ports of this machine are called")
            }
            (Some(Verb::Hold | Verb::Narrow), _)
            | (None, Action::Duplicate(_) | Action::Delay(_)) => {
                Some("the packet filter of a host drops packets, and does nothing else to them")
            }
            (None, Action::Loss(percent)) if *percent != FILTERED_LOSS_PERCENT => {
                Some("the packet filter of a host loses 10 % of the packets, or all")
            }
            _ if self.transport() != Transport::Quic => {
                Some("on an inventory, only links over QUIC can be cut; kill and stop work")
            }
            _ => None,
        }
    }
}

/// Fails unless the machines do for so many replicas.
pub fn check_inventory(inventory: Option<&Path>, replicas: u8) -> anyhow::Result<()> {
    match inventory {
        Some(path) => Inventory::read(path)?.take_replicas(replicas),
        None => Ok(()),
    }
}
