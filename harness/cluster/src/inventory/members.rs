//! The replicas of a cluster that is up: added and removed since, so that the order of the file does not number them any more.

use std::collections::BTreeMap;

use synod_engine::ids::ReplicaId;
use synod_process::failure::usage;
use synod_transport::Address;

use super::{Inventory, ReplicaPlace};

impl Inventory {
    /// Gives the places of the file to the replicas that there are. Each keeps its port, since hosts that share an address get theirs in
    /// the order of the file. Both tables are by the ids of the replicas.
    pub fn follow(
        &mut self,
        replicas: &BTreeMap<String, Address>,
        hosts: &BTreeMap<String, String>,
    ) -> anyhow::Result<()> {
        self.free = std::mem::take(&mut self.replicas);
        for (id, address) in replicas {
            let host = hosts.get(id);
            let (Some(at), Ok(id)) = (self.place_of(host, address), id.parse()) else {
                let named = host.map_or_else(String::new, |host| format!(" named `{host}`"));
                return Err(usage(format!(
                    "{}: no host{named} has the address {address} of replica {id}, which belongs to the running cluster: put it back",
                    self.path.display()
                )));
            };
            let mut place = self.free.remove(at);
            place.id = ReplicaId(id);
            place.move_to(address.port());
            self.replicas.push(place);
        }
        self.replicas.sort_by_key(|place| place.id);
        self.find_free_ports();
        Ok(())
    }

    /// Which of the free places is that of a replica with this address, on the host of this name if it is known.
    fn place_of(&self, host: Option<&String>, address: &Address) -> Option<usize> {
        let is_there =
            |place: &ReplicaPlace| place.advertised.with_port(address.port()) == *address;
        let mut free = self.free.iter();
        let Some(host) = host else {
            return free.position(|place| place.advertised == *address);
        };
        free.position(|place| {
            let entry = &self.hosts[place.host];
            // Such a host may have been renamed.
            let is_alone = self
                .hosts
                .iter()
                .filter(|it| it.address == entry.address)
                .count()
                == 1;
            is_there(place) && (entry.name == *host || is_alone)
        })
    }

    /// Moves the places of future replicas away from ports that are taken.
    fn find_free_ports(&mut self) {
        let mut taken: Vec<_> = self.replicas.iter().map(|place| place.address).collect();
        for place in &mut self.free {
            while taken.contains(&place.address) && place.address.port() < u16::MAX {
                place.move_to(place.address.port() + 1);
            }
            taken.push(place.address);
        }
    }
}

impl ReplicaPlace {
    fn move_to(&mut self, port: u16) {
        self.address.set_port(port);
        self.advertised = self.advertised.with_port(port);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::state::Started;

    /// Hosts by their numbers, with the last byte of their address.
    fn inventory(hosts: &[(u8, u8)]) -> Inventory {
        let host = |(nth, last): &(u8, u8)| {
            format!(
                "[[host]]\nname = \"h{nth}\"\naddress = \"10.0.0.{last}\"\nroles = [\"replica\"]\ndata = \"/data{nth}\"\n"
            )
        };
        let text: String = hosts.iter().map(host).collect();
        Inventory::parse(Path::new("lab.toml"), &text).unwrap_or_else(|_| panic!("{text}"))
    }

    /// Replicas by their ids, with host and address.
    fn started(replicas: &[(u8, &str, &str)]) -> Started {
        let empty = r#"{"name": "lab", "cluster": "1f", "replicas": {}}"#;
        let mut started: Started = serde_json::from_str(empty).unwrap();
        for (id, host, address) in replicas {
            started.add(ReplicaId(*id), host, address.parse().unwrap());
        }
        started
    }

    fn described(inventory: &Inventory, places: &[ReplicaPlace]) -> Vec<String> {
        let name = |place: &ReplicaPlace| &inventory.hosts[place.host].name;
        let each = |place| format!("{} at {}", name(place), place.advertised);
        places.iter().map(each).collect()
    }

    #[test]
    fn replicas_keep_their_ids_whatever_hosts_come_and_go() {
        // Host 1 left, host 2 was renamed, and host 12 came, as replica 10.
        let mut started = started(&[
            (2, "old", "10.0.0.2:7400"),
            (3, "h3", "10.0.0.3:7400"),
            (10, "h12", "10.0.0.12:7400"),
        ]);
        for _ in 0..2 {
            let mut now = inventory(&[(2, 2), (3, 3), (12, 12), (13, 13)]);
            now.follow(&started.replicas, &started.hosts).unwrap();
            let expected = [
                "h2 at 10.0.0.2:7400",
                "h3 at 10.0.0.3:7400",
                "h12 at 10.0.0.12:7400",
            ];
            assert_eq!(described(&now, &now.replicas), expected);
            assert_eq!((now.replicas[2].id, now.free.len()), (ReplicaId(10), 1));
            // As an earlier build has written it.
            started.hosts.clear();
        }
        let error = inventory(&[(2, 2), (12, 12)])
            .follow(&started.replicas, &started.hosts)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("lab.toml") && error.contains("10.0.0.3:7400 of replica 3"),
            "{error}"
        );
    }

    /// Otherwise the removal of a host would take the vote of one replica and the folder of another.
    #[test]
    fn hosts_with_one_address_keep_their_replicas_when_another_one_leaves_the_file() {
        let started = started(&[(2, "h2", "10.0.0.1:7401"), (3, "h3", "10.0.0.1:7402")]);
        let mut now = inventory(&[(2, 1), (3, 1), (4, 1)]);
        now.follow(&started.replicas, &started.hosts).unwrap();
        let expected = ["h2 at 10.0.0.1:7401", "h3 at 10.0.0.1:7402"];
        assert_eq!(described(&now, &now.replicas), expected);
        assert_eq!(described(&now, &now.free), ["h4 at 10.0.0.1:7403"]);
        let error = inventory(&[(3, 1), (4, 1)])
            .follow(&started.replicas, &started.hosts)
            .unwrap_err();
        assert!(error.to_string().contains("no host named `h2`"), "{error}");
    }
}
