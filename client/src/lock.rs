//! Locks and semaphores, which are renewed while their guards live.

use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::calls::Caller;
use crate::check::random_id;
use crate::clock::Deadline;
use crate::encoding::{duration, encoded, seconds};
use crate::error::{FailsWith, joined};
use crate::notice::Observer;
use crate::request::{Call, Purpose};
use crate::{CodedError, Error, ErrorType, LockNotice};

const TTL: Duration = Duration::from_secs(30);
/// How long one request waits in the queue. The next one keeps its place.
const WAIT_ONCE: Duration = Duration::from_secs(10);
/// The pause before a lock is requested again, or renewed after a failure.
const PAUSE: Duration = Duration::from_millis(100);
/// The pause after no node has answered a request for a lock.
const PAUSE_UNAVAILABLE: Duration = Duration::from_millis(500);
/// How often a request that waits reports that no node answers.
const REPORT_EVERY: Duration = Duration::from_mins(1);
/// How often the deadline is checked. Timers stop while the machine is suspended, but the clock of the deadline does
/// not.
const CHECK_EVERY: Duration = Duration::from_millis(200);

/// A request for a [`Lock`]: await it.
#[derive(Debug)]
#[must_use = "it is sent when it is awaited"]
pub struct LockRequest<E = Error> {
    caller: Arc<Caller>,
    name: String,
    domain: String,
    owner: Option<String>,
    ttl: Duration,
    wait: Duration,
    delay: Duration,
    permits: u32,
    observer: Observer,
    fails_with: FailsWith<E>,
}

impl<E: ErrorType> LockRequest<E> {
    pub(crate) fn new(caller: Arc<Caller>, name: String) -> Self {
        let (owner, wait, delay, observer) = Default::default();
        Self {
            caller,
            name,
            domain: "default".to_owned(),
            owner,
            ttl: TTL,
            wait,
            delay,
            permits: 1,
            observer,
            fails_with: PhantomData,
        }
    }

    /// How long the lock is kept after this process fails: 1 s to 24 h. The default is 30 s. It is renewed after every
    /// third of this time.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// How long to wait for the lock if it is not free. The default is not to wait. Clients get the lock in the order
    /// in which they came.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// How many may hold the lock together, 1 to 1000. If holders disagree, the smallest number counts.
    pub fn permits(mut self, permits: u32) -> Self {
        self.permits = permits;
        self
    }

    /// Who holds the lock, as others see it, in 1 to 256 bytes. The default is a random name.
    pub fn owner(mut self, owner: impl Into<String>) -> Self {
        self.owner = Some(owner.into());
        self
    }

    /// How long nobody gets the lock after this process has vanished without releasing it, at most a minute.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// The domain of the lock. Locks of different domains are different.
    pub fn domain(mut self, domain: impl Into<String>) -> Self {
        self.domain = domain.into();
        self
    }

    /// Calls this function when the request has to wait, and when the lock is in trouble. It must not block. Without it,
    /// the same is only logged with `tracing`.
    pub fn on_notice(mut self, observer: impl Fn(&LockNotice) + Send + Sync + 'static) -> Self {
        self.observer = Observer(Some(Arc::new(observer)));
        self
    }

    /// Requests the lock until `wait` has passed, or until nobody is interested any more.
    async fn acquire(mut self, interest: Weak<()>) -> Result<Lock<E>, CodedError> {
        let since = Instant::now();
        let owner = self.owner.take().unwrap_or_else(|| format!("client-{}", random_id()));
        let path = format!("/v1/locks/{}", encoded(&self.name));
        let mut id = random_id();
        let mut knows_holder = false;
        let mut reported = None::<Instant>;
        loop {
            // A request that waits names the holder only at its end.
            let wait_max = if self.observer.0.is_some() && !knows_holder { Duration::ZERO } else { WAIT_ONCE };
            let wait = self.wait.saturating_sub(since.elapsed()).min(wait_max);
            let is_last = || since.elapsed() >= self.wait || interest.strong_count() == 0;
            let body = AcquireBody {
                domain: &self.domain,
                owner: &owner,
                id: &id,
                ttl: duration(self.ttl),
                lock_delay: duration(self.delay),
                permits: self.permits,
            };
            let call = Call::new(Method::POST, &path).json(&body)?.repeatable(true).waits(wait);
            let answer = match self.caller.call(&call).await {
                Err(coded) if !coded.error.is_unavailable() => return Err(coded),
                Err(coded) => {
                    // Such a request goes to one node only.
                    let has_other_nodes = self.caller.is_in_order && !wait.is_zero();
                    if is_last() && (!has_other_nodes || interest.strong_count() == 0) {
                        return Err(coded);
                    }
                    if reported.is_none_or(|at| at.elapsed() >= REPORT_EVERY) {
                        self.observer.tell(&self.name, &LockNotice::Unavailable(coded.error));
                        reported = Some(Instant::now());
                    }
                    tokio::time::sleep(PAUSE_UNAVAILABLE).await;
                    continue;
                }
                Ok(answer) => answer,
            };
            match answer.status {
                StatusCode::OK => {
                    let AcquiredBody { token, expires_in_seconds } = answer.parse()?;
                    let end = answer.sent.after(seconds(expires_in_seconds));
                    let held = self.held(&path, &owner, token);
                    let (state, _) = watch::channel(State { end, is_lost: false, is_revoked: false });
                    // After a wait, the lock may end soon.
                    if end.remaining() > self.ttl * 3 / 4 || held.renew(&state).await.is_ok() {
                        return Ok(Lock::new(held, state));
                    }
                    // It may have ended meanwhile. Another id gets another lock.
                    held.release(Deadline::now()).await.ok();
                    id = random_id();
                }
                StatusCode::CONFLICT => {
                    let HeldBody { owner, expires_in_seconds } = answer.parse()?;
                    if is_last() {
                        let remaining = expires_in_seconds.map(seconds);
                        return Err(answer.coded(Error::Held { name: self.name, owner, remaining }));
                    }
                    if !std::mem::replace(&mut knows_holder, true) {
                        self.observer.tell(&self.name, &LockNotice::Waiting { owner });
                        continue;
                    }
                }
                _ => return Err(answer.refused()),
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn held(&self, path: &str, owner: &str, token: u64) -> Held {
        Held {
            caller: Arc::clone(&self.caller),
            name: self.name.clone(),
            path: path.to_owned(),
            domain: self.domain.clone(),
            owner: owner.to_owned(),
            token,
            ttl: self.ttl,
            observer: self.observer.clone(),
        }
    }
}

impl<E: ErrorType> IntoFuture for LockRequest<E> {
    type Output = Result<Lock<E>, E>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async {
            let interest = Arc::new(());
            // In a task of its own it ends even if the caller gives up. The lock is dropped then, and so released.
            joined(tokio::spawn(self.acquire(Arc::downgrade(&interest)))).await
        })
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AcquireBody<'a> {
    domain: &'a str,
    owner: &'a str,
    id: &'a str,
    ttl: String,
    lock_delay: String,
    permits: u32,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AcquiredBody {
    token: u64,
    expires_in_seconds: f64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HeldBody {
    owner: Option<String>,
    expires_in_seconds: Option<f64>,
}

/// A lock that this process holds. It is renewed in the background, and released when it is dropped.
#[derive(Debug)]
#[must_use = "it is released when it is dropped"]
pub struct Lock<E = Error> {
    held: Option<Held>,
    token: u64,
    ttl: Duration,
    state: watch::Sender<State>,
    keeper: AbortHandle,
    runtime: Handle,
    fails_with: FailsWith<E>,
}

#[derive(Clone, Copy, Debug)]
struct State {
    end: Deadline,
    is_lost: bool,
    is_revoked: bool,
}

/// Notes that a lock is lost when nobody renews it any more, also because the runtime of that task has ended.
struct Renewer(watch::Sender<State>);

impl Drop for Renewer {
    fn drop(&mut self) {
        self.0.send_modify(|state| state.is_lost = true);
    }
}

/// Completes when only a tenth of a lock's time is left.
async fn nearly_ended(state: watch::Receiver<State>, ttl: Duration) {
    loop {
        let left = state.borrow().end.remaining().saturating_sub(ttl / 10);
        if left.is_zero() {
            return;
        }
        tokio::time::sleep(left.min(CHECK_EVERY)).await;
    }
}

/// What identifies a lock on the nodes.
#[derive(Clone, Debug)]
struct Held {
    caller: Arc<Caller>,
    name: String,
    path: String,
    domain: String,
    owner: String,
    token: u64,
    ttl: Duration,
    observer: Observer,
}

impl<E: ErrorType> Lock<E> {
    fn new(held: Held, state: watch::Sender<State>) -> Self {
        let keeper = tokio::spawn(held.clone().keep(Renewer(state.clone()))).abort_handle();
        Self {
            token: held.token,
            ttl: held.ttl,
            held: Some(held),
            state,
            keeper,
            runtime: Handle::current(),
            fails_with: PhantomData,
        }
    }

    /// The fencing token: higher than that of every earlier holder. Send it with each write, and let the storage refuse
    /// a token that is lower than one it has seen.
    pub fn token(&self) -> u64 {
        self.token
    }

    /// When the lock ends, unless it is renewed before. It counts from the moment at which the last successful request
    /// was sent, so no node gives the lock to others earlier.
    pub fn deadline(&self) -> Deadline {
        self.state.borrow().end
    }

    /// Completes when the lock is lost, or when it ends soon and could not be renewed. A tenth of its `ttl` is left
    /// then, unless the process was suspended: stop the work that needs the lock.
    ///
    /// The future does not borrow the lock. It also completes when the lock is released.
    pub fn lost(&self) -> impl Future<Output = ()> + Send + use<E> {
        let mut state = self.state.subscribe();
        let ended = nearly_ended(state.clone(), self.ttl);
        async move {
            // The runtime that renews the lock may be another one, which has paused.
            let has_timers = Handle::try_current().is_ok();
            tokio::select! {
                // An error means that the lock was released.
                _ = async { state.wait_for(|state| state.is_lost).await.is_ok() } => {}
                () = ended, if has_timers => {}
            }
        }
    }

    /// Whether a node has said that this process no longer holds the lock, for example because somebody released it.
    /// Others may hold it already, whatever the [deadline](Self::deadline) is.
    pub fn is_revoked(&self) -> bool {
        self.state.borrow().is_revoked
    }

    /// Releases the lock, so that the next client in the queue gets it immediately.
    ///
    /// # Errors
    /// [`Error::Ended`] if the lock was lost before. After [`Error::Unavailable`] the client continues in the
    /// background until the lock ends by itself.
    pub async fn release(mut self) -> Result<(), E> {
        let Some(held) = self.held.take() else { return Ok(()) };
        self.keeper.abort();
        let end = self.deadline();
        let activity = Arc::clone(&held.caller.activity);
        let release = async move {
            let result = held.release(Deadline::now()).await;
            if result.as_ref().is_err_and(|coded| coded.error.is_unavailable()) {
                tokio::spawn(held.release_in_background(end));
            }
            result
        };
        // In a task of its own it ends even if the caller gives up.
        joined(tokio::spawn(activity.track(release))).await
    }
}

impl<E> Drop for Lock<E> {
    fn drop(&mut self) {
        self.keeper.abort();
        self.state.send_modify(|state| state.is_lost = true);
        if let Some(held) = self.held.take() {
            let end = self.state.borrow().end;
            self.runtime.spawn(held.release_in_background(end));
        }
    }
}

impl Held {
    /// Renews the lock for as long as this runs, and notes when it is lost.
    async fn keep(self, renewer: Renewer) {
        let state = &renewer.0;
        let renew = async {
            let mut has_failed = false;
            loop {
                tokio::time::sleep(if has_failed { PAUSE } else { self.ttl / 3 }).await;
                match self.renew(state).await.map_err(Error::from) {
                    Ok(()) => has_failed = false,
                    Err(error @ Error::Refused { status: 409, .. }) => return error,
                    // The lock is still held after other refusals. A token may be replaced in this moment.
                    Err(error) => {
                        if !std::mem::replace(&mut has_failed, true) {
                            self.observer.tell(&self.name, &LockNotice::NotRenewed(error));
                        }
                    }
                }
            }
        };
        let reason = tokio::select! {
            error = renew => {
                state.send_modify(|state| state.is_revoked = true);
                self.observer.tell(&self.name, &LockNotice::Revoked(error.clone()));
                error.to_string()
            }
            () = nearly_ended(state.subscribe(), self.ttl) => "it could not be renewed in time".to_owned(),
        };
        tracing::warn!(lock = self.path, token = self.token, reason, "a lock is lost");
    }

    async fn renew(&self, state: &watch::Sender<State>) -> Result<(), CodedError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct RenewedBody {
            expires_in_seconds: f64,
        }
        let Self { domain, owner, token, ttl, .. } = self;
        let body = serde_json::json!({ "domain": domain, "owner": owner, "token": token, "ttl": duration(*ttl) });
        let call = Call::new(Method::PUT, &self.path).purpose(Purpose::FollowUp).json(&body)?.repeatable(true).urgent();
        let answer = self.caller.call(&call.deadline(self.caller.deadline_for(*ttl / 3))).await?;
        if answer.status != StatusCode::OK {
            return Err(answer.refused());
        }
        let RenewedBody { expires_in_seconds } = answer.parse()?;
        let end = answer.sent.after(seconds(expires_in_seconds));
        state.send_modify(|state| state.end = state.end.max(end));
        Ok(())
    }

    fn release_in_background(self, end: Deadline) -> impl Future<Output = ()> {
        Arc::clone(&self.caller.activity).track(async move {
            if let Err(error) = self.release(end).await {
                tracing::debug!(%error, "a lock was not released, and ends by itself");
            }
        })
    }

    /// Tries once, or until `end`.
    async fn release(&self, end: Deadline) -> Result<(), CodedError> {
        let owner = encoded(&self.owner);
        let domain = encoded(&self.domain);
        let path = format!("{}?owner={owner}&token={}&domain={domain}", self.path, self.token);
        let call = Call::new(Method::DELETE, path).purpose(Purpose::FollowUp).repeatable(true);
        let mut is_repeated = false;
        loop {
            match self.caller.call(&call).await {
                Ok(answer) if answer.status == StatusCode::OK => return Ok(()),
                // An earlier request without an answer may have released it.
                Ok(answer) if answer.status == StatusCode::CONFLICT && (is_repeated || answer.is_repeated) => {
                    return Ok(());
                }
                Ok(answer) if answer.status == StatusCode::CONFLICT => {
                    return Err(answer.coded(Error::Ended("the lock".to_owned())));
                }
                Ok(answer) => return Err(answer.refused()),
                Err(error) if end.has_passed() => return Err(error),
                Err(_) => {
                    is_repeated = true;
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
}
