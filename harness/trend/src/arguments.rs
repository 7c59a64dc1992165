//! The command line of `synod trend`.

use std::path::PathBuf;

use clap::Args;
use synod_experiment::experiment::Experiment;
use synod_process::numbers::count;

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct TrendArguments {
    /// How many commits; only those count that change a replica's code or its dependencies
    #[arg(long, default_value_t = 10, value_name = "N", value_parser = count::<u32>(2..=500))]
    pub commits: u32,
    /// The newest one
    #[arg(long, default_value = "HEAD", value_name = "COMMIT")]
    pub until: String,
    /// Rounds, in each of which every commit has one run; with 0, only instructions are counted
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = count::<u32>(0..=100))]
    pub repeat: u32,
    /// Exit with code 1 if a figure became worse at one of the commits
    #[arg(long)]
    pub fail_on_regression: bool,
    /// Folder in which commits are built and their programs kept, so that the next time only new ones are built
    #[arg(long, default_value = "target/trend", value_name = "DIR")]
    pub builds: PathBuf,
    /// Folder for results; each trend makes one of its own in it
    #[arg(long, default_value_os_t = Experiment::default().out, value_name = "DIR")]
    pub out: PathBuf,
    /// Name of the folder of this trend [default: trend-DATE-TIME]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Print one JSON object to stdout instead of a table
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
Examples:\n\
\x20 synod trend                                    the last ten commits; each takes minutes to build, the first time\n\
\x20 synod trend --commits 50 --repeat 0            instruction counts only, which need no quiet machine\n\
\x20 synod trend --commits 5 --fail-on-regression   for CI\n\
\n\
Run it in a clone of Synod, whose files it leaves alone. It needs git and cargo, and valgrind to count instructions.\n\
Exit codes: 0 done, 1 a run failed or --fail-on-regression found one, 2 wrong usage.";
