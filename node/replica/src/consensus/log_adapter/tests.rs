use openraft::type_config::TypeConfigExt as _;
use parking_lot::Mutex;
use quorate_node_platform::Tokio;
use quorate_node_storage::{FlushDone, LogState, Vote};

use super::*;

type Adapter = LogAdapter<Tokio>;

/// An in-memory store without checks, so that a test can make it return invalid `records`.
#[derive(Default)]
pub(in crate::consensus) struct FakeLog {
    state: Mutex<LogState>,
    records: Mutex<Vec<Record>>,
    /// The error of each flush.
    failure: Option<io::ErrorKind>,
    drops_flushes: bool,
    reads: Mutex<Vec<Range<u64>>>,
    /// A vote that arrives during the next read.
    after_read: Mutex<Option<Vote>>,
}

impl LogStore for FakeLog {
    fn state(&self) -> LogState {
        *self.state.lock()
    }

    fn write(&self, change: Change) -> io::Result<()> {
        match change {
            Change::Append(records) => {
                self.state.lock().last = records.last().map(|record| record.id);
                self.records.lock().extend(records);
            }
            Change::Vote(vote) => self.state.lock().vote = Some(vote),
            Change::Committed(committed) => self.state.lock().committed = Some(committed),
            Change::TruncateAfter(_) | Change::Purge(_) => {}
        }
        Ok(())
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        self.reads.lock().push(range.clone());
        if let Some(vote) = self.after_read.lock().take() {
            self.write(Change::Vote(vote))?;
        }
        let mut bytes = 0;
        let mut read = Vec::new();
        for record in self.records.lock().iter().filter(|record| range.contains(&record.id.index)) {
            if !read.is_empty() && bytes >= bytes_max {
                break;
            }
            bytes += record.payload.len();
            read.push(record.clone());
        }
        Ok(read)
    }

    fn flush(&self, done: FlushDone) {
        if !self.drops_flushes {
            done(self.failure.map_or(Ok(()), |kind| Err(kind.into())));
        }
    }
}

fn entry(term: u64, index: u64, bytes: usize) -> Entry {
    let payload = EntryPayload::Normal(Proposal(vec![0; bytes].into()));
    Entry { log_id: LogId { term, index }.convert(), payload }
}

fn adapter(fake: FakeLog) -> (Arc<FakeLog>, Adapter) {
    let fake = Arc::new(fake);
    (fake.clone(), Adapter::new(fake, Arc::new(|_| ())))
}

fn indexes(entries: &[Entry]) -> Vec<u64> {
    entries.iter().map(|entry| entry.log_id.index()).collect()
}

async fn append(adapter: &mut Adapter, entries: Vec<Entry>) -> io::Result<()> {
    let (sender, receiver) = Types::<Tokio>::oneshot();
    adapter.append(entries, IOFlushed::signal(sender)).await?;
    receiver.await.unwrap()
}

#[tokio::test]
async fn observer_sees_each_appended_proposal() {
    let sizes = Arc::new(Mutex::new(Vec::new()));
    let observer = sizes.clone();
    let observer = Arc::new(move |proposal: &Proposal| observer.lock().push(proposal.0.len()));
    let mut adapter = Adapter::new(Arc::new(FakeLog::default()), observer);
    let blank = Entry { log_id: LogId { term: 1, index: 1 }.convert(), payload: EntryPayload::Blank };
    append(&mut adapter, vec![entry(1, 0, 3), blank, entry(1, 2, 5)]).await.unwrap();
    assert_eq!(*sizes.lock(), [3, 5]);
}

#[tokio::test]
async fn appended_entries_are_read_back() {
    let (_, mut adapter) = adapter(FakeLog::default());
    let entries = vec![entry(1, 0, 3), entry(1, 1, 0), entry(2, 2, 9)];
    append(&mut adapter, entries.clone()).await.unwrap();
    assert_eq!(adapter.try_get_log_entries(..).await.unwrap(), entries);
    assert_eq!(adapter.try_get_log_entries(1..=1).await.unwrap(), entries[1..2]);
    assert_eq!(adapter.try_get_log_entries(2..).await.unwrap(), entries[2..]);
}

#[tokio::test]
async fn entries_out_of_order_are_neither_appended_nor_returned() {
    let (fake, mut adapter) = adapter(FakeLog::default());
    append(&mut adapter, vec![entry(2, 0, 1)]).await.unwrap();
    let gap = append(&mut adapter, vec![entry(2, 2, 1)]).await.unwrap_err();
    assert_eq!(gap.to_string(), "log record 2 of term 2 does not follow 0 of term 2; this node must stop");
    let back = append(&mut adapter, vec![entry(2, 1, 1), entry(1, 2, 1)]).await.unwrap_err();
    assert_eq!(back.to_string(), "log record 2 of term 1 does not follow 1 of term 2; this node must stop");
    assert_eq!(fake.records.lock().len(), 1);
    let hole = adapter.to_record(&entry(2, 2, 1));
    fake.records.lock().push(hole);
    let gap = adapter.try_get_log_entries(..).await.unwrap_err();
    assert_eq!(gap.kind(), io::ErrorKind::InvalidData);
    assert_eq!(gap.to_string(), "log record 2 of term 2 does not follow 0 of term 2; this node must stop");
}

#[tokio::test]
async fn read_for_replication_is_limited_in_bytes() {
    let (_, mut adapter) = adapter(FakeLog::default());
    let large = APPEND_BYTES / 2;
    let entries = (5..10).map(|index| entry(1, index, large)).collect();
    append(&mut adapter, entries).await.unwrap();
    assert_eq!(indexes(&adapter.limited_get_log_entries(5, 10).await.unwrap()), [5, 6]);
    assert_eq!(indexes(&adapter.limited_get_log_entries(9, 10).await.unwrap()), [9]);
    assert!(adapter.limited_get_log_entries(7, 7).await.unwrap().is_empty());
}

#[tokio::test]
async fn backlog_is_read_in_pieces_and_only_the_first_stays_in_memory() {
    let (fake, mut adapter) = adapter(FakeLog::default());
    let entries: Vec<Entry> = (0..5).map(|index| entry(1, index, APPEND_BYTES / 2)).collect();
    append(&mut adapter, entries.clone()).await.unwrap();
    let streamed: Vec<Entry> = adapter.entries_stream(0..99).await.try_collect().await.unwrap();
    assert_eq!(*fake.reads.lock(), [0..99, 2..99, 4..99, 5..99]);
    assert_eq!(streamed[..2], entries[..2]);
    assert_eq!(streamed[2..], [2, 3, 4].map(|index| entry(1, index, 0)));
    let applied: Vec<Entry> = streamed.into_iter().map(|entry| with_proposal(&*fake, entry).unwrap()).collect();
    assert_eq!(applied, entries);
    for gone in [entry(2, 4, 0), entry(1, 5, 0)] {
        assert!(with_proposal(&*fake, gone).unwrap_err().to_string().contains("was deleted before it was applied"));
    }
}

#[tokio::test]
async fn stream_of_a_leader_ends_when_the_vote_changes() {
    let (fake, mut adapter) = adapter(FakeLog::default());
    let vote = Vote { term: 1, node: 7, committed: true };
    fake.write(Change::Vote(vote)).unwrap();
    append(&mut adapter, vec![entry(1, 0, APPEND_BYTES), entry(1, 1, 1)]).await.unwrap();
    let leader = LeaderId { term: 1, voted_for: 7 };
    let mut stream = adapter.leader_bounded_stream(leader, ..).await;
    assert_eq!(stream.next().await.unwrap().unwrap().log_id.index(), 0);
    *fake.after_read.lock() = Some(Vote { term: 2, ..vote });
    let changed = stream.next().await.unwrap().unwrap_err();
    assert!(matches!(changed, LeaderBoundedStreamError::LeaderChanged(_)), "{changed}");
    assert!(stream.next().await.is_none());
}

#[tokio::test]
async fn failed_flush_is_reported_as_an_error() {
    let (_, mut adapter) = adapter(FakeLog { failure: Some(io::ErrorKind::StorageFull), ..FakeLog::default() });
    let vote = Vote { term: 1, node: 7, committed: false }.convert();
    assert_eq!(append(&mut adapter, vec![entry(1, 0, 1)]).await.unwrap_err().kind(), io::ErrorKind::StorageFull);
    assert_eq!(adapter.save_vote(&vote).await.unwrap_err().kind(), io::ErrorKind::StorageFull);
}

#[tokio::test]
async fn vote_whose_flush_is_never_reported_is_an_error() {
    let (_, mut adapter) = adapter(FakeLog { drops_flushes: true, ..FakeLog::default() });
    let vote = Vote { term: 1, node: 7, committed: false }.convert();
    let error = adapter.save_vote(&vote).await.unwrap_err();
    assert_eq!(error.to_string(), "the log stopped before a vote was saved");
}
