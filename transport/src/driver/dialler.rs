//! When to dial a peer, and at which of its addresses.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::address::same;
use crate::backoff::Backoff;

/// The interval between attempts to reach a peer that does not answer, as a fraction of the time limit. On a path for
/// which the timers are suitable, the first attempt is answered before the second.
const CALLS_AT_A_TIME: u32 = 5;

/// The attempts to reach one peer. Further ones are made while earlier ones are waiting for an answer, until one
/// succeeds. QUIC itself would repeat a first packet after longer and longer pauses, while the peer may be back
/// and a leader may be waiting for it.
pub struct Dialler {
    backoff: Backoff,
    /// Empty while a host name has to be looked up, which precedes every round of attempts, and for a peer that is not listed.
    addresses: Vec<SocketAddr>,
    is_named: bool,
    /// The address that answered last. It is tried first.
    reached: Option<SocketAddr>,
    /// How many calls have gone to these addresses in this round. They take turns, since any of them may be dead.
    tried: usize,
    /// The connections of this round that wait for an answer.
    calls: Vec<usize>,
    /// Those of rounds that have failed, each until its own time is up. Its answer may be on its way, or it has another address.
    earlier_calls: Vec<usize>,
    /// When the next attempt is due. `None` if there is a connection.
    next: Option<Instant>,
    /// The call that was answered, until its connection ends.
    connection: Option<usize>,
    pause: Duration,
    /// No invitation is followed before this time.
    invitations_from: Instant,
}

impl Dialler {
    pub fn new(seed: u64, timeout: Duration, address: Option<SocketAddr>, now: Instant) -> Dialler {
        Dialler {
            backoff: Backoff::new(seed),
            is_named: address.is_none(),
            addresses: address.into_iter().collect(),
            reached: None,
            tried: 0,
            calls: Vec::new(),
            earlier_calls: Vec::new(),
            next: Some(now),
            connection: None,
            pause: timeout / CALLS_AT_A_TIME,
            invitations_from: now,
        }
    }

    /// When there is something to do for the next attempt. While its address is being looked up, that is not known.
    pub fn deadline(&self, now: Instant) -> Option<Instant> {
        let is_known = |next: &Instant| *next > now || !self.addresses.is_empty();
        self.next.filter(is_known)
    }

    /// Whether an attempt is due for which an address is missing.
    pub fn needs_address(&self, now: Instant) -> bool {
        self.next.is_some_and(|next| next <= now) && self.addresses.is_empty()
    }

    /// The addresses to try, in this order.
    pub fn set_addresses(&mut self, mut addresses: Vec<SocketAddr>) {
        addresses
            .sort_by_key(|address| self.reached.is_none_or(|reached| !same(reached, *address)));
        self.addresses = addresses;
        self.tried = 0;
    }

    /// The address to call now, if an attempt is due.
    pub fn take_due(&mut self, now: Instant) -> Option<SocketAddr> {
        self.next.filter(|next| *next <= now)?;
        let at = self.tried.checked_rem(self.addresses.len())?;
        self.tried += 1;
        Some(self.addresses[at])
    }

    /// The peer has invited a call. Returns whether to make one, beside those that are due anyway.
    pub fn follows_invitation(&mut self, now: Instant) -> bool {
        let follows = !self.is_connected() && now >= self.invitations_from;
        if follows {
            self.invitations_from = now + self.pause;
        }
        follows
    }

    pub fn called(&mut self, connection: usize, now: Instant) {
        self.calls.push(connection);
        self.next = Some(now + self.pause);
    }

    /// One of the calls was answered. Returns the others, which are no longer needed.
    pub fn answered(&mut self, connection: usize) -> Vec<usize> {
        (self.next, self.connection) = (None, Some(connection));
        let mut others = std::mem::take(&mut self.calls);
        others.append(&mut self.earlier_calls);
        others.retain(|call| *call != connection);
        others
    }

    /// A call has failed. Returns whether that ends a round, which only the first of its calls does.
    pub fn failed(&mut self, connection: usize) -> bool {
        let ends_round = !self.earlier_calls.contains(&connection);
        if ends_round {
            self.earlier_calls.append(&mut self.calls);
        }
        self.earlier_calls.retain(|call| *call != connection);
        ends_round
    }

    /// Whether a call was answered, and its connection has not ended.
    pub fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// That connection.
    pub fn connection(&self) -> Option<usize> {
        self.connection
    }

    /// Everything has been exchanged with the peer.
    pub fn succeeded(&mut self, address: SocketAddr) {
        self.reached = Some(address);
        // If the link breaks, a new round begins, with this address.
        self.tried = self.addresses.len();
        self.backoff.reset();
    }

    /// The peer was not reached, or its connection broke. The next address follows at once, and after the last one there
    /// is a pause.
    pub fn rest(&mut self, now: Instant, delay_max: Duration) {
        let mut delay = Duration::ZERO;
        if !(1..self.addresses.len()).contains(&self.tried) {
            self.tried = 0;
            if self.is_named {
                self.addresses.clear();
            }
            delay = self.backoff.next(delay_max);
        }
        (self.next, self.connection) = (Some(now + delay), None);
    }

    /// After a timeout the next attempt follows soon, so that a restarted peer is found quickly.
    pub fn reset(&mut self) {
        self.backoff.reset();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_link_has_broken_its_address_is_tried_first() {
        let (now, second) = (Instant::now(), Duration::from_secs(1));
        let addresses = [1, 2, 3].map(|host| SocketAddr::from(([10, 0, 0, host], 7_000)));
        let mut dialler = Dialler::new(1, second, None, now);
        dialler.set_addresses(addresses.into());
        dialler.take_due(now);
        dialler.rest(now, second);
        dialler.answered(0);
        dialler.succeeded(addresses[1]);
        dialler.rest(now, second);
        assert!(dialler.needs_address(now + second));
        dialler.set_addresses(addresses.into());
        assert_eq!(dialler.take_due(now + second), Some(addresses[1]));
    }
}
