//! Where the members of the cluster are, for clients that know only some of them.

use std::net::SocketAddr;

use synod_engine::ids::{ReplicaId, ReplicaSet};

use crate::address::Address;

/// The addresses of these replicas: those of the configuration, and otherwise those of their links. For the `later` ones the link comes
/// first. A replica listens at the port from which it calls.
pub fn addresses(
    of: ReplicaSet,
    later: ReplicaSet,
    configured: &[(ReplicaId, Address)],
    linked: impl Fn(ReplicaId) -> Option<SocketAddr>,
) -> Vec<(ReplicaId, String)> {
    let find = |replica: ReplicaId| {
        let listed = configured.iter().find(|(peer, _)| *peer == replica);
        let listed = listed.map(|(_, address)| address.to_string());
        let linked = linked(replica)
            .map(|at| SocketAddr::new(at.ip().to_canonical(), at.port()).to_string());
        let address = match later.contains(replica) {
            true => linked.or(listed),
            false => listed.or(linked),
        };
        Some((replica, address?))
    };
    of.iter().filter_map(find).collect()
}
