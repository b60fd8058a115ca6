//! Changes of locks.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::command::{Acquire, Acquired, LockCommand, LockEvent, LockName, LockOutcome, OwnerStatus};
use super::lock::{Holder, Lock, LockWaiter};
use super::owner::LockOwner;
use super::{
    LOCK_WAITERS_MAX, LOCKS_BYTES_MAX, LockSubject, LockTables, Locks, OWNER_LOCKS_MAX, OwnerName, UNCONFIRMED_NS,
};
use crate::base::time::ClusterTime;

/// Maximum number of locks that end without a request while one entry is applied. The next entry continues.
const DUE_MAX: usize = 4096;
/// How soon a free lock is offered again to clients whose node is silent.
const OFFERED_AGAIN_NS: u64 = 500_000_000;

impl Locks {
    /// Ends what is due.
    pub fn advance(&mut self, now: ClusterTime, events: &mut Vec<LockEvent>) {
        if self.0.due.get_min().is_none_or(|(due, _)| *due > now) {
            return;
        }
        let mut change = Change { tables: Arc::make_mut(&mut self.0), now, events };
        for _ in 0..DUE_MAX {
            // Those for which somebody waits come first.
            let awaited = change.tables.awaited.get_min().filter(|(due, _)| *due <= now);
            let next = awaited.map(|(due, name)| (*due, LockSubject::Lock(name.clone())));
            let Some(next) = next.or_else(|| change.tables.due.get_min().filter(|(due, _)| *due <= now).cloned())
            else {
                break;
            };
            change.tables.due.remove(&next);
            match next.1 {
                LockSubject::Lock(name) => change.update(&name, |_, _| ()),
                LockSubject::Owner(name) => change.tables.change_owner(&name, LockOwner::forget_losses),
            }
        }
    }

    /// Takes their locks from the restored holders whose time ends by `ended`. Nobody gets one sooner because of that.
    pub fn drop_restored(&mut self, ended: ClusterTime, now: ClusterTime, events: &mut Vec<LockEvent>) {
        let restored = self.0.restored.clone();
        let is_over = |holder: &Holder| holder.until <= ended && restored.contains(&holder.token);
        let locks = self.0.locks.iter().filter(|(_, lock)| lock.holders.iter().any(is_over));
        let names: Vec<LockName> = locks.map(|(name, _)| name.clone()).collect();
        let mut change = Change { tables: Arc::make_mut(&mut self.0), now, events };
        for name in names {
            change.update(&name, |change, lock| {
                while let Some(at) = lock.holders.iter().position(is_over) {
                    change.lose(&name, lock, at, lock.holders[at].until);
                }
            });
        }
    }

    /// A deliberate bug: tokens continue after the highest one that is held.
    #[cfg(feature = "testing")]
    pub fn forget_released_tokens(&mut self) {
        let held = self.0.locks.values().flat_map(|lock| &lock.holders).map(|holder| holder.token).max();
        Arc::make_mut(&mut self.0).last_token = held.unwrap_or(0);
    }

    /// Notes that a node has sent something.
    pub fn heard(&mut self, node: u64, now: ClusterTime) {
        if self.0.heard.get(&node) != Some(&now) {
            Arc::make_mut(&mut self.0).heard.insert(node, now);
        }
    }

    /// Forgets nodes that are not members.
    pub fn retain_nodes(&mut self, members: &BTreeSet<u64>) {
        if self.0.heard.keys().any(|node| !members.contains(node)) {
            Arc::make_mut(&mut self.0).heard.retain(|node, _| members.contains(node));
        }
    }

    /// Ends the waits of all clients of a node, because it has restarted.
    pub fn end_waits(&mut self, node: u64, now: ClusterTime, events: &mut Vec<LockEvent>) {
        let awaited: Vec<LockName> = self.0.awaited.iter().map(|(_, name)| name.clone()).collect();
        if awaited.is_empty() {
            return;
        }
        let mut change = Change { tables: Arc::make_mut(&mut self.0), now, events };
        for name in awaited {
            change.update(&name, |change, lock| {
                let waiters = lock.queue.iter_mut().filter(|waiter| waiter.node == node);
                waiters.for_each(|waiter| waiter.until = waiter.until.min(change.now));
            });
        }
    }

    /// Applies a command that a node sent.
    pub fn apply(
        &mut self,
        node: u64,
        command: &LockCommand,
        now: ClusterTime,
        events: &mut Vec<LockEvent>,
    ) -> LockOutcome {
        if let LockCommand::Read(query) = command {
            return self.query(now, query);
        }
        let mut change = Change { tables: Arc::make_mut(&mut self.0), now, events };
        match command {
            LockCommand::Acquire(acquire) => change.acquire(node, acquire),
            LockCommand::GiveUp { lock, ask } => change.give_up(lock, *ask),
            LockCommand::Renew { lock, owner, token, ttl_ns } => change.renew(lock, owner, *token, *ttl_ns),
            LockCommand::Release { lock, owner, token } => change.release(lock, owner, *token),
            LockCommand::RenewOwner { domain, owner, ttl_ns } => {
                change.renew_owner(&(Arc::clone(domain), Arc::clone(owner)), *ttl_ns)
            }
            LockCommand::ReleaseOwner { domain, owner } => {
                change.release_owner(&(Arc::clone(domain), Arc::clone(owner)))
            }
            LockCommand::StillWaiting | LockCommand::Read(_) => LockOutcome::Noted,
        }
    }
}

/// How an owner no longer takes part in a lock.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LeaveReason {
    Queue,
    Released,
    /// Its time has ended.
    Lost,
}

struct Change<'a> {
    tables: &'a mut LockTables,
    now: ClusterTime,
    events: &'a mut Vec<LockEvent>,
}

impl Change<'_> {
    fn after(&self, ns: u64) -> ClusterTime {
        ClusterTime(self.now.0.saturating_add(ns))
    }

    /// Changes a lock after removing those whose time has ended, and then grants it to the next in the queue.
    fn update<T>(&mut self, name: &LockName, change: impl FnOnce(&mut Self, &mut Lock) -> T) -> T {
        let mut lock = self.tables.locks.remove(name).map_or_default(Arc::unwrap_or_clone);
        self.tables.due.remove(&(lock.due, LockSubject::Lock(name.clone())));
        self.tables.awaited.remove(&(lock.due, name.clone()));
        let bytes_before = lock.bytes;
        let holders = lock.holders.len();
        self.remove_ended(name, &mut lock);
        let has_lost_holder = lock.holders.len() < holders;
        let result = change(self, &mut lock);
        self.grant(name, &mut lock, has_lost_holder);
        let is_unused = lock.is_unused(self.now);
        (lock.due, lock.bytes) = if is_unused { Default::default() } else { self.due_and_bytes(name, &lock) };
        self.tables.bytes.resize(Arc::clone(&name.domain), bytes_before, lock.bytes);
        if !is_unused {
            self.tables.due.insert((lock.due, LockSubject::Lock(name.clone())));
            if !lock.queue.is_empty() {
                self.tables.awaited.insert((lock.due, name.clone()));
            }
            self.tables.locks.insert(name.clone(), Arc::new(lock));
        }
        result
    }

    fn remove_ended(&mut self, name: &LockName, lock: &mut Lock) {
        if self.now < lock.due {
            return;
        }
        let mut at = 0;
        while let Some(holder) = lock.holders.get(at) {
            let end = self.tables.end_of(&name.domain, holder);
            if end > self.now {
                at += 1;
                continue;
            }
            self.lose(name, lock, at, end);
        }
        lock.queue.retain(|waiter| {
            let stays = waiter.leaves_at() > self.now;
            if !stays {
                self.leave(name, &waiter.owner, LeaveReason::Queue);
            }
            stays
        });
    }

    /// Removes a holder that has not released the lock, and whose time has this `end`.
    fn lose(&mut self, name: &LockName, lock: &mut Lock, at: usize, end: ClusterTime) {
        let holder = lock.holders.remove(at);
        lock.free_at = lock.free_at.max(end.after(holder.delay_ns));
        self.tables.restored.remove(&holder.token);
        self.leave(name, &holder.owner, LeaveReason::Lost);
        self.events.push(LockEvent { lock: name.clone(), granted: None });
    }

    fn leave_queue(&mut self, name: &LockName, lock: &mut Lock, at: usize) {
        if let Some(waiter) = lock.queue.remove(at) {
            self.leave(name, &waiter.owner, LeaveReason::Queue);
        }
    }

    /// Gives the lock to those in the queue who can have it now, in order.
    fn grant(&mut self, name: &LockName, lock: &mut Lock, has_lost_holder: bool) {
        while self.tables.free_at(lock) <= self.now
            && lock.has_room(u32::MAX)
            && let Some(at) = lock.queue.iter().position(|waiter| self.tables.is_eligible(waiter, self.now))
            && lock.has_room(lock.queue[at].permits)
            && let Some(waiter) = lock.queue.remove(at)
        {
            let mut until = self.after(waiter.ttl_ns.min(UNCONFIRMED_NS));
            if has_lost_holder {
                // That holder may have waited at the same node. The turns of a failed node's clients must not add up.
                until = until.min(self.tables.silent_at(waiter.node));
            }
            let token = self.next_token();
            self.notify(name, &waiter, token, until);
            let LockWaiter { owner, id, permits, delay_ns, ask, .. } = waiter;
            self.hold(name, lock, Holder { owner, id, token, until, permits, delay_ns, ask: Some(ask) });
        }
    }

    /// Notifies a waiting request that it has got the lock.
    fn notify(&mut self, name: &LockName, waiter: &LockWaiter, token: u64, until: ClusterTime) {
        let granted = Some((waiter.ask, Acquired { token, left_ns: until.0.saturating_sub(waiter.since.0) }));
        self.events.push(LockEvent { lock: name.clone(), granted });
    }

    /// Adds a holder, whose owner has [joined](Self::join). Repetitions of its request that wait get the lock too.
    fn hold(&mut self, name: &LockName, lock: &mut Lock, mut holder: Holder) {
        let owner = self.tables.owners.get_mut(&(Arc::clone(&name.domain), Arc::clone(&holder.owner)));
        if let Some(owner) = owner.map(Arc::make_mut) {
            owner.held += 1;
            owner.first_end = owner.first_end.min(holder.until);
        }
        while let Some(at) = lock.place(&holder.owner, &holder.id) {
            if lock.queue[at].is_asking(self.now) {
                self.notify(name, &lock.queue[at], holder.token, holder.until);
                holder.ask = None;
                if self.tables.level.merges_repeated_acquires() {
                    holder.delay_ns = holder.delay_ns.max(lock.queue[at].delay_ns);
                }
            }
            self.leave_queue(name, lock, at);
        }
        lock.holders.push(holder);
    }

    fn next_token(&mut self) -> u64 {
        self.tables.last_token += 1;
        self.tables.last_token
    }

    /// When something about the lock changes without a request, or earlier; and its memory. Every command needs both, so
    /// they share one pass over the queue.
    fn due_and_bytes(&self, name: &LockName, lock: &Lock) -> (ClusterTime, u64) {
        let ends = lock.holders.iter().map(|holder| match holder.until {
            until if until > self.now => until,
            // Its owner was renewed.
            _ => self.tables.end_of(&name.domain, holder),
        });
        let free = Some(self.tables.free_at(lock)).filter(|free_at| *free_at > self.now);
        let mut first = ends.chain(free).min();
        let mut bytes = lock.held_bytes(name);
        let mut permits = 0;
        for waiter in &lock.queue {
            let is_asking = waiter.is_asking(self.now);
            let changes = if is_asking { waiter.until } else { waiter.leaves_at() };
            first = Some(first.map_or(changes, |first| first.min(changes)));
            permits = permits.max(if is_asking { waiter.permits } else { 0 });
            bytes += waiter.bytes();
        }
        let again = lock.has_room(permits).then(|| self.after(OFFERED_AGAIN_NS));
        (first.into_iter().chain(again).min().unwrap_or(self.now).max(self.after(1)), bytes)
    }

    /// The first place of a request. The queue is searched only if its owner takes part in the lock.
    fn place(&self, lock: &Lock, acquire: &Acquire) -> Option<usize> {
        let owner = self.tables.owners.get(&(Arc::clone(&acquire.lock.domain), Arc::clone(&acquire.owner)))?;
        owner.locks.contains_key(&acquire.lock).then(|| lock.place(&acquire.owner, &acquire.id))?
    }

    fn acquire(&mut self, node: u64, acquire: &Acquire) -> LockOutcome {
        self.tables.heard.insert(node, self.now);
        self.update(&acquire.lock, |change, lock| change.acquire_lock(lock, node, acquire))
    }

    fn acquire_lock(&mut self, lock: &mut Lock, node: u64, acquire: &Acquire) -> LockOutcome {
        let Acquire { lock: name, owner, id, ttl_ns, permits, delay_ns, wait } = acquire;
        let until = self.after(*ttl_ns);
        let place = self.place(lock, acquire);
        if self.tables.level.merges_repeated_acquires() && lock.contradicts(acquire, place, self.now) {
            return LockOutcome::Held(self.tables.status_of(name, lock, self.now));
        }
        if self.tables.level.kept_places_give_way() && place.is_none() {
            self.drop_kept_place(name, lock);
        }
        if let Some(at) = lock.repeated(acquire).filter(|at| !self.tables.restored.contains(&lock.holders[*at].token)) {
            let holder = &mut lock.holders[at];
            if self.tables.level.merges_repeated_acquires() {
                (holder.permits, holder.delay_ns) = (holder.permits.min(*permits), holder.delay_ns.max(*delay_ns));
            }
            // Its client may know of the lock through either request, so none of them can give it up alone.
            (holder.until, holder.ask) = (holder.until.max(until), None);
            let left_ns = self.tables.end_of(&name.domain, holder).0 - self.now.0;
            return LockOutcome::Acquired(Acquired { token: holder.token, left_ns });
        }
        let ended = lock.places_of(acquire, place).find(|(_, it)| !it.is_asking(self.now)).map(|(at, _)| at);
        let room = if ended.is_none() { self.check_room(name, lock, owner) } else { Ok(()) };
        let is_full = room.is_err() || lock.queue.len() >= LOCK_WAITERS_MAX;
        if place.is_none()
            && let Err(full) = room
        {
            return full;
        }
        let mut ahead = lock.queue.iter().take(place.unwrap_or(lock.queue.len()));
        let owner = Arc::clone(owner);
        let id = Arc::clone(id);
        let permits = *permits;
        let delay_ns = *delay_ns;
        if self.tables.free_at(lock) <= self.now
            && lock.has_room(permits)
            && !ahead.any(|it| self.tables.is_eligible(it, self.now))
        {
            self.join(name, &owner);
            let token = self.next_token();
            let holder = Holder { owner, id, token, until, permits, delay_ns, ask: wait.map(|wait| wait.ask) };
            let left_ns = self.tables.end_of(&name.domain, &holder).0 - self.now.0;
            self.hold(name, lock, holder);
            self.events.push(LockEvent { lock: name.clone(), granted: None });
            return LockOutcome::Acquired(Acquired { token, left_ns });
        }
        let Some(wait) = wait.filter(|wait| wait.for_ns > 0) else {
            return LockOutcome::Held(self.tables.status_of(name, lock, self.now));
        };
        let since = self.now;
        let until = self.after(wait.for_ns);
        let waiter = LockWaiter { owner, id, ttl_ns: *ttl_ns, permits, delay_ns, ask: wait.ask, node, since, until };
        // Without room for both, a repetition takes the place of the earlier request.
        if let Some(at) = ended.or(place.filter(|_| is_full)) {
            lock.queue[at] = waiter;
        } else if is_full {
            return LockOutcome::TooManyWaiters { max: u32::try_from(LOCK_WAITERS_MAX).unwrap_or(u32::MAX) };
        } else {
            // An earlier request of the same client may still wait. Each of them may be the one that reaches it.
            self.join(name, &waiter.owner);
            lock.queue.insert(place.map_or(lock.queue.len(), |at| at + 1), waiter);
            #[cfg(feature = "testing")]
            if crate::bugs::LAST_WAITER_FIRST.get() {
                lock.queue.rotate_right(1);
            }
        }
        LockOutcome::Queued
    }

    /// A place that is only kept for another client gives way in a full queue.
    fn drop_kept_place(&mut self, name: &LockName, lock: &mut Lock) {
        if lock.queue.len() >= LOCK_WAITERS_MAX
            && let Some(at) = lock.queue.iter().position(|waiter| !waiter.is_asking(self.now))
        {
            self.leave_queue(name, lock, at);
        }
    }

    /// Checks that the owner may take another lock, and that the locks of this domain have not used up its share, and all
    /// locks theirs.
    fn check_room(&self, name: &LockName, lock: &Lock, owner: &Arc<str>) -> Result<(), LockOutcome> {
        let is_full = |known: &Arc<LockOwner>| {
            // `lock` is not in the table while it changes.
            let others = known.locks.keys().filter_map(|name| self.tables.locks.get(name).map(|lock| &**lock));
            let waiters = others.chain([lock]).flat_map(|lock| &lock.queue);
            let kept = waiters.filter(|waiter| waiter.owner == *owner && !waiter.is_asking(self.now));
            known.places >= OWNER_LOCKS_MAX
                && (!self.tables.level.kept_places_give_way()
                    || known.held >= OWNER_LOCKS_MAX as u64
                    || known.places - kept.count() >= OWNER_LOCKS_MAX)
        };
        if self.tables.owners.get(&(Arc::clone(&name.domain), Arc::clone(owner))).is_some_and(is_full) {
            return Err(LockOutcome::TooManyLocks { max: u32::try_from(OWNER_LOCKS_MAX).unwrap_or(u32::MAX) });
        }
        let full = self.tables.bytes.full(&name.domain, LOCKS_BYTES_MAX);
        full.map_or(Ok(()), |(bytes, max)| Err(LockOutcome::Full { bytes, max }))
    }

    fn give_up(&mut self, name: &LockName, ask: u64) -> LockOutcome {
        self.update(name, |change, lock| {
            if let Some(waiter) = lock.queue.iter_mut().find(|waiter| waiter.ask == ask) {
                waiter.until = waiter.until.min(change.now);
            }
            let at = lock.holders.iter().position(|holder| holder.ask == Some(ask));
            #[cfg(feature = "testing")]
            let at = if crate::bugs::GIVE_UP_ANY_LOCK.get() && !lock.holders.is_empty() { Some(0) } else { at };
            if let Some(at) = at {
                change.remove_holder(name, lock, at);
            }
            LockOutcome::Held(change.tables.status_of(name, lock, change.now))
        })
    }

    /// Answers without any further work that somebody does not hold a lock.
    fn check_holder(&self, name: &LockName, owner: &str, token: u64) -> Result<(), LockOutcome> {
        let lock = self.tables.locks.get(name);
        let is_holder = lock.is_some_and(|lock| lock.holder(owner, token).is_some());
        if is_holder { Ok(()) } else { Err(LockOutcome::NotHolder(self.tables.status(name, self.now))) }
    }

    fn renew(&mut self, name: &LockName, owner: &str, token: u64, ttl_ns: u64) -> LockOutcome {
        if let Err(other) = self.check_holder(name, owner, token) {
            return other;
        }
        self.update(name, |change, lock| {
            let Some(at) = lock.holder(owner, token) else {
                return LockOutcome::NotHolder(change.tables.status_of(name, lock, change.now));
            };
            let holder = &mut lock.holders[at];
            holder.until = holder.until.max(change.after(ttl_ns));
            change.tables.restored.remove(&token);
            LockOutcome::Renewed { left_ns: change.tables.end_of(&name.domain, holder).0 - change.now.0 }
        })
    }

    fn release(&mut self, name: &LockName, owner: &str, token: u64) -> LockOutcome {
        if let Err(other) = self.check_holder(name, owner, token) {
            return other;
        }
        self.update(name, |change, lock| {
            let Some(at) = lock.holder(owner, token) else {
                return LockOutcome::NotHolder(change.tables.status_of(name, lock, change.now));
            };
            change.remove_holder(name, lock, at);
            LockOutcome::Released
        })
    }

    fn remove_holder(&mut self, name: &LockName, lock: &mut Lock, at: usize) {
        let holder = lock.holders.remove(at);
        self.tables.restored.remove(&holder.token);
        self.leave(name, &holder.owner, LeaveReason::Released);
        self.events.push(LockEvent { lock: name.clone(), granted: None });
    }

    /// The locks in which an owner takes part, after removing it from those whose time has ended.
    fn locks_of(&mut self, name: &OwnerName) -> Vec<LockName> {
        let owner = self.tables.owners.get(name);
        let locks: Vec<LockName> = owner.into_iter().flat_map(|owner| owner.locks.keys().cloned()).collect();
        for lock_name in &locks {
            let holders = self.tables.locks.get(lock_name).map_or(&[][..], |lock| lock.holders.as_slice());
            if holders.iter().any(|holder| self.tables.end_of(&name.0, holder) <= self.now) {
                self.update(lock_name, |_, _| ());
            }
        }
        locks
    }

    /// Does not look at the single locks if none of them can have ended, because many owners renew many locks all the
    /// time.
    fn renew_owner(&mut self, name: &OwnerName, ttl_ns: u64) -> LockOutcome {
        if self.tables.owners.get(name).is_some_and(|owner| owner.first_end <= self.now) {
            self.locks_of(name);
        }
        let until = self.after(ttl_ns);
        let last_token = self.tables.last_token;
        let first_end = self.tables.first_restored_end(name).map_or(until, |end| end.min(until));
        let owner = self.tables.owners.get_mut(name).filter(|owner| !owner.locks.is_empty()).map(Arc::make_mut);
        match owner {
            Some(owner) if owner.until <= until => {
                (owner.until, owner.last_renewed, owner.first_end) = (until, last_token, first_end);
                let left_ns = if owner.held == 0 { 0 } else { ttl_ns.saturating_sub(until.0 - first_end.0) };
                let lost = owner.losses.known(self.now).map_or(0, |losses| losses.count);
                return LockOutcome::Owner(OwnerStatus { held: owner.held, left_ns, lost, ..OwnerStatus::default() });
            }
            // Nearly all of this time is left for each of its locks.
            Some(owner) if owner.first_end.0.saturating_add(ttl_ns / 8) >= until.0 => {}
            // Its older locks have more time, and the others must not get that too.
            Some(owner) => {
                let last_renewed = owner.last_renewed;
                owner.first_end = first_end;
                for lock_name in self.locks_of(name) {
                    self.update(&lock_name, |change, lock| {
                        let newer = lock.holders.iter_mut().filter(|it| it.owner == name.1 && it.token > last_renewed);
                        let newer = newer.filter(|it| !change.tables.restored.contains(&it.token));
                        newer.for_each(|holder| holder.until = holder.until.max(until));
                    });
                }
            }
            None => {}
        }
        LockOutcome::Owner(self.owner_without_names(name))
    }

    /// Without names, because sessions keep outcomes.
    fn owner_without_names(&self, name: &OwnerName) -> OwnerStatus {
        OwnerStatus { names: Vec::new(), lost_names: Vec::new(), ..self.tables.owner_status(name, self.now) }
    }

    fn release_owner(&mut self, name: &OwnerName) -> LockOutcome {
        let locks = self.locks_of(name);
        let status = self.owner_without_names(name);
        for lock_name in locks {
            self.update(&lock_name, |change, lock| {
                while let Some(at) = lock.queue.iter().position(|waiter| waiter.owner == name.1) {
                    change.leave_queue(&lock_name, lock, at);
                }
                while let Some(at) = lock.holders.iter().position(|holder| holder.owner == name.1) {
                    change.remove_holder(&lock_name, lock, at);
                }
            });
        }
        LockOutcome::Owner(status)
    }

    /// Notes that an owner holds a lock, or waits for it.
    fn join(&mut self, name: &LockName, owner: &Arc<str>) {
        self.tables.change_owner(&(Arc::clone(&name.domain), Arc::clone(owner)), |owner| owner.join(name));
    }

    /// Notes that an owner no longer holds a lock, or no longer waits for it.
    fn leave(&mut self, name: &LockName, owner: &Arc<str>, how: LeaveReason) {
        let now = self.now;
        self.tables.change_owner(&(Arc::clone(&name.domain), Arc::clone(owner)), |owner| {
            owner.held -= u64::from(how != LeaveReason::Queue);
            if how == LeaveReason::Lost {
                owner.losses.add(&name.name, now);
            }
            if let Some(count) = owner.locks.get_mut(name) {
                *count -= 1;
                owner.places -= 1;
                if *count == 0 {
                    owner.locks.remove(name);
                }
            }
            if owner.locks.is_empty() {
                (owner.until, owner.first_end) = Default::default();
                owner.losses = owner.losses.known(now).cloned().unwrap_or_default();
            }
        });
    }
}
