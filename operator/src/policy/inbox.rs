//! Passes the names of changed policies and overrides from the controller to a task, and wakes it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_limits::PolicyName;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The interval of reconciliations without changes. Changes by others are reverted within this time.
const STEADY: Duration = Duration::from_secs(5);
/// The first interval while work remains. It grows up to [`STEADY`].
const RETRY: Duration = Duration::from_millis(250);
/// Changes are handled together once none has arrived for this long.
const QUIET: Duration = Duration::from_millis(30);
/// The maximum time for which changes are collected.
const COLLECT_MAX: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub struct ChangedNames {
    /// Of policies.
    pub names: BTreeSet<PolicyName>,
    pub overrides: BTreeSet<PolicyName>,
    /// Whether something has changed that concerns all policies.
    pub is_all: bool,
}

/// When it is dropped, the task stops after its current work.
pub struct Notifier {
    changed: Arc<Mutex<ChangedNames>>,
    waker: watch::Sender<()>,
}

pub struct Inbox {
    changed: Arc<Mutex<ChangedNames>>,
    woken: watch::Receiver<()>,
    pause: Duration,
}

/// In a new inbox all policies count as changed.
pub fn inbox() -> (Notifier, Inbox) {
    let changed = Arc::new(Mutex::new(ChangedNames { is_all: true, ..ChangedNames::default() }));
    let (waker, woken) = watch::channel(());
    (Notifier { changed: Arc::clone(&changed), waker }, Inbox { changed, woken, pause: RETRY })
}

impl Notifier {
    /// Adds policies for the next reconciliation, without waking the task.
    pub fn add(&self, names: impl IntoIterator<Item = PolicyName>) {
        self.changed.lock().names.extend(names);
    }

    /// Like [`add`](Self::add), for overrides.
    pub fn add_overrides(&self, names: impl IntoIterator<Item = PolicyName>) {
        self.changed.lock().overrides.extend(names);
    }

    pub fn wake(&self) {
        self.waker.send_replace(());
    }

    pub fn wake_for_all(&self) {
        self.changed.lock().is_all = true;
        self.wake();
    }
}

impl Inbox {
    pub fn take(&mut self) -> ChangedNames {
        self.woken.mark_unchanged();
        std::mem::take(&mut self.changed.lock())
    }

    /// Whether the task was woken since [`take`](Self::take), or has to stop.
    pub fn is_woken(&self) -> bool {
        self.woken.has_changed().unwrap_or(true)
    }

    /// Waits until the next reconciliation is due. Returns false if the task has to stop.
    pub async fn wait(&mut self, is_done: bool) -> bool {
        self.pause = if is_done { RETRY } else { (2 * self.pause).min(STEADY) };
        match timeout(if is_done { STEADY } else { self.pause }, self.woken.changed()).await {
            Ok(Ok(())) => self.collect().await,
            Ok(Err(_)) => return false,
            Err(_) => {}
        }
        true
    }

    async fn collect(&mut self) {
        let end = sleep(COLLECT_MAX);
        tokio::pin!(end);
        loop {
            tokio::select! {
                () = &mut end => return,
                changed = timeout(QUIET, self.woken.changed()) => if !matches!(changed, Ok(Ok(()))) { return },
            }
        }
    }
}
