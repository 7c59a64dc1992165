//! A replica's network with either driver: quinn's tasks, or a loop that owns the socket. The test program `own_driver`
//! has the latter, with io_uring for replicas with odd ids and without it for the others.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use synod_engine::ids::{ClientId, ReplicaId};
use synod_engine::metrics::Report;
use synod_engine::seams::{Arrival, Network, RoundTrip};
use synod_engine::wire::{Frame, Lane};
use synod_transport::{DirectNetwork, Renewal, TransportConfig, TransportError};
use tokio::task::AbortHandle;

/// The interval between turns of a loop.
const TURN: Duration = Duration::from_millis(1);

pub enum QuicNetwork {
    Tasks(synod_transport::QuicNetwork),
    Loop(Turning),
}

pub enum Inbox {
    Tasks(synod_transport::Inbox),
    Loop(Shared),
}

/// How a loop asks the kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Calls {
    Plain,
    /// Through io_uring where the kernel allows it.
    Ring,
}

/// `None` after the network was closed.
type Shared = Arc<Mutex<Option<DirectNetwork>>>;

/// A network whose turns are made by a task of the test.
pub struct Turning {
    network: Shared,
    turns: AbortHandle,
}

impl Turning {
    fn get<T>(&self, work: impl FnOnce(&mut DirectNetwork) -> T) -> T {
        with(&self.network, work).expect("it is closed only when it is dropped")
    }
}

impl Drop for Turning {
    fn drop(&mut self) {
        self.turns.abort();
        drop(self.network.lock().expect("no holder panics").take());
    }
}

fn with<T>(network: &Shared, work: impl FnOnce(&mut DirectNetwork) -> T) -> Option<T> {
    let mut network = network.lock().expect("no holder panics");
    network.as_mut().map(work)
}

pub fn start(config: TransportConfig) -> Result<(QuicNetwork, Inbox), TransportError> {
    if env!("CARGO_CRATE_NAME") != "own_driver" {
        let (network, inbox) = synod_transport::start(config)?;
        return Ok((QuicNetwork::Tasks(network), Inbox::Tasks(inbox)));
    }
    match config.replica.0 % 2 {
        0 => start_loop(&config, Calls::Plain),
        _ => start_loop(&config, Calls::Ring),
    }
}

pub fn start_loop(
    config: &TransportConfig,
    calls: Calls,
) -> Result<(QuicNetwork, Inbox), TransportError> {
    let mut network = DirectNetwork::new(config)?;
    if calls == Calls::Ring
        && let Err(error) = network.use_ring()
    {
        eprintln!("replica {} has no io_uring: {error}", config.replica.0);
    }
    let network = Arc::new(Mutex::new(Some(network)));
    let turning = Arc::clone(&network);
    let turn = |network: &mut DirectNetwork| {
        // As in a replica, only the sleep tells of datagrams. It must not last, since the test runs on the same thread.
        let woken = network.sleep(Instant::now(), [None, None]);
        let is_readable = woken.expect("it can sleep").by_datagrams;
        network.receive(is_readable).expect("the socket works");
        network.send_all();
    };
    let turns = tokio::spawn(async move {
        while with(&turning, turn).is_some() {
            tokio::time::sleep(TURN).await;
        }
    });
    let inbox = Inbox::Loop(Arc::clone(&network));
    let turns = turns.abort_handle();
    Ok((QuicNetwork::Loop(Turning { network, turns }), inbox))
}

impl QuicNetwork {
    pub fn local_addr(&self) -> SocketAddr {
        match self {
            QuicNetwork::Tasks(network) => network.local_addr(),
            QuicNetwork::Loop(turning) => turning.get(|network| network.local_addr()),
        }
    }

    pub fn links_up(&self) -> usize {
        match self {
            QuicNetwork::Tasks(network) => network.links_up(),
            QuicNetwork::Loop(turning) => turning.get(|network| network.links_up()),
        }
    }

    pub fn renewal(&self) -> Renewal {
        match self {
            QuicNetwork::Tasks(network) => network.renewal(),
            QuicNetwork::Loop(turning) => turning.get(|network| network.renewal()),
        }
    }

    pub async fn close(self) {
        match self {
            QuicNetwork::Tasks(network) => network.close().await,
            QuicNetwork::Loop(turning) => drop(turning),
        }
    }
}

impl Inbox {
    pub fn drain(&mut self, arrivals: &mut Vec<Arrival>) {
        match self {
            Inbox::Tasks(inbox) => inbox.drain(arrivals),
            Inbox::Loop(network) => {
                with(network, |network| network.drain(arrivals));
            }
        }
    }

    pub async fn notified(&self) {
        match self {
            Inbox::Tasks(inbox) => inbox.notified().await,
            Inbox::Loop(network) => {
                while with(network, |network| network.has_arrivals()) != Some(true) {
                    tokio::time::sleep(TURN).await;
                }
            }
        }
    }
}

impl Network for QuicNetwork {
    fn send(&mut self, to: ReplicaId, lane: Lane, frame: Frame) {
        match self {
            QuicNetwork::Tasks(network) => network.send(to, lane, frame),
            QuicNetwork::Loop(turning) => turning.get(|network| network.send(to, lane, frame)),
        }
    }

    fn reply(&mut self, client: ClientId, frame: Bytes) {
        match self {
            QuicNetwork::Tasks(network) => network.reply(client, frame),
            QuicNetwork::Loop(turning) => turning.get(|network| network.reply(client, frame)),
        }
    }

    fn expel(&mut self, client: ClientId) {
        match self {
            QuicNetwork::Tasks(network) => network.expel(client),
            QuicNetwork::Loop(turning) => turning.get(|network| network.expel(client)),
        }
    }

    fn announce(&mut self, frame: Bytes) {
        match self {
            QuicNetwork::Tasks(network) => network.announce(frame),
            QuicNetwork::Loop(turning) => turning.get(|network| network.announce(frame)),
        }
    }

    fn unsent_bytes(&self, peer: ReplicaId) -> usize {
        match self {
            QuicNetwork::Tasks(network) => network.unsent_bytes(peer),
            QuicNetwork::Loop(turning) => turning.get(|network| network.unsent_bytes(peer)),
        }
    }

    fn round_trip(&self, peer: ReplicaId) -> Option<RoundTrip> {
        match self {
            QuicNetwork::Tasks(network) => network.round_trip(peer),
            QuicNetwork::Loop(turning) => turning.get(|network| network.round_trip(peer)),
        }
    }

    fn flush(&mut self) {
        match self {
            QuicNetwork::Tasks(network) => network.flush(),
            // The next turn sends what is queued, as tasks would.
            QuicNetwork::Loop(_) => {}
        }
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        match self {
            QuicNetwork::Tasks(network) => network.report_metrics(report),
            QuicNetwork::Loop(turning) => turning.get(|network| network.report_metrics(report)),
        }
    }
}
