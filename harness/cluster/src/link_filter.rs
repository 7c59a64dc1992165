//! Faults of the links between replicas on hosts: each host drops what comes in over them, by nftables.
//!
//! A link is told by both ends' addresses and ports, since a replica has one socket for dialling and accepting; so
//! clients and ssh are never cut off. What a fault changes are elements of sets with a timeout: the kernel takes them
//! away by itself, whatever becomes of us.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::ReplicaId;

use crate::fleet::{Fleet, all, each};
use crate::inventory::Inventory;
use crate::packet_filter::{Table, apply};
use crate::replicas::{Placed, folders};

/// Of a lossy link, in millionths.
pub const LOSS_PPM: u32 = 100_000;
/// Counts what is dropped.
const COUNTER: &str = "dropped";

/// From the first replica to the second.
pub type LinkId = (ReplicaId, ReplicaId);

/// Which packets of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dropped {
    All,
    /// The share that [`LOSS_PPM`] says.
    Some,
}

pub struct Filter {
    /// One for each host with a replica.
    tables: Vec<Table>,
    replicas: BTreeMap<ReplicaId, Ends>,
}

/// The address of a replica in the packets that other hosts get, and in those that its own host gets. They differ behind a NAT.
#[derive(Clone, Copy)]
struct Ends {
    outside: SocketAddr,
    inside: SocketAddr,
}

impl Ends {
    fn new(address: SocketAddr, listen: SocketAddr) -> Ends {
        Ends {
            outside: address,
            inside: if listen.ip().is_unspecified() {
                address
            } else {
                listen
            },
        }
    }
}

impl Filter {
    /// Of a run without faults of links, which needs no privilege.
    pub fn none() -> Filter {
        Filter {
            tables: Vec::new(),
            replicas: BTreeMap::new(),
        }
    }

    /// Makes a table on the host of every replica, which goes with the fleet.
    pub async fn make(
        fleet: &Fleet,
        inventory: &Inventory,
        placed: &[Placed],
        run: &str,
    ) -> anyhow::Result<Filter> {
        let mut filter = Filter::none();
        for folder in folders(placed) {
            let table = Table {
                host: folder.host,
                name: format!("{}{run}", table_prefix(inventory)),
            };
            fleet.begin_table(&table);
            filter.tables.push(table);
        }
        let ends = placed
            .iter()
            .map(|replica| (replica.id, Ends::new(replica.address, replica.listen())));
        filter.replicas.extend(ends);
        let made = each(filter.tables.clone(), |table| async move {
            table.make(whole(&table.name)).await
        });
        all(made.await)?;
        Ok(filter)
    }

    /// Packets, on all hosts, since the start.
    pub async fn dropped(&self) -> anyhow::Result<u64> {
        let counts = each(self.tables.clone(), |table| async move {
            table.packets(COUNTER).await
        });
        Ok(all(counts.await)?.into_iter().sum())
    }

    /// From now on packets of exactly these links are dropped. The kernels undo that after `max`.
    pub async fn apply(&self, links: &[(LinkId, Dropped)], max: Duration) -> anyhow::Result<()> {
        let mut orders = Vec::new();
        for table in &self.tables {
            let elements = self.elements(&table.name, table.host.entry.address, links, max)?;
            orders.push((table.clone(), flush(&table.name) + &elements));
        }
        let done = each(orders, |(table, order)| async move {
            apply(&table.host, &order).await
        });
        all(done.await).map(|_| ())
    }

    /// For the host at this address. It is told of the links of other hosts too, because two of them may be one machine with one table.
    fn elements(
        &self,
        table: &str,
        host: IpAddr,
        links: &[(LinkId, Dropped)],
        max: Duration,
    ) -> anyhow::Result<String> {
        let mut order = String::new();
        for ((from, to), dropped) in links {
            let set = match dropped {
                Dropped::All => "cut",
                Dropped::Some => "lossy",
            };
            let of = |id: &ReplicaId| {
                let found = self.replicas.get(id).copied();
                found.with_context(|| format!("there is no replica {}", id.0))
            };
            let (from, to) = (of(from)?, of(to)?);
            // Machines behind different NATs may have the same private address.
            let is_mistaken = |own: &Ends| {
                own.outside.ip() == host && own.inside == to.inside && own.outside != to.outside
            };
            if !self.replicas.values().any(is_mistaken) {
                writeln!(
                    order,
                    "{}",
                    element(table, set, from.outside, to.inside, max)?
                )?;
            }
        }
        Ok(order)
    }
}

/// Of the tables of all runs on an inventory; each has one of its own, so that two at once don't heal each other.
pub fn table_prefix(inventory: &Inventory) -> String {
    // No inventory has a dot in its name, so the tables of `lab_2` are not taken for those of `lab`.
    format!("synod_run_{}.", inventory.name)
}

const SETS: [&str; 4] = ["cut4", "cut6", "lossy4", "lossy6"];

/// A table that drops nothing yet; one that a killed run of this name left is replaced.
fn whole(table: &str) -> String {
    let mut rules = format!(
        "add table inet {table}\ndelete table inet {table}\nadd table inet {table}\n\
         add counter inet {table} {COUNTER}\n\
         add chain inet {table} input {{ type filter hook input priority -10; policy accept; }}\n"
    );
    for set in SETS {
        let (address, header) = match set.ends_with('4') {
            true => ("ipv4_addr", "ip"),
            false => ("ipv6_addr", "ip6"),
        };
        let chance = match set.starts_with("lossy") {
            true => format!("numgen random mod 1000000 < {LOSS_PPM} "),
            false => String::new(),
        };
        rules += &format!(
            "add set inet {table} {set} {{ type {address} . inet_service . {address} . inet_service; flags timeout; }}\n\
             add rule inet {table} input {header} saddr . udp sport . {header} daddr . udp dport @{set} \
             {chance}counter name \"{COUNTER}\" drop\n"
        );
    }
    rules
}

fn element(
    table: &str,
    set: &str,
    from: SocketAddr,
    to: SocketAddr,
    max: Duration,
) -> anyhow::Result<String> {
    let family = match (from.ip(), to.ip()) {
        (IpAddr::V4(_), IpAddr::V4(_)) => 4,
        (IpAddr::V6(_), IpAddr::V6(_)) => 6,
        (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => {
            anyhow::bail!("{from} and {to} are of two families")
        }
    };
    Ok(format!(
        "add element inet {table} {set}{family} {{ {} . {} . {} . {} timeout {}ms }}",
        from.ip(),
        from.port(),
        to.ip(),
        to.port(),
        max.as_millis()
    ))
}

fn flush(table: &str) -> String {
    let each = SETS.iter();
    each.map(|set| format!("flush set inet {table} {set}\n"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_both_ends_with_a_timeout() {
        let at = |text: &str| text.parse::<SocketAddr>().unwrap();
        let (a, b, six) = (
            at("10.0.0.1:7400"),
            at("10.0.0.2:7401"),
            at("[fd00::1]:7400"),
        );
        let max = Duration::from_millis(4_500);
        assert_eq!(
            element("t", "cut", a, b, max).unwrap(),
            "add element inet t cut4 { 10.0.0.1 . 7400 . 10.0.0.2 . 7401 timeout 4500ms }"
        );
        assert_eq!(
            element("t", "lossy", six, six, max).unwrap(),
            "add element inet t lossy6 { fd00::1 . 7400 . fd00::1 . 7400 timeout 4500ms }"
        );
        assert!(element("t", "cut", a, six, max).is_err());
    }

    #[test]
    fn behind_a_nat_a_link_ends_at_the_address_that_the_host_has() {
        let ends = |address: &str, listen: &str| {
            Ends::new(address.parse().unwrap(), listen.parse().unwrap())
        };
        let [one, two] = [1, 2].map(ReplicaId);
        let mut filter = Filter::none();
        filter
            .replicas
            .insert(one, ends("192.0.2.1:1", "0.0.0.0:1"));
        filter
            .replicas
            .insert(two, ends("192.0.2.2:2", "10.0.0.2:2"));
        let links = [((one, two), Dropped::All), ((two, one), Dropped::All)];
        filter
            .replicas
            .insert(ReplicaId(3), ends("192.0.2.3:2", "10.0.0.2:2"));
        let order_of = |host: u8| {
            filter
                .elements("t", [192, 0, 2, host].into(), &links, Duration::ZERO)
                .unwrap()
        };
        assert!(!order_of(3).contains("10.0.0.2"));
        let order = order_of(2);
        assert!(order.contains("192.0.2.1 . 1 . 10.0.0.2 . 2"), "{order}");
        assert!(order.contains("192.0.2.2 . 2 . 192.0.2.1 . 1"), "{order}");
    }

    #[test]
    fn only_the_links_of_replicas_are_ever_dropped() {
        let rules = whole("t");
        let dropping: Vec<&str> = rules
            .lines()
            .filter(|line| line.contains("drop\n") || line.ends_with("drop"))
            .collect();
        assert_eq!(dropping.len(), SETS.len());
        for (line, set) in dropping.iter().zip(SETS) {
            assert!(line.contains(&format!("udp dport @{set} ")), "{line}");
            assert_eq!(
                line.contains("numgen random mod 1000000 < 100000"),
                set.starts_with("lossy"),
                "{line}"
            );
        }
    }
}
