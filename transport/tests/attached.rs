//! Whose session it is, and what one client can do to a replica, over real connections.

use std::time::Duration;

use crate::common::{Cluster, Inbox, QuicNetwork, counter, guard};
use bytes::Bytes;
use synod_engine::admission::{Admission, AttachVerdict, OpenVerdict, RequestVerdict};
use synod_engine::config;
use synod_engine::entry::Entry;
use synod_engine::ids::{Ballot, ClientId, CommandNumber, Owner, ReplicaId, SessionId, Slot, Time};
use synod_engine::machine::LogMachine;
use synod_engine::reply::Scratch;
use synod_engine::seams::{Arrival, Network};
use synod_engine::sessions::Sessions;
use synod_engine::wire::client::{
    ClientMessage, Queries, ReadMode, Reason, Request, ServerMessage,
};
use synod_transport::metrics;
use synod_transport::{Client, Limits, RawClient};
use tokio::sync::oneshot;

/// The engine's admission and session table behind the gateway, and no log between them.
struct Lone {
    network: QuicNetwork,
    inbox: Inbox,
    admission: Admission,
    sessions: Sessions,
    machine: LogMachine,
    scratch: Scratch,
    slot: Slot,
}

/// What is left of it: its network, to be asked for counters, and how many frames came from clients.
type Left = (QuicNetwork, usize);

impl Lone {
    async fn run(mut self, mut over: oneshot::Receiver<()>) -> Left {
        let mut arrivals = Vec::new();
        let mut frames = 0;
        loop {
            tokio::select! {
                () = self.inbox.notified() => {}
                _ = &mut over => return (self.network, frames),
            }
            self.inbox.drain(&mut arrivals);
            for arrival in arrivals.drain(..) {
                match arrival {
                    Arrival::Client { client, frame } => {
                        frames += 1;
                        match ClientMessage::decode(frame) {
                            Ok(message) => self.take(client, message),
                            Err(_) => self.network.expel(client),
                        }
                    }
                    Arrival::ClientGone { client } => {
                        self.admission.client_gone(Time(0), client);
                    }
                    Arrival::ClientNamed { .. }
                    | Arrival::Peer { .. }
                    | Arrival::PeerGone { .. }
                    | Arrival::LinkReady { .. } => {}
                }
            }
            self.admission.end_turn(Time(0), 0, &self.sessions);
            self.network.flush();
        }
    }

    fn take(&mut self, client: ClientId, message: ClientMessage) {
        match message {
            ClientMessage::Open { token } => {
                let sessions = &mut self.sessions;
                let verdict = self.admission.open(Time(0), client, token, sessions);
                assert_eq!(verdict, OpenVerdict::New, "there is room for all");
                let owner = Owner::UNNAMED;
                self.apply(&Entry::Open { token, owner });
            }
            ClientMessage::Attach { session, token } => {
                let attaching =
                    self.admission
                        .attach(client, session, token, &self.sessions, self.slot);
                if let AttachVerdict::Refused(reason) = attaching {
                    self.refuse(client, session, CommandNumber(0), reason);
                }
            }
            ClientMessage::Request(request) => {
                let limits = config::Limits::default();
                let (session, sessions) = (request.session, &self.sessions);
                match self
                    .admission
                    .admit(client, request, sessions, true, &limits)
                {
                    RequestVerdict::Admit(request) | RequestVerdict::Partly(_, request) => {
                        self.apply(&Entry::Commands(request));
                    }
                    RequestVerdict::Repeat(frames) => {
                        for frame in frames {
                            self.network.reply(client, frame);
                        }
                    }
                    RequestVerdict::Refuse { expected, reason } => {
                        self.refuse(client, session, expected, reason);
                    }
                }
            }
            ClientMessage::Close { .. }
            | ClientMessage::Status
            | ClientMessage::Queries(_)
            | ClientMessage::Transfer(_)
            | ClientMessage::Members(_)
            | ClientMessage::AskHeld { .. }
            | ClientMessage::Snapshot => {}
        }
    }

    fn apply(&mut self, entry: &Entry) {
        self.slot = self.slot.next();
        let (slot, machine) = (self.slot, &mut self.machine);
        let outcome = self
            .sessions
            .apply(slot, 0, entry, machine, &mut self.scratch);
        if let Some((client, frame)) = self.admission.answer(entry, outcome) {
            self.network.reply(client, frame);
        }
    }

    fn refuse(
        &mut self,
        client: ClientId,
        session: SessionId,
        expected: CommandNumber,
        reason: Reason,
    ) {
        let refused = synod_engine::wire::client::Refused {
            session,
            expected,
            reason,
        };
        let frame = ServerMessage::Refused(refused).encode();
        self.network.reply(client, frame);
    }
}

type Running = (oneshot::Sender<()>, tokio::task::JoinHandle<Left>);

async fn lone(cluster: &Cluster) -> Running {
    lone_with(cluster, Limits::default()).await
}

async fn lone_with(cluster: &Cluster, limits: Limits) -> Running {
    let (mut network, inbox) = cluster.start_with(1, limits).expect("it starts");
    let leader = ServerMessage::Leader {
        ballot: Ballot {
            round: 1,
            replica: ReplicaId(1),
        },
        leader: Some(ReplicaId(1)),
    };
    network.announce(leader.encode());
    let lone = Lone {
        network,
        inbox,
        admission: Admission::default(),
        sessions: Sessions::default(),
        machine: LogMachine::default(),
        scratch: Scratch::default(),
        slot: Slot::ZERO,
    };
    let (end, over) = oneshot::channel();
    (end, tokio::spawn(lone.run(over)))
}

async fn raw(cluster: &Cluster) -> RawClient {
    let client = cluster.client(2);
    let connecting = RawClient::connect(
        &client.identity,
        client.cluster,
        cluster.address(1),
        ReplicaId(1),
    );
    guard("connects", connecting).await.expect("connected")
}

/// The next thing that is said to this client beside who leads.
async fn answer(client: &mut RawClient) -> ServerMessage {
    loop {
        let frame = guard("an answer", client.read()).await.expect("connected");
        let message = ServerMessage::decode(frame).expect("well-formed");
        if !matches!(message, ServerMessage::Leader { .. }) {
            return message;
        }
    }
}

fn foreign(session: SessionId, first: u64) -> Bytes {
    let request = Request {
        session,
        first: CommandNumber(first),
        acknowledged: CommandNumber(u64::MAX),
        count: 1,
        commands: Bytes::from_static(b"\x06\0\0\0stolen"),
    };
    ClientMessage::Request(request).encode()
}

#[tokio::test]
async fn somebody_elses_session_is_refused_and_its_client_notices_nothing() {
    let cluster = Cluster::new(1);
    let (end, task) = lone(&cluster).await;
    let client = guard("opens", Client::connect(cluster.client(1))).await;
    let client = client.expect("a session");
    let first = guard("a reply", client.call(Bytes::from_static(b"1"))).await;
    first.expect("a reply");
    let session = client.session().expect("it is open");
    let mut other = raw(&cluster).await;
    for number in [1, 2, 3] {
        other.write(&foreign(session, number)).await;
        match answer(&mut other).await {
            ServerMessage::Refused(refused) => assert_eq!(refused.reason, Reason::NotAttached),
            message => panic!("{message:?}"),
        }
    }
    for token in 0..3 {
        let attach = ClientMessage::Attach { session, token };
        other.write(&attach.encode()).await;
        match answer(&mut other).await {
            ServerMessage::Refused(refused) => assert_eq!(refused.reason, Reason::UnknownSession),
            message => panic!("{message:?}"),
        }
    }
    for _ in 0..3 {
        let reply = guard("a reply", client.call(Bytes::from_static(b"mine"))).await;
        reply.expect("the session goes on");
    }
    assert_eq!(client.counters().resent, 0);
    drop(end);
    task.await.expect("no panic");
}

#[tokio::test]
async fn a_million_questions_are_a_few_arrivals_and_garbage_ends_the_connection() {
    let cluster = Cluster::new(1);
    let (end, task) = lone(&cluster).await;
    let mut flood = raw(&cluster).await;
    let status = ClientMessage::Status.encode();
    let mut written = 0;
    while written < 1_000_000 {
        // What finds no room is kept, but not without end.
        let before = flood.sent;
        flood.write(&status.repeat(1_000)).await;
        written += (flood.sent - before) / status.len() as u64;
    }
    for _ in 0..2_000 {
        flood.write(b"\x03\0\0\0\xffno").await;
    }
    guard("disconnected", async {
        while !flood.is_closed() {
            flood.write(b"\x03\0\0\0\xffno").await;
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
    drop(end);
    let (network, frames) = task.await.expect("no panic");
    let dropped = counter(&network, metrics::INBOX_STATUS_COALESCED);
    assert!(dropped > 500_000, "{frames} frames reached the engine");
    assert!(
        (frames as u64) < 500_000,
        "{frames} frames reached the engine"
    );
    assert_eq!(counter(&network, metrics::PROTOCOL_VIOLATIONS), 1);
}

#[tokio::test]
async fn a_long_frame_that_finds_no_room_is_refused_as_busy_and_its_connection_goes_on() {
    const BYTES: u32 = 200_000;
    let cluster = Cluster::new(1);
    let limits = Limits {
        clients_unfinished_bytes_max: 300_000,
        request_bytes_max: 300_000,
        ..Limits::default()
    };
    let (end, task) = lone_with(&cluster, limits).await;
    let run = Bytes::from([&BYTES.to_le_bytes()[..], &[7; BYTES as usize]].concat());
    let request = ClientMessage::Request(Request {
        session: SessionId(5),
        first: CommandNumber(6),
        acknowledged: CommandNumber(1),
        count: 1,
        commands: run.clone(),
    });
    let queries = ClientMessage::Queries(Queries {
        mode: ReadMode::Quorum,
        token: 8,
        first: CommandNumber(9),
        count: 1,
        queries: run,
    });
    let (request, queries) = (request.encode(), queries.encode());
    let (mut slow, mut other) = (raw(&cluster).await, raw(&cluster).await);
    // The answer to the first frame shows that the beginning of the second, in the same packet, has taken the room.
    let beginning = [&foreign(SessionId(5), 1)[..], &request[..100]].concat();
    slow.write(&beginning).await;
    answer(&mut slow).await;

    let is_busy = |reason| matches!(reason, Reason::Busy { .. });
    let refusal = ask_in_parts(&mut other, &request).await;
    assert!(
        matches!(&refusal, ServerMessage::Refused(it) if (it.session.0, it.expected.0) == (5, 6) && is_busy(it.reason)),
        "{refusal:?}"
    );
    let refusal = ask_in_parts(&mut other, &queries).await;
    assert!(
        matches!(&refusal, ServerMessage::Unanswered(it) if (it.token, it.first.0) == (8, 9) && is_busy(it.reason)),
        "{refusal:?}"
    );
    // These reach the engine.
    for (client, bytes) in [(&mut slow, &request[100..]), (&mut other, &request[..])] {
        let refusal = ask(client, bytes).await;
        assert!(
            matches!(&refusal, ServerMessage::Refused(it) if it.reason == Reason::NotAttached),
            "{refusal:?}"
        );
    }
    drop(end);
    let (network, _) = task.await.expect("no panic");
    assert_eq!(counter(&network, metrics::INBOX_REFUSED), 2);
    assert_eq!(counter(&network, metrics::PROTOCOL_VIOLATIONS), 0);
}

#[tokio::test]
async fn a_client_that_leaves_a_request_incomplete_has_to_give_up_its_room() {
    const BYTES: u32 = 200_000;
    let cluster = Cluster::new(1);
    let limits = Limits {
        clients_unfinished_bytes_max: 300_000,
        request_stall_ms_max: 2_000,
        ..Limits::default()
    };
    let (end, task) = lone_with(&cluster, limits).await;
    let request = ClientMessage::Request(Request {
        session: SessionId(5),
        first: CommandNumber(1),
        acknowledged: CommandNumber(0),
        count: 1,
        commands: Bytes::from([&BYTES.to_le_bytes()[..], &[7; BYTES as usize]].concat()),
    });
    let request = request.encode();
    let (mut slow, mut other) = (raw(&cluster).await, raw(&cluster).await);
    // One that makes progress may take longer, and afterwards it may be silent for as long as it likes.
    for part in request.chunks(20_000) {
        other.write(part).await;
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    ask(&mut other, &[]).await;
    slow.write(&request[..100]).await;
    let end_of_stream = async { while slow.read().await.is_some() {} };
    guard("the end of its connection", end_of_stream).await;
    let refusal = ask(&mut other, &request).await;
    assert!(
        matches!(&refusal, ServerMessage::Refused(it) if it.reason == Reason::NotAttached),
        "{refusal:?}"
    );
    drop(end);
    let (network, _) = task.await.expect("no panic");
    assert_eq!(counter(&network, metrics::GATEWAY_SLOW_CLIENTS), 1);
    assert_eq!(counter(&network, metrics::PROTOCOL_VIOLATIONS), 0);
}

/// Sends these bytes, which may take several attempts, until there is an answer.
async fn ask(client: &mut RawClient, bytes: &[u8]) -> ServerMessage {
    client.write(bytes).await;
    guard("an answer", async {
        loop {
            match tokio::time::timeout(Duration::from_millis(10), answer(client)).await {
                Ok(message) => return message,
                Err(_) => client.write(&[]).await,
            }
        }
    })
    .await
}

/// The answer to the beginning of a frame, whose rest follows. One that has arrived whole would need no room among the incomplete ones.
async fn ask_in_parts(client: &mut RawClient, frame: &[u8]) -> ServerMessage {
    let answer = ask(client, &frame[..1_000]).await;
    client.write(&frame[1_000..]).await;
    answer
}

#[tokio::test]
async fn clients_that_share_connections_have_sessions_of_their_own() {
    let cluster = Cluster::new(1);
    let (end, task) = lone(&cluster).await;
    let first = guard("opens", Client::connect(cluster.client(1))).await;
    let first = first.expect("a session");
    let mut clients = Vec::new();
    for _ in 0..8 {
        let another = guard("opens", first.connect_another()).await;
        clients.push(another.expect("a session"));
    }
    let mut sessions: Vec<_> = clients.iter().filter_map(Client::session).collect();
    sessions.extend(first.session());
    sessions.sort_unstable();
    sessions.dedup();
    assert_eq!(sessions.len(), 9);
    // Those that remain keep the connections.
    drop(first);
    for round in 0..3 {
        let calls = clients
            .iter()
            .map(|client| client.call(Bytes::from_static(b"its own")));
        for call in calls {
            let reply = guard("a reply", call).await;
            reply.unwrap_or_else(|error| panic!("round {round}: {error}"));
        }
    }
    drop(end);
    let (network, _) = task.await.expect("no panic");
    assert_eq!(counter(&network, metrics::GATEWAY_ACCEPTED), 1);
}
