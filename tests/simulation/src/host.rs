//! A simulated host. Its monotonic clock may be fast or slow, its wall clock wrong, and its processes can be paused.
//!
//! [`HostRuntime`] is the simulator's runtime with the clock of a host. A task belongs to the same host as the task
//! that spawned it; [`Host::run`] runs the first one. Network, clients, nemesis and oracles belong to no host. They use
//! true time and are never paused.

use std::cell::RefCell;
use std::fmt;
use std::future::Future;
use std::io;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::future::BoxFuture;
use openraft::OptionalSend;
use openraft_rt::{AsyncRuntime, Instant};
use parking_lot::Mutex;
use quorate_node_platform::testing::{SimInstant, SimRuntime};

use super::wall_clock::WallClock;

/// The rate of an accurate clock, in thousandths.
pub const TRUE_RATE: u64 = 1000;
/// Clocks start at 24 hours, so that code can subtract from the first instants.
const CLOCK_START: Duration = Duration::from_hours(24);

thread_local! {
    static CURRENT: RefCell<Option<Arc<Host>>> = const { RefCell::new(None) };
}

/// One run of a host. Its tasks make progress unless it is paused.
pub struct Host {
    rate: u64,
    wall_clock: Arc<WallClock>,
    paused: Mutex<Option<Vec<Waker>>>,
}

impl Host {
    /// A host whose monotonic clock advances by `rate` while true time advances by 1000.
    pub fn new(rate: u64, wall_clock: Arc<WallClock>) -> Arc<Self> {
        Arc::new(Self { rate, wall_clock, paused: Mutex::default() })
    }

    /// Pauses its processes, as SIGSTOP does. Its tasks do not run, while time and network continue.
    pub fn pause(&self) {
        self.paused.lock().get_or_insert_default();
    }

    /// Resumes its processes, as SIGCONT does.
    pub fn resume(&self) {
        let waiting = self.paused.lock().take();
        waiting.into_iter().flatten().for_each(Waker::wake);
    }

    pub fn is_paused(&self) -> bool {
        self.paused.lock().is_some()
    }

    /// Returns whether the host is paused. If it is, the task is woken when the host continues.
    fn park_if_paused(&self, cx: &Context<'_>) -> bool {
        let mut paused = self.paused.lock();
        let Some(waiting) = paused.as_mut() else { return false };
        if !waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
            waiting.push(cx.waker().clone());
        }
        true
    }

    /// Runs a future on this host.
    pub fn run<'a, F: Future + Send + 'a>(self: &Arc<Self>, future: F) -> HostFuture<'a, F::Output> {
        HostFuture { host: Some(Arc::clone(self)), future: Box::pin(future) }
    }

    /// Calls `what` on this host immediately, even if the host is paused. Tests use it to inspect a node from outside.
    pub fn run_now<T>(self: &Arc<Self>, what: impl FnOnce() -> T) -> T {
        with_current_host(Some(Arc::clone(self)), what)
    }
}

/// Calls `what` outside of any host. Tasks that it spawns belong to no host either.
pub fn outside_hosts<T>(what: impl FnOnce() -> T) -> T {
    with_current_host(None, what)
}

fn with_current_host<T>(host: Option<Arc<Host>>, what: impl FnOnce() -> T) -> T {
    /// Restores the thread's previous host, even if `what` panics.
    struct Restore(Option<Arc<Host>>);
    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0.take());
        }
    }
    let _restore = Restore(CURRENT.replace(host));
    what()
}

fn current() -> Option<Arc<Host>> {
    CURRENT.with_borrow(Clone::clone)
}

/// What the current host's wall clock shows.
pub fn wall_clock() -> u64 {
    current().expect("only a host has a wall clock").wall_clock.now()
}

fn rate() -> u64 {
    CURRENT.with_borrow(|host| host.as_ref().map_or(TRUE_RATE, |host| host.rate))
}

/// A future that runs on a host, or on none.
pub struct HostFuture<'a, T> {
    host: Option<Arc<Host>>,
    future: BoxFuture<'a, T>,
}

impl<T> Future for HostFuture<'_, T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        if self.host.as_ref().is_some_and(|host| host.park_if_paused(cx)) {
            return Poll::Pending;
        }
        with_current_host(self.host.clone(), || self.future.as_mut().poll(cx))
    }
}

/// A time on the current host's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostInstant(Duration);

impl HostInstant {
    /// The true time at which the current host's clock will show this time.
    fn in_true_time(self) -> SimInstant {
        let shown = self.0.saturating_sub(CLOCK_START).as_nanos();
        let at = u64::try_from((shown * u128::from(TRUE_RATE)).div_ceil(u128::from(rate()))).unwrap_or(u64::MAX);
        let now = SimInstant::now();
        let ahead = Duration::from_nanos(at).saturating_sub(now.elapsed_since_start());
        // No run lasts a year, so a longer wait makes no difference.
        now + ahead.min(Duration::from_hours(24 * 365))
    }
}

impl Instant for HostInstant {
    fn now() -> Self {
        let elapsed = SimInstant::now().elapsed_since_start().as_nanos() * u128::from(rate()) / u128::from(TRUE_RATE);
        Self(CLOCK_START + Duration::from_nanos(u64::try_from(elapsed).unwrap()))
    }

    fn checked_add(&self, span: Duration) -> Option<Self> {
        self.0.checked_add(span).map(Self)
    }

    fn checked_sub(&self, span: Duration) -> Option<Self> {
        self.0.checked_sub(span).map(Self)
    }
}

impl Add<Duration> for HostInstant {
    type Output = Self;

    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(span))
    }
}

impl AddAssign<Duration> for HostInstant {
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl Sub<Duration> for HostInstant {
    type Output = Self;

    fn sub(self, span: Duration) -> Self {
        Self(self.0.checked_sub(span).unwrap())
    }
}

impl SubAssign<Duration> for HostInstant {
    fn sub_assign(&mut self, span: Duration) {
        *self = *self - span;
    }
}

impl Sub for HostInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

/// The simulator's runtime, with the current host's clock.
pub struct HostRuntime(SimRuntime);

impl fmt::Debug for HostRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl AsyncRuntime for HostRuntime {
    type JoinError = <SimRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <SimRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <SimRuntime as AsyncRuntime>::Sleep;
    type Instant = HostInstant;
    type TimeoutError = <SimRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <SimRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <SimRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <SimRuntime as AsyncRuntime>::Mpsc;
    type Watch = <SimRuntime as AsyncRuntime>::Watch;
    type Oneshot = <SimRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <SimRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        SimRuntime::spawn(HostFuture { host: current(), future: Box::pin(future) })
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Self::sleep_until(HostInstant::now() + duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        SimRuntime::sleep_until(deadline.in_true_time())
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        Self::timeout_at(HostInstant::now() + duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        SimRuntime::timeout_at(deadline.in_true_time(), future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        SimRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        SimRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(SimRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }

    fn spawn_blocking<F, T>(f: F) -> impl Future<Output = Result<T, io::Error>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        SimRuntime::spawn_blocking(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_and_timers_run_at_the_rate_of_their_host() {
        SimRuntime::with_seed(0).block_on(async {
            let host = Host::new(1100, Arc::default());
            let started = SimInstant::now();
            let shown = host.run(async {
                let before = HostInstant::now();
                HostRuntime::sleep(Duration::from_secs(11)).await;
                HostInstant::now() - before
            });
            assert_eq!(shown.await, Duration::from_secs(11));
            assert_eq!(SimInstant::now() - started, Duration::from_secs(10));
            let timed_out =
                host.run(async { HostRuntime::timeout(Duration::from_secs(11), std::future::pending::<()>()).await });
            assert!(timed_out.await.is_err());
            assert_eq!(SimInstant::now() - started, Duration::from_secs(20));
        });
    }

    #[test]
    fn tasks_of_a_paused_host_continue_later_with_the_current_time() {
        SimRuntime::with_seed(0).block_on(async {
            let host = Host::new(TRUE_RATE, Arc::default());
            // A task that is spawned by code on a host belongs to that host.
            let task = host.run_now(|| {
                HostRuntime::spawn(async {
                    HostRuntime::sleep(Duration::from_secs(1)).await;
                    SimInstant::now()
                })
            });
            let started = SimInstant::now();
            // The task must be asleep before its host is paused.
            HostRuntime::sleep(Duration::from_millis(500)).await;
            host.pause();
            HostRuntime::sleep(Duration::from_secs(10)).await;
            host.resume();
            assert_eq!(task.await.unwrap() - started, Duration::from_millis(10_500));
            assert!(!host.is_paused());
        });
    }
}
