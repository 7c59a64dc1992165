//! Answers scrapes on a thread of its own. Whoever is slow, sends nonsense or never stops asking costs the event loop
//! nothing, and this thread a bounded amount of memory and time.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use synod_process::tcp_port::{TcpPort, unbound};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use super::answer::{self, ANSWER_MAX, Wanted};
use super::{Sample, Scrapes};

/// Connections at a time. Others wait in the queue of the kernel.
const CONNECTIONS_MAX: usize = 64;
/// Those connections, where they arrive, and what the runtime needs.
pub const FILES_MAX: usize = CONNECTIONS_MAX + 8;
/// The event loop turns at every heartbeat. If it takes longer, the scraper is told so.
const SAMPLE_MAX: Duration = Duration::from_secs(1);

/// Shared by all connections.
struct Server {
    ask: mpsc::Sender<oneshot::Sender<Arc<Sample>>>,
    refused: Arc<AtomicU64>,
    labels: String,
}

/// Listens at `listen`, which fails at once if that is not possible. `labels` say which replica this is, as
/// `replica="1"`.
pub fn start(listen: SocketAddr, labels: String) -> anyhow::Result<Scrapes> {
    let listener = std::net::TcpListener::bind(listen).map_err(|error| refused(listen, &error))?;
    listener.set_nonblocking(true)?;
    let (ask, asked) = mpsc::channel(CONNECTIONS_MAX);
    let refused = Arc::new(AtomicU64::new(0));
    let server = Arc::new(Server {
        ask,
        refused: Arc::clone(&refused),
        labels,
    });
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("no runtime for the metrics")?;
    let address = listener.local_addr()?;
    std::thread::Builder::new()
        .name("metrics".into())
        .spawn(move || runtime.block_on(accept(listener, server)))
        .context("no thread for the metrics")?;
    Ok(Scrapes {
        address,
        asked,
        refused,
        answered: 0,
        took: Duration::ZERO,
    })
}

pub fn refused(listen: SocketAddr, error: &std::io::Error) -> anyhow::Error {
    unbound(&format!("[metrics] listen = \"{listen}\""), error)
}

/// Until the event loop is gone.
async fn accept(listener: std::net::TcpListener, server: Arc<Server>) {
    let mut port = match TcpListener::from_std(listener).and_then(TcpPort::new) {
        Ok(port) => port,
        Err(error) => return tracing::error!(%error, "no metrics are served"),
    };
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let next = async {
            let place = Arc::clone(&places).acquire_owned().await;
            (port.accept().await, place)
        };
        let ((stream, _), place) = tokio::select! {
            next = next => next,
            () = server.ask.closed() => return,
        };
        let server = Arc::clone(&server);
        tokio::spawn(async move {
            let answered = timeout(ANSWER_MAX, server.answer(stream)).await;
            if !matches!(answered, Ok(Ok(true))) {
                server.refused.fetch_add(1, Ordering::Relaxed);
            }
            drop(place);
        });
    }
}

impl Server {
    /// Returns whether the other side got what it wanted.
    async fn answer(&self, mut stream: TcpStream) -> std::io::Result<bool> {
        let Some(wanted) = answer::read(&mut stream).await? else {
            return Ok(false);
        };
        let (status, body) = match wanted {
            Wanted::Nothing(status, why) => (status, why.to_owned()),
            Wanted::Metrics | Wanted::Head => match self.sample().await {
                Some(sample) => ("200 OK", sample.text(&self.labels)),
                None => (
                    "503 Service Unavailable",
                    "The event loop of the replica did not turn within a second.\n".to_owned(),
                ),
            },
        };
        let with_body = wanted != Wanted::Head;
        answer::write(&mut stream, status, &body, with_body).await?;
        Ok(status == "200 OK")
    }

    async fn sample(&self) -> Option<Arc<Sample>> {
        let (asker, answer) = oneshot::channel();
        self.ask.try_send(asker).ok()?;
        timeout(SAMPLE_MAX, answer).await.ok()?.ok()
    }
}
