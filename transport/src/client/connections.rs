//! The connections that some clients share, with a task for each replica that connects to it when it is sought.

use std::sync::Arc;
use std::time::Duration;

use synod_engine::ids::{ClusterId, MachineName, ReplicaId};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};

use super::connection::Dialler;
use super::credentials::Credentials;
use super::network::ClientNetwork;
use super::orders::Orders;
use super::persistence::Persistence;
use super::search::Search;
use super::shared::Shared;
use super::siblings::SiblingNumber;
use super::{CLOSE_WAIT, ClientConfig, ClientError};
use crate::address::Address;
use crate::endpoint::CLIENT_IDLE_TIMEOUT;
use crate::handshake::{HANDSHAKE_MS, Local};
use crate::lookup::{Family, Lookup};
use crate::terms::Terms;
use crate::version::Version;

/// The maximum length of a frame from a replica: the replies of one batch.
const REPLIES_BYTES_MAX: usize = 16 * 1024 * 1024;

pub struct Connections {
    pub shared: Arc<Shared>,
    number: SiblingNumber,
    pub config: ClientConfig,
    pub credentials: Arc<Credentials>,
    network: Arc<ClientNetwork>,
    tasks: Vec<AbortHandle>,
    /// Ends when the replicas know that the connections are closed.
    held: mpsc::Receiver<()>,
}

impl Connections {
    /// Begins to search for the leader.
    pub fn open(config: ClientConfig) -> Result<Arc<Connections>, ClientError> {
        if config.replicas.is_empty() {
            return Err(ClientError::NoReplicas);
        }
        if config.outstanding_max == 0 {
            return Err(ClientError::NoOutstanding);
        }
        let identity = &config.identity;
        identity
            .client(config.cluster)
            .and_then(|_| identity.expect_alive())
            .map_err(crate::TransportError::from)?;
        let credentials = Credentials::new(config.cluster, identity)?;
        let network = Arc::new(ClientNetwork::start(&config)?);
        Connections::over(network, credentials, config)
    }

    /// Begins to connect once more to the leader, from the same sockets.
    pub fn beside(&self) -> Result<Arc<Connections>, ClientError> {
        let mut config = self.config.clone();
        config.seed = super::token()?;
        Connections::over(
            Arc::clone(&self.network),
            Arc::clone(&self.credentials),
            config,
        )
    }

    fn over(
        network: Arc<ClientNetwork>,
        credentials: Arc<Credentials>,
        config: ClientConfig,
    ) -> Result<Arc<Connections>, ClientError> {
        let replicas = config.replicas.iter().map(|(replica, _)| *replica);
        let replicas = super::replica_set(replicas)?;
        let (hold, held) = mpsc::channel(1);
        let search = Search::new(replicas, config.seed);
        let shared = Arc::new(Shared::new(search, Arc::clone(&network.orders)));
        let mut connections = Connections {
            number: network.orders.siblings.join(&shared),
            shared,
            config,
            credentials,
            network,
            tasks: Vec::new(),
            held,
        };
        connections.spawn(&hold);
        Ok(Arc::new(connections))
    }

    fn spawn(&mut self, hold: &mpsc::Sender<()>) {
        let diallers = Diallers {
            clients: Arc::clone(&self.shared),
            orders: Arc::clone(&self.network.orders),
            family: self.network.family,
            credentials: Arc::clone(&self.credentials),
            config: self.config.clone(),
            hold: hold.clone(),
        };
        for (replica, address) in &self.config.replicas {
            let dialler = diallers.to(*replica, address);
            let task = tokio::spawn(dialler.keep_connected());
            self.tasks.push(task.abort_handle());
        }
        let task = tokio::spawn(diallers.follow_members());
        self.tasks.push(task.abort_handle());
    }

    /// Disconnects, and gives the replicas a moment to learn of it. One that does not answer in time will notice
    /// through a timeout.
    pub async fn close(mut self) {
        let (_, none) = mpsc::channel(1);
        let mut held = std::mem::replace(&mut self.held, none);
        drop(self);
        let _ = tokio::time::timeout(CLOSE_WAIT, held.recv()).await;
    }
}

/// What a client says and accepts.
pub fn local(cluster: ClusterId) -> Local {
    Local {
        version: Version::NEWEST,
        cluster,
        replica: None,
        founders: 0,
        machine: MachineName::NONE,
        frame_bytes_max: REPLIES_BYTES_MAX,
        terms: Terms::NONE,
        timeout: Duration::from_millis(HANDSHAKE_MS),
    }
}

/// Makes what connects to a replica.
struct Diallers {
    clients: Arc<Shared>,
    orders: Arc<Orders>,
    family: Family,
    credentials: Arc<Credentials>,
    config: ClientConfig,
    hold: mpsc::Sender<()>,
}

impl Diallers {
    fn to(&self, replica: ReplicaId, address: &Address) -> Dialler {
        let config = &self.config;
        let is_listed = config.replicas.iter().any(|(id, _)| *id == replica);
        Dialler {
            clients: Arc::clone(&self.clients),
            orders: Arc::clone(&self.orders),
            held: self.hold.clone(),
            credentials: Arc::clone(&self.credentials),
            lookup: Lookup::new(address.clone(), self.family, config.resolver.clone()),
            listed: is_listed.then(|| address.clone()),
            failing_since: None,
            other: None,
            replica,
            local: local(config.cluster),
            persistence: Persistence::new(config.seed ^ (u64::from(replica.0) << 56)),
            doubt_max: 2 * CLIENT_IDLE_TIMEOUT,
        }
    }

    /// Connects to replicas that are added to the cluster, until it is dropped.
    async fn follow_members(self) {
        let (mut learned, mut tasks) = (self.clients.learned(), JoinSet::new());
        loop {
            let new = learned.borrow_and_update()[tasks.len()..].to_vec();
            for (replica, address) in new {
                tasks.spawn(self.to(replica, &address).keep_connected());
            }
            let changed = learned.changed().await;
            changed.expect("the clients exist as long as their tasks");
        }
    }
}

impl Drop for Connections {
    fn drop(&mut self) {
        self.network.orders.siblings.leave(self.number);
        for task in &self.tasks {
            task.abort();
        }
    }
}
