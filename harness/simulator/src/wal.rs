//! The production WAL of a simulated replica, seen from both sides: the driver appends to it, the simulation decides
//! when its writes end and reads along.

use std::cell::RefCell;
use std::rc::Rc;

use synod_engine::ids::{Lsn, Slot};
use synod_engine::message::{Record, Value};
use synod_engine::metrics::Report;
use synod_engine::seams::{Wal, WalError, WalRead};
use synod_storage::WalCore;
use synod_storage::memory::MemoryBackend;

use crate::checker::Seen;

/// A handle: clones share the WAL.
#[derive(Clone)]
pub struct SimulatedWal(Rc<RefCell<Shared>>);

struct Shared {
    core: WalCore<MemoryBackend>,
    /// What was appended since the simulation looked last.
    appended: Vec<Appended>,
    /// What the WAL last claimed.
    durable: Lsn,
    /// The floor that it was told to trim to since the simulation looked last.
    trimmed: Option<Slot>,
    /// Whether reads end only when the simulation says so.
    delays_reads: bool,
    reads: Reads,
}

/// How many reads that the driver has not taken yet are in each state.
#[derive(Default)]
struct Reads {
    asked: usize,
    under_way: usize,
    ended: usize,
}

/// A record on its way into the WAL. The value is what the checkers learn proposals from.
pub struct Appended {
    pub lsn: Lsn,
    pub seen: Seen,
    pub value: Value,
}

impl SimulatedWal {
    pub fn new(core: WalCore<MemoryBackend>, durable: Lsn, delays_reads: bool) -> SimulatedWal {
        SimulatedWal(Rc::new(RefCell::new(Shared {
            core,
            appended: Vec::new(),
            durable,
            trimmed: None,
            delays_reads,
            reads: Reads::default(),
        })))
    }

    pub fn writes_under_way(&self) -> usize {
        self.0.borrow_mut().core.backend_mut().under_way()
    }

    /// Of the `i`-th write under way.
    pub fn bytes_under_way(&self, i: usize) -> usize {
        self.0.borrow_mut().core.backend_mut().bytes_under_way(i)
    }

    /// Ends the `i`-th write under way. False if it found no room, and so stays under way in its place.
    pub fn complete(&self, i: usize) -> bool {
        let mut shared = self.0.borrow_mut();
        let backend = shared.core.backend_mut();
        let before = backend.under_way();
        backend.complete(i);
        backend.under_way() < before
    }

    /// Returns how many reads were asked for since the simulation looked last.
    pub fn start_reads(&self) -> usize {
        let reads = &mut self.0.borrow_mut().reads;
        reads.under_way += reads.asked;
        std::mem::take(&mut reads.asked)
    }

    pub fn reads_under_way(&self) -> usize {
        self.0.borrow().reads.under_way
    }

    /// Ends the oldest read that is under way. False if there is none.
    pub fn complete_read(&self) -> bool {
        let reads = &mut self.0.borrow_mut().reads;
        let ending = reads.under_way.min(1);
        reads.under_way -= ending;
        reads.ended += ending;
        ending > 0
    }

    pub fn claimed_durable(&self) -> Lsn {
        self.0.borrow().durable
    }

    /// The floor that it was told to trim to since the simulation looked last.
    pub fn take_trimmed(&self) -> Option<Slot> {
        self.0.borrow_mut().trimmed.take()
    }

    pub fn take_appended(&self, into: &mut Vec<Appended>) {
        into.append(&mut self.0.borrow_mut().appended);
    }
}

impl Wal for SimulatedWal {
    fn append(&mut self, lsn: Lsn, record: &Record) {
        let mut shared = self.0.borrow_mut();
        let value = match record {
            Record::Accepted(accept) => accept.value.clone(),
            Record::Chosen { value, .. } => value.clone(),
            Record::Promised { .. } | Record::Settled { .. } | Record::Trimmed { .. } => {
                Value::new()
            }
        };
        let seen = Seen::of(record);
        shared.appended.push(Appended { lsn, seen, value });
        shared.core.append(lsn, record);
    }

    fn pending_bytes_max(&self) -> usize {
        self.0.borrow().core.pending_bytes_max()
    }

    fn submit(&mut self) {
        self.0.borrow_mut().core.submit();
    }

    fn has_backlog(&self) -> bool {
        self.0.borrow().core.has_backlog()
    }

    fn durable(&mut self) -> Result<Lsn, WalError> {
        let mut shared = self.0.borrow_mut();
        let durable = shared.core.durable()?;
        shared.durable = durable;
        Ok(durable)
    }

    fn read(&mut self, from: Slot, through: Slot, bytes_max: usize) -> bool {
        let shared = &mut *self.0.borrow_mut();
        let is_taken = shared.core.read(from, through, bytes_max);
        match shared.delays_reads {
            true => shared.reads.asked += usize::from(is_taken),
            false => shared.reads.ended += usize::from(is_taken),
        }
        is_taken
    }

    fn take_read(&mut self) -> Result<Option<WalRead>, WalError> {
        let shared = &mut *self.0.borrow_mut();
        if shared.reads.ended == 0 {
            return Ok(None);
        }
        let read = shared.core.take_read()?;
        shared.reads.ended -= usize::from(read.is_some());
        Ok(read)
    }

    fn trim(&mut self, floor: Slot) {
        let mut shared = self.0.borrow_mut();
        shared.trimmed = Some(floor);
        shared.core.trim(floor);
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        self.0.borrow().core.report_metrics(report);
    }
}
