use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use synod_engine::client::REQUEST_BYTES_MAX;
use synod_engine::ids::{Ballot, ClusterId, ReplicaId, SessionId};
use synod_engine::wire::client::{ClientMessage, ReadMode, Replies, ServerMessage};
use synod_node::choices::{Consistency, MachineChoice};
use synod_records::load_file::{Load, LoadFile, RedisTarget, Target};
use synod_records::load_result::READ_PROBLEM;
use synod_records::mix::Mix;
use tokio::net::TcpListener;

use super::ClientLoop;
use crate::load_client::{LoadClient, outstanding_max};
use crate::security::Security;
use crate::stream_client::{HELLO_BYTES, StreamClient, StreamClientConfig};
use crate::{Shared, stream};

/// The replica answers so many requests at once,
const BURST: usize = 16;
/// or all that it has when no more come.
const SILENCE: Duration = Duration::from_millis(50);
const BURSTS: u64 = 12;
const REPLICA: ReplicaId = ReplicaId(1);
const SESSION: SessionId = SessionId(1);
/// Replies of the key-value store: one that found no room, and one for a key without a value.
const DROPPED: &[u8] = &[];
const NOT_FOUND: &[u8] = &[2];

/// A request after each reply made the load the slowest part of a saturated run over TCP.
#[tokio::test]
async fn an_open_loop_sends_one_request_after_a_burst_of_replies() {
    let local = tokio::task::LocalSet::new();
    let (requests, bursts, ticks) = local.run_until(play(None, DROPPED)).await.unwrap();
    // A burst may arrive in two parts.
    let expected = ticks + 2 * bursts + 2;
    assert!(
        requests <= expected,
        "{requests} requests after {ticks} ticks and {bursts} bursts"
    );
}

#[tokio::test]
async fn a_read_through_the_log_that_finds_nothing_ends_the_load() {
    for (reads, reply, is_lost) in [
        (0.0, NOT_FOUND, false),
        (0.5, NOT_FOUND, true),
        (0.5, DROPPED, false),
    ] {
        let mix = Mix {
            reads,
            consistency: Consistency::Log,
            ..Mix::default()
        };
        let local = tokio::task::LocalSet::new();
        let error = local.run_until(play(Some(mix), reply)).await.err();
        let has_missed = error.as_ref().map(|error| error.contains(READ_PROBLEM));
        assert_eq!(has_missed, is_lost.then_some(true), "{error:?}");
    }
}

/// Returns the requests that the replica got, its bursts of replies, and how often the pacer could tick meanwhile; or the client's error.
async fn play(mix: Option<Mix>, reply: &'static [u8]) -> Result<(u64, u64, u64), String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut file = load_file(RedisTarget {
        address: address.into(),
        user: None,
        password_file: None,
    });
    if mix.is_some() {
        (file.mix, file.state_machine, file.payload_bytes) = (mix, MachineChoice::Kv, 64);
        // An open loop that gives up waits for the end of its window.
        file.load = Load::Closed {
            outstanding: 16,
            clients: 1,
            connections: None,
            greedy: None,
        };
    }
    let shared = Rc::new(Shared::new(Instant::now(), 0, file.seconds).unwrap());
    let replica = tokio::task::spawn_local(answer_in_bursts(listener, reply, Rc::clone(&shared)));
    let config = StreamClientConfig {
        cluster: ClusterId(1),
        replicas: vec![(REPLICA, address)],
        security: Security::Plaintext,
        deadline: Duration::from_millis(file.deadline_ms),
        outstanding_max: outstanding_max(&file),
        request_bytes_max: REQUEST_BYTES_MAX,
        token: 7,
        reads: ReadMode::default(),
    };
    let client = LoadClient::Tcp(StreamClient::connect(config).await.unwrap());
    let end = tokio::select! {
        end = ClientLoop::new(&file, 0, client).run(Rc::clone(&shared)) => end,
        Err(error) = shared.pacer.run() => panic!("{error}"),
    };
    if let Some(error) = end.error {
        return Err(error);
    }
    tokio::time::sleep(SILENCE).await;
    assert!(
        !replica.is_finished(),
        "the session is closed while others may be measured"
    );
    shared.close_clients().await;
    Ok(replica.await.unwrap())
}

async fn answer_in_bursts(
    listener: TcpListener,
    reply: &[u8],
    shared: Rc<Shared>,
) -> (u64, u64, u64) {
    let reply = [&(reply.len() as u32).to_le_bytes(), reply].concat();
    let (socket, _) = listener.accept().await.unwrap();
    let (stream, mut frames) = stream::open(socket, None, 1 << 20).await.unwrap();
    frames.exact(HELLO_BYTES).await.unwrap();
    let leader = ServerMessage::Leader {
        ballot: Ballot {
            round: 1,
            replica: REPLICA,
        },
        leader: Some(REPLICA),
    };
    stream.push(leader.encode());
    stream.flush();
    let (mut arrived, mut held) = (Vec::new(), Vec::new());
    let (mut requests, mut bursts, mut counted) = (0, 0, None);
    loop {
        let waited = tokio::time::timeout(SILENCE, frames.many(&mut arrived)).await;
        let is_silent = waited.map(Result::unwrap).is_err();
        for frame in arrived.drain(..) {
            match ClientMessage::decode(frame).unwrap() {
                ClientMessage::Open { token } => {
                    let session = SESSION;
                    stream.push(ServerMessage::Opened { token, session }.encode());
                }
                ClientMessage::Request(request) => {
                    requests += 1;
                    held.push(ServerMessage::Replies(Replies {
                        session: SESSION,
                        first: request.first,
                        count: request.count,
                        replies: Bytes::from(reply.repeat(request.count as usize)),
                    }));
                }
                ClientMessage::Close { .. } => return counted.unwrap(),
                _ => {}
            }
        }
        if held.len() >= BURST || (is_silent && !held.is_empty()) {
            let burst: BytesMut = held.drain(..).flat_map(|it| it.encode()).collect();
            stream.push(burst.freeze());
            bursts += 1;
            if bursts == BURSTS {
                counted = Some((requests, bursts, shared.now_ns() / 1_000_000));
                shared.stopping.set(true);
            }
        }
        stream.flush();
    }
}

#[test]
fn a_closed_loop_has_room_for_its_share_if_it_is_acknowledged_early() {
    let target = RedisTarget {
        address: std::net::SocketAddr::from(([127, 0, 0, 1], 1)).into(),
        user: None,
        password_file: None,
    };
    let file = LoadFile {
        replicated: true,
        clients: 4,
        payload_bytes: 65_536,
        load: Load::closed(1_024, 4),
        ..load_file(target)
    };
    assert_eq!(outstanding_max(&file), 256);
}

/// Commands are due in every turn of the loop. Nobody looks at the target.
fn load_file(target: RedisTarget) -> LoadFile {
    LoadFile {
        state_machine: MachineChoice::Log,
        clients: 1,
        payload_bytes: 16,
        warmup_s: 0,
        seconds: 60,
        seed: 1,
        deadline_ms: 60_000,
        standing: false,
        filled: false,
        surge: None,
        check_history: false,
        replicated: false,
        mix: None,
        out: "unused".into(),
        load: Load::Open {
            rate: 100_000,
            clients: 1,
            connections: None,
        },
        part: None,
        target: Target::Redis(target),
    }
}
