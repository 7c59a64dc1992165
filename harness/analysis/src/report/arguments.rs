//! The command line of `synod report`.

use std::path::PathBuf;

use clap::Args;

#[derive(Args)]
#[command(
    after_help = REPORT_EXAMPLES
)]
pub struct ReportArguments {
    /// The folder of a run, of several runs, or of a comparison
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// The page to write; its plots and summary.csv are put beside it [default: DIR/report.html]
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

const REPORT_EXAMPLES: &str = "\
Examples:\n\
\x20 synod report results/run-20261122-101500   of one run\n\
\x20 synod report results                       of all runs in it; repeats under the same conditions are combined\n\
\n\
Writes report.html, which needs no network, plots/*.svg with their points as columns in plots/*.dat, and summary.csv. Of a\n\
folder with several results it also writes index.html, unless --out is given. That leads to the page of each; those that\n\
have none get one. If a file is damaged or of another version, it is\n\
named and nothing is written. Exit codes: 0 done, 2 wrong usage or a bad file.";
