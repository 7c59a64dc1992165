//! Lines of the memory budget, each against what the allocator is asked for under the worst load that we know.

use allocation_counter::measure;
use bytes::{BufMut, Bytes, BytesMut};

use synod_engine::batch::Batcher;
use synod_engine::budget::memory_budget;
use synod_engine::config::Config;
use synod_engine::entry::Entry;
use synod_engine::ids::{ClientId, CommandNumber, Lsn, Owner, ReplicaId, SessionId, Slot, Time};
use synod_engine::machine::KvMachine;
use synod_engine::machine::kv::KvCommand;
use synod_engine::members::Members;
use synod_engine::message::{Chosen, Confirmation, Message, Value};
use synod_engine::metrics;
use synod_engine::output::Output;
use synod_engine::queries::{Following, QueryQueue, Wait};
use synod_engine::replica::Input;
use synod_engine::seams::{Arrival, Origin};
use synod_engine::sessions::{SESSIONS_MAX, session_id};
use synod_engine::snapshot::{SnapshotWriter, WriteProgress};
use synod_engine::state::State;
use synod_engine::wire::client::{ClientMessage, Queries, ReadMode, Request};
use synod_engine::wire::{DecodeError, peer};

use super::following::snapshot;
use super::listed_snapshot::ListedSnapshot;
use super::lone::Lone;
use super::one::{One, config, fetch, request};

fn line(config: &Config, name: &str) -> u64 {
    let budget = memory_budget(config);
    let line = budget.iter().find(|(each, _)| *each == name);
    line.expect("the budget has such a line").1
}

#[track_caller]
fn assert_within(budget: u64, load: impl FnOnce()) {
    let peak = measure(load).bytes_max;
    assert!(peak <= budget, "{peak} bytes, the budget is {budget}");
}

/// A key-value store that gets a slot for each entry.
struct Store(State<KvMachine>);

impl Store {
    fn new() -> Store {
        Store(State::new(KvMachine::default()))
    }

    fn apply(&mut self, entry: Entry) {
        let slot = self.0.applied().next();
        self.0.apply(slot, entry.alone(), |_, _| {});
    }

    fn open(&mut self, owner: Owner) -> SessionId {
        self.apply(Entry::Open { token: 1, owner });
        session_id(self.0.applied(), 0)
    }

    fn send(&mut self, session: SessionId, command: KvCommand<'_>, has_all_replies: bool) {
        let first = self.0.sessions.last(session).expect("it is open").plus(1);
        let (command, mut commands) = (command.encode().expect("a short key"), BytesMut::new());
        commands.put_u32_le(command.len() as u32);
        commands.put_slice(&command);
        self.apply(Entry::Commands(Request {
            session,
            first,
            acknowledged: CommandNumber(first.0 * u64::from(has_all_replies)),
            count: 1,
            commands: commands.freeze(),
        }));
    }
}

#[test]
fn a_limit_may_be_as_high_as_a_file_can_say_and_shows_in_its_line() {
    let mut config = config(3);
    let limits = &mut config.limits;
    let named = [
        ("intake_bytes_max", &mut limits.intake_bytes_max),
        ("cache_bytes_max", &mut limits.cache_bytes_max),
        ("unsynced_bytes_max", &mut limits.unsynced_bytes_max),
        ("snapshot_piece", &mut limits.snapshot_step_bytes),
        (
            "snapshot_kept_bytes_max",
            &mut limits.snapshot_kept_bytes_max,
        ),
        (
            "snapshot_backlog_bytes_max",
            &mut limits.snapshot_backlog_bytes_max,
        ),
    ];
    let names = named.map(|(name, bytes)| {
        *bytes = isize::MAX as usize;
        name
    });
    for name in names {
        assert!((1 << 50..1 << 61).contains(&line(&config, name)), "{name}");
    }
}

#[test]
fn one_turn_copies_no_more_for_a_snapshot_than_may_be_kept() {
    let (mut store, mut config, value) = (Store::new(), config(1), &[7; 60 << 10]);
    config.limits.snapshot_kept_bytes_max = 1 << 20;
    let sessions: Vec<_> = (0..200).map(|_| store.open(Owner::UNNAMED)).collect();
    for session in &sessions {
        let key = &session.0.to_le_bytes();
        store.send(*session, KvCommand::Put { key, value }, false);
        store.send(*session, KvCommand::Get { key }, false);
    }
    let (limits, members) = (&config.limits, Members::founding(1));
    let mut disk = ListedSnapshot::new(snapshot(1), Origin::Replayable);
    let mut writer = SnapshotWriter::begin(&mut store.0, &members, Lsn(0), &mut disk);
    writer.step(&mut store.0, &mut disk, 100, limits, Lsn(0));
    assert_within(line(&config, "snapshot_kept_bytes_max"), || {
        for session in &sessions {
            let key = &session.0.to_le_bytes();
            store.send(*session, KvCommand::Put { key, value }, false);
        }
    });
    let progress = writer.step(&mut store.0, &mut disk, 100, limits, Lsn(0));
    assert_eq!(progress, WriteProgress::OverLimit);
}

#[test]
fn sessions_that_once_had_many_replies_fit_their_table() {
    const PART: u64 = 16;
    assert_within(line(&config(1), "session_table") / PART, || {
        let mut store = Store::new();
        for owner in 0..SESSIONS_MAX as u64 / PART {
            let session = store.open(Owner(owner));
            for nth in 0..=60 {
                store.send(session, KvCommand::Get { key: b"" }, nth == 60);
            }
        }
    });
}

#[test]
fn short_batches_between_long_ones_fit_the_cache() {
    let limits = config(3).limits;
    let entries = [16_000, 1_500].map(|bytes| Entry::Commands(request(bytes)));
    assert_within(line(&config(3), "cache_bytes_max"), || {
        let (mut batcher, mut cache) = (Batcher::new(limits.batch_bytes_max), Vec::new());
        let mut bytes = 0;
        while bytes < limits.cache_bytes_max {
            batcher.push(&entries[usize::from(cache.len() % 32 > 0)]);
            while let Some(value) = batcher.take() {
                bytes += value.len();
                cache.push(value);
            }
        }
    });
}

#[test]
fn empty_commands_that_wait_for_their_turn_fit_the_intake() {
    let limits = config(3).limits;
    let of = |session| {
        Entry::Commands(Request {
            session: SessionId(session),
            count: 1,
            commands: Bytes::from_static(&[0; 4]),
            ..request(20)
        })
    };
    assert_within(line(&config(3), "intake_bytes_max"), || {
        let mut batcher = Batcher::new(limits.batch_bytes_max);
        batcher.push(&of(1));
        while batcher.bytes() < limits.intake_bytes_max {
            batcher.push(&of(2));
        }
    });
}

fn empty_queries(count: u32) -> Queries {
    Queries {
        token: 1,
        first: CommandNumber(1),
        mode: ReadMode::Quorum,
        count,
        queries: vec![0; 4 * count as usize].into(),
    }
}

#[test]
fn empty_queries_that_come_one_by_one_fit_their_queues() {
    let following = Following {
        question: 1,
        index: None,
        since: Time(0),
    };
    let confirmation = Wait::Confirmation(Confirmation::default());
    assert_within(line(&config(3), "queries_waiting"), || {
        let mut queue = QueryQueue::default();
        for wait in [Wait::ReadIndex(following), confirmation, Wait::Nothing] {
            // One client gets only half of the room.
            for client in (0..100).map(ClientId) {
                while queue.push(client, empty_queries(1), wait).is_ok() {}
            }
            queue.expire(Time(1), || 1, |_, _| {});
            queue.give_up(|_, _| {});
        }
    });
}

#[test]
fn queries_that_wait_do_not_keep_the_buffer_in_which_they_came() {
    let mut lone = Lone::established();
    let buffer = ClientMessage::Queries(empty_queries(20_000)).encode();
    let (client, frame) = (ClientId(1), buffer.slice(4..));
    lone.take(vec![Arrival::Client { client, frame }]);
    assert!((1..20_000).contains(&lone.count(metrics::QUERIES_ANSWERED)));
    assert!(buffer.is_unique());
}

fn no_ops(count: usize) -> Message {
    Message::Chosen(Chosen {
        from: Slot(1),
        values: vec![Value::new(); count],
    })
}

#[test]
fn a_flood_of_fetches_gets_only_so_many_answers_in_a_turn() {
    let mut one = One::new(config(3));
    one.receive(2, no_ops(20_000));
    let mut out = Output::default();
    assert_within(line(&one.config, "fetches_waiting"), || {
        for _ in 0..200 {
            let (from, message) = (ReplicaId(3), fetch(1, 20_000));
            (one.replica).step(Time(0), Input::Message { from, message }, &mut out);
        }
    });
    assert_eq!(
        one.count(metrics::FETCHES_DROPPED),
        200 - out.messages.len() as u64
    );
    out.clear();
    assert_eq!(out, Output::default(), "the next turn answers again");
}

#[test]
fn a_frame_with_too_many_values_is_refused_before_they_take_memory() {
    let frame = peer::encode(&no_ops(1 << 20)).payload();
    assert_within(frame.len() as u64, || {
        assert_eq!(peer::decode(frame).err(), Some(DecodeError::Range));
    });
}

#[test]
fn a_frame_of_many_values_takes_no_more_memory_than_its_queue_counts() {
    let message = no_ops(40_000);
    let bytes = peer::encode(&message).payload().len() as u64;
    assert_within(bytes + 1_000, || drop(peer::encode(&message)));
}
