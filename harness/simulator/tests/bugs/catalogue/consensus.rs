//! Acceptors, candidates, leaders, elections.

use synod_simulator::checker::{AGREEMENT, DURABILITY, LINEARIZABLE, LIVENESS, MEMORY, PANIC};

use super::{BALLOTS, Bug, edit};

const ACCEPTOR: &str = "engine/src/paxos/acceptor.rs";
const CANDIDATE: &str = "engine/src/paxos/candidate.rs";
const ELECTION: &str = "engine/src/paxos/election.rs";
const FOLLOWING: &str = "engine/src/replica/follower.rs";
const LEADER: &str = "engine/src/paxos/leader.rs";
const LEADING: &str = "engine/src/replica/leader.rs";

pub const BUGS: &[Bug] = &[
    Bug::seen(
        "reply before sync",
        "answers leave when anything is durable, not when their own record is",
        DURABILITY,
        &[edit(
            ACCEPTOR,
            "«self.held.front().is_some_and(|held| held.after <= durable)»",
            "durable >= Lsn::ZERO && !self.held.is_empty()",
        )],
    ),
    Bug::seen(
        "ballot not persisted",
        "a promise is answered and never written",
        DURABILITY,
        &[
            edit(
                FOLLOWING,
                "let lsn = «self.persist.append(now, Record::Promised { ballot }, out)»; self.acceptor.hold_promise",
                "self.persist.appended()",
            ),
            edit(
                FOLLOWING,
                "self.acceptor.hold_promise(from, lsn);«»",
                "self.release(now, out);",
            ),
        ],
    ),
    Bug::seen(
        "highest ballot ignored in Phase 1",
        "of several accepted values the first one that is reported wins",
        AGREEMENT,
        &[edit(
            CANDIDATE,
            "if «accepted.ballot > best.0» {",
            "best.0 == Ballot::ZERO",
        )],
    ),
    Bug::seen(
        "quorum off by one",
        "a slot counts as chosen with one acknowledgement too few",
        AGREEMENT,
        &[edit(
            "engine/src/quorum.rs",
            "sorted[«count - usize::from(quorum)»]",
            "(count + 1 - usize::from(quorum)).min(count - 1)",
        )],
    ),
    Bug::seen(
        "stale acknowledgement after a promise",
        "what was received at the ballot before counts at the new one",
        DURABILITY,
        &[edit(
            ACCEPTOR,
            "«self.received = commit_index; self.acknowledged = Slot::ZERO;»",
            "self.received = self.received.max(commit_index);",
        )],
    ),
    Bug::seen(
        "duplicate vote counted",
        "a promise that comes twice is two promises",
        AGREEMENT,
        &[
            edit(
                CANDIDATE,
                "if «self.promises.iter().any(repeated)» {",
                "self.promises.iter().any(repeated) && self.promises.len() > 9",
            ),
            edit(
                CANDIDATE,
                "if «self.promised(members).len()» < usize::from(quorums.prepare) {",
                "self.promises.len()",
            ),
        ],
    ),
    Bug::seen(
        "recovered values not proposed again",
        "a new leader begins with a value of its own where others may be chosen",
        AGREEMENT,
        &[edit(
            LEADING,
            "«values.push(Value::new());»",
            "values = vec![Value::new()];",
        )],
    ),
    Bug::seen(
        "chosen by the leader alone",
        "the quorum is halved once more",
        AGREEMENT,
        &[edit(
            LEADER,
            "self.tally.chosen(config.voters, «config.quorums.accept»)",
            "config.quorums.accept.div_ceil(2)",
        )],
    ),
    Bug::seen(
        "promises of former lives count",
        "a promise that was given before its replica lost its disk is as good as one after it",
        AGREEMENT,
        &[edit(
            CANDIDATE,
            "«promised.incarnation == self.incarnation(promised.replica, members)»",
            "true",
        )],
    ),
    Bug::seen(
        "trimmed slots read as nothing accepted",
        "a candidate that is behind its promisers takes what they do not list for free",
        AGREEMENT,
        &[edit(CANDIDATE, "if «through > commit_index» {", "false")],
    ),
    Bug::blind(
        "whoever asks last is promised",
        "an acceptor answers a Prepare below its promise, and goes back to it",
        MEMORY,
        &[edit(
            ACCEPTOR,
            "if «ballot < self.promised» { self.counters.rejects += 1; return PrepareVerdict::Reject;",
            "false",
        )],
    ),
    Bug::blind(
        "an Accept below the promise is taken",
        "an Accept is compared with the last ballot that was accepted at, not with the promise",
        MEMORY,
        &[edit(
            ACCEPTOR,
            "if «accept.ballot < self.promised» {",
            "accept.ballot < self.accepting",
        )],
    ),
    Bug::blind(
        "accepting does not raise the promise",
        "only a Prepare moves the promise (cassandra#1327)",
        PANIC,
        &[edit(ACCEPTOR, "«self.promised = accept.ballot;»", "")],
    ),
    Bug::blind(
        "an old acknowledgement leaves at a new ballot",
        "answers that waited for the disk are not looked at again when it is done (swiftpaxos#2)",
        DURABILITY,
        &[edit(
            ACCEPTOR,
            "if «held.ballot != self.promised» {",
            "false",
        )],
    ),
    Bug::blind(
        "an acknowledgement waits for the sync that runs already",
        "an acceptor answers with the next sync that ends, which began before the record was handed over",
        DURABILITY,
        &[edit(
            FOLLOWING,
            "«self.acceptor.hold_accepted(slot, lsn);»",
            "self.acceptor.hold_accepted(slot, self.persist.durable().next().min(lsn));",
        )],
    ),
    Bug::blind(
        "the leader's own vote does not wait for its disk",
        "a leader counts itself at once, since it knows what it proposed",
        AGREEMENT,
        &[edit(
            FOLLOWING,
            "«self.acceptor.hold_accepted(slot, lsn);»",
            "{ let own = ballot.replica == self.config.replica; \
             self.acceptor.hold_accepted(slot, if own { self.persist.durable() } else { lsn }); }",
        )],
    ),
    Bug::blind(
        "a promise leaves out its newest value",
        "an acceptor lists what it accepted except for the slot that was written last",
        MEMORY,
        &[edit(
            ACCEPTOR,
            "accepted: «slots.open()»,",
            "{ let mut open = slots.open(); open.pop(); open }",
        )],
    ),
    Bug::blind(
        "values are reported without their rounds",
        "a promise says who proposed a value and not in which round",
        MEMORY,
        &[edit(
            "engine/src/paxos/slots.rs",
            "slot: Slot(slot), ballot: «entry.ballot»,",
            "Ballot { round: 1, replica: entry.ballot.replica }",
        )],
    ),
    Bug::blind(
        "only the oldest open value is proposed again",
        "Phase 1 of one slot is done for a log that has many in flight",
        AGREEMENT,
        &[edit(
            CANDIDATE,
            "= «self.accepted.range(..=end).next_back()» else",
            "self.accepted.range(..=end).next()",
        )],
    ),
    Bug::blind(
        "half of an odd number is a majority",
        "a candidate is content with n / 2 promises",
        AGREEMENT,
        &[edit(
            CANDIDATE,
            "< «usize::from(quorums.prepare)» {",
            "usize::from(quorums.replicas / 2).max(1)",
        )],
    ),
    Bug::blind(
        "the last one to answer is believed",
        "of several accepted values the one that is reported last wins",
        AGREEMENT,
        &[edit(CANDIDATE, "if «accepted.ballot > best.0» {", "true")],
    ),
    Bug::blind(
        "gaps close up instead of being filled",
        "a new leader proposes the values that it recovered without those of no command between them",
        AGREEMENT,
        &[edit(
            CANDIDATE,
            "«Phase1::Recovered(values)» }",
            "{ let values: Vec<Value> = values; \
             Phase1::Recovered(values.into_iter().filter(|value| !value.is_empty()).collect()) }",
        )],
    ),
    Bug::blind(
        "acknowledgements of the ballot before count",
        "a leader that leads again takes late answers to its first time",
        AGREEMENT,
        &[edit(
            LEADING,
            "if «accepted.ballot != leader.ballot» ||",
            "accepted.ballot.replica != leader.ballot.replica",
        )],
    ),
    Bug::blind(
        "received counts as stored",
        "the leader counts what a follower's heartbeat says it has received, which is not on its disk yet",
        AGREEMENT,
        &[edit(
            "engine/src/paxos/leader/streams.rs",
            "waited_ns));«» let Some(peer)",
            "self.tally.acknowledge(from, received.min(next.previous()));",
        )],
    ),
    Bug::blind(
        "a leader serves before its own value is chosen",
        "who has a prepare quorum answers clients at once (d-engine#381)",
        LINEARIZABLE,
        &[edit(LEADER, "«commit_index >= self.barrier»", "true")],
    ),
    Bug::blind(
        "a commit index covers what another ballot proposed",
        "a follower applies what it holds up to its leader's commit index, whoever it has it from",
        AGREEMENT,
        &[edit(
            FOLLOWING,
            "chosen.min(«self.acceptor.received(ballot, commit_index)»)",
            "self.slots.last()",
        )],
    ),
    Bug::blind(
        "an Accept says that all before it is chosen",
        "the commit index of a pipelined leader is taken for the slot before the newest",
        AGREEMENT,
        &[edit(
            LEADING,
            "leader.propose(now, value.len(), &self.config); let accept = Accept { ballot: leader.ballot, slot, \
             commit_index: «self.slots.commit_index()»,",
            "slot.previous()",
        )],
    ),
    Bug::blind(
        "a ballot is used twice",
        "a replica stands again in the round that it was promised last (phxpaxos#145)",
        BALLOTS,
        &[edit(
            LEADING,
            "let Some(round) = «seen.checked_add(rounds)» else",
            "{ let promised = self.acceptor.promised(); \
             let is_own = promised.replica == self.config.replica && promised.round == seen && seen > 0; \
             seen.checked_add(u64::from(!is_own)) }",
        )],
    ),
    Bug::blind(
        "a deposed leader's heartbeats are followed",
        "a follower listens to whoever says that it leads, whatever its ballot",
        LIVENESS,
        &[edit(FOLLOWING, "if «ballot < promised» {", "false")],
    ),
    Bug::blind(
        "candidates back off for the same time",
        "nothing is random in how long a failed candidate waits",
        LIVENESS,
        &[edit(
            ELECTION,
            "<< doublings; self.campaign_at = now.plus(«self.random.below(range)»)",
            "range / 2",
        )],
    ),
    Bug::blind(
        "who hears no quorum stands",
        "a replica behind a broken link takes one leader after the other down (Cloudflare, 2020-11-02)",
        LIVENESS,
        &[edit(
            ELECTION,
            "|| «!self.quorum_connected(now, config)»",
            "false",
        )],
    ),
    Bug::blind(
        "followers of a live leader do not stop a candidate",
        "a replica that has lost only its link to the leader stands",
        LIVENESS,
        &[edit(
            ELECTION,
            "|| «self.vetoed(now, config, candidacy.promised)»",
            "false",
        )],
    ),
    Bug::blind(
        "a leader with a hung disk goes on leading",
        "its heartbeats need no disk (hashicorp/raft#503)",
        LIVENESS,
        &[edit(
            LEADING,
            "if «self.persist.stalled(now, first_ns)» {",
            "false",
        )],
    ),
    Bug::blind(
        "a leader is judged by its heartbeats alone",
        "nobody looks whether anything gets chosen",
        LIVENESS,
        &[
            edit(
                LEADING,
                "if «self.persist.stalled(now, first_ns)» {",
                "false",
            ),
            edit(
                LEADING,
                "else if «!established && waiting_ns >= patience_ns» {",
                "false",
            ),
            edit(
                LEADING,
                "else if «established && waiting_ns >= patience_ns» {",
                "false",
            ),
        ],
    ),
    Bug::blind(
        "a leader that hears nobody goes on leading",
        "a leader steps down only when it hears of another",
        LIVENESS,
        &[edit(
            LEADING,
            "else if «!self.election.quorum_connected(now, &self.config)» &&",
            "false",
        )],
    ),
    Bug::blind(
        "heartbeats queue behind data",
        "there is one stream for everything (etcd#7312)",
        LIVENESS,
        &[edit(
            "engine/src/driver.rs",
            "let lane = «peer::lane(&outgoing.message)»; let frame = peer::encode(&outgoing.message);",
            "crate::wire::Lane::Data",
        )],
    ),
    Bug::blind(
        "the leader's window has no bound",
        "as many slots are in flight as there are requests",
        PANIC,
        &[edit(
            LEADER,
            "«self.in_flight_slots() < slots && self.flow.has_room(self.in_flight_bytes, bytes_max)»",
            "slots > 0 || bytes_max == 0",
        )],
    ),
    Bug::blind(
        "a slow follower is sent everything at once",
        "nothing bounds what waits for one peer (scylladb#31402)",
        LIVENESS,
        &[edit(
            "engine/src/paxos/leader/peer.rs",
            "«!self.disk_is_behind && !self.link_is_behind && !self.is_full(config) \
             && self.unacknowledged.len() < config.peer_slots_max()»",
            "true",
        )],
    ),
];
