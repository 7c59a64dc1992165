//! Reads values back from the segments, in the background.
//!
//! Reads bypass the page cache where writes do: none of these pages would be there, and most are needed once. The kernel then does
//! not read ahead, so groups that lie close together are read with one call.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use synod_engine::ids::Slot;
use synod_engine::message::Value;
use synod_engine::seams::WalRead;

use crate::buffer::{AlignedBuffer, PAGE_BYTES};
use crate::config::GROUP_BYTES_MAX;
use crate::disk::{Disk, OpenMode};
use crate::error::explain;
use crate::format::Sequence;
use crate::group::{self, Found};
use crate::index::{Location, Run};
use crate::record;
use crate::retries::is_shortage;
use crate::worker::Shortage;

/// The most that is read with one call.
const SPAN_BYTES_MAX: u64 = GROUP_BYTES_MAX as u64;
/// So much between two groups is read along with them, though it is not needed.
const GAP_BYTES_MAX: u64 = PAGE_BYTES as u64;

pub struct ReadJob {
    pub from: Slot,
    /// A run of consecutive slots.
    pub runs: Vec<Run>,
    pub slots_max: usize,
    /// The maximum total size of the values. A single value may exceed it.
    pub bytes_max: usize,
}

/// Reads one job after the other.
pub struct Reader<D: Disk> {
    disk: D,
    /// Segments below this one have been dropped or are about to be. What is missing there was trimmed, and is not
    /// damage.
    live_from: Arc<AtomicU64>,
    /// The one that was read last, until the job ends.
    file: Option<(Sequence, D::File)>,
    /// The group in which the last job ended, with its segment and offset. Under load a group has more than a job may return, so the
    /// next one mostly begins there. It keeps up to [`SPAN_BYTES_MAX`] in memory.
    group: Option<((Sequence, u64), Bytes)>,
}

/// A completed read. Damage found by a read is not a failure of the WAL: it ends the read early, and the caller asks
/// another replica.
pub struct ReadDone {
    pub read: WalRead,
    /// What could not be read, and where.
    pub damage: Option<String>,
}

/// Why a read ends before its last slot.
enum End {
    Enough,
    Trimmed,
    Damaged(String),
    Shortage(Shortage),
}

/// The values of one job read so far.
struct ValueBuffer {
    values: Vec<Value>,
    bytes: usize,
    slots_max: usize,
    bytes_max: usize,
}

impl ValueBuffer {
    /// The value is copied. Its group has at least a page, and may have megabytes, which nobody would count.
    fn push(&mut self, value: &[u8]) -> Result<(), End> {
        let none = self.values.is_empty();
        if !none
            && (self.bytes + value.len() > self.bytes_max || self.values.len() >= self.slots_max)
        {
            return Err(End::Enough);
        }
        self.bytes += value.len();
        self.values.push(Bytes::copy_from_slice(value));
        Ok(())
    }
}

impl<D: Disk> Reader<D> {
    pub fn new(disk: D, live_from: Arc<AtomicU64>) -> Reader<D> {
        Reader {
            disk,
            live_from,
            file: None,
            group: None,
        }
    }

    pub fn read(&mut self, job: &ReadJob) -> Result<ReadDone, Shortage> {
        let mut gathered = ValueBuffer {
            values: Vec::new(),
            bytes: 0,
            slots_max: job.slots_max,
            bytes_max: job.bytes_max,
        };
        let end = self.read_runs(&job.runs, &mut gathered);
        // A file needs a descriptor, so it is not kept when there is nothing to read.
        self.file = None;
        if let Err(End::Damaged(_)) = end {
            // The next read of the disk may give other bytes.
            self.group = None;
        }
        let damage = match end {
            Ok(()) | Err(End::Enough | End::Trimmed) => None,
            Err(End::Damaged(what)) => Some(what),
            // What has been read is not read again: the file that it came from may have had the last handle.
            Err(End::Shortage(_)) if !gathered.values.is_empty() => None,
            Err(End::Shortage(shortage)) => return Err(shortage),
        };
        Ok(ReadDone {
            read: WalRead {
                from: job.from,
                values: gathered.values,
            },
            damage,
        })
    }

    fn read_runs(&mut self, mut runs: &[Run], gathered: &mut ValueBuffer) -> Result<(), End> {
        while let Some((run, rest)) = runs.split_first()
            && let Some((place, group)) = &self.group
            && *place == (run.location.sequence, run.location.offset)
        {
            self.gather(run, group, gathered)?;
            runs = rest;
        }
        spans(runs).try_for_each(|span| self.read_span(span, gathered))
    }

    /// Reads the groups of these runs with one call, and takes their values up to the first damage.
    fn read_span(&mut self, runs: &[Run], gathered: &mut ValueBuffer) -> Result<(), End> {
        let (first, last) = (&runs[0].location, &runs[runs.len() - 1].location);
        let within = |location: &Location| {
            let start = (location.offset - first.offset) as usize;
            start..start + location.group_bytes as usize
        };
        let groups = || runs.chunk_by(|one, next| one.location.offset == next.location.offset);
        let mut buffer = AlignedBuffer::new(within(last).end);
        match self.fill(first, &mut buffer) {
            Ok(()) => {}
            Err(error) if is_shortage(&error) => {
                return Err(End::Shortage(Shortage(self.told(first, &explain(&error)))));
            }
            // A sector that can't be read must not cost the groups before it.
            Err(_) if first.offset < last.offset => {
                return groups().try_for_each(|group| self.read_span(group, gathered));
            }
            Err(error) => return Err(self.trouble(first, error.to_string())),
        }
        let sound = groups().take_while(|group| {
            let location = &group[0].location;
            let bytes = &mut buffer.as_mut_slice()[within(location)];
            let found = group::unseal(bytes, location.identity, location.offset);
            matches!(found, Found::Group(_))
        });
        let (sound, damaged) = runs.split_at(sound.map(<[Run]>::len).sum());
        let span = Bytes::from_owner(buffer);
        for run @ Run { location, .. } in sound {
            let group = span.slice(within(location));
            self.group = Some(((location.sequence, location.offset), group.clone()));
            self.gather(run, &group, gathered)?;
        }
        match damaged.first() {
            Some(run) => Err(self.trouble(&run.location, "the group is damaged".to_string())),
            None => Ok(()),
        }
    }

    /// Takes the values of one run, whose records follow each other in their group.
    fn gather(&self, run: &Run, group: &[u8], gathered: &mut ValueBuffer) -> Result<(), End> {
        let location = &run.location;
        let mut at = location.at as usize;
        let mut expected = None;
        while expected.is_none_or(|slot| slot <= run.last) {
            let raw = record::take(group.get(at..).unwrap_or_default(), location.identity)
                .map_err(|_| self.trouble(location, "the record is damaged".to_string()))?;
            if let Some((slot, value_at)) = raw.slot() {
                let follows = expected.map_or(slot <= run.first, |expected| slot == expected);
                if !follows {
                    return Err(
                        self.trouble(location, "the records are of other slots".to_string())
                    );
                }
                if slot >= run.first {
                    gathered.push(&group[at + value_at..at + raw.bytes])?;
                }
                expected = Some(slot.next());
            }
            at += raw.bytes;
        }
        Ok(())
    }

    fn fill(&mut self, location: &Location, buffer: &mut AlignedBuffer) -> std::io::Result<()> {
        let file = match &self.file {
            Some((kept, file)) if *kept == location.sequence => file.clone(),
            Some(_) | None => {
                let name = location.sequence.segment_name();
                let file = self.disk.open(&name, OpenMode::ReadGroups)?;
                self.file = Some((location.sequence, file.clone()));
                file
            }
        };
        self.disk
            .read_at(&file, location.offset, buffer.as_mut_slice())
    }

    fn trouble(&self, location: &Location, what: String) -> End {
        if location.sequence < Sequence(self.live_from.load(Ordering::Acquire)) {
            return End::Trimmed;
        }
        End::Damaged(self.told(location, &what))
    }

    fn told(&self, location: &Location, what: &str) -> String {
        let path = self.disk.path(&location.sequence.segment_name());
        let (path, offset) = (path.display(), location.offset);
        format!("reading {path}, offset {offset}: {what}")
    }
}

/// Divides runs into those that are read with one call.
fn spans(mut runs: &[Run]) -> impl Iterator<Item = &[Run]> {
    let end = |group: &Location| group.offset + u64::from(group.group_bytes);
    std::iter::from_fn(move || {
        let first = runs.first()?.location;
        let joined = runs.windows(2).take_while(|pair| {
            let (one, next) = (&pair[0].location, &pair[1].location);
            next.sequence == first.sequence
                && (one.offset..=end(one) + GAP_BYTES_MAX).contains(&next.offset)
                && end(next) - first.offset <= SPAN_BYTES_MAX
        });
        runs.split_off(..1 + joined.count())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::SegmentIdentity;
    use crate::memory::MemoryDisk;

    /// How many runs each span has. A run is given by its segment, and by the first page and the number of pages of its group.
    fn span_lengths(groups: &[(u64, u64, u32)]) -> Vec<usize> {
        let run = |&(sequence, page, pages): &(u64, u64, u32)| {
            let location = Location {
                sequence: Sequence(sequence),
                identity: SegmentIdentity(1),
                offset: page * 4096,
                group_bytes: pages * 4096,
                at: 200,
            };
            Run::one(Slot(1), location, 10)
        };
        let runs: Vec<Run> = groups.iter().map(run).collect();
        spans(&runs).map(<[Run]>::len).collect()
    }

    #[test]
    fn groups_that_lie_close_together_are_read_with_one_call() {
        assert_eq!(span_lengths(&[]), [0; 0]);
        assert_eq!(span_lengths(&[(1, 1, 2), (1, 1, 2), (1, 3, 1)]), [3]);
        assert_eq!(span_lengths(&[(1, 1, 2), (1, 4, 1), (1, 7, 1)]), [2, 1]);
        assert_eq!(span_lengths(&[(1, 1, 1), (2, 2, 1), (2, 3, 1)]), [1, 2]);
        // A newer record has replaced one in the middle of an older group.
        assert_eq!(span_lengths(&[(1, 1, 1), (1, 2, 1), (1, 1, 1)]), [2, 1]);
        let long = [(1, 1, 500), (1, 501, 12), (1, 513, 1), (1, 514, 512)];
        assert_eq!(span_lengths(&long), [2, 1, 1]);
    }

    #[test]
    fn what_is_missing_below_the_oldest_live_segment_was_trimmed() {
        let live_from = Arc::new(AtomicU64::new(5));
        let mut reader = Reader::new(MemoryDisk::new(), live_from.clone());
        let mut damage_in = |sequence| {
            let location = Location {
                sequence: Sequence(sequence),
                identity: SegmentIdentity(1),
                offset: 4096,
                group_bytes: 4096,
                at: 200,
            };
            let done = reader.read(&ReadJob {
                from: Slot(1),
                runs: vec![Run::one(Slot(1), location, 10)],
                slots_max: 1,
                bytes_max: 1,
            });
            let done = done.expect("nothing is short");
            assert!(done.read.values.is_empty() && done.read.from == Slot(1));
            done.damage.is_some()
        };
        assert_eq!([4, 5, 6].map(&mut damage_in), [false, true, true]);
        live_from.store(7, Ordering::Release);
        assert_eq!([5, 6, 7].map(damage_in), [false, false, true]);
    }
}
