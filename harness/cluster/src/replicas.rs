//! The replicas on their hosts: installed, started, asked, ended.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::ReplicaId;
use synod_process::failure::describe;
use synod_process::log::note;
use synod_process::usage::Usage;
use tokio::time::Instant;

use crate::agent::protocol::{ReplicaState, Stopped};
use crate::fleet::{Fleet, all, all_of, each};
use crate::folder::{Executable, Folder};
use crate::host::{Host, complaint};
use crate::inventory::Inventory;

const LEADER_MAX: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(50);

/// A replica and where it runs.
#[derive(Clone)]
pub struct Placed {
    pub id: ReplicaId,
    pub address: SocketAddr,
    pub host_index: usize,
    pub folder: Folder,
}

/// The folder of a cluster that `up` started.
pub fn folder_name(inventory: &Inventory) -> String {
    format!("synod-{}", inventory.name)
}

/// The replicas of the connected hosts.
pub fn placed(fleet: &Fleet, inventory: &Inventory, folder: &str) -> anyhow::Result<Vec<Placed>> {
    let mut placed = Vec::new();
    for (host_index, host) in fleet.connected() {
        for place in inventory
            .replicas
            .iter()
            .filter(|place| place.host == host_index)
        {
            placed.push(Placed {
                id: place.id,
                address: place.address,
                host_index,
                folder: Folder::of(&host, folder)?,
            });
        }
    }
    Ok(placed)
}

/// Those of `placed` whose folders are still of this cluster. `errors` gets the reason for each other host, where nothing may be run.
pub(crate) async fn only_ours(
    mut placed: Vec<Placed>,
    cluster: &str,
    errors: &mut Vec<anyhow::Error>,
) -> Vec<Placed> {
    let looked = each(folders(&placed), |folder| {
        let cluster = cluster.to_owned();
        async move { (folder.expect_ours(&cluster).await, folder) }
    });
    for (verdict, folder) in looked.await {
        if let Err(error) = verdict {
            placed.retain(|replica| !Arc::ptr_eq(replica.host(), &folder.host));
            errors.push(error);
        }
    }
    placed
}

/// The replicas of the connected hosts that this cluster still has. The others are noted, and are an error if none is left.
pub(crate) async fn remaining(
    fleet: &Fleet,
    inventory: &Inventory,
    cluster: &str,
) -> anyhow::Result<Vec<Placed>> {
    let (placed, mut errors) = (
        placed(fleet, inventory, &folder_name(inventory))?,
        Vec::new(),
    );
    let placed = only_ours(placed, cluster, &mut errors).await;
    if placed.is_empty() && !errors.is_empty() {
        return Err(all_of(errors));
    }
    for error in &errors {
        note!("going on without a host: {}", describe(error));
    }
    Ok(placed)
}

/// Copies PEM files to a host's folder: the authority's, and those of `names`.
pub async fn copy_certificates(
    folder: &Folder,
    from: &Path,
    names: &[String],
) -> anyhow::Result<()> {
    let mut files = vec!["ca.pem".to_owned()];
    for name in names {
        files.extend([format!("{name}.pem"), format!("{name}.key")]);
    }
    for file in files {
        folder
            .host
            .put(&from.join(&file), &folder.file(&file), "600")
            .await?;
    }
    Ok(())
}

impl Placed {
    pub fn name(&self) -> String {
        format!("replica-{}", self.id.0)
    }

    /// What it binds on its host.
    pub fn listen(&self) -> SocketAddr {
        SocketAddr::new(self.host().entry.listen, self.address.port())
    }

    pub fn host(&self) -> &Arc<Host> {
        &self.folder.host
    }

    pub fn pid_file(&self) -> String {
        self.file("pid")
    }

    fn file(&self, suffix: &str) -> String {
        self.folder.file(&format!("{}.{suffix}", self.name()))
    }

    /// Why it has no status in this state.
    pub fn problem(&self, state: &ReplicaState) -> Option<String> {
        let name = format!("replica {} on host {}", self.id.0, self.host().name());
        match state.pid {
            None => Some(format!("{name} is not running")),
            Some(_) => Some(format!(
                "{name} does not answer: {}",
                state.problem.as_ref()?
            )),
        }
    }

    /// Starts it and waits until it is ready.
    pub async fn start(
        &self,
        executable: &str,
        cluster: &str,
        flags: &[&str],
    ) -> anyhow::Result<()> {
        let name = self.name();
        let [pid, out, log, config] = ["pid", "out", "log", "toml"].map(|suffix| self.file(suffix));
        let unit = format!("synod-{cluster}-{name}");
        let mut words = vec![
            executable,
            "probe",
            "start",
            "--unit",
            &unit,
            "--pid-file",
            &pid,
        ];
        words.extend(["--out", &out, "--log", &log]);
        let cpus = self.host().entry.cpus.as_ref().map(ToString::to_string);
        if let Some(cpus) = &cpus {
            words.extend(["--cpus", cpus]);
        }
        words.extend(["--", executable, "replica", "--config", &config]);
        words.extend(flags);
        let started = self.host().run(&words).await;
        started
            .map(|_| ())
            .with_context(|| format!("replica {} did not start", self.id.0))
    }

    pub async fn state(&self, executable: &str) -> anyhow::Result<ReplicaState> {
        let (config, pid, id) = (
            self.folder.file("client.toml"),
            self.pid_file(),
            self.id.0.to_string(),
        );
        let words = [
            executable,
            "probe",
            "status",
            "--config",
            &config,
            "--replica",
            &id,
            "--pid-file",
            &pid,
        ];
        self.ask(&words).await
    }

    /// `signal` as `synod probe signal` names it.
    pub async fn end(&self, executable: &str, signal: &str) -> anyhow::Result<Stopped> {
        let pid = self.pid_file();
        self.ask(&[
            executable,
            "probe",
            "signal",
            "--pid-file",
            &pid,
            "--signal",
            signal,
        ])
        .await
    }

    /// It stands still, or goes on; fails unless it runs.
    pub async fn halt(&self, executable: &str, halt: bool) -> anyhow::Result<()> {
        let signal = match halt {
            true => "stop",
            false => "cont",
        };
        let done = self.end(executable, signal).await?;
        anyhow::ensure!(
            done == Stopped::GoesOn,
            "{} on host {} is not running",
            self.name(),
            self.host().name()
        );
        Ok(())
    }

    /// What the kernel counts for it.
    pub async fn usage(&self, executable: &str) -> anyhow::Result<Usage> {
        let pid = self.pid_file();
        self.ask(&[executable, "probe", "usage", "--pid-file", &pid])
            .await
    }

    async fn ask<T: serde::de::DeserializeOwned>(&self, words: &[&str]) -> anyhow::Result<T> {
        let answer = self.host().run(words).await?;
        serde_json::from_str(&answer).with_context(|| {
            format!(
                "host {}: `{}` is not the answer of this program",
                self.host().name(),
                complaint(answer.as_bytes())
            )
        })
    }
}

/// The folder of each host.
pub fn folders(placed: &[Placed]) -> Vec<Folder> {
    let of_hosts = placed.chunk_by(|one, next| one.host_index == next.host_index);
    of_hosts.map(|here| here[0].folder.clone()).collect()
}

/// Brings this build to the hosts that were set up by another one. Where that fails, their replicas can't be asked.
pub async fn install_everywhere(placed: &[Placed], executable: &Arc<Executable>) {
    each(folders(placed), |folder| {
        let executable = Arc::clone(executable);
        async move {
            if let Err(error) = folder.install(&executable).await {
                note!("{}", describe(&error));
            }
        }
    })
    .await;
}

/// How each replica is; an error is one of the way to it.
pub async fn states(
    placed: &[Placed],
    executable: &Executable,
) -> Vec<(Placed, anyhow::Result<ReplicaState>)> {
    let paths = placed
        .iter()
        .map(|replica| (replica.clone(), executable.path_in(&replica.folder)));
    each(paths.collect(), |(replica, executable)| async move {
        let state = replica.state(&executable).await;
        (replica, state)
    })
    .await
}

/// The leader of the highest ballot, if a replica says that it leads.
pub fn leader(states: &[(Placed, anyhow::Result<ReplicaState>)]) -> Option<&Placed> {
    let leading = states.iter().filter_map(|(replica, state)| {
        let status = state.as_ref().ok()?.status.as_ref()?;
        status.leading.then_some((replica, status.ballot))
    });
    leading
        .max_by_key(|(_, ballot)| *ballot)
        .map(|(replica, _)| replica)
}

pub async fn wait_for_leader(placed: &[Placed], executable: &Executable) -> anyhow::Result<Placed> {
    let deadline = Instant::now() + LEADER_MAX;
    loop {
        let states = states(placed, executable).await;
        if let Some(leader) = leader(&states) {
            return Ok(leader.clone());
        }
        let (replicas, states): (Vec<_>, Vec<_>) = states.into_iter().unzip();
        let states = all(states)?;
        if Instant::now() >= deadline || states.iter().all(|state| state.pid.is_none()) {
            anyhow::bail!(
                "no replica leads: {}",
                why_none_leads(&replicas, &states).await
            );
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn why_none_leads(replicas: &[Placed], states: &[ReplicaState]) -> String {
    let mut problems = Vec::new();
    for (replica, state) in replicas.iter().zip(states) {
        let Some(mut problem) = replica.problem(state) else {
            continue;
        };
        // The log goes with a cluster that does not come up.
        let log = replica.file("log");
        let line = replica.host().run(&["tail", "-n", "1", &log]).await;
        let line = complaint(line.unwrap_or_default().as_bytes());
        if !line.is_empty() {
            problem += &format!(" (its log ends with: {line})");
        }
        problems.push(problem);
    }
    let running = replicas.len() - problems.len();
    if 2 * running > replicas.len() {
        problems.push(format!(
            "{running} have answered for {} s: can their hosts reach each other? `synod cluster check` measures it",
            LEADER_MAX.as_secs()
        ));
    }
    problems.join("; ")
}
