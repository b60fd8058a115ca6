//! Stale disks: disks that were restored to an earlier state. A node on one has forgotten what it acknowledged, so its
//! votes and acknowledgements do not count, and it is notified to stop.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_limits::Run;
use quorate_node_platform::{Instant, Platform};
use serde::{Deserialize, Serialize};
use tokio::sync::SetOnce;

/// The interval between two notices to the same node.
const NOTICE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between two log messages about the same node.
const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// Evidence that a node's disk is stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StaleDisk {
    /// The cluster knows this run of the node, and the current run began from an earlier state.
    Run(Run),
    /// Its log lacks an entry that it had acknowledged to the leader.
    Log {
        /// It had acknowledged everything up to this index.
        acknowledged: u64,
        /// It now lacks the entry at this index, which is at most `acknowledged`.
        lacks: u64,
    },
}

impl StaleDisk {
    /// The message for the node itself, which runs as `mine`: what is wrong, and what to do.
    pub fn reason(&self, mine: Run) -> String {
        let what = match self {
            Self::Run(latest) if mine.boot < latest.boot => format!(
                "this is start {} of this node, but the cluster has already seen start {}: its data is an older copy, \
                 or another process was started with a copy of it",
                mine.boot, latest.boot
            ),
            Self::Run(latest) => format!(
                "another process has also made start {} with this node's data: one of the two has an older copy",
                latest.boot
            ),
            Self::Log { acknowledged, lacks } => format!(
                "this node had acknowledged the log up to entry {acknowledged}, but now lacks entry {lacks}: its data \
                 is an older copy"
            ),
        };
        format!(
            "{what}. It must not vote with this data: start it with an empty DATA_DIR, and it replaces its old member \
             and copies the state from the others"
        )
    }
}

/// When a node was last notified, and when that was last logged.
type LastNotice<P> = (Option<Instant<P>>, Option<Instant<P>>);

/// The nodes that were found to have a stale disk, and whether this node has one.
#[derive(Default)]
pub struct StaleDisks<P: Platform> {
    others: Mutex<BTreeMap<u64, LastNotice<P>>>,
    uncounted: AtomicU64,
    own: SetOnce<StaleDisk>,
}

impl<P: Platform> StaleDisks<P> {
    /// Records that a frame or an answer of `node` does not count. Returns whether it is time to notify the node.
    pub fn note(&self, node: u64, why: StaleDisk) -> bool {
        self.uncounted.fetch_add(1, Ordering::Relaxed);
        let (notify, log) = {
            let mut others = self.others.lock();
            let (notified, logged) = others.entry(node).or_default();
            (P::is_due(notified, NOTICE_INTERVAL), P::is_due(logged, LOG_INTERVAL))
        };
        if log {
            tracing::error!(
                node = format!("{node:016x}"),
                ?why,
                "its data is an older copy: its messages are ignored, and it is asked to stop; start it with an empty \
                 DATA_DIR"
            );
        }
        notify
    }

    /// The number of frames and answers that did not count.
    pub fn uncounted(&self) -> u64 {
        self.uncounted.load(Ordering::Relaxed)
    }

    /// Handles a notice from another member that this node has a stale disk. The node runs as `mine`, and `last` is the
    /// index of its last log entry. A late notice may be about an earlier start, on another copy of the disk.
    pub fn hear(&self, mine: Run, last: Option<u64>, why: StaleDisk) {
        let about_me = match why {
            StaleDisk::Run(latest) => mine.is_older_than(latest),
            StaleDisk::Log { lacks, .. } => last < Some(lacks),
        };
        if about_me {
            // The first evidence counts.
            let _ = self.own.set(why);
        }
    }

    /// Waits until this node's disk is known to be stale.
    pub async fn heard(&self) -> StaleDisk {
        *self.own.wait().await
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use quorate_node_platform::Tokio;

    use super::*;

    const MINE: Run = Run { boot: 5, name: 1 };

    #[tokio::test]
    async fn notice_about_a_later_run_is_accepted_an_earlier_one_is_ignored() {
        for (latest, is_accepted) in [
            (Run { boot: 6, name: 9 }, true),
            (Run { boot: 5, name: 9 }, true),
            (Run { boot: 5, name: 1 }, false),
            (Run { boot: 4, name: 9 }, false),
        ] {
            let disks = StaleDisks::<Tokio>::default();
            disks.hear(MINE, Some(9), StaleDisk::Run(latest));
            assert_eq!(disks.heard().now_or_never().is_some(), is_accepted, "{latest:?}");
        }
    }

    #[tokio::test]
    async fn notice_about_a_missing_entry_counts_only_while_it_is_missing() {
        for (last, is_accepted) in [(None, true), (Some(6), true), (Some(7), false), (Some(9), false)] {
            let disks = StaleDisks::<Tokio>::default();
            disks.hear(MINE, last, StaleDisk::Log { acknowledged: 9, lacks: 7 });
            assert_eq!(disks.heard().now_or_never().is_some(), is_accepted, "{last:?}");
        }
    }

    #[tokio::test]
    async fn node_on_a_stale_disk_is_notified_at_intervals_and_counted_each_time() {
        let disks = StaleDisks::<Tokio>::default();
        let why = StaleDisk::Log { acknowledged: 9, lacks: 7 };
        assert!(disks.note(3, why));
        assert!(!disks.note(3, why));
        assert!(disks.note(4, why));
        assert_eq!(disks.uncounted(), 3);
    }

    #[test]
    fn reason_names_the_evidence_and_the_remedy() {
        let remedy = ". It must not vote with this data: start it with an empty DATA_DIR, and it replaces its old \
                      member and copies the state from the others";
        let run = StaleDisk::Run(Run { boot: 7, name: 2 }).reason(MINE);
        let evidence = "this is start 5 of this node, but the cluster has already seen start 7: its data is an older copy, or \
             another process was started with a copy of it";
        assert_eq!(run, format!("{evidence}{remedy}"));
        for (why, part) in [
            (StaleDisk::Run(Run { boot: 5, name: 2 }), "another process has also made start 5 with this node's data"),
            (StaleDisk::Log { acknowledged: 9, lacks: 7 }, "acknowledged the log up to entry 9, but now lacks entry 7"),
        ] {
            let reason = why.reason(MINE);
            assert!(reason.contains(part) && reason.ends_with(remedy), "{reason}");
        }
    }
}
