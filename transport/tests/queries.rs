//! Queries over real UDP, to a replica that is the whole cluster.

use std::time::{Duration, Instant};

use bytes::Bytes;
use synod_engine::machine::KvMachine;
use synod_engine::machine::kv::{KvCommand, KvReply};
use synod_engine::memory::VolatileWal;
use synod_engine::recovery::DiskSummary;
use synod_engine::snapshot::NoSnapshots;
use synod_engine::wire::client::runs;
use synod_engine::{Config, Recovery, ReplicaId, Time};
use synod_transport::client::Arrived;
use synod_transport::{Client, ClientError};

use crate::common::seccomp::fail_calls;
use crate::common::{Cluster, Inbox, QuicNetwork, guard};

async fn serve((network, mut inbox): (QuicNetwork, Inbox)) {
    let started = Instant::now();
    let now = || Time(started.elapsed().as_nanos() as u64);
    let recovery = Recovery::new(Config::new(ReplicaId(1), 1, 1), KvMachine::default());
    let (snapshots, disk) = (NoSnapshots::default(), DiskSummary::default());
    let driver = recovery.start(now(), VolatileWal::default(), network, snapshots, disk);
    let mut driver = driver.expect("nothing was trimmed");
    let mut arrivals = Vec::new();
    loop {
        driver.turn(now(), &mut arrivals).expect("there is no disk");
        let _ = tokio::time::timeout(Duration::from_millis(1), inbox.notified()).await;
        inbox.drain(&mut arrivals);
    }
}

fn get(key: &[u8]) -> Bytes {
    KvCommand::Get { key }.encode().expect("the key is short")
}

async fn read(client: &Client, key: &[u8]) -> Option<KvReply> {
    let answer = guard("an answer", client.query(get(key))).await;
    KvReply::decode(answer.expect("an answer"))
}

#[tokio::test]
async fn a_client_reads_what_another_one_wrote_with_a_session_and_without() {
    let cluster = Cluster::new(1);
    let replica = tokio::spawn(serve(cluster.start(1)));
    let writer = guard("a session", Client::connect(cluster.client(1))).await;
    let writer = writer.expect("a session");
    let reader = Client::observe(cluster.client(2)).expect("a client");
    assert_eq!(read(&reader, b"k").await, Some(KvReply::NotFound));
    for value in [&b"a"[..], b"b", b"c"] {
        let put = KvCommand::Put { key: b"k", value };
        let put = put.encode().expect("the key is short");
        guard("a reply", writer.call(put)).await.expect("a reply");
        let expected = Some(KvReply::Value(Bytes::copy_from_slice(value)));
        assert_eq!(read(&reader, b"k").await, expected);
        assert_eq!(read(&writer, b"k").await, expected);
    }
    let (one, other) = tokio::join!(read(&reader, b"k"), read(&reader, b"l"));
    assert_eq!((one.is_some(), other), (true, Some(KvReply::NotFound)));
    assert_eq!(reader.session(), None);
    replica.abort();
}

#[tokio::test]
async fn queries_in_runs_are_answered_beside_commands_and_not_beside_single_ones() {
    let cluster = Cluster::new(1);
    let replica = tokio::spawn(serve(cluster.start(1)));
    let client = guard("a session", Client::connect(cluster.client(1))).await;
    let client = client.expect("a session");
    let run = |command: Bytes, count: usize| {
        let length = (command.len() as u32).to_le_bytes();
        Bytes::from([&length[..], &command[..]].concat().repeat(count))
    };
    let put = KvCommand::Put {
        key: b"k",
        value: b"v",
    };
    let put = put.encode().expect("the key is short");
    client.submit(run(put, 2), 2).expect("room");
    let (mut replies, mut answers) = (0, 0);
    while replies < 2 {
        match guard("replies", client.arrived()).await.expect("replies") {
            Arrived::Replies(run) => replies += run.count,
            Arrived::Answers(_) | Arrived::Held { .. } => panic!("nobody asked"),
        }
    }
    client.submit_queries(run(get(b"k"), 3), 3).expect("room");
    while answers < 3 {
        let Arrived::Answers(run) = guard("answers", client.arrived()).await.expect("answers")
        else {
            panic!("no command is under way");
        };
        answers += run.count;
        let expected = Some(KvReply::Value(Bytes::from_static(b"v")));
        for answer in runs(&run.replies) {
            assert_eq!(KvReply::decode(Bytes::copy_from_slice(answer)), expected);
        }
    }
    let single = guard("a refusal", client.query(get(b"k"))).await;
    assert!(matches!(single, Err(ClientError::Mode)), "{single:?}");
    replica.abort();
}

#[tokio::test]
async fn who_reaches_nobody_hears_why_at_the_deadline() {
    let cluster = Cluster::new(1);
    let mut config = cluster.client(1);
    config.deadline = Duration::from_millis(300);
    let client = Client::observe(config).expect("a client");
    let error = guard("an error", client.query(get(b"k"))).await;
    let Err(ClientError::Unanswered { detail }) = error else {
        panic!("{error:?}");
    };
    assert!(detail.starts_with("replica 1 at 127.0.0.1:"), "{detail}");
}

#[tokio::test]
async fn a_client_that_cannot_receive_still_keeps_its_deadlines() {
    let replica = tokio::net::UdpSocket::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let mut config = Cluster::new(1).client(1);
    config.replicas[0].1 = replica.local_addr().expect("bound").into();
    config.deadline = Duration::from_millis(300);
    fail_calls(&[libc::SYS_recvmmsg], libc::ENOMEM);
    let client = Client::observe(config).expect("a client");
    let answer = async {
        let (_, from) = replica.recv_from(&mut [0]).await.expect("a call");
        replica.send_to(b"?", from).await.expect("sent");
    };
    let (error, ()) = tokio::join!(
        guard("an error", client.query(get(b"k"))),
        guard("a call", answer)
    );
    assert!(
        matches!(error, Err(ClientError::Unanswered { .. })),
        "{error:?}"
    );
}
