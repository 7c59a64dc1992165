//! The tickets that the connections of a process have for each replica ([`crate::tickets`]).
//!
//! The store of rustls keeps eight for a server. A process has many more handshakes under way when its connections return, and
//! most of them would find none.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::sync::{Mutex, MutexGuard};

use rustls::NamedGroup;
use rustls::client::{ClientSessionStore, Tls12ClientSessionValue, Tls13ClientSessionValue};
use rustls::pki_types::ServerName;

/// For each replica, at about 2 KiB each: enough for all handshakes that a process has under way, even if each fails once.
pub const TICKETS_MAX: usize = 128;

/// The newest ticket is at the back.
type OfReplicas = HashMap<ServerName<'static>, VecDeque<Tls13ClientSessionValue>>;

/// Only a server that has proved its name gives tickets, so there are no more names than replicas.
#[derive(Default)]
pub struct TicketStock(Mutex<OfReplicas>);

impl TicketStock {
    fn lock(&self) -> MutexGuard<'_, OfReplicas> {
        self.0.lock().expect("no holder of tickets panics")
    }
}

impl ClientSessionStore for TicketStock {
    fn insert_tls13_ticket(&self, replica: ServerName<'static>, ticket: Tls13ClientSessionValue) {
        let mut all = self.lock();
        let tickets = all.entry(replica).or_default();
        if tickets.len() == TICKETS_MAX {
            tickets.pop_front();
        }
        tickets.push_back(ticket);
    }

    fn take_tls13_ticket(&self, replica: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        self.lock().get_mut(replica)?.pop_back()
    }

    // Clients and replicas prefer the same group, and neither speaks TLS 1.2.

    fn set_kx_hint(&self, _: ServerName<'static>, _: NamedGroup) {}

    fn kx_hint(&self, _: &ServerName<'_>) -> Option<NamedGroup> {
        None
    }

    fn set_tls12_session(&self, _: ServerName<'static>, _: Tls12ClientSessionValue) {}

    fn tls12_session(&self, _: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        None
    }

    fn remove_tls12_session(&self, _: &ServerName<'static>) {}
}

/// Does not contain the tickets.
impl fmt::Debug for TicketStock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TicketStock").finish_non_exhaustive()
    }
}
