//! A copy-on-write walk over a collection that changes while a snapshot of it is written.

use std::collections::VecDeque;

use bytes::{BufMut, BytesMut};

/// However long a step may be, it visits no more items than this, which takes a few milliseconds.
const VISITS_MAX: usize = 1 << 17;

/// Writes a snapshot of a collection in steps, between which its items may change.
///
/// [`SnapshotWalk::begin`] determines the contents of the snapshot without visiting any item. Each
/// [`SnapshotWalk::step`] then writes some of the items. Before an item is changed or removed, its owner calls
/// [`SnapshotWalk::must_save`], and if the walk has not reached the item yet, saves its old value with
/// [`SnapshotWalk::save`]. A change therefore costs at most one copy of what it overwrites, and unchanged items are
/// never copied. For this purpose every item carries a [`Stamp`].
///
/// ```
/// use bytes::{BufMut, BytesMut};
/// use synod_engine::snapshot::{SnapshotWalk, Stamp};
///
/// struct Counters {
///     counts: Vec<(Stamp, u64)>,
///     walk: SnapshotWalk<std::ops::Range<usize>>,
/// }
///
/// impl Counters {
///     fn increment(&mut self, index: usize) {
///         let (stamp, count) = &mut self.counts[index];
///         if self.walk.must_save(stamp) {
///             self.walk.save(8, |out| out.put_u64_le(*count));
///         }
///         *count += 1;
///     }
///
///     fn write_snapshot(&mut self, bytes_max: usize, out: &mut BytesMut) -> bool {
///         self.walk.step(bytes_max, out, |index, now, out| {
///             let (stamp, count) = &mut self.counts[index];
///             if stamp.renew(now) {
///                 out.put_u64_le(*count);
///             }
///         })
///     }
/// }
///
/// let mut counters = Counters {
///     counts: vec![(Stamp::default(), 7); 3],
///     walk: SnapshotWalk::new(4096),
/// };
/// counters.walk.begin(0..3);
/// counters.increment(1);
/// let mut snapshot = BytesMut::new();
/// while counters.write_snapshot(8, &mut snapshot) {}
/// assert_eq!(&snapshot[..], [7_u64.to_le_bytes(); 3].concat());
/// ```
#[derive(Clone, Debug)]
pub struct SnapshotWalk<I> {
    part_bytes: usize,
    /// The number of the newest walk, whether it has ended or not.
    now: Stamp,
    walk: Option<Walk<I>>,
}

/// The last walk that is done with an item: it has visited the item, has a saved copy, or began before the item
/// existed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stamp(u64);

#[derive(Clone, Debug)]
struct Walk<I> {
    items: I,
    saved: VecDeque<BytesMut>,
    saved_bytes: usize,
    saved_bytes_max: usize,
    /// An item was not saved because of that limit.
    is_incomplete: bool,
}

impl Stamp {
    /// Marks an item as done for the walk `now`. Returns false if it was done already.
    pub fn renew(&mut self, now: Stamp) -> bool {
        *self != now && {
            *self = now;
            true
        }
    }
}

impl<I> SnapshotWalk<I> {
    /// Saved items are collected in buffers of about `part_bytes`, so that none is moved as a buffer grows.
    pub fn new(part_bytes: usize) -> SnapshotWalk<I> {
        SnapshotWalk {
            part_bytes,
            now: Stamp::default(),
            walk: None,
        }
    }

    /// The stamp of a new item, which is not part of the current snapshot.
    pub fn stamp(&self) -> Stamp {
        self.now
    }

    /// Whether no snapshot is being taken.
    pub fn is_idle(&self) -> bool {
        self.walk.is_none()
    }

    /// Whether the item with this stamp must be saved before it changes. If so, [`SnapshotWalk::save`] must follow.
    pub fn must_save(&self, stamp: &mut Stamp) -> bool {
        !self.is_idle() && stamp.renew(self.now)
    }

    /// Saves an item of `bytes` bytes, which `write` writes.
    pub fn save(&mut self, bytes: usize, write: impl FnOnce(&mut BytesMut)) {
        let Some(walk) = &mut self.walk else {
            return;
        };
        walk.saved_bytes += bytes;
        if walk.saved_bytes > walk.saved_bytes_max {
            walk.is_incomplete = true;
            return;
        }
        let is_full = |part: &BytesMut| part.len() + bytes > part.capacity();
        if walk.saved.back().is_none_or(is_full) {
            let part = BytesMut::with_capacity(self.part_bytes.max(bytes));
            walk.saved.push_back(part);
        }
        write(walk.saved.back_mut().expect("one was just added"));
    }

    /// Once the saved items of the current snapshot exceed `bytes_max`, they are only counted. It then has to be abandoned.
    pub fn limit(&mut self, bytes_max: usize) {
        if let Some(walk) = &mut self.walk {
            walk.saved_bytes_max = bytes_max;
        }
    }

    /// Size of the saved items that have not been written yet.
    pub fn saved_bytes(&self) -> usize {
        self.walk.as_ref().map_or(0, |walk| walk.saved_bytes)
    }

    /// Abandons the current snapshot, if any.
    pub fn end(&mut self) {
        self.walk = None;
    }
}

impl<I: Iterator> SnapshotWalk<I> {
    /// Begins a snapshot of the given items, and abandons any earlier one.
    pub fn begin(&mut self, items: I) {
        self.now.0 += 1;
        self.walk = Some(Walk {
            items,
            saved: VecDeque::new(),
            saved_bytes: 0,
            saved_bytes_max: usize::MAX,
            is_incomplete: false,
        });
    }

    /// Appends the next items to `out`, about `bytes_max` bytes but only whole items. Returns whether there are more.
    ///
    /// `write` appends one item, unless [`Stamp::renew`] says that the walk is done with it.
    ///
    /// # Panics
    /// If the saved items have exceeded their [limit](SnapshotWalk::limit).
    pub fn step(
        &mut self,
        bytes_max: usize,
        out: &mut BytesMut,
        mut write: impl FnMut(I::Item, Stamp, &mut BytesMut),
    ) -> bool {
        let Some(walk) = &mut self.walk else {
            return false;
        };
        assert!(!walk.is_incomplete, "a snapshot goes on beyond its limit");
        let start = out.len();
        // An item that adds nothing takes time as well, and there may be millions in a row. So it counts as a byte.
        for _ in 0..bytes_max.min(VISITS_MAX) {
            if out.len() - start >= bytes_max {
                break;
            }
            if let Some(part) = walk.saved.pop_front() {
                walk.saved_bytes -= part.len();
                out.put_slice(&part);
            } else if let Some(item) = walk.items.next() {
                write(item, self.now, out);
            } else {
                self.walk = None;
                return false;
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "beyond its limit")]
    fn a_snapshot_that_lacks_an_item_is_never_finished() {
        let mut walk = SnapshotWalk::new(0);
        walk.begin(0..2);
        walk.limit(7);
        walk.save(8, |_| unreachable!("there is no room for it"));
        walk.step(100, &mut BytesMut::new(), |_, _, _| {});
    }

    #[test]
    fn what_just_fits_the_limit_is_saved() {
        let (mut walk, mut out) = (SnapshotWalk::new(0), BytesMut::new());
        walk.begin(0..1);
        walk.limit(3);
        walk.save(3, |out| out.put_slice(b"old"));
        assert!(!walk.step(100, &mut out, |_, _, _| {}));
        assert_eq!(&out[..], b"old");
    }

    #[test]
    fn a_step_ends_although_its_items_add_nothing() {
        let (mut walk, mut visited) = (SnapshotWalk::new(0), 0);
        walk.begin(0..1_000_000);
        assert!(walk.step(100, &mut BytesMut::new(), |_, _, _| visited += 1));
        assert_eq!(visited, 100);
        assert!(walk.step(usize::MAX, &mut BytesMut::new(), |_, _, _| visited += 1));
        assert_eq!(visited, 100 + VISITS_MAX);
    }
}
