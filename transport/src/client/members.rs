//! The replicas that a client knows, and asking a leader to add or remove one.

use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::{ClientMessage, MembersChange, MembersReply, ServerMessage};

use super::{Client, ClientError};
use crate::address::Address;

impl Client {
    /// The configured replicas, and the further members of which this client has been told, in the order of their ids. Replicas tell
    /// that with the [leader](Client::leader), but leave out an added member that has not been connected to them since its election.
    pub fn replicas(&self) -> Vec<(ReplicaId, Address)> {
        let mut replicas = self.config().replicas.clone();
        replicas.extend_from_slice(&self.shared().learned().borrow());
        replicas.sort_by_key(|(replica, _)| *replica);
        replicas
    }

    /// Asks `leader` to add or remove a member, and returns what it does about it. That the change is made shows in the
    /// answer to the same request later.
    pub async fn change_members(
        &self,
        leader: ReplicaId,
        change: MembersChange,
    ) -> Result<MembersReply, ClientError> {
        let order = ClientMessage::Members(change);
        self.order(leader, &order, |answer| match answer {
            ServerMessage::MembersReply(reply) => Some(reply),
            _ => None,
        })
        .await
    }
}
