//! The gateway as a process: what it listens at, and how it begins and ends.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use synod_node::certificate_watch;
use synod_node::certificates::Certificates;
use synod_node::choices::Consistency;
use synod_node::client_failure::{failed, service_failed};
use synod_process::failure::usage;
use synod_process::tcp_port::{BACKLOG, TcpPort, bind, unbound};
use synod_process::{input, log, open_files};
use synod_transport::{ClientConfig, ClientError};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::counters::Event;
use crate::limits::{HANDSHAKE_TIME_MAX, INPUT_BYTES_MAX, OUTPUT_BYTES_MAX};
use crate::shared::{Password, Shared};
use crate::tls::{TlsFiles, acceptor};

/// Between two attempts at the start. A cluster that has no place for another client says so at once.
const CONNECT_PAUSE: Duration = Duration::from_secs(1);
/// Commands under way in one session: more than there can be connections.
const OUTSTANDING_MAX: u32 = 32_768;
/// The most connections that can be allowed.
pub const CONNECTIONS_MAX: usize = 30_000;
/// How long connections may take to end when the gateway stops.
const STOP_TIME_MAX: Duration = Duration::from_secs(5);
/// A host that is gone without a word is noticed after about this long.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// What a gateway needs to know.
#[derive(Clone, Debug)]
pub struct Options {
    /// Where the cluster is, and who asks.
    pub cluster: ClientConfig,
    /// The files of that identity, which are watched for a renewal.
    pub certificates: Certificates,
    /// How commands that only read are answered.
    pub reads: Consistency,
    /// Where Redis clients find the gateway.
    pub listen: SocketAddr,
    /// Makes the gateway speak TLS.
    pub tls: Option<TlsFiles>,
    /// A file whose first line every client has to know.
    pub password_file: Option<PathBuf>,
    /// Whether other machines may connect without a password and a certificate.
    pub open: bool,
    /// Connections at the same time.
    pub connections_max: usize,
}

struct Gateway {
    cluster: Cluster,
    shared: Shared,
    acceptor: Option<TlsAcceptor>,
}

/// Serves Redis clients until `stop` completes.
pub async fn run(options: Options, stop: impl Future<Output = ()>) -> anyhow::Result<()> {
    expect_secure(&options)?;
    let acceptor = options.tls.as_ref().map(acceptor).transpose()?;
    let password = options.password_file.as_deref().map(input::password);
    let password = password
        .transpose()?
        .map(|password| Password::new(&password));
    let socket = bind(options.listen).map_err(|error| taken(options.listen, &error))?;
    let config = ClientConfig {
        reads: options.reads.read_mode().unwrap_or_default(),
        outstanding_max: OUTSTANDING_MAX,
        ..options.cluster
    };
    let cluster = Cluster::open(config).map_err(service_failed)?;
    certificate_watch::start(options.certificates, cluster.renewal())?;
    let connections_max = open_files::fit_connections(options.connections_max);
    let gateway = Arc::new(Gateway {
        cluster,
        shared: Shared::new(password, options.reads, connections_max),
        acceptor,
    });
    tokio::pin!(stop);
    tokio::select! {
        connected = connect(&gateway) => connected?,
        () = &mut stop => return Ok(()),
    }
    // Not earlier: the kernel would keep the writes of clients that have given up, and they would be executed now.
    let listener = socket.listen(BACKLOG);
    let listener = listener.map_err(|error| taken(options.listen, &error))?;
    let tls = if gateway.acceptor.is_some() {
        "yes"
    } else {
        "no"
    };
    let listen = listener.local_addr()?;
    let port = TcpPort::new(listener)?;
    log::announce(&format!("ready gateway listen={listen} tls={tls}"));
    tracing::info!(
        %listen,
        reads = options.reads.name(),
        connections_max,
        input_bytes_max = INPUT_BYTES_MAX,
        output_bytes_max = OUTPUT_BYTES_MAX,
        "serving Redis clients"
    );
    let (stopping, stopped) = watch::channel(false);
    let mut tasks = JoinSet::new();
    let follower = Arc::clone(&gateway);
    let follow = async move { follower.cluster.follow_time(&follower.shared).await };
    let follow = tokio::spawn(follow);
    accept(port, &gateway, &stopped, &mut tasks, stop).await;
    stopping.send_replace(true);
    let all = async { while tasks.join_next().await.is_some() {} };
    if timeout(STOP_TIME_MAX, all).await.is_err() {
        let connections = tasks.len();
        tracing::warn!(
            connections,
            "connections are cut off: their last commands may or may not be executed"
        );
    }
    tasks.shutdown().await;
    follow.abort();
    let _ = follow.await;
    if let Some(gateway) = Arc::into_inner(gateway) {
        gateway.cluster.close().await;
    }
    Ok(())
}

fn taken(address: SocketAddr, error: &io::Error) -> anyhow::Error {
    unbound(&format!("--listen {address}"), error)
}

/// Whoever reaches the port can read and write everything.
fn expect_secure(options: &Options) -> anyhow::Result<()> {
    let asks_who = options.password_file.is_some()
        || options
            .tls
            .as_ref()
            .is_some_and(|tls| tls.client_ca.is_some());
    match options.listen.ip().is_loopback() || asks_who || options.open {
        true => Ok(()),
        false => Err(usage(format!(
            "--listen {}: any machine that reaches this address could read and write everything. Give --password-file or \
             --tls-client-ca, or --open if the network keeps strangers out",
            options.listen
        ))),
    }
}

/// Waits for a leader, however long that takes: a gateway may be started before its cluster.
async fn connect(gateway: &Gateway) -> anyhow::Result<()> {
    loop {
        let time = match gateway.cluster.connect().await {
            Ok(()) => gateway.cluster.time().await,
            Err(error) => Err(error),
        };
        match time {
            Ok(Some(time)) => {
                gateway.shared.clock.hear(time);
                return Ok(());
            }
            Ok(None) => {
                return Err(usage(
                    "this cluster is not a key-value store that Redis clients can use: its replicas run with a \
                     `state_machine` other than \"kv\", or with an older release",
                ));
            }
            Err(
                error @ (ClientError::Connect { .. }
                | ClientError::Unanswered { .. }
                | ClientError::Refused { by_all: false, .. }),
            ) => {
                tracing::warn!(%error, "waiting for the cluster");
                tokio::time::sleep(CONNECT_PAUSE).await;
            }
            Err(error) => return Err(failed(error)),
        }
    }
}

async fn accept(
    mut port: TcpPort,
    gateway: &Arc<Gateway>,
    stopped: &watch::Receiver<bool>,
    tasks: &mut JoinSet<()>,
    mut stop: impl Future<Output = ()> + Unpin,
) {
    let mut id = 0;
    loop {
        let (stream, address) = tokio::select! {
            accepted = port.accept() => accepted,
            Some(_) = tasks.join_next() => continue,
            () = &mut stop => return,
        };
        id += 1;
        gateway.shared.counters.count(Event::Connected);
        if tasks.len() >= gateway.shared.connections_max {
            gateway.shared.counters.count(Event::Rejected);
            let _ = stream.try_write(b"-ERR max number of clients reached\r\n");
            continue;
        }
        let (gateway, stopped) = (Arc::clone(gateway), stopped.clone());
        tasks.spawn(async move { gateway.talk(stream, id, address, stopped).await });
    }
}

impl Gateway {
    async fn talk(
        &self,
        stream: TcpStream,
        id: u64,
        address: SocketAddr,
        stop: watch::Receiver<bool>,
    ) {
        self.shared.connections.fetch_add(1, Ordering::Relaxed);
        if let Err(error) = prepare(&stream) {
            tracing::debug!(%error, "a socket keeps its defaults");
        }
        match &self.acceptor {
            None => self.serve(stream, id, address, stop).await,
            Some(acceptor) => match timeout(HANDSHAKE_TIME_MAX, acceptor.accept(stream)).await {
                Ok(Ok(stream)) => self.serve(stream, id, address, stop).await,
                Ok(Err(_)) | Err(_) => self.shared.counters.count(Event::Handshake),
            },
        }
        self.shared.connections.fetch_sub(1, Ordering::Relaxed);
    }

    async fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        id: u64,
        address: SocketAddr,
        stop: watch::Receiver<bool>,
    ) {
        let connection = Connection::new(stream, id, address, &self.cluster, &self.shared);
        connection.serve(stop).await;
    }
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    let alive = TcpKeepalive::new()
        .with_time(SILENCE_MAX / 2)
        .with_interval(SILENCE_MAX / 6)
        .with_retries(3);
    socket.set_tcp_keepalive(&alive)?;
    socket.set_tcp_user_timeout(Some(SILENCE_MAX))
}
