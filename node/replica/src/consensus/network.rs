//! Implements openraft's network on our transport: converts requests to frames and answers back.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft_rt::{AsyncRuntime as _, Select2};
use quorate_node_network::transport::Lane;
use quorate_node_platform::Platform;
use quorate_node_storage::{Image, invalid};
use serde::de::DeserializeOwned;

use super::acknowledged::Acknowledged;
use super::append_pipeline::{self, Ahead};
use super::commit_notices;
use super::convert::Convert;
use super::image::{read_piece, verify};
use super::state::State;
use super::types::{Member, RaftVote, Snapshot, Types};
use crate::peers::raft::{Append, AppendAnswer, RequestVote, SnapshotAnswer, SnapshotPiece, Transfer, VoteAnswer};
use crate::peers::stale_disk::StaleDisk;
use crate::peers::{CallError, Kind, Link, decode, encode, travel_time};

/// The shortest timeout of an append, without its transfer. openraft allows one heartbeat, but a busy disk can need
/// that long for one fsync, and a retry would only send the same records again.
const APPEND_TIMEOUT: Duration = Duration::from_millis(300);
/// The timeout of one piece, without its transfer. A lost answer delays the follower by as much.
const SNAPSHOT_PIECE_TIMEOUT: Duration = Duration::from_secs(2);
/// The last piece is answered when the whole snapshot is installed. Its timeout grows by one second for this many
/// bytes.
const SNAPSHOT_INSTALLED_PER_SECOND: u64 = 32 << 20;

#[derive(Clone)]
pub struct Network<P: Platform> {
    link: Arc<Link<P>>,
    state: Arc<State>,
    acknowledged: Arc<Acknowledged>,
    piece_bytes: usize,
    /// openraft sends a follower its next heartbeat only when the last has ended. That must happen before its election is due.
    heartbeat_timeout: Duration,
}

/// openraft's connection to one node.
pub struct RaftConnection<P: Platform> {
    network: Network<P>,
    target: u64,
    lane: Lane,
}

impl<P: Platform> Network<P> {
    pub(super) fn new(link: Arc<Link<P>>, state: Arc<State>, piece_bytes: usize, heartbeat_timeout: Duration) -> Self {
        Self { link, state, acknowledged: Arc::default(), piece_bytes, heartbeat_timeout }
    }

    fn connection(&self, target: u64, node: &Member, lane: Lane) -> RaftConnection<P> {
        self.link.learn(target, &node.address);
        RaftConnection { network: self.clone(), target, lane }
    }
}

impl<P: Platform> RaftNetworkFactory<Types<P>> for Network<P> {
    type Network = RaftConnection<P>;

    async fn new_client(&mut self, target: u64, node: &Member) -> RaftConnection<P> {
        self.connection(target, node, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> RaftConnection<P> {
        self.connection(target, node, Lane::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Member) -> RaftConnection<P> {
        self.connection(target, node, Lane::Snapshot)
    }
}

impl<P: Platform> From<CallError> for RPCError<Types<P>> {
    fn from(error: CallError) -> Self {
        match error {
            // openraft retries immediately after a timeout, but backs off from a node that is unreachable or refuses.
            CallError::Timeout => Self::Network(NetworkError::from_string(error)),
            _ => Self::Unreachable(Unreachable::from_string(error)),
        }
    }
}

fn unreadable<P: Platform>(error: &io::Error) -> RPCError<Types<P>> {
    RPCError::Unreachable(Unreachable::new(error))
}

fn to_append<P: Platform>(request: &AppendEntriesRequest<Types<P>>) -> Append {
    Append {
        vote: request.vote.convert(),
        prev: request.prev_log_id.map(Convert::convert),
        commit: request.leader_commit.map(Convert::convert),
        records: request.entries.iter().map(Convert::convert).collect(),
    }
}

fn to_result<P: Platform>(append: &Append, answer: AppendAnswer) -> Result<AppendResult<Types<P>>, RPCError<Types<P>>> {
    Ok(match answer {
        AppendAnswer::Success => Ok(append.last().map(Convert::convert)),
        AppendAnswer::Partial(id) => Ok(id.map(Convert::convert)),
        AppendAnswer::Conflict => {
            let prev = append.prev.ok_or_else(|| unreadable(&invalid("a conflict before the first log entry")))?;
            Err(AppendError::Conflict { log_id: prev.convert(), hint: None })
        }
        AppendAnswer::HigherVote(vote) => Err(AppendError::HigherVote(vote.convert())),
    })
}

impl<P: Platform> RaftConnection<P> {
    async fn call<A: DeserializeOwned>(
        &self,
        kind: Kind,
        lane: Lane,
        body: Bytes,
        limit: Duration,
    ) -> Result<A, RPCError<Types<P>>> {
        let answer = self.network.link.call(self.target, kind, lane, &body, limit).await?;
        decode(&answer).map_err(|error| unreadable(&error))
    }

    async fn append(
        &self,
        append: Arc<Append>,
        ahead: Ahead,
        limit: Duration,
    ) -> Result<AppendAnswer, RPCError<Types<P>>> {
        let limit = if self.lane == Lane::Log { limit.max(APPEND_TIMEOUT) } else { self.network.heartbeat_timeout };
        // The appends ahead of it use the link first, and their flush may have begun without it.
        let limit = if ahead.appends == 0 { limit } else { 2 * limit + travel_time(ahead.bytes) };
        let before = self.network.acknowledged.so_far(self.target, append.vote);
        let answer = self.call(Kind::Append, self.lane, append.encode(), limit).await?;
        self.watch(&append, &answer, before)?;
        Ok(answer)
    }

    /// Records what the follower acknowledges. `before` is what it had acknowledged when the append was sent. Fails
    /// when the follower lacks some of that. openraft must not see such an answer.
    fn watch(&self, append: &Append, answer: &AppendAnswer, before: Option<u64>) -> Result<(), CallError> {
        let prev = append.prev.map(|id| id.index);
        let has = match answer {
            AppendAnswer::Success => append.last().map(|id| id.index),
            AppendAnswer::Partial(id) => id.map(|id| id.index),
            AppendAnswer::Conflict | AppendAnswer::HigherVote(_) => None,
        };
        if let Some(index) = has {
            self.network.acknowledged.note(self.target, append.vote, index);
        }
        match (answer, prev, before) {
            (AppendAnswer::Conflict, Some(lacks), Some(acknowledged)) if lacks <= acknowledged => {
                Err(self.network.link.reject_stale(self.target, StaleDisk::Log { acknowledged, lacks }))
            }
            _ => Ok(()),
        }
    }

    async fn ask_vote(
        &self,
        kind: Kind,
        rpc: VoteRequest<Types<P>>,
        option: &RPCOption,
    ) -> Result<VoteResponse<Types<P>>, RPCError<Types<P>>> {
        let ask = RequestVote {
            vote: rpc.vote.convert(),
            last: rpc.last_log_id.map(Convert::convert),
            transfer: rpc.leadership_transfer_from.is_some(),
        };
        let answer: VoteAnswer = self.call(kind, Lane::Control, encode(&ask), option.hard_ttl()).await?;
        Ok(VoteResponse {
            vote: answer.vote.convert(),
            vote_granted: answer.granted,
            last_log_id: answer.last.map(Convert::convert),
        })
    }

    async fn send_snapshot(&self, vote: RaftVote, image: &Arc<dyn Image>) -> Result<RaftVote, RPCError<Types<P>>> {
        let piece_bytes = self.network.piece_bytes;
        verify(image, piece_bytes).await.map_err(|error| unreadable(&error))?;
        let total = image.length();
        let crc = image.checksum();
        let mut offset = 0;
        loop {
            let bytes = read_piece(image, offset, piece_bytes).await.map_err(|error| unreadable(&error))?.into();
            let piece = SnapshotPiece { vote: vote.convert(), total, crc, offset, bytes };
            let installing = Duration::from_secs((offset + piece.bytes.len() as u64) / SNAPSHOT_INSTALLED_PER_SECOND);
            let limit = SNAPSHOT_PIECE_TIMEOUT + installing;
            match self.call(Kind::Snapshot, Lane::Snapshot, encode(&piece), limit).await? {
                SnapshotAnswer::Installed(vote) => return Ok(vote.convert()),
                SnapshotAnswer::Continue(at) => offset = at.min(total),
            }
        }
    }
}

impl<P: Platform> RaftNetworkV2<Types<P>> for RaftConnection<P> {
    type SnapshotData = Arc<dyn Image>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types<P>>,
        option: RPCOption,
    ) -> Result<AppendResult<Types<P>>, RPCError<Types<P>>> {
        let append = Arc::new(to_append(&rpc));
        to_result(&append, self.append(Arc::clone(&append), Ahead::default(), option.hard_ttl()).await?)
    }

    fn stream_append<S>(
        &mut self,
        appends: S,
        option: RPCOption,
    ) -> BoxFuture<'_, Result<BoxStream<'_, Result<AppendResult<Types<P>>, RPCError<Types<P>>>>, RPCError<Types<P>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types<P>>> + OptionalSend + Unpin + 'static,
    {
        let state = Arc::clone(&self.network.state);
        let is_log = self.lane == Lane::Log;
        let mut was_awaited = false;
        let may_wait = move |append: &Append| {
            // A client in a queue gets its turn when its own node applies the entry, which may have emptied the queue.
            let is_urgent = std::mem::replace(&mut was_awaited, state.is_awaited()) || was_awaited;
            is_log && append.records.is_empty() && !is_urgent
        };
        let needed = Arc::clone(&self.network.state.needed_commit);
        let appends = commit_notices::merge::<P>(appends.map(|request| to_append(&request)), needed, may_wait).boxed();
        let connection = &*self;
        let limit = option.hard_ttl();
        let answers = append_pipeline::send_all(appends, move |append, ahead| connection.append(append, ahead, limit));
        let results = answers.map(|answered| answered.and_then(|(append, answer)| to_result(&append, answer)));
        Box::pin(std::future::ready(Ok(results.boxed())))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types<P>>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types<P>>, RPCError<Types<P>>> {
        self.ask_vote(Kind::Vote, rpc, &option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types<P>>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types<P>>, RPCError<Types<P>>> {
        self.ask_vote(Kind::PreVote, rpc, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types<P>>, StreamingError<Types<P>>> {
        match P::Rt::select2(Box::pin(cancel), Box::pin(self.send_snapshot(vote, &snapshot.snapshot))).await {
            Select2::First(closed) => Err(closed.into()),
            Select2::Second(vote) => Ok(SnapshotResponse::new(vote?)),
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types<P>>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types<P>>, RPCError<Types<P>>> {
        let last = req.last_log_id().copied();
        let transfer =
            Transfer { from: (*req.from_leader()).convert(), to: *req.to_node_id(), last: last.map(Convert::convert) };
        let accepted = self.call(Kind::TransferLeader, Lane::Control, encode(&transfer), option.hard_ttl()).await?;
        let refusal = TransferLeaderError::LogNotFlushed { expected: last, actual: None };
        Ok(if accepted { Ok(()) } else { Err(refusal) })
    }

    fn backoff(&self) -> Option<Backoff> {
        // A node that is back should receive messages within a heartbeat or two.
        Some(Backoff::new(std::iter::repeat(Duration::from_millis(100))))
    }
}
