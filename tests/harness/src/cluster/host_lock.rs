//! Decides which tests may use this host at the same time. It works within one test program.

use std::sync::LazyLock;

use tokio::sync::{Semaphore, SemaphorePermit, watch};

const PERMITS_MAX: u32 = 12;
static PERMITS: Semaphore = Semaphore::const_new(PERMITS_MAX as usize);

/// The number of tests that share the host or wait for that.
static SHARING: LazyLock<watch::Sender<usize>> = LazyLock::new(|| watch::Sender::new(0));

/// How much of the host a test uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Share {
    /// It mostly waits, so its nodes determine its weight: twelve single nodes, six clusters of three or four of five run
    /// at the same time on any number of cores.
    Small,
    /// It sends requests as fast as they are answered. Two of these, and one small cluster of three, run at the same
    /// time. Even a single node uses all CPU time that it gets then.
    Load,
    Whole,
}

/// A cluster holds this lock until it is dropped.
#[derive(Debug)]
pub(super) struct HostLock {
    _permits: SemaphorePermit<'static>,
    _sharing: Option<Sharing>,
}

impl HostLock {
    pub(super) async fn acquire(share: Share, nodes: u8) -> Self {
        let permits = match share {
            _ if super::checks_durations() => PERMITS_MAX,
            // A request for more permits than exist would wait forever.
            Share::Small => (u32::from(nodes) / 2 + 1).min(PERMITS_MAX),
            Share::Load => 5,
            Share::Whole => PERMITS_MAX,
        };
        let sharing = (share != Share::Whole).then(Sharing::new);
        if sharing.is_none() {
            // All tests go first that share the host. Otherwise, the host would run empty before each of these, because
            // the kinds alternate in the list of tests.
            SHARING.subscribe().wait_for(|sharing| *sharing == 0).await.expect("never closed");
        }
        Self { _permits: PERMITS.acquire_many(permits).await.expect("never closed"), _sharing: sharing }
    }
}

#[derive(Debug)]
struct Sharing;

impl Sharing {
    fn new() -> Self {
        SHARING.send_modify(|sharing| *sharing += 1);
        Self
    }
}

impl Drop for Sharing {
    fn drop(&mut self) {
        SHARING.send_modify(|sharing| *sharing -= 1);
    }
}
