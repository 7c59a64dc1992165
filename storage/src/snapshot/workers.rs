//! The threads that write and read snapshot files.

use std::io;

use super::reader::{ReadDone, ReadJob, Reader};
use super::urgency::Urgency;
use super::writer::{Job, Outcome, Writer};
use super::{Owner, WRITER_JOBS_MAX};
use crate::config::SNAPSHOT_READS_MAX;
use crate::disk::Disk;
use crate::operator_log::OperatorLog;
use crate::signal::Signal;
use crate::worker::Worker;

type Workers = (Worker<Job, Outcome>, Worker<ReadJob, ReadDone>);

/// Without a signal, they do their work in the calls themselves.
pub fn workers<D: Disk>(
    disk: &D,
    owner: Owner,
    seed: u64,
    urgency: Urgency,
    (signal, log): (Option<Signal>, OperatorLog),
) -> io::Result<Workers> {
    let mut writer = Writer::new(disk.clone(), owner, seed, signal.is_some(), urgency);
    let mut reader = Reader::new(disk.clone(), owner);
    let writer = Worker::new(
        "snapshot-writer",
        WRITER_JOBS_MAX,
        signal.clone(),
        Box::new(move |jobs, done| jobs.drain(..).for_each(|job| done(writer.run(job)))),
    )?;
    let reader = Worker::patient(
        "snapshot-reader",
        SNAPSHOT_READS_MAX,
        (signal, log),
        move |job| reader.run(job),
    )?;
    Ok((writer, reader))
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use synod_engine::ids::{ClusterId, ReplicaId, Slot};
    use synod_engine::seams::SnapshotStore;

    use super::*;
    use crate::disk::RealDisk;
    use crate::snapshot::{Snapshots, TEMPORARY};

    #[test]
    fn a_store_that_closes_does_not_wait_for_the_steps_of_a_removal() {
        // This has no blocks, but takes a quarter of a million steps.
        const BYTES: u64 = 1 << 40;
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path(), false, true);
        let owner = Owner {
            cluster: ClusterId(1),
            replica: ReplicaId(2),
        };
        let signal = Some(Signal::new().unwrap());
        let mut store = Snapshots::open(disk.clone(), owner, 3, signal).unwrap();
        let path = disk.path(TEMPORARY);
        store.begin(Slot(4));
        wait_until(|| path.exists());
        let file = File::options().write(true).open(path).unwrap();
        let length = || file.metadata().unwrap().len();
        file.set_len(BYTES).unwrap();
        store.abandon();
        wait_until(|| length() < BYTES);
        drop(store);
        assert!(length() > RealDisk::FREED_BYTES_MAX);
    }

    fn wait_until(is_true: impl Fn() -> bool) {
        let mut tries = 0..60_000;
        while !is_true() {
            tries.next().expect("the writer has done nothing");
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
    }
}
