//! openraft between the shell's turns: its tasks run whenever the loop yields.

use std::collections::{BTreeSet, VecDeque};
use std::future::Future;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use clap::Args;
use openraft::alias::OneshotReceiverOf;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::{Config, Raft, ReadPolicy, ServerState, SnapshotPolicy};
use synod_baseline_shell::{Malformed, Output, Protocol, Setting, is_long_path, tail_bytes_max};
use synod_engine::config::Timers;
use synod_engine::ids::{Ballot, Lsn, ReplicaId, Slot, Time};
use synod_engine::message::Value;
use synod_engine::metrics::{self, Report};
use synod_engine::output::Leadership;
use synod_engine::seams::WalRead;
use tokio::sync::mpsc;

use crate::codec::{self, Rpc};
use crate::log_store::LogStore;
use crate::machine::Machine;
use crate::network::Factory;
use crate::server::Server;
use crate::shared::Shared;
use crate::types::{Batch, Members, Types, ballot_of, slot_of};

/// The library has timers of its own; the loop only looks in from time to time.
const LOOK_IN_NS: u64 = 100_000_000;
/// The interval is also the time that the library gives a heartbeat to be answered.
const HEARTBEAT_MS: u64 = 100;

/// Twice what a stream has in flight, which also limits its bytes.
const EARLY_MAX: usize = 512;
/// The pause after the library could not say that this replica leads.
const CONFIRM_AGAIN: Duration = Duration::from_millis(5);

#[derive(Args, Clone)]
pub struct Flags {}

pub struct OpenRaft {
    id: u64,
    shared: Arc<Shared>,
    /// Filled by the task that starts the library.
    started: Arc<OnceLock<Raft<Types, Machine>>>,
    server: Option<Server>,
    /// What came before the library had started. Its sender would wait long for an answer to a request that is dropped.
    early: Vec<(ReplicaId, Rpc)>,
    proposals: mpsc::UnboundedSender<Value>,
    leadership: Leadership,
    leads: bool,
    cache_bytes_max: usize,
    /// How the library makes sure that this replica still leads.
    read_policy: ReadPolicy,
    /// The last question whether it does that was answered, as of the last turn.
    confirmed: u64,
    deadline: Time,
    elections: u64,
}

impl OpenRaft {
    /// Looks at what the library says about itself.
    fn look(&mut self) {
        let Some(server) = &self.server else {
            return;
        };
        let metrics = server.raft().metrics();
        let metrics = metrics.borrow_watched();
        assert!(
            metrics.running_state.is_ok(),
            "openraft stopped: {:?}",
            metrics.running_state
        );
        let leads = metrics.state == ServerState::Leader;
        if leads && !self.leads {
            self.elections += 1;
        }
        self.leads = leads;
        self.leadership = Leadership {
            ballot: Ballot {
                round: metrics.current_term,
                replica: ReplicaId(metrics.current_leader.unwrap_or(0) as u8),
            },
            leader: metrics.current_leader.map(|leader| ReplicaId(leader as u8)),
        };
    }
}

impl Protocol for OpenRaft {
    const LIBRARY: &'static str = "openraft 0.10.2";
    const SETTINGS: &'static str = "pipelined stream_append (256 requests), one sync per batch, max_payload_entries 4096, no snapshots";
    type Flags = Flags;

    fn start(setting: Setting<Flags>) -> anyhow::Result<OpenRaft> {
        let Setting {
            config,
            recovered,
            flags: Flags {},
            now,
        } = setting;
        let id = u64::from(config.replica.0);
        let everybody: BTreeSet<u64> = (1..=u64::from(config.replicas)).collect();
        let members = Members::new_with_defaults(vec![everybody.clone()], []);
        // The founder is the first leader.
        let founder = config.preferred_leader.unwrap_or(ReplicaId(1));
        let founds = recovered.log.last() == Slot::ZERO && config.replica == founder;
        // A number of questions that no process asks between two of its records.
        let first_id = recovered.last.0 << 32;
        let shared = Shared::new(recovered, members, first_id);
        let library = library_config(&config.timers)
            .validate()
            .context("openraft refuses its settings")?;
        let started = Arc::new(OnceLock::new());
        let (proposals, to_propose) = mpsc::unbounded_channel();
        tokio::spawn(run(
            id,
            Arc::new(library),
            Arc::clone(&shared),
            Arc::clone(&started),
            founds.then_some(everybody),
            to_propose,
        ));
        Ok(OpenRaft {
            id,
            shared,
            started,
            server: None,
            early: Vec::new(),
            proposals,
            leadership: Leadership::UNKNOWN,
            leads: false,
            cache_bytes_max: config.limits.cache_bytes_max,
            read_policy: match config.timers.lease.interval_ns {
                0 => ReadPolicy::ReadIndex,
                _ => ReadPolicy::LeaseRead,
            },
            confirmed: 0,
            deadline: now,
            elections: 0,
        })
    }

    fn receive(&mut self, from: ReplicaId, frame: Bytes) -> Result<(), Malformed> {
        let rpc = codec::decode(frame)?;
        match &mut self.server {
            Some(server) => server.take(from, rpc),
            None if self.early.len() < EARLY_MAX => self.early.push((from, rpc)),
            // The peer gives its stream up after a while.
            None => {}
        }
        Ok(())
    }

    fn link_ready(&mut self, peer: ReplicaId) {
        self.shared.break_streams(peer);
    }

    fn propose(&mut self, values: Vec<Value>) {
        for value in values {
            // It ends with the library, which the next turn reports.
            let _ = self.proposals.send(value);
        }
    }

    const ANSWERS_QUERIES: bool = true;

    fn confirm(&mut self, number: u64) {
        if let Some(server) = &self.server {
            let (raft, shared) = (server.raft().clone(), Arc::clone(&self.shared));
            tokio::spawn(confirm(raft, self.read_policy.clone(), shared, number));
        }
    }

    fn confirmed(&self) -> u64 {
        self.confirmed
    }

    fn durable(&mut self, lsn: Lsn) {
        self.shared.lock().durable(lsn);
    }

    fn read_back(&mut self, read: WalRead) {
        let asker = self.shared.lock().reading.pop_front();
        if let Some(asker) = asker {
            // Whoever gave up waiting needs no answer.
            let _ = asker.send(read.values);
        }
    }

    fn flush(&mut self, now: Time, out: &mut Output) {
        if self.server.is_none()
            && let Some(raft) = self.started.get()
        {
            let mut server = Server::new(Arc::clone(&self.shared), raft.clone());
            for (from, rpc) in std::mem::take(&mut self.early) {
                server.take(from, rpc);
            }
            self.server = Some(server);
        }
        self.look();
        self.deadline = now.plus(LOOK_IN_NS);
        let mut state = self.shared.lock();
        self.confirmed = state.confirmed;
        for record in state.records.drain(..) {
            out.append(record);
        }
        for (to, lane, head, body) in state.frames.drain(..) {
            out.send(to, lane, head, body);
        }
        for value in state.chosen.drain(..) {
            out.choose(value);
        }
        for (from, through) in state.reads.drain(..) {
            out.read(from, through);
        }
        let applied = state.applied.map_or(Slot::ZERO, |id| slot_of(id.index));
        let durable = state.durable;
        let bytes_max = tail_bytes_max(self.leads, self.cache_bytes_max);
        state.log.evict(applied, durable, bytes_max);
    }

    fn deadline(&self) -> Time {
        self.deadline
    }

    fn has_news(&self) -> bool {
        let state = self.shared.lock();
        state.has_news() || state.confirmed > self.confirmed
    }

    fn woken(&self) -> impl Future<Output = ()> {
        self.shared.woken.notified()
    }

    fn take_refusal(&mut self) -> bool {
        self.shared.refused.swap(false, Ordering::Relaxed)
    }

    fn leadership(&self) -> Leadership {
        self.leadership
    }

    /// Once an entry of its own term is applied, everything of former leaders is.
    fn serves(&self) -> bool {
        let applied = self.shared.lock().applied;
        let own = Ballot {
            round: self.leadership.ballot.round,
            replica: ReplicaId(self.id as u8),
        };
        self.leads && applied.is_some_and(|applied| ballot_of(&applied.leader_id) == own)
    }

    fn commit_index(&self) -> Slot {
        let applied = self.shared.lock().applied;
        applied.map_or(Slot::ZERO, |applied| slot_of(applied.index))
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        report(metrics::ELECTIONS, self.elections);
    }
}

/// Starts the library and feeds it proposals until one of the two ends.
async fn run(
    id: u64,
    config: Arc<Config>,
    shared: Arc<Shared>,
    started: Arc<OnceLock<Raft<Types, Machine>>>,
    founders: Option<BTreeSet<u64>>,
    mut to_propose: mpsc::UnboundedReceiver<Value>,
) {
    let network = Factory::new(Arc::clone(&shared), &config);
    let log = LogStore(Arc::clone(&shared));
    let machine = Machine(Arc::clone(&shared));
    let raft = match Raft::new(id, config, network, log, machine).await {
        Ok(raft) => raft,
        Err(error) => return tracing::error!("openraft does not start: {error}"),
    };
    if started.set(raft.clone()).is_err() {
        unreachable!("it is started once");
    }
    shared.woken.notify_one();
    if let Some(founders) = founders
        && let Err(error) = raft.initialize(founders).await
    {
        tracing::warn!("the cluster is not founded: {error}");
    }
    // The fates of what was proposed, in order.
    let mut proposed = VecDeque::new();
    loop {
        tokio::select! {
            biased;
            value = to_propose.recv() => {
                let Some(value) = value else { return };
                let (responder, fate) = ProgressResponder::complete_only();
                let written = raft.client_write_ff(Batch::new(value), Some(responder)).await;
                if written.is_err() {
                    return;
                }
                proposed.push_back(fate);
            }
            chosen = first_fate(&mut proposed) => {
                // What is chosen comes back by the state machine. A library that does not lead any more refuses
                // without a word elsewhere, and the clients' repeats have to be taken in again.
                if !chosen {
                    shared.refused.store(true, Ordering::Relaxed);
                    shared.woken.notify_one();
                }
            }
        }
    }
}

/// Waits until the library is certain that this replica leads, and has handed out everything that was chosen before.
async fn confirm(
    raft: Raft<Types, Machine>,
    mut policy: ReadPolicy,
    shared: Arc<Shared>,
    number: u64,
) {
    while raft.ensure_linearizable(policy).await.is_err() {
        // Who does not lead any more gets no answer, and its clients ask another replica.
        if raft.metrics().borrow_watched().state != ServerState::Leader {
            return;
        }
        // A lease that has ended has to be renewed.
        policy = ReadPolicy::ReadIndex;
        tokio::time::sleep(CONFIRM_AGAIN).await;
    }
    let mut state = shared.lock();
    state.confirmed = state.confirmed.max(number);
    drop(state);
    shared.woken.notify_one();
}

type Fate = OneshotReceiverOf<Types, ClientWriteResult<Types>>;

/// Whether the oldest proposal was chosen, once that is known; never, without one.
async fn first_fate(proposed: &mut VecDeque<Fate>) -> bool {
    let Some(oldest) = proposed.front_mut() else {
        return std::future::pending().await;
    };
    let fate = oldest.await;
    proposed.pop_front();
    matches!(fate, Ok(Ok(_)))
}

/// Each setting's reason is in README.md.
fn library_config(timers: &Timers) -> Config {
    const MS: u64 = 1_000_000;
    let election_timeout = timers.election_timeout_ns / MS;
    let heartbeat = HEARTBEAT_MS.min(election_timeout / 3);
    Config {
        // On a long path, no heartbeat would be answered in the usual time.
        heartbeat_interval: if is_long_path(timers) {
            election_timeout / 2
        } else {
            heartbeat
        },
        // While entries flow, they show that the leader lives.
        heartbeat_min_interval: Some(heartbeat),
        election_timeout_min: election_timeout,
        election_timeout_max: election_timeout + (timers.election_jitter_ns / MS).max(1),
        max_payload_entries: 4_096,
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        purge_batch_size: 1_024,
        enable_pre_vote: Some(true),
        // Its default: sending earlier showed no gain.
        broadcast_submitted_on_append: Some(false),
        ..Config::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The harness adds five round trips to the timeout, and shortens it to 45 % in runs with faults.
    #[test]
    fn a_heartbeat_has_time_for_its_round_trip() {
        for (round_trip_ms, percent) in (0..1_000).flat_map(|ms| [(ms, 100), (ms, 45)]) {
            let timers = Timers {
                election_timeout_ns: (300 + 5 * round_trip_ms) * percent * 10_000,
                retransmit_ns: (200 + 4 * round_trip_ms) * 1_000_000,
                ..Timers::default()
            };
            let config = library_config(&timers).validate().expect("it is valid");
            assert!(config.heartbeat_interval > round_trip_ms, "{timers:?}");
        }
    }
}
