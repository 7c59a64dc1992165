use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use synod_engine::ids::{ClusterId, ReplicaId};
use synod_transport::{AuthorityKey, Identity, Role, make_certificates};
use tokio::net::{TcpListener, TcpStream};

use super::{Frames, Stream, cut, open};
use crate::security::Security;

const CLUSTER: ClusterId = ClusterId(7);
const FRAME_BYTES_MAX: usize = 1 << 20;

#[test]
fn frames_are_cut_wherever_the_stream_was_split() {
    let mut stream = Vec::new();
    for length in [1usize, 5, 300, 2] {
        stream.extend((length as u32).to_le_bytes());
        stream.extend(vec![length as u8; length]);
    }
    for step in 1..40 {
        let (mut buffer, mut lengths) = (BytesMut::new(), Vec::new());
        for part in stream.chunks(step) {
            buffer.extend_from_slice(part);
            while let Some(frame) = cut(&mut buffer, 300).expect("within the limit") {
                assert!(frame.iter().all(|byte| *byte == frame.len() as u8));
                lengths.push(frame.len());
            }
        }
        assert_eq!(lengths, [1, 5, 300, 2], "in steps of {step}");
    }
    assert!(cut(&mut BytesMut::from(&stream[..]), 4).is_ok());
    assert!(cut(&mut BytesMut::from(&stream[5..]), 4).is_err());
}

/// Of a replica, which is both sides here.
fn security() -> Security {
    let folder = tempfile::tempdir().expect("a folder");
    make_certificates(folder.path(), CLUSTER, &[ReplicaId(1)], AuthorityKey::Kept)
        .expect("certificates");
    let file = |name: &str| folder.path().join(name);
    let identity = Identity::load(
        &file("ca.pem"),
        &file("replica-1.pem"),
        &file("replica-1.key"),
    );
    Security::tls(&identity.expect("an identity"), Role::Peer).expect("TLS")
}

async fn pair(security: &Security) -> ((Arc<Stream>, Frames), (Arc<Stream>, Frames)) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let dialling = async {
        let socket = TcpStream::connect(address).await.expect("it listens");
        let tls = security.dialling(CLUSTER, ReplicaId(1)).expect("a name");
        open(socket, tls, FRAME_BYTES_MAX)
            .await
            .expect("a handshake")
    };
    let accepting = async {
        let (socket, _) = listener.accept().await.expect("somebody came");
        let tls = security.accepting().expect("a certificate");
        open(socket, tls, FRAME_BYTES_MAX)
            .await
            .expect("a handshake")
    };
    tokio::join!(dialling, accepting)
}

#[tokio::test]
async fn frames_arrive_as_they_were_sent_encrypted_or_not() {
    for security in [Security::Plaintext, security()] {
        let ((dialled, mut back), (accepted, mut forth)) = pair(&security).await;
        // More than sockets and TLS keep.
        let lengths: Vec<usize> = (1..400).map(|n| n * n % 60_000 + 1).collect();
        let send = async |stream: &Stream| {
            for length in &lengths {
                let mut frame = BytesMut::new();
                frame.put_u32_le(*length as u32);
                frame.put_bytes(*length as u8, *length);
                stream.push(frame.split_to(4).freeze());
                stream.push(frame.freeze());
                stream.flush();
            }
            stream.keep_writing(|| ()).await
        };
        let receive = async |frames: &mut Frames| {
            let (mut received, mut next) = (Vec::new(), Vec::<Bytes>::new());
            while received.len() < lengths.len() {
                frames.many(&mut next).await.expect("more frames");
                for frame in next.drain(..) {
                    assert!(frame.iter().all(|byte| *byte == frame.len() as u8));
                    received.push(frame.len());
                }
            }
            assert_eq!(received, lengths);
        };
        tokio::select! {
            error = send(&dialled) => panic!("{error}"),
            error = send(&accepted) => panic!("{error}"),
            _ = async { tokio::join!(receive(&mut forth), receive(&mut back)) } => {}
        }
    }
}

#[tokio::test]
async fn a_reader_that_always_finds_more_lets_other_tasks_run() {
    let ((dialled, _back), (accepted, _forth)) = pair(&Security::Plaintext).await;
    dialled.socket.writable().await.expect("a connection");
    dialled.socket.try_write(&[0; 1_000]).expect("room");
    let socket = &accepted.socket;
    socket.readable().await.expect("a connection");
    let other = tokio::spawn(async {});
    for _ in 0..1_000 {
        let read = super::arrived(socket, 1, || socket.try_read(&mut [0]));
        read.await.expect("a byte");
    }
    assert!(other.is_finished());
}
