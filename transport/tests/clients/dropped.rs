//! Clients that are dropped without being closed.

use std::sync::atomic::Ordering;

use super::{Echo, connect, leader};
use crate::common::{Cluster, guard, until};

/// A leader evicts no session whose connection is up.
#[tokio::test]
async fn a_session_does_not_outlast_its_client_on_connections_that_others_keep() {
    let cluster = Cluster::new(1);
    let replica = Echo::spawn(cluster.start(1), leader(1, 1));
    let first = connect(&cluster, 1).await;
    drop(
        guard("a session", first.connect_another())
            .await
            .expect("it opens"),
    );
    until("it is closed", || {
        replica.closed.load(Ordering::Relaxed) == 1
    })
    .await;
}
