//! The cluster behind the gateway: a few sessions, which all connections share.
//!
//! A session for each connection would cost the replicas an entry in their log whenever somebody connects. Since a connection
//! waits for the replies to one batch before it sends the next, its commands keep their order in any session.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use synod_engine::machine::kv::{Outcome, Outcomes, Step, Steps, StepsReply, UnixMs};
use synod_engine::wire::client::LENGTH_BYTES;
use synod_transport::client::{OUTSTANDING_BYTES_MAX, SessionError};
use synod_transport::{Client, ClientConfig, ClientError, Renewal};
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout, timeout_at};

use crate::batch::Access;
use crate::counters::Event;
use crate::limits::{REPLY_BYTES_MAX, Share};
use crate::shared::Shared;

/// Sessions in which commands are written. Replicas share their room equally among sessions.
const SESSIONS: usize = 8;
/// How often the store is asked for its time.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);

/// The kinds of errors that are not the client's own. The first word is for programs.
mod errors {
    pub const DOWN: &str = "CLUSTERDOWN No answer from the cluster in time. Nothing was changed";
    pub const UNCERTAIN: &str = "UNCERTAIN No reply from the cluster in time: the command was executed, will be, or never will";
    pub const TOO_LONG: &str = "ERR the command is longer than the replicas take";
    pub const DROPPED: &str = "ERR executed, but its reply is lost: the replies to what was executed at the same time were too long together";
    pub const NO_ROOM: &str =
        "ERR executed, but there is no room for the reply: slow clients have yet to take theirs";
    pub const LONG_REPLY: &str = "ERR the reply is too long: ask for fewer keys at once";
    pub const MALFORMED: &str =
        "ERR the replicas do not know this command: they run an older release";
}

pub struct Cluster {
    /// Asks without a session.
    reader: Room<Client>,
    deadline: Duration,
    sessions: [Room<Mutex<Session>>; SESSIONS],
}

#[derive(Default)]
struct Session {
    client: Option<Arc<Client>>,
    /// This outlasts the command that has begun it. Each command of a long queue may have less time left than it takes.
    opening: Option<Opening>,
}

type Opening = Pin<Box<dyn Future<Output = Result<Client, ClientError>> + Send>>;

/// Something that takes so many bytes at once and no more. Whoever has others waits here, in the order of arrival.
struct Room<T> {
    inner: T,
    /// In kilobytes, since a semaphore has no more than 32 bits for one caller.
    free: Semaphore,
}

type Replied = Result<Bytes, &'static str>;

impl<T> Room<T> {
    fn new(inner: T) -> Room<T> {
        Room {
            inner,
            free: Semaphore::new(OUTSTANDING_BYTES_MAX >> 10),
        }
    }

    async fn enter(&self, bytes: usize) -> SemaphorePermit<'_> {
        // What surrounds a command when it is sent counts as well.
        let kilobytes = (LENGTH_BYTES + bytes).div_ceil(1 << 10) as u32;
        let entered = self.free.acquire_many(kilobytes).await;
        entered.expect("it is never closed")
    }
}

impl Cluster {
    /// Begins to search for the leader.
    pub fn open(config: ClientConfig) -> Result<Cluster, ClientError> {
        Ok(Cluster {
            deadline: config.deadline,
            reader: Room::new(Client::observe(config)?),
            sessions: std::array::from_fn(|_| Room::new(Mutex::default())),
        })
    }

    /// It renews the certificate of all sessions, since they are made from the reader.
    pub fn renewal(&self) -> Renewal {
        self.reader.inner.renewal()
    }

    /// Opens the first session, which needs a leader.
    pub async fn connect(&self) -> Result<(), ClientError> {
        self.client(0).await.map(drop)
    }

    /// The time of the store, or `None` if the replicas have another state machine or an older release.
    pub async fn time(&self) -> Result<Option<UnixMs>, ClientError> {
        let question = Steps::encode(UnixMs(0), &[Step::Time]).expect("it has no key");
        let reply = self.reader.inner.query(question).await?;
        Ok(match StepsReply::decode(&reply) {
            Some(StepsReply::Outcomes(mut outcomes)) => match outcomes.next() {
                Some(Outcome::Number(ms)) => Some(UnixMs(u64::try_from(ms).unwrap_or(0))),
                _ => None,
            },
            _ => None,
        })
    }

    /// Keeps the clock of the gateway from falling behind that of the store.
    pub async fn follow_time(&self, shared: &Shared) {
        loop {
            tokio::time::sleep(CLOCK_INTERVAL).await;
            if let Ok(Some(time)) = self.time().await {
                shared.clock.hear(time);
            }
        }
    }

    /// Executes steps for a connection, and returns the reply of the store: the outcome of each step. The reply is part of `share`.
    pub async fn execute(
        &self,
        connection: u64,
        command: Bytes,
        access: Access,
        shared: &Shared,
        share: &mut Share<'_>,
    ) -> Replied {
        if matches!(access, Access::Read | Access::ReadAtOnce) && shared.reads.read_mode().is_some()
        {
            let reply = self.read(command.clone(), shared).await?;
            match StepsReply::decode(&reply) {
                Some(StepsReply::Overdue) => shared.counters.count(Event::Overdue),
                Some(StepsReply::Dropped) if access == Access::ReadAtOnce => {
                    return Err(errors::LONG_REPLY);
                }
                Some(StepsReply::Dropped) => {
                    return self
                        .read_in_parts(connection, &command, access, shared, share)
                        .await;
                }
                _ => return hold(reply, shared, share),
            }
        }
        match self.write(connection, command.clone(), shared).await {
            Err(errors::DROPPED) if matches!(access, Access::Read | Access::ReadThroughLog) => {
                self.read_in_parts(connection, &command, access, shared, share)
                    .await
            }
            reply => hold(reply?, shared, share),
        }
    }

    async fn read(&self, question: Bytes, shared: &Shared) -> Replied {
        let room = timeout(self.deadline, self.reader.enter(question.len())).await;
        let _room = room.map_err(|error| unanswered(&error, shared))?;
        let answer = self.reader.inner.query(question).await;
        answer.map_err(|error| unanswered(&error, shared))
    }

    /// Asks for less at once, as the answer was too long. Each part is answered for a moment of its own.
    async fn read_in_parts(
        &self,
        connection: u64,
        command: &[u8],
        access: Access,
        shared: &Shared,
        share: &mut Share<'_>,
    ) -> Replied {
        let steps = Steps::decode(command).expect("it was just encoded");
        let now = steps.now;
        let steps: Vec<Step<'_>> = steps.iter().collect();
        let (mut whole, mut parts) = (BytesMut::new(), vec![&steps[..]]);
        while let Some(part) = parts.pop() {
            let question = Steps::encode(now, part).expect("its keys are short enough");
            let Some(answer) = self.read_part(connection, question, access, shared).await? else {
                if part.len() == 1 {
                    return Err(errors::LONG_REPLY);
                }
                let (first, second) = part.split_at(part.len() / 2);
                parts.extend([second, first]);
                continue;
            };
            // The first byte says that outcomes follow.
            let from = usize::from(!whole.is_empty());
            whole.extend_from_slice(answer.get(from..).unwrap_or_default());
            if whole.len() > REPLY_BYTES_MAX {
                return Err(errors::LONG_REPLY);
            }
            // Before there is more of it.
            if !share.resize(whole.len()) {
                shared.counters.count(Event::OutputFull);
                return Err(errors::NO_ROOM);
            }
        }
        Ok(whole.freeze())
    }

    /// Returns `None` if the answer is too long.
    async fn read_part(
        &self,
        connection: u64,
        question: Bytes,
        access: Access,
        shared: &Shared,
    ) -> Result<Option<Bytes>, &'static str> {
        if access != Access::ReadThroughLog {
            let answer = self.read(question.clone(), shared).await?;
            match StepsReply::decode(&answer) {
                Some(StepsReply::Overdue) => {}
                Some(StepsReply::Dropped) => return Ok(None),
                _ => return Ok(Some(answer)),
            }
        }
        match self.write(connection, question, shared).await {
            Err(errors::DROPPED) => Ok(None),
            reply => reply.map(Some),
        }
    }

    /// All waits share one deadline, so that a client which waits a little longer gets a reply.
    async fn write(&self, connection: u64, command: Bytes, shared: &Shared) -> Replied {
        let at = connection as usize % SESSIONS;
        let bytes = command.len();
        let until = Instant::now() + self.deadline;
        let turn = async { (self.sessions[at].enter(bytes).await, self.client(at).await) };
        let turn = timeout_at(until, turn).await;
        let (_room, client) = turn.map_err(|error| unanswered(&error, shared))?;
        let client = client.map_err(|error| unanswered(&error, shared))?;
        let reply = timeout_at(until, client.call(command)).await;
        match reply.map_err(|_| uncertain(shared))? {
            Ok(reply) if reply.is_empty() => {
                shared.counters.count(Event::Dropped);
                Err(errors::DROPPED)
            }
            Ok(reply) => Ok(reply),
            Err(ClientError::Session(SessionError::OverLimit { limit, .. })) => {
                let bytes_max = limit as usize;
                tracing::warn!(
                    bytes_max,
                    "the replicas take shorter commands than others do"
                );
                shared.learn_command_bytes_max(bytes_max);
                Err(match bytes > bytes_max {
                    true => errors::TOO_LONG,
                    false => uncertain(shared),
                })
            }
            Err(ClientError::ReplyGone { .. }) => Err(errors::DROPPED),
            // Writes that have timed out still fill the session. This one was not sent.
            Err(error @ (ClientError::WouldExceed { .. } | ClientError::Submit(_))) => {
                Err(unanswered(&error, shared))
            }
            Err(error) => {
                tracing::debug!(%error, "a command has no reply");
                Err(uncertain(shared))
            }
        }
    }

    /// A client with an open session. If the cluster has forgotten it, or refused something for good, there will be another.
    async fn client(&self, at: usize) -> Result<Arc<Client>, ClientError> {
        let mut session = self.sessions[at].inner.lock().await;
        if let Some(client) = &session.client
            && client.session().is_some()
        {
            return Ok(Arc::clone(client));
        }
        let open = || -> Opening { Box::pin(self.reader.inner.connect_another()) };
        let opened = match &mut session.opening {
            Some(begun) => begun.await.ok(),
            None => None,
        };
        // The time of an earlier attempt may have run out long ago, which says nothing about the cluster now.
        let opened = match opened {
            Some(client) => Ok(client),
            None => session.opening.insert(open()).await,
        };
        session.opening = None;
        Ok(Arc::clone(session.client.insert(Arc::new(opened?))))
    }

    /// Closes the sessions, so that the replicas need not remember them.
    pub async fn close(self) {
        for room in self.sessions {
            let client = room.inner.into_inner().client.and_then(Arc::into_inner);
            if let Some(client) = client {
                client.close().await;
            }
        }
        self.reader.inner.close().await;
    }
}

fn hold(reply: Bytes, shared: &Shared, share: &mut Share<'_>) -> Replied {
    match share.resize(reply.len()) {
        true => Ok(reply),
        false => {
            shared.counters.count(Event::OutputFull);
            Err(errors::NO_ROOM)
        }
    }
}

/// What the store said to each step.
pub fn outcomes(reply: &[u8]) -> Result<Outcomes<'_>, &'static str> {
    match StepsReply::decode(reply) {
        Some(StepsReply::Outcomes(outcomes)) => Ok(outcomes),
        _ => Err(errors::MALFORMED),
    }
}

fn unanswered(error: &dyn std::error::Error, shared: &Shared) -> &'static str {
    tracing::debug!(%error, "the cluster does not answer");
    shared.counters.count(Event::Unanswered);
    errors::DOWN
}

fn uncertain(shared: &Shared) -> &'static str {
    shared.counters.count(Event::Uncertain);
    errors::UNCERTAIN
}
