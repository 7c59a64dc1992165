//! Faults of the network: links that are cut or bad, floods of handshakes, and clients that misbehave.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_engine::ids::ReplicaId;
use synod_process::progress::{counted, thousands};
use synod_process::random::Random;
use tokio::time::{Instant, sleep};

use super::{Begun, Effect, FaultLane, POLL, Scene};
use crate::bad_clients::{BadClients, Callee, Misbehaviour};
use crate::fault::{Action, Fault, Partition, Verb, Who};
use crate::handshake_flood::HandshakeFlood;
use crate::layout::Layout;
use crate::links::{Affected, Impairment, Impairments, LinkId, Links};

/// How much longer a drawn fault waits for packets that it can meet.
const PATIENCE_MS: u64 = 2_000;
/// Healing takes no longer than this; the kernels of hosts heal by themselves after it.
const HEAL_MAX: Duration = Duration::from_secs(3);

const CUT: Impairment = Impairment {
    cut: true,
    loss_percent: 0,
    duplicate_percent: 0,
    delay_ms: 0,
    held: false,
    narrow: false,
};

pub struct NetworkLane<'a> {
    scene: &'a Scene<'a>,
    links: &'a mut Links,
    layout: &'a Layout,
    /// By the fault that made them.
    impaired: BTreeMap<u64, (Impairments, Instant)>,
    next: u64,
}

/// Kept from the beginning of a fault to its end.
pub enum State {
    Links { key: u64, before: Affected },
    Floods(Vec<HandshakeFlood>),
    Clients(BadClients),
}

impl<'a> NetworkLane<'a> {
    pub fn new(scene: &'a Scene<'a>, links: &'a mut Links, layout: &'a Layout) -> NetworkLane<'a> {
        NetworkLane {
            scene,
            links,
            layout,
            impaired: BTreeMap::new(),
            next: 0,
        }
    }

    /// All that faults do at the moment, together.
    async fn apply(&mut self) -> anyhow::Result<()> {
        let mut together = Impairments::new();
        let mut until = Instant::now();
        for (impairments, heals_at) in self.impaired.values() {
            until = until.max(*heals_at);
            for (link, impairment) in impairments {
                let sum = together.entry(*link).or_default();
                *sum = sum.and(*impairment);
            }
        }
        match together.is_empty() {
            true => self.links.heal().await,
            false => self.links.apply(&together, until - Instant::now()).await,
        }
    }

    async fn flood(&mut self, fault: &Fault, who: &Who) -> anyhow::Result<Begun<State>> {
        let replicas = self.scene.find(who).await?;
        let targets = self.layout.addresses.iter();
        let targets = targets.filter(|(id, _)| replicas.contains(id));
        let at = Instant::now();
        let floods = targets.map(|(id, address)| {
            let salt = fault.at_ms as u32 ^ u32::from(id.0);
            HandshakeFlood::start(*address, salt)
        });
        Ok(Begun {
            state: State::Floods(floods.collect::<anyhow::Result<_>>()?),
            replicas,
            at,
            disks: Vec::new(),
        })
    }

    async fn call(&mut self, how: Misbehaviour, who: &Who) -> anyhow::Result<Begun<State>> {
        let replicas = self.scene.find(who).await?;
        let identity = self.layout.certificates("client").load()?;
        let targets = self.layout.addresses.iter();
        let targets = targets.filter(|(id, _)| replicas.contains(id));
        let callees = targets.map(|&(replica, address)| Callee {
            identity: identity.clone(),
            cluster: self.layout.cluster,
            replica,
            address,
        });
        Ok(Begun {
            at: Instant::now(),
            state: State::Clients(BadClients::start(how, callees.collect())?),
            replicas,
            disks: Vec::new(),
        })
    }

    /// What the fault met, and whether that is anything.
    async fn met(&mut self, fault: &Fault, before: Affected) -> anyhow::Result<(bool, String)> {
        let now = self.links.affected().await?;
        let of: fn(Affected) -> u64 = match &fault.action {
            Action::Loss(_) => |packets| packets.lost,
            Action::Duplicate(_) => |packets| packets.duplicated,
            Action::Delay(_) | Action::Replicas(Verb::Narrow, _) => |packets| packets.delayed,
            Action::Replicas(Verb::Hold, _) => |packets| packets.held,
            _ => |packets| packets.cut,
        };
        let did = match &fault.action {
            Action::Loss(_) => "lost",
            Action::Duplicate(_) => "sent twice",
            Action::Delay(_) => "delayed",
            Action::Replicas(Verb::Hold, _) => "held",
            Action::Replicas(Verb::Narrow, _) => "carried",
            _ => "dropped",
        };
        let count = of(now) - of(before);
        let arrived = now.arrived - before.arrived;
        let text = format!(
            "{did} {} of {}",
            thousands(count),
            counted(arrived, "packet")
        );
        Ok((count > 0, text))
    }
}

impl FaultLane for NetworkLane<'_> {
    type State = State;

    async fn begin(&mut self, fault: &Fault) -> anyhow::Result<Begun<State>> {
        let (named, leader) = match &fault.action {
            Action::Replicas(Verb::Flood, who) => return self.flood(fault, who).await,
            Action::Replicas(Verb::ConnectStorm, who) => {
                return self.call(Misbehaviour::Storm, who).await;
            }
            Action::Replicas(Verb::SlowClients, who) => {
                return self.call(Misbehaviour::NeverRead, who).await;
            }
            Action::Replicas(_, who) => (self.scene.find(who).await?, None),
            Action::Partition(Partition::Sides(sides)) => {
                (sides.iter().flatten().copied().collect(), None)
            }
            Action::Partition(_) => {
                let leader = self.scene.find(&Who::Leader).await?;
                (self.scene.ids.clone(), leader.first().copied())
            }
            Action::Cut(from, to) => (vec![*from, *to], None),
            Action::Loss(_) | Action::Duplicate(_) | Action::Delay(_) => {
                (self.scene.ids.clone(), None)
            }
        };
        let mut random = self.scene.random(fault);
        let impairments = impairments(&fault.action, &named, &self.scene.ids, leader, &mut random);
        let before = self.links.affected().await?;
        let at = Instant::now();
        let longest = Duration::from_millis(fault.length_ms() + PATIENCE_MS) + HEAL_MAX;
        let key = self.next;
        self.next += 1;
        self.impaired.insert(key, (impairments, at + longest));
        self.apply().await?;
        Ok(Begun {
            replicas: named,
            at,
            disks: Vec::new(),
            state: State::Links { key, before },
        })
    }

    async fn end(&mut self, fault: &Fault, begun: Begun<State>) -> anyhow::Result<Effect> {
        let (key, before) = match begun.state {
            State::Links { key, before } => (key, before),
            State::Clients(clients) => {
                let (took_effect, evidence) = clients.end()?;
                return Ok(Effect::new(took_effect, evidence));
            }
            State::Floods(floods) => {
                let (mut sent, mut answered) = (0, 0);
                for flood in floods {
                    let (more, answers) = flood.end()?;
                    sent += more;
                    answered += answers;
                }
                let sent = counted(sent, "first packet");
                let evidence = format!("{sent} sent, {} came back", counted(answered, "answer"));
                return Ok(Effect::new(answered > 0, evidence));
            }
        };
        if self.scene.injector.chaos.is_some() {
            // While every process is dead there is nothing to meet.
            let now_ms = self.scene.injector.now_ms();
            let until_ms = (now_ms + PATIENCE_MS).min(self.scene.calm_from_ms());
            while !self.met(fault, before).await?.0 && self.scene.injector.now_ms() < until_ms {
                sleep(POLL).await;
            }
        }
        self.impaired.remove(&key);
        self.apply().await?;
        let (took_effect, evidence) = self.met(fault, before).await?;
        Ok(Effect::new(took_effect, evidence))
    }

    async fn watch(&mut self) -> anyhow::Result<()> {
        Ok(())
    }
}

/// Which links an action impairs, and how. `named` are the replicas that it is about, of `all`.
fn impairments(
    action: &Action,
    named: &[ReplicaId],
    all: &[ReplicaId],
    leader: Option<ReplicaId>,
    random: &mut Random,
) -> Impairments {
    let is_named = |id: &ReplicaId| named.contains(id);
    let only = |impairment: Impairment, is_hit: &dyn Fn(&LinkId) -> bool| -> Impairments {
        let hit = links(all).into_iter().filter(is_hit);
        hit.map(|link| (link, impairment)).collect()
    };
    let everywhere = |impairment| only(impairment, &|_| true);
    match action {
        Action::Replicas(Verb::Deafen, _) => {
            only(CUT, &|(from, to)| is_named(to) && !is_named(from))
        }
        Action::Replicas(Verb::Mute, _) => only(CUT, &|(from, to)| is_named(from) && !is_named(to)),
        Action::Replicas(verb @ (Verb::Hold | Verb::Narrow), _) => {
            let slow = Impairment {
                held: *verb == Verb::Hold,
                narrow: *verb == Verb::Narrow,
                ..Impairment::default()
            };
            only(slow, &|(from, to)| is_named(from) || is_named(to))
        }
        Action::Replicas(..) => only(CUT, &|(from, to)| is_named(from) || is_named(to)),
        Action::Partition(Partition::Sides(sides)) => {
            let side = |id: &ReplicaId| sides.iter().position(|side| side.contains(id));
            only(CUT, &|(from, to)| {
                side(from)
                    .zip(side(to))
                    .is_some_and(|(one, two)| one != two)
            })
        }
        Action::Partition(shape) => {
            let kept = kept(shape, all, leader, random);
            only(CUT, &|(from, to)| {
                !kept.contains(&(*from, *to)) && !kept.contains(&(*to, *from))
            })
        }
        Action::Cut(from, to) => only(CUT, &|link| *link == (*from, *to)),
        Action::Loss(percent) => everywhere(Impairment {
            loss_percent: *percent,
            ..Impairment::default()
        }),
        Action::Duplicate(percent) => everywhere(Impairment {
            duplicate_percent: *percent,
            ..Impairment::default()
        }),
        Action::Delay(ms) => everywhere(Impairment {
            delay_ms: *ms,
            ..Impairment::default()
        }),
    }
}

/// The pairs that still reach each other in a partial partition.
fn kept(
    shape: &Partition,
    all: &[ReplicaId],
    leader: Option<ReplicaId>,
    random: &mut Random,
) -> BTreeSet<LinkId> {
    let mut row: Vec<ReplicaId> = all
        .iter()
        .copied()
        .filter(|id| Some(*id) != leader)
        .collect();
    random.shuffle(&mut row);
    match shape {
        // The leader at its end.
        Partition::Chained => {
            row.extend(leader);
            row.windows(2).map(|pair| (pair[0], pair[1])).collect()
        }
        // The first is connected with all others; if the election is constrained, not with the leader.
        Partition::QuorumLoss | Partition::Constrained | Partition::Sides(_) => {
            let hub = row[0];
            let mut others = row.split_off(1);
            others.extend(leader.filter(|_| *shape == Partition::QuorumLoss));
            others.into_iter().map(|other| (hub, other)).collect()
        }
    }
}

fn links(all: &[ReplicaId]) -> Vec<LinkId> {
    let from_each = |from: &ReplicaId| all.iter().map(move |to| (*from, *to)).collect::<Vec<_>>();
    let links = all.iter().flat_map(from_each);
    links.filter(|(from, to)| from != to).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pairs of `count` replicas that still reach each other both ways, the first of them leads.
    fn connected(text: &str, named: &[u8], count: u8, seed: u64) -> Vec<(u8, u8)> {
        let fault: Fault = format!("{text} at 1s for 1s").parse().unwrap();
        let all: Vec<ReplicaId> = (1..=count).map(ReplicaId).collect();
        let named: Vec<ReplicaId> = named.iter().map(|id| ReplicaId(*id)).collect();
        let mut random = Random::new(seed, 3);
        let cut = impairments(&fault.action, &named, &all, Some(ReplicaId(1)), &mut random);
        let up = |from, to| !cut.contains_key(&(from, to));
        let pairs = links(&all).into_iter().filter(|(from, to)| from < to);
        let pairs = pairs.filter(|(from, to)| up(*from, *to) && up(*to, *from));
        pairs.map(|(from, to)| (from.0, to.0)).collect()
    }

    #[test]
    fn what_is_cut_off_reaches_nobody() {
        assert_eq!(connected("isolate 2", &[2], 3, 1), [(1, 3)]);
        assert_eq!(connected("isolate 2,3", &[2, 3], 4, 1), [(1, 4)]);
        let sides = connected("partition 1|2|3,4", &[1, 2, 3, 4], 5, 1);
        assert_eq!(sides, [(1, 5), (2, 5), (3, 4), (3, 5), (4, 5)]);
    }

    #[test]
    fn one_way_faults_cut_one_way() {
        let all: Vec<ReplicaId> = (1..=3).map(ReplicaId).collect();
        for (text, expected) in [
            ("deafen 2", vec![(1, 2), (3, 2)]),
            ("mute 2", vec![(2, 1), (2, 3)]),
            ("cut 3>1", vec![(3, 1)]),
        ] {
            let fault: Fault = format!("{text} at 1s for 1s").parse().unwrap();
            let named = [ReplicaId(2)];
            let cut = impairments(&fault.action, &named, &all, None, &mut Random::new(1, 1));
            let cut: Vec<(u8, u8)> = cut.keys().map(|(from, to)| (from.0, to.0)).collect();
            assert_eq!(cut, expected, "{text}");
        }
    }

    #[test]
    fn each_partial_partition_has_its_shape() {
        for seed in 0..50 {
            for (shape, expected, of_leader) in [
                ("chained", 4, 1),
                ("quorum-loss", 4, 1),
                ("constrained", 3, 0),
            ] {
                let links = connected(&format!("partition {shape}"), &[], 5, seed);
                let of = |id: u8| links.iter().filter(|(a, b)| *a == id || *b == id).count();
                let what = format!("seed {seed}: {shape}: {links:?}");
                assert_eq!((links.len(), of(1)), (expected, of_leader), "{what}");
                let hubs = (1..=5).filter(|id| of(*id) == expected).count();
                assert_eq!(hubs, usize::from(shape != "chained"), "{what}");
            }
            assert_eq!(connected("partition chained", &[], 3, seed).len(), 2);
        }
    }
}
