//! `synod disks`, the process that simulates disks: it mounts them, cuts their power on request, and unmounts them when its
//! stdin closes.

use super::fate::draw_way;
use std::collections::BTreeMap;
use std::io::BufRead;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::Context;
use fuser::BackgroundSession;
use serde::{Deserialize, Serialize};
use synod_process::output::say;
use synod_process::random::Random;
use synod_process::toml_file;

use super::file_system::Shared;
use super::skipped::Skipped;
use super::volume::Volume;
use synod_records::power_cut::Loss;

/// The configuration of the process.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DisksFile {
    /// Decides what each power cut destroys.
    pub seed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<Skipped>,
    pub disks: BTreeMap<String, Place>,
}

/// The directories of one disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Place {
    /// The mount point: an existing, empty directory.
    pub mounted: PathBuf,
    /// The directory for durable contents, on a real disk. It is created at the start and removed at the end.
    pub contents: PathBuf,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "order", rename_all = "snake_case")]
pub enum Order {
    /// The power of these replicas begins to fail: no sync returns any more.
    Fail { replicas: Vec<u8> },
    /// Their processes were killed: answer the syncs that they wait for.
    Release { replicas: Vec<u8> },
    /// Their processes are gone: lose what was not synced, and turn the power on again.
    Cut { replicas: Vec<u8> },
}

/// What the process prints: `Ready` or `Refused` first, then one event for each order.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    Ready,
    Done,
    /// Nothing is mounted.
    Refused {
        why: String,
    },
    Cut {
        disks: Vec<Loss>,
    },
}

struct Disk {
    replica: u8,
    place: Place,
    volume: Shared,
    mount: BackgroundSession,
}

/// `synod disks`: runs until stdin closes.
pub fn run(config: &Path) -> anyhow::Result<()> {
    let file: DisksFile = toml_file::read(config)?;
    let mut guard = guard(&file)?;
    let served = match mount_all(&file) {
        Ok(disks) => {
            let served = serve(&file, &disks);
            // If one is busy, the others keep their files all the same.
            let unmounted: Vec<_> = disks.into_iter().map(unmount).collect();
            unmounted
                .into_iter()
                .collect::<anyhow::Result<()>>()
                .and(served)
        }
        Err(error) => {
            let why = format!("{error:#}");
            say!("{}", serde_json::to_string(&Event::Refused { why })?)
        }
    };
    // Everything is unmounted, and the guard must not unmount what others mount there later.
    let _ = guard.kill();
    let _ = guard.wait();
    served
}

fn mount_all(file: &DisksFile) -> anyhow::Result<Vec<Disk>> {
    let mut disks = Vec::new();
    for (id, place) in &file.disks {
        let replica = id.parse().with_context(|| format!("replica `{id}`"))?;
        let Place { mounted, contents } = place;
        std::fs::create_dir(contents)
            .with_context(|| format!("{} cannot be made", contents.display()))?;
        let volume = Shared::new(Volume::new(contents.clone(), file.skipped.clone()));
        let mount = volume.mount(mounted);
        let mount = mount.with_context(|| format!("{} cannot be mounted", mounted.display()))?;
        disks.push(Disk {
            replica,
            place: place.clone(),
            volume,
            mount,
        });
    }
    Ok(disks)
}

fn serve(file: &DisksFile, disks: &[Disk]) -> anyhow::Result<()> {
    say!("{}", serde_json::to_string(&Event::Ready)?)?;
    let mut cuts = 0;
    for line in std::io::stdin().lock().lines() {
        // The run has ended.
        let Ok(line) = line else { break };
        let order =
            serde_json::from_str(&line).with_context(|| format!("`{line}` is not an order"))?;
        let (Order::Fail { replicas } | Order::Release { replicas } | Order::Cut { replicas }) =
            &order;
        let victims = disks.iter().filter(|disk| replicas.contains(&disk.replica));
        let event = match order {
            Order::Fail { .. } => {
                victims.for_each(|disk| disk.volume.fail());
                Event::Done
            }
            Order::Release { .. } => {
                victims.for_each(|disk| disk.volume.release());
                Event::Done
            }
            Order::Cut { .. } => {
                cuts += 1;
                let way = draw_way(&mut Random::new(file.seed, cuts << 8));
                let losses = victims.map(|disk| {
                    let random = Random::new(file.seed, cuts << 8 | u64::from(disk.replica));
                    let loss = disk.volume.cut(disk.replica, way, random);
                    loss.with_context(|| format!("the disk of replica {}", disk.replica))
                });
                Event::Cut {
                    disks: losses.collect::<anyhow::Result<_>>()?,
                }
            }
        };
        say!("{}", serde_json::to_string(&event)?)?;
    }
    Ok(())
}

/// Leaves the files of the disk as plain files in the same place.
fn unmount(disk: Disk) -> anyhow::Result<()> {
    let Place { mounted, contents } = &disk.place;
    let at = mounted.display();
    let unmounted = disk.mount.umount_and_join();
    unmounted.with_context(|| format!("{at} cannot be unmounted"))?;
    let volume = disk.volume.into_inner();
    let volume = volume.with_context(|| format!("{at} is still in use"))?;
    let put = volume.put_into(mounted);
    put.with_context(|| format!("{at}: its files cannot be kept"))?;
    std::fs::remove_dir_all(contents)
        .with_context(|| format!("{} cannot be removed", contents.display()))
}

/// Unmounts everything when this process is gone, even if it was killed. The guard is a shell with its own name and process
/// group, so that neither ctrl-C nor `pkill synod` ends it too early.
fn guard(file: &DisksFile) -> anyhow::Result<Child> {
    const SCRIPT: &str = "read -r _; for at; do umount --lazy \"$at\" || fusermount3 -uqz \"$at\" || \
                          fusermount -uqz \"$at\"; done";
    Command::new("sh")
        .args(["-c", SCRIPT, "guard"])
        .args(file.disks.values().map(|place| &place.mounted))
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .context("the guard of the disks cannot be started")
}
