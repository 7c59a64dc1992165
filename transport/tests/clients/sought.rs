//! To which replicas clients connect.

use std::sync::atomic::{AtomicU64, Ordering};

use synod_engine::ids::ReplicaId;
use synod_engine::seams::Network;
use synod_transport::{Client, Limits};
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

/// A call that is not answered repeats its first packet after longer and longer pauses. Who is said to lead is there, and is
/// called anew.
#[tokio::test]
async fn a_leader_that_was_away_is_called_as_soon_as_it_is_announced() {
    let cluster = Cluster::new(2);
    let mut config = cluster.config(1, Limits::default());
    // Only the client calls replica 2.
    config.peers.clear();
    let (mut one, _inbox) = crate::common::start(config).expect("it starts");
    let away = std::net::UdpSocket::bind(cluster.address(2)).expect("its port");
    away.set_nonblocking(true).expect("a socket");
    // The id that a caller draws for each call stands behind its length, which stands behind flags and version.
    let mut calls = std::collections::HashSet::new();
    let mut packets = 0;
    let mut hear = |calls: &mut std::collections::HashSet<[u8; 8]>| {
        let mut packet = [0; 2_000];
        while away.recv(&mut packet).is_ok() {
            packets += 1;
            calls.insert(packet[6..14].try_into().expect("eight bytes"));
        }
        packets
    };
    let _client = Client::observe(cluster.client(1)).expect("a client");
    until("the first call is given up", || {
        hear(&mut calls);
        calls.len() > 1
    })
    .await;
    let (before, called) = (hear(&mut calls), calls.len());
    for round in 1..=20 {
        let heard = hear(&mut calls);
        for replica in [1, 2] {
            one.announce(leader(2 * round + u64::from(replica), replica));
            one.flush();
        }
        until("it is called", || hear(&mut calls) > heard).await;
    }
    let (packets, calls) = (hear(&mut calls) - before, calls.len() - called);
    // One that is given up says so in a packet of its own; one that waits for its time to end sends five in all.
    assert!(3 * calls > packets, "{calls} calls in {packets} packets");
}
