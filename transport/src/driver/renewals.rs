//! Certificates that another thread has replaced, until the loop takes them over.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use super::endpoint::Credentials;
use crate::TransportError;
use crate::counters::Counters;
use crate::handshake::Local;
use crate::identity::Identity;
use crate::renewal::Renewable;

pub struct Renewals {
    state: Mutex<State>,
    /// Whether the loop has to look at `state`.
    news: AtomicBool,
    local: Local,
    counters: Arc<Counters>,
}

struct State {
    identity: Identity,
    credentials: Option<Credentials>,
}

impl Renewals {
    pub fn new(identity: Identity, local: Local, counters: Arc<Counters>) -> Renewals {
        Renewals {
            state: Mutex::new(State {
                identity,
                credentials: None,
            }),
            news: AtomicBool::new(false),
            local,
            counters,
        }
    }

    /// The new certificates, if there are any.
    pub fn take(&self) -> Option<Credentials> {
        // One load without a lock in most turns.
        if !self.news.load(Ordering::Acquire) {
            return None;
        }
        let mut state = self.lock();
        self.news.store(false, Ordering::Release);
        state.credentials.take()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of certificates panics")
    }
}

impl Renewable for Renewals {
    /// Has the loop use `identity` from its next turn on.
    fn renew(&self, identity: Identity) -> Result<(), TransportError> {
        let credentials = Credentials::new(identity.clone(), &self.local, &self.counters)?;
        let mut state = self.lock();
        state.identity = identity;
        state.credentials = Some(credentials);
        self.news.store(true, Ordering::Release);
        Ok(())
    }

    fn identity(&self) -> Identity {
        self.lock().identity.clone()
    }

    fn counters(&self) -> &Counters {
        &self.counters
    }
}
