//! A replica of an application, from its data directory to the signal that ends it.

use std::fmt;

use synod_engine::seams::StateMachine;
use synod_transport::{DirectNetwork, QuicNetwork};

use crate::choices::DriverChoice;
use crate::direct_loop::DirectLoop;
use crate::directory;
use crate::error::Error;
use crate::event_loop::EventLoop;
use crate::links;
use crate::member::{self, Member};
use crate::replica_config::ReplicaConfig;
use crate::stop::stop_signal;

/// One replica of a state machine, with its disk and its connections.
///
/// It does all of its work on a thread of its own, and sleeps when there is none. Only with `transport.driver = "quinn"`
/// is this the thread that polls [`Replica::run`]: then no other task may block it, and a single-threaded tokio runtime is
/// the fastest.
///
/// ```no_run
/// # use synod_node::{Error, Replica, ReplicaConfig, SmallMachine, SmallState};
/// # async fn start<S: SmallState + Send + 'static>() -> Result<(), Error> {
/// let config = ReplicaConfig::read("replica-1.toml", "counter")?;
/// Replica::open(config, SmallMachine::<S>::default())?.run().await
/// # }
/// ```
pub struct Replica<M: StateMachine + Send + 'static> {
    event_loop: Loop<M>,
    summary: String,
}

/// By the driver of QUIC.
enum Loop<M: StateMachine> {
    Quinn(Box<EventLoop<Member<QuicNetwork, M>>>),
    Own(Box<DirectLoop<Member<DirectNetwork, M>>>),
}

impl<M: StateMachine + Send + 'static> Replica<M> {
    /// Restores the state from the data directory, and begins to listen. `machine` is the state before the first command.
    ///
    /// This blocks the thread for as long as it takes to read the newest snapshot and the log after it. What the
    /// operator has to know is logged through [`tracing`](https://docs.rs/tracing).
    ///
    /// # Panics
    /// Outside a tokio runtime with IO and time enabled.
    pub fn open(config: ReplicaConfig, machine: M) -> Result<Replica<M>, Error> {
        Replica::start(&config, machine).map_err(|error| Error::of(&error))
    }

    /// Runs until the process receives SIGTERM or SIGINT, or until the replica fails.
    pub async fn run(self) -> Result<(), Error> {
        let stop = stop_signal()?;
        self.run_until(stop).await
    }

    /// Runs until `stop` completes, or until the replica fails. Then peers and clients are told at once, and the log is
    /// closed. To end a replica in any other way is safe as well: it is like a crash, and nothing acknowledged is lost.
    ///
    /// The state machine is dropped on a thread of its own, which may outlast this call. So don't rely on its `Drop`.
    pub async fn run_until(self, stop: impl Future<Output = ()>) -> Result<(), Error> {
        let ended = match self.event_loop {
            Loop::Quinn(event_loop) => event_loop.run_until(stop).await,
            Loop::Own(event_loop) => event_loop.run_until(stop).await,
        };
        ended.map_err(|error| Error::of(&error))
    }

    fn start(config: &ReplicaConfig, machine: M) -> anyhow::Result<Replica<M>> {
        directory::check(config)?;
        let mut summary = String::new();
        let event_loop = match config.file.transport.driver.unwrap_or_default() {
            DriverChoice::Quinn => Loop::Quinn(Box::new(EventLoop::open(|clock| {
                let links = || links::start_tasks(config);
                let (opened, report) = member::open(clock, config, machine, links)?;
                summary = member::summary(config, &report);
                Ok(opened)
            })?)),
            DriverChoice::Own | DriverChoice::Uring => {
                Loop::Own(Box::new(DirectLoop::open(|clock| {
                    let links = || Ok((links::open_direct(config)?, ()));
                    let (opened, report) = member::open(clock, config, machine, links)?;
                    summary = member::summary(config, &report);
                    Ok(opened)
                })?))
            }
        };
        Ok(Replica {
            event_loop,
            summary,
        })
    }
}

/// What a supervisor may want to know: `replica=1 listen=127.0.0.1:7001 cluster=… durability=sync …`.
impl<M: StateMachine + Send + 'static> fmt::Display for Replica<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary)
    }
}
