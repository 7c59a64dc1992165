//! What links do to datagrams. Unlike frames, these never wait at the sender: it is up to QUIC to find out what a link carries.

use synod_engine::ids::ReplicaId;
use synod_transport::MTU_MIN;

use crate::faults::{Fault, Strikes};

use super::{Link, LinkPlan, Links, QUEUE_NS, WAIT_NS_MIN};

/// Of a thousand datagrams, as many as this are lost at most: QUIC takes more for a path that is broken.
const DATAGRAM_LOSS_MAX: u64 = 50;

/// Why a datagram does not arrive. Its sender is not told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dropped {
    Cut,
    ByChance,
    QueueFull,
    TooLarge,
}

impl Links {
    /// When a datagram of this length arrives, and when a copy of it does. QUIC brings back their order.
    pub fn carry(
        &mut self,
        now: u64,
        (from, to): (ReplicaId, ReplicaId),
        bytes: usize,
        strikes: &mut Strikes,
    ) -> Result<(u64, Option<u64>), Dropped> {
        let plan = self.plan;
        let index = (usize::from(from.0) - 1) * self.replicas + usize::from(to.0) - 1;
        let (link, random) = (&mut self.links[index], &mut self.random);
        if link.cuts > 0 {
            return Err(Dropped::Cut);
        }
        if link.mtu.is_some_and(|mtu| bytes > usize::from(mtu)) {
            return Err(Dropped::TooLarge);
        }
        if !link.healed && random.permille(plan.loss.min(DATAGRAM_LOSS_MAX)) {
            strikes.note(Fault::Loss);
            return Err(Dropped::ByChance);
        }
        let waits = link.enqueue(now, bytes, &plan);
        if waits.is_none_or(|waits| waits > WAIT_NS_MIN) {
            strikes.note(Fault::NarrowLinks);
        }
        let leaves = now + waits.ok_or(Dropped::QueueFull)?;
        let is_repeated = !link.healed && random.permille(plan.repeat);
        strikes.add(Fault::Duplication, u64::from(is_repeated));
        let mut arrival = || {
            let at = link.arrival(leaves, &plan, random, strikes);
            if at < link.newest {
                strikes.note(Fault::Reordering);
            }
            link.newest = link.newest.max(at);
            at
        };
        Ok((arrival(), is_repeated.then(arrival)))
    }

    /// From now on, larger datagrams vanish in this direction. Healing does not change that, for QUIC has to work on such a path.
    pub fn lower_mtu(&mut self, from: ReplicaId, to: ReplicaId, mtu: u16) {
        assert!(mtu >= MTU_MIN, "QUIC needs more than {mtu} bytes");
        let link = self.link(from, to);
        link.mtu = Some(link.mtu.map_or(mtu, |before| before.min(mtu)));
    }

    pub fn restore_mtu(&mut self, from: ReplicaId, to: ReplicaId) {
        self.link(from, to).mtu = None;
    }
}

impl Link {
    /// How long a datagram waits for others and takes itself. `None` if the queue is full.
    fn enqueue(&mut self, now: u64, bytes: usize, plan: &LinkPlan) -> Option<u64> {
        let Some(takes) = self.takes(bytes, plan.bytes_per_s) else {
            return Some(0);
        };
        let waits = self.busy_until.saturating_sub(now);
        if waits > QUEUE_NS {
            return None;
        }
        self.busy_until = now + waits + takes;
        Some(waits + takes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;
    use crate::swarm::Plan;

    const MS: u64 = 1_000_000;
    const FROM: ReplicaId = ReplicaId(1);
    const TO: ReplicaId = ReplicaId(2);

    fn links(bytes_per_s: Option<u64>) -> Links {
        let plan = LinkPlan {
            delay_min_ns: 0,
            jitter_ns: 0,
            reorders: true,
            bytes_per_s,
            ..Plan::calm(2, 1).links
        };
        Links::new(2, plan, Random::new(1, 1))
    }

    fn arrival(links: &mut Links, now: u64, bytes: usize) -> Result<u64, Dropped> {
        let carried = links.carry(now, (FROM, TO), bytes, &mut Strikes::default());
        carried.map(|(at, _)| at)
    }

    #[test]
    fn datagrams_wait_for_a_narrow_link_until_its_queue_is_full() {
        let links = &mut links(Some(100_000));
        for sent in 1..=11 {
            assert_eq!(arrival(links, 0, 1_000), Ok(sent * 10 * MS));
        }
        assert_eq!(arrival(links, 0, 1_000), Err(Dropped::QueueFull));
        // What was dropped has taken none of the link's time.
        assert_eq!(arrival(links, 10 * MS, 500), Ok(115 * MS));
        links.heal(FROM, TO);
        assert_eq!(arrival(links, 10 * MS, 1_000), Ok(10 * MS));
    }

    #[test]
    fn a_path_that_shrank_loses_large_datagrams_until_it_is_restored() {
        let links = &mut links(None);
        links.lower_mtu(FROM, TO, 1_200);
        links.lower_mtu(FROM, TO, 1_400);
        links.heal(FROM, TO);
        assert_eq!(arrival(links, 0, 1_200), Ok(0));
        assert_eq!(arrival(links, 0, 1_201), Err(Dropped::TooLarge));
        links.restore_mtu(FROM, TO);
        assert_eq!(arrival(links, 0, 1_201), Ok(0));
    }
}
