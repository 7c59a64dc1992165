//! The library's way to one peer: votes as questions with an answer, entries as a pipelined stream.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{Config, EmptyNode, OptionalSend, RaftNetworkFactory, alias};
use synod_engine::ids::ReplicaId;
use synod_engine::wire::Lane;
use tokio::sync::{mpsc, oneshot};

use crate::codec::Rpc;
use crate::shared::Shared;
use crate::types::{Types, Vote};

/// Requests of one stream without an answer: what raft-rs' inflight window is set to.
const IN_FLIGHT_MAX: usize = 256;
/// Their bytes. A link drops what exceeds 16 MiB, and the library then searches for the follower's place one request at a time.
const IN_FLIGHT_BYTES_MAX: usize = 12 << 20;
/// A stream on which nothing was answered for so many election timeouts is given up, and the library opens another one. On a cold
/// link, one request may need seven round trips.
const SILENCE_TIMEOUTS: u32 = 5;
/// It has at least this long.
const SILENCE_MIN: Duration = Duration::from_millis(1_500);

pub struct Factory {
    shared: Arc<Shared>,
    silence_max: Duration,
}

/// A way to one peer.
pub struct Peer {
    shared: Arc<Shared>,
    peer: ReplicaId,
    /// Heartbeats overtake entries.
    lane: Lane,
    silence_max: Duration,
}

/// One stream of requests, from its first to its end.
struct Appending<S> {
    shared: Arc<Shared>,
    peer: ReplicaId,
    lane: Lane,
    silence_max: Duration,
    id: u64,
    requests: Option<S>,
    replies: mpsc::UnboundedReceiver<AppendResult<Types>>,
    /// The length of each request without an answer, and their sum.
    in_flight: VecDeque<usize>,
    in_flight_bytes: usize,
}

type Answer = Result<AppendResult<Types>, RPCError<Types>>;

impl RaftNetworkFactory<Types> for Factory {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, _node: &EmptyNode) -> Peer {
        self.peer(target, Lane::Data)
    }

    async fn new_heartbeat_client(&mut self, target: u64, _node: &EmptyNode) -> Peer {
        self.peer(target, Lane::Control)
    }
}

impl Factory {
    pub fn new(shared: Arc<Shared>, config: &Config) -> Factory {
        let timeout = Duration::from_millis(config.election_timeout_min);
        Factory {
            shared,
            silence_max: SILENCE_MIN.max(SILENCE_TIMEOUTS * timeout),
        }
    }

    fn peer(&self, target: u64, lane: Lane) -> Peer {
        Peer {
            shared: Arc::clone(&self.shared),
            peer: ReplicaId(target as u8),
            lane,
            silence_max: self.silence_max,
        }
    }
}

impl Peer {
    async fn ask(
        &self,
        option: &RPCOption,
        rpc: impl FnOnce(u64) -> Rpc,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let id = self.shared.next_id();
        let (sender, receiver) = oneshot::channel();
        self.shared.lock().votes.insert(id, sender);
        self.shared.send(self.peer, Lane::Control, rpc(id));
        let answer = tokio::time::timeout(option.soft_ttl(), receiver).await;
        self.shared.lock().votes.remove(&id);
        match answer {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(_)) | Err(_) => Err(Unreachable::from_string("no answer to a vote").into()),
        }
    }
}

impl<S> Appending<S>
where
    S: Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    /// The next answer, in the order of the requests. Sends requests as they come meanwhile. `None` when the requests
    /// have ended and all of them are answered: that is no error.
    async fn next(&mut self) -> Option<Answer> {
        loop {
            if self.requests.is_none() && self.in_flight.is_empty() {
                return None;
            }
            let sending =
                self.in_flight.len() < IN_FLIGHT_MAX && self.in_flight_bytes < IN_FLIGHT_BYTES_MAX;
            let waiting = !self.in_flight.is_empty();
            tokio::select! {
                biased;
                reply = self.replies.recv(), if waiting => {
                    self.in_flight_bytes -= self.in_flight.pop_front().unwrap_or(0);
                    return Some(reply.ok_or_else(|| NetworkError::from_string("the link was broken").into()));
                }
                request = request(&mut self.requests), if sending => match request {
                    Some(request) => {
                        let id = self.id;
                        let bytes = self.shared.send(self.peer, self.lane, Rpc::Append { id, request });
                        self.in_flight.push_back(bytes);
                        self.in_flight_bytes += bytes;
                    }
                    None => self.end(),
                },
                () = tokio::time::sleep(self.silence_max), if waiting => {
                    return Some(Err(NetworkError::from_string("no answer to entries").into()));
                }
            }
        }
    }

    fn end(&mut self) {
        if self.requests.take().is_some() {
            let id = self.id;
            self.shared
                .send(self.peer, self.lane, Rpc::AppendEnd { id });
        }
    }
}

/// The next request; never, once they have ended.
async fn request<S>(requests: &mut Option<S>) -> Option<AppendEntriesRequest<Types>>
where
    S: Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    match requests {
        Some(requests) => requests.next().await,
        None => std::future::pending().await,
    }
}

impl<S> Drop for Appending<S> {
    fn drop(&mut self) {
        self.shared.lock().streams.remove(&(self.peer, self.id));
        if self.requests.take().is_some() {
            let id = self.id;
            self.shared
                .send(self.peer, self.lane, Rpc::AppendEnd { id });
        }
    }
}

impl NetStreamAppend<Types> for Peer {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Answer>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let id = self.shared.next_id();
        let (sender, replies) = mpsc::unbounded_channel();
        self.shared.lock().streams.insert((self.peer, id), sender);
        let appending = Appending {
            shared: Arc::clone(&self.shared),
            peer: self.peer,
            lane: self.lane,
            silence_max: match self.lane {
                // The library sends no other heartbeat to this peer until this one has ended.
                Lane::Control => option.hard_ttl(),
                Lane::Data | Lane::Bulk => self.silence_max,
            },
            id,
            requests: Some(input),
            replies,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
        };
        let answers = stream::unfold(Some(appending), |appending| async move {
            let mut appending = appending?;
            let answer = appending.next().await?;
            let goes_on = matches!(answer, Ok(Ok(_)));
            Some((answer, goes_on.then_some(appending)))
        });
        let answers: BoxStream<'s, Answer> = Box::pin(answers);
        Box::pin(async move { Ok(answers) })
    }
}

impl NetVote<Types> for Peer {
    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(&option, |id| Rpc::Vote { id, request }).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(&option, |id| Rpc::PreVote { id, request }).await
    }
}

impl NetSnapshot<Types> for Peer {
    type SnapshotData = ();

    async fn full_snapshot(
        &mut self,
        _vote: Vote,
        _snapshot: alias::SnapshotOf<Types, ()>,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Err(Unreachable::from_string("no baseline makes snapshots").into())
    }
}

impl NetTransferLeader<Types> for Peer {
    async fn transfer_leader(
        &mut self,
        _request: TransferLeaderRequest<Types>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        Err(Unreachable::from_string("leadership is never handed over").into())
    }
}

impl NetBackoff<Types> for Peer {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use synod_baseline_shell::Recovered;

    use super::*;
    use crate::types::Members;

    #[tokio::test]
    async fn a_new_link_fails_the_requests_to_its_peer_without_a_timer() {
        let shared = Shared::new(Recovered::default(), Members::default(), 0);
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let mut peer = Factory::new(Arc::clone(&shared), &Config::default()).peer(2, Lane::Data);
        let answers = peer.stream_append(stream::iter([request]), RPCOption::new(Duration::MAX));
        let mut answers = answers.await.unwrap();
        shared.break_streams(ReplicaId(3));
        assert!(answers.next().now_or_never().is_none());
        shared.break_streams(ReplicaId(2));
        let answer = answers.next().now_or_never();
        assert!(matches!(answer, Some(Some(Err(RPCError::Network(_))))));
    }
}
