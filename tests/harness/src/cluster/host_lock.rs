//! Decides which tests may use this host at the same time.

use std::sync::LazyLock;

use tokio::sync::{Semaphore, SemaphorePermit, watch};

/// The number of clusters that run at the same time. Most of them only wait for something, on any number of cores.
const CLUSTERS: u32 = 6;
static PERMITS: Semaphore = Semaphore::const_new(CLUSTERS as usize);

/// The number of tests that share the host or wait for that.
static SHARING: LazyLock<watch::Sender<usize>> = LazyLock::new(|| watch::Sender::new(0));

/// A cluster holds this lock until it is dropped. Tests under load or with time measurements have the host to themselves;
/// all others share it.
#[derive(Debug)]
pub(super) struct HostLock {
    _permits: SemaphorePermit<'static>,
    _sharing: Option<Sharing>,
}

impl HostLock {
    pub(super) async fn shared() -> Self {
        let sharing = Some(Sharing::new());
        Self { _permits: PERMITS.acquire().await.expect("never closed"), _sharing: sharing }
    }

    /// Lets all tests go first that share the host. Otherwise, each of these would wait for the one before it, because
    /// the two kinds alternate in the list of tests.
    pub(super) async fn exclusive() -> Self {
        SHARING.subscribe().wait_for(|sharing| *sharing == 0).await.expect("never closed");
        Self { _permits: PERMITS.acquire_many(CLUSTERS).await.expect("never closed"), _sharing: None }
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
