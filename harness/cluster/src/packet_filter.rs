//! Tables of nftables on a host: made, read and removed over its connection.

use std::sync::Arc;

use anyhow::Context;

use crate::host::Host;

/// `nft` is often not in a plain user's search path.
const FIND_NFT: &str = "PATH=$PATH:/usr/sbin:/sbin; ";
/// Leaves the command to use in `$nft`.
const NEED_NFT: &str = "\
    if ! command -v nft > /dev/null; then echo 'nftables is not installed there: install the package nftables' >&2; exit 1; fi; \
    if [ \"$(id -u)\" = 0 ]; then nft=nft; elif sudo -n nft --version > /dev/null 2>&1; then nft='sudo -n nft'; \
    else echo 'cutting packets needs root there: let the ssh user be root, or run nft by sudo without a password' >&2; exit 1; fi; ";

/// Has nftables do what `rules` say, all of it or nothing.
pub async fn apply(host: &Host, rules: &str) -> anyhow::Result<()> {
    let script = format!("{FIND_NFT}{NEED_NFT}printf '%s\\n' \"$0\" \"$@\" | $nft -f -");
    // tcsh allows no end of line within a word.
    let lines: Vec<&str> = rules.lines().collect();
    host.script(&script, &lines).await.map(|_| ())
}

/// A table of our own on a host.
#[derive(Clone)]
pub struct Table {
    pub host: Arc<Host>,
    pub name: String,
}

impl Table {
    /// Makes it by `rules`. Goes on if it is dropped in the middle, and [`Table::remove`] waits for it: a table that
    /// is made after its removal would stay.
    pub async fn make(&self, rules: String) -> anyhow::Result<()> {
        let turn = Arc::clone(&self.host.making).lock_owned().await;
        let host = Arc::clone(&self.host);
        let made = tokio::spawn(async move {
            let made = apply(&host, &rules).await;
            drop(turn);
            made
        });
        made.await.context("making a table does not panic")?
    }

    /// What a counter of it counted.
    pub async fn packets(&self, counter: &str) -> anyhow::Result<u64> {
        let script = format!("{FIND_NFT}{NEED_NFT}$nft list counter inet \"$0\" \"$1\"");
        let said = self.host.script(&script, &[&self.name, counter]).await?;
        let mut words = said
            .split_whitespace()
            .skip_while(|word| *word != "packets");
        let count = words.nth(1).and_then(|count| count.parse().ok());
        count.with_context(|| format!("host {}: nft tells no count", self.host.name()))
    }

    pub async fn remove(&self) -> anyhow::Result<()> {
        let _turn = self.host.making.lock().await;
        let looked = heal_host(&self.host, &self.name).await?;
        let (host, name) = (self.host.name(), &self.name);
        anyhow::ensure!(looked, "host {host}: table {name} can't be looked for");
        Ok(())
    }
}

/// Leaves the command to use in `$nft`, or ends the script. A host without nftables has no table; one where we may not use it is not looked at.
const TRY_NFT: &str = "\
    command -v nft > /dev/null || { echo looked; exit 0; }; \
    if [ \"$(id -u)\" = 0 ]; then nft=nft; else nft='sudo -n nft'; fi; \
    $nft list tables inet > /dev/null 2>&1 || { echo refused; exit 0; }; ";

/// Removes the table. `false`: we may not look whether it is there.
pub async fn heal_host(host: &Host, table: &str) -> anyhow::Result<bool> {
    let script = format!(
        "{FIND_NFT}{TRY_NFT}\
         if $nft list table inet \"$0\" > /dev/null 2>&1; then $nft delete table inet \"$0\" || exit 1; fi; echo looked"
    );
    let said = host
        .script(&script, &[table])
        .await
        .context("a partition is not healed")?;
    Ok(said.trim() == "looked")
}

/// The tables of runs that were killed: those whose names begin with `prefix` and whose folder `FOLDERS` and the rest of
/// the name is not there. `false` as of [`heal_host`].
pub async fn remove_stale_tables(host: &Host, prefix: &str, folders: &str) -> anyhow::Result<bool> {
    let script = format!(
        "{FIND_NFT}{TRY_NFT}\
         $nft list tables inet | while read -r table family name; do \
           case \"$name\" in \"$0\"*) ;; *) continue;; esac; \
           if [ ! -e \"$1${{name#\"$0\"}}\" ]; then $nft delete table inet \"$name\" || exit 1; fi; \
         done || exit 1; echo looked"
    );
    let said = host
        .script(&script, &[prefix, folders])
        .await
        .context("a table of a killed run is not removed")?;
    Ok(said.trim() == "looked")
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::process::Command;

    use super::*;

    /// What the script says where this is `nft`, and nothing else.
    fn said(nft: Option<&str>) -> String {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, script: &str| {
            let path = directory.path().join(name);
            std::fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        };
        if let Some(script) = nft {
            write("nft", script);
        }
        write("id", "echo 1000");
        write("sudo", "shift; exec \"$@\"");
        let output = Command::new("/bin/sh")
            .args(["-c", &format!("{TRY_NFT}echo looked")])
            .env("PATH", directory.path())
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    #[test]
    fn who_may_not_look_says_so_and_who_has_no_filter_has_no_table() {
        assert_eq!(said(None), "looked");
        assert_eq!(said(Some("exit 0")), "looked");
        assert_eq!(
            said(Some("echo 'Operation not permitted' >&2; exit 1")),
            "refused"
        );
    }
}
