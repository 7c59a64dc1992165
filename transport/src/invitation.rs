//! A replica that waits in vain for the call of a peer tells that peer where it is.
//!
//! The ids decide which of two replicas dials, and that one may not know the other's address: it is older than the other, whose id was
//! used before. An *invitation* is a handshake in the other direction, which ends as soon as a certificate has shown who calls. The
//! peer then dials the address that it came from. So a link never has two connections that compete. If the peer believes that it
//! is connected, it probes that connection instead (`docs/decisions/76-far-reads-and-returns.md`).

use std::time::Duration;

use rustls::pki_types::CertificateDer;
use synod_engine::ids::{REPLICAS_MAX, ReplicaId};

use crate::handshake::{Local, check_certificate};
use crate::identity::replica_name;

/// Why such a connection is closed. Only a caller that expected a link logs it.
pub const TAKEN: &str = "the other replica expects to dial this one: both need the same `founders`";

/// How long a link is down before each invitation. A peer that knows the address has usually called by then.
pub fn interval(handshake_max: Duration) -> Duration {
    handshake_max / 2
}

/// How long until the name of a peer that is expected to call is looked up again. Without an address, it can't be invited.
pub fn until_next_lookup(was_found: bool) -> Duration {
    match was_found {
        true => Duration::from_secs(10),
        false => Duration::from_millis(500),
    }
}

/// The same as [`interval`] after a start. A peer that has not noticed the restart calls within about this time, and any other one much later.
pub fn first_delay(handshake_max: Duration) -> Duration {
    handshake_max / 32
}

/// The replica whose certificate `leaf` is, unless that is this one or one of those that dial it.
pub fn sender(
    leaf: Option<&CertificateDer<'_>>,
    local: &Local,
    diallers: &[ReplicaId],
) -> Option<ReplicaId> {
    let is_named =
        |id: &ReplicaId| check_certificate(leaf, replica_name(local.cluster, *id)).is_ok();
    if diallers.iter().any(is_named) {
        return None;
    }
    let ids = (1..=REPLICAS_MAX).map(ReplicaId);
    ids.filter(|id| Some(*id) != local.replica).find(is_named)
}
