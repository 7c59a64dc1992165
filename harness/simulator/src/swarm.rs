//! What is drawn from a seed (swarm testing, Groce et al., ISSTA 2012): the size of the cluster, its limits and
//! timers, which faults strike and how often, and what the clients do. Some seeds are calm and some are hell.

mod background;
mod clients;
mod datagrams;
mod queries;
mod reconfiguration;
mod replication;
mod savings;

use synod_engine::config::{Config, Limits, Timers};
use synod_engine::ids::{REPLICAS_MAX, ReplicaId, ReplicaSet};
use synod_engine::quorum::Quorums;

use crate::faults::{Fault, FaultSet};
use crate::leases;
use crate::links::LinkPlan;
use crate::random::Random;
use crate::snapshots::PARTS_READ_MAX;

pub use datagrams::CallerPlan;

const US: u64 = 1_000;
const MS: u64 = 1_000_000;
const S: u64 = 1_000_000_000;
const KIB: usize = 1 << 10;

/// What one fault adds to a plan is drawn from a stream of its own.
const AHEAD_STREAM: u64 = 50;

/// The same of how much the places of snapshots take at once.
const STORE_STREAM: u64 = 51;

/// The same of how much links carry.
const WIDTH_STREAM: u64 = 53;

/// The same of whether dead processes are reported.
const REPORTS_STREAM: u64 = 52;

/// Whether a fault strikes is drawn from one stream for all that came before this one, and for each later one from its
/// own: so a seed keeps its cluster, limits and clients when a fault is added.
const FIRST_DRAWN_ALONE: Fault = Fault::Reinitialised;
const FAULT_STREAM: u64 = 500;

/// The same of the seeds in which voters change.
const CHANGE_STREAM: u64 = 60;
const CHANGE_SEEDS: u64 = 100;

/// The same of the seeds in which clients have a quota. Those below are as they were: in each of some tests, one fault has to
/// strike.
const QUOTA_STREAM: u64 = 61;
const QUOTA_SEEDS: u64 = 50;
const FIRST_QUOTA_SEED: u64 = 100;

/// The golden traces are of seeds below this one.
const FIRST_QUERY_SEED: u64 = 10;

/// The same of which replica is to lead, in so many of the seeds in which leaders hand over.
const PREFERENCE_STREAM: u64 = 59;
const PREFERENCE_SEEDS: u64 = 300;

/// Everything that one simulation is.
#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    pub replicas: u8,
    /// So many of them found the cluster. The others have an empty disk and may be added.
    pub founders: u8,
    pub quorums: Quorums,
    pub timers: Timers,
    pub limits: Limits,
    /// Whether each replica gets other limits than those whenever it starts.
    pub reconfigures: bool,
    /// Whether reads and snapshots are out of step with the event loop, as those of production's threads are.
    pub has_background: bool,
    pub segment_bytes: u64,
    pub segments_ready: usize,
    pub writes_in_flight_max: usize,
    /// Parts of snapshots that are read at once at most.
    pub parts_read_max: usize,
    pub links: LinkPlan,
    /// Whoever sends something to a process that has ended learns that it has.
    pub reports_dead: bool,
    /// Links carry datagrams up to this size, between the production drivers of QUIC. Otherwise they carry frames.
    pub datagram_bytes: Option<u16>,
    /// Clients that come at once, if links carry datagrams.
    pub callers: Option<CallerPlan>,
    /// A write takes this long, and the mean of what is added to it, in nanoseconds.
    pub disk_min_ns: u64,
    pub disk_jitter_ns: u64,
    /// What arrives within this time is taken in one turn.
    pub turn_ns: u64,
    pub clients: Vec<ClientPlan>,
    /// Whether clients have some of their commands acknowledged before these are durable.
    pub replicates: bool,
    /// Mean pause between the queries of a client, if there are any.
    pub query_every_ns: Option<u64>,
    /// Whether leaders may have leases ([`leases`]).
    pub leases: bool,
    pub client_delay_ns: u64,
    /// Other leaders hand over to this replica.
    pub preferred_leader: Option<ReplicaId>,
    /// Which faults strike.
    pub faults: FaultSet,
    /// Mean time between two strikes of each fault that is scheduled, in nanoseconds.
    pub every_ns: u64,
    /// How long the faults strike before a quorum is healed, in nanoseconds of simulated time.
    pub storm_ns: u64,
    /// How long the simulation lasts at least.
    pub virtual_ns: u64,
    /// A replica whose state machine goes wrong, unseen by its clients and by the checkers.
    pub misapplies: Option<Misapplies>,
}

/// After so many commands of its life, the state machine of `replica` executes one that nobody sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Misapplies {
    pub replica: ReplicaId,
    pub after: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct ClientPlan {
    /// Commands without reply at most.
    pub window: u32,
    /// Commands submitted at once at most.
    pub run: u32,
    pub value_bytes: u64,
    pub keys: u64,
    /// Mean pause between submissions.
    pub think_ns: u64,
    pub retry_after_ns: u64,
}

/// What the command line leaves open to the seed.
#[derive(Clone, Debug)]
pub struct Bounds {
    /// The sizes to choose from.
    pub replicas: Vec<u8>,
    pub faults: FaultSet,
    pub virtual_ns: u64,
}

impl Default for Bounds {
    fn default() -> Bounds {
        Bounds {
            replicas: vec![3, 5, 7],
            faults: FaultSet::ALL,
            virtual_ns: 60 * S,
        }
    }
}

/// How bad a seed is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Intensity {
    None,
    /// A few kinds of faults, now and then.
    Some,
    /// Most kinds, all the time.
    High,
}

impl Plan {
    /// A cluster on a quiet network with the production timers and limits, without faults or clients.
    pub fn calm(replicas: u8, seed: u64) -> Plan {
        Plan {
            seed,
            replicas,
            founders: replicas,
            quorums: Quorums::majority(replicas),
            timers: Timers::default(),
            limits: small_limits(64 * KIB as u64),
            reconfigures: false,
            has_background: false,
            segment_bytes: 64 * KIB as u64,
            segments_ready: 1,
            writes_in_flight_max: 4,
            parts_read_max: PARTS_READ_MAX,
            links: LinkPlan {
                delay_min_ns: 50 * US,
                jitter_ns: 5 * US,
                loss: 0,
                repeat: 0,
                tail: 0,
                tail_ns: 0,
                reorders: false,
                bytes_per_s: None,
            },
            reports_dead: false,
            datagram_bytes: None,
            callers: None,
            disk_min_ns: 100 * US,
            disk_jitter_ns: 10 * US,
            turn_ns: 10 * US,
            clients: Vec::new(),
            replicates: false,
            query_every_ns: None,
            leases: false,
            client_delay_ns: 50 * US,
            preferred_leader: None,
            faults: FaultSet::NONE,
            every_ns: S,
            storm_ns: 0,
            virtual_ns: 0,
            misapplies: None,
        }
    }

    pub fn draw(seed: u64, bounds: &Bounds) -> Plan {
        let random = &mut Random::new(seed, 0);
        let replicas = random.one_of(&bounds.replicas);
        let intensity = random.one_of(&[
            Intensity::None,
            Intensity::Some,
            Intensity::Some,
            Intensity::High,
            Intensity::High,
        ]);
        let mut plan = Plan::calm(replicas, seed);
        plan.draw_faults(intensity, bounds.faults, random);
        plan.draw_cluster(random);
        plan.draw_network(random);
        plan.draw_clients(random);
        plan.draw_ahead(seed);
        plan.reports_dead = Random::new(seed, REPORTS_STREAM).permille(500);
        plan.draw_datagrams(seed, bounds.faults);
        plan.draw_quotas(seed);
        plan.draw_replication(seed);
        plan.draw_savings(seed);
        plan.draw_reconfiguration(seed);
        plan.draw_background(seed);
        plan.draw_queries(seed, bounds.faults);
        let preference = &mut Random::new(seed, PREFERENCE_STREAM);
        if plan.faults.contains(Fault::Transfer) && preference.permille(PREFERENCE_SEEDS) {
            let replica = 1 + preference.below(u64::from(replicas)) as u8;
            plan.preferred_leader = Some(ReplicaId(replica));
        }
        plan.every_ns = match intensity {
            Intensity::None | Intensity::Some => random.one_of(&[8 * S, 20 * S]),
            Intensity::High => random.one_of(&[2 * S, 5 * S, 10 * S]),
        };
        plan.draw_changes(seed, bounds.faults);
        plan.virtual_ns = bounds.virtual_ns;
        plan.storm_ns = bounds.virtual_ns / 6 * 5;
        plan
    }

    fn draw_faults(&mut self, intensity: Intensity, allowed: FaultSet, random: &mut Random) {
        let share = match intensity {
            Intensity::None => 0,
            Intensity::Some => 250,
            Intensity::High => 600,
        };
        for fault in Fault::ALL {
            // Drawn for each, allowed or not: what one seed does with a fault does not depend on the others.
            let drawn = if fault < FIRST_DRAWN_ALONE {
                random.below(1000)
            } else {
                Random::new(self.seed, FAULT_STREAM + fault as u64).below(1000)
            };
            let on = drawn < share;
            if on && allowed.contains(fault) {
                self.faults.insert(fault);
            }
        }
    }

    fn draw_cluster(&mut self, random: &mut Random) {
        let segment_bytes = random.one_of(&[16u64, 16, 24, 32, 48, 64, 128]) << 10;
        self.segment_bytes = segment_bytes;
        self.segments_ready = random.between(1, 3) as usize;
        self.writes_in_flight_max = random.one_of(&[1, 2, 4, 8]);
        // Fewer than one peer asks for at once: some have to wait.
        self.parts_read_max =
            Random::new(self.seed, STORE_STREAM).one_of(&[3, PARTS_READ_MAX, PARTS_READ_MAX]);
        self.limits = small_limits(segment_bytes);
        if random.permille(500) {
            self.limits.window_slots_max = random.one_of(&[1, 2, 7, 64]);
            self.limits.cache_bytes_max = random.one_of(&[0, 512, 4 * KIB, 64 * KIB]);
            self.limits.fetch_bytes_max = random.one_of(&[500, 4_000, 30_000]);
        }
        let batch = self.limits.batch_bytes_max;
        self.limits.unsynced_bytes_max = random.one_of(&[batch, 2 * batch, 256 * KIB]);
        self.draw_snapshots(random);
        let scale = random.one_of(&[(1, 1), (1, 1), (1, 3), (3, 1)]);
        let scaled = |ns: u64| ns * scale.0 / scale.1;
        let timers = Timers::default();
        self.timers = Timers {
            heartbeat_ns: scaled(timers.heartbeat_ns),
            election_timeout_ns: scaled(timers.election_timeout_ns),
            election_jitter_ns: scaled(timers.election_jitter_ns),
            retransmit_ns: scaled(timers.retransmit_ns),
            disk_stall_ns: scaled(timers.disk_stall_ns),
            ..timers
        };
        let flexible = random.permille(100);
        let prepare = self.replicas - random.below(u64::from(self.replicas).div_ceil(2)) as u8;
        if flexible {
            self.quorums = Quorums {
                replicas: self.replicas,
                prepare,
                accept: self.replicas - prepare + 1,
            };
        }
        self.disk_min_ns = random.one_of(&[20 * US, 100 * US, MS]);
        self.disk_jitter_ns = random.one_of(&[10 * US, 500 * US, 5 * MS]);
        self.turn_ns = random.one_of(&[5 * US, 50 * US, 500 * US]);
    }

    /// Most seeds take snapshots every few dozen slots, so that trimming, recycling and catch-up by snapshot are the
    /// rule.
    fn draw_snapshots(&mut self, random: &mut Random) {
        let distances = [1 << 12, 1 << 13, 20_000, 50_000, 200_000, 1 << 40];
        self.limits.snapshot_distance_bytes = random.one_of(&distances);
        // Some logs end with the snapshots, and some go further back.
        self.limits.log_kept_bytes = match self.limits.snapshot_distance_bytes {
            distance @ (8_192 | 50_000) => 2 * distance,
            _ => 0,
        };
        self.limits.snapshot_step_bytes = random.one_of(&[1, 200, 5_000]);
        self.limits.snapshot_kept_bytes_max = random.one_of(&[2_000, 1 << 20, 1 << 20]);
        self.limits.snapshot_backlog_bytes_max = random.one_of(&[1, 1_000, 1 << 20]);
        self.limits.snapshot_part_bytes = random.one_of(&[300, 1_000, 10_000]);
        self.limits.snapshot_bytes_per_s = random.one_of(&[1 << 18, 1 << 30]);
        self.limits.snapshot_pin_bytes_max = random.one_of(&[1_000, 100_000, 1 << 30]);
    }

    /// Snapshots that come close behind each other, and leaders that propose far ahead: so a peer's snapshot ends among
    /// the slots of which a deposed leader holds values that were never chosen.
    fn draw_ahead(&mut self, seed: u64) {
        let random = &mut Random::new(seed, AHEAD_STREAM);
        if !self.faults.contains(Fault::SnapshotAhead) || !random.permille(700) {
            return;
        }
        self.timers.slot_pace_ns = random.one_of(&[1_000, 10_000]);
        self.limits.window_slots_max = random.one_of(&[7, 64, 64]);
        self.limits.snapshot_distance_bytes = random.one_of(&[500, 1_000, 2_000]);
        self.limits.snapshot_step_bytes = 5_000;
        self.limits.snapshot_kept_bytes_max = 1 << 20;
        self.limits.snapshot_backlog_bytes_max = 1 << 20;
    }

    /// Some leaders take in little of all clients together, which have no names here.
    fn draw_quotas(&mut self, seed: u64) {
        let random = &mut Random::new(seed, QUOTA_STREAM);
        if seed >= FIRST_QUOTA_SEED && random.permille(QUOTA_SEEDS) {
            self.limits.identity_bytes_max = random.one_of(&[1, 300, 3_000]);
        }
    }

    /// In some seeds the voters change: there is one replica more than needed, and who is removed is added again. Faults
    /// that are made for a certain quorum do not strike there.
    fn draw_changes(&mut self, seed: u64, allowed: FaultSet) {
        self.faults = self.faults.without(Fault::VoterChange);
        let random = &mut Random::new(seed, CHANGE_STREAM);
        // In every seed if somebody asks for it by name.
        let changes = match allowed == FaultSet::ALL {
            true => seed >= FIRST_QUERY_SEED && random.permille(CHANGE_SEEDS),
            false => allowed.contains(Fault::VoterChange),
        };
        if !changes || self.replicas == REPLICAS_MAX {
            return;
        }
        self.faults.insert(Fault::VoterChange);
        for fault in [
            Fault::Reinitialised,
            Fault::CarelessLeader,
            Fault::NewestLost,
            Fault::RivalLeaders,
        ] {
            self.faults = self.faults.without(fault);
        }
        self.replicas += 1;
    }

    fn draw_network(&mut self, random: &mut Random) {
        let base = random.one_of(&[20 * US, 100 * US, MS, 10 * MS]);
        let loss = random.between(1, 300) * random.one_of(&[1, 1, 10]) / 10;
        let repeat = random.between(1, 500) * random.one_of(&[1, 1, 10]) / 10;
        let tail = random.between(1, 100);
        let tail_ns = random.one_of(&[10, 30, 100]) * MS;
        let on = |fault| u64::from(self.faults.contains(fault));
        self.links = LinkPlan {
            delay_min_ns: base,
            jitter_ns: base / random.one_of(&[1, 4, 16]),
            loss: loss.max(1) * on(Fault::Loss),
            repeat: repeat.max(1) * on(Fault::Duplication),
            tail: tail * on(Fault::Delay),
            tail_ns,
            reorders: self.faults.contains(Fault::Reordering),
            bytes_per_s: self.faults.contains(Fault::NarrowLinks).then(|| {
                let widths = [100_000, 300_000, 1_000_000];
                Random::new(self.seed, WIDTH_STREAM).one_of(&widths)
            }),
        };
        self.client_delay_ns = random.one_of(&[20 * US, 200 * US, 2 * MS]);
    }

    /// Scheduled faults strike on average this often.
    pub fn interval_ns(&self, fault: Fault) -> u64 {
        let times = match fault {
            // These need a whole election or recovery to show what they do.
            Fault::QuorumLoss | Fault::ConstrainedElection | Fault::Chained => 2,
            Fault::RestartStorm | Fault::Wipe | Fault::DiskFull | Fault::SyncError => 3,
            Fault::Overload | Fault::AbandonedSession | Fault::SnapshotRot => 2,
            Fault::Eviction | Fault::Reinitialised | Fault::ConnectStorm => 4,
            Fault::CarelessLeader | Fault::NewestLost => 3,
            Fault::StatusFlood | Fault::Visitors => 2,
            Fault::DiskFreeze | Fault::DiskLimp | Fault::DataCut => 2,
            Fault::BitRot | Fault::MisdirectedWrite | Fault::LostWrite => 2,
            _ => 1,
        };
        self.every_ns * times
    }

    pub fn config(&self, replica: ReplicaId, life: u64) -> Config {
        let mut config = Config::new(replica, self.founders, self.seed ^ life << 40);
        config.peers = ReplicaSet::first(self.replicas);
        config.quorums = self.quorums;
        config.preferred_leader = self.preferred_leader;
        config.timers = self.timers;
        config.timers.lease = leases::terms(self.leases.then_some(self.seed), replica, life);
        config.limits = self.limits_of(replica, life);
        config
    }

    /// Replicas that may be impaired (their disk damaged and not repaired, or wiped and not readmitted) at one time.
    ///
    /// This is what the promise covers: a chosen value is durable on an accept quorum, so with at most
    /// `accept - 1` copies gone one is left; a leader needs a prepare quorum of voters, so at most
    /// `founders - prepare` may be without a vote; and never more than a minority.
    pub fn impaired_max(&self) -> usize {
        let quorums = &self.quorums;
        let most = (quorums.accept - 1)
            .min(self.founders - quorums.prepare)
            .min((self.founders - 1) / 2);
        usize::from(most)
    }

    /// Replicas that must work for progress.
    pub fn working_min(&self) -> usize {
        self.quorums.connected()
    }
}

/// Limits that fit segments of this size, and that small clusters meet.
fn small_limits(segment_bytes: u64) -> Limits {
    let batch = segment_bytes as usize / 2 - KIB;
    Limits {
        window_slots_max: 256,
        window_bytes_max: 256 * KIB,
        peer_bytes_max: 256 * KIB,
        reference_bytes_min: 100,
        relay_bytes_per_s_min: 0,
        unsynced_bytes_max: 256 * KIB,
        batch_bytes_max: batch,
        request_bytes_max: batch,
        command_bytes_max: 4 * KIB,
        intake_bytes_max: batch + 4 * KIB,
        // Nobody can have so much, unless a seed says otherwise.
        identity_bytes_max: usize::MAX,
        cache_bytes_max: 256 * KIB,
        fetch_bytes_max: 64 * KIB,
        fetches_max: 4,
        throttle_percent: 0,
        // None, unless a seed says otherwise.
        snapshot_distance_bytes: 1 << 40,
        log_kept_bytes: 0,
        snapshot_step_bytes: 1_000,
        snapshot_kept_bytes_max: 1 << 20,
        snapshot_backlog_bytes_max: 64 * KIB,
        snapshot_part_bytes: 4_000,
        snapshot_bytes_per_s: 1 << 30,
        snapshot_pin_bytes_max: 1 << 20,
        state_hash_slots: 16,
    }
}
