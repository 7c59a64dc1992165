//! Paths that make it hard for a client to get through: one that takes longer than most handshakes may, and one on which
//! something remembers where a replica was.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::clients::{Echo, leader};
use crate::common::{Cluster, guard, receive};
use synod_engine::ids::ReplicaId;
use synod_engine::seams::Arrival;
use synod_transport::Client;
use tokio::net::UdpSocket;

const DATAGRAM_BYTES_MAX: usize = 65_536;

type Answers = Arc<Mutex<Vec<(u8, usize)>>>;

/// What stands between clients and a replica.
#[derive(Clone)]
struct Relay {
    to: SocketAddr,
    /// In each direction.
    takes: Duration,
    /// What comes from the port that was there first is lost, as long as it comes.
    stale: bool,
    /// The first byte and the length of each datagram from the replica.
    answers: Answers,
}

impl Relay {
    /// Returns where clients find the replica from now on.
    async fn start(self) -> SocketAddr {
        let front = Arc::new(bind().await);
        let address = front.local_addr().expect("bound");
        tokio::spawn(self.run(front));
        address
    }

    async fn run(self, front: Arc<UdpSocket>) {
        // As a NAT, a port of its own for each that packets come from.
        let mut ports: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
        let mut first = None;
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        loop {
            let (bytes, from) = front.recv_from(&mut buffer).await.expect("a packet");
            if self.stale && *first.get_or_insert(from) == from {
                continue;
            }
            let port = match ports.get(&from) {
                Some(port) => Arc::clone(port),
                None => {
                    let port = Arc::new(bind().await);
                    let back = (self.clone()).answer(Arc::clone(&port), Arc::clone(&front), from);
                    tokio::spawn(back);
                    ports.insert(from, Arc::clone(&port));
                    port
                }
            };
            pass(&port, self.to, &buffer[..bytes], self.takes);
        }
    }

    async fn answer(self, port: Arc<UdpSocket>, front: Arc<UdpSocket>, to: SocketAddr) {
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        while let Ok((bytes, _)) = port.recv_from(&mut buffer).await {
            self.answers.lock().unwrap().push((buffer[0], bytes));
            pass(&front, to, &buffer[..bytes], self.takes);
        }
    }
}

async fn bind() -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").await;
    socket.expect("a free port")
}

fn pass(from: &Arc<UdpSocket>, to: SocketAddr, datagram: &[u8], takes: Duration) {
    let (from, datagram) = (Arc::clone(from), datagram.to_vec());
    tokio::spawn(async move {
        tokio::time::sleep(takes).await;
        // As on a network, what does not arrive is nobody's business here.
        let _ = from.send_to(&datagram, to).await;
    });
}

/// Waits until a frame of a client that finds the replica behind `relay` is there.
async fn gets_through(cluster: &Cluster, takes: Duration, stale: bool) {
    let (_network, mut inbox) = cluster.start(1);
    let relay = Relay {
        to: cluster.address(1),
        takes,
        stale,
        answers: Answers::default(),
    };
    let mut config = cluster.client(1);
    config.replicas = vec![(ReplicaId(1), relay.start().await.into())];
    let client = Client::observe(config).expect("a client");
    let asking = tokio::spawn(async move { client.status(ReplicaId(1)).await });
    let asked = |arrival: &Arrival| matches!(arrival, Arrival::Client { .. });
    receive(&mut inbox, |arrivals| arrivals.iter().any(asked)).await;
    asking.abort();
}

/// A handshake over it takes longer than two in three attempts may.
#[tokio::test]
async fn a_client_at_the_end_of_a_long_path_gets_through() {
    gets_through(&Cluster::new(1), Duration::from_millis(550), false).await;
}

#[tokio::test]
async fn a_client_whose_port_leads_nowhere_takes_another_one() {
    gets_through(&Cluster::new(1), Duration::ZERO, true).await;
}

/// What a replica sends to a client that has fifty short commands.
async fn answers_to_commands() -> Vec<(u8, usize)> {
    let (cluster, answers) = (Cluster::new(1), Answers::default());
    Echo::spawn(cluster.start(1), leader(1, 1));
    let relay = Relay {
        to: cluster.address(1),
        takes: Duration::ZERO,
        stale: false,
        answers: Arc::clone(&answers),
    };
    let mut config = cluster.client(1);
    config.replicas = vec![(ReplicaId(1), relay.start().await.into())];
    let client = guard("a session", Client::connect(config)).await.unwrap();
    for _ in 0..50 {
        guard("a reply", client.call("x".into())).await.unwrap();
    }
    answers.lock().unwrap().clone()
}

/// Without it, one packet in 64 would begin like a fragment.
#[tokio::test]
async fn every_short_header_for_a_client_has_its_fixed_bit() {
    let answers = answers_to_commands().await;
    assert!(
        answers.iter().all(|(first, _)| *first >= 0x40),
        "{answers:?}"
    );
}

#[tokio::test]
async fn a_client_on_the_same_machine_is_sent_no_probes_of_the_packet_size() {
    let answers = answers_to_commands().await;
    assert!(
        answers.iter().all(|(_, bytes)| *bytes < 4_000),
        "{answers:?}"
    );
}
