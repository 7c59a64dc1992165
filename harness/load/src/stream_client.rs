//! A client over TCP, for systems whose replicas talk over TCP as well: the session of Synod's client library, with connections
//! of its own. One thread, so no locks.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use bytes::{BufMut, Bytes, BytesMut};
use synod_engine::client::{Event, Session, SessionConfig, resend_delay_ns};
use synod_engine::ids::{
    ClusterId, CommandNumber, REPLICAS_MAX, ReplicaId, ReplicaSet, SessionId, Time,
};
use synod_engine::wire::client::{ReadMode, ServerMessage};
use synod_transport::ClientCounters;
use synod_transport::client::Arrived;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::security::Security;
use crate::stream::{self, Frames, Stream};

/// Who sends, as a connection begins: the cluster, and the replica or 0 for a client.
pub const HELLO_BYTES: usize = 17;
/// The same as in Synod's client library.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// The longest frame of a replica: the replies of one batch.
const REPLIES_BYTES_MAX: usize = 16 << 20;
/// What may wait for one replica; the rest stays in the session, which may send it to another one.
const WAITING_BYTES_MAX: usize = 4 << 20;
const REDIAL: Duration = Duration::from_millis(20);
const DIAL_MAX: Duration = Duration::from_secs(2);
/// How long the end of a session is waited for.
const CLOSE_MAX: Duration = Duration::from_millis(300);

pub struct StreamClientConfig {
    pub cluster: ClusterId,
    pub replicas: Vec<(ReplicaId, SocketAddr)>,
    pub security: Security,
    pub deadline: Duration,
    pub outstanding_max: u32,
    pub request_bytes_max: usize,
    /// A secret that nobody guesses.
    pub token: u64,
    /// Who answers queries.
    pub reads: ReadMode,
}

pub struct StreamClient {
    core: Rc<Core>,
    outstanding_max: u32,
    tasks: Vec<AbortHandle>,
}

struct Core {
    state: RefCell<State>,
    started: Instant,
    /// When the session has to be looked at, if nothing happens before.
    alarm: Cell<Option<Time>>,
    /// The alarm is earlier than it was.
    earlier: Notify,
    /// Something happened that the user may wait for.
    news: Notify,
}

struct State {
    session: Session,
    streams: BTreeMap<ReplicaId, Arc<Stream>>,
    /// When a frame last came from each replica.
    heard_at: [Time; REPLICAS_MAX as usize + 1],
    events: VecDeque<Event>,
    /// Replies that the user has not taken: they count as outstanding.
    untaken: u64,
    /// The same of answers to queries.
    untaken_answers: u64,
    connects: u64,
}

/// What a connection begins with.
pub fn hello(cluster: ClusterId, replica: Option<ReplicaId>) -> Bytes {
    let mut hello = BytesMut::with_capacity(HELLO_BYTES);
    hello.put_u128_le(cluster.0);
    hello.put_u8(replica.map_or(0, |replica| replica.0));
    hello.freeze()
}

impl StreamClient {
    /// Opens a session. To be called in a `LocalSet`.
    pub async fn connect(config: StreamClientConfig) -> anyhow::Result<StreamClient> {
        let mut replicas = ReplicaSet::EMPTY;
        for (replica, _) in &config.replicas {
            replicas.insert(*replica);
        }
        let session = Session::new(SessionConfig {
            replicas,
            token: config.token,
            reads: config.reads,
            outstanding_max: config.outstanding_max,
            request_bytes_max: config.request_bytes_max,
            retry_after_ns: RETRY_AFTER.as_nanos() as u64,
            resend_delay_ns: resend_delay_ns(config.deadline.as_nanos() as u64),
            deadline_ns: config.deadline.as_nanos() as u64,
        });
        let core = Rc::new(Core {
            state: RefCell::new(State {
                session,
                streams: BTreeMap::new(),
                heard_at: Default::default(),
                events: VecDeque::new(),
                untaken: 0,
                untaken_answers: 0,
                connects: 0,
            }),
            started: Instant::now(),
            alarm: Cell::new(None),
            earlier: Notify::new(),
            news: Notify::new(),
        });
        let mut tasks = vec![tokio::task::spawn_local(Rc::clone(&core).tick()).abort_handle()];
        for (replica, address) in config.replicas {
            let dialler = Dialler {
                cluster: config.cluster,
                replica,
                address,
                security: config.security.clone(),
            };
            let connected = Rc::clone(&core).keep_connected(dialler);
            tasks.push(tokio::task::spawn_local(connected).abort_handle());
        }
        let client = StreamClient {
            core,
            outstanding_max: config.outstanding_max,
            tasks,
        };
        let opened = client.until(|session| session.is_open());
        let opened = tokio::time::timeout(config.deadline, opened).await;
        opened.context("no replica opened a session in time")?;
        Ok(client)
    }

    /// Submits a run of `count` commands, each `length u32 | command`; it never waits.
    pub fn submit(&self, commands: Bytes, count: u32) -> anyhow::Result<CommandNumber> {
        let mut state = self.core.state.borrow_mut();
        let outstanding = state.session.outstanding() + state.untaken + u64::from(count);
        anyhow::ensure!(
            outstanding <= u64::from(self.outstanding_max),
            "more than {} commands would be outstanding",
            self.outstanding_max
        );
        let number = state.session.submit(self.core.now(), commands, count)?;
        self.core.settle(&mut state);
        Ok(number)
    }

    /// Submits a run of `count` queries, encoded like commands; it never waits.
    pub fn submit_queries(&self, queries: Bytes, count: u32) -> anyhow::Result<CommandNumber> {
        let mut state = self.core.state.borrow_mut();
        let outstanding = state.session.outstanding_queries() + state.untaken_answers;
        anyhow::ensure!(
            outstanding + u64::from(count) <= u64::from(self.outstanding_max),
            "more than {} queries would be outstanding",
            self.outstanding_max
        );
        let number = state.session.query(self.core.now(), queries, count)?;
        self.core.settle(&mut state);
        Ok(number)
    }

    /// The next run of replies or of answers, each in order.
    pub async fn arrived(&self) -> anyhow::Result<Arrived> {
        loop {
            let event = self.core.state.borrow_mut().events.pop_front();
            match event {
                Some(Event::Replies(replies)) => {
                    self.core.state.borrow_mut().untaken -= u64::from(replies.count);
                    return Ok(Arrived::Replies(replies));
                }
                Some(Event::Answers(answers)) => {
                    self.core.state.borrow_mut().untaken_answers -= u64::from(answers.count);
                    return Ok(Arrived::Answers(answers));
                }
                Some(Event::Unanswered { first, count }) => {
                    anyhow::bail!("{count} queries from {} on got no answer in time", first.0)
                }
                Some(Event::TimedOut { first, count }) => {
                    anyhow::bail!("{count} commands from {} on got no reply in time", first.0)
                }
                Some(Event::Gone { first, count }) => {
                    anyhow::bail!(
                        "the replies to {count} commands from {} on are gone",
                        first.0
                    )
                }
                Some(Event::Failed(failure)) => return Err(failure.into()),
                // Nobody asks for that here.
                Some(Event::Opened | Event::Closed | Event::Held { .. }) => {}
                None => self.core.news.notified().await,
            }
        }
    }

    /// How many more commands can be on their way at once; see the client library.
    pub fn room(&self) -> u32 {
        let state = self.core.state.borrow();
        let room = state.session.room().saturating_sub(state.untaken);
        u32::try_from(room).expect("there is a limit on outstanding commands")
    }

    pub fn session(&self) -> Option<SessionId> {
        self.core.state.borrow().session.id()
    }

    pub fn counters(&self) -> ClientCounters {
        let state = self.core.state.borrow();
        // The first connection to each replica is none.
        let reconnects = state.connects.saturating_sub(self.tasks.len() as u64 - 1);
        ClientCounters::of(&state.session, reconnects)
    }

    /// Closes the session and disconnects.
    pub async fn close(self) {
        {
            let mut state = self.core.state.borrow_mut();
            state.session.close(self.core.now());
            self.core.settle(&mut state);
        }
        let closed = self.until(|session| session.id().is_none());
        // A session that nobody closes is evicted some day.
        let _ = tokio::time::timeout(CLOSE_MAX, closed).await;
    }

    async fn until(&self, is: impl Fn(&Session) -> bool) {
        while !is(&self.core.state.borrow().session) {
            self.core.news.notified().await;
        }
    }
}

impl Drop for StreamClient {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

impl Core {
    fn now(&self) -> Time {
        Time(self.started.elapsed().as_nanos() as u64)
    }

    /// Takes the events of the session and sends its frames.
    fn settle(&self, state: &mut State) {
        let now = self.now();
        let mut news = false;
        while let Some(event) = state.session.event() {
            match &event {
                Event::Replies(replies) => state.untaken += u64::from(replies.count),
                Event::Answers(answers) => state.untaken_answers += u64::from(answers.count),
                _ => {}
            }
            state.events.push_back(event);
            news = true;
        }
        while let Some(to) = state.session.wants_to_send(now) {
            let stream = &state.streams[&to];
            if stream.waiting_bytes() > WAITING_BYTES_MAX {
                break;
            }
            let (_, frame) = state.session.poll(now).expect("it wants to send");
            stream.push(frame.head);
            stream.push(frame.body);
            stream.flush();
        }
        if news {
            self.news.notify_one();
        }
        let deadline = state.session.deadline();
        let is_earlier = match (deadline, self.alarm.get()) {
            (Some(next), Some(alarm)) => next < alarm,
            (Some(_), None) => true,
            (None, _) => false,
        };
        if is_earlier {
            self.earlier.notify_one();
        }
    }

    /// Sees to timeouts. Each reply moves them, so waking up too early now and then is cheaper than a new alarm each time.
    async fn tick(self: Rc<Core>) {
        loop {
            let deadline = {
                let mut state = self.state.borrow_mut();
                let heard_at = state.heard_at;
                state
                    .session
                    .note_arrivals(|id| heard_at[usize::from(id.0)]);
                state.session.tick(self.now());
                let deadline = state.session.deadline();
                self.alarm.set(deadline);
                self.settle(&mut state);
                deadline
            };
            let alarm = async {
                match deadline {
                    Some(at) => {
                        let at = self.started + Duration::from_nanos(at.0);
                        tokio::time::sleep_until(at.into()).await;
                    }
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = alarm => {}
                () = self.earlier.notified() => {}
            }
        }
    }

    async fn keep_connected(self: Rc<Core>, dialler: Dialler) {
        let replica = dialler.replica;
        loop {
            let dialled = tokio::time::timeout(DIAL_MAX, dialler.dial()).await;
            if let Ok(Ok((stream, frames))) = dialled {
                {
                    let mut state = self.state.borrow_mut();
                    state.streams.insert(replica, Arc::clone(&stream));
                    state.connects += 1;
                    state.session.on_connected(self.now(), replica);
                    self.settle(&mut state);
                }
                let room = || self.settle(&mut self.state.borrow_mut());
                let error = tokio::select! {
                    error = stream.keep_writing(room) => error,
                    error = self.read(replica, frames) => error,
                };
                tracing::debug!("the connection to replica {} broke: {error}", replica.0);
                let mut state = self.state.borrow_mut();
                state.session.on_disconnected(replica);
                state.streams.remove(&replica);
            }
            tokio::time::sleep(REDIAL).await;
        }
    }

    async fn read(&self, from: ReplicaId, mut frames: Frames) -> io::Error {
        let mut arrived = Vec::new();
        loop {
            if let Err(error) = frames.many(&mut arrived).await {
                return error;
            }
            let mut state = self.state.borrow_mut();
            let now = self.now();
            state.heard_at[usize::from(from.0)] = now;
            for frame in arrived.drain(..) {
                match ServerMessage::decode(frame) {
                    Ok(message) => state.session.on_message(now, from, message),
                    Err(error) => return io::Error::new(io::ErrorKind::InvalidData, error),
                }
            }
            self.settle(&mut state);
        }
    }
}

struct Dialler {
    cluster: ClusterId,
    replica: ReplicaId,
    address: SocketAddr,
    security: Security,
}

impl Dialler {
    async fn dial(&self) -> anyhow::Result<(Arc<Stream>, Frames)> {
        let socket = TcpStream::connect(self.address).await?;
        let tls = self.security.dialling(self.cluster, self.replica)?;
        let (stream, frames) = stream::open(socket, tls, REPLIES_BYTES_MAX).await?;
        stream.push(hello(self.cluster, None));
        stream.flush();
        Ok((stream, frames))
    }
}
