//! The virtual clock and its timers.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use openraft_rt::Instant;
use pin_project_lite::pin_project;

use super::executor::{Executor, TimerKey};

/// What the clock shows at the start. It is not zero, so that code can subtract from the first instants.
const START: Duration = Duration::from_hours(24);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SimInstant(Duration);

impl SimInstant {
    /// `None` outside of the runtime.
    pub fn try_now() -> Option<Self> {
        Executor::try_current().map(|_| Self::now())
    }

    pub fn elapsed_since_start(self) -> Duration {
        self.0.saturating_sub(START)
    }
}

impl Instant for SimInstant {
    fn now() -> Self {
        Self(START) + Executor::current().now.get()
    }

    fn checked_add(&self, span: Duration) -> Option<Self> {
        self.0.checked_add(span).map(Self)
    }

    fn checked_sub(&self, span: Duration) -> Option<Self> {
        self.0.checked_sub(span).map(Self)
    }
}

impl Add<Duration> for SimInstant {
    type Output = Self;

    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(span))
    }
}

impl AddAssign<Duration> for SimInstant {
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl Sub<Duration> for SimInstant {
    type Output = Self;

    fn sub(self, span: Duration) -> Self {
        self.checked_sub(span).expect("an instant is at most a day before the start")
    }
}

impl SubAssign<Duration> for SimInstant {
    fn sub_assign(&mut self, span: Duration) {
        *self = *self - span;
    }
}

impl Sub for SimInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

pub struct Sleep(TimerKey);

impl Sleep {
    pub(super) fn until(deadline: SimInstant) -> Self {
        Self((deadline.elapsed_since_start(), Executor::current().next_id()))
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let executor = Executor::current();
        let (deadline, _) = self.0;
        if executor.now.get() >= deadline {
            return Poll::Ready(());
        }
        executor.timers.borrow_mut().insert(self.0, context.waker().clone());
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(executor) = Executor::try_current() {
            executor.timers.borrow_mut().remove(&self.0);
        }
    }
}

pin_project! {
    pub struct Timeout<F> {
        #[pin]
        pub(super) future: F,
        pub(super) deadline: Sleep,
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        match this.future.poll(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => Pin::new(this.deadline).poll(context).map(|()| Err("the deadline has passed")),
        }
    }
}
