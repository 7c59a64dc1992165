//! What the tasks of clients want from the task that drives their connections.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use synod_engine::ids::{REPLICAS_MAX, ReplicaId};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{Notify, mpsc, oneshot};

use super::refusal::Refusal;
use super::shared::Shared;
use super::siblings::Siblings;
use super::turns::Turns;
use crate::address::Address;
use crate::clock::Clock;
use crate::handshake::{HandshakeError, Local};

/// Everything that was ordered since the last turn of the driving task.
#[derive(Default)]
pub struct Orders {
    waiting: Mutex<Waiting>,
    pub news: Notify,
    /// All connections of this process.
    pub siblings: Siblings,
    /// Each replica has its own, so that one that is silent keeps nobody from the others.
    turns: [Turns; REPLICAS_MAX as usize + 1],
    /// Under which name and where each has last answered. Otherwise every connection would wait out the dead addresses by itself.
    reached: Mutex<HashMap<ReplicaId, (Address, SocketAddr)>>,
}

#[derive(Default)]
pub struct Waiting {
    pub calls: Vec<Call>,
    /// The numbers of calls that are no longer wanted.
    pub hang_ups: Vec<u64>,
    /// Clients to which something has happened.
    pub clients: Vec<Arc<Shared>>,
    /// Nobody will order anything any more.
    pub is_over: bool,
    last_call: u64,
}

/// An attempt to reach a replica, and the connection that follows from it.
pub struct Call {
    pub number: u64,
    pub to: Callee,
    /// Told when the Hellos have been exchanged, or why that failed.
    pub answered: oneshot::Sender<Result<(), HandshakeError>>,
    /// Told why the connection has ended after that.
    pub ended: oneshot::Sender<(String, Refusal)>,
    /// Told when the port of the replica refuses packets.
    pub doubted: Arc<Notify>,
}

/// Whom to call, and on whose behalf.
pub struct Callee {
    pub replica: ReplicaId,
    pub address: SocketAddr,
    pub config: quinn::ClientConfig,
    pub clock: Clock,
    pub local: Local,
    /// Whether to call from another port than before.
    pub from_other_port: bool,
    /// The clients that will use the connection.
    pub clients: Arc<Shared>,
    /// Dropped when the replica knows that the connection has ended, or should.
    pub held: mpsc::Sender<()>,
}

/// The caller's end of a call. The connection is closed when this is dropped.
pub struct Calling {
    number: u64,
    orders: Arc<Orders>,
    answered: oneshot::Receiver<Result<(), HandshakeError>>,
    ended: oneshot::Receiver<(String, Refusal)>,
    doubted: Arc<Notify>,
}

impl Orders {
    pub fn turns(&self, replica: ReplicaId) -> &Turns {
        &self.turns[usize::from(replica.0)]
    }

    pub fn reached(&self, replica: ReplicaId) -> Option<(Address, SocketAddr)> {
        let all = self.reached.lock().expect("no holder of orders panics");
        all.get(&replica).cloned()
    }

    pub fn note_reached(&self, replica: ReplicaId, name: &Address, address: SocketAddr) {
        let mut all = self.reached.lock().expect("no holder of orders panics");
        all.insert(replica, (name.clone(), address));
    }

    pub fn call(self: &Arc<Orders>, to: Callee) -> Calling {
        let (answer, answered) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let doubted = Arc::new(Notify::new());
        let mut waiting = self.lock();
        waiting.last_call += 1;
        let number = waiting.last_call;
        waiting.calls.push(Call {
            number,
            to,
            answered: answer,
            ended: end,
            doubted: Arc::clone(&doubted),
        });
        drop(waiting);
        self.news.notify_one();
        Calling {
            number,
            orders: Arc::clone(self),
            answered,
            ended,
            doubted,
        }
    }

    /// These clients have something to send, or another deadline.
    pub fn attend(&self, clients: Arc<Shared>) {
        self.lock().clients.push(clients);
        self.news.notify_one();
    }

    /// Nothing more will be ordered. The driving task ends with its last connection.
    pub fn end(&self) {
        self.lock().is_over = true;
        self.news.notify_one();
    }

    /// Moves all orders to `taken`, whose lists must be empty.
    pub fn take(&self, taken: &mut Waiting) {
        let mut waiting = self.lock();
        std::mem::swap(&mut waiting.calls, &mut taken.calls);
        std::mem::swap(&mut waiting.hang_ups, &mut taken.hang_ups);
        std::mem::swap(&mut waiting.clients, &mut taken.clients);
        taken.is_over = waiting.is_over;
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().expect("no holder of orders panics")
    }
}

impl Calling {
    /// Waits until the replica can be used.
    pub async fn answered(&mut self) -> Result<(), HandshakeError> {
        let answer = (&mut self.answered).await;
        answer.unwrap_or(Err(quinn::ConnectionError::LocallyClosed.into()))
    }

    /// Whether the replica can be used, if that is known. To be asked until it is.
    pub fn look(&mut self) -> Option<Result<(), HandshakeError>> {
        match self.answered.try_recv() {
            Ok(answer) => Some(answer),
            Err(TryRecvError::Empty) => None,
            Err(TryRecvError::Closed) => Some(Err(quinn::ConnectionError::LocallyClosed.into())),
        }
    }

    /// Whether the connection has ended that could be used.
    pub fn has_ended(&mut self) -> bool {
        !matches!(self.ended.try_recv(), Err(TryRecvError::Empty))
    }

    /// Told when the port of the replica refuses packets, so that its process has probably ended. Anyone can forge that.
    pub fn doubted(&self) -> Arc<Notify> {
        Arc::clone(&self.doubted)
    }

    /// Waits until the connection has ended, and returns the reason.
    pub async fn ended(&mut self) -> (String, Refusal) {
        let end = (&mut self.ended).await;
        end.unwrap_or_else(|_| ("this client closes".to_owned(), Refusal::None))
    }
}

impl Drop for Calling {
    fn drop(&mut self) {
        self.orders.lock().hang_ups.push(self.number);
        self.orders.news.notify_one();
    }
}
