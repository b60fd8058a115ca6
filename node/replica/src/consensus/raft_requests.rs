//! Answers Raft's requests from other nodes.

use std::io;

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest};
use quorate_node_platform::Platform;
use quorate_node_storage::{Vote, is_full};

use super::Consensus;
use super::convert::{Convert, decode_entry};
use super::image::Head;
use super::receiver::Received;
use super::types::{Snapshot, Types};
use crate::peers::raft::{Append, AppendAnswer, RequestVote, SnapshotAnswer, SnapshotPiece, Transfer, VoteAnswer};
use crate::peers::{Answer, Kind, Refusal, decode, encode};

/// How far a request's term may be ahead of this node's: more elections than a cluster holds in a century. openraft
/// counts on from any term that it sees, and panics when the number overflows.
const TERMS_AHEAD_MAX: u64 = 1 << 32;

impl<P: Platform> Consensus<P> {
    /// Answers a request of Raft. `from` is the node that sent it.
    ///
    /// # Errors
    /// When the request cannot be read or processed, or is not one of Raft's.
    pub async fn answer(&self, kind: Kind, from: u64, body: Bytes) -> Answer {
        match kind {
            Kind::Append => self.append(body).await,
            Kind::Vote | Kind::PreVote => self.vote(kind, body).await,
            Kind::Snapshot => self.snapshot(from, body).await,
            Kind::TransferLeader => self.transfer(body).await,
            Kind::Evidence => Ok(encode(&self.evidence().await.ok_or(Refusal::NotRunning)?)),
            _ => Err(Refusal::Malformed),
        }
    }

    fn check_term(&self, vote: Vote) -> Result<(), Refusal> {
        let own = self.raft.metrics().borrow_watched().current_term;
        if vote.term > own.saturating_add(TERMS_AHEAD_MAX) { Err(Refusal::Malformed) } else { Ok(()) }
    }

    async fn append(&self, body: Bytes) -> Answer {
        let append = Append::decode(body).map_err(Refusal::malformed)?;
        self.check_term(append.vote)?;
        self.leader_contact.note(append.vote);
        let entries = append.records.iter().map(decode_entry).collect::<io::Result<_>>();
        let request = AppendEntriesRequest::<Types<P>> {
            vote: append.vote.convert(),
            prev_log_id: append.prev.map(Convert::convert),
            leader_commit: append.commit.map(Convert::convert),
            entries: entries.map_err(Refusal::malformed)?,
        };
        let response = self.raft.append_entries(request).await.map_err(|_| Refusal::NotRunning)?;
        Ok(encode(&match response {
            Ok(last) if last.map(Convert::convert) == append.last() => AppendAnswer::Success,
            Ok(last) => AppendAnswer::Partial(last.map(Convert::convert)),
            Err(AppendError::Conflict { .. }) => AppendAnswer::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendAnswer::HigherVote(vote.convert()),
        }))
    }

    async fn vote(&self, kind: Kind, body: Bytes) -> Answer {
        let asked: RequestVote = decode(&body).map_err(Refusal::malformed)?;
        self.check_term(asked.vote)?;
        let mut request = VoteRequest::<Types<P>>::new(asked.vote.convert(), asked.last.map(Convert::convert));
        if asked.transfer {
            // The message does not name the leader that hands over. It is the one of the term before the candidate's.
            let own = self.raft.with_raft_state(|state| *state.vote_ref()).await.map_err(|_| Refusal::NotRunning)?;
            request.leadership_transfer_from = (own.leader_id.term + 1 == asked.vote.term).then_some(own);
        }
        let response =
            if kind == Kind::Vote { self.raft.vote(request).await } else { self.raft.pre_vote(request).await };
        let response = response.map_err(|_| Refusal::NotRunning)?;
        Ok(encode(&VoteAnswer {
            vote: response.vote.convert(),
            granted: response.vote_granted,
            last: response.last_log_id.map(Convert::convert),
        }))
    }

    async fn snapshot(&self, from: u64, body: Bytes) -> Answer {
        let piece: SnapshotPiece = decode(&body).map_err(Refusal::malformed)?;
        let vote = piece.vote;
        self.check_term(vote)?;
        let refuse = |error: io::Error| if is_full(&error) { Refusal::DiskFull } else { Refusal::NotRunning };
        let image = match self.receiver.take(from, piece).await.map_err(refuse)? {
            Received::Wanted(offset) => return Ok(encode(&SnapshotAnswer::Continue(offset))),
            Received::Outvoted(by) => return Ok(encode(&SnapshotAnswer::Installed(by))),
            Received::Whole(image) => image,
        };
        let (head, _) = Head::read(&image).await.map_err(Refusal::malformed)?;
        let snapshot = Snapshot { meta: head.meta().map_err(Refusal::malformed)?, snapshot: image };
        let response = self.raft.install_full_snapshot(vote.convert(), snapshot).await;
        let response = response.map_err(|_| Refusal::NotRunning)?;
        Ok(encode(&SnapshotAnswer::Installed(response.vote.convert())))
    }

    async fn transfer(&self, body: Bytes) -> Answer {
        let transfer: Transfer = decode(&body).map_err(Refusal::malformed)?;
        self.check_term(transfer.from)?;
        let last = transfer.last.map(Convert::convert);
        let request = TransferLeaderRequest::<Types<P>>::new(transfer.from.convert(), transfer.to, last);
        let response = self.raft.handle_transfer_leader(request).await;
        Ok(encode(&response.map_err(|_| Refusal::NotRunning)?.is_ok()))
    }
}
