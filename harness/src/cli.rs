//! The command line: every command, flag and example.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use synod_analysis::diff::arguments::DiffArguments;
use synod_analysis::report::arguments::ReportArguments;
use synod_calibration::arguments::CalibrateArguments;
use synod_cluster::agent::arguments::ProbeArguments;
use synod_cluster::arguments::ClusterArguments;
use synod_experiment::chaos::arguments::ChaosArguments;
use synod_experiment::load::arguments::LoadArguments;
use synod_experiment::matrix::arguments::{CompareArguments, SweepArguments};
use synod_experiment::run::arguments::RunArguments;
use synod_experiment::{chaos, compare, sweep};
use synod_network::arguments::{NetworkArguments, NetworkCommand};
use synod_network::presets::LOOPBACK;
use synod_process::log::Format;
use synod_process::numbers::{count, seconds};
use synod_profile::arguments::{ProfileArguments, ReplayLoopArguments};
use synod_publication::arguments::PublishArguments;
use synod_transport::{Holder, Life};
use synod_trend::arguments::TrendArguments;

use crate::admin::arguments::AdminArguments;
use crate::client::arguments::ClientArguments;
use crate::gateway::GatewayArguments;
use crate::manual::{CompletionsArguments, ManArguments};
use crate::snapshot::BackupArguments;
use crate::top::TopArguments;
use crate::version::VERSION;

#[derive(Parser)]
#[command(
    name = "synod",
    version = VERSION,
    about = "Synod: a durable, replicated command log (Multi-Paxos over QUIC)",
    after_help = SYNOD_EXAMPLES,
    disable_help_subcommand = true
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand)]
pub enum Command {
    /// Start a cluster on this machine, load it, measure it, check that nothing was lost
    Run(Box<RunArguments>),
    /// Run Synod and other systems side by side under equal conditions, interleaved, and compare the figures
    Compare(Box<CompareArguments>),
    /// Run a matrix of systems, cluster sizes, payloads and loads from a file; an interrupted sweep is continued
    Sweep(SweepArguments),
    /// Load a system that is running already, whoever's it is: Synod, Redis, etcd, ZooKeeper or NATS; or find its peak
    Load(Box<LoadArguments>),
    /// Load a cluster while its processes, disks and links fail, and check that clients noticed nothing but delays
    Chaos(Box<ChaosArguments>),
    /// Find out what this machine and this instrument can show: known answers, scatter, the limits of disk and load
    Calibrate(CalibrateArguments),
    /// Run one replica in the foreground until SIGTERM
    Replica(ReplicaArguments),
    /// Make the certificates of a cluster: its authority, one per replica, one for clients
    Certs(CertsArguments),
    /// Read and write the key-value store of a cluster
    Client(ClientArguments),
    /// Serve Redis clients: their protocol in front of the key-value store of a cluster
    Gateway(Box<GatewayArguments>),
    /// Show how the replicas of a cluster are, move leadership, add and remove replicas
    Admin(AdminArguments),
    /// Watch a running cluster: who leads, how fast it is, and how full its queues are
    Top(TopArguments),
    /// Back up the state of a cluster into a file, and begin a new cluster with it
    Snapshot(BackupArguments),
    /// Look into the write-ahead log of a stopped replica
    Wal(WalArguments),
    /// Run whole clusters in simulated time under every kind of fault, and check everything
    Simulate(SimulateArguments),
    /// Make an HTML page, plots and a CSV file from a run, from several runs or from a comparison
    Report(ReportArguments),
    /// Show what changed from one result to another, by how much, and how certain that is
    Diff(DiffArguments),
    /// Measure the last commits, and find those at which a figure changed
    Trend(TrendArguments),
    /// Measure the published results anew, check them against the rules of admission, and make their site
    Publish(PublishArguments),
    /// Check, start, break and stop a cluster on several machines, named in an inventory
    Cluster(ClusterArguments),
    /// List the networks that experiments can run on, and measure whether one does what it says
    Network(NetworkArguments),
    /// Run like `synod run`, and show where the CPU time of each command goes, with flame graphs
    Profile(Box<ProfileArguments>),
    /// Print the completion script for a shell
    Completions(CompletionsArguments),
    /// Print the manual page, or write one per command
    Man(ManArguments),
    #[command(hide = true)]
    ReplayLoop(ReplayLoopArguments),
    #[command(hide = true)]
    Disks(DisksArguments),
    #[command(hide = true)]
    LoadProcess(LoadProcessArguments),
    #[command(hide = true)]
    Probe(ProbeArguments),
}

/// Whether these words are a command, or the first line of why not.
pub fn accepts(words: &[String]) -> Result<(), String> {
    Cli::try_parse_from(words).map(drop).map_err(|error| {
        let text = error.to_string();
        let first = text.lines().next().unwrap_or_default();
        first.trim_start_matches("error: ").to_owned()
    })
}

impl Command {
    /// How the log of this process is written.
    pub fn log_format(&self) -> Format {
        match self {
            Command::Replica(arguments) => arguments.log_format,
            Command::Gateway(arguments) => arguments.log_format,
            _ => Format::Text,
        }
    }

    /// Whether it starts processes that have hosts of their own in a network on this machine.
    pub fn needs_hosts(&self) -> bool {
        match self {
            Command::Run(arguments) => arguments.experiment().needs_hosts(),
            Command::Profile(arguments) => arguments.run.experiment().needs_hosts(),
            Command::Compare(arguments) => compare::needs_hosts(arguments),
            Command::Sweep(arguments) => sweep::needs_hosts(arguments),
            Command::Calibrate(arguments) => arguments.needs_hosts(),
            Command::Chaos(arguments) => chaos::needs_hosts(arguments),
            Command::Network(NetworkArguments {
                command: NetworkCommand::Check(arguments),
            }) => arguments.network != LOOPBACK,
            _ => false,
        }
    }
}

#[derive(Args)]
#[command(
    after_help = REPLICA_EXAMPLES
)]
pub struct ReplicaArguments {
    /// The configuration of the replica
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Make an empty data directory first, for a replica that is new. Never for one that lost its disk: it would forget
    /// its promises
    #[arg(long)]
    pub init: bool,
    /// Make an empty data directory for a replica that lost its disk. It fetches everything from the others, and has no
    /// vote until the cluster has readmitted it
    #[arg(long, conflicts_with = "init")]
    pub readmit: bool,
    /// Only say what is wrong with the file, the certificates, the data directory or the limits of this machine. Exit code 2
    /// if the replica could not start
    #[arg(long, conflicts_with_all = ["init", "readmit"])]
    pub check_config: bool,
    /// How the log on stderr is written
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Format::Text)]
    pub log_format: Format,
    /// End when stdin closes, so that no replica outlives the run that started it
    #[arg(long, hide = true)]
    pub exit_with_parent: bool,
}

#[derive(Args)]
#[command(
    after_help = CERTS_EXAMPLES
)]
pub struct CertsArguments {
    /// The directory to write to; made if it does not exist
    #[arg(long, value_name = "DIR", required_unless_present = "show")]
    pub out: Option<PathBuf>,
    /// How many replicas the cluster has
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = count::<u8>(1..=15))]
    pub replicas: u8,
    /// The cluster id in hexadecimal; drawn at random if not given
    #[arg(long, value_name = "HEX")]
    pub cluster: Option<String>,
    /// For how many days new certificates are valid. The CA's own is valid for ten years
    #[arg(long, default_value_t = Life::DAYS_DEFAULT, value_name = "N", value_parser = count::<u32>(1..=36_500))]
    pub days: u32,
    /// Add a certificate to the existing ones: client:NAME, client or replica:N
    #[arg(long, value_name = "WHO", conflicts_with_all = ["renew", "replicas"])]
    pub add: Vec<Holder>,
    /// Replace every certificate except the CA's by one that is valid from now on, for the same key
    #[arg(long, conflicts_with = "replicas")]
    pub renew: bool,
    /// Renew only the certificate of client:NAME, client or replica:N
    #[arg(long, value_name = "WHO", requires = "renew")]
    pub only: Vec<Holder>,
    /// Renew the keys as well, in case somebody else has read one
    #[arg(long, requires = "renew")]
    pub new_keys: bool,
    /// List the certificates of a directory: whose they are, until when, and their fingerprints
    #[arg(long, value_name = "DIR", conflicts_with_all = ["out", "add", "renew"])]
    pub show: Option<PathBuf>,
    /// Print the list as JSON
    #[arg(long, requires = "show")]
    pub json: bool,
}

#[derive(Args)]
pub struct WalArguments {
    #[command(subcommand)]
    pub command: WalCommand,
}

#[derive(Subcommand)]
pub enum WalCommand {
    /// Print what the log holds
    Inspect(WalTarget),
    /// Check every record; damage is named by file and offset, with exit code 1
    Verify(WalTarget),
}

#[derive(Args)]
pub struct WalTarget {
    /// The data directory of a stopped replica
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// Print one JSON object to stdout instead of lines of text
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
#[command(
    after_help = SIMULATE_EXAMPLES
)]
pub struct SimulateArguments {
    /// How many seeds, each a cluster with its own size, faults and load [default: 1000; 100 for --partial-partitions]
    #[arg(long, value_name = "N", value_parser = count::<u64>(1..=u64::MAX))]
    pub seeds: Option<u64>,
    /// The first seed. The default is fixed, so that two runs are the same
    #[arg(long, default_value_t = synod_simulator::sweep::FIRST_SEED, value_name = "N", value_parser = count::<u64>(0..=u64::MAX))]
    pub first_seed: u64,
    /// Only this seed
    #[arg(long, value_name = "N", conflicts_with_all = ["seeds", "first_seed"], value_parser = count::<u64>(0..=u64::MAX))]
    pub seed: Option<u64>,
    /// Print every event of this seed
    #[arg(long, requires = "seed")]
    pub trace: bool,
    /// The cluster sizes to draw from
    #[arg(long, value_delimiter = ',', default_value = "3,5,7", value_name = "N,…", value_parser = count::<u8>(1..=15))]
    pub replicas: Vec<u8>,
    /// Simulated seconds per seed. For the last sixth of them a quorum is healed, and must converge
    #[arg(long, default_value_t = 60, value_name = "S", value_parser = seconds::<u64>(6..=86_400))]
    pub virtual_seconds: u64,
    /// Faults that may occur: all, none, or names separated by commas
    #[arg(long, default_value = "all", value_name = "LIST", value_parser = synod_simulator::faults::FaultSet::parse)]
    pub faults: synod_simulator::faults::FaultSet,
    /// Threads, each of which runs whole seeds
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = count::<u16>(1..=1024))]
    pub jobs: u16,
    /// Go on after a failed seed, and list all that failed
    #[arg(long, conflicts_with = "seed")]
    pub keep_going: bool,
    /// Only seeds in which replicas talk through the production QUIC, which is one in twenty. The others don't count
    #[arg(long, conflicts_with_all = ["seed", "partial_partitions"])]
    pub only_datagrams: bool,
    /// Instead, measure how long a cluster under load makes no progress in each of the three partial partitions
    #[arg(long, conflicts_with_all = ["seed", "replicas", "virtual_seconds", "faults", "keep_going", "markdown"])]
    pub partial_partitions: bool,
    /// Print one JSON object to stdout
    #[arg(long, conflicts_with = "trace")]
    pub json: bool,
    /// Print a page for the documentation to stdout
    #[arg(long, conflicts_with_all = ["trace", "json"])]
    pub markdown: bool,
}

#[derive(Args)]
pub struct DisksArguments {
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
}

#[derive(Args)]
pub struct LoadProcessArguments {
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
}

const SIMULATE_EXAMPLES: &str = "\
Examples:\n\
\x20 synod simulate                                   1000 seeds under every fault\n\
\x20 synod simulate --faults loss,crash --replicas 3  only these faults, on clusters of three\n\
\x20 synod simulate --seed 7 --trace                  one seed again, with every event\n\
\x20 synod simulate --partial-partitions              time to a leader under each partial partition\n\
\n\
A seed gives the same history on every machine. A failure is printed with its seed, the faults that it needs and the\n\
events before it. Exit codes: 0 no check failed, 1 a check failed, 2 wrong usage.";

const SYNOD_EXAMPLES: &str = "\
Start here:\n\
\x20 synod run                        a whole cluster on this machine, loaded, measured and checked\n\
\x20 synod run --kill-leader-after 3  the same, with the leader killed during the measurement\n\
\x20 synod chaos                      a minute of killed processes, full disks and broken links\n\
\n\
Exit codes of every command:\n\
\x20 0    done, and whatever was checked is in order\n\
\x20 1    a run or a check failed, or the answer is no\n\
\x20 2    the command line, a configuration or a file is wrong; the line on stderr says what to do\n\
\x20 3    a disk failed under a replica\n\
\x20 4    the cluster did not answer\n\
\x20 141  whoever read the output has gone, as with `| head`";

const REPLICA_EXAMPLES: &str = "\
Examples:\n\
\x20 synod replica --config replica-1.toml --init     the first start: makes the data directory\n\
\x20 synod replica --config replica-1.toml            every later start\n\
\x20 synod replica --config replica-1.toml --readmit  with a new disk, after the old one was lost\n\
\x20 synod replica --config replica-1.toml --check-config\n\
\n\
Once it is ready, it prints one line to stdout: ready replica=1 listen=… backend=…\n\
Exit codes: 0 stopped by SIGTERM or SIGINT, 1 failed, 2 wrong configuration, data directory or state, 3 the disk failed.";

const CERTS_EXAMPLES: &str = "\
Examples:\n\
\x20 synod certs --out certs --replicas 3                 for a CA, three replicas and a client without a name\n\
\x20 synod certs --out certs --add client:alice           one more client; --add replica:4 likewise\n\
\x20 synod certs --show certs                             who they are for, until when, and fingerprints\n\
\x20 synod certs --out certs --renew                      valid for a year from now; the keys stay\n\
\x20 synod certs --out certs --renew --only client:alice --new-keys\n\
\n\
Nothing is overwritten except by --renew. After an interruption, run the same command again. ca.key signs all of the\n\
certificates and is needed for nothing else: keep it away from the replicas.\n\
\n\
Replicas and gateways look at their files every few seconds, and at once on SIGHUP. They take in new ones without a\n\
restart or a broken connection. Unusable files are reported in the log, and the old ones stay in use. From fourteen days\n\
before its certificate expires, a replica warns once a day; its status has the counter certificate_expires_s.\n\
\n\
To revoke a key, add the fingerprint from --show as a line to revoked.txt beside the ca.pem of every replica, or to the\n\
file that `revoked` in [certificates] names. The connections of all its certificates end, and they get no new ones.\n\
The key of a replica also belongs on the list of every gateway and client, which you then restart.\n\
\n\
To change the CA: (1) make a second set with the same id, synod certs --out new --cluster ID; (2) append new/ca.pem\n\
to the ca.pem of every replica and client, so that both CAs are trusted; (3) replace certificates and keys by those of the\n\
second set; (4) replace ca.pem by new/ca.pem.";
