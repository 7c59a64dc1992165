//! Leaders that step down or give way, and links that fall behind or come back.

use synod_simulator::checker::{AGREEMENT, DURABILITY, LINEARIZABLE, LIVENESS};

use super::{Bug, edit};

pub const BUGS: &[Bug] = &[
    Bug::blind(
        "a veto never expires",
        "the last heartbeat of a replica that has fallen silent keeps the others from standing",
        LIVENESS,
        &[edit(
            "engine/src/paxos/election/veto.rs",
            "«»let mut heard = self.present(now, config);",
            "if self.heard_within(now, config, |_| u64::MAX) \
             .any(|(_, last)| last.ballot >= promised && knows_leader(last.role)) { return true; }",
        )],
    ),
    Bug::blind(
        "a repeated resignation puts the election off",
        "each heartbeat of a former leader restarts the wait for its successor, so nobody else stands",
        LIVENESS,
        &[edit(
            "engine/src/paxos/election/departures.rs",
            "take_if(has_ended) else { «»return;",
            "if ballot.replica == peer { self.defer_campaign(now, config); }",
        )],
    ),
    Bug::blind(
        "a former leader still says what is chosen",
        "its commit index is applied to its own proposals, although it may have fetched other values since",
        AGREEMENT,
        &[edit(
            "engine/src/replica/follower.rs",
            "«»return self.note_role(",
            "if role == HeartbeatRole::Leaderless && ballot.replica == from \
             { self.learn_from_leader(now, ballot, commit_index, out); }",
        )],
    ),
    Bug::blind(
        "asking a successor again restarts its time",
        "it is asked in every turn, so a handover that fails is never overdue",
        LIVENESS,
        &[edit(
            "engine/src/replica/handover.rs",
            "&& «!handover.is_asked»",
            "true",
        )],
    ),
    Bug::blind(
        "a successor takes every lease for given up",
        "the request may come late, when the leader has gone on and has a new lease",
        LINEARIZABLE,
        &[edit(
            "engine/src/replica/handover.rs",
            "self.campaign(now, «Confirmation { ballot, number }», out);",
            "Confirmation { ballot, number: u64::MAX }",
        )],
    ),
    Bug::blind(
        "a successor commits whatever it holds",
        "it takes itself to be up to date because it was asked, although an urgent handover does not wait for that",
        AGREEMENT,
        &[edit(
            "engine/src/replica/handover.rs",
            "self.learn_from_leader(now, ballot, commit_index, out);«»",
            "let through = commit_index.min(self.slots.last()); \
             if through > self.slots.commit_index() { self.slots.advance(through, out); \
             self.learner.progressed(now, through); self.follow_voters(now); }",
        )],
    ),
    Bug::blind(
        "an empty link is not reported",
        "a link that was behind and has drained counts as behind for good, and its peer is sent no more values",
        LIVENESS,
        &[edit(
            "engine/src/replica/retransmission.rs",
            "«leader.note_unsent(peer, bytes);»",
            "if bytes > 0 { leader.note_unsent(peer, bytes); }",
        )],
    ),
    Bug::blind(
        "a new link hears of a ballot too early",
        "a candidate asks a peer that has just connected, before its own promise is on disk",
        DURABILITY,
        &[edit(
            "engine/src/replica/retransmission.rs",
            "if «candidate.announced» &&",
            "true",
        )],
    ),
    Bug::blind(
        "a reported gap acknowledges what is before it",
        "the leader counts those slots as stored, although the peer has only received them",
        AGREEMENT,
        &[edit(
            "engine/src/paxos/leader/streams.rs",
            "«»if from > self.tally.through(peer)",
            "self.tally.acknowledge(peer, from.min(self.next).previous());",
        )],
    ),
];
