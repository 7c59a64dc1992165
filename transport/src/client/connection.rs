//! The connection of a client to one replica, re-established whenever it breaks.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_engine::ids::{ReplicaId, ReplicaSet};
use tokio::sync::{mpsc, watch};

use super::credentials::Credentials;
use super::orders::{Callee, Calling, Orders};
use super::persistence::Persistence;
use super::refusal::Refusal;
use super::replica::Attempt;
use super::shared::Shared;
use crate::address::Address;
use crate::clock::Clock;
use crate::handshake::{HandshakeError, Local};
use crate::lookup::Lookup;
use crate::rate_limited_log;

/// A listed id may have been given to another machine. But the addresses that replicas have of each other need not be within reach of
/// a client. So they are tried only after attempts have failed for this long. By then, nobody says of a dead replica that it leads.
const MOVED_AFTER: Duration = Duration::from_secs(1);

/// Waits until this is so.
async fn until(sought: &mut watch::Receiver<ReplicaSet>, is_so: impl Fn(ReplicaSet) -> bool) {
    let changed = sought.wait_for(|sought| is_so(*sought)).await;
    changed.expect("the clients exist as long as their tasks");
}

/// What is needed to connect to a replica.
pub struct Dialler {
    pub clients: Arc<Shared>,
    pub orders: Arc<Orders>,
    pub held: mpsc::Sender<()>,
    pub credentials: Arc<Credentials>,
    pub lookup: Lookup,
    /// Its address in the configuration, if it is listed there.
    pub listed: Option<Address>,
    /// Since when all attempts have failed.
    pub failing_since: Option<Instant>,
    /// Another address that was named for the replica. Those who name them need not agree, so both are tried in turn.
    pub other: Option<Lookup>,
    pub replica: ReplicaId,
    pub local: Local,
    pub persistence: Persistence,
    /// A connection that outlasts the report of a closed port by so much is alive.
    pub doubt_max: Duration,
}

impl Dialler {
    pub async fn keep_connected(mut self) {
        let shared = Arc::clone(&self.clients);
        let wanted = Arc::clone(&shared.lock().replica(self.replica).wanted);
        let replica = self.replica;
        let mut sought = shared.sought();
        loop {
            until(&mut sought, |sought| sought.contains(replica)).await;
            let renewals = self.credentials.renewals();
            let dialled = tokio::select! {
                dialled = self.dial() => Some(dialled),
                () = wanted.notified() => None,
                () = until(&mut sought, |sought| !sought.contains(replica)) => None,
            };
            let Some(dialled) = dialled else {
                self.abandon();
                continue;
            };
            let is_absent = matches!(dialled, Err(HandshakeError::Absent));
            let (reason, refused) = match dialled {
                Ok(connection) => {
                    self.persistence.note_success();
                    let kept = tokio::select! {
                        end = self.keep(connection) => Some(end),
                        () = until(&mut sought, |sought| !sought.contains(replica)) => None,
                    };
                    let Some((reason, refused)) = kept else {
                        self.note(Attempt::Open);
                        shared.left(replica);
                        self.persistence.reset();
                        continue;
                    };
                    self.persistence.doubt(refused == Refusal::None);
                    // A replica whose places are all taken reports this after the Hello.
                    if refused == Refusal::None {
                        self.persistence.reset();
                    }
                    (reason, refused)
                }
                Err(error) => {
                    self.persistence.note_failure(&error);
                    let refused = match &error {
                        HandshakeError::Connection(error) => Refusal::by(error),
                        error if error.is_lasting() => Refusal::Lasting,
                        _ => Refusal::None,
                    };
                    (rate_limited_log::words(&error), refused)
                }
            };
            // Before the handshake, a replica can only refuse without giving a reason.
            let reason = match refused {
                Refusal::Crowded { .. } if !reason.contains("clients_max") => {
                    format!("{reason}: it serves as many clients as it may (clients_max)")
                }
                _ => reason,
            };
            shared.disconnected(self.replica, reason, refused);
            tokio::select! {
                () = self.pause(refused, is_absent, renewals) => {}
                () = wanted.notified() => {}
            }
        }
    }

    /// Waits for the next attempt. A refusal that lasts says nothing about another address or another certificate.
    async fn pause(
        &mut self,
        refused: Refusal,
        is_absent: bool,
        mut renewals: watch::Receiver<()>,
    ) {
        let lasts = refused == Refusal::Lasting;
        let next = self.lookup.address();
        let pause = match refused {
            _ if lasts && self.clients.lock().replica(self.replica).is_untried(next) => return,
            Refusal::None if is_absent => self.absence(),
            refused => self.persistence.pause(refused),
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = renewals.changed(), if lasts => self.persistence.reset(),
        }
    }

    /// An attempt was given up. It may have succeeded a moment before, and then the clients would go on writing to a connection
    /// that is closed.
    fn abandon(&self) {
        self.note(Attempt::Open);
        let has_succeeded = self.clients.lock().replica(self.replica).up.is_some();
        if has_succeeded {
            self.clients.left(self.replica);
        }
    }

    /// Waits until the connection has ended, and returns the reason. When the port refuses packets, the process has
    /// probably ended. Then others are tried, and the first that can be used replaces this one.
    async fn keep(&mut self, mut connection: Calling) -> (String, Refusal) {
        let wanted = Arc::clone(&self.clients.lock().replica(self.replica).wanted);
        loop {
            let doubted = connection.doubted();
            tokio::select! {
                end = connection.ended() => return end,
                () = doubted.notified() => {}
            }
            self.clients.doubt(self.replica);
            self.persistence.doubt(true);
            // One attempt tells the whole process whether the report is true.
            let mut waits = self.is_told();
            let doubted_at = Instant::now();
            connection = loop {
                if waits {
                    let pause = self.absence();
                    tokio::select! {
                        end = connection.ended() => return end,
                        () = tokio::time::sleep(pause) => {}
                        () = wanted.notified() => {}
                    }
                }
                waits = true;
                // A handshake with a former leader would hold up one with the next. QUIC ends this connection if it is dead.
                // If the report was false, a new one lets queries return to this replica.
                let may_be_dead = doubted_at.elapsed() < self.doubt_max;
                if may_be_dead && self.is_told() && !self.leads() {
                    continue;
                }
                match self.dial().await {
                    Ok(next) => break next,
                    Err(_unreached) => self.clients.lock().replica(self.replica).doubt(),
                }
            };
            self.persistence.reset();
        }
    }

    /// How long to wait while nothing listens at the port.
    fn absence(&mut self) -> Duration {
        self.persistence.absence(self.is_told())
    }

    /// Whether another connection of this process finds out when the replica can be used, and tells.
    fn is_told(&self) -> bool {
        self.clients.lock().search.is_told_of(self.replica)
    }

    fn note(&self, attempt: Attempt) {
        self.clients.lock().replica(self.replica).attempt = attempt;
    }

    fn leads(&self) -> bool {
        let leader = self.clients.lock().search.leader();
        leader.is_some_and(|(_, leader)| leader == self.replica)
    }

    /// Makes one attempt. If it fails, the next one goes to the other address, if there is one.
    async fn dial(&mut self) -> Result<Calling, HandshakeError> {
        let dialled = self.dial_each().await;
        match &dialled {
            Ok(_) => self.failing_since = None,
            Err(error) => self.change_address(error.is_lasting()),
        }
        dialled
    }

    /// After a refusal that `lasts`, there is nothing to wait for at this address.
    fn change_address(&mut self, lasts: bool) {
        let failed_at = self.lookup.address();
        self.clients
            .lock()
            .replica(self.replica)
            .note_failed_at(failed_at);
        let since = *self.failing_since.get_or_insert_with(Instant::now);
        let next = match &self.listed {
            None => self.clients.learned_address(self.replica),
            Some(listed) if listed != self.lookup.address() => Some(listed.clone()),
            Some(_) if !lasts && since.elapsed() < MOVED_AFTER => None,
            Some(_) => self.orders.siblings.other_address(self.replica),
        };
        match next.and_then(|next| self.lookup.moved_to(next)) {
            // It has the results of its lookups.
            Some(next) if self.other.as_ref().map(Lookup::address) == Some(next.address()) => {}
            Some(next) => self.other = Some(next),
            None if self.listed.is_some() => return,
            None => {}
        }
        if let Some(other) = &mut self.other {
            std::mem::swap(&mut self.lookup, other);
        }
    }

    /// Tries every address that its name has, and the one to which another connection has followed it.
    async fn dial_each(&mut self) -> Result<Calling, HandshakeError> {
        let mut failures = Vec::new();
        let mut addresses = self.lookup.addresses().await?;
        let turns = self.orders.turns(self.replica);
        // Whoever searches for all others does not wait behind them.
        let _turn = match self.is_told() {
            true => Some(turns.next(self.clients.until_needed()).await),
            false => None,
        };
        let (name, reached) = self.orders.reached(self.replica).unzip();
        let has_moved = self.is_told() && name.as_ref() != Some(self.lookup.address());
        let moved_to = reached.filter(|reached| has_moved && !addresses.contains(reached));
        addresses.extend(moved_to);
        addresses.sort_by_key(|address| Some(*address) != reached);
        for address in addresses {
            let dialled = self.dial_at(address).await;
            self.note(Attempt::Open);
            self.persistence
                .doubt(matches!(dialled, Err(HandshakeError::Absent)));
            match dialled {
                Ok(connection) => {
                    let followed = name.filter(|_| Some(address) == moved_to);
                    if let Some(lookup) = followed.and_then(|name| self.lookup.moved_to(name)) {
                        self.lookup = lookup;
                    }
                    (self.orders).note_reached(self.replica, self.lookup.address(), address);
                    self.other = None;
                    return Ok(connection);
                }
                Err(error) => failures.push((error, Some(address) == reached)),
            }
        }
        Err(HandshakeError::most_telling(failures))
    }

    async fn dial_at(&self, address: SocketAddr) -> Result<Calling, HandshakeError> {
        let mut from_other_port = self.persistence.leaves_port();
        let dialling = self.credentials.dialling();
        // Otherwise no ticket would be left when the replica returns.
        if self.persistence.is_doubtful() {
            match self
                .call(
                    address,
                    (&dialling.inquiry, &dialling.clock),
                    from_other_port,
                )
                .await
            {
                Err(error) if error.is_answer_to_inquiry() => from_other_port = false,
                ended => return ended,
            }
            self.note(Attempt::Answered);
        }
        self.call(
            address,
            (&dialling.handshake, &dialling.clock),
            from_other_port,
        )
        .await
    }

    async fn call(
        &self,
        address: SocketAddr,
        (config, clock): (&quinn::ClientConfig, &Clock),
        from_other_port: bool,
    ) -> Result<Calling, HandshakeError> {
        let mut local = self.local;
        local.timeout = self.persistence.timeout(local.timeout);
        let mut calling = self.orders.call(Callee {
            replica: self.replica,
            address,
            config: config.clone(),
            clock: clock.clone(),
            local,
            from_other_port,
            clients: Arc::clone(&self.clients),
            held: self.held.clone(),
        });
        calling.answered().await?;
        Ok(calling)
    }
}
