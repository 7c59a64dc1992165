//! The links of a replica to its peers and clients, by either driver of the transport.

use synod_transport::{DirectNetwork, Inbox, Limits, QuicNetwork};

use crate::choices::DriverChoice;
use crate::member::Links;
use crate::replica_config::ReplicaConfig;
use crate::{certificate_watch, listener};

/// Binds the port of a replica and starts tasks that receive and send.
pub fn start_tasks(config: &ReplicaConfig) -> anyhow::Result<(QuicNetwork, Inbox)> {
    listener::listen(config, Limits::default())
}

/// Binds the port of a replica, whose event loop receives and sends.
pub fn open_direct(config: &ReplicaConfig) -> anyhow::Result<DirectNetwork> {
    let transport = listener::transport_config(config, Limits::default())?;
    let mut network = DirectNetwork::new(&transport).map_err(listener::refused)?;
    if config.file.transport.driver.unwrap_or_default() == DriverChoice::Uring
        && let Err(error) = network.use_ring()
    {
        tracing::warn!(
            "the network works without io_uring, which needs Linux 6.0 and must be allowed (kernel.io_uring_disabled, seccomp, ulimit -l): \
             {error}"
        );
    }
    certificate_watch::start(config.file.certificates.clone(), network.renewal())?;
    Ok(network)
}

impl Links for QuicNetwork {
    async fn close(self) {
        QuicNetwork::close(self).await;
    }
}

impl Links for DirectNetwork {
    const HAS_FINE_TIMER: bool = true;

    async fn close(self) {
        DirectNetwork::close(self);
    }
}
