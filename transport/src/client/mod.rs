//! The client library: a session with exactly-once execution and pipelining, over connections that find the leader.
//!
//! [`synod_engine::client::Session`] makes all decisions without doing any IO, and this module transfers its frames.
//! Any number of clients can share their connections. These lead to the leader and one other replica, from which a new
//! leader becomes known within one round trip.

mod arrived;
mod closed_ports;
mod connection;
mod connections;
mod credentials;
mod detached;
mod dialling;
mod error;
mod keep_alive;
mod leader_watch;
mod line;
mod lines;
mod member;
mod members;
pub mod metrics;
mod network;
mod orders;
mod persistence;
mod query;
mod refusal;
mod replica;
mod replicated;
mod search;
mod shared;
mod siblings;
mod sockets;
mod transfer;
mod turns;

use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use synod_engine::client::{Session, SessionConfig, SubmitError, resend_delay_ns};
use synod_engine::config::BATCH_BYTES_CEILING;
use synod_engine::ids::{ClusterId, CommandNumber, ReplicaId, ReplicaSet, SessionId, Time};
use synod_engine::prefetch::{Prefetch, Region};
use synod_engine::wire::client::{LENGTH_BYTES, ReadMode, ReplicaStatus, Replies};
use tokio::sync::Notify;

use self::connections::Connections;
use self::member::{Member, Mode};
use self::shared::Shared;
use crate::address::Address;
use crate::identity::Identity;
use crate::lookup::Resolver;

pub use self::arrived::Arrived;
#[doc(hidden)]
pub use self::detached::DetachedClients;
pub use self::error::ClientError;
pub use self::query::Answer;
pub use self::replicated::PendingReply;
pub use synod_engine::client::{OUTSTANDING_BYTES_MAX, REQUEST_BYTES_MAX, SessionError};

/// If nothing comes back for this long, the other replicas are asked. A request of more than 250 kB has longer, and so has any on a slow path.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// How long [`Client::close`] waits until the replicas know.
const CLOSE_WAIT: Duration = Duration::from_millis(300);

/// The configuration of a client.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// The cluster to connect to.
    pub cluster: ClusterId,
    /// The addresses of the replicas.
    pub replicas: Vec<(ReplicaId, Address)>,
    /// Resolves host names.
    pub resolver: Resolver,
    /// The client's certificate and key, and the CA of the cluster. [`Client::renewal`] replaces them later.
    pub identity: Identity,
    /// The deadline for each command, and for opening the session.
    pub deadline: Duration,
    /// Who answers [`Client::query`], and how recent the answers have to be.
    pub reads: ReadMode,
    /// The maximum number of commands that have no reply, or whose reply has not been taken yet.
    pub outstanding_max: u32,
    /// The maximum bytes of one command or run, with its lengths and the header of its request: [`REQUEST_BYTES_MAX`], unless the replicas have
    /// another `request_bytes_max`. A replica ends the session of a client that exceeds its limit.
    pub request_bytes_max: usize,
    /// The largest UDP payload that path discovery tries. It does not limit what replicas send, which discover their paths themselves.
    pub mtu_max: u16,
    /// Seeds the jitter of reconnect delays. It should be different for every client.
    pub seed: u64,
}

/// What a client had to do to get its commands executed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientCounters {
    /// Timeouts after which everything outstanding was resent.
    pub retries: u64,
    /// Times the client switched to another replica.
    pub redirects: u64,
    /// Commands sent more than once.
    pub resent: u64,
    /// Refusals because a replica was busy.
    pub busy: u64,
    /// Commands that got no reply within the deadline.
    pub timed_out: u64,
    /// Connections that were re-established.
    pub reconnects: u64,
}

impl ClientCounters {
    /// Of a session, whose connections were re-established `reconnects` times.
    pub fn of(session: &Session, reconnects: u64) -> ClientCounters {
        let session = session.counters();
        ClientCounters {
            retries: session.retries,
            redirects: session.redirects,
            resent: session.resent,
            busy: session.busy,
            timed_out: session.timed_out,
            reconnects,
        }
    }
}

/// A client with one session. It is used either through [`Client::call`], from any number of tasks, or through
/// [`Client::submit`] and [`Client::replies`], but not both.
///
/// A command that times out remains in the session: it is unknown whether it will be executed, and later commands are
/// executed after it. So does one whose call is dropped after its first poll, so to call again may execute it twice. Nothing is lost if
/// the future of [`Client::replies`] or [`Client::arrived`] is dropped.
///
/// A client needs the runtime in which it was connected. When that ends, it fails with [`SessionError::Abandoned`].
pub struct Client {
    connections: Arc<Connections>,
    /// What each command needs of the connections, so that it does not wait for their memory.
    shared: Arc<Shared>,
    outstanding_max: u32,
    footprint: [Region; 2],
    /// Its number among the clients that share the connections.
    at: usize,
    changed: Arc<Notify>,
}

impl Client {
    /// Finds the leader and opens a session. Fails at the deadline, or as soon as the leader or every replica has refused
    /// this client for a lasting reason.
    pub async fn connect(config: ClientConfig) -> Result<Client, ClientError> {
        Client::join(Connections::open(config)?, false)?
            .expect_session()
            .await
    }

    /// Opens another session over the connections of this client, which last until no client uses them any more. A
    /// process that needs many sessions should do this: a connection costs the replicas far more than a session.
    pub fn connect_another(&self) -> impl Future<Output = Result<Client, ClientError>> + use<> {
        let connections = Arc::clone(&self.connections);
        async move { Client::join(connections, false)?.expect_session().await }
    }

    /// Opens another session over connections of its own. They begin at the same sockets as those of this client, and are
    /// driven by the same task, so that hundreds of them cost this process little more than one. The replicas pay for
    /// each.
    pub fn connect_beside(&self) -> impl Future<Output = Result<Client, ClientError>> + use<> {
        let connections = Arc::clone(&self.connections);
        async move {
            Client::join(connections.beside()?, false)?
                .expect_session()
                .await
        }
    }

    /// Connects without opening a session, which does not require a leader. Only [`Client::status`], [`Client::leader`] and
    /// [`Client::query`] can be used.
    pub fn observe(config: ClientConfig) -> Result<Client, ClientError> {
        Client::join(Connections::open(config)?, true)
    }

    /// Executes one command and returns its reply.
    ///
    /// Calls that wait together travel in one request, whose replies have [4 MiB](synod_engine::reply::REPLIES_BYTES_MAX) in all. One that
    /// finds no room there is empty, although its command was executed. So read long values with [`Client::query`].
    pub async fn call(&self, command: Bytes) -> Result<Bytes, ClientError> {
        let run = run_of_one(&command)?;
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let now = self.shared().now();
        self.shared().change(|core| {
            let member = core.member(self.at);
            member.enter(Mode::Calls)?;
            let number = member.session.submit(now, run, 1)?;
            member.calls.push_back((number, sender));
            core.note(self.at);
            Ok::<(), ClientError>(())
        })?;
        let answer = receiver.await;
        answer.expect("every call is answered, times out or fails while its client lives")
    }

    /// Submits a run of `count` commands, encoded as count × (length u32 | command). This never waits. After
    /// an error, such as [`ClientError::WouldExceed`], nothing has been submitted.
    pub fn submit(&self, commands: Bytes, count: u32) -> Result<CommandNumber, ClientError> {
        self.submit_by(count, |session, now| session.submit(now, commands, count))
    }

    fn submit_by(
        &self,
        count: u32,
        submit: impl FnOnce(&mut Session, Time) -> Result<CommandNumber, SubmitError>,
    ) -> Result<CommandNumber, ClientError> {
        let now = self.shared().now();
        self.shared().change(|core| {
            let member = core.member(self.at);
            member.enter(Mode::Runs)?;
            let commands_max = self.outstanding_max;
            let outstanding = member.session.outstanding() + member.ready_commands;
            if outstanding + u64::from(count) > u64::from(commands_max) {
                return Err(ClientError::WouldExceed { commands_max });
            }
            let number = submit(&mut member.session, now)?;
            core.note(self.at);
            Ok(number)
        })
    }

    /// How many more commands can be on their way at once. If the cluster is busy, this is less than
    /// [`ClientConfig::outstanding_max`] allows, and more commands would only wait in this process. Whoever has more can refuse
    /// them while they are new.
    pub fn room(&self) -> u32 {
        // Whoever asks is about to submit.
        self.footprint.prefetch();
        let mut core = self.shared().lock();
        let member = core.member(self.at);
        let room = member.session.room().saturating_sub(member.ready_commands);
        u32::try_from(room).expect("there is a limit on outstanding commands")
    }

    /// Waits for the next run of replies. All replies arrive in order, and each one exactly once.
    /// [`ClientError::Timeout`] reports a late run once, and its replies may still follow. To be called by one task at
    /// a time. Who submits queries as well needs [`Client::arrived`].
    pub async fn replies(&self) -> Result<Replies, ClientError> {
        loop {
            if let Arrived::Replies(replies) = self.arrived().await? {
                return Ok(replies);
            }
        }
    }

    /// The status of a replica, whether it is the leader or not.
    pub async fn status(&self, replica: ReplicaId) -> Result<ReplicaStatus, ClientError> {
        if !self.shared().lock().search.replicas().contains(replica) {
            return Err(ClientError::UnknownReplica(replica));
        }
        let asking = async {
            loop {
                let changed = self.changed.notified();
                let asked = self.shared().change(|core| core.ask_status(replica));
                match asked {
                    // If the connection breaks before the answer arrives, the request is repeated.
                    Some(answer) => {
                        if let Ok(status) = answer.await {
                            return Ok(status);
                        }
                    }
                    None if self.shared().lock().is_refused_for_good() => {
                        return Err(self.turned_away());
                    }
                    None => changed.await,
                }
            }
        };
        tokio::time::timeout(self.config().deadline, asking)
            .await
            .unwrap_or_else(|_| {
                Err(ClientError::NotConnected {
                    replica,
                    detail: self.describe_failure(replica),
                })
            })
    }

    /// The current session, if it is open.
    pub fn session(&self) -> Option<SessionId> {
        self.shared().lock().member(self.at).session.id()
    }

    /// The leader, as far as this client knows.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.shared().lock().member(self.at).session.leader()
    }

    /// The counters so far.
    pub fn counters(&self) -> ClientCounters {
        let mut core = self.shared().lock();
        let member = core.member(self.at);
        ClientCounters::of(&member.session, member.reconnects)
    }

    /// Closes the session, and disconnects if no other client shares the connections. Outstanding commands may or may
    /// not be executed, so take their replies first. If no leader answers in time, the session is left to be evicted.
    pub async fn close(self) {
        let _ = tokio::time::timeout(CLOSE_WAIT, self.end_session()).await;
        let connections = Arc::clone(&self.connections);
        drop(self);
        if let Some(connections) = Arc::into_inner(connections) {
            connections.close().await;
        }
    }

    async fn end_session(&self) {
        let now = self.shared().now();
        let is_closing = self.shared().change(|core| {
            core.note(self.at);
            core.member(self.at).session.close(now)
        });
        if !is_closing {
            return;
        }
        loop {
            let changed = self.changed.notified();
            if self.session().is_none() {
                return;
            }
            changed.await;
        }
    }

    fn join(connections: Arc<Connections>, observing: bool) -> Result<Client, ClientError> {
        let token = token()?;
        let config = session_config(&connections.config, token)?;
        let session = match observing {
            true => Session::reader(config),
            false => Session::new(config),
        };
        let member = Member::new(session, token);
        let changed = Arc::clone(&member.changed);
        let at = connections.shared.join(member);
        let shared = Arc::clone(&connections.shared);
        let footprint = [Region::of(&*shared), Region::of(shared.lock().member(at))];
        Ok(Client {
            shared,
            outstanding_max: connections.config.outstanding_max,
            footprint,
            connections,
            at,
            changed,
        })
    }

    async fn expect_session(self) -> Result<Client, ClientError> {
        match tokio::time::timeout(self.config().deadline, self.opened()).await {
            Ok(result) => result?,
            Err(_) => return Err(self.turned_away()),
        }
        Ok(self)
    }

    async fn opened(&self) -> Result<(), ClientError> {
        loop {
            let changed = self.changed.notified();
            {
                let mut core = self.shared().lock();
                let member = core.member(self.at);
                if member.session.is_open() {
                    return Ok(());
                }
                if let Some(failure) = &member.failed {
                    return Err(failure.clone().into());
                }
                if core.is_refused(self.at) {
                    drop(core);
                    return Err(self.turned_away());
                }
            }
            changed.await;
        }
    }

    fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    fn config(&self) -> &ClientConfig {
        &self.connections.config
    }

    /// Why no session could be opened.
    fn turned_away(&self) -> ClientError {
        let detail = self.describe_failures();
        let core = self.shared().lock();
        let by_all = core.is_refused_by_all();
        match core.is_refused_for_good() {
            true => ClientError::Refused { detail, by_all },
            false => ClientError::Connect { detail },
        }
    }

    fn describe_failures(&self) -> String {
        let each = self.config().replicas.iter().map(|(replica, address)| {
            let detail = self.describe_failure(*replica);
            format!("replica {} at {address}: {detail}", replica.0)
        });
        each.collect::<Vec<_>>().join("; ")
    }

    fn describe_failure(&self, replica: ReplicaId) -> String {
        let mut core = self.shared().lock();
        let leader = core.member(self.at).session.leader();
        let is_sought = core.search.sought().contains(replica);
        let state = core.replica(replica);
        match (&state.up, &state.failure, leader) {
            (Some(_), _, None) => "connected, but no leader is known".to_owned(),
            (Some(_), _, Some(leader)) => {
                format!("connected, replica {} leads, but no answer came", leader.0)
            }
            (None, Some(reason), _) => reason.clone(),
            (None, None, None) if !is_sought => "waits until a leader is known".to_owned(),
            (None, None, Some(_)) if !is_sought => "not called, as it does not lead".to_owned(),
            (None, None, _) => "no answer yet".to_owned(),
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let are_kept = Arc::strong_count(&self.connections) > 1;
        self.shared().change(|core| core.leave(self.at, are_kept));
    }
}

/// A run that consists of one command.
fn run_of_one(command: &[u8]) -> Result<Bytes, SubmitError> {
    let bytes = command.len();
    let bytes_max = u32::MAX as usize;
    let length = u32::try_from(bytes).map_err(|_| SubmitError::TooLong { bytes, bytes_max })?;
    let mut run = BytesMut::with_capacity(LENGTH_BYTES + bytes);
    run.put_u32_le(length);
    run.put_slice(command);
    Ok(run.freeze())
}

fn session_config(config: &ClientConfig, token: u64) -> Result<SessionConfig, ClientError> {
    let replicas = config.replicas.iter();
    Ok(SessionConfig {
        replicas: replica_set(replicas.map(|(replica, _)| *replica))?,
        token,
        reads: config.reads,
        outstanding_max: config.outstanding_max,
        // No replica even reads a longer one, so none could refuse it.
        request_bytes_max: config.request_bytes_max.min(BATCH_BYTES_CEILING),
        retry_after_ns: nanos(RETRY_AFTER),
        resend_delay_ns: resend_delay_ns(nanos(config.deadline)),
        deadline_ns: nanos(config.deadline),
    })
}

fn replica_set(ids: impl Iterator<Item = ReplicaId>) -> Result<ReplicaSet, ClientError> {
    let mut replicas = ReplicaSet::EMPTY;
    for id in ids {
        let in_range = (1..=synod_engine::ids::REPLICAS_MAX).contains(&id.0);
        if !in_range || replicas.contains(id) {
            return Err(crate::TransportError::ReplicaIds(id).into());
        }
        replicas.insert(id);
    }
    Ok(replicas)
}

/// Anyone who guesses the token could use the session.
fn token() -> Result<u64, ClientError> {
    let mut bytes = [0; 8];
    let random = ring::rand::SystemRandom::new();
    ring::rand::SecureRandom::fill(&random, &mut bytes).map_err(|_| ClientError::NoRandomness)?;
    Ok(u64::from_le_bytes(bytes))
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
