//! What is remembered of a started cluster between two commands: a folder next to the inventory.
//!
//! ```text
//! NAME.state/  owner  state.json  client.toml  certificates/
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::{Deserialize, Serialize};
use synod_engine::ids::{ClusterId, REPLICAS_MAX, ReplicaId};
use synod_node::certificates::Certificates;
use synod_node::client_file::ClientFile;
use synod_process::failure::usage;
use synod_process::folder_lock::FolderLock;
use synod_process::log::note;
use synod_process::output::{is_partial, write_whole};
use synod_process::toml_file;
use synod_transport::{Address, AuthorityKey};

use crate::arguments::UpArguments;
use crate::inventory::Inventory;
use crate::owner::whoami;

/// In the folder, from the first moment on: it is one of ours.
const OWNER: &str = "owner";

/// Where the state of a cluster is, if there is any.
pub struct State {
    folder: PathBuf,
    /// Who would make it.
    who: String,
}

/// Of `state.json`; raised when a key changes its meaning or goes away.
const SCHEMA_VERSION: u32 = 1;

/// `state.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Started {
    /// The first version did not have it.
    #[serde(default = "first_version")]
    schema_version: u32,
    pub name: String,
    pub cluster: String,
    pub replicas: BTreeMap<String, Address>,
    /// The name of each replica's host. Earlier builds did not write it.
    #[serde(default)]
    pub hosts: BTreeMap<String, String>,
    /// The `data` directory that each replica was started in. Earlier builds did not write it.
    #[serde(default)]
    pub data: BTreeMap<String, PathBuf>,
    /// The replicas that `add` or `replace` has installed, until they have a vote.
    #[serde(default)]
    pub joining: BTreeSet<u8>,
    /// The hosts that `replace` has yet to remove, each with the replica that has taken its place.
    #[serde(default)]
    pub successors: BTreeMap<String, u8>,
    /// The first builds did not write it.
    #[serde(default)]
    beginning: Option<Beginning>,
}

/// What later replicas have to know of the first ones.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Beginning {
    /// How many there were.
    pub founders: u8,
    pub options: UpArguments,
    /// The id that was given out last.
    pub last_id: u8,
}

impl Started {
    pub fn add(&mut self, id: ReplicaId, host: &str, address: Address) {
        self.replicas.insert(id.0.to_string(), address);
        self.hosts.insert(id.0.to_string(), host.to_owned());
    }

    pub fn remove(&mut self, id: u8) {
        self.replicas.remove(&id.to_string());
        self.hosts.remove(&id.to_string());
        self.data.remove(&id.to_string());
        self.joining.remove(&id);
        self.successors.retain(|_, successor| *successor != id);
    }

    pub fn beginning(&self) -> anyhow::Result<&Beginning> {
        self.beginning.as_ref().ok_or_else(|| {
            let remedy =
                "take it down and up again, or add replicas by hand (`synod admin add --help`)";
            usage(format!(
                "cluster `{}` was started by an older build of synod: {remedy}",
                self.name
            ))
        })
    }

    /// The id of the next replica. They go round, so that one is used again as late as possible: its old disk may still lie somewhere.
    pub fn next_id(&mut self) -> anyhow::Result<ReplicaId> {
        let last_id = self.beginning()?.last_id;
        let is_free = |id: &u8| !self.replicas.contains_key(&id.to_string());
        let next = (last_id + 1..=REPLICAS_MAX)
            .chain(1..=last_id)
            .find(is_free);
        let id = next.ok_or_else(|| {
            usage(format!(
                "a cluster has at most {REPLICAS_MAX} replicas: remove one first"
            ))
        })?;
        if let Some(beginning) = &mut self.beginning {
            beginning.last_id = id;
        }
        Ok(ReplicaId(id))
    }
}

impl State {
    pub fn place(inventory: &Inventory, given: Option<&Path>) -> State {
        let name = format!("{}.state", inventory.name);
        let default = || inventory.path.parent().unwrap_or(Path::new("")).join(name);
        State {
            folder: given.map_or_else(default, Path::to_owned),
            who: whoami(inventory),
        }
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// `None` if the cluster is not up.
    pub fn read(&self) -> anyhow::Result<Option<Started>> {
        let path = self.folder.join("state.json");
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error).with_context(|| path.display().to_string()),
        };
        let started: Started = serde_json::from_str(&text).map_err(|error| {
            usage(format!(
                "{}: is not a file of `synod cluster`: {error}; `down --force` ends the cluster without it",
                path.display()
            ))
        })?;
        if started.schema_version > SCHEMA_VERSION {
            return Err(usage(format!(
                "{}: was written by a newer build of synod (schema_version {}, {SCHEMA_VERSION} expected): use that one",
                path.display(),
                started.schema_version
            )));
        }
        Ok(Some(started))
    }

    /// Fails if this is the state of a cluster of another name: its folders on the hosts would not be found, and `down` would
    /// forget it while it runs. Whoever needs a state that can't be read says so.
    pub fn expect_of(&self, inventory: &Inventory) -> anyhow::Result<()> {
        match self.read() {
            Ok(Some(started)) if started.name != inventory.name => Err(usage(format!(
                "{}: is the state of cluster `{}`, but {} describes cluster `{}`: name the inventory that it was started from, or \
                 another --state",
                self.folder.display(),
                started.name,
                inventory.path.display(),
                inventory.name
            ))),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Keeps out other commands that would write the state, or remove it.
    pub fn lock(&self) -> anyhow::Result<FolderLock> {
        FolderLock::take(&self.folder, "`synod cluster`")
    }

    /// Makes the folder, and locks it.
    pub fn begin(&self) -> anyhow::Result<FolderLock> {
        std::fs::create_dir(&self.folder).map_err(|error| {
            let folder = self.folder.display();
            let remedy = "`synod cluster down` removes what is left of an earlier cluster, or choose another --state";
            usage(format!("{folder}: cannot be made: {error}; {remedy}"))
        })?;
        let lock = self.lock()?;
        let owner = self.folder.join(OWNER);
        std::fs::write(&owner, format!("{}\n", self.who))
            .with_context(|| format!("{}: cannot be written", owner.display()))?;
        Ok(lock)
    }

    /// Makes the certificates of a new cluster, after [`State::begin`].
    pub fn make(
        &self,
        inventory: &Inventory,
        cluster: ClusterId,
        options: &UpArguments,
    ) -> anyhow::Result<Started> {
        // For replicas that are added later as well: the authority's key may be gone by then.
        let ids: Vec<_> = (1..=REPLICAS_MAX).map(ReplicaId).collect();
        let key = match options.keep_ca_key {
            true => AuthorityKey::Kept,
            false => AuthorityKey::Discarded,
        };
        synod_transport::make_certificates(&self.certificates(), cluster, &ids, key)?;
        let founders = inventory.replicas.len() as u8;
        let hosts = || {
            let places = inventory.replicas.iter();
            places.map(|place| (place.id.0.to_string(), &inventory.hosts[place.host]))
        };
        Ok(Started {
            schema_version: SCHEMA_VERSION,
            name: inventory.name.clone(),
            cluster: cluster.to_string(),
            replicas: replica_table(inventory),
            hosts: hosts().map(|(id, host)| (id, host.name.clone())).collect(),
            data: hosts().map(|(id, host)| (id, host.data.clone())).collect(),
            joining: BTreeSet::new(),
            successors: BTreeMap::new(),
            beginning: Some(Beginning {
                founders,
                options: options.clone(),
                last_id: founders,
            }),
        })
    }

    /// From now on the cluster is up, with these replicas.
    pub fn write(&self, started: &Started) -> anyhow::Result<()> {
        let client = ClientFile {
            cluster: started.cluster.clone(),
            deadline_ms: None,
            replicas: started.replicas.clone(),
            certificates: Certificates {
                ca: "certificates/ca.pem".into(),
                cert: "certificates/client.pem".into(),
                key: "certificates/client.key".into(),
                revoked: None,
            },
        };
        toml_file::write(&self.folder.join("client.toml"), &client)?;
        let path = self.folder.join("state.json");
        // A full disk must not take the old state away: no command would find the replicas again.
        write_whole(&path, &serde_json::to_string_pretty(started)?)
    }

    pub fn certificates(&self) -> PathBuf {
        self.folder.join("certificates")
    }

    /// Removes what [`State::make`] and [`State::write`] made, and nothing else that somebody put there: a folder that
    /// does not say that it is ours is left as it is.
    pub fn remove(&self) -> anyhow::Result<()> {
        if !self.folder.exists() {
            return Ok(());
        }
        // Those of earlier versions have no such file, but a state.
        if !self.folder.join(OWNER).is_file() && self.read().ok().flatten().is_none() {
            note!(
                "{}: is not the state of a cluster, and was left alone",
                self.folder.display()
            );
            return Ok(());
        }
        self.remove_ours().with_context(|| {
            let folder = self.folder.display();
            format!("{folder}: cannot be removed; if it holds files of yours, move them away")
        })
    }

    fn remove_ours(&self) -> std::io::Result<()> {
        let certificates = self.certificates();
        if certificates.is_dir() {
            for entry in std::fs::read_dir(&certificates)? {
                let path = entry?.path();
                // A command that was killed may have left one under its temporary name.
                let name = path.to_string_lossy();
                let name = name.strip_suffix(".new").unwrap_or(&name);
                if name.ends_with(".pem") || name.ends_with(".key") {
                    gone(std::fs::remove_file(&path))?;
                }
            }
            gone(std::fs::remove_dir(&certificates))?;
        }
        for entry in std::fs::read_dir(&self.folder)? {
            let entry = entry?;
            if is_partial(&entry.file_name()) {
                gone(std::fs::remove_file(entry.path()))?;
            }
        }
        // The last one goes last: until then the rest can be removed by another attempt.
        for name in ["client.toml", "state.json", OWNER] {
            gone(std::fs::remove_file(self.folder.join(name)))?;
        }
        std::fs::remove_dir(&self.folder)
    }
}

fn first_version() -> u32 {
    1
}

/// What is not there need not be removed.
fn gone(result: std::io::Result<()>) -> std::io::Result<()> {
    match result {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Every replica's address, by its id.
pub fn replica_table(inventory: &Inventory) -> BTreeMap<String, Address> {
    let places = inventory.replicas.iter();
    places
        .map(|place| (place.id.0.to_string(), place.advertised.clone()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_of_an_older_build_is_known_and_one_of_a_newer_build_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let state = State {
            folder: directory.path().to_owned(),
            who: "me".into(),
        };
        let write = |text: &str| std::fs::write(state.folder.join("state.json"), text).unwrap();
        write(r#"{"name": "lab", "cluster": "00ff", "replicas": {"1": "10.0.0.1:7400"}}"#);
        let started = state.read().unwrap().unwrap();
        assert_eq!(started.name, "lab");
        state.write(&started).unwrap();
        assert!(state.read().unwrap().is_some());
        let newer = r#"{"schema_version": 2, "name": "lab", "cluster": "00ff", "replicas": {}}"#;
        write(newer);
        let error = state.read().unwrap_err().to_string();
        assert!(error.contains("newer build"), "{error}");
    }

    #[test]
    fn a_folder_that_is_not_ours_is_left_as_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let state = State {
            folder: directory.path().join("x"),
            who: "me".into(),
        };
        let certificates = state.certificates();
        std::fs::create_dir_all(&certificates).unwrap();
        let key = certificates.join("ca.key");
        std::fs::write(&key, "precious").unwrap();
        // Whatever lies in the place of the state.
        for text in [None, Some("{}"), Some("not even JSON")] {
            if let Some(text) = text {
                std::fs::write(state.folder.join("state.json"), text).unwrap();
            }
            state.remove().unwrap();
            assert!(key.exists(), "{text:?}");
        }
        std::fs::write(state.folder.join(OWNER), "me\n").unwrap();
        std::fs::write(certificates.join("notes.txt"), "mine").unwrap();
        assert!(state.remove().is_err());
        assert!(certificates.join("notes.txt").exists() && !key.exists());
        std::fs::remove_file(certificates.join("notes.txt")).unwrap();
        state.remove().unwrap();
        assert!(!state.folder.exists());
    }
}
