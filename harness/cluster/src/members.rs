//! `synod cluster add`, `remove` and `replace`: the cluster works while its machines change.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use serde_json::json;
use synod_process::failure::{describe, usage};
use synod_process::log::note;
use synod_process::output::say;
use synod_storage::format::IDENTITY_FILE;
use tokio::time::Instant;

use crate::arguments::ChangeArguments;
use crate::fleet::{Fleet, all_of, each};
use crate::folder::{Executable, Folder};
use crate::host::reason;
use crate::install::{Installation, put_client_file};
use crate::inventory::{Inventory, ReplicaPlace};
use crate::packet_filter::heal_host;
use crate::replicas::{Placed, folder_name, folders, only_ours, placed};
use crate::state::{Started, State};
use crate::{network, not_up, with_reached};

/// `synod admin` is asked again after this time, so that no command takes long on its host.
const PATIENCE: Duration = Duration::from_secs(20);
/// The exit code of `synod admin` if something did not happen in time.
const UNANSWERED: i32 = 4;
/// A removed replica ends when the others have moved on, which they do at once.
const END_MAX: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(100);

/// A change of one running cluster.
pub struct Change<'a> {
    pub inventory: &'a Inventory,
    pub state: &'a State,
    pub arguments: ChangeArguments,
    pub json: bool,
}

impl Change<'_> {
    pub async fn add(&self, host: &str) -> anyhow::Result<()> {
        self.join(host, None).await.map(drop)
    }

    /// Gives `host` a replica with a vote, which may take the place of the host `old`. A command that is repeated halfway goes on with the
    /// same replica. Returns whether that has its vote, which only a dry run may deny.
    async fn join(&self, host: &str, old: Option<&str>) -> anyhow::Result<bool> {
        let mut started = self.started()?;
        let index = self.inventory.host(host)?;
        let (place, is_new) = self.place_on(index, old, &mut started)?;
        let id = place.id.0;
        if self.arguments.dry_run {
            let has_vote = !is_new && !started.joining.contains(&id);
            let what = match has_vote {
                true => format!("has replica {id} already"),
                false => format!("would become replica {id} ({})", place.address),
            };
            return self.tell(host, id, &what).map(|()| has_vote);
        }
        let mut known = self.inventory.hosts_with_replicas();
        if !known.contains(&index) {
            known.push(index);
        }
        let mut inventory = self.inventory.clone();
        if is_new {
            inventory.replicas.push(place);
        }
        // One of the others may be dead, and about to be replaced.
        with_reached(&inventory, &known, async |fleet, mut errors| {
            let replicas = placed(fleet, &inventory, &folder_name(&inventory))?;
            let has_folder = |it: &Placed| self.has_folder(it);
            let (old, new): (Vec<_>, Vec<_>) = replicas.into_iter().partition(has_folder);
            let replicas = [only_ours(old, &started.cluster, &mut errors).await, new].concat();
            let Some(replica) = replicas.iter().find(|replica| replica.id.0 == id) else {
                return Err(all_of(errors));
            };
            for error in &errors {
                note!("going on without a host: {}", describe(error));
            }
            let executable = Arc::new(Executable::own()?);
            if is_new {
                self.install(fleet, replica, &started, &executable).await?;
                started.joining.insert(id);
                self.start_new(fleet, replica, &started, &executable)
                    .await?;
            }
            tell_hosts(&replicas, &started).await;
            prepare_to_ask(replica, &started, &executable).await?;
            let path = executable.path_in(&replica.folder);
            if !is_new && started.joining.contains(&id) && replica.state(&path).await?.pid.is_none()
            {
                self.start(replica, &path).await?;
            }
            self.ask(replica, &executable, "add", id).await
        })
        .await?;
        // A replica that the host had before takes nobody's place.
        if started.joining.remove(&id) {
            (started.successors).extend(old.map(|old| (old.to_owned(), id)));
            self.state.write(&started)?;
        }
        self.tell(host, id, &format!("has replica {id}, with a vote"))?;
        Ok(true)
    }

    fn started(&self) -> anyhow::Result<Started> {
        self.state.read()?.ok_or_else(|| not_up(self.inventory))
    }

    /// Where the new replica goes, and whether it is new: an earlier command may have begun with it.
    fn place_on(
        &self,
        host: usize,
        old: Option<&str>,
        started: &mut Started,
    ) -> anyhow::Result<(ReplicaPlace, bool)> {
        let on_host = |place: &&ReplicaPlace| place.host == host;
        let here = || self.inventory.replicas.iter().filter(on_host);
        let successor = old.and_then(|old| started.successors.get(old));
        let is_begun = |id: &u8| successor == Some(id) || started.joining.contains(id);
        if let Some(place) = here().find(|place| is_begun(&place.id.0)) {
            return Ok((place.clone(), false));
        }
        if let Some(place) = self.inventory.free.iter().find(on_host) {
            let id = started.next_id()?;
            let host = &self.inventory.hosts[host];
            started.add(id, &host.name, place.advertised.clone());
            started.data.insert(id.0.to_string(), host.data.clone());
            return Ok((
                ReplicaPlace {
                    id,
                    ..place.clone()
                },
                true,
            ));
        }
        match here().next_back() {
            Some(place) => Ok((place.clone(), false)),
            None => Err(usage(format!(
                "host {} is to have no replica: give it roles = [\"replica\"]",
                self.inventory.hosts[host].name
            ))),
        }
    }

    async fn install(
        &self,
        fleet: &Fleet,
        replica: &Placed,
        started: &Started,
        executable: &Arc<Executable>,
    ) -> anyhow::Result<()> {
        let folder = replica.folder.clone();
        let here = vec![replica.clone()];
        let installation = Installation::new(folder.clone(), here, self.state, started, executable);
        if self.has_folder(replica) {
            return installation.add().await;
        }
        // The usual remedy for a folder that is in the way would end the whole cluster.
        if let Some(found) = folder.find().await? {
            let remedy = match found.is_ours(&folder.host.who, Some(&started.cluster)) {
                true => "if that is left from a replica that was removed, delete it and try again",
                false => "choose another `data` for this host",
            };
            let (host, found) = (folder.host.name(), found.describe());
            return Err(usage(format!("host {host}: {found}; {remedy}")));
        }
        fleet.begin(&folder);
        installation.make().await
    }

    /// Whether its host had a replica before this command, and so a folder.
    fn has_folder(&self, replica: &Placed) -> bool {
        let hosts = self.inventory.hosts_with_replicas();
        hosts.contains(&replica.host_index)
    }

    /// A replica is recorded before it is started, so that no interruption leaves a process of which no command knows.
    async fn start_new(
        &self,
        fleet: &Fleet,
        replica: &Placed,
        started: &Started,
        executable: &Executable,
    ) -> anyhow::Result<()> {
        let before = self.started()?;
        self.state.write(started)?;
        fleet.keep();
        let path = executable.path_in(&replica.folder);
        let outcome = self.start(replica, &path).await;
        if outcome.is_err() && !self.has_folder(replica) {
            self.state.write(&before)?;
            fleet.begin(&replica.folder);
        } else if outcome.is_err() && matches!(has_data(replica).await, Ok(false)) {
            // The folder stays for the other replicas of the host, and this one has left nothing that would be in the way.
            self.state.write(&before)?;
        }
        outcome
    }

    /// Starts a replica that has no vote yet. An earlier command may have done so before.
    async fn start(&self, replica: &Placed, executable: &str) -> anyhow::Result<()> {
        note!(
            "replica {} starts on host {}, and fetches what the others have",
            replica.id.0,
            replica.host().name()
        );
        // Its id may be that of a founder, for which --init would mean a new cluster.
        let flags: &[&str] = match has_data(replica).await? {
            true => &[],
            false => &["--readmit"],
        };
        replica.start(executable, &self.inventory.name, flags).await
    }

    pub async fn remove(&self, host: &str) -> anyhow::Result<()> {
        let mut started = self.started()?;
        let index = self.inventory.host(host)?;
        let (leaving, staying): (Vec<_>, Vec<_>) = self
            .inventory
            .replicas
            .iter()
            .map(|place| (place.id.0, place.host))
            .partition(|(_, on)| *on == index);
        if leaving.is_empty() {
            return Err(self.no_replica_on(host));
        }
        if staying.is_empty() {
            let remedy = "`synod cluster down` ends the cluster";
            return Err(usage(format!(
                "host {host} has every replica that there is: {remedy}"
            )));
        }
        let wanted = self.inventory.hosts_with_replicas();
        with_reached(self.inventory, &wanted, async |fleet, mut errors| {
            let replicas = placed(fleet, self.inventory, &folder_name(self.inventory))?;
            let (gone, stay): (Vec<_>, Vec<_>) = replicas
                .into_iter()
                .partition(|replica| replica.host_index == index);
            let stay = only_ours(stay, &started.cluster, &mut errors).await;
            let executable = Arc::new(Executable::own()?);
            let asked = first_to_ask(&stay, &started, &executable, errors).await?;
            for (id, _) in &leaving {
                self.ask(asked, &executable, "remove", *id).await?;
                if self.arguments.dry_run {
                    self.tell(host, *id, &format!("would lose replica {id}"))?;
                    continue;
                }
                self.tell_of_other_data(index, *id, &started);
                started.remove(*id);
                if leaving.last().is_some_and(|(last, _)| last == id) {
                    started.successors.remove(host);
                }
                self.state.write(&started)?;
                self.tell(host, *id, &format!("has replica {id} no longer"))?;
            }
            if self.arguments.dry_run {
                return Ok(());
            }
            tell_hosts(&stay, &started).await;
            match gone.first() {
                Some(first) => {
                    let table = network::table(self.inventory);
                    let cleaned = clean_up(&gone, &first.folder, &table, &started, &executable).await;
                    let path = first.folder.path();
                    cleaned.with_context(|| format!("host {host} has left the cluster, but its folder {path} is still to be deleted"))
                }
                None => {
                    let name = folder_name(self.inventory);
                    note!("host {host} cannot be reached; when it is back, delete the folder {name} in its data directory");
                    Ok(())
                }
            }
        })
        .await
    }

    pub async fn replace(&self, old: &str, new: &str) -> anyhow::Result<()> {
        let leaving = self.inventory.host(old)?;
        let has_replica = |place: &ReplicaPlace| place.host == leaving;
        if !self.inventory.replicas.iter().any(has_replica) {
            return Err(self.no_replica_on(old));
        }
        if old == new {
            return Err(usage("a host cannot take its own place: name another one"));
        }
        if !self.join(new, Some(old)).await? {
            note!("the removal of host {old} can only be judged once host {new} has a vote");
            return Ok(());
        }
        let mut inventory = self.inventory.clone();
        inventory.replicas.append(&mut inventory.free);
        let started = self.started()?;
        inventory.follow(&started.replicas, &started.hosts)?;
        let rest = Change {
            inventory: &inventory,
            ..*self
        };
        rest.remove(old).await
    }

    /// Nothing else will know of that folder once the replica is removed.
    fn tell_of_other_data(&self, host: usize, id: u8, started: &Started) {
        let host = &self.inventory.hosts[host];
        if let Some(data) = started.data.get(&id.to_string())
            && *data != host.data
        {
            let folder = data.join(folder_name(self.inventory));
            note!(
                "host {} has another `data` now, so its former folder stays: delete {} there",
                host.name,
                folder.display()
            );
        }
    }

    /// Its folder is not removed for it, since another host of the inventory may be the same machine.
    fn no_replica_on(&self, host: &str) -> anyhow::Error {
        let name = folder_name(self.inventory);
        usage(format!(
            "host {host} has no replica of this cluster; if its removal was interrupted, delete the folder {name} in its data directory"
        ))
    }

    /// Has `synod admin` change the members, on a host of the cluster.
    async fn ask(
        &self,
        on: &Placed,
        executable: &Executable,
        what: &str,
        id: u8,
    ) -> anyhow::Result<()> {
        let until = Instant::now() + Duration::from_secs(self.arguments.wait);
        let (path, config) = (
            executable.path_in(&on.folder),
            on.folder.file("client.toml"),
        );
        let (id, mut told) = (id.to_string(), String::new());
        loop {
            let left = until
                .saturating_duration_since(Instant::now())
                .min(PATIENCE);
            let wait = left.as_secs().max(1).to_string();
            let mut words = vec![
                &*path, "admin", "--config", &config, what, &id, "--wait", &wait,
            ];
            if self.arguments.dry_run {
                words.push("--dry-run");
            }
            let output = on.host().output_without_notice(&words).await?;
            if output.status.success() {
                return Ok(());
            }
            let why = reason(&output);
            let may_change = output.status.code() == Some(UNANSWERED) && Instant::now() < until;
            anyhow::ensure!(may_change && !self.arguments.dry_run, "replica {id}: {why}");
            if why != told {
                note!("waiting: {}", why.trim_start_matches("waiting: "));
                told = why;
            }
        }
    }

    fn tell(&self, host: &str, id: u8, what: &str) -> anyhow::Result<()> {
        if self.json {
            let dry_run = self.arguments.dry_run;
            return say!(
                "{}",
                json!({"host": host, "replica": id, "what": what, "dry_run": dry_run})
            );
        }
        say!("host {host} {what}")
    }
}

/// Whether a start has made its data directory.
async fn has_data(replica: &Placed) -> anyhow::Result<bool> {
    let identity = replica
        .folder
        .file(&format!("{}/{IDENTITY_FILE}", replica.name()));
    let script = "if [ -e \"$0\" ]; then echo yes; fi";
    Ok(replica.host().script(script, &[&identity]).await?.trim() == "yes")
}

/// The first replica whose host can run `synod admin`. `errors` says why further hosts are not among `replicas`.
async fn first_to_ask<'a>(
    replicas: &'a [Placed],
    started: &Started,
    executable: &Executable,
    mut errors: Vec<anyhow::Error>,
) -> anyhow::Result<&'a Placed> {
    for replica in replicas {
        match prepare_to_ask(replica, started, executable).await {
            Ok(()) => return Ok(replica),
            Err(error) => errors.push(error),
        }
    }
    Err(all_of(errors))
}

async fn prepare_to_ask(
    replica: &Placed,
    started: &Started,
    executable: &Executable,
) -> anyhow::Result<()> {
    replica.folder.install(executable).await?;
    // It may have been away when a replica was added.
    put_client_file(&replica.folder, started).await
}

/// Tells every host where the replicas are now. One whose disk is full or broken must not prevent its own replacement.
async fn tell_hosts(replicas: &[Placed], started: &Started) {
    let told = each(folders(replicas), |folder| {
        let started = started.clone();
        async move { put_client_file(&folder, &started).await }
    });
    for error in told.await.into_iter().filter_map(Result::err) {
        note!("going on without a host: {}", describe(&error));
    }
}

/// Waits until the removed replicas have ended, and removes what the cluster has on their host.
async fn clean_up(
    gone: &[Placed],
    folder: &Folder,
    table: &str,
    started: &Started,
    executable: &Executable,
) -> anyhow::Result<()> {
    let Some(found) = folder.find().await? else {
        return Ok(());
    };
    // The host may have been cleared since, and somebody else may use the name.
    if !found.is_ours(&folder.host.who, Some(&started.cluster)) {
        note!(
            "host {}: {}, so it stays",
            folder.host.name(),
            found.describe()
        );
        return Ok(());
    }
    // A full disk may not take this build. The removal of the folder then ends the replicas.
    if let Ok(path) = folder.install(executable).await {
        let until = Instant::now() + END_MAX;
        for replica in gone {
            while replica.state(&path).await?.pid.is_some() && Instant::now() < until {
                tokio::time::sleep(POLL).await;
            }
        }
    }
    // Once it has left the inventory, nothing else would end a partition there.
    heal_host(&folder.host, table).await?;
    folder.remove(executable).await
}
