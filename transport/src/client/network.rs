//! The task that drives all connections of a process to replicas: it sends what any number of clients have to say with a
//! few system calls, and wakes those whose replies have come.

use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_engine::ids::earliest;

use super::ClientConfig;
use super::lines::Lines;
use super::orders::{Orders, Waiting};
use super::sockets::Sockets;
use crate::TransportError;
use crate::lookup::Family;
use crate::path::route_to;
use crate::paths::Paths;

/// Bytes received or sent in one turn. More would let the users of the clients wait.
const TURN_BYTES_MAX: usize = 4 * 1024 * 1024;
/// While replies wait to be read, the requests of so many turns leave together. Fewer would make short slots, and more would leave the
/// replica idle meanwhile.
const GATHERED_TURNS: usize = 4;
/// So many bytes of one connection do not wait for those of the others, so that the replica opens them while the next ones are sealed.
const PROMPT_BYTES_MIN: usize = 16 << 10;
/// When to try again after a socket had no room, unless the kernel tells of room sooner.
const BLOCKED_WAIT: Duration = Duration::from_millis(1);
/// Between two spare connections that this process begins. They are not urgent, and replicas have better things to do when
/// hundreds of clients come back at once: fifty handshakes a second took a sixth of a core.
const SPARE_EVERY: Duration = Duration::from_millis(100);

/// Sockets and connections that clients may share. Their task ends when this is dropped and the replicas know.
pub struct ClientNetwork {
    pub orders: Arc<Orders>,
    pub family: Family,
}

impl ClientNetwork {
    /// Binds any free ports.
    pub fn start(config: &ClientConfig) -> Result<ClientNetwork, TransportError> {
        let (orders, now) = (Arc::new(Orders::default()), Instant::now());
        let sockets = Sockets::bind(config, &orders)?;
        let family = sockets.family();
        let paths = Paths::new(config.mtu_max, Arc::default(), route_to);
        let network = (paths, sockets.may_fragment(), None);
        let turning = Turning {
            lines: Lines::new(network, config.mtu_max, now),
            sockets,
            orders: Arc::clone(&orders),
            taken: Waiting::default(),
            spare_at: now,
            gathered_turns: 0,
        };
        tokio::spawn(turning.run());
        Ok(ClientNetwork { orders, family })
    }
}

impl Drop for ClientNetwork {
    fn drop(&mut self) {
        self.orders.end();
    }
}

struct Turning {
    orders: Arc<Orders>,
    lines: Lines,
    sockets: Sockets,
    /// The orders of this turn.
    taken: Waiting,
    /// When the next spare connection may begin.
    spare_at: Instant,
    /// The number of turns whose datagrams have not left yet.
    gathered_turns: usize,
}

impl Drop for Turning {
    /// Clients may outlive their runtime. Only this task looks at their deadlines, so they would wait for ever.
    fn drop(&mut self) {
        for clients in self.orders.siblings.all() {
            clients.abandon();
        }
    }
}

impl Turning {
    async fn run(mut self) {
        let timer = tokio::time::sleep(Duration::ZERO);
        tokio::pin!(timer);
        let orders = Arc::clone(&self.orders);
        loop {
            self.turn();
            if self.taken.is_over && self.lines.is_empty() {
                return;
            }
            if self.gathered_turns > 0 || self.lines.is_busy() || self.sockets.is_unread() {
                tokio::task::yield_now().await;
                continue;
            }
            // The deadlines move with every packet. Waking up too early once is cheaper than resetting the timer each
            // time.
            let deadline = self.deadline();
            if let Some(deadline) = deadline
                && (deadline < timer.deadline().into_std() || timer.is_elapsed())
            {
                timer.as_mut().reset(deadline.into());
            }
            tokio::select! {
                () = orders.news.notified() => {}
                () = self.sockets.ready() => {}
                () = &mut timer, if deadline.is_some() => {}
            }
        }
    }

    /// Sends what was ordered, and then takes in what has arrived. Orders mostly come from the users that the last turn has woken,
    /// whose connections are still in the cache of the CPU.
    fn turn(&mut self) {
        let (now, mut bytes) = (Instant::now(), 0);
        self.lines.begin(now);
        self.lines.train_limits = self.sockets.train_limits();
        // What found no room the last time comes first.
        if self.sockets.is_blocked() {
            self.sockets.flush();
        }
        self.gathered_turns = match self.lines.has_unread() {
            true => (self.gathered_turns + 1) % GATHERED_TURNS,
            false => 0,
        };
        // Earlier reports must not end a call that begins now.
        self.take_refusals();
        self.take_orders(now, &mut bytes);
        self.send(&mut bytes);
        if !self.lines.has_unread() {
            let take = |socket, received| self.lines.receive(socket, received);
            self.sockets.receive(TURN_BYTES_MAX, take);
        }
        self.take_refusals();
        self.lines.process();
        self.send(&mut bytes);
    }

    fn take_refusals(&mut self) {
        for address in self.sockets.take_refusals() {
            self.lines.refused(address);
        }
    }

    fn take_orders(&mut self, now: Instant, bytes: &mut usize) {
        if now >= self.spare_at
            && let Some(clients) = self.orders.siblings.next_without_spare()
        {
            clients.take_spare();
            self.spare_at = now + SPARE_EVERY;
        }
        self.orders.take(&mut self.taken);
        for call in self.taken.calls.drain(..) {
            let socket = self.sockets.of(&call.to, |socket| self.lines.uses(socket));
            self.lines.call(call, socket);
        }
        for call in self.taken.hang_ups.drain(..) {
            self.lines.hang_up(call);
        }
        let mut listed = std::mem::take(&mut self.taken.clients);
        for clients in listed.drain(..) {
            self.lines.attend(&clients);
            // Hundreds of connections don't fit into the cache of a CPU, so each is finished before the next one.
            let before = *bytes;
            self.post(bytes);
            if *bytes - before >= PROMPT_BYTES_MIN {
                self.sockets.flush();
            }
        }
        self.taken.clients = listed;
    }

    /// Sends everything that is due, unless it waits for the next turns.
    fn send(&mut self, bytes: &mut usize) {
        self.post(bytes);
        if self.gathered_turns == 0 {
            self.sockets.flush();
        }
    }

    /// Adds datagrams to those that leave together, as long as they have fewer than [`TURN_BYTES_MAX`] bytes.
    fn post(&mut self, bytes: &mut usize) {
        while !self.sockets.is_blocked() && *bytes < TURN_BYTES_MAX {
            let mut buffer = self.sockets.buffer();
            let Some((socket, transmit)) = self.lines.transmit(&mut buffer) else {
                self.sockets.recycle(buffer);
                break;
            };
            *bytes += transmit.size;
            self.sockets.post(socket, transmit, buffer);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        // Only a lack of room leaves something to be sent.
        let retry = (self.sockets.is_blocked() || self.lines.has_output())
            .then(|| Instant::now() + BLOCKED_WAIT);
        let spare = self.orders.siblings.lacks_spares();
        let spare = spare.then_some(self.spare_at);
        earliest(&[self.lines.deadline(), retry, spare])
    }
}
