//! Orders to a leader, such as to hand over to another replica.

use std::pin::Pin;

use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::{ClientMessage, ServerMessage, Transfer, TransferRefusal};
use tokio::sync::oneshot;
use tokio::time::{Timeout, timeout};

use super::shared::Core;
use super::{Client, ClientError};

/// An order whose answer has yet to come.
pub type OpenOrder = Pin<Box<Timeout<oneshot::Receiver<ServerMessage>>>>;

impl Client {
    /// Asks `leader` to hand over. Returns who takes over soon, or why nobody does. Whether it worked is shown by the
    /// status of that replica.
    pub async fn transfer(
        &self,
        leader: ReplicaId,
        transfer: Transfer,
    ) -> Result<Result<ReplicaId, TransferRefusal>, ClientError> {
        let order = ClientMessage::Transfer(transfer);
        self.order(leader, &order, |answer| match answer {
            ServerMessage::TransferReply(outcome) => Some(outcome),
            _ => None,
        })
        .await
    }

    /// Asks all replicas who leads, at most four times a second. A client that waits for no answer talks to only two, which may be
    /// down or cut off from the others. So call this if [`Client::leader`] stays unknown, or names one that does not lead.
    pub fn inquire(&self) {
        self.shared().inquire();
    }

    /// Asks `replica` to take a snapshot now. Its status shows when there is one. The request is lost if the connection breaks, so repeat it if none comes.
    pub async fn snapshot(&self, replica: ReplicaId) -> Result<(), ClientError> {
        // Waits for a connection.
        self.status(replica).await?;
        // There is no answer to wait for.
        let asked = self
            .shared()
            .change(|core| core.say(replica, &ClientMessage::Snapshot));
        asked
            .then_some(())
            .ok_or_else(|| ClientError::NotConnected {
                replica,
                detail: self.describe_failure(replica),
            })
    }

    /// Gives an order and waits for its answer, which is what `expected` makes of it.
    pub(super) async fn order<T>(
        &self,
        leader: ReplicaId,
        order: &ClientMessage,
        expected: impl FnOnce(ServerMessage) -> Option<T>,
    ) -> Result<T, ClientError> {
        let mut open = self.shared().order_turn.lock().await;
        // The answer to an order that was cancelled must not be taken for that to this one.
        if let Some(cancelled) = open.get_mut(&leader) {
            let _ = cancelled.await;
            open.remove(&leader);
        }
        // Waits for a connection.
        self.status(leader).await?;
        let asked = self.shared().change(|core| core.order(leader, order));
        if let Some(answer) = asked {
            let answer = Box::pin(timeout(self.config().deadline, answer));
            let answer = open.entry(leader).or_insert(answer).await;
            open.remove(&leader);
            if let Ok(Ok(answer)) = answer
                && let Some(answer) = expected(answer)
            {
                return Ok(answer);
            }
        }
        Err(ClientError::NotConnected {
            replica: leader,
            detail: self.describe_failure(leader),
        })
    }
}

impl Core {
    /// Gives a replica an order. Returns `None` if it is not connected.
    pub fn order(
        &mut self,
        leader: ReplicaId,
        order: &ClientMessage,
    ) -> Option<oneshot::Receiver<ServerMessage>> {
        self.say(leader, order).then(|| {
            let (sender, receiver) = oneshot::channel();
            self.replica(leader).order = Some(sender);
            receiver
        })
    }
}
