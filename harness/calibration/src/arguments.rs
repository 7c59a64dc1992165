//! The command line of `synod calibrate`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use synod_experiment::experiment::Experiment;
use synod_network::network::Network;
use synod_network::presets::{ETHERNET, LOOPBACK};
use synod_process::failure::usage;
use synod_process::numbers::count;

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct CalibrateArguments {
    /// Only these parts, separated by commas. Results refer to complete calibrations only
    #[arg(long, value_enum, value_name = "LIST", value_delimiter = ',')]
    pub only: Vec<Part>,
    /// Equal runs of Synod, from which the scatter is learned
    #[arg(long, default_value_t = 6, value_name = "N", value_parser = count::<u32>(3..=100))]
    pub repeat: u32,
    /// The network whose round trip is measured beside that of the loopback interface (see `synod network --help`)
    #[arg(long, default_value = ETHERNET, value_name = "NAME|FILE")]
    pub network: String,
    /// Another machine whose round trip is measured, by opening connections to a TCP port, such as that of its sshd
    #[arg(long, value_name = "HOST:PORT")]
    pub peer: Option<String>,
    /// Put a fault into the known answers, to see that it is found
    #[arg(long, value_enum, value_name = "FAULT")]
    pub plant: Option<Plant>,
    /// Folder for results; each calibration makes one of its own in it
    #[arg(long, default_value_os_t = Experiment::default().out, value_name = "DIR")]
    pub out: PathBuf,
    /// Name of the folder of this calibration [default: calibration-DATE-TIME]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// A folder on the disk that replicas will write to [default: inside the results]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Print one JSON object to stdout instead of a table
    #[arg(long)]
    pub json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Part {
    /// Who else takes the cores, and how steady they are
    Cores,
    /// What the clock costs, and how late a sleep ends
    Clock,
    /// Small packets, there and back
    RoundTrips,
    /// Synced writes at rising rates
    Disk,
    /// The load against servers whose behaviour is known
    Answers,
    /// How fast and how punctual the load can be
    Generator,
    /// How much equal runs differ
    Scatter,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Plant {
    /// The servers are 3 % slower than they are said to be
    Slowdown,
    /// Each load process is stopped for half a second
    Stall,
}

impl CalibrateArguments {
    /// Fails now rather than after a minute.
    pub fn check(&self) -> anyhow::Result<()> {
        Network::find(&self.network)?;
        if self.peer.is_some() && !self.parts().contains(&Part::RoundTrips) {
            return Err(usage(
                "--peer: it is called in the part `round-trips`: add that to --only",
            ));
        }
        match self.plant.is_some() && !self.parts().contains(&Part::Answers) {
            true => Err(usage(
                "--plant: faults are planted in the part `answers`: add it to --only",
            )),
            false => Ok(()),
        }
    }

    /// In the order in which they are measured.
    pub fn parts(&self) -> Vec<Part> {
        let all = Part::value_variants().iter().copied();
        all.filter(|part| self.only.is_empty() || self.only.contains(part))
            .collect()
    }

    pub fn needs_hosts(&self) -> bool {
        self.network != LOOPBACK && self.parts().contains(&Part::RoundTrips)
    }
}

impl Part {
    /// What is done meanwhile.
    pub fn work(self) -> &'static str {
        match self {
            Part::Cores => "watching the cores, idle and busy",
            Part::Clock => "reading the clock",
            Part::RoundTrips => "timing round trips",
            Part::Disk => "writing to the disk at rising rates",
            Part::Answers => "loading servers whose behaviour is known",
            Part::Generator => "loading a server that answers at once",
            Part::Scatter => "running the same cluster again and again",
        }
    }
}

const EXAMPLES: &str = "\
Examples:\n\
\x20 synod calibrate                                  everything, in two minutes\n\
\x20 synod calibrate --only disk --data /mnt/nvme     from which rate on does this disk stall?\n\
\x20 synod calibrate --only answers --plant slowdown  would a server that is 3 % slower be noticed?\n\
\n\
Later results in the same --out refer to the newest complete calibration of their machine. With it, `compare` and `diff` say\n\
how many runs a difference needs, and runs near the limit of the disk are flagged. docs/calibrate.md explains each figure.\n\
Exit codes: 0 figures of this machine can be trusted, 1 they can't, and the line on stderr says why, 2 wrong usage.";
