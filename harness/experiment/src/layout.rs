//! The files of one run: results that stay, and data that is removed at the end.
//!
//! ```text
//! results/NAME/  config.toml  environment.json  result.json  latency.hlog  timeline.csv
//!                replica-N.toml  replica-N.log  load.toml  load.log
//! DATA/          owner  certificates/  replica-N/  lost-N/
//! ```

use std::collections::BTreeMap;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use synod_engine::ids::{ClusterId, ReplicaId};
use synod_node::certificates::{Certificates, draw_cluster};
use synod_process::failure::usage;
use synod_process::output::make_folder;
use synod_process::own_folder::OwnFolder;
use synod_process::{interrupt, ports, utc};
use synod_records::names;
use synod_transport::AuthorityKey;

use crate::disk_speed::DiskSpeed;

pub struct Layout {
    pub results: PathBuf,
    pub data: PathBuf,
    /// On the disk of `data` before the run, if it tells.
    pub free_bytes: Option<u64>,
    /// Of that disk. It is only measured if that matters.
    pub disk_speed: DiskSpeed,
    pub cluster: ClusterId,
    pub addresses: Vec<(ReplicaId, SocketAddr)>,
    /// `data`. However a run ends, gigabytes of its data go.
    folder: OwnFolder,
    /// They keep other runs from the ports of `addresses`, if those were chosen here.
    claims: Vec<ports::Claim>,
}

/// Where a run puts its files.
pub struct Place<'a> {
    pub out: &'a Path,
    /// Of the directory in `out`.
    pub name: &'a str,
    pub data: Option<&'a Path>,
    pub replicas: u8,
    pub keep_data: bool,
}

/// The disk is calm when this many syncs in a row take less than [`CALM_SYNC_MAX`] each.
const CALM_SYNCS: u32 = 2_000;
const CALM_SYNC_MAX: Duration = Duration::from_millis(5);
/// A slow or busy disk is used as it is after this time, or after a third of the run's length.
const SETTLE_MAX: Duration = Duration::from_secs(4);

impl Layout {
    /// Makes the directories and certificates, and finds addresses.
    pub fn prepare(place: &Place<'_>) -> anyhow::Result<Layout> {
        let claims = ports::claim(usize::from(place.replicas))?;
        let addresses = claims
            .iter()
            .map(|claim| (Ipv4Addr::LOCALHOST, claim.port).into());
        let mut layout = Layout::prepare_at(place, (1..).map(ReplicaId).zip(addresses).collect())?;
        layout.claims = claims;
        Ok(layout)
    }

    /// The same for replicas whose addresses are known.
    pub fn prepare_at(
        place: &Place<'_>,
        addresses: Vec<(ReplicaId, SocketAddr)>,
    ) -> anyhow::Result<Layout> {
        let cluster = draw_cluster()?;
        let results = make_results(place.out, place.name)?;
        let folder = make_data(place, &results).inspect_err(|_| {
            // It is empty: the name is free again.
            let _ = std::fs::remove_dir(&results);
        })?;
        let disk = rustix::fs::statvfs(folder.path()).ok();
        let disk = disk.filter(|disk| disk.f_blocks > 0);
        let mut layout = Layout {
            data: folder.path().to_owned(),
            free_bytes: disk.map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize)),
            disk_speed: DiskSpeed::USUAL,
            results,
            cluster,
            addresses,
            folder,
            claims: Vec::new(),
        };
        if place.keep_data {
            layout.keep_data();
        }
        let ids: Vec<ReplicaId> = layout.addresses.iter().map(|(id, _)| *id).collect();
        // Nobody is added to a run, so the key of its CA is not even written.
        synod_transport::make_certificates(
            &layout.data.join("certificates"),
            layout.cluster,
            &ids,
            AuthorityKey::Discarded,
        )?;
        Ok(layout)
    }

    /// Writes back what a build or an earlier run left in the page cache, so that it does not disturb this run: on
    /// this kind of disk it shows as stalls of 100 ms and more.
    pub fn settle_disk(&self, run: Duration) -> anyhow::Result<()> {
        let patience = SETTLE_MAX.min(run / 3);
        let directory = std::fs::File::open(&self.data)
            .with_context(|| format!("{} cannot be opened", self.data.display()))?;
        let settle = || -> std::io::Result<()> {
            rustix::fs::syncfs(&directory)?;
            let probe = self.data.join("probe");
            let mut file = std::fs::File::create(&probe)?;
            let started = Instant::now();
            let mut calm = 0;
            // What a removal freed is discarded in the background: it is over when syncs are quick for a while.
            while calm < CALM_SYNCS && started.elapsed() < patience && !interrupt::is_heard() {
                let before = Instant::now();
                file.write_all(&[0; 4096])?;
                file.sync_data()?;
                calm = if before.elapsed() < CALM_SYNC_MAX {
                    calm + 1
                } else {
                    0
                };
            }
            std::fs::remove_file(&probe)
        };
        settle().with_context(|| format!("{} cannot be synced", self.data.display()))
    }

    /// The data directories stay, as evidence.
    pub fn keep_data(&mut self) {
        self.folder.keep();
    }

    pub fn replica_config(&self, id: ReplicaId) -> PathBuf {
        self.results.join(names::replica(id.0))
    }

    pub fn replica_log(&self, id: ReplicaId) -> PathBuf {
        self.results.join(names::replica_log(id.0))
    }

    pub fn replica_data(&self, id: ReplicaId) -> PathBuf {
        self.data.join(format!("replica-{}", id.0))
    }

    /// What a replica had on its disk before it lost that.
    pub fn lost_data(&self, id: ReplicaId) -> PathBuf {
        self.data.join(format!("lost-{}", id.0))
    }

    pub fn replica_directories(&self) -> Vec<(ReplicaId, PathBuf)> {
        let ids = self.addresses.iter().map(|(id, _)| *id);
        ids.map(|id| (id, self.replica_data(id))).collect()
    }

    /// Of a replica that writes to a file system on a loop device, if it has one.
    pub fn loop_folder(&self, id: ReplicaId) -> PathBuf {
        self.data.join(format!("loop-{}", id.0))
    }

    /// Where the disk of a replica really is: a file system on a loop device below the one that it writes to, or the disk
    /// of all data.
    pub fn disk_below(&self, id: ReplicaId) -> PathBuf {
        let below = self.loop_folder(id);
        if below.is_dir() {
            below
        } else {
            self.data.clone()
        }
    }

    /// What has to be frozen for a replica's disk to stand still.
    pub fn frozen_path(&self, id: ReplicaId) -> PathBuf {
        let below = self.loop_folder(id);
        if below.is_dir() {
            below
        } else {
            self.replica_data(id)
        }
    }

    /// Part of the results.
    pub fn write_json<T: serde::Serialize>(&self, name: &str, value: &T) -> anyhow::Result<()> {
        synod_records::file::write(&self.results.join(name), value)
    }

    pub fn load_config(&self) -> PathBuf {
        self.results.join(names::LOAD)
    }

    /// The files of one of several load processes on this machine, counted from 0.
    pub fn load_folder(&self, nth: u32) -> PathBuf {
        self.results.join(format!("load-{}", nth + 1))
    }

    pub fn load_log(&self) -> PathBuf {
        self.results.join(names::LOAD_LOG)
    }

    pub fn certificates(&self, name: &str) -> Certificates {
        let directory = self.data.join("certificates");
        Certificates {
            ca: directory.join("ca.pem"),
            cert: directory.join(format!("{name}.pem")),
            key: directory.join(format!("{name}.key")),
            revoked: None,
        }
    }

    pub fn table(&self) -> BTreeMap<String, SocketAddr> {
        self.addresses
            .iter()
            .map(|(id, address)| (id.0.to_string(), *address))
            .collect()
    }
}

/// Data that stays is evidence; the keys with it, the authority's among them, would be a way into nothing but trouble.
impl Drop for Layout {
    fn drop(&mut self) {
        if !self.folder.is_kept() {
            return;
        }
        let certificates = std::fs::read_dir(self.data.join("certificates"));
        let keys = certificates.into_iter().flatten().flatten();
        for key in keys.map(|entry| entry.path()) {
            if key.extension().is_some_and(|extension| extension == "key")
                && let Err(error) = std::fs::remove_file(&key)
            {
                tracing::warn!("{}: not removed: {error}", key.display());
            }
        }
    }
}

/// Results are new: a folder that is there already is never written into, even if its name was free a moment ago.
pub fn make_results(out: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let made = make_folder(out).and_then(|out| {
        let path = out.join(name);
        std::fs::create_dir(&path).with_context(|| path.display().to_string())?;
        Ok(path)
    });
    made.map_err(|error| usage(format!("--out: {error:#}; results are never overwritten")))
}

/// A folder of our own inside `--data`, so that removing it never removes anything else.
fn make_data(place: &Place<'_>, results: &Path) -> anyhow::Result<OwnFolder> {
    let path = data_folder(place, results);
    if let Some(data) = place.data {
        make_folder(data).map_err(|error| usage(format!("--data: {error:#}")))?;
    }
    OwnFolder::make(&path, &owner(results)).map_err(|error| {
        let remedy = match error.kind() {
            std::io::ErrorKind::AlreadyExists => {
                "; a run removes its data at its end and touches none that it did not make: choose another --name \
                 (for a single run) or --data, or remove it yourself if a killed run left it"
            }
            _ => "",
        };
        usage(format!("--data: {}: {error}{remedy}", path.display()))
    })
}

fn data_folder(place: &Place<'_>, results: &Path) -> PathBuf {
    match place.data {
        Some(data) => data.join(place.name),
        None => results.join(names::DATA),
    }
}

/// Of the data: the run with these results.
fn owner(results: &Path) -> String {
    format!("synod run, results in {}", results.display())
}

/// Removes what a killed run with these results left in `--data`, or beside them.
pub fn reclaim_data(results: &Path, data: Option<&Path>) -> anyhow::Result<()> {
    let results = results
        .canonicalize()
        .with_context(|| results.display().to_string())?;
    let owner = owner(&results);
    if let (Some(data), Some(name)) = (data, results.file_name()) {
        OwnFolder::reclaim(&data.join(name), &owner)?;
    }
    OwnFolder::reclaim(&results.join(names::DATA), &owner)
}

/// A name that is free in `--out`: the given one, or one made from the time.
pub fn free_name(kind: &str, out: &Path, given: Option<&str>) -> anyhow::Result<String> {
    let Some(name) = given else {
        let base = format!("{kind}-{}", utc::compact_now());
        let names = std::iter::once(base.clone()).chain((2..).map(|n| format!("{base}-{n}")));
        let free = names.into_iter().find(|name| !out.join(name).exists());
        return Ok(free.unwrap_or(base));
    };
    let path = out.join(plain_name(name)?);
    if path.exists() {
        return Err(usage(format!(
            "--name {name}: {} exists already; results are never overwritten",
            path.display()
        )));
    }
    Ok(name.to_owned())
}

/// The value of `--name`, unless it could lead out of the folder of the results.
pub fn plain_name(name: &str) -> anyhow::Result<&str> {
    let plain = !name.is_empty()
        && !name.starts_with('.')
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    if !plain {
        return Err(usage(format!(
            "--name {name}: only letters, digits, `-`, `_` and `.` are allowed, and no `.` at the start"
        )));
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_that_found_a_name_free_only_one_gets_its_folder() {
        let out = tempfile::tempdir().unwrap();
        let name = free_name("trend", out.path(), None).unwrap();
        assert!(make_results(out.path(), &name).unwrap().is_dir());
        let error = make_results(out.path(), &name).unwrap_err();
        assert!(error.to_string().contains("never overwritten"), "{error}");
    }
}
