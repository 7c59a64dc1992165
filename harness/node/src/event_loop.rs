//! The event loop around one replica whose links are tasks, whatever protocol it runs.
//!
//! One thread owns everything mutable: it takes what arrived, gives the replica a turn, and sleeps until something
//! arrives, the disk finishes something, or the replica's deadline comes. The loop of a replica that receives by
//! itself needs no runtime, and has a module of its own.

use std::future::{Future, pending};
use std::os::fd::OwnedFd;
use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::Time;
use synod_engine::seams::Arrival;
use synod_process::counter_fd::CounterFd;
use synod_transport::Inbox;
use tokio::signal::unix::{SignalKind, signal};

use crate::clock::Clock;
use crate::idle_spin::{IdleSpin, Spinning};

/// What the event loop drives: a replica with its disk and its links.
pub trait Node {
    /// Takes everything that arrived and acts on it. Fails when the replica must end: its disk failed, or another
    /// one has its place.
    fn turn(&mut self, now: Time, arrivals: &mut Vec<Arrival>) -> anyhow::Result<()>;

    /// When to call [`Node::turn`] at the latest.
    fn deadline(&self) -> Time;

    /// Whether something happened since the last turn that is not in the inbox, so that another one is due.
    fn has_news(&mut self) -> bool;

    /// Whether a command waits for its next turn: it leads and a value is not chosen yet, or it follows and writes.
    fn is_waited_for(&self) -> bool;

    /// Returns when something happened that neither the inbox nor the disk's event tells of.
    fn woken(&self) -> impl Future<Output = ()> {
        pending()
    }

    /// The replica is to end soon, and begins to hand over what others need it for.
    fn retire(&mut self, _now: Time) {}

    /// It ends after this time, whether or not it has handed over.
    fn retire_max(&self) -> Duration {
        RETIRE_MIN
    }

    /// Whether it may end: it has handed over, or cannot.
    fn has_retired(&self) -> bool {
        true
    }

    /// Tells peers and clients that this replica goes, and gives its resources back. Fails if the last writes do.
    fn close(self) -> impl Future<Output = anyhow::Result<()>>;

    /// The same after a failure, without anything more for the disk.
    fn abandon(self, _why: &anyhow::Error) -> impl Future<Output = ()>
    where
        Self: Sized,
    {
        async {}
    }
}

/// An opened replica and what its loop sleeps on.
pub struct Opened<N, S = Inbox> {
    pub node: N,
    /// Where it learns that something has arrived.
    pub source: S,
    /// Readable when the disk finished something.
    pub wal_event: OwnedFd,
    pub idle_spin: IdleSpin,
}

/// A replica that is told to end gets at least this long to hand over.
pub const RETIRE_MIN: Duration = Duration::from_secs(1);

/// Keeps signals from ending the process that mean something else. One that was asked for once never does so again.
pub(crate) fn catch_signals() -> anyhow::Result<()> {
    // "Read the certificates again", which is done elsewhere, and may come before that is ready.
    drop(signal(SignalKind::hangup())?);
    synod_process::interrupt::outlive_file_size_limit()?;
    Ok(())
}

/// A replica and what wakes it.
pub struct EventLoop<N> {
    node: N,
    inbox: Inbox,
    wal_event: CounterFd,
    idle_spin: IdleSpin,
    clock: Clock,
}

impl<N: Node> EventLoop<N> {
    /// Opens a replica. `open` is given its clock.
    pub fn open(
        open: impl FnOnce(Clock) -> anyhow::Result<Opened<N>>,
    ) -> anyhow::Result<EventLoop<N>> {
        catch_signals()?;
        let clock = Clock::start();
        let opened = open(clock)?;
        let wal_event =
            CounterFd::new(opened.wal_event).context("the event of the WAL cannot be watched")?;
        Ok(EventLoop {
            node: opened.node,
            inbox: opened.source,
            wal_event,
            idle_spin: opened.idle_spin,
            clock,
        })
    }

    /// Runs the replica until `stop` completes, or until it fails.
    pub async fn run_until(mut self, stop: impl Future<Output = ()>) -> anyhow::Result<()> {
        let ended = self.serve_and_retire(stop).await;
        match &ended {
            // Nothing is owed to the disk that anyone was told about. Peers and clients learn at once that we are gone.
            Ok(()) => self.node.close().await?,
            Err(why) => self.node.abandon(why).await,
        }
        ended
    }

    async fn serve_and_retire(&mut self, stop: impl Future<Output = ()>) -> anyhow::Result<()> {
        tokio::select! {
            result = self.turns(false) => return result,
            () = stop => {}
        }
        self.node.retire(self.clock.now());
        let retired = tokio::time::timeout(self.node.retire_max(), self.turns(true)).await;
        retired.unwrap_or(Ok(()))
    }

    /// Runs until the disk fails, or until the replica has retired.
    async fn turns(&mut self, retires: bool) -> anyhow::Result<()> {
        let mut arrivals = Vec::new();
        let sleep = tokio::time::sleep(Duration::ZERO);
        tokio::pin!(sleep);
        #[cfg(feature = "slowdown")]
        let mut slowdown = crate::slowdown::Slowdown::from_environment();
        loop {
            if let Some(why) = self.inbox.failure() {
                anyhow::bail!(why);
            }
            self.inbox.drain(&mut arrivals);
            // Leases rely on a time that was read after everything had arrived.
            let at = self.clock.now();
            self.idle_spin.note(at, &arrivals);
            self.node.turn(at, &mut arrivals)?;
            if retires && self.node.has_retired() {
                return Ok(());
            }
            #[cfg(feature = "slowdown")]
            slowdown.pause();
            let deadline = self.clock.instant_at(self.node.deadline());
            if sleep.deadline() != deadline.into() {
                sleep.as_mut().reset(deadline.into());
            }
            // Everything that is ready now comes in before the next turn, so that batches grow under load.
            tokio::task::yield_now().await;
            let (now, deadline) = (self.clock.now(), self.node.deadline());
            if let Some(spinning) = (self.idle_spin).start(now, deadline, self.node.is_waited_for())
            {
                self.spin(spinning).await;
            }
            tokio::select! {
                biased;
                () = self.inbox.notified() => {}
                () = self.node.woken() => {}
                result = self.wal_event.counted() => {
                    result.context("the event of the WAL is gone")?;
                }
                () = &mut sleep => {}
            }
        }
    }

    /// Stays awake for a moment, until there is news or the spin is over.
    async fn spin(&mut self, spinning: Spinning) {
        while self.inbox.is_empty() && !self.node.has_news() && self.idle_spin.goes_on(&spinning) {
            tokio::task::yield_now().await;
        }
    }
}
