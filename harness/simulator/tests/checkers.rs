//! The checkers are fed what must not be, and find it. The hunt for planted bugs breaks them one by one and expects that
//! these tests, or those beside them, notice (`tests/bugs/catalogue/checkers.rs`).

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use synod_engine::entry::Entry;
use synod_engine::ids::{Ballot, ClientId, CommandNumber, Lsn, Owner, ReplicaId, SessionId, Slot};
use synod_engine::machine::kv::{KvCommand, KvMachine};
use synod_engine::message::Value;
use synod_engine::metrics::Report;
use synod_engine::quorum::Quorums;
use synod_engine::seams::Network;
use synod_engine::sessions::ApplyOutcome;
use synod_engine::state::State;
use synod_engine::wire::client::{ClientMessage, Request, ServerMessage};
use synod_engine::wire::{Frame, Lane};
use synod_simulator::checker::{
    Agreement, DURABILITY, EQUAL_STATE, EXACTLY_ONCE, Found, LINEARIZABLE, LIVENESS, MEMORY, Model,
    Seen, Shadow,
};
use synod_simulator::client::Client;
use synod_simulator::faults::FaultSet;
use synod_simulator::outbox::Outbox;
use synod_simulator::random::Random;
use synod_simulator::run::simulate;
use synod_simulator::seams::Seams;
use synod_simulator::shrink::Shrinker;
use synod_simulator::snapshots::SimulatedStore;
use synod_simulator::swarm::{Bounds, ClientPlan, Plan};
use synod_simulator::trace::Trace;
use synod_simulator::wal::SimulatedWal;

const ME: ReplicaId = ReplicaId(1);
const BALLOT: Ballot = Ballot {
    round: 1,
    replica: ME,
};
const TOKEN: u64 = 7;
/// The one that the first request of the first slot opens.
const SESSION: SessionId = SessionId(1 << 16);

#[test]
fn trimming_before_the_floor_or_beyond_the_snapshots_is_found() {
    let (mut shadow, mut agreement) = (Shadow::new(ME), Agreement::new(Quorums::majority(3)));
    let floor = Slot(5);
    shadow
        .append(Lsn(1), Seen::Trimmed { floor })
        .expect("in order");
    let early = shadow
        .check_trim(floor, Slot(9))
        .expect_err("it is not durable");
    assert_eq!(early.property, DURABILITY);
    shadow
        .advance(Lsn(1), &mut agreement)
        .expect("it was written");
    shadow
        .check_trim(floor, Slot(4))
        .expect("all below is in a snapshot");
    let beyond = shadow
        .check_trim(floor, Slot(3))
        .expect_err("slot 4 is nowhere");
    assert_eq!(beyond.property, DURABILITY);
}

/// A replica wrote three slots, and restarts with a snapshot of those up to `covers`. It finds the records from `first` on,
/// and they say that so much was chosen; written was nothing.
fn restarts(first: u64, covers: Slot, commit_index: Slot) -> Result<(), &'static str> {
    let value = Value::from_static(b"value");
    let hash = Agreement::hash_of(&value);
    let seen = |slot, commit_index| Seen::Accepted {
        slot: Slot(slot),
        ballot: BALLOT,
        hash,
        commit_index,
    };
    let (mut shadow, mut agreement) = (Shadow::new(ME), Agreement::new(Quorums::majority(3)));
    for slot in 1..=3 {
        agreement
            .proposed(Slot(slot), BALLOT, hash, &value)
            .expect("one value");
        let written = seen(slot, Slot::ZERO);
        shadow.append(Lsn(slot), written).expect("in order");
    }
    shadow
        .advance(Lsn(3), &mut agreement)
        .expect("all was written");
    let records = (first..=3).map(|slot| (Lsn(slot), seen(slot, commit_index)));
    let found = Found {
        records: records.collect(),
        holes: Vec::new(),
        last: Lsn(3),
        covers,
    };
    let recovered = shadow.recovered(&found, &mut agreement);
    recovered.map_err(|violation| violation.property)
}

#[test]
fn a_start_that_passes_over_what_no_snapshot_holds_is_found() {
    assert_eq!(restarts(3, Slot(2), Slot::ZERO), Ok(()));
    assert_eq!(restarts(3, Slot(1), Slot::ZERO), Err(MEMORY));
}

#[test]
fn a_record_that_comes_back_as_another_one_is_found() {
    assert_eq!(restarts(1, Slot::ZERO, Slot::ZERO), Ok(()));
    assert_eq!(restarts(1, Slot::ZERO, Slot(1)), Err(MEMORY));
}

fn open(token: u64) -> Entry {
    let owner = Owner::UNNAMED;
    Entry::Open { token, owner }
}

fn value(entry: &Entry) -> Value {
    let mut value = BytesMut::new();
    entry.put(&mut value);
    value.freeze()
}

fn request(first: u64, command: &KvCommand<'_>) -> Request {
    let command = command.encode().expect("the key is short");
    let mut commands = BytesMut::new();
    commands.put_u32_le(command.len() as u32);
    commands.put_slice(&command);
    Request {
        session: SESSION,
        first: CommandNumber(first),
        acknowledged: CommandNumber(1),
        count: 1,
        commands: commands.freeze(),
    }
}

#[test]
fn a_restored_state_that_is_not_the_models_is_found() {
    let (one, other) = (&b"one"[..], &b"other"[..]);
    let log = |value| {
        [
            open(TOKEN),
            request(1, &KvCommand::Put { key: b"k", value }).into(),
        ]
    };
    let state = |entries: &[Entry]| {
        let mut state = State::new(KvMachine::default());
        for (slot, entry) in (1..).map(Slot).zip(entries) {
            state.apply(slot, value(entry), |_, _| {});
        }
        state
    };
    let mut model = Model::default();
    for (slot, request) in (1..).map(Slot).zip(&log(one)) {
        model.execute(slot, value(request));
    }
    let check = |state: State<KvMachine>| {
        model.check_restored(ME, Slot(2), &state.machine, &state.sessions)
    };
    check(state(&log(one))).expect("the same log");
    let map = check(state(&log(other))).expect_err("another value");
    assert_eq!(map.property, EQUAL_STATE);
    let [open, put] = log(one);
    let read = Entry::Commands(request(2, &KvCommand::Get { key: b"k" }));
    let sessions = check(state(&[open, put, read])).expect_err("one command too many");
    assert_eq!(sessions.property, EXACTLY_ONCE);
}

/// A client that has sent its first request at `SENT_AT`, the log that this gives, and the reply to it.
struct Asked {
    client: Client,
    log: [Value; 2],
    reply: Bytes,
}

const SENT_AT: u64 = 1_000_000_000;
const ANSWERED_AT: u64 = 2 * SENT_AT;

impl Asked {
    fn new() -> Asked {
        let plan = ClientPlan {
            window: 1,
            run: 1,
            value_bytes: 10,
            keys: 1,
            think_ns: 1,
            retry_after_ns: 10 * SENT_AT,
        };
        let (agreement, model) = (Agreement::new(Quorums::majority(1)), Model::default());
        let mut client = Client::new(0, plan, 1, 0, Random::new(1, 1));
        let hears = |client: &mut Client, message| {
            client
                .on_message(SENT_AT, ME, message, &agreement, &model)
                .expect("nothing to check yet")
        };
        client.connected(SENT_AT, ME, ClientId(1));
        let leader = Some(ME);
        let ballot = BALLOT;
        hears(&mut client, ServerMessage::Leader { ballot, leader });
        let ClientMessage::Open { token } = said(&mut client) else {
            panic!("a client opens a session first");
        };
        let session = SESSION;
        hears(&mut client, ServerMessage::Opened { token, session });
        let ClientMessage::Request(request) = said(&mut client) else {
            panic!("a client with a session asks for something");
        };
        let log = [value(&open(token)), value(&request.into())];
        let mut state = State::new(KvMachine::default());
        let mut reply = Bytes::new();
        for (slot, value) in (1..).map(Slot).zip(&log) {
            state.apply(slot, value.clone(), |_, applied| {
                if let ApplyOutcome::Executed(frame) = applied {
                    reply = frame.slice(4..);
                }
            });
        }
        Asked { client, log, reply }
    }

    /// Commits the log at this time and answers the client.
    fn answered(mut self, committed_at: u64, reply: Bytes) -> Result<u64, &'static str> {
        let (mut agreement, mut model) = (Agreement::new(Quorums::majority(1)), Model::default());
        for (slot, value) in (1..).map(Slot).zip(&self.log) {
            let hash = Agreement::hash_of(value);
            agreement
                .proposed(slot, BALLOT, hash, value)
                .expect("one value");
            agreement
                .accepted(ME, slot, BALLOT, hash)
                .expect("one choice");
            agreement
                .committed(committed_at, ME, slot, hash)
                .expect("it is chosen");
            model.execute(slot, value.clone());
        }
        let message = ServerMessage::decode(reply).expect("it is well-formed");
        self.client
            .on_message(ANSWERED_AT, ME, message, &agreement, &model)
            .map_err(|violation| violation.property)
    }
}

/// The last thing that the client sends now.
fn said(client: &mut Client) -> ClientMessage {
    let mut said = None;
    client.act(SENT_AT, |_, frame| said = Some(frame));
    ClientMessage::decode(said.expect("it sends something")).expect("it is well-formed")
}

#[test]
fn a_client_finds_a_reply_that_its_command_never_had() {
    let asked = Asked::new();
    let reply = asked.reply.clone();
    assert_eq!(asked.answered(SENT_AT + 1, reply.clone()), Ok(1));
    let mut wrong = BytesMut::from(&reply[..]);
    let last = wrong.len() - 1;
    wrong[last] ^= 1;
    let answered = Asked::new().answered(SENT_AT + 1, wrong.freeze());
    assert_eq!(answered, Err(LINEARIZABLE));
}

#[test]
fn a_client_finds_an_effect_outside_of_its_operation() {
    for committed_at in [SENT_AT - 1, ANSWERED_AT + 1] {
        let asked = Asked::new();
        let reply = asked.reply.clone();
        assert_eq!(asked.answered(committed_at, reply), Err(LINEARIZABLE));
    }
}

/// Replicas that say nothing to each other.
#[derive(Clone)]
struct Silent;

struct Silence(Outbox);

impl Network for Silence {
    fn send(&mut self, _to: ReplicaId, _lane: Lane, _frame: Frame) {}

    fn reply(&mut self, client: ClientId, frame: Bytes) {
        self.0.reply(client, frame);
    }

    fn expel(&mut self, client: ClientId) {
        self.0.expel(client);
    }

    fn announce(&mut self, frame: Bytes) {
        self.0.announce(frame);
    }

    fn flush(&mut self) {
        self.0.flush();
    }

    fn report_metrics(&self, report: &mut Report<'_>) {
        self.0.report_metrics(report);
    }
}

impl Seams for Silent {
    type Wal = SimulatedWal;
    type Network = Silence;
    type Snapshots = SimulatedStore;

    fn wal(&self, _replica: ReplicaId, wal: SimulatedWal) -> SimulatedWal {
        wal
    }

    fn network(&self, _replica: ReplicaId, outbox: Outbox) -> Silence {
        Silence(outbox)
    }

    fn snapshots(&self, _replica: ReplicaId, store: SimulatedStore) -> SimulatedStore {
        store
    }
}

#[test]
fn a_cluster_that_never_heals_is_found() {
    let bounds = Bounds {
        replicas: vec![3],
        faults: FaultSet::NONE,
        virtual_ns: SENT_AT,
    };
    let outcome = simulate(Plan::draw(1, &bounds), Silent, Trace::default());
    let violation = outcome.expect_err("nobody can lead");
    assert_eq!(violation.property, LIVENESS);
}

#[test]
fn a_failure_is_reduced_to_the_faults_that_it_needs_if_there_is_time() {
    let bounds = Bounds {
        replicas: vec![3],
        faults: FaultSet::ALL,
        virtual_ns: SENT_AT,
    };
    let shrink = |longest| {
        let shrinker = Shrinker {
            seed: 1,
            bounds: &bounds,
            seams: &Silent,
            longest,
            note: &|_left| (),
        };
        shrinker.shrink().expect("nobody can lead")
    };
    // That nobody is heard needs no fault.
    let shrunk = shrink(Duration::MAX);
    assert!(shrunk.is_minimal && shrunk.faults.is_empty());
    assert_eq!(shrunk.violation.property, LIVENESS);
    let hurried = shrink(Duration::ZERO);
    assert!(!hurried.is_minimal && !hurried.faults.is_empty());
    assert!(!hurried.trace.is_empty());
}
