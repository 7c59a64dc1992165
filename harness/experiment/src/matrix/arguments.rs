//! The command lines of `synod compare` and `synod sweep`.

use std::path::PathBuf;

use clap::Args;
use synod_node::choices::{Acknowledgement, MachineChoice};
use synod_process::numbers::{count, percent, seconds};
use synod_records::system::{System, Transport};

use crate::experiment::{Experiment, MixArguments, ranges};
use crate::fault::Fault;
use crate::matrix::Matrix;

#[derive(Args)]
#[command(
    after_help = COMPARE_EXAMPLES
)]
pub struct CompareArguments {
    /// Systems to compare, separated by commas [default: synod,raft-rs,openraft,omnipaxos]
    #[arg(long, value_enum, value_name = "LIST", value_delimiter = ',')]
    pub systems: Vec<System>,
    /// How replicas talk to each other; etcd, zookeeper and nats bring their own transport [default: quic]
    #[arg(long, value_enum, value_name = "LIST", value_delimiter = ',')]
    pub transport: Vec<Transport>,
    /// How many replicas to start, each as a process of its own
    #[arg(long, default_value_t = Experiment::default().replicas, value_name = "N", value_parser = count::<u8>(ranges::REPLICAS))]
    pub replicas: u8,
    /// Bytes per command
    #[arg(long, default_value_t = Experiment::default().payload_bytes, value_name = "BYTES", value_parser = count::<u32>(0..=u64::from(u32::MAX)))]
    pub payload: u32,
    /// Closed loops: commands in flight, summed over all clients, separated by commas [default: 1,64,1024]
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = count::<u32>(ranges::OUTSTANDING))]
    pub outstanding: Vec<u32>,
    /// Open loops: commands per second, separated by commas
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = count::<u64>(ranges::RATE))]
    pub rate: Vec<u64>,
    /// Client sessions; several numbers, separated by commas, are compared
    #[arg(long, default_value = "4", value_name = "LIST", value_delimiter = ',', value_parser = count::<u32>(ranges::CLIENTS))]
    pub clients: Vec<u32>,
    /// Connections to each replica that the clients of Synod share over QUIC; those of other systems have their own
    /// [default: 4, or fewer for fewer clients]
    #[arg(long, value_name = "N", value_parser = count::<u32>(ranges::CLIENTS))]
    pub connections: Option<u32>,
    /// Processes on this machine that share the clients and their connections, for a load that one core can't make [default: 1]
    #[arg(long, value_name = "N", value_parser = count::<u32>(ranges::LOAD_PROCESSES))]
    pub load_processes: Option<u32>,
    /// Runs of each system under each load, interleaved
    #[arg(long, default_value_t = Matrix::default().repeat, value_name = "N", value_parser = count::<u32>(ranges::REPEAT))]
    pub repeat: u32,
    /// Length of the measured window of each run, in seconds or as 5m
    #[arg(long, default_value_t = Experiment::default().seconds, value_name = "S", value_parser = seconds::<u32>(ranges::WINDOW_S))]
    pub seconds: u32,
    /// Seconds of load before the measured window
    #[arg(long, default_value_t = Experiment::default().warmup_s, value_name = "S", value_parser = seconds::<u32>(ranges::WARMUP_S))]
    pub warmup: u32,
    /// What replicas apply the commands to; etcd, zookeeper and nats have their own stores
    #[arg(long, value_enum, default_value_t = Experiment::default().state_machine)]
    pub state_machine: MachineChoice,
    #[command(flatten)]
    pub mix: MixArguments,
    /// When a command counts as acknowledged
    #[arg(long, value_enum, default_value_t = Experiment::default().durability)]
    pub durability: Acknowledgement,
    /// A fault to inject in each run; may be repeated (see `synod run --help`)
    #[arg(long, value_name = "FAULT")]
    pub fault: Vec<Fault>,
    /// The network between the processes, each of which has a host of its own in it: a preset or a file (see `synod network
    /// --help`) [default: ethernet, or loopback where this machine allows no hosts]
    #[arg(
        long,
        alias = "links",
        value_name = "NAME|FILE",
        conflicts_with = "inventory"
    )]
    pub network: Option<String>,
    /// Packet loss on every link between replicas
    #[arg(long, value_name = "PERCENT", conflicts_with = "inventory", value_parser = percent(100.0))]
    pub loss: Option<f64>,
    /// The replica that leads when the load begins. Between regions, latencies depend on that [default: whichever is elected]
    #[arg(long, value_name = "ID", value_parser = count::<u8>(ranges::REPLICAS))]
    pub leader: Option<u8>,
    /// Same as --fault 'kill leader at Ss'
    #[arg(long, value_name = "S", value_parser = seconds::<u32>(ranges::MOMENT_S))]
    pub kill_leader_after: Option<u32>,
    /// Name of the folder of this comparison [default: compare-DATE-TIME]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    #[command(flatten)]
    pub places: Places,
}

#[derive(Args)]
#[command(
    after_help = SWEEP_EXAMPLES
)]
pub struct SweepArguments {
    /// The file with the matrix, such as harness/scenarios/cluster-sizes.toml
    #[arg(value_name = "FILE")]
    pub matrix: PathBuf,
    /// Name of the folder of this sweep; runs that are in it already are not repeated [default: sweep-FILE]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    #[command(flatten)]
    pub places: Places,
}

/// What both commands say about the places of programs, replicas and results.
#[derive(Args)]
pub struct Places {
    /// Folder with the programs of other systems [default: they are built]
    #[arg(long, value_name = "DIR")]
    pub programs: Option<PathBuf>,
    /// Folder for results; each run makes one of its own in it
    #[arg(long, default_value_os_t = Experiment::default().out, value_name = "DIR")]
    pub out: PathBuf,
    /// Run on the machines listed in this file instead of on this one (see `synod cluster --help`)
    #[arg(long, value_name = "FILE", conflicts_with = "data")]
    pub inventory: Option<PathBuf>,
    /// Folder for the data of the replicas, on a real disk [default: inside the results]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Print one JSON object to stdout instead of a table
    #[arg(long)]
    pub json: bool,
}

const COMPARE_EXAMPLES: &str = "\
Examples:\n\
\x20 synod compare                                          Synod and three libraries over QUIC, with 1, 64 and 1024 outstanding\n\
\x20 synod compare --systems synod,raft-rs --transport tcp  over plaintext TCP; Synod over QUIC is shown beside it\n\
\x20 synod compare --systems synod,etcd,zookeeper,nats      against servers; those that are not installed are skipped\n\
\x20 synod compare --fault 'kill leader at 3s'              how long each answers nothing after its leader is killed\n\
\x20 synod compare --transport quic,tcp --network 5-region --loss 1 --rate 200   five regions, with packet loss\n\
\n\
Systems take turns (A B C, B A C, …). The table has medians with intervals, and the ratio of Synod to each system; all\n\
ratios are judged together at 95 %. The folder holds comparison.json, report.html, plots/*.svg and every run. Runs that\n\
were not steady and intervals that are too wide are flagged. Exit codes: 0 all is well, 1 a run failed, 2 wrong usage.";

const SWEEP_EXAMPLES: &str = "\
Example of a matrix; whatever is left out has the default of `synod compare`:\n\
\x20 systems = [\"synod\", \"raft-rs\"]\n\
\x20 transports = [\"quic\"]\n\
\x20 replicas = [1, 3, 5, 7, 9]\n\
\x20 payload_bytes = [128, 1024]\n\
\x20 outstanding = [1024]          # closed loops; open ones are rates = [100000]\n\
\x20 repeat = 5\n\
Other keys: title, seconds, warmup_s, clients, connections, greedy, state_machine, reads, consistency, keys,\n\
\x20 load_processes, durability, network, loss_percent, leader, faults.\n\
\n\
After an interruption, the same command continues with the runs that are missing. Exit codes: 0 all is well, 1 a run failed, 2 wrong usage.";
