//! Reads parts of complete snapshots for peers, in the background.

use bytes::{Bytes, BytesMut};
use synod_engine::message::SnapshotInfo;

use super::file::{Owner, SnapshotError, SnapshotFile};
use crate::disk::Disk;
use crate::retries::is_shortage;
use crate::worker::Shortage;

pub struct ReadJob {
    pub info: SnapshotInfo,
    pub offset: u64,
    pub bytes_max: usize,
}

pub struct ReadDone {
    pub info: SnapshotInfo,
    pub offset: u64,
    pub outcome: Result<Bytes, String>,
}

pub struct Reader<D: Disk> {
    disk: D,
    owner: Owner,
    /// The chunk read last, with its snapshot and number, since a transfer goes from beginning to end. The file does not stay open: a
    /// transfer may be given up at any time, and a file that was removed would keep its space.
    last: Option<(SnapshotInfo, (u64, Bytes))>,
}

impl<D: Disk> Reader<D> {
    pub fn new(disk: D, owner: Owner) -> Reader<D> {
        Reader {
            disk,
            owner,
            last: None,
        }
    }

    pub fn run(&mut self, job: &ReadJob) -> Result<ReadDone, Shortage> {
        let last = self.last.take().filter(|(info, _)| *info == job.info);
        let mut chunk = last.map(|(_, chunk)| chunk);
        let outcome = self.read(job, &mut chunk);
        if let Err(error @ SnapshotError::Io { source, .. }) = &outcome
            && is_shortage(source)
        {
            return Err(Shortage(error.to_string()));
        }
        let outcome = outcome.map_err(|error| error.to_string());
        let goes_on = |bytes: &Bytes| job.offset + (bytes.len() as u64) < job.info.bytes;
        if outcome.as_ref().is_ok_and(goes_on) {
            self.last = chunk.map(|chunk| (job.info, chunk));
        }
        Ok(ReadDone {
            info: job.info,
            offset: job.offset,
            outcome,
        })
    }

    fn read(
        &self,
        job: &ReadJob,
        chunk: &mut Option<(u64, Bytes)>,
    ) -> Result<Bytes, SnapshotError> {
        let file = SnapshotFile::open(&self.disk, self.owner, job.info.slot)?;
        if file.info() != job.info {
            let path = self.disk.path(&super::format::name(job.info.slot));
            let why = "another snapshot of its slot took its place".to_string();
            return Err(SnapshotError::Refused { path, why });
        }
        let first = file.part(job.offset, job.bytes_max, chunk)?;
        let mut next = job.offset + first.len() as u64;
        let end = job
            .info
            .bytes
            .min(job.offset.saturating_add(job.bytes_max as u64));
        if next >= end {
            return Ok(first);
        }
        let mut bytes = BytesMut::with_capacity((end - job.offset) as usize);
        bytes.extend_from_slice(&first);
        while next < end {
            let part = file.part(next, (end - next) as usize, chunk)?;
            bytes.extend_from_slice(&part);
            next += part.len() as u64;
        }
        Ok(bytes.freeze())
    }
}
