//! The command line of `synod profile`.

use std::path::PathBuf;

use clap::{Args, Command, Id};
use synod_experiment::run::arguments::RunArguments;
use synod_process::numbers::{count, seconds};

#[derive(Args)]
#[command(after_help = PROFILE_EXAMPLES)]
pub struct ProfileArguments {
    /// Seconds to record within the measured window [default: all of it, at most 10]
    #[arg(long, value_name = "S", value_parser = seconds::<u32>(1..=60))]
    pub record_seconds: Option<u32>,
    /// Keep the recording of perf (`perf.data`), for `perf report` and `perf annotate`
    #[arg(long)]
    pub keep_perf: bool,
    /// Instead, count instructions per command with callgrind on a deterministic loop, and compare them with the baseline
    #[arg(long, conflicts_with_all = flags_of_a_run())]
    pub instructions: bool,
    /// The baseline that --instructions compares with
    #[arg(
        long,
        value_name = "FILE",
        default_value = "harness/instructions.json",
        requires = "instructions"
    )]
    pub baseline: PathBuf,
    /// Write what --instructions counted to the baseline
    #[arg(long, requires = "instructions")]
    pub save_baseline: bool,
    #[command(flatten)]
    pub run: RunArguments,
}

/// The loop of `--instructions` is always the same, so it would ignore these.
fn flags_of_a_run() -> Vec<Id> {
    let run = RunArguments::augment_args(Command::new("run"));
    let flags = run.get_arguments().map(|flag| flag.get_id().clone());
    let of_perf = ["record_seconds", "keep_perf"].map(Id::from);
    flags.filter(|id| id != "json").chain(of_perf).collect()
}

/// The loop that instructions are counted on.
#[derive(Args)]
pub struct ReplayLoopArguments {
    /// Commands to take through the loop
    #[arg(long, value_name = "N", value_parser = count::<u64>(1..=100_000_000))]
    pub commands: u64,
}

const PROFILE_EXAMPLES: &str = "\
Examples:\n\
\x20 synod profile                             takes the flags of `synod run`; CPU time per command, by process and stage\n\
\x20 synod profile --outstanding 64 --keep-perf\n\
\x20 synod profile --instructions              instructions per command, which vary less than time\n\
\n\
The folder of the run gets profile.json, flame-leader.svg, flame-follower.svg, flame-client.svg and the collapsed stacks.\n\
Needs `perf` (Debian: linux-perf) or, for --instructions, `valgrind`. Exit codes: 0 all is well, 1 the run or its check\n\
failed, 2 wrong usage, or something is not installed or not permitted, 3 a disk is full or failed.";
