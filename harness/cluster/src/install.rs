//! What a host gets before its replicas start: the executable, certificates and configurations.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use synod_node::certificates::{Certificates, REVOKED};
use synod_node::client_file::ClientFile;
use synod_node::replica_file::{
    LimitsTable, MetricsTable, ReplicaFile, StorageTable, TimersTable, TransportTable,
};

use crate::folder::{Executable, Folder};
use crate::owner::purpose_of_cluster;
use crate::replicas::{Placed, copy_certificates};
use crate::state::{Beginning, Started, State};

pub struct Installation {
    folder: Folder,
    /// The replicas that come to this host.
    here: Vec<Placed>,
    started: Started,
    executable: Arc<Executable>,
    certificates: PathBuf,
}

impl Installation {
    pub fn new(
        folder: Folder,
        here: Vec<Placed>,
        state: &State,
        started: &Started,
        executable: &Arc<Executable>,
    ) -> Installation {
        Installation {
            folder,
            here,
            started: started.clone(),
            executable: Arc::clone(executable),
            certificates: state.certificates(),
        }
    }

    /// On a host that has nothing of the cluster yet.
    pub async fn make(self) -> anyhow::Result<()> {
        let purpose = purpose_of_cluster(&self.started.cluster);
        self.folder.make(&purpose).await?;
        // A host that has a replica already keeps its own list, which may be longer.
        let revoked = self.certificates.join(REVOKED);
        if !matches!(revoked.try_exists(), Ok(false)) {
            let copy = self.folder.file(REVOKED);
            self.folder.host.put(&revoked, &copy, "600").await?;
        }
        self.add().await
    }

    /// Into the folder that the cluster has there.
    pub async fn add(self) -> anyhow::Result<()> {
        self.folder.install(&self.executable).await?;
        let mut names: Vec<String> = self.here.iter().map(Placed::name).collect();
        names.push("client".into());
        copy_certificates(&self.folder, &self.certificates, &names).await?;
        for replica in &self.here {
            let path = self.folder.file(&format!("{}.toml", replica.name()));
            let file = toml::to_string(&replica_file(replica, &self.started)?)?;
            self.folder.host.put_text(&file, &path, "600").await?;
        }
        put_client_file(&self.folder, &self.started).await
    }
}

/// Tells the commands that run on this host where the replicas are.
pub async fn put_client_file(folder: &Folder, started: &Started) -> anyhow::Result<()> {
    let client = ClientFile {
        cluster: started.cluster.clone(),
        deadline_ms: None,
        replicas: started.replicas.clone(),
        certificates: certificates("client"),
    };
    let path = folder.file("client.toml");
    folder
        .host
        .put_text(&toml::to_string(&client)?, &path, "600")
        .await
}

/// Paths count from the folder of the file.
fn replica_file(replica: &Placed, started: &Started) -> anyhow::Result<ReplicaFile> {
    let Beginning {
        founders, options, ..
    } = started.beginning()?;
    Ok(ReplicaFile {
        cluster: started.cluster.clone(),
        replica: replica.id.0,
        listen: replica.listen(),
        data: replica.name().into(),
        state_machine: Some(options.state_machine.as_str().to_owned()),
        durability: options.durability,
        backend: options.backend,
        mtu_max: options.mtu,
        idle_spin_us: None,
        busy_poll: None,
        preferred_leader: None,
        // Different for each replica, so that their back-offs are.
        seed: u64::from(replica.id.0),
        founders: Some(*founders),
        peers: started.replicas.clone(),
        certificates: certificates(&replica.name()),
        timers: TimersTable::default(),
        limits: LimitsTable::default(),
        storage: StorageTable::default(),
        transport: TransportTable::default(),
        metrics: MetricsTable::default(),
    })
}

fn certificates(name: &str) -> Certificates {
    Certificates {
        ca: "ca.pem".into(),
        cert: Path::new(name).with_extension("pem"),
        key: Path::new(name).with_extension("key"),
        revoked: None,
    }
}
