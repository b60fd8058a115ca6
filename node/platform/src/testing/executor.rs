//! Runs tasks on one thread, in the order in which they were woken. When none is ready, time jumps to the next timer.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand::rngs::Xoshiro256PlusPlus;

/// More polls than this while time stands still are a busy loop.
const POLLS_PER_INSTANT_MAX: u64 = 100_000;

thread_local! {
    static CURRENT: RefCell<Option<Rc<Executor>>> = const { RefCell::new(None) };
}

/// The deadline of a timer, and a number that orders the timers with the same deadline.
pub(super) type TimerKey = (Duration, u64);
type Task = (BoxFuture<'static, ()>, Arc<TaskWaker>);

pub(super) struct Executor {
    /// The time since the start.
    pub now: Cell<Duration>,
    pub timers: RefCell<BTreeMap<TimerKey, Waker>>,
    pub random: RefCell<Xoshiro256PlusPlus>,
    tasks: RefCell<BTreeMap<u64, Task>>,
    ready: Arc<Mutex<VecDeque<u64>>>,
    last_id: Cell<u64>,
}

struct TaskWaker {
    id: u64,
    is_queued: AtomicBool,
    ready: Arc<Mutex<VecDeque<u64>>>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        if !self.is_queued.swap(true, Ordering::Relaxed) {
            self.ready.lock().push_back(self.id);
        }
    }
}

impl TaskWaker {
    fn poll<F: Future + Unpin>(self: &Arc<Self>, future: &mut F) -> Poll<F::Output> {
        self.is_queued.store(false, Ordering::Relaxed);
        pin!(future).poll(&mut Context::from_waker(&Waker::from(Arc::clone(self))))
    }
}

/// Restores the thread's previous executor, even after a panic.
struct Entered(Option<Rc<Executor>>);

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

impl Executor {
    pub fn new(seed: u64) -> Rc<Self> {
        Rc::new(Self {
            now: Cell::default(),
            timers: RefCell::default(),
            random: RefCell::new(Xoshiro256PlusPlus::seed_from_u64(seed)),
            tasks: RefCell::default(),
            ready: Arc::default(),
            last_id: Cell::default(),
        })
    }

    pub fn try_current() -> Option<Rc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    pub fn current() -> Rc<Self> {
        Self::try_current().expect("virtual time exists only inside SimRuntime::block_on")
    }

    pub fn next_id(&self) -> u64 {
        self.last_id.update(|id| id + 1);
        self.last_id.get()
    }

    pub fn spawn(&self, future: BoxFuture<'static, ()>) {
        let waker = self.queue_new_task();
        self.tasks.borrow_mut().insert(waker.id, (future, waker));
    }

    pub fn block_on<T>(self: &Rc<Self>, future: impl Future<Output = T>) -> T {
        let _entered = self.enter();
        let mut future = pin!(future);
        let waker = self.queue_new_task();
        let mut polls = 0;
        loop {
            let Some(id) = self.ready.lock().pop_front() else {
                self.fire_next_timers();
                polls = 0;
                continue;
            };
            polls += 1;
            assert!(polls <= POLLS_PER_INSTANT_MAX, "busy loop: {POLLS_PER_INSTANT_MAX} polls while time stands still");
            if id != waker.id {
                self.poll_task(id);
            } else if let Poll::Ready(output) = waker.poll(&mut future) {
                return output;
            }
        }
    }

    /// Destructors may read the clock and spawn further tasks.
    pub fn drop_tasks(self: &Rc<Self>) {
        let _entered = self.enter();
        while !self.tasks.take().is_empty() {}
    }

    fn enter(self: &Rc<Self>) -> Entered {
        Entered(CURRENT.replace(Some(Rc::clone(self))))
    }

    fn queue_new_task(&self) -> Arc<TaskWaker> {
        let id = self.next_id();
        self.ready.lock().push_back(id);
        Arc::new(TaskWaker { id, is_queued: AtomicBool::new(true), ready: Arc::clone(&self.ready) })
    }

    fn poll_task(&self, id: u64) {
        // It leaves the map while it runs, because it may spawn others.
        let Some((mut future, waker)) = self.tasks.borrow_mut().remove(&id) else { return };
        if waker.poll(&mut future).is_pending() {
            self.tasks.borrow_mut().insert(id, (future, waker));
        }
    }

    fn fire_next_timers(&self) {
        let mut timers = self.timers.borrow_mut();
        let &(deadline, _) = timers.keys().next().expect("deadlock: every task waits, and none for a timer");
        self.now.set(deadline);
        while let Some(timer) = timers.first_entry().filter(|timer| timer.key().0 == deadline) {
            timer.remove().wake();
        }
    }
}
