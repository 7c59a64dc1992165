//! When two states of a replica are the same: the debug text of the core without what cannot make a difference.
//!
//! Left out are, with the reason why no behaviour is merged away that the model could tell apart:
//! - the configuration (constant per replica), counters, and who the clients are told leads;
//! - clock readings: with the timers of [`Scope::config`] everything is due at once, and an event that needs time
//!   jumps by more than any timer. Only how fresh a peer's heartbeat is counts, where it counts (next point);
//! - the election, but for what was heard from peers while something has to be fetched: a replica stands by
//!   [`Event::Stand`] only, which makes all the rest anew;
//! - the commit latency (the window is the minimum of two slots with all of them being zero);
//! - the bytes of log until the next snapshot, those that a batch waits for, and whether peers keep up, which decides between two sizes
//!   of the cache: a history has a few hundred bytes, far below any of these;
//! - the throttle, which only delays batches, and the rate of slots, which only excuses a lag of hundreds;
//! - what would keep a peer from having a relay, since the model asks for those itself;
//! - how long a peer has lagged or values have waited, which matters only after a dozen heartbeats;
//! - the sizes and times of answers to fetches, which are too short for a second range to be requested beside them;
//! - how often values were sent again, which only doubles a timer and would make the states endless;
//! - whether a gap was reported, where the report is lost and the network repeats every Accept anyway;
//! - record numbers, but for their distance from what is durable;
//! - the highest round seen, in a replica that never stands;
//! - the ballots of recovered values, in a scope without references;
//! - the order of durable records, where the production replay makes the same of them.
//!
//! Every search checks this list with some of the states that it has merged (`universe/twins.rs`). They may still differ in when a chosen
//! value leaves the cache, in what they measure, and in the timers of a fetch. So the number of states depends on which of them is met
//! first, and a field that is added here can even lower it.
//!
//! [`Event::Stand`]: crate::model::node::Event::Stand

use std::fmt::Write;

use synod_engine::ids::{Ballot, Lsn, ReplicaId, ReplicaSet, Slot, Time};
use synod_engine::message::Record;
use synod_engine::output::Output;
use xxhash_rust::xxh3::xxh3_128;

use crate::model::node::Node;
use crate::model::scope::{Bug, Scope};

/// What a replica is as a proposer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Follower,
    Candidate,
    Leader,
}

/// A hash of the text: equal texts have equal ones, and others practically never.
pub type Fingerprint = u128;

/// `text` is the debug text of the node's core.
pub fn of(scope: &Scope, node: &Node, text: &str) -> (Fingerprint, Role, ReplicaSet) {
    let role = role(text);
    let cut = Cut::new(scope, node, text, role);
    let mut canonical = String::with_capacity(text.len());
    cut.copy(text, &mut canonical);
    write_disk(scope, node, &cut, &mut canonical);
    let _ = write!(
        canonical,
        "{:?} {:?} {:?} {:?}",
        node.id(),
        node.stands(),
        node.votes(),
        node.learned()
    );
    (xxh3_128(canonical.as_bytes()), role, paused(text))
}

/// What a restart would make of the durable records, and the others as they are; or, if there will be no restart,
/// only what is being accepted by the others.
fn write_disk(scope: &Scope, node: &Node, cut: &Cut, canonical: &mut String) {
    let rest = &node.wal()[node.durable()..];
    if node.mortal() {
        let mut out = Output::default();
        let replay = node.replay(scope, &mut out);
        cut.copy(&format!("{replay:?}"), canonical);
        let _ = write!(canonical, "{rest:?} {:?}", node.given());
        return;
    }
    for record in rest {
        let _ = match record {
            Record::Accepted(accept) => {
                write!(
                    canonical,
                    "{} {} {:?},",
                    accept.slot, accept.ballot, accept.value
                )
            }
            Record::Promised { .. }
            | Record::Settled { .. }
            | Record::Chosen { .. }
            | Record::Trimmed { .. } => {
                write!(canonical, "other,")
            }
        };
    }
}

fn role(text: &str) -> Role {
    let (_, role) = text.split_once("role: ").expect("a replica has a role");
    if role.starts_with("Follower") {
        Role::Follower
    } else if role.starts_with("Candidate(") {
        Role::Candidate
    } else {
        assert!(role.starts_with("Leader("), "an unknown role");
        Role::Leader
    }
}

/// The peers to which a leader sends no Accepts yet.
fn paused(text: &str) -> ReplicaSet {
    text.split("Peer { replica: r")
        .skip(1)
        .filter(|peer| {
            peer.split("stream: ")
                .nth(1)
                .is_some_and(|s| !s.starts_with("Flowing"))
        })
        .map(|peer| {
            let (id, _) = peer.split_once(',').expect("a peer has more fields");
            ReplicaId(id.parse().expect("a replica's number"))
        })
        .collect()
}

/// Which parts of the debug text stay.
struct Cut {
    /// False only where that is the bug.
    replies: bool,
    rounds: bool,
    resends: bool,
    references: bool,
    learns: bool,
    heard: bool,
    /// Whether what a leader said is chosen is all known here.
    leader_told_nothing: bool,
    /// Whether the ballot that was accepted at last is over, so that how much came of it counts no more.
    accepting_is_over: bool,
    promised: Ballot,
    durable: Lsn,
    chosen: Slot,
    now: Time,
}

impl Cut {
    fn new(scope: &Scope, node: &Node, text: &str, role: Role) -> Cut {
        let learns = scope.fetches || node.stands() > 0 || role == Role::Candidate;
        let promised = node.replica.promised();
        let chosen = node.replica.commit_index();
        let (leader, told) = after(text, "by_leader: (")
            .split_once(", s")
            .expect("a ballot and a slot");
        let leader_told_nothing = ballot(leader) <= promised && number(told) <= chosen.0;
        Cut {
            replies: scope.bug != Some(Bug::HeldRepliesAreMerged),
            rounds: node.stands() > 0,
            resends: scope.resends,
            references: scope.references,
            learns,
            // Whom to fetch from depends on what was heard.
            heard: learns && (role == Role::Candidate || text.contains("behind_since: Some")),
            leader_told_nothing,
            accepting_is_over: leader_told_nothing && ballot(after(text, "accepting: ")) < promised,
            promised,
            durable: Lsn(node.durable() as u64),
            chosen,
            now: node.now(),
        }
    }

    /// Copies `text` without the parts that make no difference.
    fn copy(&self, text: &str, canonical: &mut String) {
        let mut rest = text;
        while let Some(at) = rest.bytes().position(|byte| matches!(byte, b' ' | b'(')) {
            let (word, after) = rest.split_at(at + 1);
            self.word(word, "t", canonical);
            rest = after;
            if let Some(tally) = rest.strip_prefix("through: [") {
                rest = self.tally(tally, canonical);
            } else if self.skips(rest) {
                let (skipped, after) = rest.split_at(end_of_item(rest));
                rest = after;
                if skipped.starts_with("election: ") && self.heard {
                    self.heard(skipped, canonical);
                } else if skipped.starts_with("held: ") && self.replies {
                    self.held(skipped, canonical);
                }
            }
        }
        self.word(rest, "t", canonical);
    }

    /// Whether the field that `rest` begins with makes no difference, or only a part of it does.
    fn skips(&self, rest: &str) -> bool {
        let is_in_name = |byte: &u8| byte.is_ascii_lowercase() || *byte == b'_';
        let (name, after) = rest.split_at(rest.bytes().take_while(is_in_name).count());
        after.starts_with(": ")
            && match name {
                "config" | "counters" | "election" | "held" | "leadership" => true,
                "announced" | "succession" | "latency" | "keeps_up" | "own" => true,
                "unacknowledged" | "unacknowledged_bytes" | "resends" => true,
                "appended_bytes" | "due_at_bytes" | "gathering" | "throttle" => true,
                "jump" | "drained_for" | "was_full_before" | "slot_rate" => true,
                "silent_since" | "silence_ns" | "repeated_at" | "lag" | "slowdown" => true,
                "recent" | "widest" | "transfer" | "counted_until" | "obstacles" => true,
                "round_seen" => !self.rounds,
                "gap" => !self.resends,
                "references" => !self.references,
                "known" | "behind_since" => !self.learns,
                "by_leader" => self.leader_told_nothing && !self.references,
                "accepting" | "received" | "acknowledged" => self.accepting_is_over,
                _ => false,
            }
    }

    /// The replies that will leave when they are durable; those of a ballot that is over never will.
    fn held(&self, held: &str, canonical: &mut String) {
        let ballot = format!("ballot: {},", self.promised);
        for reply in held
            .split("HeldReply { ")
            .filter(|reply| reply.contains(&ballot))
        {
            for word in reply.split_inclusive([' ', '(']) {
                self.word(word, "t", canonical);
            }
        }
    }

    /// Who acknowledged how much of what is not chosen yet. Returns what follows.
    fn tally<'a>(&self, text: &'a str, canonical: &mut String) -> &'a str {
        let (through, rest) = text.split_once(']').expect("the tally ends");
        // A chosen value is sent again only to a peer that has not acknowledged it.
        let floor = if self.resends { 0 } else { self.chosen.0 };
        for slot in through.split(", ") {
            let slot: u64 = slot[1..].parse().expect("a slot");
            let _ = write!(canonical, "tally {} ", slot.max(floor));
        }
        rest
    }

    /// The heartbeats heard, each with whether it is fresh.
    fn heard(&self, election: &str, canonical: &mut String) {
        let (_, heard) = election
            .split_once("heard: ")
            .expect("an election has heard");
        for word in heard[..end_of_item(heard)].split_inclusive([' ', '(']) {
            let fresh = if word.starts_with(&format!("t{}", self.now.0)) {
                "t-now"
            } else {
                "t-past"
            };
            self.word(word, fresh, canonical);
        }
    }

    /// One word with its clock reading replaced by `time`, and its record number by the distance from durable.
    fn word(&self, word: &str, time: &str, canonical: &mut String) {
        let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
        if let Some(number) = word.strip_prefix("lsn") {
            let length = digits(number);
            if length > 0 {
                let lsn: u64 = number[..length].parse().expect("a record's number");
                let _ = write!(canonical, "lsn{}", lsn.saturating_sub(self.durable.0));
                return canonical.push_str(&number[length..]);
            }
        }
        if let Some(number) = word.strip_prefix('t') {
            let length = digits(number);
            if length > 0 {
                canonical.push_str(time);
                return canonical.push_str(&number[length..]);
            }
        }
        canonical.push_str(word);
    }
}

/// What follows a field's name.
fn after<'a>(text: &'a str, name: &str) -> &'a str {
    let (_, after) = text
        .split_once(name)
        .unwrap_or_else(|| panic!("{name} is not in {text}"));
    after
}

/// The number that `text` begins with.
fn number(text: &str) -> u64 {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    text[..digits].parse().expect("a number")
}

/// The ballot that `text` begins with.
fn ballot(text: &str) -> Ballot {
    let (round, replica) = text.split_once('.').expect("round and replica");
    Ballot {
        round: number(round),
        replica: ReplicaId(number(replica) as u8),
    }
}

/// The length of the field or element that `text` begins with: up to the comma or bracket that ends it.
fn end_of_item(text: &str) -> usize {
    let mut depth = 0;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'{' | b'(' | b'[' => depth += 1,
            b'}' | b')' | b']' if depth == 0 => return at,
            b'}' | b')' | b']' => depth -= 1,
            b',' if depth == 0 => return at,
            _ => {}
        }
    }
    text.len()
}
