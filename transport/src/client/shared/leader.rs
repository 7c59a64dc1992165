//! What clients learn about the leader, and to whom they connect because of that.

use std::sync::Arc;
use std::time::Duration;

use synod_engine::ids::{Ballot, ReplicaId, ReplicaSet, Time};
use synod_engine::wire::client::ServerMessage;
use tokio::sync::{oneshot, watch};

use super::{Core, Shared};
use crate::address::Address;
use crate::client::leader_watch::SILENCE_MIN;

/// Each of many sessions reports its silence again and again, but one inquiry serves them all.
const DOUBTS_APART_NS: u64 = 250_000_000;
/// Sessions that still wait report their silence again within this time.
const INQUIRY_NS: u64 = 1_000_000_000;

impl Shared {
    /// The connection to a replica was closed because nobody needs it.
    pub fn left(self: &Arc<Shared>, replica: ReplicaId) {
        self.change(|core| {
            core.replica(replica).left();
            core.each(|member| member.session.on_disconnected(replica));
            core.search.left(replica);
            core.seek();
        });
    }

    /// The port of a connected replica has refused a packet.
    pub fn doubt(self: &Arc<Shared>, replica: ReplicaId) {
        let now = self.now();
        self.change(|core| {
            core.replica(replica).doubt();
            core.each(|member| member.session.on_doubted(now, replica));
            core.search.doubt(replica);
            core.seek();
        });
    }

    /// The replicas to which there should be connections.
    pub fn sought(&self) -> watch::Receiver<ReplicaSet> {
        self.lock().sought.subscribe()
    }

    /// Waits until a session of these clients waits for an answer.
    pub async fn until_needed(&self) {
        let (idle_call, ended) = oneshot::channel();
        {
            let mut core = self.lock();
            let mut members = core.members.iter().flatten();
            if members.any(|member| member.session.deadline().is_some()) {
                return;
            }
            core.idle_calls.retain(|call| !call.is_closed());
            core.idle_calls.push(idle_call);
        }
        let _dropped = ended.await;
    }

    /// Begins to search for the leader, and tells the other connections of this process. A search that is under way is not disturbed.
    pub fn search(self: &Arc<Shared>) {
        self.change(|core| {
            if core.search.searches() {
                return;
            }
            core.search.begin();
            core.seek();
            // Until now, somebody else would have told.
            for state in core.replicas.iter().filter(|state| state.needs_call()) {
                state.wanted.notify_one();
            }
        });
    }

    /// Another connection of this process has learned who leads.
    pub fn hear(self: &Arc<Shared>, ballot: Ballot, leader: ReplicaId) {
        let now = self.now();
        self.change(|core| {
            let message = || ServerMessage::Leader {
                ballot,
                leader: Some(leader),
            };
            core.each(|member| member.session.on_message(now, leader, message()));
            core.heard(ballot, leader);
        });
    }

    /// Nothing comes back from the leader, so the others are asked.
    pub fn lose_leader(self: &Arc<Shared>) {
        self.change(|core| {
            core.inquiry_until = Some(self.now().plus(INQUIRY_NS));
            if core.search.lose() {
                core.seek();
            }
        });
    }

    /// Asks all replicas who leads, although no session waits for an answer.
    pub fn inquire(self: &Arc<Shared>) {
        let now = self.now();
        self.change(|core| core.doubt_leader(now, None));
    }

    /// It is the turn of these connections to get a spare one, or a better one.
    pub fn take_spare(self: &Arc<Shared>) {
        self.change(|core| {
            core.awaits_spare = false;
            core.search.choose_spare();
            core.call_home(self.now());
            core.seek();
        });
    }

    /// Tells the other connections of this process what they have to know.
    pub(super) fn share_news(self: &Arc<Shared>, news: News) {
        let siblings = &self.orders.siblings;
        if !news.learned.is_empty() {
            siblings.teach(self, &news.learned);
        }
        if let Some((ballot, leader)) = news.found {
            siblings.tell(self, ballot, leader);
        }
        if news.is_lost {
            siblings.lose_leader();
        }
        if news.lacks_spare {
            siblings.lack_spare(self);
        }
        if news.wants_home {
            siblings.want_home(self);
        }
    }
}

/// What the other connections of a process have to know.
#[derive(Default)]
pub(super) struct News {
    /// Replicas that were added to the cluster.
    pub learned: Vec<(ReplicaId, Address)>,
    /// Who leads.
    pub found: Option<(Ballot, ReplicaId)>,
    /// Nothing comes back from the leader.
    pub is_lost: bool,
    /// There should be a spare connection.
    pub lacks_spare: bool,
    /// It should lead to another follower.
    pub wants_home: bool,
}

impl Core {
    pub(super) fn take_news(&mut self) -> News {
        let mut news = std::mem::take(&mut self.news);
        news.lacks_spare = !self.awaits_spare && self.search.lacks_spare();
        self.awaits_spare |= news.lacks_spare;
        news
    }

    /// Nothing comes back. The others are asked, and a ping shows whether the leader's process has ended or was restarted.
    pub fn doubt_leader(&mut self, now: Time, leader: Option<ReplicaId>) {
        if now < self.doubts_from {
            return;
        }
        self.doubts_from = now.plus(DOUBTS_APART_NS);
        self.news.is_lost = true;
        if let Some(leader) = leader {
            self.replica(leader).needs_ping = true;
            self.unsent.insert(leader);
        }
    }

    pub(super) fn end_inquiry(&mut self) {
        if self.inquiry_until.take().is_some() && self.search.release() {
            self.seek();
        }
    }

    /// Pings the leader if it is silent and an answer is late, and tells `sends` its connection. Returns how soon to look again, if at all.
    pub fn ping_late_leader(&mut self, now: Time, sends: impl FnOnce(usize)) -> Option<Duration> {
        let min_ns = SILENCE_MIN.as_nanos() as u64;
        let mut members = self.members.iter().flatten();
        let late_at = members.find_map(|member| member.session.late_at(min_ns))?;
        let (_, leader) = self.search.leader()?;
        let state = self.replica(leader);
        let (connection, _) = state.up.as_ref().filter(|_| !state.is_missed())?;
        let due = late_at.max(state.heard_at.plus(min_ns));
        if now < due {
            return Some(Duration::from_nanos(due.since(now)));
        }
        sends(*connection);
        state.needs_ping = true;
        // The port of a large process closes late, and a leader that is only slow must not get many pings. So the interval doubles.
        Some(SILENCE_MIN + Duration::from_nanos(now.since(due)))
    }

    /// A replica says who leads.
    pub(super) fn announced(
        &mut self,
        now: Time,
        from: ReplicaId,
        (ballot, leader): (Ballot, Option<ReplicaId>),
    ) {
        self.replica(from).announced = Some((ballot, leader));
        self.each(|member| {
            let message = ServerMessage::Leader { ballot, leader };
            member.session.on_message(now, from, message);
        });
        if let Some(leader) = leader {
            let is_new = self.heard(ballot, leader);
            // Those who search may have found the same leader again after it was away.
            let is_found_again = self.search.searches()
                && self.search.leader() == Some((ballot, leader))
                && (from == leader || self.replica(leader).is_missed());
            if is_new || is_found_again {
                self.news.found = Some((ballot, leader));
            }
        }
        self.search.heard(from);
        self.seek();
    }

    /// The leader must be available, even if it was not at the last attempt, so the next attempt is made immediately. Returns
    /// whether this is news.
    fn heard(&mut self, ballot: Ballot, leader: ReplicaId) -> bool {
        let before = self.search.leader();
        if !self.search.announced(ballot, leader) {
            return false;
        }
        self.seek();
        let is_new = self.search.leader() != before;
        let state = self.replica(leader);
        // Many may say the same, and the first of them has led to an attempt.
        if state.needs_call() && (is_new || !state.is_wanted) {
            state.is_wanted = true;
            state.wanted.notify_one();
        }
        is_new
    }

    /// Tells the tasks that connect to replicas which ones are needed.
    pub(super) fn seek(&mut self) {
        let sought = self.search.sought();
        self.sought
            .send_if_modified(|before| std::mem::replace(before, sought) != sought);
    }
}
