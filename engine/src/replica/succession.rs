//! Who leads, as far as a replica knows, and why leaders change. The reasons are only for whoever looks after it.

use crate::ids::{Ballot, ReplicaId};
use crate::message::Prepare;
use crate::output::{LeaderEnd, Leadership, Output};

use super::Replica;

/// How the last leaderships ended.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Succession {
    /// The current or the last known one, if it has ended.
    current: Option<LeaderEnd>,
    /// The one before.
    former: Option<LeaderEnd>,
}

impl Replica {
    /// Who leads, as far as this replica knows.
    pub fn leadership(&self) -> Leadership {
        self.leadership
    }

    /// How the leadership before the current one ended, or the last one if nobody leads. `None`: there was none since this
    /// replica started.
    pub fn former_end(&self) -> Option<LeaderEnd> {
        match self.leadership.leader {
            Some(_) => self.succession.former,
            None => self.succession.current,
        }
    }

    /// The leadership of this replica ends.
    pub(super) fn note_own_end(&mut self, end: LeaderEnd) {
        self.succession.current.get_or_insert(end);
    }

    /// Another replica has a good reason to stand.
    pub(super) fn note_candidate(&mut self, prepare: &Prepare) {
        if prepare.successor_of != Ballot::ZERO {
            self.succession.current = Some(LeaderEnd::HandedOver);
        } else if !self.leads() {
            self.note_silence();
        }
    }

    pub(super) fn record_leader(&mut self, ballot: Ballot, leader: Option<ReplicaId>) {
        if ballot < self.leadership.ballot {
            return;
        }
        let leadership = Leadership { ballot, leader };
        if leadership != self.leadership {
            // Nobody may have told this replica of the election.
            self.note_silence();
            self.succession.former = self.succession.current.take();
            self.leadership = leadership;
        }
    }

    /// Announces any change of leadership since the last turn.
    pub(super) fn announce_leader(&mut self, out: &mut Output) {
        let serves = self.serves() || self.awaits_leases();
        if self.leadership.leader == Some(self.config.replica) && !serves {
            self.leadership.leader = None;
        }
        if self.announced != self.leadership {
            self.announced = self.leadership;
            out.leadership = Some(self.leadership);
        }
    }

    /// Whoever led before is not heard as a leader any more.
    fn note_silence(&mut self) {
        if let Some(leader) = self.leadership.leader {
            let end = match self.election.is_gone(leader) {
                true => LeaderEnd::ProcessEnded,
                false => LeaderEnd::Silent,
            };
            self.succession.current.get_or_insert(end);
        }
    }
}
