//! Queries return to the follower that they left when it was down. Otherwise, after all replicas have restarted in turn, one of
//! them would answer all queries for good.
//!
//! Only answers begin an attempt, so clients that don't read from followers have neither a timer nor a handshake for it.

use synod_engine::ids::{ReplicaId, Slot, Time};
use synod_engine::wire::client::{ClientMessage, ReplicaStatus};

use super::Core;

/// The time between two attempts. It doubles until the queries have stayed at home for one such pause.
const PAUSE_NS: u64 = 10_000_000_000;
const PAUSE_NS_MAX: u64 = 32 * PAUSE_NS;
/// How long the connection may take, and then the status.
const TIMEOUT_NS: u64 = 5_000_000_000;
/// The follower has so long to apply what the answers of the others had shown when it was connected.
const LAG_NS_MAX: u64 = 100_000_000;

pub struct Homing {
    stage: Stage,
    pause_ns: u64,
    /// The highest slot of any answer.
    applied: Slot,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    Resting {
        until: Time,
    },
    /// Other connections of this process have their turn first.
    Queued,
    Calling {
        until: Time,
    },
    Connected {
        until: Time,
        goal: Slot,
    },
    /// Its status will show whether it has reached the goal.
    Asked {
        until: Time,
        goal: Slot,
    },
}

impl Homing {
    pub const NEW: Homing = Homing {
        stage: Stage::Resting {
            until: Time(PAUSE_NS),
        },
        pause_ns: PAUSE_NS,
        applied: Slot::ZERO,
    };

    pub fn deadline(&self) -> Option<Time> {
        match self.stage {
            Stage::Resting { .. } | Stage::Queued => None,
            Stage::Calling { until }
            | Stage::Connected { until, .. }
            | Stage::Asked { until, .. } => Some(until),
        }
    }

    fn rest(&mut self, now: Time, pause_ns: u64) {
        self.pause_ns = pause_ns.min(PAUSE_NS_MAX);
        let until = now.plus(self.pause_ns);
        self.stage = Stage::Resting { until };
    }
}

impl Core {
    /// A replica that had `applied` this slot has answered queries that any may answer.
    pub(super) fn note_answer(&mut self, now: Time, applied: Slot) {
        self.homing.applied = self.homing.applied.max(applied);
        if matches!(self.homing.stage, Stage::Resting { until } if now >= until) {
            match self.search.is_away_from_home() {
                true => (self.homing.stage, self.news.wants_home) = (Stage::Queued, true),
                false => self.homing.rest(now, PAUSE_NS),
            }
        }
    }

    /// It is the turn of these connections.
    pub(super) fn call_home(&mut self, now: Time) {
        if self.homing.stage == Stage::Queued {
            let until = now.plus(TIMEOUT_NS);
            self.homing.stage = Stage::Calling { until };
            self.search.begin_trial();
        }
    }

    /// A replica is connected. If it is on trial, it gets no queries yet.
    pub(super) fn reach_home(&mut self, now: Time, replica: ReplicaId) {
        if self.search.trial() == Some(replica) {
            self.each(|member| member.session.on_doubted(now, replica));
            let (until, goal) = (now.plus(LAG_NS_MAX), self.homing.applied);
            self.homing.stage = Stage::Connected { until, goal };
        }
    }

    pub(super) fn expire_homing(&mut self, now: Time) {
        if self.homing.deadline().is_none_or(|until| now < until) {
            return;
        }
        match (self.homing.stage, self.search.trial()) {
            (Stage::Connected { goal, .. }, Some(home)) => {
                self.say(home, &ClientMessage::Status);
                let until = now.plus(TIMEOUT_NS);
                self.homing.stage = Stage::Asked { until, goal };
            }
            _ => self.end_homing(now, false),
        }
    }

    /// One that is still catching up, or is cut off, would delay queries or give old answers.
    pub(super) fn judge_home(&mut self, now: Time, from: ReplicaId, status: &ReplicaStatus) {
        if let Stage::Asked { goal, .. } = self.homing.stage
            && self.search.trial() == Some(from)
        {
            let leader = self.search.leader().map(|(_, leader)| leader);
            let is_fit = status.applied >= goal && status.leader == leader && !status.leading;
            if is_fit {
                // For the sessions, the connection is only ready now.
                self.each(|member| member.session.on_connected(now, from));
            }
            self.end_homing(now, is_fit);
        }
    }

    fn end_homing(&mut self, now: Time, is_fit: bool) {
        self.homing.rest(now, 2 * self.homing.pause_ns);
        self.search.end_trial(is_fit);
        self.seek();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use synod_engine::client::Session;
    use synod_engine::ids::{Ballot, CommandNumber, ReplicaSet};
    use synod_engine::wire::client::{Answers, ReadMode, ServerMessage};

    use super::*;
    use crate::client::member::Member;
    use crate::client::refusal::Refusal;
    use crate::client::search::Search;
    use crate::client::shared::Shared;
    use crate::client::tests::searching::{config, empty_queue};

    const LEADER: ReplicaId = ReplicaId(1);
    const HOME: ReplicaId = ReplicaId(2);
    const OTHER: ReplicaId = ReplicaId(3);
    const TOKEN: u64 = 4;

    /// A reader whose follower was down. The cluster applies one slot in each millisecond.
    struct Reader {
        clients: Arc<Shared>,
        ms: u64,
    }

    impl Reader {
        fn new(searches: bool, reads: ReadMode) -> Reader {
            let search = Search::new(ReplicaSet::first(3), 1);
            let clients = Arc::new(Shared::new(search, Arc::default()));
            if searches {
                clients.search();
            }
            clients.join(Member::new(Session::reader(config(TOKEN, reads)), TOKEN));
            clients.hear(Ballot::ZERO, LEADER);
            clients.connected(LEADER, 1, empty_queue());
            clients.disconnected(HOME, String::new(), Refusal::None);
            clients.take_spare();
            clients.connected(OTHER, 3, empty_queue());
            Reader { clients, ms: 0 }
        }

        fn now(&self) -> Time {
            Time(self.ms * 1_000_000)
        }

        /// So much time passes, and then an answer arrives. Returns the replicas that are sought then.
        fn read_after(&mut self, ms: u64) -> Vec<u8> {
            self.wait(ms);
            let answers = Answers {
                token: TOKEN,
                first: CommandNumber(1),
                applied: Slot(self.ms),
                through: Slot(self.ms),
                count: 1,
                replies: vec![0; 4].into(),
            };
            (self.clients.lock()).take(self.now(), OTHER, ServerMessage::Answers(answers));
            self.wait(0)
        }

        fn wait(&mut self, ms: u64) -> Vec<u8> {
            self.ms += ms;
            let alarm = self.clients.drive(|_| {});
            let has_turn = self.clients.orders.siblings.next_without_spare().is_some();
            let mut core = self.clients.lock();
            if has_turn {
                core.call_home(self.now());
            }
            if alarm.is_some() {
                core.expire(self.now());
            }
            core.search.sought().iter().map(|id| id.0).collect()
        }

        fn connect_home(&self) {
            (self.clients.lock()).connected(self.now(), HOME, 2, empty_queue());
        }

        /// Who gets the next query.
        fn asked(&self) -> Option<ReplicaId> {
            self.clients.lock().member(0).session.answering()
        }
    }

    #[test]
    fn queries_return_only_to_a_follower_that_is_current() {
        for searches in [false, true] {
            for (applied, leader, [kept, closed]) in [
                (10_000, Some(LEADER), [HOME, OTHER]),
                (9_999, Some(LEADER), [OTHER, HOME]),
                (10_000, None, [OTHER, HOME]),
            ] {
                let mut reader = Reader::new(searches, ReadMode::Stale);
                assert_eq!(reader.read_after(9_999), [1, 3]);
                assert_eq!(reader.read_after(1), [1, 2, 3]);
                reader.connect_home();
                assert_eq!(reader.read_after(100), [1, 2, 3]);
                let status = ServerMessage::StatusReply(ReplicaStatus {
                    applied: Slot(applied),
                    leader,
                    ..ReplicaStatus::default()
                });
                reader.clients.lock().take(reader.now(), HOME, status);
                assert_eq!(reader.wait(0), [1, kept.0], "{searches} {applied}");
                reader.clients.left(closed);
                reader.wait(0);
                assert_eq!(reader.asked(), Some(kept));
            }
        }
    }

    #[test]
    fn a_follower_that_is_still_down_or_silent_is_tried_less_and_less_often() {
        let mut reader = Reader::new(false, ReadMode::Follower);
        assert_eq!(reader.read_after(10_000), [1, 2, 3]);
        (reader.clients).disconnected(HOME, String::new(), Refusal::None);
        assert_eq!(
            [0, 5_000, 19_999].map(|ms| reader.read_after(ms)),
            [[1, 3]; 3]
        );
        assert_eq!(reader.read_after(1), [1, 2, 3]);
        reader.connect_home();
        assert_eq!(reader.wait(100), [1, 2, 3]);
        assert_eq!(reader.wait(5_000), [1, 3]);
        assert_eq!(reader.read_after(39_999), [1, 3]);
    }

    #[test]
    fn a_follower_on_trial_does_not_even_relieve_the_leader() {
        let mut reader = Reader::new(false, ReadMode::Stale);
        reader.read_after(10_000);
        reader.clients.doubt(OTHER);
        reader.connect_home();
        assert_eq!(reader.asked(), Some(LEADER));
    }

    #[test]
    fn clients_that_read_from_the_leader_keep_their_spare() {
        assert_eq!(
            Reader::new(false, ReadMode::Quorum).read_after(10_000),
            [1, 3]
        );
    }
}
