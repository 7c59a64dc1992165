//! The event loop around a replica that receives and sends by itself: a thread without a runtime.
//!
//! A turn takes in everything that has arrived, has the replica act on it, and sends the results. Then the thread sleeps,
//! once, until there is a datagram, the disk has finished something, or the replica's deadline comes.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;

use anyhow::Context;
use rustix::event::{EventfdFlags, eventfd};
use synod_engine::seams::Arrival;
use tokio::sync::oneshot;

use crate::clock::Clock;
use crate::event_loop::{Node, Opened, catch_signals};
use crate::idle_spin::{IdleSpin, Spinning};

/// A replica whose links need this loop.
pub trait DirectNode: Node {
    /// Called first. Everything else happens on the same thread, until the replica is closed or dropped there.
    fn bind_to_thread(&mut self);

    /// Appends what has arrived to `arrivals`. Fails if nothing will ever arrive again.
    fn receive(&mut self, is_readable: bool, arrivals: &mut Vec<Arrival>) -> anyhow::Result<()>;

    /// Sleeps until [`DirectNode::receive`] has something to do, one of the events is readable, or `until` has come.
    fn sleep(
        &mut self,
        until: Instant,
        events: [Option<BorrowedFd<'_>>; 2],
    ) -> io::Result<synod_transport::Woken>;

    /// Whether [`DirectNode::receive`] would find something.
    fn has_datagrams(&mut self) -> bool;

    /// Sends what is due, outside a turn.
    fn send(&mut self);

    /// Whether another turn is due as soon as the disk has finished something.
    fn awaits_disk(&self) -> bool;
}

/// What is written to the thread's event to end it: in an orderly way, or at once.
const RETIRE: u64 = 1;
const END: u64 = 2;

/// A replica and what its thread sleeps on.
pub struct DirectLoop<N> {
    node: N,
    wal_event: OwnedFd,
    idle_spin: IdleSpin,
    clock: Clock,
}

impl<N: DirectNode + Send + 'static> DirectLoop<N> {
    /// Opens a replica. `open` is given its clock.
    pub fn open(
        open: impl FnOnce(Clock) -> anyhow::Result<Opened<N, ()>>,
    ) -> anyhow::Result<DirectLoop<N>> {
        catch_signals()?;
        let clock = Clock::start();
        let opened = open(clock)?;
        Ok(DirectLoop {
            node: opened.node,
            wal_event: opened.wal_event,
            idle_spin: opened.idle_spin,
            clock,
        })
    }

    /// Runs the replica on a thread of its own until `stop` completes, or until it fails. The thread also ends when the
    /// returned future is dropped.
    pub async fn run_until(self, stop: impl Future<Output = ()>) -> anyhow::Result<()> {
        let mut running = Running::start(self)?;
        tokio::select! {
            ended = &mut running.ended => return running.result(ended),
            () = stop => running.stop(RETIRE),
        }
        let ended = (&mut running.ended).await;
        running.result(ended)
    }

    /// The life of the thread.
    fn run(mut self, stop: &OwnedFd) -> anyhow::Result<()> {
        let ended = self.turns(stop);
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        match &ended {
            // Nothing is owed to the disk that anyone was told about. Peers and clients learn at once that we are gone.
            Ok(Ending::Retired) => runtime.block_on(self.node.close())?,
            Ok(Ending::AtOnce) => {}
            Err(why) => runtime.block_on(self.node.abandon(why)),
        }
        ended.map(drop)
    }

    /// Runs until the replica has retired after something is written to `stop`, or until it fails.
    fn turns(&mut self, stop: &OwnedFd) -> anyhow::Result<Ending> {
        self.node.bind_to_thread();
        let mut arrivals = Vec::new();
        let mut woken = Woken {
            by_datagrams: true,
            otherwise: true,
            to_stop: false,
        };
        let mut end_at = None;
        #[cfg(feature = "slowdown")]
        let mut slowdown = crate::slowdown::Slowdown::from_environment();
        loop {
            self.node.receive(woken.by_datagrams, &mut arrivals)?;
            // Leases rely on a time that was read after everything had arrived.
            let at = self.clock.now();
            if woken.otherwise || !arrivals.is_empty() || self.node.deadline() <= at {
                self.idle_spin.note(at, &arrivals);
                self.node.turn(at, &mut arrivals)?;
            } else {
                // Acknowledgements, or a part of a long frame: there is nothing to do for the engine.
                self.node.send();
            }
            #[cfg(feature = "slowdown")]
            slowdown.pause();
            let (now, deadline) = (self.clock.now(), self.node.deadline());
            let spinning = (self.idle_spin).start(now, deadline, self.node.is_waited_for());
            let has_news = spinning.is_some_and(|spinning| self.spin(spinning));
            if end_at.is_some_and(|at| self.node.has_retired() || Instant::now() >= at) {
                return Ok(Ending::Retired);
            }
            if has_news {
                // An answer waits, so the event is reset later. Nothing is received meanwhile, so the writes come to an end.
                woken = Woken::BY_DISK;
                continue;
            }
            let until = self.clock.instant_at(deadline);
            woken = self.sleep(stop, end_at.map_or(until, |at| until.min(at)))?;
            if woken.to_stop {
                let mut how = [0; 8];
                let _ = rustix::io::read(stop, &mut how);
                if u64::from_ne_bytes(how) >= END {
                    return Ok(Ending::AtOnce);
                }
                self.node.retire(self.clock.now());
                end_at = Some(Instant::now() + self.node.retire_max());
                woken.otherwise = true;
            }
        }
    }

    /// Stays awake for a moment, until there is news or the spin is over. Returns whether the disk has news that needs a
    /// turn: it may have been taken before its event was set.
    fn spin(&mut self, spinning: Spinning) -> bool {
        loop {
            // A leader whose own disk is the first to have finished has nothing to do yet.
            let is_awaited = self.node.has_news() && self.node.awaits_disk();
            if is_awaited || self.node.has_datagrams() || !self.idle_spin.goes_on(&spinning) {
                return is_awaited;
            }
        }
    }

    /// Sleeps until there is something to do. If `until` has come, it only looks for what there is.
    fn sleep(&mut self, stop: &OwnedFd, until: Instant) -> anyhow::Result<Woken> {
        // To be woken costs more than what a leader has to do when its own disk is the first to have finished.
        let disk = self.node.awaits_disk().then(|| self.wal_event.as_fd());
        let woken = self.node.sleep(until, [Some(stop.as_fd()), disk]);
        let woken = woken.context("the replica cannot wait for its socket")?;
        let [stop, wal_event] = woken.by_events;
        if wal_event {
            // Only resets it: each turn looks for what the disk has finished. While nobody waits for the disk, it may stay set.
            let _ = rustix::io::read(&self.wal_event, &mut [0; 8]);
        }
        Ok(Woken {
            by_datagrams: woken.by_datagrams,
            otherwise: wal_event,
            to_stop: stop,
        })
    }
}

/// How a loop has ended that was told to.
enum Ending {
    Retired,
    AtOnce,
}

/// Why the loop is awake.
struct Woken {
    by_datagrams: bool,
    /// There is something for the replica to do, even if nothing for it has arrived. Its deadline is looked at in any case, and timers
    /// of the network are none of its business.
    otherwise: bool,
    to_stop: bool,
}

impl Woken {
    const BY_DISK: Woken = Woken {
        by_datagrams: false,
        otherwise: true,
        to_stop: false,
    };
}

/// The thread of a loop.
struct Running {
    stop: Arc<OwnedFd>,
    ended: oneshot::Receiver<anyhow::Result<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Running {
    fn start(turning: DirectLoop<impl DirectNode + Send + 'static>) -> anyhow::Result<Running> {
        let stop = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        let stop = Arc::new(stop);
        let stopped = Arc::clone(&stop);
        let (ending, ended) = oneshot::channel();
        let body = move || {
            // Nobody wants to know if the future was dropped.
            let _ = ending.send(turning.run(&stopped));
        };
        let thread = std::thread::Builder::new().name("replica".into());
        let thread = thread.spawn(body).context("no thread for the replica")?;
        Ok(Running {
            stop,
            ended,
            thread: Some(thread),
        })
    }

    fn stop(&self, how: u64) {
        // The only possible failure is harmless: a counter at its maximum is readable as well.
        let _ = rustix::io::write(&*self.stop, &how.to_ne_bytes());
    }

    /// What the thread has said. If it has panicked, so does this.
    fn result(
        &mut self,
        ended: Result<anyhow::Result<()>, oneshot::error::RecvError>,
    ) -> anyhow::Result<()> {
        let thread = self.thread.take().expect("it ends once");
        if let Err(panic) = thread.join() {
            std::panic::resume_unwind(panic);
        }
        ended.expect("a thread that did not panic has sent its result")
    }
}

impl Drop for Running {
    /// Port and data directory are free afterwards.
    fn drop(&mut self) {
        self.stop(END);
        if let Some(thread) = self.thread.take() {
            // A panic was already reported by the thread itself.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;
    use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
    use std::time::Duration;

    use bytes::Bytes;
    use rustix::event::{PollFd, PollFlags, poll};
    use synod_engine::ids::{ReplicaId, Time};

    use super::*;

    const RETIRES_WITHIN: Duration = Duration::from_millis(20);

    /// Each datagram is a byte: 1 brings a frame, 0 does not.
    struct Counting {
        socket: OwnedFd,
        turns: Arc<AtomicU64>,
        sends: Arc<AtomicU64>,
        /// How often its disk has news, of which no event tells.
        news: u64,
        awaits_disk: bool,
    }

    impl Node for Counting {
        fn turn(&mut self, _now: Time, arrivals: &mut Vec<Arrival>) -> anyhow::Result<()> {
            arrivals.clear();
            self.turns.fetch_add(1, SeqCst);
            Ok(())
        }

        fn deadline(&self) -> Time {
            Time(u64::MAX / 2)
        }

        fn retire_max(&self) -> Duration {
            RETIRES_WITHIN
        }

        fn has_retired(&self) -> bool {
            false
        }

        fn has_news(&mut self) -> bool {
            self.turns.load(SeqCst) <= self.news
        }

        fn is_waited_for(&self) -> bool {
            true
        }

        async fn close(self) -> anyhow::Result<()> {
            Ok(())
        }
    }

    impl DirectNode for Counting {
        fn bind_to_thread(&mut self) {}

        fn receive(
            &mut self,
            is_readable: bool,
            arrivals: &mut Vec<Arrival>,
        ) -> anyhow::Result<()> {
            let mut datagram = [0];
            if is_readable && rustix::io::read(&self.socket, &mut datagram)? > 0 && datagram[0] == 1
            {
                arrivals.push(Arrival::Peer {
                    from: ReplicaId(2),
                    frame: Bytes::from_static(b"frame"),
                });
            }
            Ok(())
        }

        fn sleep(
            &mut self,
            until: Instant,
            [stop, _]: [Option<BorrowedFd<'_>>; 2],
        ) -> io::Result<synod_transport::Woken> {
            let sources = [self.socket.as_fd(), stop.expect("it is always watched")];
            let mut sources = sources.map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN));
            let wait = until.saturating_duration_since(Instant::now());
            poll(&mut sources, wait.try_into().ok().as_ref())?;
            let [socket, stop] = sources.map(|source| !source.revents().is_empty());
            Ok(synod_transport::Woken {
                by_datagrams: socket,
                by_events: [stop, false],
            })
        }

        fn has_datagrams(&mut self) -> bool {
            false
        }

        fn send(&mut self) {
            self.sends.fetch_add(1, SeqCst);
        }

        fn awaits_disk(&self) -> bool {
            self.awaits_disk
        }
    }

    /// The loop of such a node, and the other end of its socket.
    fn counting(
        news: u64,
        awaits_disk: bool,
        spin: Duration,
    ) -> (DirectLoop<Counting>, UnixStream) {
        let (socket, network) = UnixStream::pair().expect("a pair of sockets");
        let node = Counting {
            socket: socket.into(),
            turns: Arc::default(),
            sends: Arc::default(),
            news,
            awaits_disk,
        };
        let turning = DirectLoop {
            node,
            wal_event: eventfd(0, EventfdFlags::NONBLOCK).expect("an event"),
            idle_spin: IdleSpin::new(spin, false),
            clock: Clock::start(),
        };
        (turning, network)
    }

    #[test]
    fn news_of_the_disk_that_a_spin_has_found_gets_a_turn_without_an_event() {
        let (turning, network) = counting(3, true, Duration::from_micros(1));
        let (turns, began) = (Arc::clone(&turning.node.turns), Instant::now());
        rustix::io::write(&network, &[0]).expect("room");
        let _running = Running::start(turning).expect("a thread");
        while turns.load(SeqCst) < 4 {
            assert!(began.elapsed().as_secs() < 60, "it sleeps for ever");
            std::thread::yield_now();
        }
    }

    #[test]
    fn a_replica_that_never_retires_ends_when_its_time_is_up() {
        let (turning, network) = counting(0, false, Duration::ZERO);
        rustix::io::write(&network, &[0]).expect("room");
        let mut running = Running::start(turning).expect("a thread");
        let began = Instant::now();
        running.stop(RETIRE);
        let ended = loop {
            if let Ok(ended) = running.ended.try_recv() {
                break ended;
            }
            assert!(began.elapsed().as_secs() < 60, "it runs for ever");
            std::thread::yield_now();
        };
        ended.expect("it is no failure");
        assert!(began.elapsed() >= RETIRES_WITHIN, "it has not waited");
    }

    #[test]
    fn news_on_which_nothing_depends_needs_no_turn_and_ends_no_spin() {
        let budget = Duration::from_millis(5);
        let (mut turning, _) = counting(3, false, budget);
        let began = Instant::now();
        turning.idle_spin = IdleSpin::new(budget, true);
        turning.idle_spin.note(Time(0), &[]);
        let spinning = turning.idle_spin.start(Time(0), Time(u64::MAX), true);
        assert!(!turning.spin(spinning.expect("it was active")));
        assert!(began.elapsed() >= budget);
    }

    #[test]
    fn the_engine_has_a_turn_when_something_for_it_has_arrived() {
        let (turning, network) = counting(0, false, Duration::ZERO);
        let (turns, sends) = (turning.node.turns.clone(), turning.node.sends.clone());
        let _running = Running::start(turning).expect("a thread");
        // The first turn needs no reason.
        for (datagram, expected) in [(0, (1, 0)), (0, (1, 1)), (1, (2, 1)), (0, (2, 2))] {
            let before = turns.load(SeqCst) + sends.load(SeqCst);
            rustix::io::write(&network, &[datagram]).expect("room");
            while turns.load(SeqCst) + sends.load(SeqCst) == before {
                std::thread::yield_now();
            }
            assert_eq!((turns.load(SeqCst), sends.load(SeqCst)), expected);
        }
    }
}
