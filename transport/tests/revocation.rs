//! Certificates that are revoked at awkward times.

use synod_engine::ids::ReplicaId;
use synod_transport::{Limits, RawDialler, metrics};

use crate::certificates::{Hands, fingerprint, now, revoked};
use crate::common::{CLUSTER, Cluster, counter, guard, identity, start, until};

#[tokio::test]
async fn a_client_that_holds_back_its_hello_does_not_escape_its_revocation() {
    let cluster = Cluster::new(1);
    let directory = cluster.directory.path();
    let (network, _inbox) = cluster.start(1);
    let dialler = RawDialler::new(&identity(directory, "client"), CLUSTER).expect("a socket");
    let list = revoked(directory, &[fingerprint(directory, "client")]);
    let current = network.renewal().identity().expect("it runs");
    let revoke = async {
        let renewed = network.renewal().renew(current.with_revoked(list));
        renewed.expect("the same files");
    };
    let connecting = dialler.connect_in_steps(network.local_addr(), ReplicaId(1), revoke);
    let _client = guard("an answer", connecting).await;
    let closed = || counter(&network, metrics::REVOKED_CONNECTIONS);
    until("it is turned away", || closed() == 1).await;
    assert_eq!(counter(&network, metrics::GATEWAY_ACCEPTED), 0);
}

#[tokio::test]
async fn a_replica_whose_own_certificate_has_expired_still_closes_a_revoked_connection() {
    let cluster = Cluster::new(1);
    let (directory, hands) = (cluster.directory.path(), Hands::at(now()));
    let mut config = cluster.config(1, Limits::default());
    config.identity = config.identity.with_clock(hands.clock());
    let (network, _inbox) = start(config).expect("it starts");
    let dialler = RawDialler::new(&identity(directory, "client"), CLUSTER).expect("a socket");
    let connecting = dialler.connect_in_steps(network.local_addr(), ReplicaId(1), async {});
    let _client = guard("an answer", connecting).await;
    let accepted = || counter(&network, metrics::GATEWAY_ACCEPTED);
    until("it is in", || accepted() == 1).await;

    hands.set(now() + 400 * 86_400);
    let (renewal, list) = (network.renewal(), [fingerprint(directory, "client")]);
    let expired = renewal.identity().expect("it runs");
    renewal.renew(expired).expect_err("it has expired");
    renewal.revoke(revoked(directory, &list)).expect("a list");
    let closed = || counter(&network, metrics::REVOKED_CONNECTIONS);
    until("it is turned away", || closed() == 1).await;
}
