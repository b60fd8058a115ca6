//! Checks that locks exclude each other, from the view of their holders, and that the log grants them in order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_limits::{Acquire, LockCommand, LockName, StateMachine};

/// The requests in the log that wait for locks, in their order.
#[derive(Default)]
pub struct LockQueues {
    waiting: Vec<LockRequest>,
    /// The number of requests of each owner. A repetition has the place of the first request.
    sent: BTreeMap<Arc<str>, u32>,
}

struct LockRequest {
    lock: LockName,
    owner: Arc<str>,
    ask: u64,
    /// When its wait ends, in cluster time. Clients wait for less time than a node may be silent.
    until: u64,
    may_be_passed: bool,
}

impl LockQueues {
    pub fn apply(&mut self, command: &LockCommand, now: u64) {
        match command {
            LockCommand::Acquire(Acquire { lock, owner, wait: Some(wait), .. }) => {
                *self.sent.entry(Arc::clone(owner)).or_default() += 1;
                let (lock, owner, until) = (lock.clone(), Arc::clone(owner), now + wait.for_ns);
                self.waiting.push(LockRequest { lock, owner, ask: wait.ask, until, may_be_passed: false });
            }
            LockCommand::GiveUp { ask, .. } => {
                self.waiting.iter_mut().filter(|it| it.ask == *ask).for_each(|it| it.until = it.until.min(now));
            }
            _ => {}
        }
    }

    /// A node has restarted or left. Any of the waiting requests may have been its.
    pub fn node_is_gone(&mut self) {
        self.waiting.iter_mut().for_each(|request| request.may_be_passed = true);
    }

    /// Checks the grants of the entry that led to this state.
    ///
    /// # Errors
    /// A request got a lock after its wait had ended, or before an earlier one that still waits.
    pub fn check(&mut self, state: &StateMachine) -> Result<(), String> {
        let now = state.now().0;
        let is_queued = |it: &LockRequest| state.is_queued(&it.lock, it.ask);
        let granted = self.waiting.iter().enumerate().filter(|(_, it)| state.granted_lock(&it.lock, it.ask).is_some());
        for (place, LockRequest { lock, owner, until, .. }) in granted {
            if now > *until {
                return Err(format!("{owner} got lock {} {} ns after its wait had ended", lock.name, now - until));
            }
            let waits = |it: &&LockRequest| it.lock == *lock && now < it.until && !it.may_be_passed && is_queued(it);
            if let Some(passed) = self.waiting[..place].iter().find(waits).filter(|_| self.sent[owner] == 1) {
                return Err(format!("{owner} got lock {} before {}, who asked earlier", lock.name, passed.owner));
            }
        }
        self.waiting.retain(is_queued);
        Ok(())
    }
}

/// The locks that clients believe to hold. A client believes it from the response until it releases the lock, or until
/// the lock's time ends by its own clock.
#[derive(Default)]
pub struct ObservedLocks {
    /// The tokens of the current holders.
    held: BTreeMap<LockName, BTreeSet<u64>>,
    /// The highest token of any holder.
    highest: BTreeMap<LockName, u64>,
}

impl ObservedLocks {
    /// A client begins to use a lock that `permits` clients may share.
    ///
    /// # Errors
    /// Too many clients use it, or an exclusive lock had a token that is not lower.
    pub fn begin(&mut self, lock: &LockName, token: u64, permits: u32) -> Result<(), String> {
        let held = self.held.entry(lock.clone()).or_default();
        if held.len() >= permits as usize || !held.insert(token) {
            return Err(format!("lock {} got token {token} while it is held with the tokens {held:?}", lock.name));
        }
        match self.highest.insert(lock.clone(), token) {
            Some(before) if before >= token && permits == 1 => {
                Err(format!("lock {} got token {token} after token {before}", lock.name))
            }
            _ => Ok(()),
        }
    }

    pub fn end(&mut self, lock: &LockName, token: u64) {
        self.held.entry(lock.clone()).or_default().remove(&token);
    }
}
