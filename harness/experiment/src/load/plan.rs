//! A load as it was asked for. Published as `config.toml`.

use std::path::PathBuf;

use serde::Serialize;
use synod_process::command_line;
use synod_process::failure::usage;
use synod_records::load_file::Load;
use synod_records::mix::Mix;

use super::arguments::LoadArguments;
use super::target::Target;
use crate::layout::free_name;

/// Of a single load, if nothing else is asked for.
const SECONDS: u32 = 10;
const WARMUP_S: u32 = 2;
/// Of each load of a search.
const STEP_SECONDS: u32 = 5;
const STEP_WARMUP_S: u32 = 1;

#[derive(Clone, Debug, Serialize)]
pub struct Plan {
    pub name: String,
    pub command_line: String,
    pub target: Target,
    pub payload_bytes: u32,
    pub warmup_s: u32,
    pub seconds: u32,
    pub deadline_ms: u64,
    pub seed: u64,
    pub check_history: bool,
    /// Whether commands count as acknowledged before they are on disk.
    pub replicated: bool,
    /// Of Redis. Its password stands nowhere else.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
    /// Whether an earlier load of the same search has written all keys.
    pub filled: bool,
    /// The folder that gets a folder for this load.
    pub out: PathBuf,
    pub load: Load,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mix: Option<Mix>,
}

impl Plan {
    pub fn new(arguments: &LoadArguments) -> anyhow::Result<Plan> {
        let (seconds, warmup_s) = match arguments.find_peak {
            None => (SECONDS, WARMUP_S),
            Some(_) => (STEP_SECONDS, STEP_WARMUP_S),
        };
        if arguments.password_file.is_some() && !matches!(arguments.target, Target::Redis { .. }) {
            return Err(usage(
                "--password-file: only Redis takes a password; leave out this flag",
            ));
        }
        let password_file = arguments.password_file.as_ref().map(|path| {
            path.canonicalize()
                .map_err(|error| usage(format!("--password-file {}: {error}", path.display())))
        });
        Ok(Plan {
            name: free_name("load", &arguments.out, arguments.name.as_deref())?,
            command_line: command_line::recorded(),
            target: arguments.target.clone(),
            payload_bytes: arguments.payload,
            warmup_s: arguments.warmup.unwrap_or(warmup_s),
            seconds: arguments.seconds.unwrap_or(seconds),
            deadline_ms: arguments.deadline_ms,
            seed: arguments.seed,
            check_history: arguments.check.is_some(),
            replicated: arguments.replicated,
            password_file: password_file.transpose()?,
            filled: false,
            out: arguments.out.clone(),
            load: arguments.load(),
            mix: arguments.mix.mix(),
        })
    }
}
