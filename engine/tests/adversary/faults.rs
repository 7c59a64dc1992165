//! What the adversary does to a cluster.

use synod_engine::ids::{Incarnation, ReplicaId};
use synod_engine::replica::{Input, Replica};

use crate::cluster::Cluster;
use crate::disk::Disk;
use crate::links::Kind;
use crate::node::{Health, Node};
use crate::plan::Rates;

impl Cluster {
    /// The faults of one tick.
    pub fn strike(&mut self) {
        let rates = self.rates;
        if let Some(at) = self.victim(rates.delays) {
            self.delay(at);
        }
        if let Some(at) = self.victim(rates.reliefs) {
            self.relieve(at);
        }
        if let Some(at) = self.victim(rates.crashes) {
            self.crash(at);
        }
        if let Some(at) = self.victim(rates.echoes) {
            self.echo(at);
        }
        if let Some(at) = self.victim(rates.holes)
            && self.may_lose(at)
        {
            self.damage(at);
        }
        if let Some(at) = self.victim(rates.wipes)
            && self.may_lose(at)
        {
            self.wipe(at);
        }
        if let Some(at) = self.victim(rates.delays) {
            let peer = self.nodes[self.dice.index(self.nodes.len())].id;
            let hint = self.dice.one_of(&[Input::PeerGone, Input::LinkReady]);
            if peer != self.nodes[at].id {
                self.step(at, hint(peer));
            }
        }
    }

    /// Strikes a replica that has just sent something.
    pub fn ambush(&mut self, at: usize) {
        if self.rates.wipes > 0 && self.dice.permille(300) && self.may_lose(at) {
            self.wipe(at);
        } else if self.rates.crashes > 0 && self.dice.permille(300) {
            self.crash(at);
        } else {
            self.delay(at);
        }
    }

    fn victim(&mut self, permille: u64) -> Option<usize> {
        let strikes = self.dice.permille(permille);
        strikes.then(|| self.dice.index(self.nodes.len()))
    }

    fn some_time_from_now(&mut self) -> u64 {
        self.tick + 2 * self.dice.magnitude(8)
    }

    /// Holds up a replica, its disk or some of its links.
    fn delay(&mut self, at: usize) {
        let until = self.some_time_from_now();
        let kind = self.dice.below(16);
        match kind {
            ..6 => {}
            6..9 => self.partition(at, until),
            _ => self.isolate(at, until),
        }
        let node = &mut self.nodes[at];
        let (what, end) = match kind {
            ..2 => ("is paused", &mut node.paused_until),
            2..4 => ("has a stalled disk", &mut node.stalled_until),
            6.. if self.dice.permille(500) => return,
            _ => ("misses its deadlines", &mut node.unhurried_until),
        };
        *end = until;
        self.trace(at, format_args!("{what} until {until}"));
    }

    /// Cuts off a replica together with another one.
    fn partition(&mut self, at: usize, until: u64) {
        let side = [at, self.dice.index(self.nodes.len())].map(|at| self.nodes[at].id);
        let others = (1..=self.plan.nodes).map(ReplicaId);
        for other in others.filter(|it| !side.contains(it)) {
            for own in side {
                self.links.between(own, other).cut_until.fill(until);
                self.links.between(other, own).cut_until.fill(until);
            }
        }
        self.trace(at, format_args!("{side:?} are cut off until {until}"));
    }

    fn isolate(&mut self, at: usize, until: u64) {
        let own = self.nodes[at].id;
        let (is_held, only) = (self.dice.permille(200), self.dice.one_of(&Kind::ALL));
        let kinds = self
            .dice
            .one_of(&[&Kind::ALL[..], &[only], &[only, Kind::Accept]])
            .to_vec();
        let (sends, hears) = self
            .dice
            .one_of(&[(false, false), (false, true), (true, false)]);
        let share = self.dice.one_of(&[500, 1_000]);
        for peer in (1..=self.plan.nodes).map(ReplicaId) {
            if peer == own || !self.dice.permille(share) {
                continue;
            }
            let directions = [(own, peer, sends), (peer, own, hears)];
            for (from, to, _) in directions.into_iter().filter(|(.., works)| !works) {
                let link = self.links.between(from, to);
                if is_held {
                    link.held_until = until;
                    self.trace(at, format_args!("{from} to {to} is held until {until}"));
                    continue;
                }
                for kind in &kinds {
                    link.cut_until[*kind as usize] = until;
                }
                self.trace(
                    at,
                    format_args!("{from} to {to} drops {kinds:?} until {until}"),
                );
            }
        }
    }

    /// Ends the faults of a replica, or those of one link.
    fn relieve(&mut self, at: usize) {
        let peer = self.nodes[self.dice.index(self.nodes.len())].id;
        let node = &mut self.nodes[at];
        if node.id == peer {
            (node.paused_until, node.unhurried_until, node.stalled_until) = (0, 0, 0);
        } else {
            self.links.between(node.id, peer).mend();
            self.links.between(peer, node.id).mend();
        }
        self.trace(at, format_args!("has no trouble with {peer} any more"));
    }

    /// Old messages arrive, whatever has become of either side and of their link.
    pub fn echo(&mut self, at: usize) {
        let kind = self.dice.one_of(&Kind::ALL);
        for from in (1..=self.plan.nodes).map(ReplicaId) {
            let Some(to) = self.nodes[at].replica().filter(|_| self.dice.permille(700)) else {
                continue;
            };
            let link = self.links.between(from, self.nodes[at].id);
            for message in link.echoes(kind, to, &mut self.dice) {
                self.step(at, Input::Message { from, message });
            }
        }
    }

    pub fn crash(&mut self, at: usize) {
        self.trace(at, format_args!("ends"));
        let until = self.some_time_from_now();
        let node = &mut self.nodes[at];
        node.process = None;
        node.disk.crash(&mut self.dice);
        node.paused_until = self.dice.one_of(&[0, 0, until]);
    }

    fn damage(&mut self, at: usize) {
        let Some((first, last)) = self.nodes[at].disk.damage(&mut self.dice) else {
            return;
        };
        self.trace(at, format_args!("loses {first:?} to {last:?}"));
        self.nodes[at].health = Health::Damaged;
        if self.dice.permille(800) {
            self.crash(at);
        }
    }

    pub fn wipe(&mut self, at: usize) {
        self.crash(at);
        self.nodes[at].paused_until = 0;
        let incarnation = Incarnation(100 * self.tick + self.dice.below(100));
        self.nodes[at].disk = Disk::new(incarnation);
        self.nodes[at].health = Health::Recovering;
        self.trace(at, format_args!("gets the disk {incarnation:?}"));
    }

    /// Whether the cluster can do without what this disk holds. Safety never depends on that, but a cluster that has lost too much
    /// does nothing of interest any more.
    fn may_lose(&mut self, at: usize) -> bool {
        let (id, known) = (self.nodes[at].id, self.oracle.known());
        let is_spare_for = |node: &Node| {
            let Some(replica) = node.replica() else {
                return false;
            };
            let (voters, quorums) = (replica.config().voters, replica.config().quorums);
            let others = self.nodes.iter().filter(|it| it.id != id);
            let whole = others.filter(|it| voters.contains(it.id) && it.health == Health::Whole);
            let whole = whole.count();
            let is_copied = voters.len() - whole < usize::from(quorums.accept);
            let is_spare = !voters.contains(id) || is_copied && whole >= quorums.connected();
            is_spare && !(self.plan.is_careful && replica.is_changing_voters())
        };
        if self.plan.is_careful {
            // Otherwise the cluster may turn out to have other voters than those that could do without this one.
            if self.oracle.has_open_change() {
                return false;
            }
            let changed = self.oracle.members_after(known).changed();
            let is_current = |it: &Replica| it.members().changed() == changed;
            let mut all = self.nodes.iter();
            return all.all(|node| is_spare_for(node) && node.replica().is_some_and(is_current));
        }
        let is_informed =
            |node: &&Node| node.replica().is_some_and(|it| it.commit_index() == known);
        self.nodes.iter().filter(is_informed).any(is_spare_for) || self.dice.permille(2)
    }

    /// Ends all faults.
    pub fn heal(&mut self) {
        self.links.heal();
        self.rates = Rates::default();
        for at in 0..self.nodes.len() {
            if self.nodes[at].health == Health::Damaged {
                self.crash(at);
            }
            let node = &mut self.nodes[at];
            (node.paused_until, node.unhurried_until, node.stalled_until) = (0, 0, 0);
        }
    }
}
