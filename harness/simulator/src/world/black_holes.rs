//! Paths that shrink under live connections: large datagrams vanish without a word, and small ones arrive.

use synod_engine::ids::ReplicaId;
use synod_transport::MTU_MIN;

use crate::faults::Fault;
use crate::seams::Seams;

use super::World;
use super::event::{Event, Mending};

const MS: u64 = 1_000_000;

/// Most replicas send no larger datagrams, so they would not notice a path that still carries these.
const ETHERNET_BYTES: u16 = 1_472;

/// So many black holes of a thousand are on all links.
const EVERYWHERE: u64 = 300;

/// In so many of a thousand seeds with black holes, the healed quorum has to live with them.
const LASTING_SEEDS: u64 = 500;

impl<S: Seams> World<S> {
    /// The paths of a replica, or of the leader, or all of them shrink for a while.
    pub(super) fn open_black_hole(&mut self, replica: ReplicaId) {
        let leader = self.serving().unwrap_or(replica);
        let mut paths = self.all_paths();
        let random = &mut self.faults[Fault::BlackHole as usize];
        let struck = random.one_of(&[leader, replica]);
        if !random.permille(EVERYWHERE) {
            paths.retain(|(from, to)| *from == struck || *to == struck);
        }
        // Some last until QUIC searches for a larger size again.
        let longest = random.one_of(&[500, 3_000, 20_000]) * MS;
        let lasts = 50 * MS + random.below(longest);
        self.lower_mtus(&paths);
        let mending = Mending::Mtu(paths);
        self.schedule(self.now + lasts, Event::Mend { mending });
    }

    /// When a quorum is healed, all paths are restored, or all shrink for good. It would prove less to keep only those that
    /// have shrunk already: there may be none, or their connections may have adapted long ago.
    pub(super) fn settle_black_holes(&mut self) {
        if !self.plan.faults.contains(Fault::BlackHole) {
            return;
        }
        let paths = self.all_paths();
        match self.faults[Fault::BlackHole as usize].permille(LASTING_SEEDS) {
            true => self.lower_mtus(&paths),
            false => self.restore_mtus(&paths),
        }
    }

    fn lower_mtus(&mut self, paths: &[(ReplicaId, ReplicaId)]) {
        let Some(usual) = self.plan.datagram_bytes.filter(|_| !paths.is_empty()) else {
            return;
        };
        let random = &mut self.faults[Fault::BlackHole as usize];
        let any = MTU_MIN + random.below(u64::from(usual.min(ETHERNET_BYTES) - MTU_MIN)) as u16;
        let mtu = random.one_of(&[MTU_MIN, any]);
        self.strikes.note(Fault::BlackHole);
        self.trace_line(format_args!("{} paths shrink to {mtu} bytes", paths.len()));
        for (from, to) in paths {
            self.links.lower_mtu(*from, *to, mtu);
        }
    }

    pub(super) fn restore_mtus(&mut self, paths: &[(ReplicaId, ReplicaId)]) {
        self.trace_line(format_args!("{} paths have their usual MTU", paths.len()));
        for (from, to) in paths {
            self.links.restore_mtu(*from, *to);
        }
    }

    fn all_paths(&self) -> Vec<(ReplicaId, ReplicaId)> {
        let from_one = |from| self.replicas().map(move |to| (from, to));
        let pairs = self.replicas().flat_map(from_one);
        pairs.filter(|(from, to)| from != to).collect()
    }
}
