//! What becomes of locks when a new cluster starts from a backup.

use std::sync::Arc;

use super::lock::Lock;
use super::{LockTables, Locks, OwnerName, Pause};
use crate::base::time::ClusterTime;

impl Locks {
    pub fn pause(&self) -> Pause {
        self.0.pause
    }

    /// Records that a client may use a lock or slot for `ttl_ns`, and that nobody may for `delay_ns` after that.
    pub fn note_grant(&mut self, ttl_ns: u64, delay_ns: u64) {
        if ttl_ns > self.0.pause.longest_ttl_ns || delay_ns > self.0.pause.longest_delay_ns {
            let pause = &mut Arc::make_mut(&mut self.0).pause;
            pause.longest_ttl_ns = pause.longest_ttl_ns.max(ttl_ns);
            pause.longest_delay_ns = pause.longest_delay_ns.max(delay_ns);
        }
    }

    /// Drops the queues, and the holders whose time ends by `ended`: the old cluster may have passed their locks on, so they
    /// must not be renewed. Marks the others as restored. Grants nothing before `paused_until`, and no token up to `last_token`.
    pub fn restore(
        &mut self,
        ended: ClusterTime,
        paused_until: ClusterTime,
        last_token: u64,
    ) -> Result<(), &'static str> {
        let tables: &LockTables = &self.0;
        let mut stored = self.to_stored();
        stored.restored.clear();
        for (name, lock) in &mut stored.locks {
            let Lock { holders, queue, free_at, .. } = Arc::make_mut(lock);
            queue.clear();
            holders.retain_mut(|holder| {
                let end = tables.end_of(&name.domain, holder);
                if end <= ended {
                    *free_at = end.after(holder.delay_ns).max(*free_at);
                } else {
                    holder.until = end;
                    stored.restored.insert(holder.token);
                }
                // It may have released the lock since. A new request with its id must not pass for a repetition.
                (holder.ask, holder.id) = (None, format!("\0{}", holder.token).into());
                end > ended
            });
        }
        stored.heard.clear();
        stored.last_token = stored.last_token.max(last_token);
        *self = Self::from_stored(stored, tables.level, Pause { until: paused_until, ..tables.pause })?;
        Ok(())
    }

    pub fn last_token(&self) -> u64 {
        self.0.last_token
    }

    /// The tokens of the restored holders, in order.
    pub fn restored(&self) -> Vec<u64> {
        self.0.restored.iter().copied().collect()
    }

    pub fn set_restored(&mut self, tokens: Vec<u64>) {
        Arc::make_mut(&mut self.0).restored = tokens.into_iter().collect();
    }

    pub fn is_restored(&self, token: u64) -> bool {
        self.0.restored.contains(&token)
    }

    pub fn has_restored(&self, owner: &OwnerName) -> bool {
        self.0.first_restored_end(owner).is_some()
    }
}

impl LockTables {
    /// When the first restored lock of an owner ends.
    pub(super) fn first_restored_end(&self, name: &OwnerName) -> Option<ClusterTime> {
        let owner = self.owners.get(name).filter(|_| !self.restored.is_empty())?;
        let holders = owner.locks.keys().filter_map(|lock| self.locks.get(lock)).flat_map(|lock| &lock.holders);
        holders.filter(|it| it.owner == name.1 && self.restored.contains(&it.token)).map(|it| it.until).min()
    }
}
