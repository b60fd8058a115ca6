//! The domains that have keys. The keys themselves are in the counter table, where each domain owns them under an id as a
//! policy owns its counters. So they get a share, and a new id deletes them all at a constant cost.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::base::settings::Settings;
use crate::log::command::CounterId;
use crate::log::keys::{KeyCommand, KeyOperation};
use crate::policy::PolicyId;
use crate::tables::text_hash::{absorb, domain_hash};

/// The maximum number of domains that have keys at the same time. Only an administrator's token can name a domain.
pub(crate) const KEYSPACES_MAX: usize = 4096;
/// The ids of keyspaces have this bit. Those of policies count up from 1.
const KEYSPACE_BIT: u32 = 1 << 31;

/// Identifies the keys of one domain.
#[derive(Clone)]
pub struct Keyspace {
    /// Keyed with the cluster's secret, and fed with the domain.
    hasher: SipHasher13,
    domain: u64,
}

impl Keyspace {
    pub(crate) fn new(settings: &Settings, domain: &str) -> Self {
        let mut hasher = SipHasher13::new_with_key(&settings.secret);
        // The identity of a policy's counter begins with the length of a namespace, which is never this.
        hasher.write_u64(u64::MAX);
        absorb(&mut hasher, domain);
        Self { hasher, domain: domain_hash(settings, domain) }
    }

    pub fn key(&self, name: &[u8]) -> CounterId {
        let mut hasher = self.hasher;
        hasher.write_u64(name.len() as u64);
        hasher.write(name);
        CounterId(hasher.finish128().as_bytes())
    }

    pub fn command(&self, operation: KeyOperation) -> KeyCommand {
        KeyCommand { domain: self.domain, operation }
    }
}

impl fmt::Debug for Keyspace {
    /// Leaves out the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keyspace").field("domain", &self.domain).finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredKeyspaces", into = "StoredKeyspaces")]
pub(crate) struct KeyspaceTable {
    by_domain: BTreeMap<u64, PolicyId>,
    ids: BTreeSet<PolicyId>,
    /// Counts up, and wraps around.
    last_number: u32,
}

type StoredKeyspaces = (BTreeMap<u64, PolicyId>, u32);

impl From<StoredKeyspaces> for KeyspaceTable {
    fn from((by_domain, last_number): StoredKeyspaces) -> Self {
        Self { ids: by_domain.values().copied().collect(), by_domain, last_number }
    }
}

impl From<KeyspaceTable> for StoredKeyspaces {
    fn from(table: KeyspaceTable) -> Self {
        (table.by_domain, table.last_number)
    }
}

impl KeyspaceTable {
    pub fn id_of(&self, domain: u64) -> Option<PolicyId> {
        self.by_domain.get(&domain).copied()
    }

    pub fn ids(&self) -> &BTreeSet<PolicyId> {
        &self.ids
    }

    /// Differs after each change.
    pub fn version(&self) -> (u32, usize) {
        (self.last_number, self.ids.len())
    }

    /// Gives a domain an id that no counter in memory has. `None` if too many domains have keys.
    pub fn add(&mut self, domain: u64, has_counters: impl Fn(PolicyId) -> bool) -> Option<PolicyId> {
        if self.ids.len() >= KEYSPACES_MAX {
            self.by_domain.retain(|_, id| has_counters(*id));
            self.ids.retain(|id| has_counters(*id));
        }
        while self.ids.len() < KEYSPACES_MAX {
            self.last_number = self.last_number.wrapping_add(1);
            let id = PolicyId(KEYSPACE_BIT | self.last_number);
            if !has_counters(id) && self.ids.insert(id) {
                self.by_domain.insert(domain, id);
                return Some(id);
            }
        }
        None
    }

    /// The sweep then drops the counters of its id.
    pub fn remove(&mut self, domain: u64) {
        if let Some(id) = self.by_domain.remove(&domain) {
            self.ids.remove(&id);
        }
    }
}
