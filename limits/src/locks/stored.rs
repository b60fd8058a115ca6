//! Locks in a snapshot. What can be derived from the locks is not stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdSet;
use serde::{Deserialize, Serialize};
use siphasher::sip128::SipHasher13;

use super::command::LockName;
use super::lock::Lock;
use super::owner::Losses;
use super::{LockSubject, LockTables, Locks, Pause};
use crate::base::codec;
use crate::base::level::Level;
use crate::base::time::ClusterTime;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredLocks {
    pub(super) last_token: u64,
    pub(super) heard: BTreeMap<u64, ClusterTime>,
    pub(super) locks: Vec<(LockName, Arc<Lock>)>,
    /// The owners that have more than their locks.
    owners: Vec<StoredOwner>,
    /// Snapshots store it separately.
    #[serde(skip)]
    pub(super) restored: OrdSet<u64>,
}

#[derive(Serialize, Deserialize)]
struct StoredOwner {
    domain: Arc<str>,
    name: Arc<str>,
    until: ClusterTime,
    first_end: ClusterTime,
    last_renewed: u64,
    losses: Losses,
}

impl Locks {
    pub fn hash(&self, hasher: &mut SipHasher13) {
        use std::hash::Hasher as _;
        hasher.write(&codec::encode(&self.to_stored()));
    }

    pub fn to_stored(&self) -> StoredLocks {
        let LockTables { locks, owners, heard, last_token, restored, .. } = &*self.0;
        let more = owners.iter().filter(|(_, owner)| owner.until.0 > 0 || !owner.losses.is_empty());
        StoredLocks {
            last_token: *last_token,
            heard: heard.clone(),
            restored: restored.clone(),
            locks: locks.iter().map(|(name, lock)| (name.clone(), Arc::clone(lock))).collect(),
            owners: more
                .map(|((domain, name), owner)| StoredOwner {
                    domain: Arc::clone(domain),
                    name: Arc::clone(name),
                    until: owner.until,
                    first_end: owner.first_end,
                    last_renewed: owner.last_renewed,
                    losses: owner.losses.clone(),
                })
                .collect(),
        }
    }

    /// The error says what is inconsistent.
    pub fn from_stored(stored: StoredLocks, level: Level, pause: Pause) -> Result<Self, &'static str> {
        let StoredLocks { last_token, heard, locks, owners, restored } = stored;
        let mut tables = LockTables { level, heard, last_token, pause, restored, ..LockTables::default() };
        for (name, mut lock) in locks {
            if tables.locks.get_max().is_some_and(|(last, _)| *last >= name) {
                return Err("locks out of order");
            }
            if lock.holders.iter().any(|holder| holder.token > last_token) {
                return Err("a token that was not issued yet");
            }
            let holders = lock.holders.iter().map(|holder| (&holder.owner, 1));
            for (owner, held) in holders.chain(lock.queue.iter().map(|waiter| (&waiter.owner, 0))) {
                tables.change_owner(&(Arc::clone(&name.domain), Arc::clone(owner)), |owner| {
                    owner.held += held;
                    owner.join(&name);
                });
            }
            Arc::make_mut(&mut lock).bytes = lock.count_bytes(&name);
            tables.bytes.resize(Arc::clone(&name.domain), 0, lock.bytes);
            tables.due.insert((lock.due, LockSubject::Lock(name.clone())));
            if !lock.queue.is_empty() {
                tables.awaited.insert((lock.due, name.clone()));
            }
            tables.locks.insert(name, lock);
        }
        for StoredOwner { domain, name, until, first_end, last_renewed, losses } in owners {
            tables.change_owner(&(domain, name), |owner| {
                (owner.until, owner.first_end, owner.last_renewed, owner.losses) =
                    (until, first_end, last_renewed, losses);
            });
        }
        Ok(Self(Arc::new(tables)))
    }
}
