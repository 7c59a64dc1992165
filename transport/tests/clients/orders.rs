//! Orders to a leader.

use std::time::Duration;

use synod_engine::wire::client::Transfer;
use synod_transport::Client;

use super::{Cluster, Echo, ReplicaId, guard, leader};

/// A transfer to this replica gets no answer.
pub const SILENT: ReplicaId = ReplicaId(9);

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

/// Its answer would be taken for that to the next one.
#[tokio::test]
async fn no_order_follows_a_cancelled_one_that_may_still_be_answered() {
    let cluster = Cluster::new(1);
    Echo::spawn(cluster.start(1), leader(1, 1));
    let mut config = cluster.client(1);
    config.deadline = Duration::from_secs(3_600);
    let client = guard("it connects", Client::connect(config)).await;
    let client = client.expect("a session");
    for to in [SILENT, ReplicaId(2)] {
        let (to, is_dry) = (Some(to), true);
        // By then, an order has had several round trips for itself.
        let others = async {
            for _ in 0..20 {
                client.status(ReplicaId(1)).await.expect("it is connected");
            }
        };
        tokio::select! {
            answer = client.transfer(ReplicaId(1), Transfer { to, is_dry }) => panic!("{answer:?}"),
            () = guard("it answers", others) => {}
        }
    }
}
