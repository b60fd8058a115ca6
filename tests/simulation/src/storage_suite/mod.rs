//! The tests that every store must pass: openraft's storage suite, and our own contracts where they require more.
//!
//! They run on the product's files and on the simulator's model.

use std::io;
use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::channel::oneshot;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use quorate_node_platform::Platform;
use quorate_node_replica::consensus::openraft_side::{LogAdapter, Types};
use quorate_node_storage::{Change, LogId, LogState, LogStore, Record, Vote};

mod machine;
pub mod snapshots;

use machine::SuiteMachine;

/// An empty store, and a guard that must live as long as the store.
pub type Opened<G> = (G, Arc<dyn LogStore>);

struct Builder<P, F> {
    open: F,
    platform: PhantomData<P>,
}

impl<P, G, F> StoreBuilder<Types<P>, LogAdapter<P>, SuiteMachine<P>, G> for Builder<P, F>
where
    P: Platform,
    G: Send + Sync,
    F: Fn() -> Opened<G> + Send + Sync,
{
    async fn build(&self) -> Result<(G, LogAdapter<P>, SuiteMachine<P>), StorageError<Types<P>>> {
        let (guard, store) = (self.open)();
        Ok((guard, LogAdapter::new(store, Arc::new(|_| ())), SuiteMachine::default()))
    }
}

/// Runs openraft's suite, through the product's adapter, on stores from `open`. Each of these must be empty. The suite
/// gets a minimal state machine.
pub async fn openraft_suite<P: Platform, G: Send + Sync>(open: impl Fn() -> Opened<G> + Send + Sync) {
    let builder = Builder { open, platform: PhantomData::<P> };
    Suite::test_all(builder).await.unwrap();
}

/// Runs our own contract on stores from `open`. Each of these must be empty.
pub async fn own_contract<G>(open: impl Fn() -> Opened<G>) {
    truncating_beyond_the_end_changes_nothing(&*open().1);
    purging_beyond_the_end_moves_the_end(&*open().1).await;
    committed_position_is_only_a_hint(&*open().1);
    votes_replace_each_other(&*open().1);
    reads_are_limited_in_bytes(&*open().1);
    flushes_are_all_reported(&*open().1).await;
}

pub fn id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

/// A record with a payload that differs for each position.
pub fn record(term: u64, index: u64) -> Record {
    Record { id: id(term, index), payload: Bytes::from(format!("payload {index} of term {term}")) }
}

pub fn records(term: u64, indexes: std::ops::Range<u64>) -> Vec<Record> {
    indexes.map(|index| record(term, index)).collect()
}

/// Starts a flush immediately, and returns a future of its result. If the store never reports a result, that is an
/// error too.
pub fn flush(store: &dyn LogStore) -> impl Future<Output = io::Result<()>> + Send + use<> {
    let (sender, receiver) = oneshot::channel();
    store.flush(Box::new(move |result| drop(sender.send(result))));
    receiver.map(|reported| reported.unwrap_or_else(|_| Err(io::Error::other("never reported"))))
}

fn truncating_beyond_the_end_changes_nothing(store: &dyn LogStore) {
    store.write(Change::TruncateAfter(None)).unwrap();
    store.write(Change::Append(records(1, 0..3))).unwrap();
    store.write(Change::TruncateAfter(Some(id(1, 2)))).unwrap();
    store.write(Change::TruncateAfter(Some(id(1, 7)))).unwrap();
    assert_eq!(store.state().last, Some(id(1, 2)));
    store.write(Change::TruncateAfter(Some(id(1, 0)))).unwrap();
    store.write(Change::Append(records(2, 1..3))).unwrap();
    let expected: Vec<_> = [record(1, 0)].into_iter().chain(records(2, 1..3)).collect();
    assert_eq!(store.read(0..9, usize::MAX).unwrap(), expected);
}

async fn purging_beyond_the_end_moves_the_end(store: &dyn LogStore) {
    store.write(Change::Append(records(1, 0..3))).unwrap();
    store.write(Change::Purge(id(2, 9))).unwrap();
    let purged = LogState { purged: Some(id(2, 9)), last: Some(id(2, 9)), ..LogState::default() };
    assert_eq!(store.state(), purged);
    store.write(Change::Purge(id(1, 1))).unwrap();
    assert_eq!(store.state(), purged, "purging less than before");
    flush(store).await.unwrap();
    store.write(Change::Append(records(2, 10..12))).unwrap();
    assert_eq!(store.read(0..99, usize::MAX).unwrap(), records(2, 10..12));
}

fn committed_position_is_only_a_hint(store: &dyn LogStore) {
    store.write(Change::Committed(id(1, 0))).unwrap();
    assert_eq!(store.state().committed, None, "nothing to commit");
    store.write(Change::Append(records(1, 0..3))).unwrap();
    store.write(Change::Committed(id(1, 1))).unwrap();
    store.write(Change::Committed(id(1, 9))).unwrap();
    store.write(Change::Committed(id(1, 0))).unwrap();
    assert_eq!(store.state().committed, Some(id(1, 1)));
}

fn votes_replace_each_other(store: &dyn LogStore) {
    for (term, node, committed) in [(1, 1, false), (1, 1, true), (2, 3, false), (2, 1, true), (2, 1, true)] {
        let vote = Vote { term, node, committed };
        store.write(Change::Vote(vote)).unwrap();
        assert_eq!(store.state().vote, Some(vote));
    }
}

fn reads_are_limited_in_bytes(store: &dyn LogStore) {
    let all = records(1, 0..5);
    store.write(Change::Append(all.clone())).unwrap();
    let two = all[0].payload.len() + all[1].payload.len();
    assert_eq!(store.read(0..5, 0).unwrap(), all[..1]);
    assert_eq!(store.read(0..5, two).unwrap(), all[..2]);
    assert_eq!(store.read(0..5, two + 1).unwrap(), all[..3]);
    assert_eq!(store.read(3..5, usize::MAX).unwrap(), all[3..]);
    assert_eq!(store.read(4..99, 1).unwrap(), all[4..]);
}

async fn flushes_are_all_reported(store: &dyn LogStore) {
    let flushes: Vec<_> = (0..100)
        .map(|index| {
            store.write(Change::Append(vec![record(1, index)])).unwrap();
            flush(store)
        })
        .collect();
    for result in futures::future::join_all(flushes).await {
        result.unwrap();
    }
}

#[cfg(test)]
mod tests {
    use openraft_rt::AsyncRuntime as _;
    use quorate_node_platform::Tokio;
    use quorate_node_platform::testing::SimRuntime;
    use quorate_node_storage::{FileLog, FileSnapshotStore};
    use tempfile::TempDir;

    use super::*;
    use crate::Sim;
    use crate::disk::SimDisk;

    fn files() -> Opened<TempDir> {
        let folder = tempfile::tempdir().unwrap();
        let log = FileLog::open(folder.path()).unwrap();
        (folder, Arc::new(log))
    }

    fn model() -> Opened<()> {
        ((), SimDisk::default().open().log)
    }

    #[tokio::test]
    async fn log_files_pass_the_openraft_suite() {
        openraft_suite::<Tokio, _>(files).await;
    }

    #[tokio::test]
    async fn log_files_fulfil_the_log_contract() {
        own_contract(files).await;
    }

    #[tokio::test]
    async fn snapshot_files_fulfil_the_snapshot_contract() {
        let folder = tempfile::tempdir().unwrap();
        let store = FileSnapshotStore::open(folder.path()).unwrap();
        snapshots::snapshot_contract(&store).await;
        let names: Vec<_> = folder.path().read_dir().unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(names, ["snapshot.bin"], "nothing else is left");
    }

    #[test]
    fn simulated_snapshots_fulfil_the_snapshot_contract() {
        let contract = async { snapshots::snapshot_contract(&*SimDisk::default().open().snapshots).await };
        SimRuntime::with_seed(1).block_on(contract);
    }

    #[test]
    fn simulated_log_passes_the_openraft_suite() {
        SimRuntime::with_seed(1).block_on(openraft_suite::<Sim, _>(model));
    }

    #[test]
    fn simulated_log_fulfils_the_log_contract() {
        SimRuntime::with_seed(1).block_on(own_contract(model));
    }
}
