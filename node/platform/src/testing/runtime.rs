//! The simulation's async runtime: the same seed always gives the same run.

use std::panic::AssertUnwindSafe;
use std::rc::Rc;
use std::time::Duration;
use std::{fmt, io};

use futures::FutureExt as _;
use futures::channel::oneshot;
use openraft_rt::{AsyncRuntime, Instant as _, OptionalSend};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};
use rand::SeedableRng as _;
use rand::rngs::Xoshiro256PlusPlus;

use super::executor::Executor;
use super::time::{SimInstant, Sleep, Timeout};
use super::watch::OrderedWatch;

pub struct SimRuntime(Rc<Executor>);

impl SimRuntime {
    pub fn with_seed(seed: u64) -> Self {
        Self(Executor::new(seed))
    }
}

impl Drop for SimRuntime {
    fn drop(&mut self) {
        self.0.drop_tasks();
    }
}

impl fmt::Debug for SimRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimRuntime at {:?}", self.0.now.get())
    }
}

impl AsyncRuntime for SimRuntime {
    type JoinError = oneshot::Canceled;
    type JoinHandle<T: OptionalSend + 'static> = oneshot::Receiver<T>;
    type Sleep = Sleep;
    type Instant = SimInstant;
    type TimeoutError = &'static str;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;
    /// Unlike `SmallRng`, it gives the same numbers on every platform and in every version of `rand`.
    type ThreadLocalRng = Xoshiro256PlusPlus;
    type Mpsc = TokioMpsc;
    type Watch = OrderedWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let (sender, handle) = oneshot::channel();
        let task = AssertUnwindSafe(future).catch_unwind().map(|result| drop(result.map(|output| sender.send(output))));
        Executor::current().spawn(task.boxed());
        handle
    }

    fn sleep(span: Duration) -> Sleep {
        Sleep::until(SimInstant::now() + span)
    }

    fn sleep_until(deadline: SimInstant) -> Sleep {
        Sleep::until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(span: Duration, future: F) -> Timeout<F> {
        Timeout { future, deadline: Self::sleep(span) }
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: SimInstant, future: F) -> Timeout<F> {
        Timeout { future, deadline: Sleep::until(deadline) }
    }

    /// Nothing aborts a task, so only a panic leaves it without a result.
    fn is_panic(_: &oneshot::Canceled) -> bool {
        true
    }

    fn thread_rng() -> Xoshiro256PlusPlus {
        Xoshiro256PlusPlus::from_rng(&mut *Executor::current().random.borrow_mut())
    }

    fn new(_threads: usize) -> Self {
        Self::with_seed(0)
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }

    /// An ordinary task, because another thread would make the order random.
    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        Self::spawn(async { work() }).map(|result| result.map_err(|_| io::Error::other("the task panicked")))
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use super::*;

    #[test]
    fn passes_the_suite_for_runtimes_of_openraft() {
        openraft_rt::testing::Suite::<SimRuntime>::test_all();
    }

    #[test]
    #[should_panic(expected = "busy loop")]
    fn busy_loop_is_reported() {
        SimRuntime::with_seed(0).block_on(std::future::poll_fn(|context| {
            context.waker().wake_by_ref();
            Poll::<()>::Pending
        }));
    }

    #[test]
    #[should_panic(expected = "deadlock")]
    fn wait_that_nothing_can_end_is_reported() {
        SimRuntime::with_seed(0).block_on(std::future::pending::<()>());
    }
}
