//! Commands whose times and replies are written down, to check whether all clients saw one store (`--check-history`).
//!
//! Each client has one of them in flight at a time, in the middle of its load: it goes the same way as all others, in the
//! same requests and batches, or among the same queries. Reads, writes, deletions and compare-and-swaps go to a few keys that nothing else touches,
//! so that the history of these keys is complete and the clients meet there. Few are at once, which is what makes a
//! history cheap to check: the load records a share of a percent at full throughput, and every command at a low one.

use std::collections::HashMap;
use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use bytes::Bytes;
use synod_engine::machine::kv::KvReply;
use synod_engine::random::SplitMix64;
use synod_engine::wire::client::{Answers, Replies, runs};
use synod_linearizability::{Action, CheckError, Operation, Reply, Returned};
use synod_records::history::HistoryResult;
use synod_records::names;
use synod_verify::history::{self, Stamp, encode, reply_of};

/// Clients that share keys: the more, the harder a history is to check.
const CLIENTS_OF_A_KEY: u64 = 8;
const KEYS: u64 = 4;
/// Written down by all clients together; some 200 bytes each. Ten minutes of four clients with a reply per millisecond.
const OPERATIONS_MAX: usize = 2_500_000;

/// Of 100 operations, so many read.
const READS: u64 = 45;

/// What the keys of a history begin with. No others of a load do.
const KEY_PREFIX: char = 'h';

/// What a run of operations consists of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Commands of any kind.
    Any,
    /// Commands that change the store.
    Writes,
    /// Commands that only read.
    Reads,
    /// The same outside of the log, with numbers of their own.
    Queries,
}

/// What all clients of the process wrote down.
#[derive(Default)]
pub struct OperationLog(Vec<Operation>);

/// One client's part in it.
pub struct OperationRecorder {
    client: u64,
    /// Whether the store can compare and swap.
    swaps: bool,
    random: SplitMix64,
    /// Decides what the next operation does, from 0 to 99.
    next: u64,
    /// What this client saw last of each key.
    seen: HashMap<String, Option<Vec<u8>>>,
    in_flight: Option<InFlight>,
}

struct InFlight {
    is_query: bool,
    number: u64,
    /// In the log.
    at: usize,
    key: String,
    /// When it was acknowledged, if that was before its reply.
    held_ns: Option<u64>,
}

impl OperationRecorder {
    pub fn new(client: u64, seed: u64) -> OperationRecorder {
        let mut random = SplitMix64::new(seed);
        OperationRecorder {
            client,
            swaps: true,
            next: random.below(100),
            random,
            seen: HashMap::new(),
            in_flight: None,
        }
    }

    /// For a store that can't compare and swap.
    #[must_use]
    pub fn without_swaps(self) -> OperationRecorder {
        OperationRecorder {
            swaps: false,
            ..self
        }
    }

    /// The next operation to be written down, if the last one was answered and this one fits a run of this kind. It will have
    /// this `number` among the commands of its session, or among the queries.
    pub fn next(
        &mut self,
        kind: Kind,
        number: u64,
        now_ns: u64,
        log: &mut OperationLog,
    ) -> Option<Bytes> {
        let fits = match kind {
            Kind::Any => true,
            Kind::Writes => self.next >= READS,
            Kind::Reads | Kind::Queries => self.next < READS,
        };
        if !fits || self.in_flight.is_some() || log.0.len() >= OPERATIONS_MAX {
            return None;
        }
        let (key, action) = self.draw(number);
        let command = encode(&key, &action)?;
        log.0.push(Operation {
            client: self.client,
            key: key.as_bytes().to_vec(),
            action,
            invoked_ns: now_ns,
            returned: None,
        });
        let at = log.0.len() - 1;
        self.next = self.random.below(100);
        self.in_flight = Some(InFlight {
            is_query: kind == Kind::Queries,
            number,
            at,
            key,
            held_ns: None,
        });
        Some(command)
    }

    fn draw(&mut self, number: u64) -> (String, Action) {
        let group = (self.client - 1) / CLIENTS_OF_A_KEY;
        let key = name(group, self.random.below(KEYS));
        let stamp = Stamp {
            process: self.client,
            number,
        };
        let value = stamp.text().into_bytes();
        let action = match self.next {
            ..READS => Action::Get,
            READS..70 => Action::Put { value },
            70..93 if self.swaps => Action::Cas {
                expected: self.seen.get(&key).cloned().flatten(),
                value,
            },
            70..93 => Action::Put { value },
            _ => Action::Delete,
        };
        (key, action)
    }

    /// The number of the query that is waited for, if it is one.
    pub fn query_in_flight(&self) -> Option<u64> {
        let in_flight = self.in_flight.as_ref().filter(|flight| flight.is_query);
        in_flight.map(|flight| flight.number)
    }

    /// All commands of the session below `end` are acknowledged: from now on, everybody has to see what they did.
    pub fn note_held(&mut self, end: u64, now_ns: u64) {
        if let Some(flight) = &mut self.in_flight
            && !flight.is_query
            && flight.number < end
        {
            flight.held_ns.get_or_insert(now_ns);
        }
    }

    /// Looks among replies for the one that is waited for.
    pub fn note(
        &mut self,
        replies: &Replies,
        now_ns: u64,
        log: &mut OperationLog,
    ) -> anyhow::Result<()> {
        let numbers = replies.first.0..replies.first.0 + u64::from(replies.count);
        self.note_reply(false, numbers, &replies.replies, now_ns, log)
    }

    /// The same among answers to queries.
    pub fn note_answers(
        &mut self,
        answers: &Answers,
        now_ns: u64,
        log: &mut OperationLog,
    ) -> anyhow::Result<()> {
        let numbers = answers.first.0..answers.first.0 + u64::from(answers.count);
        self.note_reply(true, numbers, &answers.replies, now_ns, log)
    }

    fn note_reply(
        &mut self,
        of_queries: bool,
        numbers: Range<u64>,
        replies: &[u8],
        now_ns: u64,
        log: &mut OperationLog,
    ) -> anyhow::Result<()> {
        let among =
            |flight: &InFlight| flight.is_query == of_queries && numbers.contains(&flight.number);
        let found = self.in_flight.take_if(|flight| among(flight));
        let Some(InFlight {
            number,
            at,
            key,
            held_ns,
            ..
        }) = found
        else {
            return Ok(());
        };
        let reply = runs(replies).nth((number - numbers.start) as usize);
        let reply = reply.map(|reply| KvReply::decode(Bytes::copy_from_slice(reply)));
        let Some(reply) = reply.flatten() else {
            anyhow::bail!("the reply to command {number} is none of a key-value store");
        };
        anyhow::ensure!(
            reply != KvReply::Malformed,
            "command {number} is well-formed, and a replica calls it malformed"
        );
        // What is lost of a long frame leaves the outcome unknown.
        let Some(reply) = reply_of(reply) else {
            return Ok(());
        };
        let operation = &mut log.0[at];
        let seen = match (&reply, &operation.action) {
            (Reply::Done, Action::Put { value } | Action::Cas { value, .. }) => Some(value.clone()),
            (Reply::Value(value) | Reply::Mismatch(Some(value)), _) => Some(value.clone()),
            (Reply::Done | Reply::NotFound | Reply::Mismatch(None), _) => None,
        };
        self.seen.insert(key, seen);
        operation.returned = Some(Returned {
            at_ns: held_ns.unwrap_or(now_ns),
            reply,
        });
        Ok(())
    }
}

/// The keys that so many clients use for their history.
pub fn keys(clients: u32) -> Vec<String> {
    let groups = u64::from(clients).div_ceil(CLIENTS_OF_A_KEY);
    let names = (0..groups).flat_map(|group| (0..KEYS).map(move |key| name(group, key)));
    names.collect()
}

pub fn is_of_history(key: &[u8]) -> bool {
    key.first() == Some(&(KEY_PREFIX as u8))
}

fn name(group: u64, key: u64) -> String {
    format!("{KEY_PREFIX}{group}.{key}")
}

impl OperationLog {
    /// Writes the history to `history.jsonl`, where `synod chaos --check` finds it, and checks it.
    pub fn check(self, out: &Path) -> anyhow::Result<HistoryResult> {
        history::write(&out.join(names::HISTORY), &self.0)?;
        let started = Instant::now();
        let checked = synod_linearizability::check(&self.0);
        let open = self
            .0
            .iter()
            .filter(|operation| operation.returned.is_none());
        let (linearizable, finding) = match &checked {
            Ok(_) => (Some(true), None),
            Err(error @ CheckError::NotLinearizable(_)) => (Some(false), Some(error.to_string())),
            Err(error @ CheckError::TooHard { .. }) => (None, Some(error.to_string())),
        };
        let mut keys: Vec<&[u8]> = self.0.iter().map(|operation| &operation.key[..]).collect();
        keys.sort_unstable();
        keys.dedup();
        Ok(HistoryResult {
            operations: self.0.len() as u64,
            keys: keys.len() as u64,
            unknown: open.count() as u64,
            recorded_ms: self.recorded_ms(OPERATIONS_MAX),
            linearizable,
            finding,
            seconds: started.elapsed().as_secs_f64(),
        })
    }

    /// Faults that came later are not in the history.
    fn recorded_ms(&self, operations_max: usize) -> Option<u64> {
        let (first, last) = (self.0.first()?, self.0.get(operations_max - 1)?);
        Some(last.invoked_ns.saturating_sub(first.invoked_ns) / 1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use synod_engine::ids::{CommandNumber, SessionId};
    use synod_engine::wire::client::LENGTH_BYTES;

    use super::*;
    use synod_node::choices::MachineChoice;
    use synod_verify::machine::Machine;

    fn replies(number: u64, reply: &[u8]) -> Replies {
        let mut bytes = vec![0; LENGTH_BYTES];
        bytes.extend((reply.len() as u32).to_le_bytes());
        bytes.extend(reply);
        Replies {
            session: SessionId(1 << 16),
            first: CommandNumber(number - 1),
            count: 2,
            replies: bytes.into(),
        }
    }

    /// Clients of one store, each with an operation in flight. With `stale` every read is answered from what the store held
    /// some operations ago.
    fn checked(stale: bool) -> HistoryResult {
        let (mut log, mut store) = (OperationLog::default(), Machine::new(MachineChoice::Kv));
        store.begin_request();
        let mut old = BTreeMap::new();
        let mut recorders: Vec<OperationRecorder> =
            (1..=3).map(|id| OperationRecorder::new(id, id)).collect();
        for number in 2..400u64 {
            let mut asked = Vec::new();
            for operations in &mut recorders {
                let command = operations
                    .next(Kind::Any, number, 10 * number, &mut log)
                    .expect("none in flight");
                assert!(operations.next(Kind::Any, number, 0, &mut log).is_none());
                asked.push(command);
            }
            for (operations, command) in recorders.iter_mut().zip(asked) {
                let mut reply = store.apply(&command);
                if command[0] == 1 {
                    let before = old.insert(command.clone(), reply.clone());
                    reply = before.filter(|_| stale).unwrap_or(reply);
                }
                let replies = replies(number, &reply);
                operations
                    .note(&replies, 10 * number + 5, &mut log)
                    .unwrap();
            }
        }
        let directory = tempfile::tempdir().unwrap();
        let result = log.check(directory.path()).unwrap();
        assert!(directory.path().join("history.jsonl").is_file());
        result
    }

    #[test]
    fn a_history_that_is_full_tells_how_long_it_is() {
        let mut log = OperationLog::default();
        for client in 1..=3 {
            OperationRecorder::new(client, 0).next(Kind::Any, 1, client * 5_000_000, &mut log);
        }
        assert_eq!([3, 4].map(|max| log.recorded_ms(max)), [Some(10), None]);
    }

    #[test]
    fn an_operation_waits_for_a_run_of_its_kind() {
        let (mut log, mut operations) = (OperationLog::default(), OperationRecorder::new(1, 1));
        let (mut reads, mut writes) = (0, 0);
        for number in 1..200 {
            let read = operations.next(Kind::Queries, number, 1, &mut log);
            let write = match read.is_some() {
                true => None,
                false => operations.next(Kind::Writes, number, 1, &mut log),
            };
            assert!(read.is_some() != write.is_some());
            assert_eq!(operations.query_in_flight(), read.as_ref().map(|_| number));
            assert!(read.iter().all(|read| read[0] == 1));
            assert!(write.iter().all(|write| write[0] != 1));
            reads += u32::from(read.is_some());
            writes += u32::from(write.is_some());
            operations.in_flight = None;
        }
        assert!(reads > 50 && writes > 50, "{reads} and {writes}");
    }

    #[test]
    fn to_call_a_command_malformed_is_a_wrong_answer() {
        let (mut log, mut operations) = (OperationLog::default(), OperationRecorder::new(1, 1));
        operations.next(Kind::Any, 2, 1, &mut log).unwrap();
        let mut store = Machine::new(MachineChoice::Kv);
        store.begin_request();
        let noted = operations.note(&replies(2, &store.apply(&[])), 2, &mut log);
        assert!(noted.unwrap_err().to_string().contains("malformed"));
    }

    #[test]
    fn one_store_is_told_from_one_that_answers_from_the_past() {
        let good = checked(false);
        assert_eq!(good.linearizable, Some(true), "{:?}", good.finding);
        assert_eq!((good.operations, good.keys, good.unknown), (3 * 398, 4, 0));
        assert_eq!(good.problem(), None);
        let bad = checked(true);
        assert!(bad.is_wrong() && bad.problem().is_some());
        assert!(bad.finding.expect("a reason").contains("not linearizable"));
    }
}
