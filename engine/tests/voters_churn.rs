//! Replicas that come and go: cores with a disk each, in which everything else is drawn from a seed. Links lose and delay
//! messages, replicas crash, lose their disks, are added and removed. Whatever happens, nobody may learn two values for
//! one slot, and when the faults are over the cluster must go on.
//!
//! `SYNOD_SEEDS=10000 cargo test --release -p synod-engine --test voters_churn` looks longer; `SYNOD_SEED=7` repeats one.

use std::collections::{BTreeMap, VecDeque};

use bytes::{BufMut, BytesMut};
use synod_engine::config::Config;
use synod_engine::entry::{Entry, VoterChange};
use synod_engine::ids::{
    CommandNumber, Incarnation, Lsn, ReplicaId, ReplicaSet, SessionId, Slot, Time,
};
use synod_engine::message::{Chosen, Message, Record, Value};
use synod_engine::output::Output;
use synod_engine::random::SplitMix64;
use synod_engine::recovery::DiskSummary;
use synod_engine::replica::{Input, Replay, Replica};
use synod_engine::wire::client::Request;
use synod_engine::wire::client::VoterRequest;

const NODES: u8 = 6;
const TICK_NS: u64 = 5_000_000;
/// Ticks of trouble, and how long the cluster has to recover afterwards.
const TROUBLE: u64 = 6_000;
const RECOVERY: u64 = 4_000;

struct Node {
    id: ReplicaId,
    running: Option<Replica>,
    records: Vec<(Lsn, Record)>,
    durable: Lsn,
    incarnation: Incarnation,
    /// Its disk was emptied, and it has had no vote since.
    is_impaired: bool,
}

struct Cluster {
    random: SplitMix64,
    founders: u8,
    tick: u64,
    nodes: Vec<Node>,
    /// In order of sending, for each link.
    links: BTreeMap<(ReplicaId, ReplicaId), VecDeque<Message>>,
    /// The replicas that cannot be reached at the moment.
    cut: ReplicaSet,
    chosen: BTreeMap<Slot, Value>,
    command: u64,
    changes: u64,
    trouble: bool,
}

impl Cluster {
    fn new(seed: u64) -> Cluster {
        let mut random = SplitMix64::new(seed);
        let founders = 1 + random.below(4) as u8;
        let nodes = (1..=NODES).map(|id| Node {
            id: ReplicaId(id),
            running: None,
            records: Vec::new(),
            durable: Lsn::ZERO,
            incarnation: match id <= founders {
                true => Incarnation::FOUNDING,
                false => Incarnation(1 + random.below(u64::MAX - 1)),
            },
            is_impaired: false,
        });
        let mut cluster = Cluster {
            nodes: nodes.collect(),
            random,
            founders,
            tick: 0,
            links: BTreeMap::new(),
            cut: ReplicaSet::EMPTY,
            chosen: BTreeMap::new(),
            command: 0,
            changes: 0,
            trouble: true,
        };
        for at in 0..usize::from(NODES) {
            cluster.start(at);
        }
        cluster
    }

    fn now(&self) -> Time {
        Time(self.tick * TICK_NS)
    }

    fn permille(&mut self, share: u64) -> bool {
        self.random.below(1_000) < share
    }

    /// Printed if the test fails.
    fn trace(&self, at: usize, what: &str) {
        let node = &self.nodes[at];
        let running = node.running.as_ref();
        let state = running.map(|r| (r.config().voters, r.commit_index(), r.may_promise()));
        println!("{} {} {what} {state:?}", self.tick, node.id);
    }

    fn start(&mut self, at: usize) {
        let (now, founders) = (self.now(), self.founders);
        let seed = self.random.below(u64::MAX);
        let node = &mut self.nodes[at];
        let mut config = Config::new(node.id, founders, seed);
        config.limits.window_slots_max = 4;
        config.peers = ReplicaSet::first(NODES);
        let mut replay = Replay::new(config);
        let mut out = Output::default();
        for (_, record) in &node.records {
            replay.record(record.clone(), &mut out);
        }
        let disk = DiskSummary {
            incarnation: node.incarnation,
            last: node.durable,
            ..DiskSummary::default()
        };
        let mut replica = replay.finish(now, &disk, &[]);
        replica.begin_as_newcomer(now);
        node.running = Some(replica);
        self.trace(at, "starts");
        self.learn(out.chosen);
    }

    fn crash(&mut self, at: usize) {
        self.trace(at, "ends");
        let node = &mut self.nodes[at];
        node.running = None;
        let durable = node.durable;
        node.records.retain(|(lsn, _)| *lsn <= durable);
    }

    fn wipe(&mut self, at: usize) {
        self.crash(at);
        let incarnation = Incarnation(1 + self.random.below(u64::MAX - 1));
        let node = &mut self.nodes[at];
        node.records.clear();
        node.durable = Lsn::ZERO;
        node.incarnation = incarnation;
        self.trace(at, "has an empty disk");
    }

    fn learn(&mut self, chosen: Vec<(Slot, Value)>) {
        for (slot, value) in chosen {
            let known = self.chosen.entry(slot).or_insert_with(|| value.clone());
            assert_eq!(*known, value, "two values were chosen for {slot}");
        }
    }

    fn step(&mut self, at: usize, input: Input) {
        let now = self.now();
        let mut out = Output::default();
        if let Some(running) = &mut self.nodes[at].running {
            running.step(now, input, &mut out);
            self.collect(at, out);
        }
    }

    fn collect(&mut self, at: usize, out: Output) {
        let from = self.nodes[at].id;
        self.nodes[at].records.extend(out.records);
        for outgoing in out.messages {
            for to in outgoing.to.iter() {
                let link = self.links.entry((from, to)).or_default();
                link.push_back(outgoing.message.clone());
            }
        }
        self.learn(out.chosen);
        // What has left the memory of a replica is chosen, and its WAL would have the same values as everybody's.
        for read in out.reads {
            assert_ne!(read.to, from, "no disk has a hole");
            let values = self.chosen.range(read.from..=read.through).take(100);
            let chosen = Chosen {
                from: read.from,
                values: values.map(|(_, value)| value.clone()).collect(),
            };
            let link = self.links.entry((from, read.to)).or_default();
            link.push_back(Message::Chosen(chosen));
        }
    }

    /// Five milliseconds: some of what was sent arrives, some disks are done, and every replica has a turn.
    fn tick(&mut self) {
        self.tick += 1;
        self.deliver();
        for at in 0..self.nodes.len() {
            let (now, slow) = (self.now(), self.trouble && self.permille(300));
            let Some(running) = &mut self.nodes[at].running else {
                continue;
            };
            let appended = running.appended();
            let is_due = now >= running.deadline();
            if !slow && appended > running.durable() {
                self.nodes[at].durable = appended;
                self.step(at, Input::Durable(appended));
            }
            if is_due {
                self.step(at, Input::Deadline);
            }
            let mut out = Output::default();
            if let Some(running) = &mut self.nodes[at].running {
                running.flush(now, &mut out);
            }
            self.collect(at, out);
        }
    }

    fn deliver(&mut self) {
        let mut arrived = Vec::new();
        for ((from, to), link) in &mut self.links {
            let is_cut = self.cut.contains(*from) != self.cut.contains(*to);
            while let Some(message) = link.pop_front() {
                let luck = self.random.below(100);
                match self.trouble {
                    true if is_cut || luck < 3 => {}
                    true if luck < 20 => {
                        link.push_front(message);
                        break;
                    }
                    _ => arrived.push((*from, *to, message)),
                }
            }
        }
        for (from, to, message) in arrived {
            self.step(usize::from(to.0) - 1, Input::Message { from, message });
        }
    }

    fn leader(&self) -> Option<usize> {
        let serves = |node: &Node| node.running.as_ref().is_some_and(Replica::serves);
        let leaders = (0..self.nodes.len()).filter(|at| serves(&self.nodes[*at]));
        leaders.max_by_key(|at| self.nodes[*at].running.as_ref().map(Replica::promised))
    }

    fn submit(&mut self) {
        let Some(at) = self.leader() else { return };
        self.command += 1;
        let mut commands = BytesMut::new();
        commands.put_u32_le(8);
        commands.put_u64_le(self.command);
        let request = Request {
            session: SessionId(9 << 16),
            first: CommandNumber(self.command),
            acknowledged: CommandNumber(1),
            count: 1,
            commands: commands.freeze(),
        };
        self.step(at, Input::Entry(Entry::Commands(request)));
    }

    /// An operator tries to add or remove somebody, unless a disk was lost just now.
    fn change(&mut self) {
        let Some(at) = self.leader() else { return };
        let voters = self.nodes[at].running.as_ref().map(|r| r.config().voters);
        let is_voter = |node: &Node| voters.is_some_and(|voters| voters.contains(node.id));
        if self
            .nodes
            .iter()
            .any(|node| node.is_impaired && is_voter(node))
        {
            return;
        }
        let replica = ReplicaId(1 + self.random.below(u64::from(NODES)) as u8);
        let running = self.nodes[at].running.as_ref().expect("it leads");
        let request = match running.config().voters.contains(replica) {
            true => VoterRequest::Remove(replica),
            false => VoterRequest::Add(replica),
        };
        let change = running.change_of_voters(self.now(), request);
        // Of two voters, the second must not lose its disk at the very moment at which it is added.
        let is_there = |change: &VoterChange| match change {
            VoterChange::Add(added) => {
                let node = &self.nodes[usize::from(replica.0) - 1];
                node.running.is_some() && node.incarnation == added.incarnation
            }
            VoterChange::Remove(_) => true,
        };
        if let Some(change) = change.ok().filter(is_there) {
            self.changes += 1;
            self.trace(at, &format!("proposes {change:?}"));
            self.step(at, Input::Change(change));
        }
    }

    /// Whether the cluster can do without what this disk holds. Who is down may know of a change that nobody else does.
    fn may_lose(&self, at: usize) -> bool {
        let id = self.nodes[at].id;
        self.nodes.iter().all(|node| {
            let Some(replica) = &node.running else {
                return false;
            };
            let voters = replica.config().voters;
            let impaired = |node: &Node| voters.contains(node.id) && node.is_impaired;
            let is_spare = voters.len() >= 3 && !self.nodes.iter().any(impaired);
            !replica.is_changing_voters() && (is_spare || !voters.contains(id))
        })
    }

    fn strike(&mut self) {
        let at = self.random.below(u64::from(NODES)) as usize;
        match self.random.below(6) {
            0 | 1 => self.crash(at),
            2 if self.nodes[at].running.is_some() && self.may_lose(at) => {
                self.nodes[at].is_impaired = true;
                self.wipe(at);
            }
            2 | 3 => self.cut = ReplicaSet::EMPTY,
            _ => {
                let mask = self.random.below(1 << NODES) as u16;
                self.cut = ReplicaSet(mask << 1);
            }
        }
    }

    /// Who has crashed comes back, and who was removed comes back with an empty disk.
    fn operate(&mut self) {
        for at in 0..self.nodes.len() {
            let comes_back = !self.trouble || self.permille(10);
            match &self.nodes[at].running {
                None if comes_back => self.start(at),
                Some(replica) if replica.is_removed() => self.wipe(at),
                Some(replica) if replica.may_promise() => self.nodes[at].is_impaired = false,
                Some(_) | None => {}
            }
        }
    }

    fn run(&mut self) {
        for _ in 0..TROUBLE {
            self.tick();
            self.operate();
            if self.permille(100) {
                self.submit();
            }
            if self.permille(20) {
                self.change();
            }
            if self.permille(10) {
                self.strike();
            }
        }
        self.trouble = false;
        self.cut = ReplicaSet::EMPTY;
        for tick in 0..RECOVERY {
            self.tick();
            self.operate();
            if tick < RECOVERY / 4 {
                self.submit();
            } else if self.has_recovered() {
                return;
            }
        }
        let told = self.nodes.iter().map(|node| {
            let replica = node.running.as_ref();
            replica.map(|r| {
                (
                    r.config().voters,
                    r.commit_index(),
                    r.serves(),
                    r.may_promise(),
                )
            })
        });
        panic!("no recovery: {:?}", told.collect::<Vec<_>>());
    }

    /// There is a leader, all its voters vote, and everybody holds what it holds.
    fn has_recovered(&self) -> bool {
        let Some(at) = self.leader() else {
            return false;
        };
        let leader = self.nodes[at].running.as_ref().expect("it leads");
        let voters = leader.config().voters;
        let mut all = self.nodes.iter().map(|node| node.running.as_ref());
        all.all(|replica| {
            let Some(replica) = replica else { return false };
            let is_voter = voters.contains(replica.config().replica);
            replica.config().voters == voters
                && replica.commit_index() == leader.commit_index()
                && replica.may_promise() == is_voter
        })
    }
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().expect("a number"))
}

/// Trap 21.
#[test]
fn no_slot_gets_two_values_while_replicas_come_and_go() {
    let seeds = match number("SYNOD_SEED") {
        Some(seed) => seed..=seed,
        None => 1..=number("SYNOD_SEEDS").unwrap_or(60),
    };
    let mut changes = 0;
    for seed in seeds.clone() {
        let mut cluster = Cluster::new(seed);
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| cluster.run()));
        assert!(outcome.is_ok(), "seed {seed} failed: SYNOD_SEED={seed}");
        changes += cluster.changes;
    }
    assert!(
        changes > 5 * (seeds.end() - seeds.start()),
        "{changes} changes"
    );
}
