//! Servers of other projects: their adapter (`harness/baselines/external`) says how to start them, and speaks to them through
//! each one's own client library.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::Context;
use synod_cluster::host::{COMMAND_MAX, Host, complaint};
use synod_cluster::program::output_within;
use synod_process::child;
use synod_process::failure::{NotInstalled, usage};
use synod_records::load_file::{Load, LoadPart};
use synod_records::mix::Mix;
use synod_records::recipe::{Recipe, SCHEMA_VERSION};
use synod_records::system::System;
use tokio::process::Command;

use crate::supervisor::supervise;

/// The adapter's exit code for a system that is not on its machine.
const EXIT_MISSING: i32 = 3;

/// The adapter of a system, here or on a host.
#[derive(Clone)]
pub struct Adapter {
    pub system: System,
    pub program: String,
    pub host: Option<Arc<Host>>,
}

/// Clients that an adapter is to play.
#[derive(Clone, Copy)]
pub struct AdapterLoad<'a> {
    /// Of the servers, separated by commas.
    pub addresses: &'a str,
    pub load: Load,
    pub mix: Option<Mix>,
    pub payload_bytes: u32,
    pub warmup_s: u32,
    pub seconds: u32,
    pub deadline_ms: u64,
    pub seed: u64,
    /// Those of this process, if it is to begin and end when it is told.
    pub part: Option<LoadPart>,
    /// Where its files go.
    pub out: &'a str,
}

impl AdapterLoad<'_> {
    /// The arguments of the adapter.
    pub fn words(&self, system: System) -> Vec<String> {
        let mut words = vec!["load".to_owned()];
        let mut flag = |name: &str, value: String| words.extend([name.to_owned(), value]);
        flag("--system", system.name());
        flag("--addresses", self.addresses.to_owned());
        match self.load {
            Load::Closed { outstanding, .. } => flag("--outstanding", outstanding.to_string()),
            Load::Open { rate, .. } => flag("--rate", rate.to_string()),
        }
        flag("--seconds", self.seconds.to_string());
        flag("--warmup", self.warmup_s.to_string());
        flag("--payload", self.payload_bytes.to_string());
        flag("--deadline-ms", self.deadline_ms.to_string());
        flag("--seed", self.seed.to_string());
        if let Some(mix) = &self.mix {
            flag("--reads", mix.reads.to_string());
        }
        flag("--clients", self.load.clients().to_string());
        if let Some(part) = self.part {
            flag("--part", format!("{}:{}", part.first_client, part.clients));
        }
        flag("--out", self.out.to_owned());
        words
    }
}

impl Adapter {
    /// The answer to a question, such as `leader`.
    pub async fn ask(&self, question: &str, flags: &[&str]) -> anyhow::Result<String> {
        let system = self.system.name();
        let words = [&[question, "--system", &system], flags].concat();
        let (output, origin) = match &self.host {
            Some(host) => {
                let words = [&[self.program.as_str()], &words[..]].concat();
                (
                    host.output(&words).await?,
                    format!("host {}: ", host.name()),
                )
            }
            None => {
                let mut command = Command::new(&self.program);
                command.args(words).stdin(Stdio::null());
                let output = output_within(command.process_group(0), COMMAND_MAX).await;
                let output = output.map_err(|error| usage(format!("{}: {error}", self.program)))?;
                (output, String::new())
            }
        };
        if !output.status.success() {
            let why = complaint(&output.stderr);
            let why = format!("{origin}{}", why.trim_start_matches("external: "));
            return Err(match output.status.code() {
                Some(EXIT_MISSING) => NotInstalled(why).into(),
                Some(_) => anyhow::anyhow!(why),
                None => anyhow::anyhow!("{}: {}", self.program, child::complaint(&output)),
            });
        }
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    /// Writes the files of a new cluster in `directory`, which must not exist, and says how to start it. `servers` says which.
    pub async fn prepare(&self, directory: &str, servers: &[&str]) -> anyhow::Result<Recipe> {
        let flags = [servers, &["--directory", directory]].concat();
        parse(&self.program, &self.ask("servers", &flags).await?)
    }
}

/// The recipe that `adapter` printed.
fn parse(adapter: &str, text: &str) -> anyhow::Result<Recipe> {
    let recipe: Recipe =
        serde_json::from_str(text).with_context(|| format!("{adapter}: printed no recipe"))?;
    if recipe.schema_version != SCHEMA_VERSION {
        return Err(usage(format!(
            "{adapter}: prints recipes of version {}, but this build reads version {SCHEMA_VERSION}: build it again",
            recipe.schema_version
        )));
    }
    Ok(recipe)
}

/// The recipe of a cluster of one, only to know what is installed here: nothing stays.
pub fn find_here(adapter: &Path, system: System) -> anyhow::Result<Recipe> {
    let folder = tempfile::tempdir().context("no temporary folder")?;
    let directory = folder.path().join("servers");
    let adapter = Adapter {
        system,
        program: adapter.display().to_string(),
        host: None,
    };
    let directory = directory.display().to_string();
    supervise(adapter.prepare(&directory, &["--replicas", "1"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_gets_as_many_clients_as_its_result_will_name() {
        let load = AdapterLoad {
            addresses: "",
            load: Load::closed(1024, 64),
            mix: None,
            payload_bytes: 128,
            warmup_s: 1,
            seconds: 1,
            deadline_ms: 1,
            seed: 1,
            part: None,
            out: "",
        };
        assert!(load.words(System::Etcd).join(" ").contains("--clients 64"));
    }

    #[test]
    fn a_recipe_of_another_version_is_refused_with_the_remedy() {
        let recipe = r#"{"schema_version": VERSION, "version": "3.4.23", "client": "c", "durable": true, "state_machine": "m",
            "settings": "s", "equality": [], "addresses": "", "servers": [], "a key of a later build": 1}"#;
        let of_version = |version: u32| recipe.replace("VERSION", &version.to_string());
        assert!(parse("external", &of_version(SCHEMA_VERSION)).is_ok());
        let error = parse("external", &of_version(SCHEMA_VERSION + 1)).unwrap_err();
        assert!(error.to_string().contains("build it again"), "{error}");
    }
}
