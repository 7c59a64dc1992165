//! What a run takes minute by minute: a long run must be the same run in its last minute as in its second.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use synod_engine::ids::ReplicaId;
use synod_process::{proc_fs, usage};
use synod_records::load_result::LoadMinute;
use synod_records::minute::{Minute, Taken};
use synod_storage::format::LOCK_FILE;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Often enough to see what a snapshot takes while it is written.
const SAMPLE_EVERY: Duration = Duration::from_secs(1);
/// The unit of `st_blocks`, whatever the file system's own blocks are.
const BLOCK_BYTES: u64 = 512;
const SECONDS_PER_MINUTE: u64 = 60;

type Samples = Vec<BTreeMap<ReplicaId, Taken>>;
/// Our id of each process, by the one that it has in its own namespace. Finding it takes a look at all processes.
type ProcessIds = BTreeMap<u32, Option<u32>>;

/// Looks at the replicas from outside, so that it goes on whatever is done to them. Ends when it is dropped.
pub struct Watch {
    directories: Vec<(ReplicaId, PathBuf)>,
    ids: ProcessIds,
    task: Option<JoinHandle<()>>,
    samples: Arc<Mutex<Samples>>,
}

impl Watch {
    /// Finds the processes. That takes a core for milliseconds, so it is done before there is a load.
    pub fn prepare(directories: Vec<(ReplicaId, PathBuf)>) -> Watch {
        let mut ids = ProcessIds::new();
        for (id, directory) in &directories {
            look(*id, directory, &mut ids);
        }
        Watch {
            directories,
            ids,
            task: None,
            samples: Arc::default(),
        }
    }

    /// The first minute begins.
    pub fn start(&mut self) {
        let (directories, ids) = (self.directories.clone(), self.ids.clone());
        let following = follow(directories, ids, Arc::clone(&self.samples));
        self.task = Some(tokio::spawn(following));
    }

    /// The minutes of `load` with what the replicas took meanwhile. There are none unless it was started.
    pub fn finish(self, load: &[LoadMinute]) -> Vec<Minute> {
        if self.task.is_none() {
            return Vec::new();
        }
        let samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let minutes = load.iter().enumerate().map(|(minute, load)| Minute {
            load: *load,
            replicas: samples
                .get(minute)
                .map_or_else(Vec::new, |taken| taken.values().copied().collect()),
        });
        minutes.collect()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

async fn follow(
    directories: Vec<(ReplicaId, PathBuf)>,
    mut ids: ProcessIds,
    samples: Arc<Mutex<Samples>>,
) {
    let started = Instant::now();
    let mut ticks = tokio::time::interval(SAMPLE_EVERY);
    loop {
        ticks.tick().await;
        let minute = (started.elapsed().as_secs() / SECONDS_PER_MINUTE) as usize;
        let mut samples = samples.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.len() <= minute {
            samples.resize(minute + 1, BTreeMap::new());
        }
        for (id, directory) in &directories {
            note(&mut samples[minute], *id, look(*id, directory, &mut ids));
        }
    }
}

fn note(minute: &mut BTreeMap<ReplicaId, Taken>, id: ReplicaId, now: Taken) {
    let most = minute.entry(id).or_insert(now);
    most.memory_bytes = most.memory_bytes.max(now.memory_bytes);
    most.disk_bytes = most.disk_bytes.max(now.disk_bytes);
}

/// The lock of a data directory names the process that has it. On an emulated network, that name is of another namespace.
fn look(id: ReplicaId, directory: &Path, ids: &mut ProcessIds) -> Taken {
    let process = std::fs::read_to_string(directory.join(LOCK_FILE)).ok();
    let process = process.and_then(|pid| pid.trim().parse().ok());
    let find = |pid: &u32| proc_fs::descendant_known_as(*pid);
    let process = process.and_then(|pid| *ids.entry(pid).or_insert_with_key(find));
    Taken {
        replica: id.0,
        memory_bytes: process.and_then(usage::memory_bytes).unwrap_or(0),
        disk_bytes: allocated(directory),
    }
}

/// Files may come and go while they are counted.
fn allocated(directory: &Path) -> u64 {
    let Ok(files) = std::fs::read_dir(directory) else {
        return 0;
    };
    let metadata = files.filter_map(|file| file.ok()?.metadata().ok());
    metadata.map(|file| file.blocks() * BLOCK_BYTES).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_found_by_the_lock_of_its_directory() {
        let directory = tempfile::tempdir().unwrap();
        let id = ReplicaId(3);
        assert_eq!(
            look(id, directory.path(), &mut ProcessIds::new()).memory_bytes,
            0
        );
        let pid = format!("{}\n", std::process::id());
        std::fs::write(directory.path().join(LOCK_FILE), pid).unwrap();
        std::fs::write(directory.path().join("file"), vec![1; 1 << 20]).unwrap();
        let taken = look(id, directory.path(), &mut ProcessIds::new());
        assert!(taken.memory_bytes > 100_000, "{taken:?}");
        assert!(taken.disk_bytes >= 1 << 20, "{taken:?}");
        assert_eq!(taken.replica, 3);
    }

    #[test]
    fn of_a_minute_the_most_is_kept() {
        let taken = |memory_bytes, disk_bytes| Taken {
            replica: 1,
            memory_bytes,
            disk_bytes,
        };
        let mut minute = BTreeMap::new();
        for now in [taken(5, 1), taken(2, 9), taken(0, 3)] {
            note(&mut minute, ReplicaId(1), now);
        }
        assert_eq!(minute[&ReplicaId(1)], taken(5, 9));
    }
}
