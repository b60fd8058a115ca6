//! Implements openraft's log storage on a [`LogStore`].

use std::fmt::Debug;
use std::io;
use std::marker::PhantomData;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use futures::channel::oneshot;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
use openraft::errors::LeaderChanged;
use openraft::storage::{
    IOFlushed, LeaderBoundedStreamError, LeaderBoundedStreamResult, LogState as RaftLogState, RaftLogReader,
    RaftLogStorage,
};
use openraft::{EntryPayload, OptionalSend};
use quorate_node_platform::Platform;
use quorate_node_storage::{Change, LogId, LogStore, Record, invalid};

use super::convert::{Convert, decode_entry};
use super::types::{Entry, LeaderId, Proposal, RaftLogId, RaftVote, Types};

/// A read stops at this many payload bytes where openraft leaves the amount to us: for the entries of one append, and
/// for those applied in a row. So an append has fewer bytes than this plus one entry of the largest size.
const APPEND_BYTES: usize = 1 << 20;

/// Called for every proposal that is appended, on leader and follower, before it is written. The cluster clock observes
/// the stamps this way.
pub type ProposalObserver = Arc<dyn Fn(&Proposal) + Send + Sync>;

/// openraft's log storage and reader over a [`LogStore`]. Clones share the store.
#[derive(Clone)]
pub struct LogAdapter<P> {
    store: Arc<dyn LogStore>,
    observer: ProposalObserver,
    platform: PhantomData<P>,
}

impl<P: Platform> LogAdapter<P> {
    pub fn new(store: Arc<dyn LogStore>, observer: ProposalObserver) -> Self {
        Self { store, observer, platform: PhantomData }
    }

    /// Must precede the end of the process, which drops nothing. A log that fails to close is read as after a crash.
    pub async fn close(&self) {
        let (sender, receiver) = oneshot::channel();
        self.store.close(Box::new(move |result| drop(sender.send(result))));
        drop(receiver.await);
    }

    async fn flush(&self) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.store.flush(Box::new(move |result| {
            // The caller may have ended with its node.
            let _ = sender.send(result);
        }));
        receiver.await.unwrap_or_else(|_| Err(io::Error::other("the log stopped before a vote was saved")))
    }

    fn to_record(&self, entry: &Entry) -> Record {
        if let EntryPayload::Normal(proposal) = &entry.payload {
            (self.observer)(proposal);
        }
        entry.convert()
    }
}

impl<P: Platform> RaftLogStorage<Types<P>> for LogAdapter<P> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<RaftLogState<Types<P>>, io::Error> {
        let state = self.store.state();
        Ok(RaftLogState {
            last_purged_log_id: state.purged.map(Convert::convert),
            last_log_id: state.last.map(Convert::convert),
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &RaftVote) -> Result<(), io::Error> {
        self.store.write(Change::Vote((*vote).convert()))?;
        self.flush().await
    }

    async fn save_committed(&mut self, committed: Option<RaftLogId>) -> Result<(), io::Error> {
        // Not flushed, because it is only a hint for restarts. The next append makes it durable.
        committed.map_or(Ok(()), |id| self.store.write(Change::Committed(id.convert())))
    }

    async fn read_committed(&mut self) -> Result<Option<RaftLogId>, io::Error> {
        Ok(self.store.state().committed.map(Convert::convert))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types<P>>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let records: Vec<Record> = entries.into_iter().map(|entry| self.to_record(&entry)).collect();
        assert_contiguous(self.store.state().last, &records, io::ErrorKind::InvalidInput)?;
        self.store.write(Change::Append(records))?;
        #[cfg(feature = "testing")]
        if crate::bugs::active(crate::bugs::Bug::AcknowledgeBeforeFlush) {
            callback.io_completed(Ok(()));
            self.store.flush(Box::new(|_| ()));
            return Ok(());
        }
        self.store.flush(Box::new(move |result| callback.io_completed(result)));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<RaftLogId>) -> Result<(), io::Error> {
        // Not flushed: later appends become durable after it, and until then nothing relies on it.
        self.store.write(Change::TruncateAfter(last.map(Convert::convert)))
    }

    async fn purge(&mut self, upto: RaftLogId) -> Result<(), io::Error> {
        self.store.write(Change::Purge(upto.convert()))?;
        // Disk space becomes free only when the purge is on the disk. An error here also fails the next append.
        self.store.flush(Box::new(|_| ()));
        Ok(())
    }
}

impl<P: Platform> RaftLogReader<Types<P>> for LogAdapter<P> {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        read_entries(self.store.as_ref(), half_open(&range), usize::MAX)
    }

    async fn read_vote(&mut self) -> Result<Option<RaftVote>, io::Error> {
        Ok(self.store.state().vote.map(Convert::convert))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        read_entries(self.store.as_ref(), start..end, APPEND_BYTES)
    }

    async fn leader_bounded_stream<RB>(
        &mut self,
        leader: LeaderId,
        range: RB,
    ) -> impl Stream<Item = LeaderBoundedStreamResult<Types<P>>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        entry_stream(self.store.clone(), half_open(&range), move |store| {
            let vote: Option<RaftVote> = store.state().vote.map(Convert::convert);
            if vote.as_ref().is_some_and(|vote| *vote.leader_id() == leader && vote.is_committed()) {
                Ok(())
            } else {
                Err(LeaderBoundedStreamError::LeaderChanged(LeaderChanged::new(leader, vote)))
            }
        })
    }

    /// openraft collects this whole stream before it applies the first entry, and a follower's backlog can have hundreds of
    /// megabytes. So all proposals after the first `APPEND_BYTES` are left in the log (`Proposal::LEFT_IN_LOG`).
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let mut bytes = 0;
        entry_stream::<io::Error>(self.store.clone(), half_open(&range), |_| Ok(())).and_then(move |mut entry| {
            let pieces_before = bytes / APPEND_BYTES;
            if let EntryPayload::Normal(proposal) = &mut entry.payload {
                bytes += proposal.0.len();
                if pieces_before > 0 {
                    *proposal = Proposal::LEFT_IN_LOG;
                }
            }
            let ends_piece = bytes / APPEND_BYTES > pieces_before;
            async move {
                // Heartbeats share this thread.
                if ends_piece {
                    P::yield_now().await;
                }
                Ok(entry)
            }
        })
    }
}

/// Reads the entry again if its proposal was [left in the log](Proposal::LEFT_IN_LOG).
pub(super) fn with_proposal(store: &dyn LogStore, entry: Entry) -> io::Result<Entry> {
    if entry.payload != EntryPayload::Normal(Proposal::LEFT_IN_LOG) {
        return Ok(entry);
    }
    let index = entry.log_id.index();
    let stored =
        read_entries(store, index..index + 1, APPEND_BYTES)?.pop().filter(|stored| stored.log_id == entry.log_id);
    stored.ok_or_else(|| invalid(format!("log record {index} was deleted before it was applied; this node must stop")))
}

/// Streams entries piece by piece; `check` must succeed before and after each piece is read.
fn entry_stream<E: From<io::Error> + Send + 'static>(
    store: Arc<dyn LogStore>,
    range: Range<u64>,
    check: impl Fn(&dyn LogStore) -> Result<(), E> + Send + 'static,
) -> BoxStream<'static, Result<Entry, E>> {
    let mut next = range.start;
    let pieces = stream::iter(std::iter::from_fn(move || {
        if next >= range.end {
            return None;
        }
        let piece = check(store.as_ref()).and_then(|()| {
            let piece = read_entries(store.as_ref(), next..range.end, APPEND_BYTES)?;
            check(store.as_ref()).map(|()| piece)
        });
        next = match &piece {
            Ok(entries) => entries.last()?.log_id.index().saturating_add(1),
            Err(_) => range.end,
        };
        Some(piece.map(|entries| stream::iter(entries.into_iter().map(Ok))))
    }));
    pieces.try_flatten().boxed()
}

fn read_entries(store: &dyn LogStore, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
    if range.is_empty() {
        return Ok(Vec::new());
    }
    let records = store.read(range, bytes_max)?;
    assert_contiguous(None, &records, io::ErrorKind::InvalidData)?;
    records.iter().map(decode_entry).collect()
}

/// Checks that there is no gap and no step back, right before records are written and right after they are read.
fn assert_contiguous(last: Option<LogId>, records: &[Record], kind: io::ErrorKind) -> io::Result<()> {
    let ids = last.into_iter().chain(records.iter().map(|record| record.id));
    for (previous, next) in ids.clone().zip(ids.skip(1)) {
        if next.index != previous.index + 1 || next.term < previous.term {
            let reason = format!("log record {next} does not follow {previous}; this node must stop");
            return Err(io::Error::new(kind, reason));
        }
    }
    Ok(())
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

#[cfg(test)]
pub(super) mod tests;
