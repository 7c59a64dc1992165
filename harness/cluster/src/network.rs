//! `synod cluster partition` and `heal`: packets between two hosts are dropped by nftables on both.
//!
//! ssh passes, so that what is cut can be healed. A partition with a time is an element with a timeout: the kernel
//! takes it away by itself, whatever becomes of us.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use synod_process::failure::usage;
use synod_process::output::say;

use crate::fleet::{Fleet, all, each};
use crate::inventory::Inventory;
use crate::packet_filter::{apply, heal_host};
use crate::state::State;
use crate::{all_hosts, not_up, with, with_reached};

/// Passes in any case.
const SSH_PORT: u16 = 22;

/// The table that all rules of a cluster are in, and nothing else.
pub fn table(inventory: &Inventory) -> String {
    format!("synod_{}", inventory.name)
}

pub async fn partition(
    inventory: &Inventory,
    state: &State,
    first: &str,
    second: &str,
    duration: Option<Duration>,
) -> anyhow::Result<()> {
    if state.read()?.is_none() {
        return Err(not_up(inventory));
    }
    let pair = [inventory.host(first)?, inventory.host(second)?];
    let [a, b] = pair.map(|index| inventory.hosts[index].address);
    if a == b {
        return Err(usage(format!(
            "{first} and {second} are one machine: only links between machines can be cut"
        )));
    }
    with(inventory, &pair, async |fleet| {
        let ports = ssh_ports(fleet).await?;
        let mut cuts = Vec::new();
        for (index, other) in pair.into_iter().zip([b, a]) {
            cuts.push((
                Arc::clone(fleet.host(index)?),
                rules(inventory, &ports, other, duration),
            ));
        }
        let cut = each(
            cuts,
            |(host, rules)| async move { apply(&host, &rules).await },
        );
        let done = all(cut.await);
        if done.is_err() {
            // Half a partition is not what was asked for.
            undo(inventory, fleet).await?;
        }
        done?;
        match duration {
            Some(duration) => say!(
                "{first} and {second} are cut for {} ms",
                duration.as_millis()
            ),
            None => say!("{first} and {second} are cut until `synod cluster heal`"),
        }
    })
    .await
}

/// Where the sshds of the connected hosts listen: what comes to them passes.
async fn ssh_ports(fleet: &Fleet) -> anyhow::Result<BTreeSet<u16>> {
    let mut ports = BTreeSet::from([SSH_PORT]);
    for (_, host) in fleet.connected() {
        ports.extend(host.ssh_port().await?);
    }
    Ok(ports)
}

/// The whole table, with one more address that nothing is taken from or sent to.
fn rules(
    inventory: &Inventory,
    ssh_ports: &BTreeSet<u16>,
    other: IpAddr,
    duration: Option<Duration>,
) -> String {
    let table = format!("inet {}", table(inventory));
    let ssh: Vec<String> = ssh_ports.iter().map(u16::to_string).collect();
    let ssh = ssh.join(", ");
    let set = match other {
        IpAddr::V4(_) => "cut4",
        IpAddr::V6(_) => "cut6",
    };
    let timeout = duration.map_or(String::new(), |duration| {
        format!(" timeout {}ms", duration.as_millis())
    });
    let mut rules = format!(
        "add table {table}\n\
         add set {table} cut4 {{ type ipv4_addr; flags timeout; }}\n\
         add set {table} cut6 {{ type ipv6_addr; flags timeout; }}\n"
    );
    for (chain, end) in [("input", "saddr"), ("output", "daddr")] {
        rules += &format!(
            "add chain {table} {chain} {{ type filter hook {chain} priority -10; policy accept; }}\n\
             flush chain {table} {chain}\n\
             add rule {table} {chain} tcp dport {{ {ssh} }} accept\n\
             add rule {table} {chain} tcp sport {{ {ssh} }} accept\n\
             add rule {table} {chain} icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept\n\
             add rule {table} {chain} ip {end} @cut4 drop\n\
             add rule {table} {chain} ip6 {end} @cut6 drop\n"
        );
    }
    // An element that is there keeps its old timeout, so it is taken away first; only one that is there can be.
    rules
        + &format!(
            "add element {table} {set} {{ {other} }}\n\
         delete element {table} {set} {{ {other} }}\n\
         add element {table} {set} {{ {other}{timeout} }}\n"
        )
}

pub async fn heal(inventory: &Inventory) -> anyhow::Result<()> {
    with_reached(inventory, &all_hosts(inventory), async |fleet, errors| {
        let table = table(inventory);
        let healed = each(fleet.connected(), |(_, host)| {
            let table = table.clone();
            async move {
                let looked = heal_host(&host, &table).await?;
                // It said that it does; and what is cut there is cut on.
                anyhow::ensure!(
                    looked,
                    "host {}: its packet filter can't be looked at: let the ssh user be root, or run nft by sudo without \
                     a password",
                    host.name()
                );
                Ok(())
            }
        });
        all(healed.await)?;
        if !errors.is_empty() {
            return Err(crate::fleet::all_of(errors));
        }
        say!("all links of cluster `{}` are up again", inventory.name)
    })
    .await
}

async fn undo(inventory: &Inventory, fleet: &Fleet) -> anyhow::Result<()> {
    let table = table(inventory);
    let healed = each(fleet.connected(), |(_, host)| {
        let table = table.clone();
        async move { heal_host(&host, &table).await }
    });
    all(healed.await).map(|_| ())
}
