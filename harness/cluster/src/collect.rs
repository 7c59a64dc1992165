//! `synod cluster logs` and `collect`.

use std::path::Path;
use std::pin::pin;
use std::process::Stdio;

use anyhow::Context;
use synod_process::failure::usage;
use synod_process::output::say;
use synod_process::random::random_u64;

use crate::fleet::{all, all_of, each};
use crate::folder::{Executable, Folder};
use crate::host::{COMMAND_MAX, complaint, reason, within};
use crate::inventory::Inventory;
use crate::replicas::{folder_name, remaining};
use crate::server::Server;
use crate::state::State;
use crate::{not_up, replica_hosts, with, with_reached};

pub async fn logs(
    inventory: &Inventory,
    state: &State,
    host: Option<&str>,
    lines: u32,
) -> anyhow::Result<()> {
    let started = state.read()?.ok_or_else(|| not_up(inventory))?;
    let wanted = match host {
        Some(name) => vec![inventory.host(name)?],
        None => replica_hosts(inventory),
    };
    with(inventory, &wanted, async |fleet| {
        let lines = lines.to_string();
        for replica in remaining(fleet, inventory, &started.cluster).await? {
            let log = replica.folder.file(&format!("{}.log", replica.name()));
            let text = replica
                .host()
                .run(&["tail", "-n", &lines, "--", &log])
                .await?;
            for line in text.lines() {
                say!("{} {}: {line}", replica.host().name(), replica.name())?;
            }
        }
        Ok(())
    })
    .await
}

/// A host that is gone does not keep the others' files from us.
pub async fn run(
    inventory: &Inventory,
    state: &State,
    out: &Path,
    wal: bool,
) -> anyhow::Result<()> {
    let started = state.read()?.ok_or_else(|| not_up(inventory))?;
    std::fs::create_dir(out).map_err(|error| {
        let out = out.display();
        usage(format!(
            "--out {out}: cannot be made: {error}; name a folder that does not exist yet"
        ))
    })?;
    with_reached(
        inventory,
        &replica_hosts(inventory),
        async |fleet, mut errors| {
            let mut folders = Vec::new();
            for (_, host) in fleet.connected() {
                let to = out.join(host.name());
                std::fs::create_dir(&to)
                    .with_context(|| format!("{}: cannot be made", to.display()))?;
                folders.push((Folder::of(&host, &folder_name(inventory))?, to));
            }
            let fetched = each(folders, |(folder, to)| {
                let cluster = started.cluster.clone();
                async move {
                    folder.expect_ours(&cluster).await?;
                    let fetched = fetch(&folder, &to, wal).await;
                    fetched.and(describe_host(&folder, &to).await)
                }
            });
            if let Err(error) = all(fetched.await) {
                errors.push(error);
            }
            say!("collected: {}", out.display())?;
            match errors.is_empty() {
                true => Ok(()),
                false => Err(all_of(errors).context("not everything was collected")),
            }
        },
    )
    .await
}

/// Packs the files there and unpacks them here. Keys and the executable stay where they are.
async fn fetch(folder: &Folder, to: &Path, wal: bool) -> anyhow::Result<()> {
    const SCRIPT: &str = "cd \"$0\" && find replica-* -maxdepth \"$1\" -type f \
         ! -name '*.key' ! -name '*.pem' ! -name '*.pid' | tar -cSf - -T - || [ $? = 1 ]";
    // 1 says that a file changed while it was read, as the log of a running replica does.
    let depth = if wal { "1" } else { "0" };
    let unpacked = unpack(folder, SCRIPT, &[folder.path(), depth], to).await;
    unpacked.map_err(|error| match wal && format!("{error:#}").contains("No such file") {
        true => anyhow::anyhow!(
            "{error:#} (a replica under load renames and removes its files: stop the load first)"
        ),
        false => error,
    })
}

/// Runs a script that prints an archive, and unpacks that into `to`.
pub async fn unpack(
    folder: &Folder,
    script: &str,
    words: &[&str],
    to: &Path,
) -> anyhow::Result<()> {
    let name = folder.host.name();
    let mut all = vec!["sh", "-c", script];
    all.extend_from_slice(words);
    // Whoever we are: what comes from a host is ours here, and nothing in it runs as somebody else.
    let mut unpacking = tokio::process::Command::new("tar");
    unpacking
        .args(["-x", "--no-same-owner", "--no-same-permissions", "-f", "-"])
        .arg("-C")
        .arg(to)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    let mut unpacking = unpacking.spawn().context("`tar` cannot be started")?;
    let archive = unpacking.stdin.take().context("no stdin")?;
    let mut unpacked = pin!(unpacking.wait_with_output());
    let mut carrying = pin!(folder.host.carry(&all, archive));
    let (packed, unpacked) = tokio::select! {
        // What is left for `tar` fits into a pipe.
        packed = &mut carrying => (packed?, within(COMMAND_MAX, unpacked).await),
        unpacked = &mut unpacked => (carrying.await?, unpacked),
    };
    let unpacked = unpacked.with_context(|| to.display().to_string())?;
    anyhow::ensure!(
        packed.status.success(),
        "host {name}: its files cannot be packed: {}",
        reason(&packed)
    );
    let here = reason(&unpacked);
    // A script may exit with 0 although `tar` has refused to work there.
    let there = match complaint(&packed.stderr) {
        said if said.is_empty() => said,
        said => format!("; host {name} said: {said}"),
    };
    anyhow::ensure!(unpacked.status.success(), "{}: {here}{there}", to.display());
    Ok(())
}

async fn describe_host(folder: &Folder, to: &Path) -> anyhow::Result<()> {
    let executable = folder.install(&Executable::own()?).await?;
    let mut server = Server::start(folder, &executable, random_u64()?).await?;
    let facts = server.facts().await?;
    let path = to.join("facts.json");
    std::fs::write(&path, serde_json::to_string_pretty(&facts)?)
        .with_context(|| format!("{}: cannot be written", path.display()))
}
