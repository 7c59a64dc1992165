//! The command line of `synod publish`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

const PUBLISHED: &str = "results/published";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct PublishArguments {
    #[command(subcommand)]
    pub command: PublishCommand,
}

#[derive(Subcommand)]
pub enum PublishCommand {
    /// Run every command that contents.toml lists, put its data beside that file, and check it all
    Measure(MeasureArguments),
    /// Say which rules of admission a result, or a folder of results, breaks
    Check(CheckArguments),
    /// Make a site that opens offline: a page for each question, with commands and raw data
    Site(SiteArguments),
}

#[derive(Args)]
pub struct MeasureArguments {
    /// The folder with contents.toml
    #[arg(default_value = PUBLISHED, value_name = "FOLDER")]
    pub folder: PathBuf,
    /// Only these results, separated by commas [default: all but those for a second machine, and those that are kept from an earlier edition]
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    pub only: Vec<String>,
}

#[derive(Args)]
pub struct CheckArguments {
    /// A result, or a folder of results
    #[arg(default_value = PUBLISHED, value_name = "FOLDER")]
    pub folder: PathBuf,
    /// Print one JSON object to stdout instead of lines of text
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct SiteArguments {
    /// The folder with contents.toml
    #[arg(default_value = PUBLISHED, value_name = "FOLDER")]
    pub folder: PathBuf,
    /// Where the site goes; its pages are replaced
    #[arg(long, default_value = "results/site", value_name = "DIR")]
    pub out: PathBuf,
}

const EXAMPLES: &str = "\
Examples:\n\
\x20 synod publish site                           then open results/site/index.html\n\
\x20 synod publish check                          does everything in results/published keep the rules?\n\
\x20 synod publish check my-results/headline      does this one?\n\
\x20 synod publish measure                        measure a new edition: two hours of a quiet machine\n\
\x20 synod publish measure --only calibration,headline\n\
\n\
Run these from the top of a clone. After an interruption, `measure` goes on with what is missing. The rules are in\n\
results/README.md. Exit codes: 0 done and admitted, 1 a rule is broken, 2 wrong usage.";
