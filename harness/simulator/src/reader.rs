//! The queries of a simulated client. Half of them go through its session. The others go to any replica, whether it leads or not,
//! as those of a client do that has not heard of a new leader: whoever answers must know everything that any client could
//! have seen before. Only stale answers may be old.

use std::collections::{BTreeMap, VecDeque};

use bytes::{BufMut, Bytes, BytesMut};

use synod_engine::client::Session;
use synod_engine::ids::{CommandNumber, ReplicaId, Slot, Time};
use synod_engine::machine::kv::KvCommand;
use synod_engine::wire::FRAME_PREFIX_BYTES;
use synod_engine::wire::client::{Answers, ClientMessage, Queries, ReadMode};
use xxhash_rust::xxh3::xxh3_64;

use crate::checker::{Agreement, LINEARIZABLE, Model, Violation};
use crate::random::Random;

/// Unanswered queries of a client at most.
const OUTSTANDING_MAX: usize = 16;
/// So many probes are remembered. A leader that was paused answers them seconds later, and those answers matter most.
const PROBES_KEPT_MAX: usize = 4_096;
/// Queries submitted at once at most.
const RUN_MAX: u64 = 3;
/// Of a thousand runs, so many go past the session.
const PROBES: u64 = 500;

pub struct Reader {
    /// Mean pause between queries.
    every_ns: u64,
    keys: u64,
    next_at: u64,
    /// The number of runs that it may still submit.
    left: u64,
    /// Whether each query of the session has to be answered.
    insists: bool,
    /// The unanswered queries of the session, in order.
    asked: VecDeque<Asked>,
    /// The other ones, which may never be answered.
    probes: BTreeMap<CommandNumber, Asked>,
    /// The number of the next one.
    probe: CommandNumber,
    token: u64,
    /// The last leader that the client knew.
    leader: Option<ReplicaId>,
    random: Random,
}

/// Who answers the queries of a session with this token.
pub fn mode_of(token: u64) -> ReadMode {
    const MODES: [ReadMode; 5] = [
        ReadMode::Quorum,
        ReadMode::Lease,
        ReadMode::Lease,
        ReadMode::Follower,
        ReadMode::Stale,
    ];
    MODES[token as usize % MODES.len()]
}

struct Asked {
    mode: ReadMode,
    number: CommandNumber,
    key: [u8; 2],
    invoked: u64,
}

impl Reader {
    pub fn new(every_ns: u64, keys: u64, mut random: Random) -> Reader {
        Reader {
            every_ns,
            keys,
            next_at: random.exponential(every_ns),
            left: u64::MAX,
            insists: false,
            asked: VecDeque::new(),
            probes: BTreeMap::new(),
            probe: CommandNumber(1),
            token: random.draw(),
            leader: None,
            random,
        }
    }

    pub fn done(&self) -> bool {
        self.left == 0 && self.asked.is_empty()
    }

    pub fn describe(&self) -> String {
        format!(
            "left {} asked {} next {}",
            self.left,
            self.asked.len(),
            self.next_at
        )
    }

    /// When it has something to ask.
    pub fn due(&self) -> u64 {
        if self.left > 0 && self.asked.len() < OUTSTANDING_MAX {
            self.next_at
        } else {
            u64::MAX
        }
    }

    pub fn finish_with(&mut self, now: u64, runs: u64) {
        self.left = runs;
        self.insists = true;
        self.next_at = self.next_at.min(now + self.every_ns);
    }

    /// The session was given up.
    pub fn abandon(&mut self) {
        self.asked.clear();
    }

    /// Asks if it is time to, and the leader of before whenever there is a new one: it may not know yet. `connected` are
    /// the replicas to which there is a connection.
    pub fn act(
        &mut self,
        now: u64,
        session: &mut Session,
        connected: &[ReplicaId],
        mut send: impl FnMut(ReplicaId, Bytes),
    ) {
        let is_due = now >= self.due();
        let former = self.leader;
        self.leader = session.leader().or(former);
        if let Some(former) = former.filter(|to| connected.contains(to))
            && self.leader != Some(former)
        {
            let mode = mode_of(self.random.draw());
            send(former, self.probe(now, mode));
        }
        if !is_due {
            return;
        }
        self.next_at = now + self.random.exponential(self.every_ns);
        self.left -= 1;
        if !self.random.permille(PROBES) {
            let (count, keys, queries) = self.run();
            if let Ok(first) = session.query(Time(now), queries, count) {
                self.asked.extend(asked(now, session.reads(), first, keys));
            }
        } else if !connected.is_empty() {
            let to = self.random.one_of(connected);
            let mode = mode_of(self.random.draw());
            send(to, self.probe(now, mode));
        }
    }

    /// A few queries of random keys.
    fn run(&mut self) -> (u32, Vec<[u8; 2]>, Bytes) {
        let count = self.random.between(1, RUN_MAX);
        let mut run = BytesMut::new();
        let mut keys = Vec::new();
        for _ in 0..count {
            let key = [b'k', self.random.below(self.keys) as u8];
            let get = KvCommand::Get { key: &key }.encode();
            let get = get.expect("the key is short");
            run.put_u32_le(get.len() as u32);
            run.put_slice(&get);
            keys.push(key);
        }
        (count as u32, keys, run.freeze())
    }

    /// A frame of queries that go past the session.
    pub fn probe(&mut self, now: u64, mode: ReadMode) -> Bytes {
        let (token, first) = (self.token, self.probe);
        let (count, keys, queries) = self.run();
        self.probe = first.plus(count);
        let asked = asked(now, mode, first, keys);
        self.probes.extend(asked.map(|asked| (asked.number, asked)));
        while self.probes.len() > PROBES_KEPT_MAX {
            self.probes.pop_first();
        }
        let queries = ClientMessage::Queries(Queries {
            mode,
            token,
            first,
            count,
            queries,
        });
        queries.encode().slice(FRAME_PREFIX_BYTES..)
    }

    /// Whether these answer queries that went past the session.
    pub fn is_probed(&self, answers: &Answers) -> bool {
        answers.token == self.token
    }

    pub fn check_probed(
        &mut self,
        now: u64,
        answers: &Answers,
        agreement: &Agreement,
        model: &Model,
    ) -> Result<(), Violation> {
        for (number, reply) in (answers.first.0..).zip(answers.iter()) {
            if let Some(asked) = self.probes.remove(&CommandNumber(number)) {
                asked.check(
                    now,
                    (answers.applied, answers.through),
                    reply,
                    agreement,
                    model,
                )?;
            }
        }
        Ok(())
    }

    pub fn check(
        &mut self,
        now: u64,
        answers: &Answers,
        agreement: &Agreement,
        model: &Model,
    ) -> Result<(), Violation> {
        for (number, reply) in (answers.first.0..).zip(answers.iter()) {
            let asked = self.asked.pop_front();
            let Some(asked) = asked.filter(|asked| asked.number.0 == number) else {
                let what = format!("a client gets an answer to query {number}, which is not next");
                return Err(Violation::new(LINEARIZABLE, what));
            };
            asked.check(
                now,
                (answers.applied, answers.through),
                reply,
                agreement,
                model,
            )?;
        }
        Ok(())
    }

    /// The session has given these up. At the end, it must not do so: others take their place.
    pub fn unanswered(&mut self, count: u32) {
        self.asked.drain(..count as usize);
        if self.insists {
            self.left += 1;
        }
    }
}

fn asked(
    now: u64,
    mode: ReadMode,
    first: CommandNumber,
    keys: Vec<[u8; 2]>,
) -> impl Iterator<Item = Asked> {
    (first.0..).zip(keys).map(move |(number, key)| Asked {
        mode,
        number: CommandNumber(number),
        key,
        invoked: now,
    })
}

impl Asked {
    /// A query is answered from the state after slot `applied`. All slots that a client could know of before it was asked must be
    /// part of that state, or are slots up to `through` that do not change the answer. A stale
    /// answer may lack them.
    fn check(
        &self,
        now: u64,
        (applied, through): (Slot, Slot),
        reply: &[u8],
        agreement: &Agreement,
        model: &Model,
    ) -> Result<(), Violation> {
        let key = self.key[1];
        let wrong = |what: String| Err(Violation::new(LINEARIZABLE, what));
        if applied > agreement.committed_through() {
            return wrong(format!(
                "key {key} is read after {applied}, which nobody committed"
            ));
        }
        let is_read_after = |slot| model.read_after(slot, &self.key) == xxh3_64(reply);
        if !is_read_after(applied) {
            return wrong(format!(
                "key {key} is read after {applied} with another value than the model's"
            ));
        }
        let mut slot = applied.next();
        while self.mode != ReadMode::Stale
            && let Some(at) = agreement.known_at(slot).filter(|at| *at < self.invoked)
        {
            if slot > through || !is_read_after(slot) {
                return wrong(format!(
                    "key {key} was read from {} to {now} after {applied}, and clients knew of {slot} at {at}",
                    self.invoked
                ));
            }
            slot = slot.next();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use synod_engine::entry::Entry;
    use synod_engine::ids::{Ballot, Owner, SessionId};
    use synod_engine::message::Value;
    use synod_engine::quorum::Quorums;
    use synod_engine::wire::client::Request;

    use super::*;

    const ME: ReplicaId = ReplicaId(1);
    const NOT_FOUND: &[u8] = &[2];

    /// Two slots without a command, committed at 10 and 20, and one that sets the key, committed at 30.
    fn log() -> (Agreement, Model) {
        let (mut agreement, mut model) = (Agreement::new(Quorums::majority(1)), Model::default());
        let open = |token| {
            let owner = Owner::UNNAMED;
            Entry::Open { token, owner }
        };
        let put = KvCommand::Put {
            key: b"k\0",
            value: b"v",
        };
        let put = put.encode().expect("the key is short");
        let mut commands = BytesMut::new();
        commands.put_u32_le(put.len() as u32);
        commands.put_slice(&put);
        let set = Entry::Commands(Request {
            session: SessionId(1 << 16),
            first: CommandNumber(1),
            acknowledged: CommandNumber(1),
            count: 1,
            commands: commands.freeze(),
        });
        for (slot, entry) in (1..).map(Slot).zip([open(1), open(2), set]) {
            let value: Value = entry.alone();
            let hash = Agreement::hash_of(&value);
            let ballot = Ballot {
                round: 1,
                replica: ME,
            };
            let agreed = agreement
                .proposed(slot, ballot, hash, &value)
                .and_then(|()| agreement.accepted(ME, slot, ballot, hash))
                .and_then(|()| agreement.committed(10 * slot.0, ME, slot, hash));
            agreed.expect("one value is chosen");
            model.execute(slot, value);
        }
        (agreement, model)
    }

    #[test]
    fn a_late_answer_to_a_probe_is_checked() {
        let (agreement, model) = log();
        let mut reader = Reader::new(1, 1, Random::new(1, 1));
        for _ in 0..100 {
            reader.probe(31, ReadMode::Quorum);
        }
        let stale = Answers {
            token: reader.token,
            first: CommandNumber(1),
            count: 1,
            applied: Slot(2),
            through: Slot(2),
            replies: [&1u32.to_le_bytes()[..], NOT_FOUND].concat().into(),
        };
        let checked = reader.check_probed(40, &stale, &agreement, &model);
        assert_eq!(checked.map_err(|it| it.property), Err(LINEARIZABLE));
    }

    #[test]
    fn an_answer_that_lacks_what_was_committed_before_the_question_is_found() {
        let (agreement, model) = log();
        let check_through = |mode, invoked, (applied, through), reply| {
            let asked = Asked {
                mode,
                number: CommandNumber(1),
                key: *b"k\0",
                invoked,
            };
            let slots = (Slot(applied), Slot(through));
            let checked = asked.check(30, slots, reply, &agreement, &model);
            checked.map_err(|violation| violation.property)
        };
        let check =
            |mode, invoked, applied, reply| check_through(mode, invoked, (applied, applied), reply);
        for mode in [ReadMode::Quorum, ReadMode::Lease, ReadMode::Follower] {
            assert_eq!(check(mode, 25, 2, NOT_FOUND), Ok(()));
            assert_eq!(check(mode, 20, 1, NOT_FOUND), Ok(()), "the earlier one");
            assert_eq!(check(mode, 21, 1, NOT_FOUND), Err(LINEARIZABLE));
            assert_eq!(check_through(mode, 21, (1, 2), NOT_FOUND), Ok(()));
            let early = check_through(mode, 21, (0, 1), NOT_FOUND);
            assert_eq!(early, Err(LINEARIZABLE), "not the last one");
        }
        assert_eq!(check(ReadMode::Stale, 21, 1, NOT_FOUND), Ok(()));
        for mode in [ReadMode::Quorum, ReadMode::Stale] {
            assert_eq!(check(mode, 25, 4, b"\x01v"), Err(LINEARIZABLE));
            assert_eq!(check(mode, 25, 2, b"\x01v"), Err(LINEARIZABLE));
            assert_eq!(check(mode, 31, 3, b"\x01v"), Ok(()));
        }
        let changed = check_through(ReadMode::Quorum, 31, (2, 3), NOT_FOUND);
        assert_eq!(changed, Err(LINEARIZABLE), "the answer is another one");
    }
}
