//! Which sessions make room for others when there are too many: those whose clients have left. Only the leader knows
//! that, so it chooses them, and writes its choice to the log.

use std::collections::HashMap;

use crate::ids::{Owner, SessionId, Time};
use crate::sessions::{Rank, SESSIONS_MAX, Sessions};

/// A session is only evicted if its client has been away for this long. One that has lost its connection is back sooner.
pub const ABSENCE_NS: u64 = 3_000_000_000;
/// After this time it may make room for anybody, even for an owner that has more sessions than its own.
const LONG_ABSENCE_NS: u64 = 600_000_000_000;
/// A search goes on where it has stopped for so long. Idle clients that are connected come first, and there may be thousands of them.
/// An absence may be noticed that much later.
const SEARCH_NS: u64 = 100_000_000;

#[derive(Clone, Debug, Default)]
pub struct Evictions {
    /// When the clients of sessions left.
    left: HashMap<SessionId, Time>,
    /// Clients that this leader has never heard of may have been here until then.
    since: Option<Time>,
    /// Sessions whose eviction was admitted but not yet applied, each with its owner and the one who gets its place.
    under_way: HashMap<SessionId, [Owner; 2]>,
    /// How many sessions each owner will gain by those. None of these is zero.
    gains: HashMap<Owner, isize>,
    /// How far the sessions of each owner were looked through.
    searches: HashMap<Owner, Search>,
    /// The same for all sessions, in search of one whose client has been away for long.
    long_away: Option<Rank>,
    /// When these searches begin again.
    searches_end: Time,
}

#[derive(Clone, Copy, Debug, Default)]
struct Search {
    /// Up to here, nobody else is away.
    away: Option<Rank>,
    /// Up to here, every session is about to go. That only holds for one turn, since new ones come first.
    any: Option<Rank>,
}

impl Evictions {
    /// The number of sessions that can be opened before another one has to go.
    pub fn room(&self, sessions: &Sessions) -> usize {
        SESSIONS_MAX.saturating_sub(sessions.len() - self.under_way.len().min(sessions.len()))
    }

    /// Chooses the session that goes when `opener` opens another one: the first of the largest owner whose client is away, or else any
    /// whose client has been away for long. Failing that, an owner with more sessions than the opener loses one, unless that executes a command first. Each search
    /// for an absent client looks at a session once in [`SEARCH_NS`].
    pub fn choose(
        &mut self,
        now: Time,
        opener: Owner,
        sessions: &mut Sessions,
        is_connected: impl Fn(SessionId) -> bool,
    ) -> Option<Rank> {
        let rank = self.find(now, opener, sessions, is_connected)?;
        self.under_way.insert(rank.session, [rank.owner, opener]);
        self.pass_on(rank.owner, opener);
        Some(rank)
    }

    fn find(
        &mut self,
        now: Time,
        opener: Owner,
        sessions: &mut Sessions,
        is_connected: impl Fn(SessionId) -> bool,
    ) -> Option<Rank> {
        let stays = |rank: &Rank| !self.under_way.contains_key(&rank.session);
        let since = *self.since.get_or_insert(now);
        if now >= self.searches_end {
            self.searches.clear();
            (self.long_away, self.searches_end) = (None, now.plus(SEARCH_NS));
        }
        let largest = sessions.largest_owner(opener);
        let search = self.searches.entry(largest).or_default();
        let is_away = |session, absence_ns| {
            let left = || self.left.get(&session).copied().unwrap_or(since);
            !is_connected(session) && now.since(left()) >= absence_ns
        };
        for rank in sessions.candidates(opener, search.away) {
            search.away = Some(rank);
            if is_away(rank.session, ABSENCE_NS) && stays(&rank) {
                return Some(rank);
            }
        }
        let may_be_long = now.since(since) >= LONG_ABSENCE_NS;
        for rank in sessions
            .ranks_after(self.long_away)
            .take_while(|_| may_be_long)
        {
            self.long_away = Some(rank);
            let is_long_away = rank.owner != largest && is_away(rank.session, LONG_ABSENCE_NS);
            if is_long_away && stays(&rank) {
                return Some(rank);
            }
        }
        // Thousands may be opened before the first one is applied.
        let gain = |owner| self.gains.get(&owner).copied().unwrap_or(0);
        let count = |owner| sessions.count_of(owner).saturating_add_signed(gain(owner));
        if count(largest) <= count(opener) + 1 {
            return None;
        }
        sessions.candidates(opener, search.any).find(|rank| {
            search.any = Some(*rank);
            stays(rank)
        })
    }

    fn pass_on(&mut self, from: Owner, to: Owner) {
        for (owner, change) in [(from, -1), (to, 1)] {
            let gain = self.gains.entry(owner).or_default();
            *gain += change;
            if *gain == 0 {
                self.gains.remove(&owner);
            }
        }
    }

    /// An eviction was applied.
    pub fn done(&mut self, session: SessionId) {
        if let Some([owner, opener]) = self.under_way.remove(&session) {
            self.pass_on(opener, owner);
        }
        self.left.remove(&session);
    }

    pub fn client_left(&mut self, now: Time, session: SessionId) {
        self.left.insert(session, now);
    }

    pub fn client_came(&mut self, session: SessionId) {
        self.left.remove(&session);
    }

    /// Starts afresh for a new leadership. Clients that left this replica may have worked with another one since.
    pub fn forget_admitted(&mut self) {
        (self.since, self.searches_end) = (None, Time(0));
        self.left.clear();
        self.under_way.clear();
        self.gains.clear();
    }

    pub fn end_turn(&mut self, now: Time, sessions: &Sessions) {
        self.since.get_or_insert(now);
        if now < self.searches_end {
            (self.searches.values_mut()).for_each(|search| search.any = None);
        }
        if self.left.len() > SESSIONS_MAX {
            self.left
                .retain(|session, _| sessions.last(*session).is_some());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::HashSet;

    use super::*;
    use crate::entry::Entry;
    use crate::ids::Slot;
    use crate::machine::LogMachine;
    use crate::state::State;

    #[test]
    fn a_session_is_looked_at_once_in_a_turn_however_many_owners_want_its_place() {
        let (mut state, owner) = (State::new(LogMachine::default()), Owner(1));
        for token in 1..=100 {
            state.apply(Slot(token), Entry::Open { token, owner }.alone(), |_, _| {});
        }
        let (mut evictions, looks) = (Evictions::default(), Cell::new(0));
        let is_connected = |_| {
            looks.set(looks.get() + 1);
            true
        };
        let choose = |nth| {
            evictions.end_turn(Time(nth), &state.sessions);
            evictions.choose(Time(nth), Owner(nth), &mut state.sessions, is_connected)
        };
        let chosen: HashSet<_> = (2..12)
            .filter_map(choose)
            .map(|rank| rank.session)
            .collect();
        assert_eq!((chosen.len(), looks.get()), (10, 100));
    }

    #[test]
    fn sessions_that_were_left_behind_long_ago_go_before_those_in_use() {
        let (mut state, service) = (State::new(LogMachine::default()), Owner(5));
        for (token, owner) in (1..).zip([Owner(1), Owner(9), service, service, service]) {
            state.apply(Slot(token), Entry::Open { token, owner }.alone(), |_, _| {});
        }
        let used: Vec<_> = state.sessions.candidates(service, None).collect();
        let is_connected = |session| used.iter().any(|rank| rank.session == session);
        let mut evictions = Evictions::default();
        for (now, opener, loser) in [
            (0, service, None),
            (LONG_ABSENCE_NS - 1, service, None),
            (LONG_ABSENCE_NS, service, Some(Owner(1))),
            (LONG_ABSENCE_NS, Owner(2), Some(Owner(9))),
            (LONG_ABSENCE_NS, Owner(2), Some(service)),
        ] {
            let chosen = evictions.choose(Time(now), opener, &mut state.sessions, is_connected);
            assert_eq!(chosen.map(|rank| rank.owner), loser);
            evictions.end_turn(Time(now), &state.sessions);
        }
    }
}
