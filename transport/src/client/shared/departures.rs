//! Clients that leave, and their sessions. A leader evicts none whose connection is up, so on connections that last they have to be closed.

use bytes::Bytes;
use synod_engine::client::SessionError;
use synod_engine::ids::{ReplicaId, SessionId};
use synod_engine::sessions::SESSIONS_MAX;
use synod_engine::wire::Frame;
use synod_engine::wire::client::{ClientMessage, Reason, Refused};

use super::{Core, Shared};

impl Shared {
    /// Fails all clients, since nothing drives their connections any more.
    pub fn abandon(&self) {
        // After a panic, their users meet that instead.
        let Ok(mut core) = self.core.lock() else {
            return;
        };
        for member in core.members.iter_mut().flatten() {
            member.session.fail(SessionError::Abandoned);
            member.deliver();
        }
    }
}

impl Core {
    /// Forgets a client. If the connections `are_kept` by others, its session is closed.
    pub fn leave(&mut self, at: usize, are_kept: bool) {
        let member = self.members[at].take().expect("a client leaves once");
        self.by_token.remove(&member.token);
        if let Some(wake_at) = member.wake_at {
            self.timers.remove(&(wake_at, at));
        }
        let Some(session) = member.opened else {
            return;
        };
        self.by_session.remove(&session);
        // One that has failed here may still be open there.
        let is_open = member.session.id().is_some() || member.failed.is_some();
        if let Some((_, leader)) = self.search.leader().filter(|_| is_open && are_kept) {
            self.close(leader, session);
        }
    }

    /// A leader to which the session was never attached refuses this. The session then stays until a leader evicts it.
    pub(super) fn close(&mut self, leader: ReplicaId, session: SessionId) {
        let (head, body) = (ClientMessage::Close { session }.encode(), Bytes::new());
        self.push(leader, &Frame { head, body });
    }

    /// What is refused for a session that nobody uses may have been the request to close it.
    pub(super) fn note_refusal(&mut self, refused: &Refused) {
        if matches!(refused.reason, Reason::Busy { .. } | Reason::NotLeader)
            && !self.by_session.contains_key(&refused.session)
            && self.unclosed.len() < SESSIONS_MAX
        {
            self.unclosed.insert(refused.session);
        }
    }

    /// This replica has answered a request for another session. Only then can the unused ones become more, or be in the way.
    pub(super) fn close_again(&mut self, leader: ReplicaId) {
        for session in std::mem::take(&mut self.unclosed) {
            self.close(leader, session);
        }
    }
}
