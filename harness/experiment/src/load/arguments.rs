//! The command line of `synod load`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use synod_process::numbers::{count, duration, seconds};
use synod_records::load_file::Load;

use super::peak::LIMIT_MIN;
use super::target::Target;
use crate::experiment::{
    CONNECTIONS_DEFAULT, Experiment, MixArguments, OUTSTANDING_DEFAULT, ranges,
};

#[derive(Args)]
#[command(
    after_help = LOAD_EXAMPLES
)]
pub struct LoadArguments {
    /// The running system: synod://client.toml, redis://HOST:PORT, etcd://HOST:PORT,…, zookeeper://HOST:PORT,… or
    /// nats://HOST:PORT,…
    #[arg(value_name = "TARGET")]
    pub target: Target,
    /// Closed loop: commands in flight, summed over all clients [default: 1024]
    #[arg(long, value_name = "N", conflicts_with_all = ["rate", "find_peak"], value_parser = count::<u32>(ranges::OUTSTANDING))]
    pub outstanding: Option<u32>,
    /// Open loop: commands per second on a fixed schedule, each timed from its intended start
    #[arg(long, value_name = "PER_S", conflicts_with = "find_peak", value_parser = count::<u64>(ranges::RATE))]
    pub rate: Option<u64>,
    /// Find the highest rate of an open loop at which 99 % of the commands are answered within this time
    #[arg(long, value_name = "P99", conflicts_with = "check", value_parser = limit)]
    pub find_peak: Option<Duration>,
    /// Clients, each with a session or a connection of its own
    #[arg(long, default_value_t = Experiment::default().clients(), value_name = "N", value_parser = count::<u32>(ranges::CLIENTS))]
    pub clients: u32,
    /// Bytes per command, with its key
    #[arg(long, default_value_t = Experiment::default().payload_bytes, value_name = "BYTES", value_parser = count::<u32>(0..=u64::from(u32::MAX)))]
    pub payload: u32,
    #[command(flatten)]
    pub mix: MixArguments,
    /// Length of the measured window, in seconds or as 5m [default: 10; 5 for each step of --find-peak]
    #[arg(long, value_name = "S", value_parser = seconds::<u32>(ranges::WINDOW_S))]
    pub seconds: Option<u32>,
    /// Seconds of load before the measured window [default: 2; 1 for each step of --find-peak]
    #[arg(long, value_name = "S", value_parser = seconds::<u32>(ranges::WARMUP_S))]
    pub warmup: Option<u32>,
    /// A command without a reply for this many milliseconds has failed, and its client ends
    #[arg(long, default_value_t = 15_000, value_name = "MS", value_parser = count::<u64>(1_000..=600_000))]
    pub deadline_ms: u64,
    /// Write down what some commands saw, and check it
    #[arg(long, value_enum)]
    pub check: Option<Check>,
    /// Of Synod: count commands as acknowledged once every replica has them in memory, before they are on disk
    #[arg(long, conflicts_with = "check")]
    pub replicated: bool,
    /// A file whose first line is the password of Redis
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Seed of all randomness
    #[arg(long, default_value_t = Experiment::default().seed, value_name = "N", value_parser = count::<u64>(0..=u64::MAX))]
    pub seed: u64,
    /// Folder for results; each load makes one of its own in it
    #[arg(long, default_value_os_t = Experiment::default().out, value_name = "DIR")]
    pub out: PathBuf,
    /// Name of the folder of this load [default: load-DATE-TIME]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Folder with the adapter of etcd, ZooKeeper and NATS [default: it is built]
    #[arg(long, value_name = "DIR")]
    pub programs: Option<PathBuf>,
    /// Print one JSON object to stdout instead of a table
    #[arg(long)]
    pub json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Check {
    /// Whether all clients together saw one store that does one thing after the other
    Linearizable,
}

impl LoadArguments {
    pub fn load(&self) -> Load {
        let load = match self.rate {
            Some(rate) => Load::open(rate, self.clients),
            // A closed loop has no more clients than commands, and the search needs them all.
            None if self.find_peak.is_some() => {
                Load::closed(OUTSTANDING_DEFAULT.max(self.clients), self.clients)
            }
            None => Load::closed(
                self.outstanding.unwrap_or(OUTSTANDING_DEFAULT),
                self.clients,
            ),
        };
        match self.target {
            Target::Synod(_) => load.sharing(CONNECTIONS_DEFAULT),
            // Each of these clients has its own connection.
            Target::Redis { .. } | Target::Servers { .. } => load,
        }
    }
}

fn limit(text: &str) -> Result<Duration, String> {
    let limit = duration(text)?;
    match limit >= LIMIT_MIN {
        true => Ok(limit),
        false => Err(format!(
            "at least {} ms are needed: commands leave in steps of 1 ms",
            LIMIT_MIN.as_millis()
        )),
    }
}

const LOAD_EXAMPLES: &str = "\
Examples:\n\
\x20 synod load redis://127.0.0.1:6379                    closed loop: 1,024 commands in flight, for 10 s\n\
\x20 synod load redis://127.0.0.1:6379 --rate 20000       open loop: a pause of the server shows in full\n\
\x20 synod load redis://127.0.0.1:6379 --find-peak 10ms   the highest rate whose p99 stays within 10 ms\n\
\x20 synod load etcd://10.0.0.1,10.0.0.2,10.0.0.3 --reads 0.95\n\
\x20 synod load synod://client.toml --check linearizable  a cluster of Synod, and whether it kept its promise\n\
\x20 synod load redis://alice@db --password-file password --json\n\
\n\
A closed loop sends the next command when one is answered, so a slow system is asked less: it shows the highest throughput.\n\
An open loop sends on a schedule, as many independent users do, and counts from when each command was meant to leave.\n\
\n\
The load writes, and leaves its keys behind: `synod:k0000000` to `synod:k0099999` in Redis, the same without `synod:` in Synod,\n\
below `synod` in the others. Don't load what others need.\n\
Ctrl-C ends it early with the figures until then. docs/load.md says how results are judged.\n\
Exit codes: 0 done, 1 commands failed or the rate was not held, 2 wrong usage, 4 the system did not answer.";
