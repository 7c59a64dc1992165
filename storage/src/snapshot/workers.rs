//! The threads that write and read snapshot files.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::reader::{ReadDone, ReadJob, Reader};
use super::writer::{Job, Outcome, Writer};
use super::{Owner, WRITER_JOBS_MAX};
use crate::config::SNAPSHOT_READS_MAX;
use crate::disk::Disk;
use crate::signal::Signal;
use crate::worker::Worker;

type Workers = (Worker<Job, Outcome>, Worker<ReadJob, ReadDone>);

/// Without a signal, they do their work in the calls themselves.
pub fn workers<D: Disk>(
    disk: &D,
    owner: Owner,
    seed: u64,
    is_urgent: Arc<AtomicBool>,
    signal: Option<Signal>,
) -> io::Result<Workers> {
    let mut writer = Writer::new(disk.clone(), owner, seed, signal.is_some(), is_urgent);
    let mut reader = Reader::new(disk.clone(), owner);
    let writer = Worker::new(
        "snapshot-writer",
        WRITER_JOBS_MAX,
        signal.clone(),
        Box::new(move |jobs, done| jobs.drain(..).for_each(|job| done(writer.run(job)))),
    )?;
    let reader = Worker::new(
        "snapshot-reader",
        SNAPSHOT_READS_MAX,
        signal,
        Box::new(move |jobs, done| jobs.drain(..).for_each(|job| done(reader.run(&job)))),
    )?;
    Ok((writer, reader))
}
