//! What the operator is told of a replica that starts with less than its cluster has.

use synod_engine::ids::{Ballot, Incarnation};
use synod_engine::replica::Replica;

/// Says what this replica lost, and what that means until it is repaired.
pub fn warn_of_losses(replica: &Replica) {
    if replica.slots_missing() > 0 {
        tracing::warn!(
            "records of up to {} slots after slot {} are lost: they are fetched from the peers, and this replica \
             promises nothing to a new leader until they are here",
            replica.slots_missing(),
            replica.commit_index()
        );
        if replica.config().voters.len() == 1 {
            tracing::warn!(
                "no other replica is known to vote: unless one was added since, nobody has these slots, and this \
                 replica will not serve: keep its directory, and if a snapshot was refused, correct what its warning names; \
                 otherwise begin a new cluster from a backup"
            );
        }
    }
    let config = replica.config();
    if !config.voters.contains(config.replica) {
        tracing::warn!(
            "this replica is no member of the cluster: it follows and has no vote until `synod admin add {}`",
            config.replica.0
        );
    } else if replica.incarnation() != Incarnation::FOUNDING && replica.promised() == Ballot::ZERO {
        tracing::warn!(
            "the disk of this replica is new: it has no vote until the leader and a quorum of the others have \
             readmitted it; if this replica was removed from the cluster, it needs `synod admin add {}` instead",
            config.replica.0
        );
    } else if replica.promised() == Ballot::ZERO && config.voters.len() > 1 {
        tracing::info!(
            "the disk of this replica is empty: a new cluster begins when all replicas have answered, or some \
             seconds later with a quorum"
        );
    }
}
