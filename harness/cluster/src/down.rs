//! `synod cluster down`: nothing of ours stays on any host, and nothing of anybody else's goes.

use std::sync::Arc;

use synod_process::failure::usage;
use synod_process::log::note;
use synod_process::output::say;
use synod_process::progress::counted;

use crate::fleet::{all_of, each};
use crate::folder::{Executable, Folder};
use crate::inventory::{HostEntry, Inventory};
use crate::owner::{Found, whoami};
use crate::replicas::folder_name;
use crate::state::{Started, State};
use crate::{all_hosts, link_filter as filter, network, packet_filter, with_reached};

/// What goes from one host.
struct Going {
    folder: Folder,
    /// There is something under the cluster's name.
    found: Option<Found>,
    /// What commands from here left that were killed.
    left_over: Vec<Found>,
}

/// Works without a state as well, so that whatever was left by whatever accident goes.
pub async fn down(inventory: &Inventory, state: &State, force: bool) -> anyhow::Result<()> {
    let started = match force {
        true => state.read().unwrap_or_default(),
        false => state.read()?,
    };
    let unreached = started
        .as_ref()
        .filter(|_| !force)
        .and_then(|started| unlisted(started, inventory).or_else(|| moved(started, inventory)));
    let cluster = started.map(|started| started.cluster);
    with_reached(
        inventory,
        &all_hosts(inventory),
        async |fleet, mut errors| {
            let name = folder_name(inventory);
            let mut folders = Vec::new();
            for (_, host) in fleet.connected() {
                folders.push(Folder::of(&host, &name)?);
            }
            let who = whoami(inventory);
            let looked = each(folders, |folder| {
                let who = who.clone();
                async move { look(folder, &who).await }
            });
            let (mut going, mut strange) = (Vec::new(), Vec::new());
            for looked in looked.await {
                match looked {
                    Ok(one) => {
                        strange.extend(stranger(&one, &who, cluster.as_deref()));
                        going.push(one);
                    }
                    Err(error) => errors.push(error),
                }
            }
            if !strange.is_empty() && !force {
                let strange = strange.join("; ");
                return Err(usage(format!(
                    "not started from here: {strange}; `down --force` ends its replicas and removes its data"
                )));
            }
            let executable = Arc::new(Executable::own()?);
            let removed = each(going, |going| {
                let executable = Arc::clone(&executable);
                let tables = (network::table(inventory), filter::table_prefix(inventory));
                async move { remove(&going, &executable, &tables).await }
            });
            errors.extend(removed.await.into_iter().filter_map(Result::err));
            if !errors.is_empty() {
                let remedy = "the rest is down; correct this and repeat `synod cluster down`";
                return Err(all_of(errors).context(remedy));
            }
            if let Some(error) = unreached {
                return Err(error);
            }
            state.remove()?;
            say!(
                "nothing of cluster `{}` is left on {}",
                inventory.name,
                counted(inventory.hosts.len() as u64, "host")
            )
        },
    )
    .await
}

/// Why the cluster must not be forgotten yet, if one of its replicas is on a host that the inventory no longer has.
fn unlisted(started: &Started, inventory: &Inventory) -> Option<anyhow::Error> {
    let mut replicas = started.replicas.iter();
    let (id, address) = replicas.find(|(id, _)| hosts_of(id, started, inventory).is_empty())?;
    Some(usage(format!(
        "the rest is down, but replica {id} is at {address}, which the inventory does not list: add its host and repeat \
         `synod cluster down`, or forget it with --force"
    )))
}

/// The same, if the inventory now names another `data` directory than the one in which a replica was started.
fn moved(started: &Started, inventory: &Inventory) -> Option<anyhow::Error> {
    started.data.iter().find_map(|(id, data)| {
        let hosts = hosts_of(id, started, inventory);
        let host = hosts.first()?;
        hosts.iter().all(|host| host.data != *data).then(|| {
            usage(format!(
                "the rest is down, but replica {id} is in {} on host {}: set `data` to that again and repeat \
                 `synod cluster down`, or forget it with --force",
                data.display(),
                host.name
            ))
        })
    })
}

/// Where the inventory leads for a replica. Its host may have got another name, or another address.
fn hosts_of<'a>(id: &str, started: &Started, inventory: &'a Inventory) -> Vec<&'a HostEntry> {
    let named = started
        .hosts
        .get(id)
        .and_then(|name| inventory.host(name).ok());
    let at_its_address = inventory.replicas.iter().filter(|place| {
        let address = started.replicas.get(id);
        address.is_some_and(|address| place.advertised.with_port(address.port()) == *address)
    });
    let indices = named
        .into_iter()
        .chain(at_its_address.map(|place| place.host));
    indices.map(|index| &inventory.hosts[index]).collect()
}

async fn look(folder: Folder, who: &str) -> anyhow::Result<Going> {
    let found = folder.find().await?;
    let mut left_over = folder.left_over().await?;
    left_over.retain(|left| match &left.owner {
        Some(owner) if owner.who == who && owner.is_at_work() => {
            let (host, path) = (folder.host.name(), &left.path);
            note!("host {host}: {path} belongs to a command that is still running, and stays");
            false
        }
        Some(owner) if owner.who == who => true,
        Some(_) => {
            note!(
                "host {}: {}, and stays",
                folder.host.name(),
                left.describe()
            );
            false
        }
        None => false,
    });
    Ok(Going {
        folder,
        found,
        left_over,
    })
}

/// What would go and was not made from here.
fn stranger(going: &Going, who: &str, cluster: Option<&str>) -> Option<String> {
    let found = going.found.as_ref()?;
    let host = going.folder.host.name();
    (!found.is_ours(who, cluster)).then(|| format!("host {host}: {}", found.describe()))
}

async fn remove(
    going: &Going,
    executable: &Executable,
    (table, runs): &(String, String),
) -> anyhow::Result<()> {
    let folder = &going.folder;
    let host = &folder.host;
    if going.found.is_some() {
        folder.remove(executable).await?;
    }
    for left in &going.left_over {
        let what = left
            .run()
            .map_or("a command".into(), |run| format!("run {run}"));
        folder.beside(&left.path).remove(executable).await?;
        note!(
            "host {}: removed {}, which {what} left when it was killed",
            host.name(),
            left.path
        );
    }
    let of_runs = folder.sibling("synod-run-");
    let looked = packet_filter::heal_host(host, table).await?
        && packet_filter::remove_stale_tables(host, runs, &of_runs).await?;
    if !looked {
        note!(
            "host {}: this user cannot look at the packet filter; links that another user cut there may still be cut",
            host.name()
        );
    }
    Ok(())
}
