//! Exactly-once execution: the session table, the door, the state machine, the event loop.

use synod_simulator::checker::{BOUNDED_TURNS, DURABILITY, EXACTLY_ONCE, LINEARIZABLE, LIVENESS};

use super::{Bug, edit};

const DRIVER: &str = "engine/src/driver.rs";
const INTAKE: &str = "engine/src/admission.rs";
const KV: &str = "engine/src/machine/kv.rs";
const SESSIONS: &str = "engine/src/sessions.rs";

pub const BUGS: &[Bug] = &[
    Bug::seen(
        "the wrong session is evicted",
        "the table makes room by ending another session than the leader chose",
        EXACTLY_ONCE,
        &[edit(
            SESSIONS,
            "Some(_) => { «self.remove(id);» self.counters.sessions_evicted += 1;",
            "self.update_ranks(); let last = self.ranks.iter().last().map_or(id, |rank| rank.session); self.remove(last);",
        )],
    ),
    Bug::seen(
        "each eviction looks at every session",
        "a flood of opens holds the loop up",
        BOUNDED_TURNS,
        &[edit(
            SESSIONS,
            "Some(_) => { «self.remove(id);» self.counters.sessions_evicted += 1;",
            "self.counters.sessions_emptied += self.ranks.iter().count() as u64; self.remove(id);",
        )],
    ),
    Bug::blind(
        "a repeated request is executed again",
        "nobody compares its numbers with what was executed",
        EXACTLY_ONCE,
        &[edit(
            SESSIONS,
            "let repeated = «(next.0 - request.first.0).min(u64::from(request.count))»;",
            "0",
        )],
    ),
    Bug::blind(
        "only whole requests are known as repeated",
        "a request that was executed in part is executed in whole",
        EXACTLY_ONCE,
        &[edit(
            SESSIONS,
            "let repeated = «(next.0 - request.first.0).min(u64::from(request.count))»;",
            "if request.end() <= next { u64::from(request.count) } else { 0 }",
        )],
    ),
    Bug::blind(
        "only whole requests are known as repeated, at the door too",
        "neither door nor session table looks into a request that was taken in part",
        EXACTLY_ONCE,
        &[
            edit(
                SESSIONS,
                "let repeated = «(next.0 - request.first.0).min(u64::from(request.count))»;",
                "if request.end() <= next { u64::from(request.count) } else { 0 }",
            ),
            edit(INTAKE, "let fresh = «skip(request, next)»;", "request"),
        ],
    ),
    Bug::blind(
        "a gap in a session's numbers is jumped over",
        "a command executes although the one before it was lost",
        EXACTLY_ONCE,
        &[edit(
            SESSIONS,
            "let next = «self.last.plus(1)»; if request.first > next",
            "self.last.plus(1).max(request.first)",
        )],
    ),
    Bug::blind(
        "an evicted session is opened again by its next command",
        "who is not in the table is new (Ratis' retry cache)",
        EXACTLY_ONCE,
        &[edit(
            SESSIONS,
            "let id = request.session;«» let Some(session) = self.table.get_mut(&id)",
            "if request.count > 0 && !self.table.contains_key(&id) { \
                 let session = Session { \
                     token: 0, \
                     owner: Owner(0), \
                     last: CommandNumber(request.first.0.saturating_sub(1)), \
                     acknowledged: request.acknowledged, \
                     active: slot, \
                     outdated_rank: None, \
                     replies: Queue::default(), \
                     reply_bytes: 0, \
                     stamp: self.walk.stamp(), \
                 }; \
                 self.ranks.insert(session.rank(id)); \
                 self.table.insert(id, session); \
             }",
        )],
    ),
    Bug::blind(
        "the reply cache is off by one",
        "a request that comes again gets the answer of its neighbour",
        LINEARIZABLE,
        &[edit(
            SESSIONS,
            "self.replies.push_back(CachedFrame { end: «self.last.plus(1)»,",
            "self.last",
        )],
    ),
    Bug::blind(
        "replies that were acknowledged in part are dropped",
        "an answer leaves the cache with the first of its commands",
        LIVENESS,
        &[edit(
            SESSIONS,
            "if «oldest.end > end» {",
            "oldest.begin() >= end",
        )],
    ),
    Bug::blind(
        "any connection may use any session",
        "the door asks for a number, not for the token",
        LINEARIZABLE,
        &[edit(
            INTAKE,
            "if «self.routes.get(&request.session) != Some(&client)» {",
            "false",
        )],
    ),
    Bug::blind(
        "the door remembers what it admitted in a former term",
        "a request that was lost with its leader is taken for under way",
        LIVENESS,
        &[edit(INTAKE, "«self.next.clear();» self.opening", "")],
    ),
    Bug::blind(
        "batches leave the intake newest first",
        "a queue is read from the wrong end",
        LIVENESS,
        &[edit(
            "engine/src/batch.rs",
            "let value = «self.closed.pop_front()».expect",
            "self.closed.pop_back()",
        )],
    ),
    Bug::blind(
        "a new leader admits before it has applied",
        "the door looks at sessions that are a turn old",
        LINEARIZABLE,
        &[edit(
            DRIVER,
            "«self.serving && self.replica.serves()»",
            "self.replica.serves()",
        )],
    ),
    Bug::blind(
        "handed over to the disk counts as written",
        "write() is taken for fsync()",
        DURABILITY,
        &[edit(
            DRIVER,
            "let durable = «self.wal.durable()?»;",
            "{ self.wal.durable()?; self.replica.appended() }",
        )],
    ),
    Bug::blind(
        "an empty value is a missing key",
        "compare-and-set does not tell them apart",
        EXACTLY_ONCE,
        &[edit(
            KV,
            "if «present == expected» {",
            "present.unwrap_or_default() == expected.unwrap_or_default()",
        )],
    ),
    Bug::blind(
        "a delete always says that it deleted",
        "nobody looks whether the key was there",
        EXACTLY_ONCE,
        &[edit(
            KV,
            "reply.put_u8(«if present { DONE } else { NOT_FOUND }»)",
            "DONE",
        )],
    ),
    Bug::blind(
        "writes depend on a snapshot that is being taken",
        "applying a command depends on something that only this replica does (efficient/epaxos#27)",
        EXACTLY_ONCE,
        &[edit(
            KV,
            "fn put(&mut self, key: &[u8], value: &[u8]) { «self.values.put(key, value);»",
            "if self.values.saved_bytes() == 0 { self.values.put(key, value); }",
        )],
    ),
    Bug::blind(
        "the sessions of connected clients are evicted like any other",
        "visitors drive out who is there and quiet",
        LINEARIZABLE,
        &[edit(
            "engine/src/admission/evictions.rs",
            "«!is_connected(session)» && now.since(left()) >= absence_ns",
            "{ let _ = &is_connected; true }",
        )],
    ),
];
