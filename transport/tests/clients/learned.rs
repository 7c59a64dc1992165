//! Replicas that a client was not told of.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use synod_transport::Client;

use super::{Bytes, Cluster, Echo, ReplicaId, ServerMessage, guard, leader, until};

#[tokio::test]
async fn a_leader_that_was_added_later_is_found_by_all_connections() {
    let cluster = Cluster::new(2);
    let addresses = vec![(ReplicaId(2), cluster.address(2).to_string())];
    let named = ServerMessage::Addresses(addresses).encode();
    let announcement = Bytes::from([named, leader(2, 2)].concat());
    let follower = Echo::spawn(cluster.start(1), announcement);
    follower.follows.store(true, Relaxed);
    Echo::spawn(cluster.start(2), leader(2, 2));
    let mut config = cluster.client(1);
    config.replicas.truncate(1);
    let connected = guard("the leader is found", Client::connect(config));
    let client = connected.await.expect("a session");
    assert_eq!(client.leader(), Some(ReplicaId(2)));
    let beside = guard("the other one is told", client.connect_beside());
    let beside = beside.await.expect("a session");
    let command = Bytes::from_static(b"x");
    assert_eq!(
        beside.call(command.clone()).await.expect("a reply"),
        command
    );
    client.status(ReplicaId(2)).await.expect("it is known");
}

#[tokio::test]
async fn a_replica_that_was_added_later_is_followed_to_its_next_address() {
    let cluster = Cluster::new(4);
    let naming = |at: u8| {
        let addresses = vec![(ReplicaId(4), cluster.address(at).to_string())];
        let named = ServerMessage::Addresses(addresses).encode();
        Bytes::from([named, leader(2, 4)].concat())
    };
    let follow = |id: u8, at: u8| {
        let switches = Echo::spawn(cluster.start(id), naming(at));
        switches.follows.store(true, Relaxed);
        switches
    };
    // Nobody listens at the address of replica 3.
    let first = follow(1, 3);
    let mut config = cluster.client(1);
    config.replicas.truncate(2);
    let connecting = tokio::spawn(Client::connect(config));
    until("it has called", || first.accepted.load(Relaxed) > 0).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    follow(2, 4);
    Echo::spawn(cluster.start(4), leader(2, 4));
    let client = guard("the leader is found", connecting)
        .await
        .expect("a task");
    assert_eq!(client.expect("a session").leader(), Some(ReplicaId(4)));
}

#[tokio::test]
async fn a_leader_that_was_added_with_another_family_of_addresses_is_reached() {
    let cluster = Cluster::new(2);
    let addresses = vec![(ReplicaId(2), cluster.address(2).to_string())];
    let named = ServerMessage::Addresses(addresses).encode();
    let follower = Echo::spawn(cluster.start(1), [named, leader(2, 2)].concat().into());
    follower.follows.store(true, Relaxed);
    Echo::spawn(cluster.start(2), leader(2, 2));
    let mut config = cluster.client(1);
    // To the client, this is IPv6.
    let mapped = format!("[::ffff:127.0.0.1]:{}", cluster.address(1).port());
    config.replicas = vec![(ReplicaId(1), mapped.parse().expect("an address"))];
    let client = guard("the leader is found", Client::connect(config)).await;
    assert_eq!(client.expect("a session").leader(), Some(ReplicaId(2)));
}

/// As when a machine or the address of a container is used again.
#[tokio::test]
async fn a_leader_is_found_although_another_replica_answers_at_its_listed_address() {
    let cluster = Cluster::new(3);
    let addresses = vec![(ReplicaId(2), cluster.address(2).to_string())];
    let named = ServerMessage::Addresses(addresses).encode();
    let follower = Echo::spawn(cluster.start(1), [named, leader(2, 2)].concat().into());
    follower.follows.store(true, Relaxed);
    Echo::spawn(cluster.start(2), leader(2, 2));
    let _other = cluster.start(3);
    let mut config = cluster.client(1);
    config.replicas.truncate(2);
    config.replicas[1].1 = cluster.address(3).into();
    let client = guard("the leader is found", Client::connect(config)).await;
    assert_eq!(client.expect("a session").leader(), Some(ReplicaId(2)));
}
