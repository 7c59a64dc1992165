//! How a leader answers queries without asking anybody, and why no other leader contradicts it.
//!
//! When a quorum has confirmed a leader ([`crate::paxos::confirmations`]), this is also a *lease*: the leader may answer queries
//! from its state at once, for a time that is counted from the moment at which it asked. Queries that come late in this time
//! make it ask again, so that a busy leader has a lease all the time, and an idle one asks nobody.
//!
//! # Later leaders wait
//!
//! A lease delays no election. Its acceptors may promise a higher ballot whenever they are asked, but each promise says how long ago
//! its sender has confirmed a leader ([`Granted`]). The next leader proposes at once what it has recovered, and lets nothing
//! count as chosen before all those confirmations are older than any lease.
//!
//! Let a leader answer a query at a moment at which it has a lease, by a clock that it read after the query came. A quorum, as
//! large as one that accepts a value, had confirmed it after it asked. Every later leader has promises from a quorum that shares an
//! acceptor with this one, and that acceptor had confirmed the old leader first, because it would have refused afterwards. So
//! the later leader still waits, and so do all that come after it: no slot has been chosen that the old leader does not know. As with
//! every query, its state contains everything that any client had been told.
//!
//! Usually there is nothing to wait for. A leader is given up after a silence that is longer than a lease should be.
//!
//! # What a new leader answers while it waits
//!
//! It has recovered all values that earlier leaders may have chosen after its commit index. It does not know which of them were
//! chosen, nor which the old leader knows of, so clients may see the state after any of these slots, and a later one each time. But
//! most queries have the same answer after all of them, because none of these commands concerns what they read
//! ([`StateMachine::part`](crate::seams::StateMachine::part)). Such a query is answered as soon as a quorum has confirmed the new leader
//! by a question that was asked after the query came. The others wait.
//!
//! Why that answer is linearizable: let *c* be the highest slot that anybody knew to be chosen when the question was asked. No leader of a
//! higher ballot had a quorum of promises by then ([`crate::paxos::confirmations`]), so *c* was chosen at this ballot or below, and
//! is the commit index of the new leader or one of the recovered slots. The answer is therefore that of the state after *c*, which
//! contains everything that a client had been told before it asked. And whoever is asked later, the old leader among them, knows
//! *c*, or answers as if it did. No clock takes part in this, so a new leader that stood still meanwhile does no harm: it
//! is not confirmed any more.
//!
//! While a recovered value changes who votes, queries are refused as busy: the quorum that confirms might be one of the wrong voters. Nor would
//! its confirmation count after the wait, because the new voters may have had another leader meanwhile.
//!
//! # How long
//!
//! Replicas may be configured differently, or again while others run. Therefore the log says how long later leaders have to wait, and
//! a leader has leases only if that is enough for its own ones. A leader with other settings first waits as long as the log
//! demands, and only then proposes its own terms: whoever does not learn of these waits too long, never too short.
//!
//! # Clocks
//!
//! Three clocks take part: that of the old leader, that of the acceptor, and that of the new leader. None of them is compared with
//! another, each only measures how long something lasts, and every reading is taken after the message that it is about has arrived. So
//! they need not show the same time, but they must run at nearly the same rate ([`LeaseTerms`](crate::config::LeaseTerms)), also while
//! the machine sleeps.
//!
//! # Restarts, transfers, members
//!
//! - An acceptor that has started again does not know whom it confirmed before, so it counts from its start.
//! - A leader that hands over gives up its lease, and tells its successor up to which question it has done so. What it was confirmed
//!   after that, because the transfer failed, still counts.
//! - When the voters change, the leader gives up its lease and asks the new ones. So the quorum of a lease and that of a later leader are
//!   never more than one change apart, and meet ([`crate::members`]).

use crate::ids::Time;
use crate::message::{Confirmation, Granted};

/// What a replica knows about leases: as an acceptor, and as a leader that comes after others.
#[derive(Clone, Debug)]
pub struct Leases {
    /// The last question that this acceptor has answered since it started, if there was one.
    confirmed: Confirmation,
    /// When that was, or the start.
    confirmed_at: Time,
    started: Time,
    /// While this replica leads: until when earlier leaders may still answer from leases.
    others_until: Option<Time>,
    /// Whether this leader has proposed its terms.
    pub has_proposed_terms: bool,
    /// Whether it has recovered a value that changes who votes.
    pub has_open_members: bool,
}

impl Leases {
    pub fn new(now: Time) -> Leases {
        Leases {
            confirmed: Confirmation::default(),
            confirmed_at: now,
            started: now,
            others_until: None,
            has_proposed_terms: false,
            has_open_members: false,
        }
    }

    /// This acceptor confirms a leader. A question that was overtaken must not hide a later one, which may not be given up.
    pub fn confirm(&mut self, now: Time, confirmation: Confirmation) {
        self.confirmed = self.confirmed.max(confirmation);
        self.confirmed_at = now;
    }

    /// For a promise. While nobody has leases (`hold_ns` is zero), promises do not depend on the clock.
    pub fn granted(&self, now: Time, hold_ns: u64) -> Granted {
        // Before its start, it may have confirmed a later question than the one that it knows.
        let is_last = now.since(self.started) >= hold_ns;
        match hold_ns {
            0 => Granted::default(),
            _ => Granted {
                confirmed: if is_last {
                    self.confirmed
                } else {
                    Confirmation::default()
                },
                ago_ns: now.since(self.confirmed_at),
            },
        }
    }

    /// This replica begins to lead. Earlier leaders may answer from leases until then.
    pub fn begin_leading(&mut self, now: Time, others_until: Time) {
        self.others_until = (others_until > now).then_some(others_until);
        self.has_proposed_terms = false;
    }

    /// Until when this leader lets nothing be chosen.
    pub fn others_until(&self) -> Option<Time> {
        self.others_until
    }

    /// Whether the wait ends now.
    pub fn end_wait(&mut self, now: Time) -> bool {
        self.others_until.take_if(|until| *until <= now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An old question that reaches it then must not look like the last one that it has confirmed.
    #[test]
    fn an_acceptor_names_no_question_while_one_from_before_its_start_may_count() {
        let mut leases = Leases::new(Time(1_000));
        let question = Confirmation {
            number: 3,
            ..Confirmation::default()
        };
        leases.confirm(Time(1_100), question);
        let named = |now| leases.granted(Time(now), 500).confirmed;
        assert_eq!(
            [1_499, 1_500].map(named),
            [Confirmation::default(), question]
        );
    }

    #[test]
    fn an_acceptor_that_has_just_started_may_have_confirmed_somebody_until_then() {
        let leases = Leases::new(Time(1_000));
        let granted = leases.granted(Time(1_300), 1);
        assert_eq!(
            (granted.confirmed, granted.ago_ns),
            (Confirmation::default(), 300)
        );
    }
}
