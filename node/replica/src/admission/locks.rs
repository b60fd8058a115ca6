//! Locks: sends commands, and waits for clients that are in a queue.
//!
//! Locks need no policy, so nothing is matched. The entry that frees a lock also grants it to the next waiter, skipping
//! those of silent nodes. Every node sees a `LockEvent`, and `wait::waiters` wakes the request. Its node then confirms
//! the grant by renewing the lock.

use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::feature_level::RESERVATIONS;
use quorate_limits::{
    Acquire, Command, EncodedCommands, LockCommand, LockName, LockOutcome, LockQuery, LockStatus, UNCONFIRMED_NS, Wait,
};
use quorate_node_platform::Platform;

use super::pipeline::Outbox;
use super::wait::{Awaited, submit};
use super::{Limiter, Unavailable, UnavailableReason};

/// How long a command about locks may take.
const LOCK_DEADLINE: Duration = Duration::from_secs(3);
/// Renewals of owners wait for the next multiple of this in cluster time. So those of all nodes share a few log entries.
const RENEWAL_INTERVAL_NS: u64 = 500_000_000;
/// They wait only if all that the owner holds has more than this time left, and more than half of its new time.
const UNHURRIED_NS: u64 = 5_000_000_000;

impl<P: Platform> Limiter<P> {
    /// Changes a lock or an owner.
    ///
    /// # Errors
    /// When it is not known whether it took effect.
    pub async fn change_lock(&self, command: LockCommand) -> Result<LockOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        if let Some(delay) = self.renewal_delay(&command) {
            P::sleep(delay).await;
        }
        Ok(self.lock_command(&self.commits, command).await?)
    }

    /// How long the renewal of an owner waits for others; `None` if it is urgent, or another command.
    fn renewal_delay(&self, command: &LockCommand) -> Option<Duration> {
        let LockCommand::RenewOwner { domain, owner, ttl_ns } = command else { return None };
        let now = self.consensus.clock().now();
        let left_ns = self.consensus.state().try_read(|state| state.owner_left_ns(domain, owner, now))?;
        let has_time = left_ns > UNHURRIED_NS.max(ttl_ns / 2);
        has_time.then(|| Duration::from_nanos(RENEWAL_INTERVAL_NS - now.0 % RENEWAL_INTERVAL_NS))
    }

    /// Reads locks, linearizably.
    ///
    /// # Errors
    /// When the leader does not answer.
    pub async fn query_locks(&self, query: LockQuery) -> Result<LockOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        Ok(self.lock_command(&self.reads, LockCommand::Read(query)).await?)
    }

    /// Up to `max` of the wanted locks that are held, as this node knows them, each with its domain.
    pub fn held_locks(&self, is_wanted: impl Fn(&LockName) -> bool, max: usize) -> Vec<(Arc<str>, LockStatus)> {
        let now = self.consensus.clock().now();
        self.consensus.state().read(|state| state.held_locks(now, is_wanted, max))
    }

    async fn lock_command(
        &self,
        outbox: &Arc<Outbox<P>>,
        command: LockCommand,
    ) -> Result<LockOutcome, UnavailableReason> {
        if !self.reaches(RESERVATIONS).await {
            return Ok(LockOutcome::NotYet);
        }
        match self.one(outbox, "about a lock", Command::Lock(command), P::now() + LOCK_DEADLINE).await? {
            // At this feature level, only the renewal of a restored holder has to wait.
            LockOutcome::NotYet => Err(UnavailableReason::NoDate),
            outcome => Ok(outcome),
        }
    }

    /// Acquires a lock, and waits up to `wait` for it. The outcome is [`LockOutcome::Acquired`], or why not.
    ///
    /// # Errors
    /// When it is not known whether the client has got the lock. The same request again answers that.
    pub async fn acquire_lock(&self, mut acquire: Acquire, wait: Duration) -> Result<LockOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        if !self.reaches(RESERVATIONS).await {
            return Ok(LockOutcome::NotYet);
        }
        let sent = P::now();
        let until = sent + wait;
        let ask = P::random();
        acquire.wait = Some(Wait { ask, for_ns: u64::try_from(wait.as_nanos()).unwrap_or(u64::MAX) });
        let granted = (!wait.is_zero()).then(|| self.waiters.wait(ask, acquire.lock.clone()));
        let waiting = self.waiting_client(Awaited::Lock { lock: acquire.lock.clone(), ask });
        let command = EncodedCommands::from_iter([Command::Lock(LockCommand::Acquire(acquire.clone()))]);
        let (outcome, mut waiting) = waiting.send(command, P::now() + LOCK_DEADLINE).await?;
        let outcome = self.only("about a lock", outcome)?;
        let Some(granted) = granted.filter(|_| outcome == LockOutcome::Queued) else {
            waiting.gives_up = false;
            return Ok(outcome);
        };
        self.waiters.queued(ask);
        if let Some(Ok(acquired)) = P::timeout(until.saturating_duration_since(P::now()), granted).await {
            waiting.gives_up = false;
            let left = (sent + Duration::from_nanos(acquired.left_ns)).saturating_duration_since(P::now());
            self.confirm(acquire, acquired.token, left / 3);
            return Ok(LockOutcome::Acquired(acquired));
        }
        waiting.gives_up = false;
        let give_up = LockCommand::GiveUp { lock: acquire.lock, ask };
        Ok(self.lock_command(&self.commits, give_up).await?)
    }

    /// Renews a lock that was granted to a waiting client, unless the client has released it `after` this time: busy
    /// locks are passed on sooner, and need no log entry for this.
    fn confirm(&self, acquire: Acquire, token: u64, after: Duration) {
        let Acquire { lock, owner, ttl_ns, .. } = acquire;
        if ttl_ns <= UNCONFIRMED_NS {
            return;
        }
        let state = Arc::clone(self.consensus.state());
        let commits = Arc::clone(&self.commits);
        P::spawn(async move {
            P::sleep(after).await;
            if state.read(|machine| machine.is_lock_held(&lock, &owner, token)) {
                submit(&commits, Command::Lock(LockCommand::Renew { lock, owner, token, ttl_ns }));
            }
        });
    }

    /// Waits until a lock is not, or no longer, held with this token. Returns its state then, or after `wait`.
    ///
    /// # Errors
    /// When the leader does not answer.
    pub async fn await_change(&self, lock: LockName, token: u64, wait: Duration) -> Result<LockStatus, Unavailable> {
        let until = P::now() + wait;
        let watch = self.waiters.watch(lock.clone());
        loop {
            let status = match self.query_locks(LockQuery::Find { lock: lock.clone(), token: Some(token) }).await? {
                LockOutcome::Locks(mut found) if found.len() == 1 => found.remove(0),
                other => return Err(self.courier.unexpected.note("for a lock", &other).into()),
            };
            let remaining = until.saturating_duration_since(P::now());
            let Some(holder) = status.holder.as_ref().filter(|holder| holder.token == token) else { return Ok(status) };
            if remaining.is_zero() || self.waiters.is_closed() {
                return Ok(status);
            }
            // Its end is no event until something is applied.
            let left = Duration::from_nanos(holder.left_ns).max(Duration::from_millis(1));
            P::timeout(remaining.min(left), watch.changed()).await;
        }
    }
}
