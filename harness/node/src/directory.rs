//! Creating the data directory of a replica, and why one is not used, with what to do about it.

use std::net::TcpListener;

use synod_engine::config::BATCH_BYTES_CEILING;
use synod_engine::ids::{Incarnation, ReplicaId, ReplicaSet};
use synod_process::failure::{DiskFailed, describe, usage};
use synod_process::open_files;
use synod_process::random::random_u64;
use synod_storage::OpenError;

use crate::error::Error;
use crate::exposition;
use crate::listener;
use crate::replica_config::ReplicaConfig;

impl ReplicaConfig {
    /// Creates the data directory of a replica that is new to its cluster. [`Replica::open`](crate::Replica::open) never
    /// does so by itself.
    ///
    /// This is for the first start only. A replica that lost its disk would forget what it promised, and the cluster
    /// could lose commands: use [`ReplicaConfig::readmit`] instead. Messages call the two `--init` and `--readmit`, as
    /// `synod replica` does.
    pub fn init(&self) -> Result<(), Error> {
        self.make_directory().map_err(|error| Error::of(&error))
    }

    /// Creates the data directory of a replica that lost its disk. It fetches everything from the others, and has no
    /// vote until the cluster has readmitted it.
    pub fn readmit(&self) -> Result<(), Error> {
        self.make_readmitted().map_err(|error| Error::of(&error))
    }

    fn make_directory(&self) -> anyhow::Result<()> {
        check_before_making(self)?;
        check_values(self, self.storage.segment_bytes)?;
        if !self.is_founder() {
            return self.make_later("--init");
        }
        let is_unlisted =
            |id: &ReplicaId| *id != self.engine.replica && !self.engine.peers.contains(*id);
        if let Some(ReplicaId(founder)) = ReplicaSet::first(self.engine.replicas)
            .iter()
            .find(is_unlisted)
        {
            return Err(usage(format!(
                "--init: a replica with this id would found a cluster, but [peers] lacks the founding replica {founder}; to join a \
                 cluster that exists, use --readmit"
            )));
        }
        synod_storage::init(&self.storage).map_err(|error| refused(&error, "--init"))
    }

    fn make_readmitted(&self) -> anyhow::Result<()> {
        check_before_making(self)?;
        check_values(self, self.storage.segment_bytes)?;
        // A cluster that began with one replica may have grown since.
        if self.peers.is_empty() && self.is_founder() {
            return Err(usage(
                "--readmit: the only replica of a cluster cannot be readmitted, because nobody else has its data; if others \
                 were added, list them in [peers]",
            ));
        }
        self.make_later("--readmit")
    }

    /// Whether the cluster began with this replica.
    pub(crate) fn is_founder(&self) -> bool {
        self.engine.replica.0 <= self.engine.replicas
    }

    /// For a disk that was not there when the cluster began.
    fn make_later(&self, flag: &str) -> anyhow::Result<()> {
        // A number for a new disk, unlike that of any other: what is later than what is for the log to say, not for a
        // clock. Zero is a founding member.
        let incarnation = Incarnation(random_u64()?.max(1));
        synod_storage::readmit(&self.storage, incarnation).map_err(|error| refused(&error, flag))
    }
}

/// No service manager makes a directory, so an address that this machine lacks counts as a mistake here.
fn check_before_making(config: &ReplicaConfig) -> anyhow::Result<()> {
    check(config).map_err(|error| usage(describe(&error)))
}

/// What is known at once comes before what takes long, and before a directory is made that would have to go again.
pub fn check(config: &ReplicaConfig) -> anyhow::Result<()> {
    check_open_files(config)?;
    if let Some(listen) = config.file.metrics.listen {
        TcpListener::bind(listen).map_err(|error| exposition::refused(listen, &error))?;
    }
    listener::check(config)
}

pub fn check_open_files(config: &ReplicaConfig) -> anyhow::Result<()> {
    let storage = &config.storage;
    let scrapes = config
        .file
        .metrics
        .listen
        .map_or(0, |_| exposition::FILES_MAX);
    // The active segment, those before it with writes under way, and those that are ready; one socket for everybody.
    let ready = storage.segments_ready.max(storage.segments_at_start);
    let segments = 1 + storage.writes_in_flight_max + ready;
    open_files::check(segments, 1 + scrapes)
}

/// The longest value that the segments of the data directory take, which must be a whole batch: they keep the size
/// that they were made with, whatever the configuration says since.
pub fn check_values(config: &ReplicaConfig, segment_bytes: u64) -> anyhow::Result<usize> {
    let longest = synod_storage::value_bytes_max(segment_bytes).min(BATCH_BYTES_CEILING);
    let batch = config.engine.limits.batch_bytes_max;
    let directory = config.storage.directory.display();
    if batch > longest {
        return Err(usage(format!(
            "{directory}: segments of {segment_bytes} bytes take values of up to {longest} bytes, but batch_bytes_max \
             is {batch}; lower batch_bytes_max, request_bytes_max and command_bytes_max on every replica, or make a \
             new data directory with a larger segment_bytes",
        )));
    }
    if longest < BATCH_BYTES_CEILING {
        tracing::warn!(
            "{directory}: its segments take values of up to {longest} bytes, and longer ones are refused: set the same \
             batch_bytes_max on every replica. If the log still has longer ones, this replica can't catch up before they are trimmed",
        );
    }
    Ok(longest)
}

/// Why an existing data directory cannot be opened.
pub fn not_opened(config: &ReplicaConfig, error: &OpenError) -> anyhow::Error {
    let refused = refused(error, "--init");
    match (error, &config.path) {
        // The mistake may be in the file as well as in the choice of the directory.
        (
            OpenError::WrongCluster { .. }
            | OpenError::WrongReplica { .. }
            | OpenError::WrongFounders { .. }
            | OpenError::WrongMachine { .. },
            Some(path),
        ) => refused.context(path.display().to_string()),
        _ => refused,
    }
}

/// `flag` is the one that asks for a new directory.
fn refused(error: &OpenError, flag: &str) -> anyhow::Error {
    unusable(error, &remedy(error, flag))
}

/// A disk that fails has its own exit code, at a start as at any other time. A service manager may only try again after what passes by itself.
pub fn unusable(error: &OpenError, remedy: &str) -> anyhow::Error {
    let text = format!("{error}{remedy}");
    if error.is_disk_failure() {
        DiskFailed(text).into()
    } else if error.is_worth_repeating() {
        anyhow::Error::msg(text)
    } else {
        usage(text)
    }
}

/// What the error itself does not say.
fn remedy(error: &OpenError, flag: &str) -> String {
    match error {
        OpenError::NotInitialised { .. } => {
            "; check that its disk is mounted, then start the replica with --init if it is new to the cluster, or with \
             --readmit if it was a member and lost its disk: --init would make it forget what it promised. If a restore was interrupted, repeat that instead"
                .to_owned()
        }
        OpenError::AlreadyInitialised { .. } => {
            format!("; start the replica without {flag}")
        }
        OpenError::IdentityDamaged { .. } | OpenError::Remains { .. } => {
            format!("; {}", synod_storage::READMISSION)
        }
        OpenError::NotADirectory { .. } => "; name a directory as `data`".to_owned(),
        OpenError::WrongMachine { .. } => {
            "; go back to the former state machine, or name another directory as `data`".to_owned()
        }
        OpenError::WrongFounders { found, expected, .. } => format!(
            " (by default all of [peers]); write `founders = {found}` above [peers], and change the members only with \
             `synod admin`; only if the other replicas have the data and run with `founders = {expected}`, remove the \
             directory and start this one with --readmit"
        ),
        OpenError::Io { .. }
        | OpenError::Thread { .. }
        | OpenError::Locked { .. }
        | OpenError::BeingRead { .. }
        | OpenError::Version { .. }
        | OpenError::WrongCluster { .. }
        | OpenError::WrongReplica { .. }
        | OpenError::SegmentMissing { .. }
        | OpenError::CutShort { .. }
        | OpenError::Damaged { .. }
        | OpenError::NewerFormat { .. }
        | OpenError::Link { .. }
        | OpenError::Uring(_) => String::new(),
    }
}

/// Nobody else has that state, and until the first start the log does not say that there was one. The replica would begin with an empty
/// state, and mix the two when the file is back.
pub(crate) fn lacks_backup(config: &ReplicaConfig) -> anyhow::Error {
    usage(format!(
        "{}: the snapshot that was restored here is missing or can't be used: put it back, start a release that can read it, \
         or restore another backup into an empty directory",
        config.storage.directory.display()
    ))
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;
    use synod_process::failure::exit_code;

    use super::*;

    #[test]
    fn a_start_is_only_worth_repeating_after_what_passes() {
        for (errno, expected) in [
            (Errno::NOMEM, 1),
            (Errno::NFILE, 1),
            (Errno::ACCESS, 2),
            (Errno::NOSPC, 2),
            (Errno::IO, 3),
            (Errno::BADMSG, 3),
            (Errno::UCLEAN, 3),
        ] {
            let error = OpenError::io("reading", "data".into())(errno.into());
            assert_eq!(exit_code(&unusable(&error, "")), expected, "{error}");
        }
        let (path, holder) = ("data".into(), "process 7".to_owned());
        assert_eq!(
            exit_code(&unusable(&OpenError::Locked { path, holder }, "")),
            1
        );
    }
}
