//! Checks that clients are told of no more holders of a lock than all of them allow, and that a free lock is granted.

use std::sync::Arc;

use quorate_limits::{Acquire, Acquired, DATE_ERROR_NS, LockCommand, LockEvent, LockName, LockOutcome};

use super::{Checked, Model, ensure, unexpected};

pub struct Holder {
    /// With the smallest `permits` and the longest delay of the requests that have got the lock.
    request: Acquire,
    token: u64,
    /// Until when it was told that it holds the lock, and until when it may.
    promised: u64,
    end: u64,
    /// The request that has got it, if that is the only one.
    ask: Option<u64>,
    /// For a restored holder, until when its owner was renewed. That counts only once its own token has renewed it.
    owner_end: Option<u64>,
    /// Whether it may have lost the lock in a restore. Then nobody gets the lock until its end.
    may_be_dropped: bool,
}

/// A request that was put into a queue.
pub struct Wait {
    request: Acquire,
    since: u64,
    until: u64,
}

impl Model {
    pub(super) fn apply_to_locks(&mut self, command: &LockCommand, outcome: &LockOutcome) -> Checked {
        let now = self.now;
        self.holders.retain(|holder| now < holder.end + holder.request.delay_ns);
        self.lock_waits.retain(|wait| now <= wait.until);
        match (command, outcome) {
            (LockCommand::Acquire(request), LockOutcome::Acquired(acquired)) => {
                let is_repeated = acquired.token <= self.last_token;
                ensure(is_repeated || acquired.left_ns == request.ttl_ns, "a lock has a wrong time", || {
                    format!("{acquired:?}")
                })?;
                self.acquired(request, *acquired, now)
            }
            (LockCommand::Acquire(request), LockOutcome::Held(_) | LockOutcome::Queued) => {
                self.check_not_free(request)?;
                if let Some(wait) = request.wait.filter(|_| *outcome == LockOutcome::Queued) {
                    self.lock_waits.push(Wait { request: request.clone(), since: now, until: now + wait.for_ns });
                }
                Ok(())
            }
            (LockCommand::GiveUp { ask, .. }, LockOutcome::Held(_)) => {
                self.lock_waits.retain(|wait| wait.request.wait.is_some_and(|wait| wait.ask != *ask));
                self.holders.retain(|holder| holder.ask != Some(*ask) || holder.end <= now);
                Ok(())
            }
            (LockCommand::Renew { lock, owner, token, ttl_ns }, LockOutcome::Renewed { left_ns }) => {
                let at = self.holder(lock, owner, *token)?;
                let holder = &mut self.holders[at];
                let end = holder.end.max(now + ttl_ns).max(holder.owner_end.take().unwrap_or(0));
                (holder.promised, holder.end, holder.may_be_dropped) = (now + left_ns, end, false);
                ensure(left_ns >= ttl_ns && holder.promised <= holder.end, "a lock has a wrong time", || {
                    format!("{outcome:?}")
                })
            }
            (LockCommand::Release { lock, owner, token }, LockOutcome::Released) => {
                self.holder(lock, owner, *token).map(|at| drop(self.holders.remove(at)))
            }
            (
                LockCommand::Renew { lock, owner, token, .. } | LockCommand::Release { lock, owner, token },
                LockOutcome::NotHolder(_),
            ) => {
                let is_promised = self.holder(lock, owner, *token).is_ok_and(|at| now < self.holders[at].promised);
                ensure(!is_promised, "a lock is lost early", || format!("{command:?}"))
            }
            (LockCommand::RenewOwner { owner, ttl_ns, .. }, LockOutcome::Owner(status)) => {
                self.change_owner(owner, Some(*ttl_ns), status.held, status.left_ns)
            }
            (LockCommand::ReleaseOwner { owner, .. }, LockOutcome::Owner(status)) => {
                self.change_owner(owner, None, status.held, status.left_ns)
            }
            (LockCommand::StillWaiting, LockOutcome::Noted) => Ok(()),
            _ => unexpected(command, outcome),
        }
    }

    fn holder(&self, lock: &LockName, owner: &Arc<str>, token: u64) -> Result<usize, super::Violation> {
        let is_it = |it: &Holder| (&it.request.lock, &it.request.owner, it.token) == (lock, owner, token);
        let at = self.holders.iter().position(|holder| is_it(holder) && self.now < holder.end);
        ensure(at.is_some(), "a client without the lock is treated as its holder", || format!("{owner} with {token}"))?;
        Ok(at.unwrap())
    }

    /// A client learns that it holds a lock until `since + left_ns`.
    fn acquired(&mut self, request: &Acquire, Acquired { token, left_ns }: Acquired, since: u64) -> Checked {
        let (now, end) = (self.now, since + left_ns);
        let is_same = |it: &Holder| {
            (&it.request.lock, &it.request.owner, &it.request.id) == (&request.lock, &request.owner, &request.id)
        };
        if token <= self.last_token {
            let at = self.holder(&request.lock, &request.owner, token)?;
            let holder = &mut self.holders[at];
            ensure(is_same(holder), "a token is given twice", || format!("{token}"))?;
            holder.request.permits = holder.request.permits.min(request.permits);
            holder.request.delay_ns = holder.request.delay_ns.max(request.delay_ns);
            (holder.promised, holder.end, holder.ask) = (end, holder.end.max(end), None);
        } else {
            let has_it = self.holders.iter().any(|holder| is_same(holder) && now < holder.promised);
            ensure(!has_it, "a repeated request gets another token", || format!("{token}"))?;
            let is_delayed = |it: &Holder| {
                it.request.lock == request.lock && it.end <= now && now < it.promised + it.request.delay_ns
            };
            ensure(!self.holders.iter().any(is_delayed), "a lock is granted during its delay", || format!("{token}"))?;
            ensure(!self.is_paused(), "a lock is granted during the pause", || format!("{token}"))?;
            let ask = request.wait.map(|wait| wait.ask);
            self.holders.push(Holder {
                request: request.clone(),
                token,
                promised: end,
                end,
                ask,
                owner_end: None,
                may_be_dropped: false,
            });
            self.last_token = token;
        }
        let holders = || self.holders.iter().filter(|it| it.request.lock == request.lock && now < it.promised);
        let (count, permits) = (holders().count(), holders().map(|holder| holder.request.permits).min());
        ensure(permits.is_none_or(|permits| count <= permits as usize), "a lock has too many holders", || {
            format!("{count} of {permits:?}")
        })
    }

    fn check_not_free(&self, request: &Acquire) -> Checked {
        let holders = || self.holders.iter().filter(|holder| holder.request.lock == request.lock);
        let permits = holders().map(|holder| holder.request.permits).fold(request.permits, u32::min);
        let is_delayed = holders()
            .any(|holder| holder.promised <= self.now && (holder.request.delay_ns > 0 || holder.may_be_dropped));
        let is_awaited = self.lock_waits.iter().any(|wait| wait.request.lock == request.lock && self.now < wait.until);
        ensure(
            holders().count() >= permits as usize || is_delayed || is_awaited || self.is_paused(),
            "a free lock is refused",
            || format!("{request:?}"),
        )
    }

    /// Until when clients rely on nobody else getting their locks.
    pub(super) fn last_lock_promise(&self) -> u64 {
        self.holders.iter().map(|holder| holder.promised + holder.request.delay_ns).max().unwrap_or(0)
    }

    /// The requests of the old cluster are gone, and cannot be repeated.
    pub(super) fn restore_locks(&mut self) {
        self.lock_waits.clear();
        for holder in &mut self.holders {
            (holder.ask, holder.request.id) = (None, "restored".into());
            holder.owner_end.get_or_insert(0);
        }
    }

    /// Follows the first date after a restore that took no time. Holders stay if it is known that their time has not ended.
    pub fn check_restored_holders(&mut self, is_age_known: bool) {
        let ended = if is_age_known { self.now + DATE_ERROR_NS } else { u64::MAX };
        for holder in self.holders.iter_mut().filter(|holder| holder.promised <= ended) {
            (holder.promised, holder.may_be_dropped) = (holder.promised.min(self.now), true);
        }
        self.drop_restored_reservations(ended);
    }

    /// Follows the grants to those who wait.
    pub fn granted(&mut self, events: &[LockEvent]) -> Checked {
        for (ask, acquired) in events.iter().filter_map(|event| event.granted) {
            let is_it = |wait: &Wait| wait.request.wait.is_some_and(|wait| wait.ask == ask) && self.now < wait.until;
            let at = self.lock_waits.iter().position(is_it);
            ensure(at.is_some(), "a lock is granted to a client that does not wait", || format!("{acquired:?}"))?;
            let Wait { request, since, .. } = self.lock_waits.remove(at.unwrap());
            self.acquired(&request, acquired, since)?;
        }
        Ok(())
    }

    /// Renews everything of an owner, or releases it without a `ttl`. It was told that it `held` so many for `left`.
    fn change_owner(&mut self, owner: &Arc<str>, ttl: Option<u64>, held: u64, left: u64) -> Checked {
        let (now, mut times) = (self.now, self.change_owned(owner, ttl));
        let mut certain = times.len();
        for holder in self.holders.iter_mut().filter(|it| it.request.owner == *owner && now < it.end) {
            let end = holder.owner_end.as_mut().unwrap_or(&mut holder.end);
            *end = (*end).max(now + ttl.unwrap_or(0));
            times.push(holder.end - now);
            if now < holder.promised {
                certain += 1;
                holder.promised = holder.promised.max(now + left);
            }
        }
        if ttl.is_none() {
            // A lock that it has lost stays blocked.
            for holder in self.holders.iter_mut().filter(|it| it.request.owner == *owner && it.may_be_dropped) {
                (holder.request.owner, holder.promised) = ("".into(), 0);
            }
            self.holders.retain(|holder| holder.request.owner != *owner || holder.end <= now);
            self.lock_waits.retain(|wait| wait.request.owner != *owner);
        }
        let is_true = (certain as u64..=times.len() as u64).contains(&held) && (held == 0 || left > 0);
        let is_kept = certain < times.len() || times.iter().all(|time| left <= *time);
        ensure(is_true && is_kept, "an owner gets a wrong answer", || format!("{held} for {left} ns of {times:?}"))
    }
}
