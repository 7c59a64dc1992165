//! A checked `replica.toml`, and what engine and storage are told because of it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use synod_engine::config::{Config, ConfigError, Limits};
use synod_engine::ids::{ClusterId, MachineName, ReplicaId};
use synod_process::failure::usage;
use synod_storage as storage;
use synod_transport::{Address, Family, Identity, PROTOCOL_VERSION, PROTOCOL_VERSION_MIN};

use crate::certificates::parse_cluster;
use crate::choices::{BackendChoice, DurabilityChoice};
use crate::client_file;
use crate::error::Error;
use crate::idle_spin::IdleSpin;
use crate::replica_file::{ReplicaFile, set};

/// Snapshots closer together would be all that a disk does.
const SNAPSHOT_DISTANCE_BYTES_FLOOR: u64 = 64 << 10;
/// A step is between two turns; this much takes about a millisecond.
const SNAPSHOT_STEP_BYTES_CEILING: usize = 1 << 20;
/// Long enough to bridge a durable write of a peer, short enough that an idle cluster sleeps.
const IDLE_SPIN_US_DEFAULT: u64 = 200;
/// With busy polling it has to bridge a whole slot under load.
const BUSY_POLL_US_DEFAULT: u64 = 1_000;
/// What the identity of a data directory and the first message between replicas have room for.
const MACHINE_NAME_BYTES_MAX: usize = 8;

/// The checked configuration of a replica that runs a certain state machine.
///
/// The name of the state machine is stored in the data directory, and replicas tell it each other when they connect.
/// So a program never applies a log that was written for another one, and different ones never form a cluster.
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// The file that this was read from, if there is one.
    pub(crate) path: Option<PathBuf>,
    #[doc(hidden)]
    pub cluster: ClusterId,
    #[doc(hidden)]
    pub file: ReplicaFile,
    /// The other replicas.
    #[doc(hidden)]
    pub peers: Vec<(ReplicaId, Address)>,
    #[doc(hidden)]
    pub engine: Config,
    #[doc(hidden)]
    pub storage: storage::Config,
}

impl ReplicaConfig {
    /// Reads and checks a `replica.toml`.
    ///
    /// `machine` is the name of the state machine: one to eight lower-case letters, digits, `-` and `_`. Choose it once,
    /// and keep it when the state machine changes in a compatible way. `kv` and `log` belong to `synod replica`.
    pub fn read(path: impl AsRef<Path>, machine: &str) -> Result<ReplicaConfig, Error> {
        ReplicaConfig::read_file(path.as_ref(), machine).map_err(|error| Error::of(&error))
    }

    /// Checks a configuration that does not come from a file. Relative paths in it start at the working directory.
    pub fn new(file: ReplicaFile, machine: &str) -> Result<ReplicaConfig, Error> {
        ReplicaConfig::check(None, file, machine)
            .map_err(|problems| Error::Setup(problems.join("; ")))
    }

    /// Reads its certificates, for connections with its cipher.
    #[doc(hidden)]
    pub fn identity(&self) -> anyhow::Result<Identity> {
        let cipher = self.file.transport.cipher.unwrap_or_default();
        Ok(self.file.certificates.load()?.with_cipher(cipher.into()))
    }

    #[doc(hidden)]
    pub fn read_file(path: &Path, machine: &str) -> anyhow::Result<ReplicaConfig> {
        let file = ReplicaFile::read(path)?;
        ReplicaConfig::check(Some(path), file, machine)
            .map_err(|problems| usage(format!("{}: {}", path.display(), problems.join("; "))))
    }

    #[doc(hidden)]
    pub fn idle_spin(&self) -> IdleSpin {
        let busy_poll = self.file.busy_poll.unwrap_or(false);
        let us = self.file.idle_spin_us.unwrap_or(match busy_poll {
            true => BUSY_POLL_US_DEFAULT,
            false => IDLE_SPIN_US_DEFAULT,
        });
        IdleSpin::new(Duration::from_micros(us), busy_poll)
    }

    /// Returns everything that is wrong with a file, not only what is met first.
    pub(crate) fn check(
        path: Option<&Path>,
        file: ReplicaFile,
        machine: &str,
    ) -> Result<ReplicaConfig, Vec<String>> {
        let mut problems = Problems::default();
        let cluster = parse_cluster(&file.cluster).map_err(|error| format!("cluster: {error}"));
        let cluster = problems.value_or(cluster, ClusterId(1));
        let machine = check_machine(machine, file.state_machine.as_deref());
        let machine = problems.value_or(machine, MachineName::NONE);
        let own = ReplicaId(file.replica);
        let (founders, peers) = problems.value_or(check_peers(&file), (1, Vec::new()));
        let mut engine = Config::new(own, founders, file.seed);
        engine.peers = peers.iter().map(|(peer, _)| *peer).collect();
        engine.machine = machine;
        engine.preferred_leader = file.preferred_leader.map(ReplicaId);
        file.timers.apply(&mut engine.timers);
        file.limits.apply(&mut engine.limits);
        problems.value_or(engine.check().map_err(of_file), ());
        problems.value_or(check_snapshots(&engine.limits), ());
        problems.value_or(check_version(&file), ());
        problems.value_or(check_clients(&file), ());
        let mut storage = storage::Config::new(file.data.clone(), cluster, own, file.seed);
        storage.machine = machine;
        storage.founders = founders;
        let distance = engine.limits.snapshot_distance_bytes;
        problems.value_or(apply_storage(&file, distance, &mut storage), ());
        if !problems.0.is_empty() {
            return Err(problems.0);
        }
        Ok(ReplicaConfig {
            path: path.map(Path::to_owned),
            cluster,
            peers,
            engine,
            storage,
            file,
        })
    }
}

/// Far more connections than a replica can serve, and few enough that no sum of their buffers overflows.
const CLIENTS_LIMIT: usize = 1_000_000;

/// What is wrong so far.
#[derive(Default)]
struct Problems(Vec<String>);

impl Problems {
    /// `instead` lets the search for further problems go on.
    fn value_or<T>(&mut self, checked: Result<T, String>, instead: T) -> T {
        checked.unwrap_or_else(|problem| {
            self.0.push(problem);
            instead
        })
    }
}

/// The state machine is that of the program. The file may only confirm it.
fn check_machine(name: &str, in_file: Option<&str>) -> Result<MachineName, String> {
    let plain =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);
    if !(1..=MACHINE_NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(plain) {
        return Err(format!(
            "`{name}` is not a name for a state machine, which has 1 to {MACHINE_NAME_BYTES_MAX} of a-z, 0-9, `-` and `_`"
        ));
    }
    match in_file {
        Some(other) if other != name => Err(format!(
            "state_machine = \"{other}\": this program has the state machine \"{name}\"; start the right program, or take \
             the right file"
        )),
        Some(_) | None => Ok(MachineName::new(name)),
    }
}

/// How many replicas founded the cluster, and the replicas other than this one.
fn check_peers(file: &ReplicaFile) -> Result<(u8, Vec<(ReplicaId, Address)>), String> {
    let own = ReplicaId(file.replica);
    let mut peers =
        client_file::replicas(&file.peers).map_err(|error| format!("[peers]: {error}"))?;
    let replicas = peers.len() as u8;
    let mut numbered = peers.iter().zip(1..);
    // Complete and the same everywhere: a table that lacks a founding member would make another quorum.
    if file.founders.is_none() && numbered.any(|((id, _), expected)| id.0 != expected) {
        return Err(format!(
            "[peers]: {replicas} replicas are listed, so their ids must be 1 to {replicas}; `founders` says how many the \
             cluster began with if others were added since"
        ));
    }
    if !peers.iter().any(|(id, _)| *id == own) {
        return Err(format!(
            "replica = {}: [peers] must list every replica, this one as well",
            file.replica
        ));
    }
    peers.retain(|(id, _)| *id != own);
    check_families(file, &peers)?;
    Ok((file.founders.unwrap_or(replicas), peers))
}

/// A socket that cannot reach a peer would dial it for ever. What is behind a name is seen when it is dialled.
fn check_families(file: &ReplicaFile, peers: &[(ReplicaId, Address)]) -> Result<(), String> {
    let listen = file.listen;
    let family = Family::of_listener(listen.ip());
    for (id, address) in peers {
        if address.socket().is_some_and(|at| !family.reaches(at)) {
            let port = listen.port();
            return Err(format!(
                "listen = \"{listen}\" is of another address family than peer {} at {address}: \
                 use listen = \"[::]:{port}\" for both, or addresses of one family everywhere",
                id.0
            ));
        }
    }
    Ok(())
}

/// The engine counts in nanoseconds, the file in milliseconds or microseconds.
fn of_file(error: ConfigError) -> String {
    match error {
        ConfigError::Limit { name, value, rule } => match name.strip_suffix("_ns") {
            Some("linger") => format!("linger_us = {}: must be {rule}", value / 1_000),
            Some(name) => format!("{name}_ms = {}: must be {rule}", value / 1_000_000),
            None => error.to_string(),
        },
        _ => error.to_string(),
    }
}

fn apply_storage(
    file: &ReplicaFile,
    distance_bytes: u64,
    storage: &mut storage::Config,
) -> Result<(), String> {
    use storage::config::{SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, SEGMENTS_RECYCLED_LIMIT};
    storage.backend = match file.backend {
        BackendChoice::Auto => storage::BackendChoice::Auto,
        BackendChoice::IoUring => storage::BackendChoice::Uring,
        BackendChoice::Blocking => storage::BackendChoice::Blocking,
    };
    storage.durability = match file.durability {
        DurabilityChoice::Sync => storage::Durability::Sync,
        DurabilityChoice::None => storage::Durability::None,
    };
    let table = &file.storage;
    set(&mut storage.segment_bytes, table.segment_bytes);
    set(&mut storage.uring_on_fuse, table.uring_on_fuse);
    set(&mut storage.segments_ready, table.segments_ready);
    set(&mut storage.segments_at_start, table.segments_at_start);
    set(
        &mut storage.writes_in_flight_max,
        table.writes_in_flight_max,
    );
    let segment = storage.segment_bytes;
    if !(SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&segment) || !segment.is_multiple_of(4096)
    {
        return Err(format!(
            "segment_bytes = {segment}: must be a multiple of 4096 from {SEGMENT_BYTES_MIN} to {SEGMENT_BYTES_MAX}"
        ));
    }
    for (name, value) in [
        ("segments_ready", storage.segments_ready),
        ("writes_in_flight_max", storage.writes_in_flight_max),
    ] {
        if !(1..=64).contains(&value) {
            return Err(format!("{name} = {value}: must be 1 to 64"));
        }
    }
    let at_start = storage.segments_at_start;
    if at_start > 64 {
        return Err(format!(
            "segments_at_start = {at_start}: must be at most 64"
        ));
    }
    storage.segments_recycled_max = table
        .segments_recycled_max
        .unwrap_or_else(|| recycled_max(distance_bytes, segment));
    if storage.segments_recycled_max > SEGMENTS_RECYCLED_LIMIT {
        return Err(format!(
            "segments_recycled_max = {}: must be at most {SEGMENTS_RECYCLED_LIMIT}",
            storage.segments_recycled_max
        ));
    }
    Ok(())
}

/// Files to keep for recycling: what one trim drops, which is the distance or, if that is more, the size of a snapshot.
fn recycled_max(distance_bytes: u64, segment_bytes: u64) -> usize {
    use storage::config::{SEGMENTS_RECYCLED_LIMIT, SEGMENTS_RECYCLED_MAX_DEFAULT};
    let dropped = usize::try_from(distance_bytes / segment_bytes).unwrap_or(usize::MAX);
    dropped
        .saturating_add(2)
        .clamp(SEGMENTS_RECYCLED_MAX_DEFAULT, SEGMENTS_RECYCLED_LIMIT)
}

fn check_version(file: &ReplicaFile) -> Result<(), String> {
    let spoken = PROTOCOL_VERSION_MIN..=PROTOCOL_VERSION;
    match file.transport.protocol_max {
        Some(version) if !spoken.contains(&version) => Err(format!(
            "protocol_max = {version}: this release speaks {} to {}",
            spoken.start(),
            spoken.end()
        )),
        Some(_) | None => Ok(()),
    }
}

/// Elsewhere 0 means that there is no limit. Here it would refuse every client, `synod admin` too.
fn check_clients(file: &ReplicaFile) -> Result<(), String> {
    match file.limits.clients_max {
        Some(clients) if !(1..=CLIENTS_LIMIT).contains(&clients) => Err(format!(
            "clients_max = {clients}: must be 1 to {CLIENTS_LIMIT}"
        )),
        Some(_) | None => Ok(()),
    }
}

/// What the store and the disk need of the engine's limits.
fn check_snapshots(limits: &Limits) -> Result<(), String> {
    let backlog = limits.snapshot_backlog_bytes_max;
    // A step may stand out by a whole piece.
    if backlog > storage::config::SNAPSHOT_BACKLOG_BYTES_MAX / 2 {
        return Err(format!(
            "snapshot_backlog_bytes_max = {backlog}: must be at most {}",
            storage::config::SNAPSHOT_BACKLOG_BYTES_MAX / 2
        ));
    }
    let step = limits.snapshot_step_bytes;
    if step > SNAPSHOT_STEP_BYTES_CEILING {
        return Err(format!(
            "snapshot_step_bytes = {step}: must be at most {SNAPSHOT_STEP_BYTES_CEILING}, or replicas pause while they take a snapshot"
        ));
    }
    let distance = limits.snapshot_distance_bytes;
    if distance < SNAPSHOT_DISTANCE_BYTES_FLOOR {
        return Err(format!(
            "snapshot_distance_bytes = {distance}: must be at least {SNAPSHOT_DISTANCE_BYTES_FLOOR}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
