//! A client that runs for longer than its certificate is valid.

use synod_transport::{Client, Life, Limits};

use super::{Bytes, Cluster, Echo, guard, leader};
use crate::certificates::{Hands, holder, now, open};
use crate::common::{identity, start};

#[tokio::test]
async fn the_next_connection_uses_the_renewed_certificate() {
    let cluster = Cluster::new(1);
    let (directory, hands) = (cluster.directory.path(), Hands::at(now()));
    let (set, alice) = (open(directory), holder("client:alice"));
    let (now, seconds) = (now(), 60);
    set.issue(&alice, Life { now, seconds }).expect("issued");
    let mut config = cluster.config(1, Limits::default());
    config.identity = config.identity.with_clock(hands.clock());
    Echo::spawn(start(config).expect("it starts"), leader(1, 1));
    let mut config = cluster.client(1);
    config.identity = identity(directory, "client-alice");
    let client = guard("a session", Client::connect(config)).await;
    let client = client.expect("it is valid for a minute");

    hands.set(now + 120);
    let another = client.renewal().renew(identity(directory, "client"));
    another.expect_err("the sessions are hers");
    set.renew(&alice, set.life(30)).expect("renewed");
    let renewed = client.renewal().renew(identity(directory, "client-alice"));
    renewed.expect("it is hers");
    let beside = guard("a new connection", client.connect_beside()).await;
    for each in [&beside.expect("it is renewed"), &client] {
        let reply = guard("a reply", each.call(Bytes::from_static(b"x"))).await;
        assert_eq!(reply.expect("it is served"), "x");
    }
}
