//! The families that faults are drawn from, as `--faults` names them. What is drawn is a fault in the words of `synod run
//! --fault`.

use std::ops::Range;

use clap::ValueEnum;
use serde::Serialize;
use synod_engine::ids::ReplicaId;
use synod_process::random::Random;

use crate::fault::{Action, Lane, Partition, Verb, Who};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
#[value(rename_all = "kebab-case")]
pub enum Family {
    /// SIGKILL to one replica, the leader half of the time, and a restart
    Kill,
    /// SIGTERM to one replica, the leader half of the time, and a restart; a leader hands over before it ends
    Terminate,
    /// The leader hands over to another replica
    Transfer,
    /// SIGKILL to all replicas at once, and a restart
    KillAll,
    /// The power of one replica or of all fails: SIGKILL, and their disks lose, tear or reorder what was not synced
    PowerCut,
    /// SIGSTOP for 0.3 to 3 s, then SIGCONT
    Stop,
    /// One replica can write no file beyond a limit, as on a full disk: it has to stop with exit code 3
    #[value(alias = "disk-full")]
    FillDisk,
    /// Bytes are flipped in the middle of a stopped replica's WAL: it has to repair them from its peers
    Corrupt,
    /// SIGKILL to one replica, and a restart when the others have trimmed what it lacks: it needs a snapshot
    #[value(alias = "away")]
    Outdate,
    /// A stopped replica loses its data and is restarted with --readmit
    Wipe,
    /// A stopped replica loses its data and is restarted with --init, as if it were new: its peers have to refuse it
    Reinit,
    /// The cluster removes a replica, a leader after it has handed over, and adds it again with an empty disk
    Remove,
    /// The disk of one replica stands still for 0.5 to 3 s; needs root, for a file system on a loop device
    #[value(alias = "frozen-disk")]
    Freeze,
    /// The disk of one replica stands still again and again, for 60 ms each time; needs root as well
    SlowDisk,
    /// Nobody reads the log of one replica, whose pipe is full
    #[value(alias = "hung-log-reader")]
    BlockLog,
    /// One replica is cut off from the others both ways
    #[value(alias = "partition")]
    Isolate,
    /// One replica, or one link, is cut in one direction
    OneWay,
    /// Some links are cut, but no replica is cut off: chained; with 4 replicas or more also quorum-loss and constrained
    Partial,
    /// A tenth of all packets are lost
    Loss,
    /// A tenth of all packets arrive twice
    Duplicate,
    /// Every packet takes 50 ms more, give or take 10
    Delay,
    /// Packets from and to one replica are held back, and then arrive all at once
    #[value(alias = "clog")]
    Hold,
    /// 5,000 handshakes a second begin at the port of one replica, and none is completed
    #[value(alias = "strangers")]
    Flood,
    /// A hundred clients connect to one replica at the same moment and leave, twice a second
    ConnectStorm,
    /// Eight clients ask one replica again and again, and never read an answer
    SlowClients,
}

impl Family {
    pub fn all() -> impl Iterator<Item = Family> {
        Family::value_variants().iter().copied()
    }

    pub fn lane(self) -> Lane {
        match self >= Family::Isolate {
            true => Lane::Network,
            false => Lane::Replicas,
        }
    }

    /// How long it lasts: for a killed replica, how long it is gone.
    pub fn lasts_ms(self) -> Range<u64> {
        match self {
            Family::Kill | Family::Terminate => 50..1_500,
            Family::Transfer => 50..300,
            Family::KillAll | Family::PowerCut => 50..800,
            Family::Stop => 300..3_000,
            // At least so long, and until it is beyond the trim floor.
            Family::Outdate => 300..900,
            Family::FillDisk | Family::Corrupt => 100..800,
            Family::Wipe | Family::Reinit | Family::Remove => 100..800,
            Family::Freeze | Family::SlowDisk | Family::BlockLog => 500..3_000,
            Family::Isolate | Family::OneWay | Family::Partial => 500..4_000,
            Family::Loss | Family::Duplicate | Family::Delay | Family::Flood => 1_000..4_000,
            Family::ConnectStorm | Family::SlowClients => 1_000..4_000,
            Family::Hold => 200..1_500,
        }
    }

    /// One of the family, in a cluster of so many replicas.
    pub fn draw(self, replicas: u8, random: &mut Random) -> Action {
        let one = ReplicaId(random.within(1..u64::from(replicas) + 1) as u8);
        let who = match random.percent(50) {
            true => Who::Leader,
            false => Who::Replicas([one].into()),
        };
        let verb = match self {
            // The leader chooses whom, since a replica drawn here may be the leader itself, or cut off.
            Family::Transfer => return Action::Replicas(Verb::Transfer, Who::Follower),
            Family::KillAll => return Action::Replicas(Verb::Kill, Who::All),
            // A machine room as often as a machine.
            Family::PowerCut if random.percent(50) => {
                return Action::Replicas(Verb::PowerCut, Who::All);
            }
            Family::OneWay => match random.below(3) {
                0 => Verb::Deafen,
                1 => Verb::Mute,
                _ => return Action::Cut(one, ReplicaId(one.0 % replicas + 1)),
            },
            Family::Partial => {
                return Action::Partition(match random.below(if replicas < 4 { 1 } else { 3 }) {
                    0 => Partition::Chained,
                    1 => Partition::QuorumLoss,
                    _ => Partition::Constrained,
                });
            }
            Family::Loss => return Action::Loss(10),
            Family::Duplicate => return Action::Duplicate(10),
            Family::Delay => return Action::Delay(50),
            Family::Kill => Verb::Kill,
            Family::Terminate => Verb::Terminate,
            Family::PowerCut => Verb::PowerCut,
            Family::Stop => Verb::Stop,
            Family::FillDisk => Verb::FillDisk,
            Family::Corrupt => Verb::Corrupt,
            Family::Outdate => Verb::Outdate,
            Family::Wipe => Verb::Wipe,
            Family::Reinit => Verb::Reinit,
            Family::Remove => Verb::Remove,
            Family::Freeze => Verb::Freeze,
            Family::SlowDisk => Verb::SlowDisk,
            Family::BlockLog => Verb::BlockLog,
            Family::Isolate => Verb::Isolate,
            Family::Hold => Verb::Hold,
            Family::Flood => Verb::Flood,
            Family::ConnectStorm => Verb::ConnectStorm,
            Family::SlowClients => Verb::SlowClients,
        };
        Action::Replicas(verb, who)
    }

    /// For questions that have the same answer for the whole family.
    pub fn example(self) -> Action {
        self.draw(3, &mut Random::new(1, 1))
    }

    /// As on the command line.
    pub fn name(self) -> String {
        let value = self.to_possible_value().expect("no family is skipped");
        value.get_name().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::Fault;

    #[test]
    fn what_is_drawn_can_be_given_to_a_run() {
        for family in Family::all() {
            for seed in 0..50 {
                let replicas = 3 + (seed % 3) as u8;
                let fault = Fault {
                    action: family.draw(replicas, &mut Random::new(seed, 1)),
                    at_ms: 1_000,
                    for_ms: Some(1_500),
                };
                let what = format!("{}: {fault}", family.name());
                assert_eq!(fault.lane(), family.lane(), "{what}");
                assert_eq!(fault.to_string().parse(), Ok(fault.clone()), "{what}");
                assert_eq!(fault.check(replicas, 10), Ok(()), "{what}");
            }
        }
    }
}
