//! Snapshots of the session table: written in steps while commands continue to execute, and restored.

use std::iter::Rev;
use std::vec::IntoIter;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::ids::{CommandNumber, Owner, SessionId, Slot};
use crate::queue::Queue;
use crate::walk::{SnapshotWalk, Stamp};

use super::{CachedFrame, SESSION_REPLY_BYTES_MAX, SESSIONS_MAX, Session, Sessions};

pub(super) type Walk = SnapshotWalk<Rev<IntoIter<SessionId>>>;

impl Sessions {
    /// Begins a snapshot of the current table. This takes one pass over at most [`SESSIONS_MAX`] ids.
    pub fn begin_snapshot(&mut self) {
        // Sorted, because the bytes must not depend on the order of a hash map, nor on when this replica last needed the ranks.
        self.update_ranks();
        let ids: Vec<SessionId> = self.ranks.iter().map(|rank| rank.session).collect();
        self.walk.begin(ids.into_iter().rev());
    }

    /// See [`crate::seams::StateMachine::limit_snapshot`].
    pub fn limit_snapshot(&mut self, bytes_max: usize) {
        self.walk.limit(bytes_max);
    }

    /// Abandons the current snapshot, if any.
    pub fn end_snapshot(&mut self) {
        self.walk.end();
    }

    /// Size of the saved sessions that have not been written yet.
    pub fn snapshot_bytes(&self) -> usize {
        self.walk.saved_bytes()
    }

    /// Appends the next sessions, about `bytes_max` bytes but only whole sessions. Returns whether there are more.
    pub fn write_snapshot(&mut self, bytes_max: usize, out: &mut BytesMut) -> bool {
        let table = &mut self.table;
        self.walk.step(bytes_max, out, |id, now, out| {
            if let Some(session) = table.get_mut(&id)
                && session.stamp.renew(now)
            {
                session.put(id, out);
            }
        })
    }

    /// Restores sessions written by [`Sessions::write_snapshot`]. Returns false if they are malformed.
    pub fn restore(&mut self, mut sessions: Bytes) -> bool {
        while !sessions.is_empty() {
            let Some((id, session)) = Session::take(&mut sessions) else {
                return false;
            };
            self.ranks.insert(session.rank(id));
            self.reply_bytes += session.reply_bytes;
            let known = self.table.insert(id, session);
            if known.is_some() || self.table.len() > SESSIONS_MAX {
                return false;
            }
        }
        true
    }
}

impl Session {
    const HEADER_BYTES: usize = 6 * 8 + 4;
    const CACHED_HEADER_BYTES: usize = 8 + 4;

    /// Saves a session for the snapshot, unless the snapshot has already visited it.
    pub(super) fn save_to(&mut self, walk: &mut Walk, id: SessionId) {
        if walk.must_save(&mut self.stamp) {
            walk.save(self.encoded_bytes(), |out| self.put(id, out));
        }
    }

    fn encoded_bytes(&self) -> usize {
        Self::HEADER_BYTES + self.replies.len() * Self::CACHED_HEADER_BYTES + self.reply_bytes
    }

    fn put(&self, id: SessionId, out: &mut BytesMut) {
        out.put_u64_le(id.0);
        out.put_u64_le(self.token);
        out.put_u64_le(self.owner.0);
        out.put_u64_le(self.last.0);
        out.put_u64_le(self.acknowledged.0);
        out.put_u64_le(self.active.0);
        out.put_u32_le(self.replies.len() as u32);
        for cached in self.replies.iter() {
            out.put_u64_le(cached.end.0);
            out.put_u32_le(cached.frame.len() as u32);
            out.put_slice(&cached.frame);
        }
    }

    fn take(from: &mut Bytes) -> Option<(SessionId, Session)> {
        if from.len() < Self::HEADER_BYTES {
            return None;
        }
        let id = SessionId(from.get_u64_le());
        let mut session = Session {
            token: from.get_u64_le(),
            owner: Owner(from.get_u64_le()),
            last: CommandNumber(from.get_u64_le()),
            acknowledged: CommandNumber(from.get_u64_le()),
            active: Slot(from.get_u64_le()),
            outdated_rank: None,
            replies: Queue::default(),
            reply_bytes: 0,
            stamp: Stamp::default(),
        };
        for _ in 0..from.get_u32_le() {
            let cached = CachedFrame::take(from)?;
            session.reply_bytes += cached.frame.len();
            session.replies.push_back(cached);
        }
        let several = session.replies.len() > 1;
        (!several || session.reply_bytes <= SESSION_REPLY_BYTES_MAX).then_some((id, session))
    }
}

impl CachedFrame {
    /// The frame is copied to its own buffer, so that it does not keep the whole piece in memory.
    fn take(from: &mut Bytes) -> Option<CachedFrame> {
        if from.len() < Session::CACHED_HEADER_BYTES {
            return None;
        }
        let end = CommandNumber(from.get_u64_le());
        let length = from.get_u32_le() as usize;
        if from.len() < length {
            return None;
        }
        let frame = Bytes::copy_from_slice(&from.split_to(length));
        Some(CachedFrame { end, frame })
    }
}
