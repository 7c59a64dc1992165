//! What clients and the operator do.

use bytes::{BufMut, BytesMut};
use synod_engine::entry::{Entry, VoterChange};
use synod_engine::ids::{CommandNumber, Incarnation, SessionId, Slot};
use synod_engine::message::{Fetch, Message};
use synod_engine::replica::{Input, Replica};
use synod_engine::wire::client::{Request, VoterRequest};

use crate::cluster::Cluster;
use crate::node::{Health, Node};
use crate::oracle::Event;

impl Cluster {
    /// The requests of one tick.
    pub fn operate(&mut self) {
        if self.dice.permille(self.rates.commands) {
            self.submit();
        }
        if self.dice.permille(self.rates.changes) {
            self.change_voters();
        }
        if self.dice.permille(self.rates.handovers)
            && let Some(at) = self.some_leader()
        {
            let to = self.nodes[self.dice.index(self.nodes.len())].id;
            self.step(at, Input::HandOver(to));
        }
        if self.dice.permille(self.rates.holes) {
            self.sample_log();
        }
    }

    /// Starts a replica that is down, and gives it an empty disk if its own will never have a vote again.
    pub fn tend(&mut self, at: usize) {
        let node = &self.nodes[at];
        let Some(replica) = node.replica() else {
            self.start(at);
            if self.dice.permille(self.rates.echoes) {
                self.echo(at);
            }
            return;
        };
        let is_durable = replica.durable() == replica.appended();
        if replica.is_removed() || replica.is_superseded() || replica.recognised_by().is_some() {
            self.wipe(at);
        } else if node.health != Health::Damaged && replica.may_promise() && is_durable {
            let node = &mut self.nodes[at];
            let health = std::mem::replace(&mut node.health, Health::Whole);
            if health == Health::Recovering && node.disk.incarnation == Incarnation::FOUNDING {
                self.oracle.count(Event::RepairedDisk);
            }
        } else if node.health == Health::Damaged && self.dice.permille(30) {
            self.crash(at);
        }
    }

    /// One of the replicas that believe they lead.
    fn some_leader(&mut self) -> Option<usize> {
        let serves = |at: &usize| self.nodes[*at].replica().is_some_and(Replica::serves);
        let leaders: Vec<usize> = (0..self.nodes.len()).filter(serves).collect();
        (!leaders.is_empty()).then(|| self.dice.one_of(&leaders))
    }

    /// A command that no other one equals.
    pub fn submit(&mut self) {
        let Some(at) = self.some_leader() else { return };
        let mut commands = BytesMut::new();
        commands.put_u32_le(0);
        let request = Request {
            session: SessionId(9 << 16),
            first: CommandNumber(self.tick),
            acknowledged: CommandNumber(1),
            count: 1,
            commands: commands.freeze(),
        };
        self.step(at, Input::Entry(Entry::Commands(request)));
    }

    /// A client may have a query for this replica.
    pub fn ask(&mut self, at: usize) {
        let (now, known) = (self.now(), self.oracle.known());
        let has_query = self.dice.permille(self.rates.queries);
        let Some(process) = self.nodes[at].process.as_mut().filter(|_| has_query) else {
            return;
        };
        if !process.replica.lease_is_old(now) {
            return;
        }
        if let Some(confirmation) = process.replica.next_confirmation() {
            process.queries.push((confirmation, known));
            self.step(at, Input::Query);
        } else if let Some(number) = process.replica.next_read_question(now)
            && self.dice.permille(200)
        {
            process.queries_of_follower.push((number, known));
            self.step(at, Input::QueryOfFollower);
        }
    }

    /// Asks a replica for recent slots in the name of a peer, so that the oracle sees what its disk would give.
    fn sample_log(&mut self) {
        let [at, peer] = [(); 2].map(|()| self.dice.index(self.nodes.len()));
        let Some(through) = self.nodes[at].replica().map(Replica::commit_index) else {
            return;
        };
        let first = through.0.saturating_sub(self.dice.magnitude(5)).max(1);
        let message = Message::Fetch(Fetch {
            from: Slot(first),
            through,
        });
        let from = self.nodes[peer].id;
        self.step(at, Input::Message { from, message });
    }

    fn change_voters(&mut self) {
        let Some(at) = self.some_leader() else { return };
        let leader = self.nodes[at].replica().expect("it leads");
        let voters = leader.config().voters;
        let node = &self.nodes[self.dice.index(self.nodes.len())];
        let request = match voters.contains(node.id) {
            true => VoterRequest::Remove(node.id),
            false => VoterRequest::Add(node.id),
        };
        let Ok(change) = leader.change_of_voters(self.now(), request) else {
            return;
        };
        // A quorum may need the new voter, so it must not have lost its disk since it was heard.
        let is_there = match change {
            VoterChange::Add(added) => node.disk.incarnation == added.incarnation,
            VoterChange::Remove(_) => true,
        };
        let is_impaired = |it: &Node| voters.contains(it.id) && it.health != Health::Whole;
        let is_prudent = is_there && !self.nodes.iter().any(is_impaired);
        if is_prudent || !self.plan.is_careful && self.dice.permille(100) {
            self.step(at, Input::Change(change));
        }
    }
}
