//! Queries with long answers: no client holds up another one, or is given more than it takes.

use bytes::Bytes;
use synod_engine::ids::{ClientId, CommandNumber, ReplicaId, Time};
use synod_engine::machine::kv::{KvCommand, KvMachine};
use synod_engine::message::Confirmation;
use synod_engine::metrics::Report;
use synod_engine::queries::{OpenParts, QueryQueue, Wait};
use synod_engine::reply::Reply;
use synod_engine::seams::{Network, StateMachine};
use synod_engine::state::State;
use synod_engine::wire::client::{Queries, ReadMode, ServerMessage};
use synod_engine::wire::{Frame, Lane};

const SECOND: u64 = 1_000_000_000;
const BACKLOG_FRAMES: usize = 3;

/// The frames that clients have not read, each as its client and the number of its first answer.
#[derive(Default)]
struct Unread(Vec<(u64, u64)>);

impl Network for Unread {
    fn reply(&mut self, client: ClientId, frame: Bytes) {
        let Ok(ServerMessage::Answers(answers)) = ServerMessage::decode(frame.slice(4..)) else {
            panic!("no answers");
        };
        self.0.push((client.0, answers.first.0));
    }

    fn has_reply_backlog(&self, client: ClientId) -> bool {
        self.0.iter().filter(|(to, _)| *to == client.0).count() >= BACKLOG_FRAMES
    }

    fn send(&mut self, _to: ReplicaId, _lane: Lane, _frame: Frame) {}
    fn expel(&mut self, _client: ClientId) {}
    fn announce(&mut self, _frame: Bytes) {}
    fn flush(&mut self) {}
    fn report_metrics(&self, _report: &mut Report<'_>) {}
}

/// A store with a value of which two fill a frame.
struct Store {
    state: State<KvMachine>,
    queue: QueryQueue,
    unread: Unread,
    wait: Wait,
}

impl Store {
    fn new() -> Store {
        let mut state = State::new(KvMachine::default());
        let (key, value) = (&b""[..], &[7; 20_000][..]);
        let put = KvCommand::Put { key, value }.encode().unwrap();
        (state.machine).apply(&put, &mut Reply::new(&mut Vec::new(), 1));
        Store {
            state,
            queue: QueryQueue::default(),
            unread: Unread::default(),
            wait: Wait::Nothing,
        }
    }

    /// Returns whether the queries were taken in.
    fn ask(&mut self, client: u64, first: u64, count: u32) -> bool {
        let get = KvCommand::Get { key: b"" }.encode().unwrap();
        let one = [&(get.len() as u32).to_le_bytes()[..], &get].concat();
        let queries = Queries {
            mode: ReadMode::Quorum,
            token: 9,
            first: CommandNumber(first),
            count,
            queries: one.repeat(count as usize).into(),
        };
        (self.queue.push(ClientId(client), queries, self.wait)).is_ok()
    }

    /// The frames of one turn.
    fn answer(&mut self, seconds: u64) -> &[(u64, u64)] {
        let before = self.unread.0.len();
        (self.queue).answer(Time(seconds * SECOND), &self.state, &mut self.unread);
        &self.unread.0[before..]
    }
}

#[test]
fn clients_take_turns_and_each_gets_its_answers_in_order() {
    let mut store = Store::new();
    for (client, first, count) in [(7, 1, 3), (7, 4, 1), (8, 1, 4), (9, 1, 1)] {
        store.ask(client, first, count);
    }
    assert_eq!(
        store.answer(0),
        [(7, 1), (8, 1), (9, 1), (7, 3), (8, 3), (7, 4)]
    );
    assert_eq!(store.queue.postponed_until(Time(0)), None);
}

#[test]
fn a_slow_reader_is_waited_for_as_long_as_it_reads() {
    let mut store = Store::new();
    store.ask(7, 1, 100);
    assert_eq!(store.answer(0).len(), BACKLOG_FRAMES);
    for nth in 1..=3 {
        assert!(!store.queue.is_due() && store.queue.postponed_until(Time(0)).is_some());
        store.unread.0.pop();
        assert_eq!(store.answer(9 * nth), [(7, 5 + 2 * nth)]);
    }
    assert_eq!(store.answer(36), []);
    assert_eq!(store.queue.counters.waits, 4);
    assert_eq!(store.answer(37).last(), Some(&(7, 99)));
}

#[test]
fn a_client_that_reads_nothing_leaves_room_and_turns_to_the_others() {
    let mut store = Store::new();
    for first in 1.. {
        if !store.ask(7, first, 1) {
            break;
        }
        store.answer(0);
    }
    assert!(store.ask(8, 1, 100));
    assert_eq!(store.answer(0), [(8, 1), (8, 3), (8, 5)]);
}

#[test]
fn the_queries_of_a_client_that_has_left_are_forgotten() {
    let mut store = Store::new();
    let before = (0..).take_while(|_| store.ask(7, 1, 10_000)).count();
    store.queue.client_gone(ClientId(7));
    let taken = (0..).take_while(|_| store.ask(8, 1, 10_000)).count();
    assert_eq!(taken, before);
    assert_eq!(store.answer(0), [(8, 1), (8, 3), (8, 5)]);
}

#[test]
fn a_new_leader_that_answers_early_heeds_a_backlog_too() {
    let mut store = Store::new();
    store.wait = Wait::Confirmation(Confirmation::default());
    store.ask(7, 1, 8);
    store.ask(8, 1, 1);
    let open = OpenParts::of(Some(std::iter::empty()), &store.state);
    (store.queue).answer_early(&store.state, &open, &mut store.unread);
    assert_eq!(
        std::mem::take(&mut store.unread.0),
        [(7, 1), (7, 3), (7, 5), (8, 1)]
    );
    store.queue.release();
    assert_eq!(store.answer(0), [(7, 7)]);
}
