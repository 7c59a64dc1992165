//! What a new leader does for clients while an earlier one may have a lease: which queries it answers, and what it keeps.

use bytes::{BufMut, Bytes, BytesMut};

use synod_engine::config::{Config, LEASE_HOLD_NS_MAX};
use synod_engine::driver::Driver;
use synod_engine::entry::{Entry, VoterChange};
use synod_engine::ids::{Ballot, ClientId, CommandNumber, Owner, ReplicaId, SessionId, Slot, Time};
use synod_engine::machine::KvMachine;
use synod_engine::machine::kv::{KvCommand, KvReply};
use synod_engine::memory::{Outbox, VolatileWal};
use synod_engine::message::{
    AcceptedValue, Confirmation, Confirmed, Granted, HeartbeatRole, Message, Promise, Value,
};
use synod_engine::metrics::{self, Metric, Readings};
use synod_engine::recovery::{DiskSummary, Recovery};
use synod_engine::seams::Arrival;
use synod_engine::snapshot::NoSnapshots;
use synod_engine::wire::client::{
    Answers, ClientMessage, Queries, ReadMode, Reason, Request, ServerMessage,
};
use synod_engine::wire::peer;

use super::ballot;
use super::held::held;
use super::one::{MS, accepted, config, heartbeat, prepare, promise};

/// Until when the leader before may have a lease.
const WAIT_MS: u64 = 100;
const ANN: ClientId = ClientId(1);
const BOB: ClientId = ClientId(2);

/// Replica 1 of three, which has been elected and waits.
struct NewLeader {
    driver: Driver<VolatileWal, Outbox, KvMachine>,
    ballot: Ballot,
}

/// The session that is opened in slot 2.
const SESSION: SessionId = SessionId(2 << 16);

fn run(commands: &[KvCommand<'_>]) -> Bytes {
    let mut run = BytesMut::new();
    for command in commands {
        let command = command.encode().expect("the key is short");
        run.put_u32_le(command.len() as u32);
        run.put_slice(&command);
    }
    run.freeze()
}

/// The log says how long to wait, and then sets `a`.
fn recovered() -> Vec<Value> {
    let hold_ns = WAIT_MS * MS;
    let put = KvCommand::Put {
        key: b"a",
        value: b"1",
    };
    let owner = Owner::UNNAMED;
    let commands = Request {
        session: SESSION,
        first: CommandNumber(1),
        acknowledged: CommandNumber(1),
        count: 1,
        commands: run(&[put]),
    };
    let entries = [
        Entry::Lease { hold_ns },
        Entry::Open { token: 5, owner },
        Entry::Commands(commands),
    ];
    entries.iter().map(Entry::alone).collect()
}

impl NewLeader {
    /// Another replica has accepted these values, and has just confirmed the leader before.
    fn after(values: Vec<Value>) -> NewLeader {
        NewLeader::configured(config(3), values)
    }

    fn configured(config: Config, values: Vec<Value>) -> NewLeader {
        let recovery = Recovery::new(config, KvMachine::default());
        let disk = DiskSummary {
            // It took part before, so that it has a vote.
            promised: ballot(0, 1),
            ..DiskSummary::default()
        };
        let (wal, network) = (VolatileWal::default(), Outbox::default());
        let driver = recovery.start(Time(0), wal, network, NoSnapshots::default(), disk);
        let mut leader = NewLeader {
            driver: driver.expect("nothing was trimmed"),
            ballot: Ballot::ZERO,
        };
        for peer in [2, 3] {
            let leaderless = heartbeat(Ballot::ZERO, HeartbeatRole::Leaderless, 0);
            leader.receive(0, peer, leaderless);
        }
        leader.turn(1, Vec::new());
        leader.turn(1, Vec::new());
        leader.ballot = leader.driver.replica().promised();
        let Message::Promise(empty) = promise(leader.ballot, 0, &[]) else {
            unreachable!("it makes promises");
        };
        let accepted = (1..).zip(values).map(|(slot, value)| AcceptedValue {
            slot: Slot(slot),
            ballot: ballot(0, 3),
            value,
        });
        let confirmed = Confirmation {
            ballot: ballot(0, 3),
            number: 4,
        };
        let promise = Promise {
            accepted: accepted.collect(),
            granted: Granted {
                confirmed,
                ago_ns: 0,
            },
            ..empty
        };
        leader.receive(1, 2, Message::Promise(promise));
        assert_eq!(leader.count(metrics::LEASES_AWAITED), 1);
        leader
    }

    fn turn(&mut self, at_ms: u64, mut arrivals: Vec<Arrival>) -> Vec<(ClientId, ServerMessage)> {
        let turn = self.driver.turn(Time(at_ms * MS), &mut arrivals);
        turn.expect("the disk does not fail");
        let replies = self.driver.network_mut().replies.drain(..);
        let decode = |frame: Bytes| ServerMessage::decode(frame.slice(4..));
        let replies =
            replies.map(|(client, frame)| (client, decode(frame).expect("our own frame")));
        replies.collect()
    }

    fn receive(
        &mut self,
        at_ms: u64,
        from: u8,
        message: Message,
    ) -> Vec<(ClientId, ServerMessage)> {
        let arrival = Arrival::Peer {
            from: ReplicaId(from),
            frame: peer::encode(&message).payload(),
        };
        self.turn(at_ms, vec![arrival])
    }

    fn hear(
        &mut self,
        at_ms: u64,
        messages: Vec<(ClientId, ClientMessage)>,
    ) -> Vec<(ClientId, ServerMessage)> {
        let arrival = |(client, message): (ClientId, ClientMessage)| Arrival::Client {
            client,
            frame: message.encode().slice(4..),
        };
        self.turn(at_ms, messages.into_iter().map(arrival).collect())
    }

    /// Another replica says that it has promised no higher ballot since it was asked this question.
    fn confirm(&mut self, at_ms: u64, number: u64) -> Vec<(ClientId, ServerMessage)> {
        let confirmed = Confirmed {
            confirmation: Confirmation {
                ballot: self.ballot,
                number,
            },
            member_since: Slot::ZERO,
        };
        self.receive(at_ms, 2, Message::Confirmed(confirmed))
    }

    fn count(&self, metric: &Metric) -> u64 {
        let readings = Readings::of(|report| self.driver.report_metrics(report));
        readings.get(metric).expect("it is reported")
    }
}

/// Queries for these keys, from this number on.
fn get(first: u64, keys: &[&'static [u8]]) -> ClientMessage {
    let gets: Vec<KvCommand<'_>> = keys.iter().map(|key| KvCommand::Get { key }).collect();
    ClientMessage::Queries(Queries {
        mode: ReadMode::Lease,
        token: 9,
        first: CommandNumber(first),
        count: gets.len() as u32,
        queries: run(&gets),
    })
}

/// Who got which answer, by the number of the query.
fn answers(messages: &[(ClientId, ServerMessage)]) -> Vec<(ClientId, u64, KvReply)> {
    let mut found = Vec::new();
    for (client, message) in messages {
        let ServerMessage::Answers(answers) = message else {
            panic!("no answer: {message:?}");
        };
        for (number, reply) in (answers.first.0..).zip(answers.iter()) {
            let reply = KvReply::decode(Bytes::copy_from_slice(reply)).expect("a reply");
            found.push((*client, number, reply));
        }
    }
    found
}

#[test]
fn queries_that_nothing_recovered_concerns_are_answered_at_once_and_the_others_afterwards() {
    let mut leader = NewLeader::after(recovered());
    assert!(!leader.driver.status().leading);
    assert_eq!(leader.driver.status().leader, Some(ReplicaId(1)));
    let asked = leader.hear(
        10,
        vec![(ANN, get(1, &[b"b", b"a", b"c"])), (BOB, get(1, &[b"c"]))],
    );
    assert_eq!(asked, [], "a quorum has to confirm this leader");
    let early = leader.confirm(11, 1);
    let nothing = KvReply::NotFound;
    let expected = [(ANN, 1, nothing.clone()), (BOB, 1, nothing.clone())];
    assert_eq!(answers(&early), expected);
    for (_, message) in &early {
        let ServerMessage::Answers(Answers {
            applied, through, ..
        }) = message
        else {
            unreachable!("just seen");
        };
        assert_eq!((*applied, *through), (Slot(0), Slot(4)));
    }
    // Each client gets its answers in order.
    leader.hear(12, vec![(ANN, get(4, &[b"b"])), (BOB, get(2, &[b"b"]))]);
    let early = leader.confirm(13, 2);
    assert_eq!(answers(&early), [(BOB, 2, nothing.clone())]);
    assert_eq!(leader.count(metrics::QUERIES_EARLY), 3);
    assert_eq!(leader.count(metrics::QUERIES_DEFERRED), 3);
    // A quorum has accepted everything, and the leader before may still answer.
    assert_eq!(leader.receive(90, 2, accepted(leader.ballot, 4)), []);
    let late = leader.turn(1 + WAIT_MS, Vec::new());
    let one = KvReply::Value(Bytes::from_static(b"1"));
    let expected = [
        (ANN, 2, one),
        (ANN, 3, nothing.clone()),
        (ANN, 4, nothing.clone()),
    ];
    assert_eq!(answers(&late), expected);
}

#[test]
fn a_new_leader_that_is_not_confirmed_answers_nothing() {
    let mut leader = NewLeader::after(recovered());
    leader.hear(10, vec![(ANN, get(1, &[b"b"])), (BOB, get(1, &[b"a"]))]);
    let early = leader.confirm(11, 1);
    assert_eq!(answers(&early).len(), 1);
    leader.hear(12, vec![(ANN, get(2, &[b"b"]))]);
    // Others have elected the next one.
    let next = ballot(leader.ballot.round + 1, 3);
    let refused = leader.receive(13, 3, super::one::reject(next));
    let reasons = refused.iter().map(|(client, message)| match message {
        ServerMessage::Unanswered(refused) => (*client, refused.first.0, refused.reason),
        other => panic!("{other:?}"),
    });
    let reasons: Vec<_> = reasons.collect();
    assert_eq!(
        reasons,
        [(BOB, 1, Reason::NotLeader), (ANN, 2, Reason::NotLeader)]
    );
    assert_eq!(leader.confirm(14, 2), [], "too late");
}

/// The process may have stood still since the last turn.
#[test]
fn a_lease_is_judged_by_a_clock_that_was_read_after_the_query_came() {
    const LEASE_MS: u64 = 50;
    let mut config = config(3);
    config.timers.lease.interval_ns = LEASE_MS * MS;
    let mut leader = NewLeader::configured(config, recovered());
    leader.receive(12, 2, accepted(leader.ballot, 4));
    leader.turn(1 + WAIT_MS, Vec::new());
    leader.turn(1 + WAIT_MS, Vec::new());
    // The log says how long its own leases last.
    leader.receive(110, 2, accepted(leader.ballot, 5));
    leader.hear(111, vec![(ANN, get(1, &[b"b"]))]);
    assert_eq!(answers(&leader.confirm(112, 1)).len(), 1);
    let leased = leader.hear(113, vec![(ANN, get(2, &[b"b"]))]);
    assert_eq!(answers(&leased).len(), 1);
    assert_eq!(
        leader.hear(111 + LEASE_MS, vec![(ANN, get(3, &[b"b"]))]),
        []
    );
}

#[test]
fn while_it_is_open_who_votes_nothing_is_answered() {
    let mut values = recovered();
    values.push(VoterChange::Remove(ReplicaId(3)).encode());
    let mut leader = NewLeader::after(values);
    let refused = leader.hear(10, vec![(ANN, get(1, &[b"b"]))]);
    let [(ANN, ServerMessage::Unanswered(refusal))] = &refused[..] else {
        panic!("it was taken in: {refused:?}");
    };
    assert!(matches!(refusal.reason, Reason::Busy { .. }), "{refusal:?}");
}

#[test]
fn no_recovered_terms_make_a_leader_wait_longer_than_the_longest_lease_asks() {
    let hold_ns = u64::MAX;
    let mut leader = NewLeader::after(vec![Entry::Lease { hold_ns }.alone()]);
    leader.turn(1 + LEASE_HOLD_NS_MAX / MS, Vec::new());
    let replica = leader.driver.replica();
    assert!(replica.leads() && !replica.awaits_leases());
}

#[test]
fn what_is_no_query_is_kept_until_the_leader_can_take_it_in() {
    let mut leader = NewLeader::after(recovered());
    let open = |token| ClientMessage::Open { token };
    assert_eq!(leader.hear(10, vec![(ANN, open(6)), (BOB, open(7))]), []);
    leader.turn(11, vec![Arrival::ClientGone { client: BOB }]);
    leader.receive(12, 2, accepted(leader.ballot, 4));
    assert_eq!(leader.turn(1 + WAIT_MS, Vec::new()), []);
    assert_eq!(leader.driver.deadline(), Time(0), "it goes on at once");
    assert_eq!(leader.turn(1 + WAIT_MS, Vec::new()), []);
    // First it has the log say how long its own leases last.
    let opened = leader.receive(110, 2, accepted(leader.ballot, 6));
    let session = SessionId(6 << 16);
    assert_eq!(opened, [(ANN, ServerMessage::Opened { token: 6, session })]);
}

#[test]
fn the_wish_to_hear_of_held_commands_is_kept_with_them() {
    let mut leader = NewLeader::after(recovered());
    let (session, first) = (SESSION, CommandNumber(2));
    let request = Request {
        session,
        first,
        acknowledged: first,
        count: 1,
        commands: run(&[KvCommand::Get { key: b"a" }]),
    };
    let end = first.plus(1);
    let messages = [
        ClientMessage::Attach { session, token: 5 },
        ClientMessage::Request(request),
        ClientMessage::AskHeld { session, end },
    ];
    leader.hear(10, messages.map(|each| (ANN, each)).into());
    leader.receive(12, 2, accepted(leader.ballot, 4));
    leader.turn(1 + WAIT_MS, Vec::new());
    leader.turn(1 + WAIT_MS, Vec::new());
    leader.receive(110, 2, held(leader.ballot, 6));
    let told = leader.receive(110, 3, held(leader.ballot, 6));
    let slot = Slot(6);
    assert_eq!(told, [(ANN, ServerMessage::Held { session, end, slot })]);
}

#[test]
fn who_does_not_become_leader_refuses_what_it_has_kept() {
    let mut leader = NewLeader::after(recovered());
    leader.hear(10, vec![(ANN, ClientMessage::Open { token: 6 })]);
    let next = ballot(leader.ballot.round + 1, 3);
    leader.receive(11, 3, prepare(next));
    leader.receive(12, 3, super::one::reject(next));
    let refused = leader.turn(12, Vec::new());
    let [(ANN, ServerMessage::Refused(refused))] = &refused[..] else {
        panic!("{refused:?}");
    };
    assert_eq!(refused.reason, Reason::NotLeader);
}

#[test]
fn only_so_much_is_kept() {
    let mut leader = NewLeader::after(recovered());
    let commands = vec![0; 500_000];
    let mut run = BytesMut::new();
    run.put_u32_le(commands.len() as u32);
    run.put_slice(&commands);
    let run = run.freeze();
    let request = |first| {
        ClientMessage::Request(Request {
            session: SESSION,
            first: CommandNumber(first),
            acknowledged: CommandNumber(1),
            count: 1,
            commands: run.clone(),
        })
    };
    let room = config(3).limits.intake_bytes_max / run.len();
    let requests = (1..=room as u64 + 2).map(|first| (ANN, request(first)));
    let refused = leader.hear(10, requests.collect());
    assert!(
        !refused.is_empty() && refused.len() <= 3,
        "{}",
        refused.len()
    );
    for (_, message) in &refused {
        let ServerMessage::Refused(refused) = message else {
            panic!("{message:?}");
        };
        assert!(matches!(refused.reason, Reason::Busy { .. }));
    }
}
