//! A store that lists one snapshot, and fails every read of it.

use bytes::Bytes;
use synod_engine::ids::Slot;
use synod_engine::message::SnapshotInfo;
use synod_engine::metrics::Report;
use synod_engine::seams::{Origin, SnapshotEvent, SnapshotStore};

pub struct ListedSnapshot {
    info: SnapshotInfo,
    origin: Origin,
    failed: Option<Slot>,
}

impl ListedSnapshot {
    pub fn new(info: SnapshotInfo, origin: Origin) -> ListedSnapshot {
        ListedSnapshot {
            info,
            origin,
            failed: None,
        }
    }
}

impl SnapshotStore for ListedSnapshot {
    fn complete(&self) -> &[SnapshotInfo] {
        std::slice::from_ref(&self.info)
    }

    fn begin(&mut self, _slot: Slot) {}

    fn append(&mut self, _bytes: Bytes) {}

    fn backlog(&self) -> usize {
        0
    }

    fn finish(&mut self, _checksum: u64, _origin: Origin) {}

    fn origin(&self, slot: Slot) -> Origin {
        assert_eq!(slot, self.info.slot);
        self.origin
    }

    fn abandon(&mut self) {}

    fn read(&mut self, slot: Slot, _offset: u64, _bytes_max: usize) -> bool {
        self.failed = Some(slot);
        true
    }

    fn poll(&mut self) -> Option<SnapshotEvent> {
        let (slot, why) = (self.failed.take()?, "bit rot".to_owned());
        Some(SnapshotEvent::Unreadable { slot, why })
    }

    fn drop_below(&mut self, _slot: Slot) {}

    fn report_metrics(&self, _report: &mut Report<'_>) {}
}
