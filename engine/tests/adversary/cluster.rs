//! The turns of one cluster: first under faults, and then without any until it has recovered.

use std::fmt::Arguments;

use synod_engine::ids::{Incarnation, ReplicaId, Time};
use synod_engine::message::Message;
use synod_engine::output::Output;
use synod_engine::replica::{Input, Replica};

use crate::dice::Dice;
use crate::links::Links;
use crate::node::{Health, Node, Process};
use crate::oracle::{Event, Oracle, is_about_members};
use crate::plan::{Plan, Rates, TICK_NS};

/// Ticks that the cluster has to recover afterwards.
const RECOVERY: u64 = 2_000;

#[derive(Clone)]
pub struct Cluster {
    pub plan: Plan,
    pub rates: Rates,
    pub dice: Dice,
    pub tick: u64,
    pub nodes: Vec<Node>,
    pub links: Links,
    pub oracle: Oracle,
    is_traced: bool,
}

impl Cluster {
    pub fn new(plan: Plan, is_traced: bool) -> Cluster {
        let founders = plan.quorums.replicas;
        let nodes = (1..=plan.nodes).map(|id| match id <= founders {
            true => Node::new(ReplicaId(id), Incarnation::FOUNDING),
            false => Node::new(ReplicaId(id), Incarnation(u64::from(id))),
        });
        Cluster {
            plan,
            rates: Rates::default(),
            dice: Dice::new(0),
            tick: 0,
            nodes: nodes.collect(),
            links: Links::default(),
            oracle: Oracle::new(plan.quorums),
            is_traced,
        }
    }

    /// From here on, all that happens is drawn from this number.
    pub fn branch(&mut self, number: u64) {
        self.dice = Dice::new(number);
        self.rates = self.plan.rates(&mut self.dice);
    }

    pub fn tick_with_faults(&mut self) {
        self.strike();
        self.operate();
        self.advance();
    }

    pub fn recover(&mut self) {
        self.heal();
        let before = self.oracle.known();
        for tick in 0..RECOVERY {
            self.advance();
            if self.oracle.known() > before && self.has_recovered() {
                return self.oracle.count(Event::Recovery);
            }
            if tick % 20 == 0 {
                self.submit();
            }
        }
        let states: Vec<_> = (0..self.nodes.len()).map(|at| self.state(at)).collect();
        panic!("no recovery: {}", states.join("; "));
    }

    pub fn now(&self) -> Time {
        Time(self.tick * TICK_NS)
    }

    /// One tick: what was sent in the last one arrives, and each replica has a turn.
    fn advance(&mut self) {
        self.tick += 1;
        let awake = (0..self.nodes.len()).filter(|at| self.tick >= self.nodes[*at].paused_until);
        let mut awake: Vec<usize> = awake.collect();
        for at in (1..awake.len()).rev() {
            awake.swap(at, self.dice.index(at + 1));
        }
        let arrivals: Vec<_> = awake.iter().map(|at| self.arrivals(*at)).collect();
        for (at, inputs) in awake.into_iter().zip(arrivals) {
            self.tend(at);
            self.turn(at, inputs);
            let now = self.now();
            self.oracle.check_state(&self.nodes[at]);
            for replica in self.nodes.iter().filter_map(Node::replica) {
                self.oracle.check_lease(now, replica);
            }
        }
    }

    fn arrivals(&mut self, at: usize) -> Vec<Input> {
        let (count, first) = (self.nodes.len(), self.dice.index(self.nodes.len()));
        let mut inputs = Vec::new();
        for sender in (first..count).chain(0..first).filter(|it| *it != at) {
            let from = self.nodes[sender].id;
            let link = self.links.between(from, self.nodes[at].id);
            let messages = link.arrivals(self.tick, self.rates.losses, &mut self.dice);
            let input = |message| Input::Message { from, message };
            inputs.extend(messages.into_iter().map(input));
        }
        inputs
    }

    fn turn(&mut self, at: usize, inputs: Vec<Input>) {
        let now = self.now();
        let gap = self.tick - std::mem::replace(&mut self.nodes[at].last_turn, self.tick);
        if gap > 1 && self.dice.permille(500) {
            let gap_ns = gap * TICK_NS;
            self.step(at, Input::Paused { gap_ns });
        }
        if self.tick >= self.nodes[at].stalled_until && !self.dice.permille(self.rates.losses) {
            self.work_on_disk(at);
        }
        for input in inputs {
            self.step(at, input);
        }
        let node = &self.nodes[at];
        let is_due = node.replica().is_some_and(|it| now >= it.deadline());
        let is_spared =
            self.rates.is_patient && node.process.as_ref().is_some_and(Process::proposes);
        if is_due && !is_spared && self.tick >= node.unhurried_until {
            self.step(at, Input::Deadline);
        }
        self.ask(at);
        let mut out = Output::default();
        if let Some(process) = &mut self.nodes[at].process {
            process.replica.flush(now, &mut out);
            self.collect(at, out);
        }
    }

    fn work_on_disk(&mut self, at: usize) {
        if let Some(input) = self.nodes[at].finish_snapshot(&self.oracle) {
            if matches!(input, Input::SnapshotInstalled { .. }) {
                self.oracle.count(Event::InstalledSnapshot);
            }
            self.step(at, input);
        }
        let node = &mut self.nodes[at];
        if let Some(before) = node.replica().map(Replica::durable)
            && let Some(lsn) = node.disk.sync(&mut self.dice)
        {
            for (slot, ballot) in node.disk.votes_after(before) {
                self.oracle.note_vote(node, slot, ballot);
            }
            self.step(at, Input::Durable(lsn));
        }
        while self.nodes[at].has_reads() && self.dice.permille(900) {
            let mut out = Output::default();
            match self.nodes[at].finish_read(&mut self.dice, &mut out) {
                Some(input) => self.step(at, input),
                None => self.collect(at, out),
            }
        }
    }

    pub fn start(&mut self, at: usize) {
        let (now, node) = (self.now(), &mut self.nodes[at]);
        let config = self.plan.config(node.id, &mut self.dice);
        let (disk, mut out) = (&mut node.disk, Output::default());
        let replica = disk.recover((now, config), &self.oracle, &mut self.dice, &mut out);
        node.process = Some(Process::new(replica));
        if node.health == Health::Damaged {
            node.health = Health::Recovering;
        }
        self.trace(at, format_args!("starts"));
        self.collect(at, out);
    }

    pub fn step(&mut self, at: usize, input: Input) {
        self.trace(at, format_args!("gets {input:?}"));
        let (now, mut out) = (self.now(), Output::default());
        if self.nodes[at].process.is_some() {
            self.nodes[at].step(now, input, &mut out);
            self.collect(at, out);
        }
    }

    fn collect(&mut self, at: usize, mut out: Output) {
        for (lsn, record) in &out.records {
            self.trace(at, format_args!("writes {lsn:?} {record:?}"));
        }
        self.oracle.observe(&mut self.nodes[at], &out);
        self.nodes[at].store(&mut out);
        let from = self.nodes[at].id;
        for outgoing in &out.messages {
            for to in outgoing.to.iter() {
                self.links.between(from, to).send(outgoing.message.clone());
            }
        }
        let is_decisive = out.messages.iter().any(|it| is_decisive(&it.message));
        if out.snapshot_due
            && let Some(input) = self.nodes[at].begin_snapshot()
        {
            self.step(at, input);
        }
        if is_decisive && self.dice.permille(self.rates.ambushes) {
            self.ambush(at);
        }
    }

    /// There is a leader that lacks nothing, all its voters vote, and everybody holds what it holds.
    fn has_recovered(&self) -> bool {
        let serves = |replica: &&Replica| replica.serves() && replica.in_flight_slots() == 0;
        let Some(leader) = self.nodes.iter().filter_map(Node::replica).find(serves) else {
            return false;
        };
        self.nodes.iter().all(|node| {
            let is_voter = leader.config().voters.contains(node.id);
            node.replica().is_some_and(|replica| {
                replica.commit_index() == self.oracle.known() && replica.may_promise() == is_voter
            })
        })
    }

    pub fn trace(&self, at: usize, what: Arguments<'_>) {
        if self.is_traced {
            println!("{} {}: {what}", self.tick, self.state(at));
        }
    }

    fn state(&self, at: usize) -> String {
        let Node { id, health, .. } = self.nodes[at];
        let Some(replica) = self.nodes[at].replica() else {
            return format!("{id} (down)");
        };
        let role = match (replica.leads(), replica.may_promise()) {
            (true, _) => "leads",
            (false, true) => "votes",
            (false, false) => "promises nothing",
        };
        let voters: Vec<u8> = replica.config().voters.iter().map(|it| it.0).collect();
        let (held, promised) = (replica.commit_index(), replica.promised());
        format!("{id} ({role}, {health:?}, {promised}, holds {held}, voters {voters:?})")
    }
}

/// Whether much depends on who gets this message, and when.
fn is_decisive(message: &Message) -> bool {
    match message {
        Message::Prepare(_)
        | Message::Promise(_)
        | Message::TakeOver(_)
        | Message::AcceptByReference(_) => true,
        Message::Accept(accept) => accept.value.is_empty() || is_about_members(&accept.value),
        _ => false,
    }
}
