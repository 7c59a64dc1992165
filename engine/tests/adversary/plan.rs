//! What a seed is about. Each of its branches leaves out some faults, so that the others come close together (Groce et al., "Swarm Testing",
//! ISSTA 2012).

use synod_engine::config::{Config, LeaseTerms};
use synod_engine::ids::{ReplicaId, ReplicaSet};
use synod_engine::quorum::Quorums;

use crate::dice::Dice;

/// A message takes one tick, and so does a write.
pub const TICK_NS: u64 = 10_000_000;

/// What stays the same throughout a seed.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub subject: Subject,
    pub quorums: Quorums,
    /// The founders, and those that may be added.
    pub nodes: u8,
    /// Whether disks only fail while the cluster can do without them. Only then must it recover.
    pub is_careful: bool,
    pub has_snapshots: bool,
    /// Whether it also has a little of the other subjects.
    pub is_mixed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Holes,
    Readmissions,
    Voters,
    Leases,
}

/// What is drawn anew for each branch. Chances are in thousandths, and for each tick unless they say otherwise.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rates {
    pub commands: u64,
    pub queries: u64,
    pub changes: u64,
    pub handovers: u64,
    pub wipes: u64,
    pub holes: u64,
    pub crashes: u64,
    /// The chance of a fault that only delays or drops.
    pub delays: u64,
    /// The chance that such a fault ends early.
    pub reliefs: u64,
    /// The chance that old messages arrive.
    pub echoes: u64,
    /// The chance that a message is lost, that it is late, and that a disk is.
    pub losses: u64,
    /// The chance of a fault just after a replica has sent something that decides much.
    pub ambushes: u64,
    /// Whether leaders, and candidates that have a promise, are not told of their deadlines.
    pub is_patient: bool,
}

impl Plan {
    pub fn draw(seed: u64, dice: &mut Dice) -> Plan {
        let (subject, founders) = match seed % 4 {
            0 => (Subject::Holes, dice.one_of(&[3, 3, 3, 5])),
            1 => (Subject::Readmissions, dice.one_of(&[3, 4, 5, 5, 5])),
            2 => (Subject::Voters, dice.one_of(&[1, 2, 3, 3, 3, 4])),
            _ => (Subject::Leases, dice.one_of(&[3, 3, 3, 5])),
        };
        let is_mixed = dice.permille(400);
        let spare = u8::from(subject == Subject::Voters) + u8::from(is_mixed);
        Plan {
            subject,
            quorums: quorums(dice, founders),
            nodes: founders + spare,
            is_careful: dice.permille(300),
            has_snapshots: dice.permille(300),
            is_mixed,
        }
    }

    pub fn rates(&self, dice: &mut Dice) -> Rates {
        let mut about = |subject, permille| match self.subject == subject {
            true => dice.one_of(&[0, permille / 4, permille]),
            false if self.is_mixed => dice.one_of(&[0, 0, 0, permille / 4]),
            false => 0,
        };
        Rates {
            holes: about(Subject::Holes, 300),
            wipes: about(Subject::Readmissions, 200),
            changes: about(Subject::Voters, 800),
            handovers: about(Subject::Leases, 500),
            commands: dice.one_of(&[0, 100, 500]),
            queries: dice.one_of(&[0, 200, 1_000]),
            crashes: dice.one_of(&[0, 0, 0, 80]),
            delays: dice.one_of(&[0, 0, 50, 200]),
            reliefs: dice.one_of(&[0, 50, 300]),
            echoes: dice.one_of(&[0, 100, 1_000]),
            losses: dice.one_of(&[0, 0, 0, 200]),
            is_patient: dice.permille(400),
            ambushes: dice.one_of(&[0, 0, 300]),
        }
    }

    /// Replicas differ in their settings, and so do the lives of one.
    pub fn config(&self, replica: ReplicaId, dice: &mut Dice) -> Config {
        let mut config = Config::new(replica, self.quorums.replicas, dice.below(u64::MAX));
        config.peers = ReplicaSet::first(self.nodes);
        config.quorums = self.quorums;
        let timers = &mut config.timers;
        timers.election_timeout_ns = 9 * TICK_NS;
        timers.election_jitter_ns = 6 * TICK_NS;
        timers.retransmit_ns = 4 * TICK_NS;
        timers.disk_stall_ns = 60 * TICK_NS;
        timers.relay_queue_ns = 0;
        if self.subject == Subject::Leases {
            timers.lease = LeaseTerms {
                interval_ns: dice.one_of(&[0, 8, 30, 100, 100, 100]) * TICK_NS,
                drift_ppm: 0,
                margin_ns: 0,
            };
        }
        let limits = &mut config.limits;
        limits.window_slots_max = 4;
        limits.relay_bytes_per_s_min = 1;
        limits.reference_bytes_min = dice.one_of(&[0, 0, usize::MAX]);
        limits.cache_bytes_max = dice.one_of(&[0, limits.cache_bytes_max]);
        limits.fetch_bytes_max = dice.one_of(&[100, limits.fetch_bytes_max]);
        if self.has_snapshots {
            limits.snapshot_distance_bytes = dice.one_of(&[1_000, 10_000]);
            limits.log_kept_bytes = dice.one_of(&[0, limits.log_kept_bytes]);
        }
        config
    }
}

fn quorums(dice: &mut Dice, replicas: u8) -> Quorums {
    let mut size = || 1 + dice.below(u64::from(replicas)) as u8;
    let (prepare, accept) = (size(), size());
    let drawn = Quorums {
        replicas,
        prepare,
        accept,
    };
    match drawn.intersect() && dice.permille(250) {
        true => drawn,
        false => Quorums::majority(replicas),
    }
}
