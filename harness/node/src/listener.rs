//! The port of a replica: what the transport is told, and its links to peers and clients.

use std::net::SocketAddr;

use synod_engine::config::BATCH_BYTES_CEILING;
use synod_process::failure::{usage, usage_unless_passing};
use synod_transport::{
    IdentityError, Inbox, Limits, QuicNetwork, Resolver, Terms, TransportConfig, TransportError,
    mtu_of_paths,
};

use crate::certificate_watch;
use crate::certificates::unusable;
use crate::replica_config::ReplicaConfig;
use crate::replica_file::set;

/// More than any message has besides what its limit counts.
const FRAME_HEAD_BYTES: usize = 1_024;

/// Fails if the transport would refuse to start, without binding anything.
pub fn check(config: &ReplicaConfig) -> anyhow::Result<()> {
    let transport = transport_config(config, Limits::default())?;
    synod_transport::check(&transport).map_err(refused)
}

/// Binds the port of a replica and starts its links and the gateway to its clients.
pub fn listen(config: &ReplicaConfig, limits: Limits) -> anyhow::Result<(QuicNetwork, Inbox)> {
    let transport = transport_config(config, limits)?;
    let (network, inbox) = synod_transport::start(transport).map_err(refused)?;
    certificate_watch::start(config.file.certificates.clone(), network.renewal())?;
    Ok((network, inbox))
}

/// Why the transport does not start. A clock that is behind after a boot is usually set a little later, so a certificate
/// that is not yet valid must not keep a supervisor from trying again.
pub(crate) fn refused(error: TransportError) -> anyhow::Error {
    match error {
        TransportError::Identity(IdentityError::NotYet { .. }) => error.into(),
        TransportError::Identity(error) => unusable(error),
        TransportError::Bind { ref source, .. } => usage_unless_passing(source, &error),
        _ => usage(error),
    }
}

/// The transport's queues and tables by name, in bytes.
pub fn memory_budget(config: &ReplicaConfig) -> Vec<(&'static str, u64)> {
    synod_transport::memory_budget(&fitted(Limits::default(), config), config.peers.len())
}

pub(crate) fn transport_config(
    config: &ReplicaConfig,
    limits: Limits,
) -> anyhow::Result<TransportConfig> {
    let file = &config.file;
    let limits = fitted(limits, config);
    Ok(TransportConfig {
        cluster: config.cluster,
        replica: config.engine.replica,
        founders: config.engine.replicas,
        machine: config.storage.machine,
        listen: file.listen,
        peers: config.peers.clone(),
        resolver: Resolver::default(),
        identity: config.identity()?,
        mtu_max: file
            .mtu_max
            .unwrap_or_else(|| mtu_of_paths(peers_or_self(config))),
        limits,
        terms: Terms::of(&config.engine.limits),
        seed: file.seed,
    })
}

/// What of the configuration the transport has to know as well.
pub fn fitted(mut limits: Limits, config: &ReplicaConfig) -> Limits {
    if let Some(clients_max) = config.file.limits.clients_max {
        limits.clients_max = clients_max;
    }
    if config.file.transport.gso == Some(false) {
        limits.gso_packets_max = 1;
    }
    limits.gro = config.file.transport.gro != Some(false);
    if config.file.transport.fragments == Some(false) {
        limits.fragments_from_bytes_per_s = None;
    }
    set(&mut limits.protocol_max, config.file.transport.protocol_max);
    // The timers of the engine were chosen for the path: TLS and the Hello take four round trips of it.
    let engine = &config.engine;
    let election_ms = engine.timers.election_timeout_ns / 1_000_000;
    limits.handshake_ms_max = limits.handshake_ms_max.max(3 * election_ms);
    // What the engine takes must not be too long for a frame, headers included.
    let framed = |bytes: usize| bytes + FRAME_HEAD_BYTES;
    let of_peers = engine
        .limits
        .batch_bytes_max
        .max(engine.limits.fetch_bytes_max);
    // Only the engine can tell a client of a lower limit. One that is disconnected instead sends its request again and again.
    limits.request_bytes_max = framed(BATCH_BYTES_CEILING);
    limits.frame_bytes_max = limits.frame_bytes_max.max(framed(of_peers));
    limits
}

/// Who is reached by this replica's interfaces: its peers, or else those who come to where it listens.
fn peers_or_self(config: &ReplicaConfig) -> Vec<SocketAddr> {
    let peers = config.peers.iter();
    let peers: Vec<_> = peers.filter_map(|(_, peer)| peer.socket()).collect();
    match peers.is_empty() {
        true => vec![config.file.listen],
        false => peers,
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;
    use synod_process::failure::{EXIT_USAGE, exit_code};

    use super::*;

    #[test]
    fn a_certificate_that_is_not_yet_valid_allows_a_restart() {
        let code = |error: IdentityError| exit_code(&refused(error.into()));
        let early = IdentityError::NotYet {
            certificate: "replica-1.pem".into(),
            in_s: 60,
        };
        assert_eq!(code(early), 1);
        let expired = IdentityError::Expired {
            certificate: "replica-1.pem".into(),
            since_s: 60,
        };
        assert_eq!(code(expired), EXIT_USAGE);
    }

    #[test]
    fn so_does_an_address_that_is_not_there_yet_or_a_shortage() {
        for (errno, expected) in [
            (Errno::ADDRNOTAVAIL, 1),
            (Errno::NOBUFS, 1),
            (Errno::NFILE, 1),
            (Errno::ADDRINUSE, EXIT_USAGE),
            (Errno::ACCESS, EXIT_USAGE),
        ] {
            let (address, source) = (([192, 0, 2, 1], 1).into(), errno.into());
            let error = refused(TransportError::Bind { address, source });
            assert_eq!(exit_code(&error), expected, "{error}");
            let (path, source) = ("ca.pem".into(), errno.into());
            let error = refused(IdentityError::Read { path, source }.into());
            assert_eq!(exit_code(&error), expected, "{error}");
        }
    }
}
