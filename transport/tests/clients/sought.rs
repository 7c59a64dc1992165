//! To which replicas clients connect.

use std::sync::atomic::{AtomicU64, Ordering};

use synod_engine::ids::ReplicaId;
use tokio::task::JoinSet;

use super::{Echo, Switches, connect, leader, status};
use crate::common::{Cluster, guard, until};

/// A process has a connection to the leader for each client that wants its own, and each gets a spare one in time.
#[tokio::test]
async fn clients_go_to_the_leader_and_do_not_greet_everybody() {
    let cluster = Cluster::new(3);
    let replicas: Vec<_> = (1..=3).map(|id| cluster.start(id)).collect();
    let echoes = replicas
        .into_iter()
        .map(|started| Echo::spawn(started, leader(2, 2)));
    let echoes: Vec<_> = echoes.collect();
    let count = |of: &dyn Fn(&Switches) -> &AtomicU64| {
        let each = echoes.iter().map(|echo| of(echo).load(Ordering::Relaxed));
        each.collect::<Vec<_>>()
    };
    // The clients of the leader, and those of all replicas.
    let served = || {
        let (accepted, gone) = (count(&|echo| &echo.accepted), count(&|echo| &echo.gone));
        let each = accepted.iter().zip(&gone);
        let each: Vec<_> = each
            .map(|(accepted, gone)| accepted.saturating_sub(*gone))
            .collect();
        (each[1], each.iter().sum::<u64>())
    };
    let first = connect(&cluster, 1).await;
    until("it is content with two", || served() == (1, 2)).await;
    let mut beside = Vec::new();
    for _ in 0..10 {
        let next = guard("another one", first.connect_beside()).await;
        beside.push(next.expect("a session"));
    }
    until("each has a spare", || served() == (11, 22)).await;
    // Who searched for the others is gone, and somebody else goes on.
    first.close().await;
    until("the others have all they need", || served() == (10, 20)).await;
    // A status is requested from anybody.
    let answer = guard("a status", beside[3].status(ReplicaId(1))).await;
    assert_eq!(answer.expect("an answer"), status());
}

/// Each handshake brings one ticket more than it takes, so those that came one by one leave enough for as many at once.
#[tokio::test]
async fn a_crowd_of_connections_has_a_ticket_for_each() {
    const CROWD: u64 = 30;
    let cluster = Cluster::new(1);
    let echo = Echo::spawn(cluster.start(1), leader(1, 1));
    let first = connect(&cluster, 1).await;
    let mut clients = Vec::new();
    for _ in 0..2 * CROWD {
        clients.push(guard("another one", first.connect_beside()).await);
    }
    let resumed = || echo.resumed.load(Ordering::Relaxed);
    let accepted = || echo.accepted.load(Ordering::Relaxed);
    until("they are counted", || accepted() > 2 * CROWD).await;
    let before = resumed();
    let crowd: JoinSet<_> = (0..CROWD).map(|_| first.connect_beside()).collect();
    clients.extend(guard("all at once", crowd.join_all()).await);
    assert!(clients.iter().all(Result::is_ok));
    until("some had no ticket", || resumed() >= before + CROWD).await;
}
