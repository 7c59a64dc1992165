//! What the file of a replica makes of its connections over TCP.

use std::time::Duration;

use bytes::Bytes;
use synod_engine::ids::{ClusterId, ReplicaId};
use synod_engine::wire::{Frame, Lane};
use synod_load::stream_client::{HELLO_BYTES, hello};
use synod_transport::{AuthorityKey, make_certificates};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;

const CLUSTER: ClusterId = ClusterId(7);
const HANG_GUARD: Duration = Duration::from_secs(60);

/// `test` gets the mesh of replica 1, its address, and the port of replica 2.
async fn with_mesh(tables: &str, test: impl AsyncFnOnce(&mut TcpMesh, &str, TcpListener)) {
    let folder = tempfile::tempdir().unwrap();
    let certificates = folder.path().join("c");
    make_certificates(
        &certificates,
        CLUSTER,
        &[ReplicaId(1)],
        AuthorityKey::Discarded,
    )
    .unwrap();
    let claims = synod_process::ports::claim(1).unwrap();
    let own = format!("127.0.0.1:{}", claims[0].port);
    let peer = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let other = peer.local_addr().unwrap();
    let path = folder.path().join("replica.toml");
    let text = format!(
        "cluster = '{CLUSTER}'\nreplica = 1\nlisten = '{own}'\ndata = 'd'\nseed = 1\n\
         [peers]\n1 = '{own}'\n2 = '{other}'\n[certificates]\nca = 'c/ca.pem'\n\
         cert = 'c/replica-1.pem'\nkey = 'c/replica-1.key'\n{tables}"
    );
    std::fs::write(&path, text).unwrap();
    let config = ReplicaConfig::read_file(&path, MachineChoice::Log.as_str()).unwrap();
    let (mut network, _inbox) = listen(&config, TransportChoice::Tcp, Limits::default()).unwrap();
    let PeerNetwork::Tcp { peers, .. } = &mut network else {
        panic!("TCP was asked for")
    };
    let guarded = tokio::time::timeout(HANG_GUARD, test(peers, &own, peer));
    guarded.await.expect("it ends");
}

#[tokio::test]
async fn control_frames_have_their_own_connection_only_on_long_paths() {
    for (ms, expected) in [(399, &["dc"][..]), (400, &["c", "d"])] {
        let timers = format!("[timers]\nretransmit_ms = {ms}");
        with_mesh(&timers, async |mesh, _, peer| {
            let mut sockets = Vec::new();
            for _ in expected {
                let (mut socket, _) = peer.accept().await.unwrap();
                socket.read_exact(&mut [0; HELLO_BYTES]).await.unwrap();
                sockets.push(socket);
            }
            for (lane, head) in [(Lane::Data, "d"), (Lane::Control, "c")] {
                let (head, body) = (head.into(), Bytes::new());
                mesh.send(ReplicaId(2), lane, Frame { head, body });
            }
            mesh.flush();
            let mut found = Vec::new();
            for socket in &mut sockets {
                let mut bytes = vec![0; expected[0].len()];
                socket.read_exact(&mut bytes).await.unwrap();
                found.push(String::from_utf8(bytes).unwrap());
            }
            found.sort();
            assert_eq!(found, expected);
        })
        .await;
    }
}

#[tokio::test]
async fn as_many_clients_are_served_as_the_file_says() {
    synod_process::open_files::raise();
    with_mesh("[limits]\nclients_max = 600", async |mesh, own, _peer| {
        mesh.clients.announce("!".into());
        let mut held = Vec::new();
        for number in 1..=601 {
            let mut socket = TcpStream::connect(own).await.unwrap();
            socket.write_all(&hello(CLUSTER, None)).await.unwrap();
            let is_served = socket.read_u8().await.is_ok();
            assert_eq!(is_served, number <= 600, "client {number}");
            held.push(socket);
        }
    })
    .await;
}
