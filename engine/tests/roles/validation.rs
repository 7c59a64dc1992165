//! Well-formed messages of any content, from any peer, to a replica in each of its states: they may be believed, answered
//! or dropped, but never stop it, neither now nor at its next start. What is certainly wrong is refused and counted.

mod arbitrary;

use bytes::Bytes;
use proptest::prelude::*;

use synod_engine::config::BATCH_BYTES_CEILING;
use synod_engine::driver::Driver;
use synod_engine::entry::Readmission;
use synod_engine::ids::{
    Ballot, ClientId, CommandNumber, Incarnation, Lsn, ReplicaId, ReplicaSet, SessionId, Slot, Time,
};
use synod_engine::machine::KvMachine;
use synod_engine::message::{
    Accept, Accepted, AcceptedValue, Chosen, Confirmation, Confirmed, Fetch, FetchSnapshot,
    Granted, Heartbeat, HeartbeatRole, Held, Known, Message, Missing, Prepare, Promise, ReadIndex,
    ReadQuestion, Record, Reject, SnapshotInfo, SnapshotPart, StateHash, TakeOver, Value,
};
use synod_engine::metrics;
use synod_engine::recovery::{DiskSummary, Recovery};
use synod_engine::replica::Input;
use synod_engine::seams::Arrival;
use synod_engine::snapshot::NoSnapshots;
use synod_engine::wire::client::VoterRequest;
use synod_engine::wire::client::{
    ClientMessage, MembersChange, Queries, ReadMode, Request, Transfer,
};
use synod_engine::wire::peer;

use super::doubles::disk::DiskHandle;
use super::doubles::outbox::OutboxHandle;
use super::one::{
    MS, One, accept, accepted, chosen, config, heartbeat, leading, prepare, promise, reject,
    request, to, value,
};
use super::{ballot, readmission, repair};

use arbitrary::{ArbitraryMessage, arbitrary_message};

fn take_over(ballot: Ballot) -> Message {
    Message::TakeOver(TakeOver {
        ballot,
        commit_index: Slot(1),
        lease_void_through: 0,
    })
}

/// What happens to the replica.
#[derive(Clone, Debug)]
enum Event {
    Message(ArbitraryMessage),
    Disk,
    Waits { ms: u64 },
    Client { kind: u8, session: u64, first: u64 },
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        12 => arbitrary_message().prop_map(Event::Message),
        1 => Just(Event::Disk),
        2 => (0u64..900).prop_map(|ms| Event::Waits { ms }),
        1 => (0u8..6, 0u64..3, prop_oneof![0u64..3, any::<u64>()])
            .prop_map(|(kind, session, first)| Event::Client { kind, session, first }),
    ]
}

const STATES: u8 = 8;

/// A replica of three in one of its states.
fn in_state(state: u8) -> One {
    match state {
        0 => One::new(config(3)),
        1 => {
            let mut one = One::new(config(3));
            one.stand();
            one
        }
        2 => {
            let mut one = One::new(config(3));
            let own = one.stand();
            one.receive(2, promise(own, 2, &[(3, ballot(0, 2), "c")]));
            one
        }
        3 => One::elected(config(3)).0,
        4 => {
            let mut one = One::established(config(3)).0;
            one.step(Input::Entry(request(10).into()));
            one
        }
        5 => repair::with_a_hole(),
        6 => readmission::of_incarnation(5, None, Ballot::ZERO),
        _ => {
            let mut one = One::new(config(3));
            let part_bytes = one.config.limits.snapshot_part_bytes as usize;
            let part = SnapshotPart {
                snapshot: SnapshotInfo {
                    slot: Slot(9),
                    bytes: 1 << 30,
                    checksum: 1,
                },
                offset: 0,
                bytes: vec![0; part_bytes].into(),
            };
            one.receive(2, Message::SnapshotPart(part));
            assert_eq!(one.count(metrics::DOWNLOADS_BEGUN), 1);
            one
        }
    }
}

fn happen(one: &mut One, event: &Event) {
    match event {
        Event::Message(arbitrary) => {
            let message = arbitrary.message(one.replica.promised(), one.replica.commit_index());
            one.receive(arbitrary.from, message);
        }
        Event::Disk => {
            one.disk_hangs = !one.disk_hangs;
            if one.replica.durable() < one.replica.appended() {
                one.disk();
            }
        }
        Event::Waits { ms } => {
            one.now += ms * MS;
            one.tick();
        }
        Event::Client { .. } => {
            if one.replica.serves() && one.replica.has_room_for(request(10).encoded_bytes()) {
                one.step(Input::Entry(request(10).into()));
            }
        }
    }
    // What it wants to read back from its WAL can't be read.
    for read in std::mem::take(&mut one.reads) {
        if read.to == one.config.replica {
            let (from, values) = (read.from, Vec::new());
            one.step(Input::ReadBack { from, values });
        }
    }
}

/// The whole event loop, with clients, a state machine and a disk that is replayed in the end.
struct Loop {
    driver: Driver<DiskHandle, OutboxHandle, KvMachine>,
    disk: DiskHandle,
    now: u64,
}

impl Loop {
    fn start(disk: DiskHandle) -> Loop {
        let mut recovery = Recovery::new(config(3), KvMachine::default());
        for (lsn, record) in &disk.0.borrow().records {
            recovery.visit(*lsn, record.clone());
        }
        let driver = recovery
            .start(
                Time(0),
                disk.clone(),
                OutboxHandle::default(),
                NoSnapshots::default(),
                DiskSummary::default(),
            )
            .expect("nothing was trimmed");
        let mut started = Loop {
            driver,
            disk,
            now: 0,
        };
        started.turn(Vec::new());
        started
    }

    fn turn(&mut self, mut arrivals: Vec<Arrival>) {
        self.driver
            .turn(Time(self.now), &mut arrivals)
            .expect("the disk is fine");
        let mut disk = self.disk.0.borrow_mut();
        disk.durable = disk.submitted;
    }

    fn receive(&mut self, from: u8, message: &Message) {
        let frame = peer::encode(message);
        let (from, frame) = (ReplicaId(from), frame.payload());
        self.turn(vec![Arrival::Peer { from, frame }]);
    }

    /// Leads from here on.
    fn lead(&mut self) {
        for peer in [2, 3] {
            let known = Known {
                took_part: false,
                commit_index: Slot::ZERO,
            };
            self.receive(peer, &Message::Known(known));
        }
        for peer in [2, 3] {
            self.receive(peer, &heartbeat(Ballot::ZERO, HeartbeatRole::Leaderless, 0));
        }
        self.now += 200 * MS;
        self.turn(Vec::new());
        self.turn(Vec::new());
        let own = self.driver.replica().promised();
        self.receive(2, &promise(own, 0, &[]));
        self.turn(Vec::new());
        self.receive(2, &accepted(own, 1));
        assert!(self.driver.replica().serves());
    }

    fn happen(&mut self, event: &Event) {
        match event {
            Event::Message(arbitrary) => {
                let replica = self.driver.replica();
                let message = arbitrary.message(replica.promised(), replica.commit_index());
                self.receive(arbitrary.from, &message);
            }
            Event::Disk => self.turn(Vec::new()),
            Event::Waits { ms } => {
                self.now += ms * MS;
                self.turn(Vec::new());
            }
            Event::Client {
                kind,
                session,
                first,
            } => {
                let message = match kind {
                    0 => ClientMessage::Open { token: *first },
                    1 if first % 3 == 0 => ClientMessage::AskHeld {
                        session: SessionId(session << 16),
                        end: CommandNumber(*first),
                    },
                    1 if first % 3 == 1 => ClientMessage::Snapshot,
                    1 => ClientMessage::Status,
                    2 => ClientMessage::Queries(Queries {
                        mode: [
                            ReadMode::Quorum,
                            ReadMode::Lease,
                            ReadMode::Follower,
                            ReadMode::Stale,
                        ][*first as usize % 4],
                        token: *session,
                        first: CommandNumber(*first),
                        count: 1,
                        queries: Bytes::from_static(b"\x01\0\0\0x"),
                    }),
                    3 => ClientMessage::Transfer(Transfer {
                        to: Some(ReplicaId(*first as u8)).filter(|to| to.0 > 0),
                        is_dry: *session == 0,
                    }),
                    4 => ClientMessage::Members(MembersChange {
                        request: match session % 2 {
                            0 => VoterRequest::Add(ReplicaId(1 + (first % 15) as u8)),
                            _ => VoterRequest::Remove(ReplicaId(1 + (first % 15) as u8)),
                        },
                        is_dry: false,
                    }),
                    _ => ClientMessage::Request(Request {
                        session: SessionId(session << 16),
                        first: CommandNumber(*first),
                        acknowledged: CommandNumber(0),
                        count: 1,
                        commands: Bytes::from_static(b"\x01\0\0\0x"),
                    }),
                };
                let (client, frame) = (ClientId(*session), message.encode().slice(4..));
                self.turn(vec![Arrival::Client { client, frame }]);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]

    #[test]
    fn no_message_of_a_peer_stops_a_replica_whatever_it_is_doing(
        state in 0..STATES,
        events in proptest::collection::vec(event(), 0..40),
    ) {
        let mut one = in_state(state);
        for event in &events {
            happen(&mut one, event);
        }
    }

    #[test]
    fn no_frame_of_a_peer_stops_the_event_loop_or_its_next_start(
        leads in any::<bool>(),
        events in proptest::collection::vec(event(), 0..40),
    ) {
        let mut running = Loop::start(DiskHandle::default());
        if leads {
            running.lead();
        }
        for event in &events {
            running.happen(event);
        }
        running.turn(Vec::new());
        let again = Loop::start(running.disk.clone());
        prop_assert!(again.driver.replica().promised() >= running.driver.replica().promised());
    }
}

#[test]
fn what_is_said_in_anothers_name_or_out_of_bounds_is_refused_by_its_reason() {
    use metrics::{
        MESSAGES_REFUSED_BALLOT as BALLOT, MESSAGES_REFUSED_COUNT as COUNT,
        MESSAGES_REFUSED_ROUND as ROUND, MESSAGES_REFUSED_SIZE as SIZE,
        MESSAGES_REFUSED_SLOT as SLOT,
    };
    let far = ballot(u64::MAX, 2);
    let too_long = Value::from(vec![0; BATCH_BYTES_CEILING + 1]);
    for (message, reason) in [
        (prepare(ballot(5, 3)), BALLOT),
        (prepare(far), ROUND),
        (accept(ballot(5, 0), 1, 0, value("v")), BALLOT),
        (accept(ballot(5, 16), 1, 0, value("v")), BALLOT),
        (accept(far, 1, 0, value("v")), ROUND),
        (accept(ballot(5, 2), 1, 0, too_long.clone()), SIZE),
        (accept(ballot(5, 2), 0, 0, value("v")), SLOT),
        (accept(ballot(5, 2), u64::MAX, 0, value("v")), SLOT),
        (leading(ballot(5, 3), 0), BALLOT),
        (leading(far, 0), ROUND),
        (leading(ballot(5, 2), u64::MAX), SLOT),
        (heartbeat(ballot(5, 3), HeartbeatRole::Candidate, 0), BALLOT),
        (heartbeat(ballot(5, 16), HeartbeatRole::Follower, 0), BALLOT),
        (take_over(ballot(5, 3)), BALLOT),
        (take_over(far), ROUND),
        (reject(far), ROUND),
        (reject(ballot(5, 16)), BALLOT),
        (accepted(ballot(0, 2), 1), BALLOT),
        (
            promise(ballot(1, 1), 0, &[(u64::MAX, ballot(0, 2), "v")]),
            COUNT,
        ),
        (
            promise(
                ballot(1, 1),
                0,
                &[(2, ballot(0, 2), "v"), (1, ballot(0, 2), "v")],
            ),
            COUNT,
        ),
        (promise(ballot(1, 1), 0, &[(1, ballot(2, 2), "v")]), BALLOT),
        (
            Message::Chosen(Chosen {
                from: Slot(1),
                values: vec![too_long],
            }),
            SIZE,
        ),
        (chosen(u64::MAX, &["v"]), SLOT),
    ] {
        for state in 0..STATES {
            let mut one = in_state(state);
            let (promised, appended) = (one.replica.promised(), one.replica.appended());
            let answers = one.receive(2, message.clone());
            assert_eq!(answers, [], "{state}: {message:?}");
            let counted = one.count(reason);
            assert_eq!(counted, 1, "{state}: {message:?}");
            let after = (one.replica.promised(), one.replica.appended());
            assert_eq!(after, (promised, appended), "{state}: {message:?}");
        }
    }
}

#[test]
fn no_round_of_a_peer_ends_all_elections() {
    let mut one = One::new(config(3));
    // The highest that is believed, again and again.
    for _ in 0..4 {
        let round =
            one.replica.promised().round + synod_engine::paxos::validation::ROUNDS_AHEAD_MAX;
        one.receive(2, prepare(ballot(round, 2)));
        one.now += 5_000 * MS;
        assert_eq!(one.stand().round, round + 1);
    }
}

#[test]
fn whoever_believes_a_round_with_a_flipped_bit_is_still_heard_by_an_empty_replica() {
    let believes = |seen, round| {
        let validator = synod_engine::paxos::validation::Validator::new(&config(3), seen);
        validator
            .admit(ReplicaId(2), &prepare(ballot(round, 2)))
            .is_ok()
    };
    for round in (0..64).map(|bit| 77 ^ 1 << bit) {
        assert!(
            !believes(77, round) || believes(0, round + 1_000_000),
            "{round}"
        );
    }
}

/// Otherwise the follower would wait for a leader of that ballot for ever, fetch every value, and send clients there.
#[test]
fn a_leader_is_told_of_a_wrong_ballot_that_a_follower_has_believed() {
    let mut one = One::new(config(3));
    let (real, wrong, next) = (ballot(1, 2), ballot(65, 2), ballot(66, 3));
    one.receive(2, leading(wrong, 0));
    assert_eq!(one.receive(2, leading(real, 0)), [to(&[2], reject(wrong))]);
    one.receive(3, accept(next, 1, 0, value("a")));
    one.receive(3, leading(next, 1));
    assert_eq!(one.chosen, [(Slot(1), value("a"))]);
    assert_eq!(one.replica.leader(), Some(ReplicaId(3)));
}

#[test]
fn a_value_that_is_no_batch_is_nothing_now_and_at_the_next_start() {
    let mut running = Loop::start(DiskHandle::default());
    running.lead();
    running.happen(&Event::Client {
        kind: 0,
        session: 0,
        first: 1,
    });
    let own = running.driver.replica().promised();
    running.receive(2, &accepted(own, 2));
    // Another leads, with a bug: the value of slot 3 is cut off, that of slot 4 is not.
    let leader = ballot(own.round + 1, 3);
    for (slot, poison) in [(3, "no batch"), (4, "")] {
        running.receive(3, &accept(leader, slot, slot - 1, value(poison)));
    }
    running.receive(3, &leading(leader, 4));
    let applied = |running: &Loop| {
        let state = running.driver.state();
        (
            state.applied(),
            state.values_malformed,
            state.sessions.len(),
        )
    };
    assert_eq!(applied(&running), (Slot(4), 1, 1));
    let records = &running.disk.0.borrow().records.clone();
    assert!(
        records
            .iter()
            .any(|(_, record)| matches!(record, Record::Accepted(a) if a.value == "no batch")),
        "{records:?}"
    );
    assert!(running.driver.replica().durable() > Lsn::ZERO);
    // The record of another slot proves to the next start what is chosen.
    running.receive(3, &accept(leader, 5, 4, Value::new()));
    let again = Loop::start(running.disk.clone());
    assert_eq!(applied(&again), (Slot(4), 1, 1));
}
