//! The second phase: a random quorum works from now on, everything else stays broken for ever.

use synod_engine::ids::{ReplicaId, ReplicaSet};

use crate::random::Random;
use crate::seams::Seams;

use super::event::Event;
use super::{World, stream};

/// How one of those that stay broken is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Broken {
    Down,
    Isolated,
    /// Hears nobody, but is heard.
    Deaf,
    /// Hears everybody, but is not heard.
    Mute,
    /// Hears and is heard, but its disk finishes nothing any more.
    DiskHangs,
    /// Stands still.
    Paused,
    /// What carries values does not get through to the others.
    Valueless,
}

impl<S: Seams> World<S> {
    /// Heals a random quorum and returns it. `submit` more commands are allowed to each client.
    pub fn heal(&mut self, submit: u64) -> ReplicaSet {
        self.healed = true;
        let mut random = Random::new(self.plan.seed, stream::HEALING);
        let mut order: Vec<ReplicaId> = self.replicas().collect();
        random.shuffle(&mut order);
        // The quorum consists of replicas that lost nothing: of each chosen value one of them has a copy. Others may
        // be healed as well and have to be repaired.
        self.impairments_left();
        let voters = self.agreement.voters();
        order.sort_by_key(|replica| (!voters.contains(*replica), self.is_impaired(*replica)));
        let all = u64::from(self.plan.replicas);
        let enough = match self.is_changing_voters() {
            true => all,
            false => self.agreement.quorums().connected() as u64,
        };
        let count = random.between(enough, all);
        let working: ReplicaSet = order.into_iter().take(count as usize).collect();
        self.trace_line(format_args!("{working} are healed"));
        for replica in self.replicas() {
            if working.contains(replica) {
                self.heal_member(replica);
            } else {
                self.break_for_good(replica, working, &mut random);
            }
            for other in working.iter().filter(|other| *other != replica) {
                if working.contains(replica) {
                    self.links.heal(replica, other);
                }
            }
        }
        self.settle_black_holes();
        self.dismiss_strangers();
        self.dismiss_callers();
        for index in 0..self.clients.len() {
            self.clients[index].finish_with(self.now, submit);
            self.client_acts(index);
        }
        working
    }

    fn heal_member(&mut self, replica: ReplicaId) {
        let now = self.now;
        self.make_room(replica);
        let member = self.member_mut(replica);
        member.storms = 0;
        // Nor does a failure strike that its disk was to meet later.
        member.disk.sound();
        member.snapshots.sound();
        member.paused_until = member.paused_until.min(now);
        let life = member.life;
        self.thaw_disk(replica);
        if !self.alive(replica) {
            self.schedule(now, Event::Start { replica, life });
        } else {
            self.turn_again(replica);
        }
        for client in 0..self.clients.len() {
            self.schedule(now, Event::Connect { client, replica });
        }
    }

    /// A turn that waited for the end of a pause comes now.
    fn turn_again(&mut self, at: ReplicaId) {
        let (now, member) = (self.now, self.member_mut(at));
        member.turn_at = Some(now);
        let life = member.life;
        self.schedule(now, Event::Turn { at, life });
    }

    fn break_for_good(&mut self, replica: ReplicaId, working: ReplicaSet, random: &mut Random) {
        let broken = random.one_of(&[
            Broken::Down,
            Broken::Isolated,
            Broken::Deaf,
            Broken::Mute,
            Broken::DiskHangs,
            Broken::Paused,
            Broken::Valueless,
        ]);
        let broken = match broken {
            Broken::Valueless if self.transports.is_some() => Broken::Isolated,
            broken => broken,
        };
        self.trace_line(format_args!("{replica} stays broken: {broken:?}"));
        for other in working.iter() {
            // It is broken in this way only. Who has to catch up may ask it, and is given no more time for that.
            self.links.slow(replica, other, 0);
            self.links.slow(other, replica, 0);
            if matches!(broken, Broken::Isolated | Broken::Deaf) {
                self.links.cut(other, replica);
            }
            if matches!(broken, Broken::Isolated | Broken::Mute) {
                self.links.cut(replica, other);
            }
        }
        if broken == Broken::Valueless {
            for other in self.replicas().filter(|other| *other != replica) {
                self.links.cut_data(replica, other);
            }
        }
        let now = self.now;
        let member = self.member_mut(replica);
        member.hears_nobody = matches!(broken, Broken::Isolated | Broken::Deaf);
        if member.paused_until > now && broken != Broken::Paused {
            // It would wake up later, not know the leader, and depose it once.
            member.paused_until = now;
            self.turn_again(replica);
        }
        let member = self.member_mut(replica);
        match broken {
            Broken::Down => {
                member.gone = true;
                if self.alive(replica) {
                    self.crash(replica);
                }
            }
            Broken::DiskHangs => member.stalled_until = u64::MAX,
            Broken::Paused => member.paused_until = u64::MAX,
            Broken::Isolated | Broken::Deaf | Broken::Mute | Broken::Valueless => {}
        }
    }

    /// Whether a replica that is still broken hears this leader, and could tell it that it has promised more.
    pub fn rejects(&self, replica: ReplicaId, leader: ReplicaId) -> bool {
        let member = self.member(replica);
        self.alive(replica)
            && !member.hears_nobody
            && member.paused_until <= self.now
            && self.links.open(replica, leader)
            && self.links.open(leader, replica)
    }

    /// The length of the longest snapshot that a replica has.
    pub fn snapshot_bytes(&self, replica: ReplicaId) -> u64 {
        self.member(replica).snapshots.longest()
    }

    /// Somebody who has heard no quorum since it was healed, and takes itself for its leader.
    pub fn leads_in_vain(&self) -> Option<ReplicaId> {
        let serves = |replica: &ReplicaId| {
            let driver = self.driver(*replica);
            driver.is_some_and(|driver| driver.replica().serves())
        };
        let deaf = |replica: &ReplicaId| self.member(*replica).hears_nobody;
        self.replicas()
            .find(|replica| deaf(replica) && serves(replica))
    }
}
