//! The command line of a baseline: the flags of `synod replica`, and a few of its own.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{CommandFactory, Parser, ValueEnum};
use synod_engine::machine::{KvMachine, LogMachine};
use synod_engine::seams::StateMachine;
use synod_load::security::Security;
use synod_node::choices::MachineChoice;
use synod_node::clock::Clock;
use synod_node::event_loop::{EventLoop, Node, Opened};
use synod_node::replica_file::ReplicaFile;
use synod_node::stop::stop_requested;
use synod_node::{ReplicaConfig, listener, member};
use synod_process::failure::{self, usage};
use synod_process::{command_line, log, memory_settings};
use synod_storage::Replayed;
use synod_transport::{Inbox, Limits, Role};

use crate::network::PeerNetwork;
use crate::protocol::{Protocol, Setting, is_long_path};
use crate::recovery::Recovery;
use crate::replica::Replica;
use crate::tcp::{TcpConfig, TcpMesh};

#[derive(Parser)]
#[command(
    about = "One replica of a baseline: the files, flags and promises of `synod replica`, another protocol"
)]
struct Cli<F: clap::Args> {
    /// The replica's configuration, as `synod replica` takes it
    #[arg(long, value_name = "FILE", required_unless_present = "describe")]
    config: Option<PathBuf>,
    /// Make an empty data directory first
    #[arg(long)]
    init: bool,
    /// End when stdin closes, so that no replica outlives the run that started it
    #[arg(long, hide = true)]
    exit_with_parent: bool,
    /// How the replicas talk to each other, and the clients of a load to them
    #[arg(long, value_enum, default_value = "quic")]
    transport: TransportChoice,
    /// Print which library this is and how it is set up, as JSON, and do nothing else
    #[arg(long)]
    describe: bool,
    #[command(flatten)]
    flags: F,
}

#[derive(Clone, Copy, ValueEnum)]
enum TransportChoice {
    /// Synod's links: mutual TLS, three lanes
    Quic,
    /// Plaintext, TCP_NODELAY, length-delimited
    Tcp,
    /// The same with mutual TLS 1.3
    Tls,
}

/// Runs a whole baseline; `main` of its program.
pub fn main<P: Protocol>() -> ExitCode {
    run_program::<P::Flags>(
        P::LIBRARY,
        P::SETTINGS,
        async |machine, config, cli| match machine {
            MachineChoice::Kv => {
                serve(&cli, |clock| open::<P, KvMachine>(clock, &config, &cli)).await
            }
            MachineChoice::Log => {
                serve(&cli, |clock| open::<P, LogMachine>(clock, &config, &cli)).await
            }
        },
    )
}

/// Synod's own engine over the same links: what its protocol does without encryption.
pub fn main_of_synod() -> ExitCode {
    const LIBRARY: &str = concat!("synod ", env!("CARGO_PKG_VERSION"));
    run_program::<NoFlags>(
        LIBRARY,
        "a batch per slot and turn, slots in flight follow the latency",
        async |machine, config, cli| match machine {
            MachineChoice::Kv => {
                let machine = KvMachine::default();
                serve(&cli, |clock| {
                    open_synod(clock, &config, machine, cli.transport)
                })
                .await
            }
            MachineChoice::Log => {
                let machine = LogMachine::default();
                serve(&cli, |clock| {
                    open_synod(clock, &config, machine, cli.transport)
                })
                .await
            }
        },
    )
}

fn open_synod<M: StateMachine + Send + 'static>(
    clock: Clock,
    config: &ReplicaConfig,
    machine: M,
    transport: TransportChoice,
) -> anyhow::Result<Opened<member::Member<PeerNetwork, M>>> {
    let links = || listen(config, transport, Limits::default());
    let (opened, report) = member::open(clock, config, machine, links)?;
    log::announce(&format!("ready {}", member::summary(config, &report)));
    Ok(opened)
}

/// Opens a replica and runs it until it is told to end.
async fn serve<F: clap::Args, N: Node>(
    cli: &Cli<F>,
    open: impl FnOnce(Clock) -> anyhow::Result<Opened<N>>,
) -> anyhow::Result<()> {
    let stop = stop_requested(cli.exit_with_parent)?;
    EventLoop::open(open)?.run_until(stop).await
}

#[derive(clap::Args)]
struct NoFlags {}

fn run_program<F: clap::Args>(
    library: &str,
    how: &str,
    serve: impl AsyncFnOnce(MachineChoice, ReplicaConfig, Cli<F>) -> anyhow::Result<()>,
) -> ExitCode {
    memory_settings::apply();
    let cli = match Cli::<F>::try_parse() {
        Ok(cli) => cli,
        Err(error) => return command_line::report_parse(&error, &Cli::<F>::command()),
    };
    if cli.describe {
        let guided = env!("SYNOD_PROFILE_GUIDED");
        // Neither text holds anything that JSON would have to escape.
        println!(
            "{{\"library\": \"{library}\", \"settings\": \"{how}\", \"profile_guided\": {guided}}}"
        );
        return ExitCode::SUCCESS;
    }
    log::start();
    synod_process::open_files::raise();
    tracing::info!("{library}: {how}");
    match run(cli, serve) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failure::report(&error),
    }
}

fn run<F: clap::Args>(
    cli: Cli<F>,
    serve: impl AsyncFnOnce(MachineChoice, ReplicaConfig, Cli<F>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let path = cli.config.as_deref().context("no --config")?;
    let file = ReplicaFile::read(path)?;
    let machine = MachineChoice::of_file(file.state_machine.as_deref()).map_err(usage)?;
    let config = ReplicaConfig::read_file(path, machine.as_str())?;
    if cli.init {
        synod_storage::init(&config.storage).map_err(usage)?;
    }
    let _resident = synod_process::resident_program::ResidentProgram::lock();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("no runtime")?;
    runtime.block_on(serve(machine, config, cli))
}

fn open<P: Protocol, M: StateMachine + Default>(
    clock: Clock,
    config: &ReplicaConfig,
    cli: &Cli<P::Flags>,
) -> anyhow::Result<Opened<Replica<P, M>>> {
    let limits = config.engine.limits;
    let mut recovery = Recovery::new(M::default(), limits.cache_bytes_max);
    let mut damaged = None;
    let (wal, report) =
        synod_storage::open(config.storage.clone(), &mut |replayed| match replayed {
            Replayed::Record(at, record) if damaged.is_none() => recovery.visit(at.lsn, record),
            Replayed::Record(..) => {}
            Replayed::Hole(hole) => damaged = Some(hole.next),
        })
        .map_err(usage)?;
    if let Some(next) = damaged {
        return Err(usage(format!(
            "{}: records before {next:?} are damaged, and the libraries can't mend a log: remove the directory",
            config.storage.directory.display()
        )));
    }
    let (network, inbox) = listen(config, cli.transport, P::transport_limits())?;
    let wal_event = wal
        .event_fd()
        .try_clone_to_owned()
        .context("the event of the WAL cannot be shared")?;
    let (recovered, state) = recovery.finish();
    let last = recovered.last;
    let protocol = P::start(Setting {
        config: config.engine.clone(),
        recovered,
        flags: cli.flags.clone(),
        now: clock.now(),
    })?;
    log::announce(&format!("ready {}", member::summary(config, &report)));
    Ok(Opened {
        node: Replica::new(&config.engine, protocol, state, wal, last, network),
        source: inbox,
        wal_event,
        idle_spin: config.idle_spin(),
    })
}

fn listen(
    config: &ReplicaConfig,
    transport: TransportChoice,
    limits: Limits,
) -> anyhow::Result<(PeerNetwork, Inbox)> {
    let security = match transport {
        TransportChoice::Quic => {
            let (network, inbox) = listener::listen(config, limits)?;
            return Ok((PeerNetwork::Quic(network), inbox));
        }
        TransportChoice::Tcp => Security::Plaintext,
        TransportChoice::Tls => Security::tls(&config.identity()?, Role::Peer)?,
    };
    // What is left for QUIC are questions about the status.
    let mut clients = config.clone();
    let mut peers = Vec::new();
    for (peer, address) in std::mem::take(&mut clients.peers) {
        let named = || {
            usage(format!(
                "peer {} at {address}: over TCP it needs an IP address",
                peer.0
            ))
        };
        peers.push((peer, address.socket().ok_or_else(named)?));
    }
    let (clients, inbox) = listener::listen(&clients, limits.clone())?;
    let config = TcpConfig {
        cluster: config.cluster,
        replica: config.engine.replica,
        listen: config.file.listen,
        peers,
        limits: listener::fitted(limits, config),
        security,
        // On a short path, heartbeats are better off among the values: on a quiet connection, TCP needs 200 ms to repeat a lost one.
        separates_control: is_long_path(&config.engine.timers),
    };
    let peers = TcpMesh::start(config, &inbox.shared())?;
    Ok((PeerNetwork::Tcp { clients, peers }, inbox))
}

#[cfg(test)]
mod tests;
