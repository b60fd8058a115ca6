//! After each commit, openraft notifies every follower in an append without entries. The next entry or heartbeat carries the
//! same news. So the notice is left out after a small entry of plain decisions, which nobody on a follower waits for.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::stream::{self, Stream, StreamExt as _};
use openraft_rt::AsyncRuntime as _;
use quorate_node_platform::{Platform, wait_until};
use tokio::sync::Notify;

use crate::peers::raft::Append;

/// How long a needed notice waits for the next entry. That saves half of all messages while requests follow each other.
const DELAY: Duration = Duration::from_millis(2);

/// The last log entry that followers should apply without waiting for a heartbeat.
#[derive(Default)]
pub(super) struct NeededCommit {
    index: AtomicU64,
    raised: Notify,
}

impl NeededCommit {
    pub fn raise(&self, index: u64) {
        if self.index.fetch_max(index, Ordering::SeqCst) < index {
            self.raised.notify_waiters();
        }
    }

    async fn beyond(&self, known: Option<u64>) {
        wait_until(&self.raised, || (Some(self.index.load(Ordering::SeqCst)) > known).then_some(())).await;
    }
}

/// Leaves out each append that `may_wait`, if another follows before it is `needed`, or within [`DELAY`] of that.
pub(super) fn merge<P: Platform>(
    appends: impl Stream<Item = Append> + Unpin + Send,
    needed: Arc<NeededCommit>,
    may_wait: impl FnMut(&Append) -> bool + Send,
) -> impl Stream<Item = Append> + Send {
    stream::unfold((appends.fuse(), needed, may_wait, None), |(mut appends, needed, mut may_wait, known)| async move {
        let mut append = appends.next().await?;
        if may_wait(&append) {
            let replace = async {
                while let Some(next) = appends.next().await {
                    append = next;
                    if !may_wait(&append) {
                        break;
                    }
                }
            };
            let due = async {
                needed.beyond(known).await;
                P::sleep(DELAY).await;
            };
            P::Rt::select2(replace, due).await;
        }
        let known = append.commit.map(|id| id.index);
        Some((append, (appends, needed, may_wait, known)))
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::channel::mpsc;
    use quorate_node_platform::testing::{Virtual, in_virtual_time};
    use quorate_node_storage::{LogId, Record, Vote};

    use super::*;

    fn notice(index: u64) -> Append {
        let vote = Vote { term: 1, node: 1, committed: true };
        Append { vote, prev: None, commit: Some(LogId { term: 1, index }), records: Vec::new() }
    }

    fn entry_after(index: u64) -> Append {
        let record = Record { id: LogId { term: 1, index: index + 1 }, payload: Bytes::new() };
        Append { records: vec![record], ..notice(index) }
    }

    #[test]
    fn notice_is_sent_only_if_it_is_the_first_or_needed_and_no_entry_follows() {
        in_virtual_time(async {
            let (sender, appends) = mpsc::unbounded();
            let needed = Arc::<NeededCommit>::default();
            let mut merged = merge::<Virtual>(appends, Arc::clone(&needed), |it| it.records.is_empty()).boxed();
            // Returns the commit index and the number of records of what is sent within a minute.
            let mut sent_after = async |appends: Vec<Append>, needed_index| {
                for append in appends {
                    sender.unbounded_send(append).unwrap();
                }
                needed.raise(needed_index);
                let sent = Virtual::timeout(Duration::from_mins(1), merged.next()).await??;
                Some((sent.commit?.index, sent.records.len()))
            };
            assert_eq!(sent_after(vec![notice(1)], 0).await, Some((1, 0)));
            assert_eq!(sent_after(vec![notice(2), notice(3), entry_after(3)], 3).await, Some((3, 1)));
            assert_eq!(sent_after(vec![notice(4)], 3).await, None);
            // The leader may apply an entry before openraft has produced its notice.
            assert_eq!(sent_after(vec![], 5).await, Some((4, 0)));
            assert_eq!(sent_after(vec![notice(5)], 5).await, Some((5, 0)));
            assert_eq!(sent_after(vec![notice(6)], 5).await, None);
        });
    }
}
