//! Connections to a replica whose process has ended, without a network.

use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_engine::client::Session;
use synod_engine::ids::{Ballot, ReplicaId};
use synod_engine::wire::client::ReadMode;
use tokio::sync::mpsc;

use super::searching::config;
use super::{CLUSTER, REPLICA, address, identities, search};
use crate::address::Address;
use crate::client::connection::Dialler;
use crate::client::connections::local;
use crate::client::credentials::Credentials;
use crate::client::member::Member;
use crate::client::orders::{Call, Orders, Waiting};
use crate::client::persistence::Persistence;
use crate::client::shared::Shared;
use crate::client::turns::HANDSHAKES_MAX;
use crate::handshake::HandshakeError;
use crate::lookup::{Family, Lookup, Resolver};
use crate::renewal::Renewable;

/// Attempts of somebody who searches, which take half a second.
const ATTEMPTS: usize = 10;
const DOUBT_MAX: Duration = Duration::from_secs(2);

/// The connections of a process to one replica. Nobody drives them, so that the test answers the calls.
struct Process {
    orders: Arc<Orders>,
    credentials: Arc<Credentials>,
    /// Each with the number of its calls.
    clients: Vec<(Arc<Shared>, usize)>,
    /// Connections that could be used, with what QUIC would keep.
    _up: Vec<Box<dyn Send>>,
}

impl Process {
    fn new(clients: usize) -> Process {
        Process::calling(clients, &address(1).into())
    }

    /// Any name has two addresses.
    fn calling(clients: usize, replica: &Address) -> Process {
        let resolver = Resolver::new(|_, _| Ok(vec![address(7), address(1)]));
        let orders = Arc::new(Orders::default());
        let [_, identity] = identities();
        let credentials = Credentials::new(CLUSTER, &identity).expect("TLS");
        let of_client = |seed| {
            let clients = Arc::new(Shared::new(search(), Arc::clone(&orders)));
            let dialler = Dialler {
                clients: Arc::clone(&clients),
                orders: Arc::clone(&orders),
                held: mpsc::channel(1).0,
                credentials: Arc::clone(&credentials),
                lookup: Lookup::new(replica.clone(), Family::V4, resolver.clone()),
                listed: None,
                failing_since: None,
                other: None,
                replica: REPLICA,
                local: local(CLUSTER),
                persistence: Persistence::new(seed),
                doubt_max: DOUBT_MAX,
            };
            tokio::spawn(dialler.keep_connected());
            clients.hear(ballot(1), REPLICA);
            (clients, 0)
        };
        Process {
            clients: (0..clients as u64).map(of_client).collect(),
            orders,
            credentials,
            _up: Vec::new(),
        }
    }

    /// The calls that are made until no task has anything to do.
    async fn calls(&self) -> Vec<Call> {
        for _ in 0..self.clients.len() + 10 {
            tokio::task::yield_now().await;
        }
        let mut taken = Waiting::default();
        self.orders.take(&mut taken);
        taken.calls
    }

    /// Waits for at least one call.
    async fn next_calls(&self) -> Vec<Call> {
        loop {
            let calls = self.calls().await;
            if !calls.is_empty() {
                return calls;
            }
            self.orders.news.notified().await;
        }
    }

    /// Refuses the next call for good.
    async fn refuse(&self) {
        let call = self.next_calls().await.pop().expect("there is one");
        let _ = call.answered.send(Err(HandshakeError::Expired));
    }

    /// Answers calls until this client has made so many. Nothing listens at the port, except that the last client was
    /// connected before.
    async fn until_called(&mut self, client: usize, calls: usize) {
        let last = self.clients.len() - 1;
        while self.clients[client].1 < calls {
            self.orders.news.notified().await;
            let mut taken = Waiting::default();
            self.orders.take(&mut taken);
            for call in taken.calls {
                let of_call =
                    |(each, _): &(Arc<Shared>, usize)| Arc::ptr_eq(each, &call.to.clients);
                let at = self.clients.iter().position(of_call).expect("one of them");
                self.clients[at].1 += 1;
                if (at, self.clients[at].1) == (last, 1) {
                    let _ = call.answered.send(Ok(()));
                    call.doubted.notify_one();
                    self._up.push(Box::new(call.ended));
                } else {
                    let _ = call.answered.send(Err(HandshakeError::Absent));
                }
            }
        }
    }
}

fn ballot(round: u64) -> Ballot {
    Ballot {
        round,
        replica: REPLICA,
    }
}

/// One that searches tries again and again, and the others wait for its news.
#[tokio::test]
async fn only_those_who_search_look_whether_a_replica_is_back() {
    let mut process = Process::new(3);
    let (searching, told) = (0, [1, 2]);
    process.clients[searching].0.search();
    process.until_called(searching, ATTEMPTS).await;
    let calls: Vec<usize> = process.clients.iter().map(|(_, calls)| *calls).collect();
    for client in told {
        assert!(calls[client] <= 1 + ATTEMPTS / 5, "{calls:?}");
    }
    for client in told {
        // Whether QUIC has given up the connection or not.
        let (before, calls) = (process.clients[searching].1, process.clients[client].1);
        process.clients[client].0.hear(ballot(2), REPLICA);
        process.until_called(client, calls + 1).await;
        assert!(
            process.clients[searching].1 < before + ATTEMPTS,
            "it waited"
        );
    }
    // Who searches has closed its connections, and the next one goes on.
    let calls = process.clients[1].1;
    process.clients[1].0.search();
    process.until_called(1, calls + ATTEMPTS).await;
    assert!(process.clients[2].1 <= 2 + 2 * ATTEMPTS / 5);
}

#[tokio::test]
async fn connections_that_leave_do_not_interrupt_the_one_that_searches() {
    let mut process = Process::new(2);
    let [_, second] = [0, 1].map(|at| process.orders.siblings.join(&process.clients[at].0));
    process.until_called(0, 1).await;
    let searching = &process.clients[0].0;
    let under_way = loop {
        let mut calls = process.calls().await.into_iter();
        if let Some(call) = calls.find(|call| Arc::ptr_eq(&call.to.clients, searching)) {
            break call;
        }
    };
    process.orders.siblings.leave(second);
    process.calls().await;
    assert!(!under_way.answered.is_closed());
}

#[tokio::test]
async fn news_of_a_leader_does_not_interrupt_a_call_that_it_answers() {
    let process = Process::new(1);
    let clients = &process.clients[0].0;
    let next = async || process.calls().await.pop().expect("it calls");
    let _ = next().await.answered.send(Err(HandshakeError::Absent));
    process.calls().await;
    clients.hear(ballot(2), REPLICA);
    let answer = HandshakeError::Connection(quinn::ConnectionError::VersionMismatch);
    let _ = next().await.answered.send(Err(answer));
    let handshake = next().await;
    clients.hear(ballot(3), REPLICA);
    assert!(process.calls().await.is_empty() && !handshake.answered.is_closed());
}

#[tokio::test]
async fn news_of_a_leader_begins_its_first_call_again_only_if_that_is_silent() {
    for is_silent in [false, true] {
        let process = Process::new(1);
        let clients = &process.clients[0].0;
        let first = process.calls().await.pop().expect("it calls");
        clients.lock().replica(REPLICA).note_silence(is_silent);
        clients.hear(ballot(2), REPLICA);
        let calls = process.calls().await;
        assert_eq!(calls.len(), usize::from(is_silent));
        assert_eq!(first.answered.is_closed(), is_silent);
    }
}

/// Until then, the queries of its clients go to the leader.
#[tokio::test]
async fn a_spare_connection_that_outlasts_a_report_is_replaced() {
    let process = Process::new(1);
    let (clients, leader) = (&process.clients[0].0, ReplicaId(2));
    let call = process.calls().await.pop().expect("it calls its leader");
    let _ = call.answered.send(Ok(()));
    {
        let search = &mut clients.lock().search;
        search.learn(leader);
        search.connected(REPLICA);
        search.announced(ballot(2), leader);
    }
    call.doubted.notify_one();
    let doubted_at = Instant::now();
    while process.calls().await.is_empty() {
        assert!(doubted_at.elapsed().as_secs() < 60, "it doubts for ever");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(doubted_at.elapsed() >= DOUBT_MAX);
}

/// Ten thousand that all began at once took longer than their commands may wait, and so did ten thousand that all asked a closed port.
#[tokio::test]
async fn many_connections_of_a_process_take_turns() {
    let process = Process::new(3 * HANDSHAKES_MAX + 1);
    let searching = &process.clients[3 * HANDSHAKES_MAX].0;
    searching.search();
    let is_searching = |call: &Call| Arc::ptr_eq(&call.to.clients, searching);
    let mut up = Vec::new();
    for round in 0..3 {
        let calls = process.calls().await;
        let first = usize::from(round == 0);
        assert_eq!(calls.iter().filter(|it| is_searching(it)).count(), first);
        assert_eq!(calls.len(), HANDSHAKES_MAX + first);
        for call in calls {
            let _ = call.answered.send(Ok(()));
            up.push((call.doubted, call.ended));
        }
    }
    assert!(process.calls().await.is_empty());
    for (doubted, _) in &up {
        doubted.notify_one();
    }
    let calls = process.calls().await;
    assert_eq!(calls.iter().map(is_searching).collect::<Vec<_>>(), [true]);
}

/// After a failover, commands waited for seconds behind the handshakes of idle connections.
#[tokio::test]
async fn connections_that_a_client_waits_for_overtake_idle_ones() {
    let process = Process::new(4 * HANDSHAKES_MAX);
    let [early, late] = [3, 4].map(|rounds| &process.clients[rounds * HANDSHAKES_MAX - 1].0);
    let open_session = |clients: &Arc<Shared>| {
        clients.join(Member::new(Session::new(config(1, ReadMode::Quorum)), 1));
        clients.drive(|_| {});
    };
    open_session(early);
    let mut under_way = process.calls().await;
    open_session(late);
    assert!(process.calls().await.is_empty(), "all places are taken");
    let mut up = Vec::new();
    for next in [early, late, &process.clients[HANDSHAKES_MAX].0] {
        let call = under_way.pop().expect("there are many");
        let _ = call.answered.send(Ok(()));
        let calls = process.calls().await;
        assert!(matches!(&calls[..], [call] if Arc::ptr_eq(&call.to.clients, next)));
        up.push((call.ended, calls));
    }
}

#[tokio::test]
async fn connections_begin_with_the_address_at_which_another_one_has_succeeded() {
    let name = "replica.test:7000".parse().expect("a name");
    let in_vain = calls_in_vain(Process::calling(2 * HANDSHAKES_MAX, &name)).await;
    assert!(in_vain <= HANDSHAKES_MAX, "{in_vain} calls were in vain");
}

/// Each would wait for its old machine, and keep others from calling meanwhile.
#[tokio::test]
async fn connections_follow_another_one_that_has_found_a_replica_on_a_new_machine() {
    let process = Process::calling(HANDSHAKES_MAX + 10, &address(7).into());
    (process.orders).note_reached(REPLICA, &address(1).into(), address(1));
    let calls = process.next_calls().await;
    assert!(calls.iter().all(|call| call.to.address == address(1)));
    let answers = calls
        .into_iter()
        .map(|call| (call.answered.send(Ok(())), call.ended));
    let _up = Vec::from_iter(answers);
    assert_eq!(process.next_calls().await[0].to.address, address(1));
}

/// A name that has been given other addresses is ahead of what the connections know.
#[tokio::test]
async fn an_address_that_a_name_has_lost_is_not_called() {
    let name = "replica.test:7000".parse().expect("a name");
    let process = Process::calling(1, &name);
    process.orders.note_reached(REPLICA, &name, address(9));
    assert_eq!(calls_in_vain(process).await, 1);
}

/// Until all are connected, while only one address answers.
async fn calls_in_vain(mut process: Process) -> usize {
    let mut in_vain = 0;
    while process._up.len() < process.clients.len() {
        for call in process.next_calls().await {
            if call.to.address == address(1) {
                let _ = call.answered.send(Ok(()));
                process._up.push(Box::new(call.ended));
            } else {
                let _ = call.answered.send(Err(HandshakeError::TimedOut(DOUBT_MAX)));
                in_vain += 1;
            }
        }
    }
    in_vain
}

#[tokio::test]
async fn a_closed_port_at_another_address_does_not_hide_a_refusal() {
    let process = Process::calling(1, &"replica.test:7000".parse().expect("a name"));
    for error in [HandshakeError::Expired, HandshakeError::Absent] {
        let _ = process
            .next_calls()
            .await
            .remove(0)
            .answered
            .send(Err(error));
    }
    let _later = process.calls().await;
    assert!(process.clients[0].0.lock().is_refused_for_good());
    let has_moved = vec![
        (HandshakeError::Absent, true),
        (HandshakeError::Expired, false),
    ];
    assert!(HandshakeError::most_telling(has_moved).is_lasting());
}

/// The pauses after such refusals grow to half a minute.
#[tokio::test]
async fn a_client_that_was_refused_calls_at_once_with_a_renewed_certificate() {
    let process = Process::new(1);
    for _ in 0..3 {
        process.refuse().await;
    }
    let identity = process.credentials.identity();
    process.credentials.renew(identity).expect("the same name");
    assert_eq!(process.calls().await.len(), 1);
}

#[tokio::test]
async fn a_refusal_at_one_address_does_not_delay_the_first_call_to_another_one() {
    let process = Process::new(1);
    for _ in 0..3 {
        process.refuse().await;
    }
    let call = process.next_calls().await.pop().expect("there is one");
    let moved = [(REPLICA, address(2).into())];
    // The address of a listed replica is not learned.
    process.clients[0].0.lock().replica(REPLICA).configured = false;
    process.clients[0].0.learn(&moved);
    let _ = call.answered.send(Err(HandshakeError::Expired));
    let called: Vec<_> = process
        .calls()
        .await
        .iter()
        .map(|call| call.to.address)
        .collect();
    assert_eq!(called, [address(2)]);
}
