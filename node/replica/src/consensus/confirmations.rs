//! Which followers have confirmed this node's leadership since a linearizable read began.
//!
//! openraft's `ReadIndex` does not prove that. It matches answers to appends by log id, and a commit notice has the same last log id
//! as the append before it. So an old answer counts for a notice that was created after the read began, and a leader that was
//! paused or cut off would read its state although it has a successor. Here each answer counts only for its own append.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use quorate_node_platform::wait_until;
use tokio::sync::Notify;

/// Orders the beginnings of reads and appends on this node, without a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SequenceNumber(u64);

#[derive(Debug, Default)]
pub(super) struct Confirmations {
    next: AtomicU64,
    /// For each follower, the term and the number of the latest append in which it accepted this node as its leader.
    latest: Mutex<BTreeMap<u64, (u64, SequenceNumber)>>,
    changed: Notify,
}

impl Confirmations {
    /// A number that is higher than all before it. Take it before an append is sent, and when a read begins.
    pub fn next_number(&self) -> SequenceNumber {
        SequenceNumber(self.next.fetch_add(1, Ordering::SeqCst))
    }

    /// Records that `follower` has answered the append `sent` of `term`, and knew no higher vote.
    pub fn note(&self, follower: u64, term: u64, sent: SequenceNumber) {
        self.latest
            .lock()
            .entry(follower)
            .and_modify(|latest| *latest = (term, sent).max(*latest))
            .or_insert((term, sent));
        self.changed.notify_waiters();
    }

    /// Waits until `are_enough` accepts the followers that have answered an append of `term` that was sent after `began`.
    pub async fn wait(&self, term: u64, began: SequenceNumber, are_enough: impl Fn(BTreeSet<u64>) -> bool) {
        wait_until(&self.changed, || are_enough(self.since(term, began)).then_some(())).await;
    }

    fn since(&self, term: u64, began: SequenceNumber) -> BTreeSet<u64> {
        let latest = self.latest.lock();
        latest.iter().filter(|(_, (led, sent))| *led == term && *sent > began).map(|(follower, _)| *follower).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_append_of_the_same_term_that_was_sent_after_the_read_confirms_it() {
        let confirmations = Confirmations::default();
        let [before, read, after] = [(); 3].map(|()| confirmations.next_number());
        confirmations.note(1, 7, before);
        confirmations.note(2, 8, after);
        confirmations.note(3, 7, after);
        assert_eq!(confirmations.since(7, read), BTreeSet::from([3]));
    }

    #[test]
    fn late_answer_to_an_earlier_append_takes_no_confirmation_back() {
        let confirmations = Confirmations::default();
        let [before, read, after] = [(); 3].map(|()| confirmations.next_number());
        confirmations.note(1, 7, after);
        confirmations.note(1, 7, before);
        assert_eq!(confirmations.since(7, read), BTreeSet::from([1]));
    }
}
