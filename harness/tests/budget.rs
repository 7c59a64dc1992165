//! The memory budget that a replica prints holds for the whole process: clients by the hundred ask for long values, and
//! read none of them; or a thousand are at work together.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::common::{Files, Replica, block_on, directory, one_at_a_time, wait_until};
use bytes::{BufMut, Bytes, BytesMut};
use synod_engine::ids::{ClusterId, CommandNumber, ReplicaId, SessionId};
use synod_engine::machine::kv::KvCommand;
use synod_engine::sessions::SESSIONS_MAX;
use synod_engine::wire::client::{ClientMessage, Request, ServerMessage};
use synod_node::{ClientFile, metrics};
use synod_transport::{Client, Identity, RawClient};
use tokio::task::JoinSet;

const CLIENTS: usize = 200;
/// Nearly the longest there may be.
const VALUE_BYTES: usize = 255 << 10;
/// Most ask for what may well wait for them, and stay.
const FEW_GETS: u32 = 2;
/// Each so many asks for more than its share of what may wait, is disconnected for it, and comes again.
const GREEDY_EVERY: usize = 8;
/// The replies of one such request are just below what a session keeps of them.
const MANY_GETS: u32 = 15;
const REQUESTS: u64 = 8;
/// More than the budget.
const MADE_BYTES: u64 = 3 << 30;
/// Who is not let in by then tries again.
const PATIENCE: Duration = Duration::from_secs(2);
const HANG: Duration = Duration::from_secs(300);
/// Clients that behave, each with a connection of its own.
const CROWD: usize = 1_000;
/// So many of them connect at once, which is fewer than there are places for handshakes.
const WAVE: usize = 50;
/// How often each of them writes and reads.
const ROUNDS: u8 = 5;

/// Who opens a session, asks for long values, and never reads an answer.
struct Deaf {
    client: RawClient,
}

impl Deaf {
    /// `None` if there is no place at the moment, or it was lost again.
    async fn connect(
        identity: &Identity,
        cluster: ClusterId,
        files: &Files,
        token: u64,
        greedy: bool,
    ) -> Option<Deaf> {
        let address = ([127, 0, 0, 1], files.ports[0]).into();
        let connecting = RawClient::connect(identity, cluster, address, ReplicaId(1));
        let mut client = connecting.await.ok()?;
        client.write(&ClientMessage::Open { token }.encode()).await;
        let session = loop {
            match ServerMessage::decode(client.read().await?) {
                Ok(ServerMessage::Opened { session, .. }) => break session,
                // It has no room for a session at the moment.
                Ok(ServerMessage::Refused(_)) => return None,
                Ok(_) => {}
                Err(error) => panic!("{error}"),
            }
        };
        let (requests, gets) = match greedy {
            true => (REQUESTS, MANY_GETS),
            false => (1, FEW_GETS),
        };
        for request in 0..requests {
            let first = 1 + request * u64::from(gets);
            client.write(&request_of(session, first, gets)).await;
        }
        Some(Deaf { client })
    }
}

fn request_of(session: SessionId, first: u64, gets: u32) -> Bytes {
    let get = KvCommand::Get { key: b"long" }
        .encode()
        .expect("a short key");
    let mut commands = BytesMut::new();
    for _ in 0..gets {
        commands.put_u32_le(get.len() as u32);
        commands.put_slice(&get);
    }
    ClientMessage::Request(Request {
        session,
        first: CommandNumber(first),
        acknowledged: CommandNumber(first),
        count: gets,
        commands: commands.freeze(),
    })
    .encode()
}

/// The most that was ever resident.
fn peak_bytes(replica: &Replica) -> u64 {
    status_bytes(replica, "VmHWM:")
}

/// What is resident now, without the program itself. What the system has moved to its swap space counts as well.
fn held_bytes(replica: &Replica) -> u64 {
    status_bytes(replica, "RssAnon:") + status_bytes(replica, "VmSwap:")
}

fn status_bytes(replica: &Replica, which: &str) -> u64 {
    let path = format!("/proc/{}/status", replica.id().as_raw_nonzero());
    let status = std::fs::read_to_string(path).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix(which));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kib.expect("a size") << 10
}

/// Makes replies until there are [`MADE_BYTES`] of them; returns the clients, and how many there were at most at once.
async fn ask(files: &Files) -> (Vec<Option<Deaf>>, u64) {
    let (identity, cluster) = (files.client_identity(), files.cluster_id());
    let mut clients: Vec<Option<Deaf>> = Vec::new();
    clients.resize_with(CLIENTS, || None);
    let (began, mut token, mut most) = (Instant::now(), 0, 0);
    while made_bytes(files) < MADE_BYTES {
        assert!(began.elapsed() < HANG, "only {}", made_bytes(files));
        for (index, deaf) in clients.iter_mut().enumerate() {
            if deaf.as_ref().is_none_or(|deaf| deaf.client.is_closed()) {
                token += 1;
                let greedy = index % GREEDY_EVERY == 0;
                let connecting = Deaf::connect(&identity, cluster, files, token, greedy);
                let connected = tokio::time::timeout(PATIENCE, connecting).await;
                *deaf = connected.ok().flatten();
            }
        }
        most = most.max(files.counter(1, metrics::GATEWAY_CLIENTS).unwrap_or(0));
    }
    (clients, most)
}

fn made_bytes(files: &Files) -> u64 {
    files.counter(1, metrics::CLIENT_SENT_BYTES).unwrap_or(0)
}

#[test]
fn a_replica_whose_replies_nobody_reads_stays_within_its_budget() {
    let _turn = one_at_a_time();
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replica = files.start(1, true);
    wait_until("it leads", || files.counter(1, metrics::LEADING) == Some(1));
    let put = files.repl(&format!("put long {}\n", "x".repeat(VALUE_BYTES)));
    assert_eq!(put.stdout, "ok\n", "{}", put.stderr);

    let (peak, most) = block_on(async {
        let (clients, most) = ask(&files).await;
        let peak = peak_bytes(&replica);
        drop(clients);
        (peak, most)
    });
    let budget = files.budget_bytes(1);
    assert!(
        budget < MADE_BYTES,
        "all replies would fit into {budget} bytes"
    );
    println!(
        "{} MiB of replies made, none read, for up to {most} clients at once: {} MiB resident at the peak, the budget is {}",
        made_bytes(&files) >> 20,
        peak >> 20,
        budget >> 20
    );
    assert!(
        peak <= budget,
        "{peak} bytes resident, the budget is {budget}"
    );
    // It still serves who behaves.
    let got = files.repl("get long\n");
    assert_eq!(got.stdout.trim_end().len(), VALUE_BYTES, "{}", got.stderr);
}

#[test]
fn a_client_may_ask_for_more_than_its_queue_holds_if_it_reads_the_answers() {
    let (_turn, directory) = (one_at_a_time(), directory());
    let files = Files::make(directory.path(), 1);
    let _replica = files.start(1, true);
    let put = files.repl(&format!("put long {}\n", "x".repeat(VALUE_BYTES)));
    assert_eq!(put.stdout, "ok\n", "{}", put.stderr);
    let config = ClientFile::read(files.client_config()).and_then(|file| file.config());
    block_on(async {
        let client = Arc::new(Client::observe(config.expect("it was written")).expect("a client"));
        let ask = |_| {
            let (client, get) = (
                Arc::clone(&client),
                KvCommand::Get { key: b"long" }.encode(),
            );
            async move {
                client
                    .query(get.expect("a short key"))
                    .await
                    .map(|reply| reply.len())
            }
        };
        for length in (0..400).map(ask).collect::<JoinSet<_>>().join_all().await {
            assert_eq!(length.expect("an answer"), 1 + VALUE_BYTES);
        }
    });
    assert_eq!(files.counter(1, metrics::GATEWAY_SLOW_CLIENTS), Some(0));
}

/// Adds clients until there are `count`. Then all of them write and read at the same time.
async fn grow_and_work(mut clients: Vec<Client>, count: usize) -> Vec<Client> {
    while clients.len() < count {
        let wave = (clients.len()..count).take(WAVE);
        let wave: JoinSet<_> = wave.map(|_| clients[0].connect_beside()).collect();
        let connected = wave.join_all().await.into_iter();
        clients.extend(connected.map(|client| client.expect("there is a place")));
    }
    let work = |(index, client): (usize, Client)| async move {
        for round in 0..ROUNDS {
            let (key, value) = (&index.to_le_bytes(), &[round; 64]);
            let put = KvCommand::Put { key, value }.encode().expect("it is short");
            client.call(put).await.expect("a reply");
            let get = KvCommand::Get { key }.encode().expect("it is short");
            assert!(client.query(get).await.expect("an answer").ends_with(value));
        }
        client
    };
    let working: JoinSet<_> = clients.into_iter().enumerate().map(work).collect();
    working.join_all().await
}

#[test]
fn a_thousand_active_clients_stay_within_the_budget_each_and_together() {
    let (_turn, directory) = (one_at_a_time(), directory());
    let files = Files::make(directory.path(), 1);
    let replica = files.start(1, true);
    let config = ClientFile::read(files.client_config()).and_then(|file| file.config());
    let (grown, status) = block_on(async {
        let first = Client::connect(config.expect("it was written")).await;
        // After the first wave, everything that is needed only once exists.
        let clients = grow_and_work(vec![first.expect("a client")], WAVE).await;
        let before = held_bytes(&replica);
        let clients = grow_and_work(clients, CROWD).await;
        let grown = held_bytes(&replica).saturating_sub(before);
        (
            grown,
            clients[0].status(ReplicaId(1)).await.expect("a status"),
        )
    });
    let gauge = |metric| status.metrics.get(metric).expect("it is reported");
    let connected = gauge(metrics::GATEWAY_CLIENTS);
    assert!(connected >= CROWD as u64, "only {connected} are connected");

    // Short commands leave windows and queues nearly empty, so the lines for those are left out. They would hide any growth.
    let line = |name| files.budget_line_bytes(1, name);
    let reserved = line("clients_connections") / gauge(metrics::GATEWAY_CLIENTS_LIMIT)
        + line("session_table") / SESSIONS_MAX as u64;
    let each = grown / (CROWD - WAVE) as u64;
    let (peak, budget) = (peak_bytes(&replica), files.budget_bytes(1));
    println!("{each} of {reserved} bytes for each client, {peak} of {budget} bytes in all");
    assert!(each > 0, "the connections were not measured");
    assert!(each <= reserved, "{each} bytes, {reserved} are reserved");
    assert!(peak <= budget, "{peak} bytes, the budget is {budget}");
}
