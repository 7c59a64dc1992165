//! Adding and removing members on request.

use super::Driver;
use crate::ids::{ClientId, Time};
use crate::replica::{Input, VoterRefusal};
use crate::seams::{Network, SnapshotStore, StateMachine, Wal};
use crate::wire::client::VoterRequest;
use crate::wire::client::{MembersChange, MembersReply, ServerMessage};

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// Begins to add or remove a member, if this replica leads. The next turn is due at once. The change is proposed when no slot is open,
    /// and given up if the leader changes or a replica that it needs fails before that. So ask until the answer is that it is so.
    pub fn change_voters(&mut self, now: Time, request: VoterRequest) -> Result<(), VoterRefusal> {
        let change = self.replica.change_of_voters(now, request)?;
        self.replica.step(now, Input::Change(change), &mut self.out);
        Ok(())
    }

    pub(super) fn change_members(&mut self, now: Time, client: ClientId, change: MembersChange) {
        let MembersChange { request, is_dry } = change;
        let outcome = match is_dry {
            true => self.replica.change_of_voters(now, request).map(drop),
            false => self.change_voters(now, request),
        };
        let reply = match outcome {
            Ok(()) => MembersReply::Begins,
            Err(VoterRefusal::IsMember(_) | VoterRefusal::IsNoMember(_)) => MembersReply::IsSo,
            Err(refusal) if refusal.passes() => MembersReply::Later(refusal.to_string()),
            Err(refusal) => MembersReply::Refuses(refusal.to_string()),
        };
        let reply = ServerMessage::MembersReply(reply).encode();
        self.network.reply(client, reply);
    }
}
