//! Replicas in one data centre. Links lose nothing, and disks and turns take uneven times.

use std::collections::BTreeMap;

use synod_engine::config::Config;
use synod_engine::ids::{Incarnation, ReplicaId, Slot, Time};
use synod_engine::message::{Chosen, Message, Record, Value};
use synod_engine::output::Output;
use synod_engine::random::SplitMix64;
use synod_engine::replica::{Input, Replica};
use synod_engine::wire::client::Request;

use crate::one::{MS, One, request};

const LINK_NS: u64 = MS / 10;
const TURN_NS: u64 = MS / 20;
const SYNC_NS: u64 = MS / 2;
/// Less than the default, which would take long to fill.
const CACHE_BYTES_MAX: usize = 4 << 20;

pub struct Cluster {
    pub now: Time,
    /// Until it is killed, the leader gets a request of this length in each turn. Zero: there is no load.
    pub value_bytes: usize,
    /// Whether the port of a dead process refuses packets.
    pub has_hints: bool,
    seed: u64,
    random: SplitMix64,
    alive: BTreeMap<ReplicaId, Process>,
}

pub struct Process {
    replica: Replica,
    inputs: BTreeMap<Time, Vec<Input>>,
    busy_until: Time,
    synced_at: Time,
    chosen: Vec<Value>,
    records: Vec<Record>,
}

impl Cluster {
    pub fn new(replicas: u8, seed: u64) -> Cluster {
        let start = |id| {
            let mut config = Config::new(id, replicas, seed);
            config.limits.cache_bytes_max = CACHE_BYTES_MAX;
            Process::new(config, Vec::new())
        };
        Cluster {
            now: Time(0),
            value_bytes: 0,
            has_hints: true,
            seed,
            random: SplitMix64::new(seed),
            alive: (1..=replicas)
                .map(ReplicaId)
                .map(|id| (id, start(id)))
                .collect(),
        }
    }

    pub fn find(&self, is_it: impl Fn(&Replica) -> bool) -> Option<ReplicaId> {
        let mut all = self.alive.iter();
        all.find_map(|(id, process)| is_it(&process.replica).then_some(*id))
    }

    pub fn leader(&self) -> Option<ReplicaId> {
        self.find(Replica::serves)
    }

    pub fn kill(&mut self, id: ReplicaId) {
        self.disconnect(id);
        self.value_bytes = 0;
    }

    pub fn disconnect(&mut self, id: ReplicaId) -> Process {
        self.alive.remove(&id).expect("it is alive")
    }

    pub fn connect(&mut self, mut process: Process) {
        let (id, at) = (process.replica.config().replica, self.now.plus(MS));
        for (other_id, other) in &mut self.alive {
            other
                .inputs
                .entry(at)
                .or_default()
                .push(Input::LinkReady(id));
            process
                .inputs
                .entry(at)
                .or_default()
                .push(Input::LinkReady(*other_id));
        }
        process.busy_until = at;
        self.alive.insert(id, process);
    }

    pub fn commit_index(&self) -> Slot {
        let all = self.alive.values().map(|it| it.replica.commit_index());
        all.max().expect("some are alive")
    }

    /// Returns when a leader has begun to serve that was not deposed at once.
    pub fn run_until_led(&mut self) -> Time {
        loop {
            self.run_until(|cluster| cluster.leader().is_some());
            let (leader, led_at) = (self.leader(), self.now);
            self.run_for(20 * MS);
            if self.leader() == leader {
                return led_at;
            }
        }
    }

    pub fn run_for(&mut self, ns: u64) {
        let end = self.now.plus(ns);
        self.run_until(|cluster| cluster.next_turn().0 > end);
        self.now = end;
    }

    pub fn run_until(&mut self, is_over: impl Fn(&Cluster) -> bool) {
        while !is_over(self) {
            let (at, id) = self.next_turn();
            assert!(at < Time(10_000 * MS), "seed {} does not end", self.seed);
            self.now = at.max(self.now);
            self.turn(id);
        }
    }

    fn next_turn(&self) -> (Time, ReplicaId) {
        let turns = self.alive.iter().map(|(id, process)| {
            let input_at = process.inputs.keys().take(1).copied();
            let mut due = input_at.fold(process.replica.deadline(), Time::min);
            if self.value_bytes > 0 && process.replica.serves() {
                due = due.min(process.busy_until.plus(MS));
            }
            (due.max(process.busy_until), *id)
        });
        turns.min().expect("some are alive")
    }

    fn turn(&mut self, id: ReplicaId) {
        let (now, mut out) = (self.now, Output::default());
        let [turn_ns, sync_ns] = [TURN_NS, SYNC_NS].map(|ns| self.uneven(ns));
        let process = self.alive.get_mut(&id).expect("it has a turn");
        let replica = &mut process.replica;
        let later = process.inputs.split_off(&now.plus(1));
        let due = std::mem::replace(&mut process.inputs, later).into_values();
        let has_load = self.value_bytes > 0 && replica.serves();
        let load = has_load.then(|| Input::Entry(one_command(self.value_bytes).into()));
        for input in load.into_iter().chain(due.flatten()) {
            replica.step(now, input, &mut out);
        }
        if replica.deadline() <= now {
            replica.step(now, Input::Deadline, &mut out);
        }
        replica.flush(now, &mut out);
        process.busy_until = now.plus(turn_ns);
        process.use_disk(now.plus(sync_ns), &mut out);
        for outgoing in out.messages {
            for to in outgoing.to.iter() {
                self.send(id, to, outgoing.message.clone());
            }
        }
    }

    fn send(&mut self, from: ReplicaId, to: ReplicaId, message: Message) {
        let (to, ns, input) = match self.alive.contains_key(&to) {
            true => (to, LINK_NS, Input::Message { from, message }),
            false if !self.has_hints => return,
            false => (from, 2 * LINK_NS, Input::PeerGone(to)),
        };
        let process = self.alive.get_mut(&to).expect("it is alive");
        process
            .inputs
            .entry(self.now.plus(ns))
            .or_default()
            .push(input);
    }

    /// Mostly about so long, and sometimes up to 6 ms longer.
    fn uneven(&mut self, ns: u64) -> u64 {
        let is_slow = self.random.below(10) == 0;
        ns / 2 + self.random.below(if is_slow { 6 * MS } else { ns })
    }
}

impl Process {
    fn new(config: Config, records: Vec<Record>) -> Process {
        let one = One::restarted(config, Incarnation::FOUNDING, |replay, out| {
            for record in &records {
                replay.record(record.clone(), out);
            }
        });
        Process {
            replica: one.replica,
            inputs: BTreeMap::new(),
            busy_until: Time(0),
            synced_at: Time(0),
            chosen: one.chosen.into_iter().map(|(_, value)| value).collect(),
            records,
        }
    }

    pub fn restarted(self) -> Process {
        Process::new(self.replica.config().clone(), self.records)
    }

    fn use_disk(&mut self, synced_at: Time, out: &mut Output) {
        if let Some((lsn, _)) = out.records.last() {
            self.synced_at = self.synced_at.max(synced_at);
            self.inputs
                .entry(self.synced_at)
                .or_default()
                .push(Input::Durable(*lsn));
        }
        self.records
            .extend(out.records.drain(..).map(|(_, record)| record));
        self.chosen
            .extend(out.chosen.drain(..).map(|(_, value)| value));
        for read in std::mem::take(&mut out.reads) {
            let from = read.from;
            let values = self.chosen[from.0 as usize - 1..read.through.0 as usize].to_vec();
            out.send(read.to, Message::Chosen(Chosen { from, values }));
        }
    }
}

fn one_command(bytes: usize) -> Request {
    let mut commands = vec![0; bytes];
    commands[..4].copy_from_slice(&(bytes as u32 - 4).to_le_bytes());
    Request {
        count: 1,
        commands: commands.into(),
        ..request(0)
    }
}
