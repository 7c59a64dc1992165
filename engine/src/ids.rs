//! One newtype per quantity, so that a slot can never be passed where a round is expected.

use std::fmt;
use std::num::NonZero;

/// The maximum size of a cluster: a [`ReplicaSet`] is 16 bits wide, and there is no replica 0.
pub const REPLICAS_MAX: u8 = 15;

/// A table that is consulted for every request, by an id that the cluster has handed out. The standard hasher takes longer than the
/// lookup, to withstand keys that an attacker chooses. Tables of such keys, like tokens, keep it.
pub type IdMap<K, V> = std::collections::HashMap<K, V, hashbrown::DefaultHashBuilder>;

/// A replica of the cluster, numbered from 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ReplicaId(pub u8);

/// A set of replicas as a bit mask: bit `i` represents replica `i`.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct ReplicaSet(pub u16);

/// A proposal number. Ballots are ordered by round, then by replica, so that two replicas never share one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Ballot {
    /// Increases with every candidacy.
    pub round: u64,
    /// The replica that the ballot belongs to.
    pub replica: ReplicaId,
}

/// A position in the replicated log. The first slot is 1; 0 means "none yet".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Slot(pub u64);

/// The sequence number of a record in one replica's WAL. The first is 1; 0 means "none yet".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Lsn(pub u64);

/// A client session, identified by the log position that opened it. 0 is never a session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SessionId(pub u64);

/// The number of a command within its session, from 1. A retry keeps its number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct CommandNumber(pub u64);

/// The incarnation of a replica's disk: 0 for a founding member, otherwise a random number generated for each new
/// disk. The numbers are not ordered; the order of incarnations is that of the log slots that readmitted them.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Incarnation(pub u64);

/// A client connection of this process, numbered by the transport. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// The owner of a client: a hash of the name in its certificate, or 0 if it has none.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Owner(pub u64);

/// The identity of a cluster, generated at random when it is created.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ClusterId(pub u128);

/// The name of a state machine, of at most eight bytes. All disks and processes of a cluster must agree on it:
/// replicas with different state machines would agree on the commands but not on their effects.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct MachineName(pub [u8; 8]);

/// Nanoseconds of a monotonic clock with an arbitrary origin.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Time(pub u64);

impl Ballot {
    /// Lower than any ballot in use.
    pub const ZERO: Ballot = Ballot {
        round: 0,
        replica: ReplicaId(0),
    };
}

impl Slot {
    /// No slot yet.
    pub const ZERO: Slot = Slot(0);
    /// The highest possible slot: a session id has 48 bits for the slot that opened it, and one value is reserved for
    /// [`SessionId::MEMBERS`]. Even a thousand slots per millisecond would take nine years to get there. Slots
    /// received from peers or read from disk are checked against it.
    pub const MAX: Slot = Slot((1 << 48) - 2);

    /// The next slot. Saturates, because a message may contain any slot until it has been validated.
    pub fn next(self) -> Slot {
        Slot(self.0.saturating_add(1))
    }

    /// The previous slot; for "none yet" that is "none yet".
    pub fn previous(self) -> Slot {
        Slot(self.0.saturating_sub(1))
    }
}

impl Lsn {
    /// No record yet.
    pub const ZERO: Lsn = Lsn(0);

    /// The number of the next record.
    pub fn next(self) -> Lsn {
        Lsn(self.0 + 1)
    }
}

impl CommandNumber {
    /// Saturates, because clients may send any number.
    pub fn plus(self, count: u32) -> CommandNumber {
        CommandNumber(self.0.saturating_add(u64::from(count)))
    }
}

impl SessionId {
    /// The low bits of an id, which number the sessions opened by one slot.
    pub const OPENS_PER_SLOT_BITS: u32 = 16;

    /// The slot that opened this session.
    pub fn opened_in(self) -> Slot {
        Slot(self.0 >> Self::OPENS_PER_SLOT_BITS)
    }

    /// No session.
    pub const NONE: SessionId = SessionId(0);
    /// Marks entries about the membership. No client session ever has this id.
    pub const MEMBERS: SessionId = SessionId(u64::MAX);
}

impl Owner {
    /// The owner of clients whose certificate has no name.
    pub const UNNAMED: Owner = Owner(0);

    /// The owner with this name.
    pub fn named(name: &str) -> Owner {
        Owner(xxhash_rust::xxh3::xxh3_64(name.as_bytes()))
    }
}

impl MachineName {
    /// For processes without a state machine, such as clients and most tests.
    pub const NONE: MachineName = MachineName([0; 8]);

    /// # Panics
    /// If the name is longer than eight bytes.
    pub const fn new(name: &str) -> MachineName {
        let name = name.as_bytes();
        assert!(name.len() <= 8, "the name of a state machine is too long");
        let mut bytes = [0; 8];
        let mut at = 0;
        while at < name.len() {
            bytes[at] = name[at];
            at += 1;
        }
        MachineName(bytes)
    }
}

/// Quoted, as in a configuration file. Names from peers and disks may contain anything, so control characters are
/// escaped.
impl fmt::Display for MachineName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.0.split(|byte| *byte == 0).next().unwrap_or_default();
        write!(f, "\"{}\"", name.escape_ascii())
    }
}

impl fmt::Debug for MachineName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl Incarnation {
    /// The disk that a replica had when the cluster was created.
    pub const FOUNDING: Incarnation = Incarnation(0);
}

impl Time {
    /// This time plus some nanoseconds.
    pub fn plus(self, nanos: u64) -> Time {
        Time(self.0.saturating_add(nanos))
    }

    /// Nanoseconds since `earlier`, or 0 if `earlier` is in fact later.
    pub fn since(self, earlier: Time) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// The earliest of some times, if there is any. Each turn asks for many of these, and `flatten().min()` takes several times as long.
#[inline]
pub fn earliest<T: Ord + Copy>(times: &[Option<T>]) -> Option<T> {
    times.iter().fold(None, |first, time| match (first, *time) {
        (Some(first), Some(time)) => Some(first.min(time)),
        (first, time) => first.or(time),
    })
}

impl ReplicaSet {
    /// The empty set.
    pub const EMPTY: ReplicaSet = ReplicaSet(0);

    /// The set of one replica.
    pub fn one(replica: ReplicaId) -> ReplicaSet {
        let mut set = ReplicaSet::EMPTY;
        set.insert(replica);
        set
    }

    /// The set of replicas 1 to `count`.
    pub fn first(count: u8) -> ReplicaSet {
        assert!(count <= REPLICAS_MAX, "replica {count} is out of range");
        ReplicaSet(((1 << count) - 1) << 1)
    }

    /// Adds a replica.
    ///
    /// # Panics
    /// If the id is out of range.
    pub fn insert(&mut self, replica: ReplicaId) {
        assert!(
            replica.0 >= 1 && replica.0 <= REPLICAS_MAX,
            "replica {replica} is out of range"
        );
        self.0 |= 1 << replica.0;
    }

    /// Removes a replica, if present.
    pub fn remove(&mut self, replica: ReplicaId) {
        self.0 &= !(1 << replica.0);
    }

    /// Whether the set contains this replica.
    pub fn contains(self, replica: ReplicaId) -> bool {
        replica.0 <= REPLICAS_MAX && self.0 & (1 << replica.0) != 0
    }

    /// The set without this replica.
    pub fn without(mut self, replica: ReplicaId) -> ReplicaSet {
        self.remove(replica);
        self
    }

    /// The replicas in either set.
    pub fn union(self, other: ReplicaSet) -> ReplicaSet {
        ReplicaSet(self.0 | other.0)
    }

    /// The replicas in both sets.
    pub fn intersection(self, other: ReplicaSet) -> ReplicaSet {
        ReplicaSet(self.0 & other.0)
    }

    /// The number of replicas in the set.
    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The replicas in ascending order.
    pub fn iter(self) -> impl Iterator<Item = ReplicaId> {
        // A set from the wire may have the bit that is no replica's.
        let mut rest = self.0 & !1;
        std::iter::from_fn(move || {
            let lowest = NonZero::new(rest)?.trailing_zeros();
            rest &= rest - 1;
            Some(ReplicaId(lowest as u8))
        })
    }
}

impl FromIterator<ReplicaId> for ReplicaSet {
    fn from_iter<I: IntoIterator<Item = ReplicaId>>(replicas: I) -> ReplicaSet {
        let mut set = ReplicaSet::EMPTY;
        for replica in replicas {
            set.insert(replica);
        }
        set
    }
}

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.replica.0)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

impl fmt::Display for ReplicaSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.iter().map(|r| r.to_string()).collect();
        write!(f, "{{{}}}", names.join(","))
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Golden traces contain Debug output, so it is the short display form.
macro_rules! debug_as_display {
    ($($name:ty),*) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )*};
}
debug_as_display!(ReplicaId, Ballot, Slot, ReplicaSet, ClusterId);

macro_rules! debug_as_number {
    ($($name:ident $prefix:literal),*) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }
    )*};
}
debug_as_number!(
    Lsn "lsn",
    SessionId "session",
    CommandNumber "#",
    ClientId "client",
    Owner "owner",
    Incarnation "incarnation",
    Time "t"
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballots_order_by_round_then_replica() {
        let ballot = |round, replica| Ballot {
            round,
            replica: ReplicaId(replica),
        };
        assert!(ballot(1, 3) < ballot(2, 1));
        assert!(ballot(2, 1) < ballot(2, 2));
        assert!(Ballot::ZERO < ballot(1, 1));
    }

    #[test]
    fn replica_sets_behave_like_sets() {
        let mut set = ReplicaSet::first(3);
        assert_eq!(set.len(), 3);
        set.remove(ReplicaId(2));
        assert_eq!(set.iter().collect::<Vec<_>>(), [ReplicaId(1), ReplicaId(3)]);
        assert!(!set.contains(ReplicaId(2)));
        assert_eq!(format!("{set}"), "{r1,r3}");
    }

    #[test]
    fn any_mask_yields_its_replicas_in_order() {
        for set in (0..=u16::MAX).map(ReplicaSet) {
            let all = (1..=REPLICAS_MAX).map(ReplicaId);
            assert!(
                set.iter().eq(all.filter(|id| set.contains(*id))),
                "{}",
                set.0
            );
        }
        for count in 0..=REPLICAS_MAX {
            assert_eq!(
                ReplicaSet::first(count),
                (1..=count).map(ReplicaId).collect()
            );
        }
    }

    #[test]
    fn the_earliest_time_is_that_of_those_that_exist() {
        assert_eq!(earliest::<Time>(&[None, None]), None);
        assert_eq!(
            earliest(&[None, Some(3), None, Some(2), Some(4), None]),
            Some(2)
        );
    }
}
