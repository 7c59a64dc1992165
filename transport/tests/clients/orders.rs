//! Orders to a leader.

use synod_engine::wire::client::Transfer;
use synod_transport::Client;

use super::{Cluster, Echo, ReplicaId, guard, leader};

#[tokio::test]
async fn orders_that_are_given_together_each_get_their_own_answer() {
    let cluster = Cluster::new(1);
    Echo::spawn(cluster.start(1), leader(1, 1));
    let client = guard("it connects", Client::connect(cluster.client(1))).await;
    let client = client.expect("a session");
    let transfer = |to| {
        let transfer = Transfer {
            to: Some(ReplicaId(to)),
            is_dry: true,
        };
        guard("an answer", client.transfer(ReplicaId(1), transfer))
    };
    let (second, snapshot, third) =
        tokio::join!(transfer(2), client.snapshot(ReplicaId(1)), transfer(3));
    snapshot.expect("it is connected");
    let answers = [second, third].map(|answer| answer.expect("it is connected"));
    assert_eq!(answers, [Ok(ReplicaId(2)), Ok(ReplicaId(3))]);
}
