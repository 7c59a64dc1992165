//! The command line of `synod chaos`.

use std::path::PathBuf;

use clap::Args;
use synod_process::numbers::{count, seconds};

use super::family::Family;
use crate::experiment::Experiment;

#[derive(Args)]
#[command(
    after_help = CHAOS_EXAMPLES
)]
pub struct ChaosArguments {
    /// Length of the load, in seconds or as 5m. Nothing is broken in its last quarter, 3 to 8 s, in which the cluster recovers
    #[arg(long, default_value_t = 60, value_name = "S", value_parser = seconds::<u32>(5..=86_400))]
    pub seconds: u32,
    /// Faults to inject, separated by commas; each occurs at least once [default: all]
    #[arg(long, value_enum, value_name = "LIST", value_delimiter = ',')]
    pub faults: Vec<Family>,
    /// How many replicas to start, each as a process of its own
    #[arg(long, default_value_t = Experiment::default().replicas, value_name = "N", value_parser = count::<u8>(3..=9))]
    pub replicas: u8,
    /// Seed of the schedule of faults and of the load [default: random, and printed]
    #[arg(long, value_name = "N", value_parser = count::<u64>(0..=u64::MAX))]
    pub seed: Option<u64>,
    /// Clients, each with one operation at a time; at most eight of them share keys
    #[arg(long, default_value_t = 6, value_name = "N", value_parser = count::<u32>(1..=64))]
    pub clients: u32,
    /// Let followers pass slots on to each other, as they otherwise do only when the leader's interface is full
    #[arg(long)]
    pub always_relay: bool,
    /// Folder for results; each run makes one of its own in it
    #[arg(long, default_value_os_t = Experiment::default().out, value_name = "DIR")]
    pub out: PathBuf,
    /// Folder for the data of the replicas [default: inside the results]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// The network between the replicas and to the clients, as for `synod run` [default: ethernet, or loopback where this
    /// machine allows no hosts; then links can't fail]
    #[arg(long, value_name = "NAME|FILE", conflicts_with = "inventory")]
    pub network: Option<String>,
    /// Run the replicas on the machines listed in this file; the clients run here (see `synod cluster --help`)
    #[arg(long, value_name = "FILE", conflicts_with = "data")]
    pub inventory: Option<PathBuf>,
    /// Name of the folder of this run [default: chaos-DATE-TIME]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Keep the data of the replicas after the run
    #[arg(long)]
    pub keep_data: bool,
    /// Print one JSON object to stdout instead of a table
    #[arg(long)]
    pub json: bool,
    /// Check a history that was recorded earlier, and do nothing else
    #[arg(long, value_name = "FILE", exclusive = true)]
    pub check: Option<PathBuf>,
}

const CHAOS_EXAMPLES: &str = "\
Examples:\n\
\x20 synod chaos                                  a minute of every fault\n\
\x20 synod chaos --seed 7                         the schedule of faults of this seed, again\n\
\x20 synod chaos --faults kill,stop --seconds 20  only these faults\n\
\x20 synod chaos --replicas 5 --faults partial    quorum-loss, constrained election and chained partitions\n\
\x20 synod chaos --inventory cluster.toml         on hosts: kill, kill-all, stop, isolate, one-way, partial, loss\n\
\x20 synod chaos --check results/x/history.jsonl  check a recorded history once more\n\
\n\
The replicas are real processes on a real disk, each on a host of its own in a network (see `synod network --help`). Every\n\
operation of the clients is recorded: the history must be linearizable, and the disks of the replicas must account for\n\
every acknowledged command. Logs are trimmed often here, so only the last commands are replayed; the others are compared\n\
with what a snapshot has counted for each session. The folder of the run holds result.json,\n\
history.jsonl, timeline.csv (a row per 100 ms, with the faults) and the logs of the replicas.\n\
Exit codes: 0 all is well and every fault occurred, 1 a check or the run failed, 2 wrong usage.";
