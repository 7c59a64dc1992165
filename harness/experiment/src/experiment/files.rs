//! The configuration files of the processes of an experiment: part of what is published.

use synod_cluster::inventory::Inventory;
use synod_engine::config::{BATCH_BYTES_CEILING, Limits};
use synod_engine::ids::ReplicaId;
use synod_network::host::Host;
use synod_node::choices::Acknowledgement;
use synod_node::client_file::addressed;
use synod_node::replica_file::{
    LimitsTable, MetricsTable, ReplicaFile, StorageTable, TimersTable, TransportTable,
};
use synod_process::{output, toml_file};
use synod_records::load_file::{ClusterTarget, LoadFile, Target};
use synod_records::names;

use super::Plan;
use super::validation::PAYLOAD_BYTES_MAX;
use crate::layout::Layout;

/// Of every replica that has a host of its own.
const PORT: u16 = 7_400;
/// Connections of whoever looks at a replica during a run.
const SPARE_CLIENTS: usize = 64;
/// More than a request adds to one command, and as much as a slot has beyond the longest one.
const REQUEST_HEAD_BYTES: usize = BATCH_BYTES_CEILING - PAYLOAD_BYTES_MAX as usize;

impl Plan {
    /// Makes the directories, certificates and configuration files.
    pub fn create_layout(&self) -> anyhow::Result<Layout> {
        if let Some(path) = &self.inventory {
            let mut inventory = Inventory::read(path)?;
            inventory.take_replicas(self.replicas)?;
            let places = inventory.replicas.iter();
            let addresses = places.map(|place| (place.id, place.address)).collect();
            let layout = Layout::prepare_at(&self.place(), addresses)?;
            toml_file::write(&layout.results.join(names::CONFIGURATION), self)?;
            // Each host gets its own files.
            return Ok(layout);
        }
        let mut layout = match &self.network {
            None => Layout::prepare(&self.place())?,
            Some(_) => {
                let ids = (1..=self.replicas).map(ReplicaId);
                let address = |id: ReplicaId| (Host::Replica(id.0).address(), PORT).into();
                let addresses = ids.map(|id| (id, address(id))).collect();
                Layout::prepare_at(&self.place(), addresses)?
            }
        };
        layout.disk_speed = self.disk_speed(&layout.data);
        // A sweep that goes on knows its own runs by this file, so it comes first.
        toml_file::write(&layout.results.join(names::CONFIGURATION), self)?;
        if let Some(network) = &self.network {
            output::write_whole(&layout.results.join(names::NETWORK), &network.text)?;
        }
        toml_file::write(&layout.load_config(), &self.load_file(&layout))?;
        for (id, _) in &layout.addresses {
            toml_file::write(
                &layout.replica_config(*id),
                &self.replica_file(&layout, *id),
            )?;
        }
        Ok(layout)
    }

    pub fn replica_file(&self, layout: &Layout, id: ReplicaId) -> ReplicaFile {
        let table = layout.table();
        ReplicaFile {
            cluster: layout.cluster.to_string(),
            replica: id.0,
            listen: table[&id.0.to_string()],
            data: layout.replica_data(id),
            state_machine: Some(self.state_machine.as_str().to_owned()),
            durability: self.durability.of_replicas(),
            backend: self.backend,
            mtu_max: self.mtu_max,
            idle_spin_us: self.tuning.idle_spin_us,
            busy_poll: self.tuning.busy_poll,
            preferred_leader: self.leader.filter(|_| !self.transfers_to_leader()),
            // Different for each replica, so that their back-offs are.
            seed: self.seed.wrapping_mul(64).wrapping_add(u64::from(id.0)),
            founders: None,
            peers: addressed(&table),
            certificates: layout.certificates(&format!("replica-{}", id.0)),
            timers: TimersTable {
                thrift_us: self.tuning.thrift_us,
                relay_queue_us: self.tuning.relay_queue_us,
                gather_us: self.tuning.gather_us,
                linger_us: self.tuning.linger_us,
                ..self.timers()
            },
            limits: LimitsTable {
                snapshot_distance_bytes: self.snapshot_distance_bytes,
                cache_bytes_max: self.tuning.cache_bytes_max,
                throttle_percent: self.tuning.throttle_percent,
                relay_bytes_per_s_min: self.tuning.relay_bytes_per_s_min,
                clients_max: self.clients_max(),
                ..self.limits_for_payload()
            },
            storage: StorageTable {
                segment_bytes: self.tuning.segment_bytes,
                segments_at_start: self.segments_at_start(layout.disk_speed, layout.free_bytes),
                uring_on_fuse: self.uses_uring_on_fuse().then_some(true),
                ..StorageTable::default()
            },
            transport: TransportTable {
                driver: self.tuning.driver,
                cipher: self.tuning.cipher,
                fragments: self.tuning.fragments,
                gso: self.tuning.gso,
                gro: self.tuning.gro,
                ..TransportTable::default()
            },
            metrics: MetricsTable::default(),
        }
    }

    /// Room for one command in a request and in a slot, if the defaults have too little.
    fn limits_for_payload(&self) -> LimitsTable {
        let (bytes, defaults) = (self.payload_bytes as usize, Limits::default());
        let framed = bytes + REQUEST_HEAD_BYTES;
        let raised = |needed: usize, default: usize| (needed > default).then_some(needed);
        LimitsTable {
            command_bytes_max: raised(bytes, defaults.command_bytes_max),
            request_bytes_max: raised(framed, defaults.request_bytes_max),
            batch_bytes_max: raised(framed, defaults.batch_bytes_max),
            ..LimitsTable::default()
        }
    }

    /// Room for all connections of the load, if the default is too little.
    fn clients_max(&self) -> Option<usize> {
        let needed = self.load.connections() as usize + SPARE_CLIENTS;
        (needed > synod_transport::Limits::default().clients_max).then_some(needed)
    }

    pub fn load_file(&self, layout: &Layout) -> LoadFile {
        LoadFile {
            state_machine: self.state_machine,
            clients: self.load.clients(),
            payload_bytes: self.payload_bytes,
            warmup_s: self.warmup_s,
            seconds: self.seconds,
            seed: self.seed,
            deadline_ms: self.deadline_ms,
            standing: false,
            filled: false,
            surge: self.surge,
            check_history: self.check_history,
            replicated: self.durability == Acknowledgement::Replicated,
            out: layout.results.clone(),
            load: self.load,
            mix: self.mix,
            part: None,
            target: Target::Cluster(ClusterTarget {
                cluster: layout.cluster.to_string(),
                transport: Some(self.subject.transport),
                mtu_max: self.mtu_max,
                replicas: addressed(&layout.table()),
                certificates: layout.certificates("client"),
            }),
        }
    }
}
