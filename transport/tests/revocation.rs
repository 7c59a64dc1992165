//! A certificate is revoked after TLS has accepted it, and before its connection is listed.

use synod_engine::ids::ReplicaId;
use synod_transport::{RawDialler, metrics};

use crate::certificates::{fingerprint, revoked};
use crate::common::{CLUSTER, Cluster, counter, guard, identity, until};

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
