//! raft-rs with asynchronous persistence: the leader's messages leave before its own sync, everybody's
//! acknowledgements after it.

use std::collections::VecDeque;

use anyhow::Context;
use bytes::Bytes;
use clap::Args;
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{Config, RawNode, ReadOnlyOption, Ready, StateRole};
use synod_baseline_shell::{Malformed, Output, Protocol, Setting, is_long_path, tail_bytes_max};
use synod_engine::config::Timers;
use synod_engine::ids::{Ballot, Lsn, ReplicaId, Slot, Time};
use synod_engine::message::Value;
use synod_engine::metrics::{self, Report};
use synod_engine::output::Leadership;
use synod_engine::seams::WalRead;
use synod_engine::wire::Lane;
use synod_transport::Limits;

use crate::codec;
use crate::store::Store;

synod_engine::define_metrics! {
    /// Proposals that the library refused.
    PROPOSALS_DROPPED: Counter, Messages;
    /// Messages of peers that the library refused.
    STEP_ERRORS: Counter, Messages;
}

/// The library counts time in ticks. Ticks longer than this would round its timeouts down.
const TICK_NS_MAX: u64 = 10_000_000;
const TICKS_PER_HEARTBEAT: u64 = 3;
const TICKS_PER_TURN_MAX: u64 = 2 * TICKS_PER_HEARTBEAT;
/// `batch_append` ignores `max_size_per_msg`, so a follower that catches up gets all that is in memory as one message.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

#[derive(Args, Clone)]
pub struct Flags {}

pub struct RaftRs {
    node: RawNode<Store>,
    cache_bytes_max: usize,
    unsynced_bytes_max: usize,
    durable: Lsn,
    /// The record of the newest term and vote.
    term_lsn: Lsn,
    /// Readies that wait for the disk, in order.
    pending: VecDeque<Pending>,
    /// Questions whether this replica still leads that were answered, each with the index that has to be applied.
    reads: VecDeque<(u64, u64)>,
    confirmed: u64,
    has_refused: bool,
    /// Each answer to a heartbeat repeats a probe of up to 1 MiB. If heartbeats overtook those, they would flood a narrow link. Elsewhere
    /// they should overtake, since reads wait for them.
    heartbeat_lane: Lane,
    tick_ns: u64,
    next_tick: Time,
    counters: Counters,
}

struct Pending {
    /// The ready is durable with this record.
    lsn: Lsn,
    number: u64,
    /// Of its entries.
    bytes: usize,
    messages: Vec<Message>,
}

#[derive(Default)]
struct Counters {
    elections: u64,
    proposals_dropped: u64,
    step_errors: u64,
    fetches: u64,
}

impl RaftRs {
    fn handle(&mut self, mut ready: Ready, out: &mut Output) {
        if ready
            .ss()
            .is_some_and(|soft| soft.raft_state == StateRole::Candidate)
        {
            self.counters.elections += 1;
        }
        for message in ready.take_messages() {
            send(message, self.heartbeat_lane, out);
        }
        for read in ready.take_read_states() {
            if let Ok(number) = read.request_ctx.try_into() {
                self.reads
                    .push_back((u64::from_le_bytes(number), read.index));
            }
        }
        let committed = self.node.raft.raft_log.committed;
        let entries = ready.take_entries();
        let bytes = entries.iter().map(|entry| entry.data.len()).sum();
        let store = self.node.mut_store();
        // Before the entries: no record may be of a term that a restart would not know.
        if let Some(hard_state) = ready.hs()
            && let Some(lsn) = store.set_hard_state(hard_state, out)
        {
            self.term_lsn = lsn;
        }
        for entry in entries {
            store.append(entry, committed, out);
        }
        let mut applied = None;
        for entry in ready.take_committed_entries() {
            applied = Some(entry.index);
            out.choose(entry.data);
        }
        // The library holds back everything that a follower says. But the answer to a heartbeat proves only the term, and reads wait for it.
        // Each answer also makes the leader send more, however, so a disk that hangs must hold them back.
        let mut messages = ready.take_persisted_messages();
        let may_leave = |message: &mut Message| {
            message.get_msg_type() == MessageType::MsgHeartbeatResponse
                && self.term_lsn <= self.durable
                && self.pending.iter().map(|it| it.bytes).sum::<usize>() < self.unsynced_bytes_max
        };
        for message in messages.extract_if(.., may_leave) {
            send(message, self.heartbeat_lane, out);
        }
        self.pending.push_back(Pending {
            lsn: out.appended(),
            number: ready.number(),
            bytes,
            messages,
        });
        self.node.advance_append_async(ready);
        if let Some(applied) = applied {
            self.node.advance_apply_to(applied);
        }
    }

    /// Tells the library what the disk has, and sends what waited for it.
    fn release(&mut self, out: &mut Output) {
        while let Some(pending) = self
            .pending
            .pop_front_if(|pending| pending.lsn <= self.durable)
        {
            self.node.on_persist_ready(pending.number);
            for message in pending.messages {
                send(message, self.heartbeat_lane, out);
            }
        }
    }
}

impl Protocol for RaftRs {
    const LIBRARY: &'static str = "raft 0.7.0";
    const SETTINGS: &'static str = "asynchronous persistence, one proposal per turn, batch_append, 256 messages in flight, 1 MiB per message";
    type Flags = Flags;

    fn transport_limits() -> Limits {
        Limits {
            data_queue_bytes_max: 2 * MESSAGE_BYTES_MAX,
            frame_bytes_max: MESSAGE_BYTES_MAX,
            ..Limits::default()
        }
    }

    fn start(setting: Setting<Flags>) -> anyhow::Result<RaftRs> {
        let Setting {
            config,
            recovered,
            flags: Flags {},
            now,
        } = setting;
        anyhow::ensure!(
            config.limits.cache_bytes_max <= MESSAGE_BYTES_MAX / 2,
            "cache_bytes_max: raft-rs may send its whole cache as one message, so the limit is {}",
            MESSAGE_BYTES_MAX / 2
        );
        let raft = raft_config(
            u64::from(config.replica.0),
            recovered.commit_index,
            &config.timers,
        );
        let durable = recovered.last;
        let store = Store::new(recovered, config.replicas);
        // What it logs is for its developers.
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = RawNode::new(&raft, store, &logger).context("raft-rs refuses its settings")?;
        let tick_ns = tick_ns(&config.timers);
        Ok(RaftRs {
            node,
            cache_bytes_max: config.limits.cache_bytes_max,
            unsynced_bytes_max: config.limits.unsynced_bytes_max,
            durable,
            term_lsn: durable,
            pending: VecDeque::new(),
            reads: VecDeque::new(),
            confirmed: 0,
            has_refused: false,
            heartbeat_lane: match is_long_path(&config.timers) {
                true => Lane::Data,
                false => Lane::Control,
            },
            tick_ns,
            next_tick: now.plus(tick_ns),
            counters: Counters::default(),
        })
    }

    fn receive(&mut self, from: ReplicaId, frame: Bytes) -> Result<(), Malformed> {
        let message = codec::decode(frame)?;
        if message.from != u64::from(from.0) {
            return Err(Malformed);
        }
        if self.node.step(message).is_err() {
            self.counters.step_errors += 1;
        }
        Ok(())
    }

    /// One message for everything of a turn: stepping them one by one costs 15 % of the throughput.
    fn propose(&mut self, values: Vec<Value>) {
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.node.raft.id;
        let entry = |data| Entry {
            data,
            ..Entry::default()
        };
        message.set_entries(values.into_iter().map(entry).collect::<Vec<_>>().into());
        if self.node.step(message).is_err() {
            self.counters.proposals_dropped += 1;
            self.has_refused = true;
        }
    }

    fn take_refusal(&mut self) -> bool {
        std::mem::take(&mut self.has_refused)
    }

    fn take_over(&mut self) {
        // A follower passes this on to its leader.
        self.node.transfer_leader(self.node.raft.id);
    }

    const ANSWERS_QUERIES: bool = true;

    fn confirm(&mut self, number: u64) {
        self.node.read_index(number.to_le_bytes().to_vec());
    }

    fn confirmed(&self) -> u64 {
        self.confirmed
    }

    fn durable(&mut self, lsn: Lsn) {
        self.durable = lsn;
    }

    fn read_back(&mut self, read: WalRead) {
        self.counters.fetches += 1;
        if let Some(context) = self.node.mut_store().fetched(read) {
            self.node.on_entries_fetched(context);
        }
    }

    fn flush(&mut self, now: Time, out: &mut Output) {
        // A late turn catches up, but not so far that one long pause elects somebody.
        for _ in 0..TICKS_PER_TURN_MAX {
            if now < self.next_tick {
                break;
            }
            self.node.tick();
            self.next_tick = self.next_tick.plus(self.tick_ns);
        }
        self.next_tick = self.next_tick.max(now);
        loop {
            self.release(out);
            if !self.node.has_ready() {
                break;
            }
            let ready = self.node.ready();
            self.handle(ready, out);
        }
        let applied = Slot(self.node.raft.raft_log.applied);
        while let Some((number, _)) = self.reads.pop_front_if(|(_, index)| *index <= applied.0) {
            self.confirmed = number;
        }
        let (raft, durable) = (&self.node.raft, self.durable);
        let leads = raft.state == StateRole::Leader;
        let bytes_max = tail_bytes_max(leads, self.cache_bytes_max);
        let matched = raft.prs().iter().map(|(_, progress)| progress.matched);
        let everywhere = matched.min().filter(|_| leads).map_or(Slot::ZERO, Slot);
        let store = self.node.mut_store();
        store.log.evict(applied.min(everywhere), durable, 0);
        store.log.evict(applied, durable, bytes_max);
        store.fetch(out);
    }

    fn deadline(&self) -> Time {
        self.next_tick
    }

    fn leadership(&self) -> Leadership {
        let raft = &self.node.raft;
        let leader = ReplicaId(raft.leader_id as u8);
        Leadership {
            ballot: Ballot {
                round: raft.term,
                replica: leader,
            },
            leader: (leader.0 > 0).then_some(leader),
        }
    }

    fn serves(&self) -> bool {
        self.node.raft.state == StateRole::Leader && self.node.raft.apply_to_current_term()
    }

    fn commit_index(&self) -> Slot {
        Slot(self.node.raft.raft_log.committed)
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        let counters = &self.counters;
        report(metrics::ELECTIONS, counters.elections);
        report(PROPOSALS_DROPPED, counters.proposals_dropped);
        report(STEP_ERRORS, counters.step_errors);
        report(metrics::FETCHES_SERVED, counters.fetches);
    }
}

fn tick_ns(timers: &Timers) -> u64 {
    TICK_NS_MAX.min(timers.heartbeat_ns / TICKS_PER_HEARTBEAT)
}

/// Each setting's reason is in README.md.
fn raft_config(id: u64, applied: Slot, timers: &Timers) -> Config {
    let ticks = |nanos: u64| (nanos / tick_ns(timers)) as usize;
    let election_tick = ticks(timers.election_timeout_ns);
    // The first tick comes at any time after the leader's last message.
    let min_election_tick = election_tick + 1;
    Config {
        id,
        applied: applied.0,
        heartbeat_tick: ticks(timers.heartbeat_ns),
        election_tick,
        min_election_tick,
        max_election_tick: min_election_tick + ticks(timers.election_jitter_ns).max(1),
        max_size_per_msg: 1 << 20,
        max_inflight_msgs: 256,
        batch_append: true,
        skip_bcast_commit: true,
        read_only_option: match timers.lease.interval_ns {
            0 => ReadOnlyOption::Safe,
            _ => ReadOnlyOption::LeaseBased,
        },
        pre_vote: true,
        check_quorum: true,
        ..Config::default()
    }
}

fn send(message: Message, heartbeat_lane: Lane, out: &mut Output) {
    let to = ReplicaId(message.to as u8);
    // Entries and what must stay in order with them; the rest is small and urgent.
    let lane = match message.get_msg_type() {
        MessageType::MsgAppend => Lane::Data,
        MessageType::MsgHeartbeat => heartbeat_lane,
        _ => Lane::Control,
    };
    codec::divide(message, |part| {
        let (head, body) = codec::encode(part);
        out.send(to, lane, head, body);
    });
}

#[cfg(test)]
mod tests;
