//! The faults by name, sets of faults, and how often each one occurred.

use std::fmt;

/// A fault in a simulation. It only counts if it changed the course of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A frame between replicas is lost.
    Loss,
    /// After a reconnect, the last frames of a lane are delivered again.
    Duplication,
    /// A frame is delayed far longer than usual.
    Delay,
    /// A frame overtakes an earlier one on another lane.
    Reordering,
    /// Some links fail in one direction.
    OneWay,
    /// The replicas are divided into groups that do not hear each other.
    Partition,
    /// Only one replica, not the leader, still hears all others.
    QuorumLoss,
    /// The leader is gone and only one replica hears a quorum.
    ConstrainedElection,
    /// A chain: neighbours hear each other, the ends do not.
    Chained,
    /// A link is many times slower for a while.
    SlowLink,
    /// A link fails and recovers in quick succession.
    FlappingLink,
    /// A link stalls for seconds and then delivers everything.
    Clog,
    /// A process crashes. Unfinished writes survive in part.
    Crash,
    /// The power fails while a disk is working.
    PowerCut,
    /// After a crash, only some sectors of a write are on disk.
    TornWrite,
    /// A replica crashes repeatedly during its recovery.
    RestartStorm,
    /// A recycled segment full of valid old groups is reused.
    StaleSegment,
    /// A bit of synced data is flipped.
    BitRot,
    /// A sector of synced data contains data that belongs elsewhere.
    MisdirectedWrite,
    /// An acknowledged write never reached the disk.
    LostWrite,
    /// A disk stalls for a while.
    DiskStall,
    /// A write or sync fails.
    SyncError,
    /// The disk is full for a while.
    DiskFull,
    /// A replica loses its disk and returns with an empty one.
    Wipe,
    /// A process is suspended while its clock continues.
    Pause,
    /// A clock is up to a tenth too fast or too slow.
    ClockDrift,
    /// A clock jumps ahead.
    ClockJump,
    /// A client resends before it could have received a reply.
    ClientRetry,
    /// A client's frame is delivered again later, over another connection.
    ClientDuplicate,
    /// A client's frame arrives late over an earlier connection, after frames that were sent later.
    ClientReorder,
    /// A client loses its connections.
    ClientDisconnect,
    /// A client abandons its session with commands under way.
    AbandonedSession,
    /// Someone sends requests in the session of another client without knowing its token.
    SharedSession,
    /// Far more requests arrive than the replica can handle.
    Overload,
    /// Bits of a snapshot are flipped, or of all snapshots of a replica.
    SnapshotRot,
    /// A snapshot cannot be written.
    SnapshotFailure,
    /// So many sessions are opened that idle clients lose theirs.
    Eviction,
    /// A disk stalls for so long that the limit on unsynced bytes is reached.
    DiskFreeze,
    /// A disk is limited to a rate that is lower than what arrives.
    DiskLimp,
    /// Some links lose all values but transfer everything else.
    DataCut,
    /// A client sends status requests continuously.
    StatusFlood,
    /// A client closes its session and opens another one.
    Visitors,
    /// A replica crashes when a snapshot is durable that is ahead of its WAL, and loses the snapshot later.
    SnapshotAhead,
    /// The disk of a replica is wiped and initialised again, as if the replica were a new member of the cluster.
    Reinitialised,
    /// Old commands of a client arrive again, divided differently. Some were executed, or their session has ended.
    LateRequest,
    /// The last proposals of a crashing leader contain commands that were already executed, that leave a gap, or that
    /// are malformed.
    CarelessLeader,
    /// Only one follower receives what its leader proposes; it loses some of that, and leaders come and go.
    NewestLost,
    /// A log with a hole is damaged once more, where its replica has not read it back yet.
    DamagedAgain,
    /// Replicas are told that the process of a peer has ended, which is not true.
    FalseReport,
    /// Two leaders propose different values for the same slots, and replicas of both sides elect the next one.
    RivalLeaders,
    /// Links carry only so many bytes per second, and what is sent beyond that waits, or is dropped if too much does.
    NarrowLinks,
    /// A leader is told to hand over, perhaps to a replica that is slow or crashes.
    Transfer,
    /// A replica is added to the cluster, or removed from it.
    VoterChange,
    /// Many clients connect at the same moment, and each handshake keeps a replica busy.
    ConnectStorm,
    /// The other replicas and some clients lose a leader that has a lease, and other clients go on asking it.
    HiddenLeader,
    /// A client reads nothing for a while, and then everything that has waited for it.
    SlowClient,
    /// The MTU of some paths falls, and larger datagrams vanish without a word.
    BlackHole,
}

const FAULTS: usize = 57;

impl Fault {
    pub const ALL: [Fault; FAULTS] = [
        Fault::Loss,
        Fault::Duplication,
        Fault::Delay,
        Fault::Reordering,
        Fault::OneWay,
        Fault::Partition,
        Fault::QuorumLoss,
        Fault::ConstrainedElection,
        Fault::Chained,
        Fault::SlowLink,
        Fault::FlappingLink,
        Fault::Clog,
        Fault::Crash,
        Fault::PowerCut,
        Fault::TornWrite,
        Fault::RestartStorm,
        Fault::StaleSegment,
        Fault::BitRot,
        Fault::MisdirectedWrite,
        Fault::LostWrite,
        Fault::DiskStall,
        Fault::SyncError,
        Fault::DiskFull,
        Fault::Wipe,
        Fault::Pause,
        Fault::ClockDrift,
        Fault::ClockJump,
        Fault::ClientRetry,
        Fault::ClientDuplicate,
        Fault::ClientReorder,
        Fault::ClientDisconnect,
        Fault::AbandonedSession,
        Fault::SharedSession,
        Fault::Overload,
        Fault::SnapshotRot,
        Fault::SnapshotFailure,
        Fault::Eviction,
        Fault::DiskFreeze,
        Fault::DiskLimp,
        Fault::DataCut,
        Fault::StatusFlood,
        Fault::Visitors,
        Fault::SnapshotAhead,
        Fault::Reinitialised,
        Fault::LateRequest,
        Fault::CarelessLeader,
        Fault::NewestLost,
        Fault::DamagedAgain,
        Fault::FalseReport,
        Fault::RivalLeaders,
        Fault::NarrowLinks,
        Fault::Transfer,
        Fault::VoterChange,
        Fault::ConnectStorm,
        Fault::HiddenLeader,
        Fault::SlowClient,
        Fault::BlackHole,
    ];

    /// The names used on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Loss => "loss",
            Fault::Duplication => "duplication",
            Fault::Delay => "delay",
            Fault::Reordering => "reordering",
            Fault::OneWay => "one-way",
            Fault::Partition => "partition",
            Fault::QuorumLoss => "quorum-loss",
            Fault::ConstrainedElection => "constrained-election",
            Fault::Chained => "chained",
            Fault::SlowLink => "slow-link",
            Fault::FlappingLink => "flapping-link",
            Fault::Clog => "clog",
            Fault::Crash => "crash",
            Fault::PowerCut => "power-cut",
            Fault::TornWrite => "torn-write",
            Fault::RestartStorm => "restart-storm",
            Fault::StaleSegment => "stale-segment",
            Fault::BitRot => "bit-rot",
            Fault::MisdirectedWrite => "misdirected-write",
            Fault::LostWrite => "lost-write",
            Fault::DiskStall => "disk-stall",
            Fault::SyncError => "sync-error",
            Fault::DiskFull => "disk-full",
            Fault::Wipe => "wipe",
            Fault::Pause => "pause",
            Fault::ClockDrift => "clock-drift",
            Fault::ClockJump => "clock-jump",
            Fault::ClientRetry => "client-retry",
            Fault::ClientDuplicate => "client-duplicate",
            Fault::ClientReorder => "client-reorder",
            Fault::ClientDisconnect => "client-disconnect",
            Fault::AbandonedSession => "abandoned-session",
            Fault::SharedSession => "shared-session",
            Fault::Overload => "overload",
            Fault::SnapshotRot => "snapshot-rot",
            Fault::SnapshotFailure => "snapshot-failure",
            Fault::Eviction => "eviction",
            Fault::DiskFreeze => "disk-freeze",
            Fault::DiskLimp => "disk-limp",
            Fault::DataCut => "data-cut",
            Fault::StatusFlood => "status-flood",
            Fault::Visitors => "visitors",
            Fault::SnapshotAhead => "snapshot-ahead",
            Fault::Reinitialised => "reinitialised",
            Fault::LateRequest => "late-request",
            Fault::CarelessLeader => "careless-leader",
            Fault::NewestLost => "newest-lost",
            Fault::DamagedAgain => "damaged-again",
            Fault::FalseReport => "false-report",
            Fault::RivalLeaders => "rival-leaders",
            Fault::NarrowLinks => "narrow-links",
            Fault::Transfer => "transfer",
            Fault::VoterChange => "voter-change",
            Fault::ConnectStorm => "connect-storm",
            Fault::HiddenLeader => "hidden-leader",
            Fault::SlowClient => "slow-clients",
            Fault::BlackHole => "black-hole",
        }
    }

    pub fn of_name(name: &str) -> Option<Fault> {
        Fault::ALL.into_iter().find(|fault| fault.name() == name)
    }

    fn bit(self) -> u64 {
        1 << self as u64
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The faults that may occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultSet(u64);

/// An unknown name on the command line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no fault is called `{name}`; known are: all, none, {}", known_names())]
pub struct UnknownFault {
    pub name: String,
}

fn known_names() -> String {
    FaultSet::ALL.to_string()
}

impl FaultSet {
    pub const NONE: FaultSet = FaultSet(0);
    pub const ALL: FaultSet = FaultSet((1 << FAULTS) - 1);

    /// Parses `all`, `none`, or names separated by commas.
    pub fn parse(text: &str) -> Result<FaultSet, UnknownFault> {
        let mut set = FaultSet::NONE;
        for name in text.split(',').map(str::trim) {
            match name {
                "all" => set = FaultSet::ALL,
                "none" => {}
                name => match Fault::of_name(name) {
                    Some(fault) => set.insert(fault),
                    None => return Err(UnknownFault { name: name.into() }),
                },
            }
        }
        Ok(set)
    }

    pub fn contains(self, fault: Fault) -> bool {
        self.0 & fault.bit() != 0
    }

    pub fn insert(&mut self, fault: Fault) {
        self.0 |= fault.bit();
    }

    pub fn without(self, fault: Fault) -> FaultSet {
        FaultSet(self.0 & !fault.bit())
    }

    pub fn iter(self) -> impl Iterator<Item = Fault> {
        Fault::ALL.into_iter().filter(move |f| self.contains(*f))
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
}

/// Separated by commas, as accepted by [`FaultSet::parse`].
impl fmt::Display for FaultSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return f.write_str("none");
        }
        let names: Vec<&str> = self.iter().map(Fault::name).collect();
        f.write_str(&names.join(","))
    }
}

/// How often each fault occurred.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Strikes([u64; FAULTS]);

impl Default for Strikes {
    fn default() -> Strikes {
        Strikes([0; FAULTS])
    }
}

impl Strikes {
    pub fn note(&mut self, fault: Fault) {
        self.add(fault, 1);
    }

    pub fn add(&mut self, fault: Fault, times: u64) {
        self.0[fault as usize] += times;
    }

    pub fn of(&self, fault: Fault) -> u64 {
        self.0[fault as usize]
    }

    pub fn merge(&mut self, other: &Strikes) {
        for (mine, theirs) in self.0.iter_mut().zip(other.0) {
            *mine += theirs;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_back_and_unknown_ones_list_the_known() {
        assert_eq!(FaultSet::parse("all"), Ok(FaultSet::ALL));
        assert_eq!(FaultSet::parse("none"), Ok(FaultSet::NONE));
        assert_eq!(
            FaultSet::parse(&FaultSet::ALL.to_string()),
            Ok(FaultSet::ALL)
        );
        let some = FaultSet::parse("loss, crash").expect("both exist");
        assert_eq!(some.iter().collect::<Vec<_>>(), [Fault::Loss, Fault::Crash]);
        let message = FaultSet::parse("loss,fire")
            .expect_err("no fire")
            .to_string();
        assert!(
            message.contains("`fire`") && message.contains("torn-write"),
            "{message}"
        );
    }
}
