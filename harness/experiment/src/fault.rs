//! What is done to a cluster while it is under load: one line of text each, on the command line, in files and in results.
//! `synod run --fault` takes them, and `synod chaos` draws them from a seed.
//!
//! ```text
//! FAULT = ACTION at TIME [for TIME]    times count from the start of the measured window
//! ACTION = VERB WHO                    see `Verb`
//!        | partition SIDE|SIDE[|SIDE…]    the links between the sides are cut
//!        | partition SHAPE                chained, quorum-loss or constrained
//!        | cut ID>ID                      nothing passes from the first replica to the second
//!        | loss 10% | duplicate 10% | delay 50ms    on all links
//! WHO = leader | follower | all | SIDE    found when the fault begins; for `transfer`, who is to lead
//! SIDE = ID[,ID…]                         a replica that no side names keeps all its links
//! TIME = 500ms | 5s | 1.5s | 2m
//! ```

mod grammar;

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use synod_engine::ids::ReplicaId;
use synod_process::numbers::short_time;

/// A killed leader returns after its successor is at work.
const ENDS_AFTER_MS: u64 = 1_000;
const ALL_RETURN_AFTER_MS: u64 = 200;
/// A run with more is a mistake of the script that wrote it.
pub const FAULTS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Fault {
    pub action: Action,
    /// From the start of the measured window.
    pub at_ms: u64,
    /// `None`: as long as is usual for what is done.
    pub for_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Replicas(Verb, Who),
    Partition(Partition),
    /// One direction, from the first to the second.
    Cut(ReplicaId, ReplicaId),
    /// Of all packets between replicas, in percent.
    Loss(u8),
    Duplicate(u8),
    /// Of every packet, in milliseconds.
    Delay(u64),
}

/// What can be done to replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    /// SIGKILL, and a restart on the same disk.
    Kill,
    /// SIGTERM, and a restart on the same disk: a leader hands over before it ends.
    Terminate,
    /// The leader hands over to this replica, or to whichever follower it chooses.
    Transfer,
    /// SIGKILL, and the disk loses, tears or reorders what was not synced.
    PowerCut,
    /// SIGSTOP, and SIGCONT.
    Stop,
    /// The disk takes nothing.
    Freeze,
    /// The disk stands still for 60 ms, again and again.
    SlowDisk,
    /// Files cannot grow, as on a full disk: the replica has to stop with exit code 3.
    FillDisk,
    /// Bytes flip in the middle of the stopped replica's WAL: it has to repair them from its peers.
    Corrupt,
    /// SIGKILL, and a restart when the others have trimmed what the replica lacks: it needs a snapshot.
    Outdate,
    /// The stopped replica loses its data, and is restarted with `--readmit`.
    Wipe,
    /// The same, but it is restarted as if it were new: its peers have to refuse it.
    Reinit,
    /// The cluster removes the replica, whose process ends by itself. It is added again with an empty disk.
    Remove,
    /// Nobody reads the replica's log, whose pipe is full.
    BlockLog,
    /// All links between the replica and the others are cut.
    Isolate,
    /// Nothing arrives at the replica.
    Deafen,
    /// Nothing that the replica sends arrives.
    Mute,
    /// Packets from and to the replica wait, and then arrive all at once.
    Hold,
    /// Its links to the other replicas carry 10 Mbit/s each way.
    Narrow,
    /// 5,000 first packets of handshakes a second arrive at its port, and no handshake is completed.
    Flood,
    /// A hundred clients connect to it at the same moment and leave, twice a second.
    ConnectStorm,
    /// Eight clients ask it a hundred times a second each, and never read an answer.
    SlowClients,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Who {
    Leader,
    /// The first replica that runs and does not lead.
    Follower,
    All,
    Replicas(BTreeSet<ReplicaId>),
}

/// Partial partitions have names since Omni-Paxos (Ng, Haridi, Carbone, EuroSys 2023).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Partition {
    /// Two sides or more, which have no replica in common.
    Sides(Vec<BTreeSet<ReplicaId>>),
    /// Each replica reaches its neighbours in a row, at whose end the leader is.
    Chained,
    /// All are connected through one that does not lead, and in no other way.
    QuorumLoss,
    /// The same, and the leader is cut off.
    Constrained,
}

/// Faults of a lane follow each other; the lanes do not wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    Replicas,
    Network,
}

impl Verb {
    /// With the words that older scripts have.
    const NAMES: [(Verb, &'static str); 23] = [
        (Verb::Kill, "kill"),
        (Verb::Terminate, "terminate"),
        (Verb::Transfer, "transfer"),
        (Verb::PowerCut, "power-cut"),
        (Verb::Stop, "stop"),
        (Verb::Freeze, "freeze"),
        (Verb::SlowDisk, "slow-disk"),
        (Verb::FillDisk, "fill-disk"),
        (Verb::Corrupt, "corrupt"),
        (Verb::Outdate, "outdate"),
        (Verb::Wipe, "wipe"),
        (Verb::Reinit, "reinit"),
        (Verb::Remove, "remove"),
        (Verb::BlockLog, "block-log"),
        (Verb::Isolate, "isolate"),
        (Verb::Deafen, "deafen"),
        (Verb::Mute, "mute"),
        (Verb::Hold, "hold"),
        (Verb::Narrow, "narrow"),
        (Verb::Flood, "flood"),
        (Verb::Flood, "crowd"),
        (Verb::ConnectStorm, "connect-storm"),
        (Verb::SlowClients, "slow-clients"),
    ];

    pub fn name(self) -> &'static str {
        let named = Verb::NAMES.iter().find(|(verb, _)| *verb == self);
        named.expect("every verb has a name").1
    }

    pub fn find(name: &str) -> Option<Verb> {
        let named = Verb::NAMES.iter().find(|(_, known)| *known == name);
        named.map(|(verb, _)| *verb)
    }

    /// Whether the replica's process ends, and is started again.
    pub fn ends_process(self) -> bool {
        matches!(self, Verb::Kill | Verb::Terminate | Verb::PowerCut) || self.costs_data()
    }

    /// Whether the others must have what the replica loses: so it is done to one at a time.
    pub fn costs_data(self) -> bool {
        matches!(
            self,
            Verb::FillDisk
                | Verb::Corrupt
                | Verb::Outdate
                | Verb::Wipe
                | Verb::Reinit
                | Verb::Remove
        )
    }

    /// Whether it is over by itself.
    pub fn ends_itself(self) -> bool {
        self.ends_process() || self == Verb::Transfer
    }

    /// Whether somebody calls the replica who should not.
    pub fn is_of_callers(self) -> bool {
        matches!(self, Verb::Flood | Verb::ConnectStorm | Verb::SlowClients)
    }

    /// Whether links are impaired.
    pub fn is_of_links(self) -> bool {
        matches!(
            self,
            Verb::Isolate | Verb::Deafen | Verb::Mute | Verb::Hold | Verb::Narrow
        )
    }
}

impl Fault {
    pub fn kill_leader(after_s: u32) -> Fault {
        Fault {
            action: Action::Replicas(Verb::Kill, Who::Leader),
            at_ms: u64::from(after_s) * 1_000,
            for_ms: None,
        }
    }

    pub fn kill_all(after_s: u32) -> Fault {
        Fault {
            action: Action::Replicas(Verb::Kill, Who::All),
            at_ms: u64::from(after_s) * 1_000,
            for_ms: None,
        }
    }

    /// How long it lasts.
    pub fn length_ms(&self) -> u64 {
        self.for_ms.unwrap_or(match &self.action {
            Action::Replicas(Verb::Kill | Verb::PowerCut, Who::All) => ALL_RETURN_AFTER_MS,
            _ => ENDS_AFTER_MS,
        })
    }

    /// When it is undone, from the start of the measured window.
    pub fn until_ms(&self) -> u64 {
        self.at_ms + self.length_ms()
    }

    /// Runs with faults of the same kinds are repeats of each other.
    pub fn kind(&self) -> String {
        let (verb, who) = match &self.action {
            // As results named it before there were other faults.
            Action::Replicas(Verb::Kill, Who::All) => return "crash-all".into(),
            Action::Replicas(verb, who) => (verb.name(), who),
            Action::Partition(Partition::Sides(_)) => return "partition".into(),
            Action::Partition(shape) => return format!("partition-{shape}"),
            Action::Cut(..) => return "cut".into(),
            Action::Loss(_) => return "loss".into(),
            Action::Duplicate(_) => return "duplicate".into(),
            Action::Delay(_) => return "delay".into(),
        };
        match who {
            Who::Replicas(_) => verb.into(),
            Who::Leader | Who::Follower | Who::All => format!("{verb}-{who}"),
        }
    }

    pub fn verb(&self) -> Option<Verb> {
        match self.action {
            Action::Replicas(verb, _) => Some(verb),
            _ => None,
        }
    }

    pub fn lane(&self) -> Lane {
        match self.is_of_links() || self.verb().is_some_and(Verb::is_of_callers) {
            true => Lane::Network,
            false => Lane::Replicas,
        }
    }

    /// Whether links between replicas are impaired.
    pub fn is_of_links(&self) -> bool {
        self.verb().is_none_or(Verb::is_of_links)
    }

    /// Whether the replicas must write to disks whose power can fail.
    pub fn is_of_power(&self) -> bool {
        self.verb() == Some(Verb::PowerCut)
    }

    /// Whether its beginning and its end wait until all replicas have caught up.
    pub fn waits_for_all(&self) -> bool {
        self.verb()
            .is_some_and(|verb| verb.costs_data() && verb != Verb::FillDisk)
    }

    /// Whether a replica can't catch up before its end.
    pub fn holds_replica_back(&self) -> bool {
        let holds_back =
            |verb: Verb| verb.ends_process() || matches!(verb, Verb::Stop | Verb::Freeze);
        self.verb().is_some_and(holds_back)
    }

    /// Whether the processes of several replicas end at once, with what they had only in memory.
    pub fn ends_several(&self) -> bool {
        match &self.action {
            Action::Replicas(verb, Who::All) => verb.ends_process(),
            Action::Replicas(verb, Who::Replicas(ids)) => verb.ends_process() && ids.len() > 1,
            _ => false,
        }
    }

    /// Whether the replicas must write to file systems that can be frozen.
    pub fn freezes_disks(&self) -> bool {
        matches!(self.verb(), Some(Verb::Freeze | Verb::SlowDisk))
    }

    /// Why the fault does not fit a run of this size and length, if it does not.
    pub fn check(&self, replicas: u8, seconds: u32) -> Result<(), String> {
        let window_ms = u64::from(seconds) * 1_000;
        if self.at_ms >= window_ms {
            return Err(format!(
                "the measured window ends after {seconds} s (--seconds)"
            ));
        }
        if self.for_ms.is_some() && self.until_ms() > window_ms {
            return Err(format!(
                "it ends after the measured window of {seconds} s (--seconds)"
            ));
        }
        if let Some(id) = self.named().find(|id| id.0 > replicas) {
            return Err(format!(
                "there is no replica {}, they are 1 to {replicas} (--replicas)",
                id.0
            ));
        }
        let of_follower = matches!(self.action, Action::Replicas(_, Who::Follower));
        if replicas == 1 && (of_follower || self.is_of_links()) {
            return Err("a cluster of one replica has neither followers nor links".into());
        }
        if let Action::Replicas(Verb::Transfer, who) = &self.action {
            let names_one = match who {
                Who::Follower => true,
                Who::Replicas(ids) => ids.len() == 1,
                Who::Leader | Who::All => false,
            };
            if !names_one {
                return Err("name the replica that is to lead, or `follower` for any".into());
            }
        }
        if replicas == 2 && matches!(self.verb(), Some(Verb::Wipe | Verb::Reinit)) {
            return Err(
                "a replica is readmitted by a quorum of the others: use --replicas 3 or more"
                    .into(),
            );
        }
        let several = match &self.action {
            Action::Replicas(verb, who) if verb.costs_data() => match who {
                Who::Leader | Who::Follower => replicas == 1,
                Who::All => true,
                Who::Replicas(ids) => ids.len() > 1 || replicas == 1,
            },
            _ => false,
        };
        match several {
            true => Err("name one replica: the others must have what it loses".into()),
            false => Ok(()),
        }
    }

    fn named(&self) -> impl Iterator<Item = ReplicaId> {
        let ids: Vec<ReplicaId> = match &self.action {
            Action::Replicas(_, Who::Replicas(ids)) => ids.iter().copied().collect(),
            Action::Partition(Partition::Sides(sides)) => sides.iter().flatten().copied().collect(),
            Action::Cut(from, to) => vec![*from, *to],
            _ => Vec::new(),
        };
        ids.into_iter()
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.action, short_time(self.at_ms))?;
        match self.for_ms {
            Some(for_ms) => write!(f, " for {}", short_time(for_ms)),
            None => Ok(()),
        }
    }
}

impl Display for Action {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Action::Replicas(verb, who) => write!(f, "{} {who}", verb.name()),
            Action::Partition(partition) => write!(f, "partition {partition}"),
            Action::Cut(from, to) => write!(f, "cut {}>{}", from.0, to.0),
            Action::Loss(percent) => write!(f, "loss {percent}%"),
            Action::Duplicate(percent) => write!(f, "duplicate {percent}%"),
            Action::Delay(ms) => write!(f, "delay {}", short_time(*ms)),
        }
    }
}

impl Display for Who {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Who::Leader => f.write_str("leader"),
            Who::Follower => f.write_str("follower"),
            Who::All => f.write_str("all"),
            Who::Replicas(ids) => f.write_str(&list(ids)),
        }
    }
}

impl Display for Partition {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Partition::Sides(sides) => {
                let sides: Vec<String> = sides.iter().map(list).collect();
                f.write_str(&sides.join("|"))
            }
            Partition::Chained => f.write_str("chained"),
            Partition::QuorumLoss => f.write_str("quorum-loss"),
            Partition::Constrained => f.write_str("constrained"),
        }
    }
}

impl From<Fault> for String {
    fn from(fault: Fault) -> String {
        fault.to_string()
    }
}

impl TryFrom<String> for Fault {
    type Error = String;

    fn try_from(text: String) -> Result<Fault, String> {
        text.parse()
    }
}

fn list(ids: &BTreeSet<ReplicaId>) -> String {
    let ids: Vec<String> = ids.iter().map(|id| id.0.to_string()).collect();
    ids.join(",")
}
