//! A lock service in the manner of Chubby: sessions with leases, and locks with fencing tokens.
//!
//! ```text
//! lock_service create cluster                                     # files for three replicas on this machine
//! lock_service replica cluster/replica-1.toml cluster/client.toml --init      # likewise 2 and 3
//! lock_service run cluster/client.toml printer 5000 'echo "token $FENCING_TOKEN"; exec sleep 20'
//! ```
//!
//! The last one runs a command while it holds the lock `printer`, with a lease of 5,000 ms that it renews.
//!
//! A session ends when its lease does, and releases its locks. Its time is that of a clock within the replicated state,
//! which only commands move: replicas that read their own clocks would disagree about who holds a lock. Tasks beside the
//! replicas send these commands. Each measures the time since it learned what the clock shows, and its command has no
//! effect if the clock shows something else by then. So the clock is never faster than real time, and clients that count
//! their leases from before they ask stop in time. A process may still be paused between a look at its lease and a
//! write: whatever a lock protects should refuse a fencing token that is lower than one it has seen.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_node::{
    Client, ClientFile, Error, Replica, ReplicaConfig, Reply, SmallMachine, SmallState,
    create_local_cluster,
};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

const TICK: Duration = Duration::from_millis(200);
/// The clock moves no further at once, so that clients have time to renew their leases after an outage.
const STEP_MS_MAX: u64 = 1_000;
/// As many sessions and as many locks: this bounds the state, and the work of a command that looks at all of them.
const ITEMS_MAX: usize = 10_000;

type SessionId = u64;
type Millis = u64;

#[derive(Serialize, Deserialize)]
enum Command {
    /// Moves the clock by the second duration, if it still shows the first.
    Tick(Millis, Millis),
    /// The duration is the length of the lease.
    Open(Millis),
    Renew(SessionId, Millis),
    Close(SessionId),
    Acquire(SessionId, String),
    Release(SessionId, String),
}

#[derive(Debug, Serialize, Deserialize)]
enum Answer {
    Done,
    Clock(Millis),
    Opened(SessionId),
    Acquired(u64),
    Held,
    /// The session has ended, and its locks with it.
    NoSession,
    /// The command is malformed, or a limit is reached.
    Refused,
}

#[derive(Default, Serialize, Deserialize)]
struct LockService {
    clock: Millis,
    /// Counts sessions and acquisitions, so that no id or token comes twice.
    last_number: u64,
    /// When their leases end.
    sessions: BTreeMap<SessionId, Millis>,
    /// The locks that are held, by whom, and with which fencing token.
    locks: BTreeMap<String, (SessionId, u64)>,
}

impl LockService {
    fn execute(&mut self, command: Command) -> Answer {
        match command {
            Command::Tick(from, by) => {
                if from == self.clock {
                    self.clock += by.min(STEP_MS_MAX);
                    let now = self.clock;
                    self.end_sessions(|_, ends_at| ends_at <= now);
                }
                return Answer::Clock(self.clock);
            }
            Command::Open(lease) => return self.open(lease),
            Command::Acquire(session, lock) => return self.acquire(session, lock),
            Command::Renew(session, lease) => match self.sessions.get_mut(&session) {
                Some(ends_at) => *ends_at = end_of(lease, self.clock),
                None => return Answer::NoSession,
            },
            Command::Close(ending) => self.end_sessions(|session, _| session == ending),
            Command::Release(session, lock) => match self.locks.get(&lock) {
                Some((holder, _)) if *holder == session => drop(self.locks.remove(&lock)),
                _ => {}
            },
        }
        Answer::Done
    }

    fn open(&mut self, lease: Millis) -> Answer {
        if self.sessions.len() == ITEMS_MAX {
            return Answer::Refused;
        }
        let (session, ends_at) = (self.next_number(), end_of(lease, self.clock));
        self.sessions.insert(session, ends_at);
        Answer::Opened(session)
    }

    /// To ask again for a lock that one holds is safe, and returns the same token.
    fn acquire(&mut self, session: SessionId, lock: String) -> Answer {
        if !self.sessions.contains_key(&session) {
            return Answer::NoSession;
        }
        match self.locks.get(&lock) {
            Some((holder, token)) if *holder == session => Answer::Acquired(*token),
            Some(_) => Answer::Held,
            None if self.locks.len() == ITEMS_MAX => Answer::Refused,
            None => {
                let token = self.next_number();
                self.locks.insert(lock, (session, token));
                Answer::Acquired(token)
            }
        }
    }

    fn end_sessions(&mut self, is_over: impl Fn(SessionId, Millis) -> bool) {
        let LockService {
            sessions, locks, ..
        } = self;
        sessions.retain(|session, ends_at| !is_over(*session, *ends_at));
        locks.retain(|_, (holder, _)| sessions.contains_key(holder));
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}

/// The next step of the clock was measured from before the lease began, so that step does not count.
fn end_of(lease: Millis, clock: Millis) -> Millis {
    (clock + STEP_MS_MAX).saturating_add(lease)
}

impl SmallState for LockService {
    fn apply(&mut self, command: &[u8], reply: &mut Reply<'_>) {
        let answer = match serde_json::from_slice(command) {
            Ok(command) => self.execute(command),
            Err(_) => Answer::Refused,
        };
        reply.put_slice(&serde_json::to_vec(&answer).expect("an answer has a JSON form"));
    }

    fn encode(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(out, self).expect("the state has a JSON form");
    }

    fn decode(bytes: &[u8]) -> Option<LockService> {
        serde_json::from_slice(bytes).ok()
    }
}

async fn call(client: &Client, command: Command) -> Result<Answer, Error> {
    let command = serde_json::to_vec(&command).expect("a command has a JSON form");
    let reply = client.call(command.into()).await?;
    serde_json::from_slice(&reply)
        .map_err(|error| Error::Setup(format!("this is not a lock service: {error}")))
}

async fn replica(file: &str, client_file: &str, is_first_start: bool) -> Result<(), Error> {
    let config = ReplicaConfig::read(file, "locks")?;
    if is_first_start {
        config.init()?;
    }
    let replica = Replica::open(config, SmallMachine::<LockService>::default())?;
    println!("ready {replica}");
    tokio::select! {
        ended = replica.run() => ended,
        () = keep_time(client_file) => unreachable!("time does not end"),
    }
}

/// Moves the clock for as long as this process lives. All replicas do so; one step counts once.
async fn keep_time(client_file: &str) {
    loop {
        if let Err(error) = tick(client_file).await {
            eprintln!("lock_service: the clock is not moved from here for now: {error}");
        }
        sleep(TICK).await;
    }
}

async fn tick(client_file: &str) -> Result<(), Error> {
    let client = Client::connect(ClientFile::read(client_file)?.config()?).await?;
    let (mut clock, mut learned_at) = (0, Instant::now());
    loop {
        let passed = learned_at.elapsed().as_millis() as Millis;
        if let Answer::Clock(now) = call(&client, Command::Tick(clock, passed)).await? {
            (clock, learned_at) = (now, Instant::now());
        }
        sleep(TICK).await;
    }
}

/// A session from the client's side.
struct Lease {
    client: Client,
    session: SessionId,
    length: Millis,
    ends_at: Instant,
}

impl Lease {
    async fn open(client: Client, length: Millis) -> Result<Lease, Error> {
        // Counted from before the question, because the answer may be late.
        let ends_at = Instant::now() + Duration::from_millis(length);
        let Answer::Opened(session) = call(&client, Command::Open(length)).await? else {
            return Err(Error::Stopped("there are too many sessions".into()));
        };
        Ok(Lease {
            client,
            session,
            length,
            ends_at,
        })
    }

    /// Fails if there is no answer before the lease ends: from then on, somebody else may have the locks.
    async fn call(&self, command: Command) -> Result<Answer, Error> {
        match timeout_at(self.ends_at, call(&self.client, command)).await {
            Ok(Ok(Answer::NoSession)) | Err(_) => Err(Error::Stopped("the lease has ended".into())),
            Ok(answer) => answer,
        }
    }

    async fn renew(&mut self) -> Result<(), Error> {
        let ends_at = Instant::now() + Duration::from_millis(self.length);
        self.call(Command::Renew(self.session, self.length)).await?;
        self.ends_at = ends_at;
        Ok(())
    }

    async fn acquire(&mut self, lock: &str) -> Result<u64, Error> {
        loop {
            let acquire = Command::Acquire(self.session, lock.into());
            match self.call(acquire).await? {
                Answer::Acquired(token) => return Ok(token),
                Answer::Held => sleep(TICK).await,
                answer => return Err(Error::Stopped(format!("no lock: {answer:?}"))),
            }
            self.renew().await?;
        }
    }
}

/// Waits for a lock, and runs a command while it is held. If the lease ends first, its shell is killed. What that has started
/// goes on, so start a long program with `exec`.
async fn run(file: &str, lock: &str, lease_ms: u32, command: &str) -> Result<(), Error> {
    let client = Client::connect(ClientFile::read(file)?.config()?).await?;
    let mut lease = Lease::open(client, lease_ms.into()).await?;
    let token = lease.acquire(lock).await?;
    let mut child = tokio::process::Command::new("sh")
        .args(["-c", command])
        .env("FENCING_TOKEN", token.to_string())
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| Error::Setup(format!("sh: {error}")))?;
    let status = loop {
        // The last answer may have come late, so this is not counted from now.
        let renewal = lease.ends_at - Duration::from_millis(lease.length / 4 * 3);
        tokio::select! {
            status = child.wait() => break status.expect("it is our child"),
            () = sleep_until(renewal) => lease.renew().await?,
        }
    };
    lease.call(Command::Close(lease.session)).await?;
    lease.client.close().await;
    match status.success() {
        true => Ok(()),
        false => Err(Error::Stopped(format!("{command}: {status}"))),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let result = match arguments[..] {
        ["create", folder] => create_local_cluster(folder, 3),
        ["replica", file, client_file] => replica(file, client_file, false).await,
        ["replica", file, client_file, "--init"] => replica(file, client_file, true).await,
        ["run", file, lock, lease_ms, command] => match lease_ms.parse() {
            Ok(lease_ms) => run(file, lock, lease_ms, command).await,
            Err(_) => Err(Error::Setup(format!(
                "`{lease_ms}` is not a duration in ms"
            ))),
        },
        _ => Err(Error::Setup("usage: create, replica or run".to_owned())),
    };
    let Err(error) = result else {
        return ExitCode::SUCCESS;
    };
    eprintln!("lock_service: {error}");
    error.into()
}
