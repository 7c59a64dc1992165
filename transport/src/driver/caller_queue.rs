//! Callers that have proved their address and wait for a place. Hundreds of clients come back at once when a cluster was
//! restarted. Without an answer each would try again after longer and longer pauses, all at the same moments.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use quinn_proto::Incoming;

use super::churn::OFFENDERS_MAX;
use crate::endpoint::WAITING_MAX;
use crate::handshake::PATIENT_HANDSHAKE_MS;
use crate::handshake_limiter::{Verdict, network};

/// After this time, a caller has given up.
const WAIT_MAX: Duration = Duration::from_millis(PATIENT_HANDSHAKE_MS);
/// The number of networks without a place after which the search ends.
const CROWDED_MAX: usize = 8;
const _: () = assert!(OFFENDERS_MAX < CROWDED_MAX);
/// The queue is flooded while it has so many callers that came within this time. A script that calls again and again has one at a time,
/// and a crowd that calls once and waits no longer counts long before it gives up.
const FLOOD_CALLERS: usize = 16;
const FLOOD_WITHIN: Duration = Duration::from_millis(PATIENT_HANDSHAKE_MS / 2);
/// No caller gives up within this time.
const RECENT: Duration = Duration::from_millis(400);

#[derive(Default)]
pub struct CallerQueue {
    /// The longest waiting one first.
    callers: VecDeque<(Instant, Incoming)>,
    /// Whether a place may have become free since the last search.
    pub may_enter: bool,
}

impl CallerQueue {
    pub fn is_empty(&self) -> bool {
        self.callers.is_empty()
    }

    /// Whether many callers have joined it lately.
    pub fn is_flooded(&self, now: Instant) -> bool {
        let caller = self.callers.iter().nth_back(FLOOD_CALLERS - 1);
        caller.is_some_and(|(since, _)| now < *since + FLOOD_WITHIN)
    }

    /// Adds a caller, or returns it if there is no room. A single network may have half of it.
    pub fn add(&mut self, now: Instant, caller: Incoming) -> Option<Incoming> {
        let from = network(caller.remote_address().ip());
        let of_network = self.callers.iter();
        let of_network = of_network.filter(|(_, each)| network(each.remote_address().ip()) == from);
        if self.callers.len() >= WAITING_MAX || of_network.count() >= WAITING_MAX / 2 {
            return Some(caller);
        }
        self.callers.push_back((now, caller));
        None
    }

    /// A caller that has waited for too long.
    pub fn next_late(&mut self, now: Instant) -> Option<Incoming> {
        let (since, _) = self.callers.front()?;
        let is_late = now.saturating_duration_since(*since) >= WAIT_MAX;
        is_late.then(|| self.callers.pop_front().expect("just seen").1)
    }

    /// The first caller about whom `decide` has a verdict other than to ignore it.
    pub fn next(
        &mut self,
        mut decide: impl FnMut(&Incoming) -> Verdict,
    ) -> Option<(Incoming, Verdict)> {
        let mut crowded: Vec<IpAddr> = Vec::new();
        self.may_enter = false;
        for at in 0..self.callers.len() {
            let (_, caller) = &self.callers[at];
            let from = network(caller.remote_address().ip());
            if crowded.contains(&from) {
                continue;
            }
            match decide(caller) {
                Verdict::Ignore => crowded.push(from),
                verdict => {
                    self.may_enter = true;
                    let (_, caller) = self.callers.remove(at).expect("just seen");
                    return Some((caller, verdict));
                }
            }
            if crowded.len() >= CROWDED_MAX {
                break;
            }
        }
        None
    }

    /// The first of the recent callers, or else the last one, unless `decide` ignores it. When few are let in, those at the front are
    /// about to give up.
    pub fn next_recent(
        &mut self,
        now: Instant,
        decide: impl FnOnce(&Incoming) -> Verdict,
    ) -> Option<(Incoming, Verdict)> {
        let older = self
            .callers
            .partition_point(|(since, _)| *since + RECENT <= now);
        let at = older.min(self.callers.len().checked_sub(1)?);
        match decide(&self.callers[at].1) {
            Verdict::Ignore => None,
            verdict => Some((self.callers.remove(at)?.1, verdict)),
        }
    }

    /// All who wait, in order to send them away.
    pub fn drain(&mut self) -> impl Iterator<Item = Incoming> {
        self.callers.drain(..).map(|(_, caller)| caller)
    }
}
