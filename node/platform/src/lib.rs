//! The runtime on which the node's code runs: tokio in the product, a seeded simulator in tests.
//!
//! It also has the two things that storage and network share: the [`ClusterId`] and the histograms of [`step_times`].
//! [`os`] has what differs between operating systems. This crate must not know limits or Raft.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

use std::fmt::Debug;
use std::future::{Future, poll_fn};
use std::sync::LazyLock;
use std::task::Poll;
use std::time::{Duration, SystemTime};

use openraft_rt::{AsyncRuntime, Instant as _};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Notify;

mod cluster_id;
pub mod os;
pub mod step_times;
#[cfg(feature = "testing")]
pub mod testing;

pub use cluster_id::ClusterId;

/// Provides tasks, timers, the monotonic clock and randomness.
///
/// The code below the APIs stays deterministic if it follows these rules: no other source of time or randomness, no
/// `tokio::select!` without `biased`, no `tokio::sync::watch` (it wakes in random order), no map with a random hasher
/// whose order has an effect, and no blocking call outside the storage traits.
pub trait Platform: Copy + Debug + Default + Eq + Ord + Send + Sync + 'static {
    type Rt: AsyncRuntime;

    /// Starts a task in the background, whose result is discarded.
    fn spawn<T>(future: T)
    where
        T: Future<Output = ()> + Send + 'static,
    {
        // Dropping the handle leaves the task running.
        drop(Self::Rt::spawn(future));
    }

    fn sleep(span: Duration) -> <Self::Rt as AsyncRuntime>::Sleep {
        Self::Rt::sleep(span)
    }

    /// Sleeps between two rounds of a task that polls, for at most `interval`.
    fn next_round(interval: Duration) -> <Self::Rt as AsyncRuntime>::Sleep {
        Self::sleep(interval)
    }

    fn now() -> Instant<Self> {
        Instant::<Self>::now()
    }

    /// The host's date, in nanoseconds since 1970. It may be wrong and may jump, so nothing depends on it unless a
    /// majority of the voters agrees.
    fn wall_clock() -> u64;

    /// A clock that advances only while the host is suspended, when [`now`](Self::now) stands still. Two results may
    /// differ by less than a millisecond although it was not suspended. Simulated hosts never are.
    fn suspended() -> Duration {
        Duration::ZERO
    }

    /// Whether `interval` has passed since this last returned true for `last`.
    fn is_due(last: &mut Option<Instant<Self>>, interval: Duration) -> bool {
        let now = Self::now();
        let is_due = last.is_none_or(|last| now.saturating_duration_since(last) >= interval);
        if is_due {
            *last = Some(now);
        }
        is_due
    }

    /// Waits for `future` for at most `span`; `None` if the time ran out.
    fn timeout<F: Future + Send>(span: Duration, future: F) -> impl Future<Output = Option<F::Output>> + Send
    where
        F::Output: Send,
    {
        async move { Self::Rt::timeout(span, future).await.ok() }
    }

    /// Lets other tasks run.
    fn yield_now() -> impl Future<Output = ()> + Send {
        let mut has_yielded = false;
        poll_fn(move |context| {
            if has_yielded {
                return Poll::Ready(());
            }
            has_yielded = true;
            context.waker().wake_by_ref();
            Poll::Pending
        })
    }

    fn random() -> u64 {
        use rand::Rng as _;
        Self::Rt::thread_rng().next_u64()
    }
}

/// The maximum number of times that [`others_first`] lets other tasks run.
const TURNS_MAX: usize = 8;

/// Lets other tasks run as long as they increase `count`. So what has already arrived, on any connection, shares one
/// message or entry instead of having one each. Costs nothing on an idle node.
pub async fn others_first<P: Platform>(count: impl Fn() -> usize) {
    let mut before = count();
    for _ in 0..TURNS_MAX {
        P::yield_now().await;
        let now = count();
        if now <= before {
            return;
        }
        before = now;
    }
}

/// Runs work that may take longer than a heartbeat. Another thread takes over the other tasks meanwhile.
pub fn long_work<T>(work: impl FnOnce() -> T) -> T {
    let has_threads = Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if has_threads { tokio::task::block_in_place(work) } else { work() }
}

/// A point in time of the platform's monotonic clock.
pub type Instant<P> = <<P as Platform>::Rt as AsyncRuntime>::Instant;

/// Waits until `find` returns something. `changed` must be notified after each change of what `find` reads.
pub async fn wait_until<T>(changed: &Notify, mut find: impl FnMut() -> Option<T>) -> T {
    loop {
        let mut notified = std::pin::pin!(changed.notified());
        // Register before reading, so that no change in between is missed.
        notified.as_mut().enable();
        if let Some(found) = find() {
            return found;
        }
        notified.await;
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tokio;

impl Platform for Tokio {
    type Rt = openraft_rt_tokio::TokioRuntime;

    fn wall_clock() -> u64 {
        #[cfg(feature = "testing")]
        if let Some(date) = testing::wall_clock() {
            return date;
        }
        let since_1970 = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        since_1970.as_nanos().try_into().unwrap_or(u64::MAX)
    }

    fn suspended() -> Duration {
        os::os().suspended()
    }

    /// Rounds begin at multiples of their interval, so that all tasks of an idle node share their wake-ups.
    fn next_round(interval: Duration) -> <Self::Rt as AsyncRuntime>::Sleep {
        static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
        #[cfg(feature = "testing")]
        if testing::wall_clock().is_some() {
            // Virtual time must not depend on the real clock.
            return Self::sleep(interval);
        }
        let over = ORIGIN.elapsed().as_nanos() % interval.as_nanos().max(1);
        Self::sleep(interval.saturating_sub(Duration::from_nanos_u128(over)))
    }

    /// Also looks for new messages on all connections.
    fn yield_now() -> impl Future<Output = ()> + Send {
        tokio::task::yield_now()
    }
}
