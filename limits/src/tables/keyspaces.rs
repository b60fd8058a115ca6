//! The keyspaces that have keys; each is one database of a domain. The keys themselves are in the counter table, where each
//! keyspace owns them under an id as a policy owns its counters. So a new id deletes them all at a constant cost.
//!
//! A keyspace is known by the hash of its domain, XOR the number of its database. So the databases of a domain, which have one
//! share together, are neighbors in the table, and database 0 has the hash of the domain itself.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::base::level::{ISOLATION, KEYSPACES, Level};
use crate::base::settings::Settings;
use crate::log::command::CounterId;
use crate::log::keys::{KeyCommand, KeyOperation};
use crate::policy::PolicyId;
use crate::tables::text_hash::{absorb, domain_hash};

/// The maximum number of keyspaces that have keys at the same time. Only an administrator's token can name a domain.
pub(crate) const KEYSPACES_MAX: usize = 4096;
/// The ids of keyspaces have this bit. Those of policies count up from 1.
const KEYSPACE_BIT: u32 = 1 << 31;
/// The bits of a keyspace's hash that depend on its database.
const DATABASE_BITS: u64 = Keyspace::DATABASES as u64 - 1;

/// Identifies the keys in one database of one domain.
#[derive(Clone)]
pub struct Keyspace {
    /// Keyed with the cluster's secret, and fed with the domain.
    hasher: SipHasher13,
    domain: u64,
    database: u64,
    level: Level,
}

impl Keyspace {
    /// The number of databases in each domain, as in the default configuration of Redis. A power of two.
    pub const DATABASES: u8 = 16;

    /// Database 0.
    pub(crate) fn new(settings: &Settings, domain: &str, level: Level) -> Self {
        let mut hasher = SipHasher13::new_with_key(&settings.secret);
        // The identity of a policy's counter begins with the length of a namespace, which is never this.
        hasher.write_u64(u64::MAX);
        absorb(&mut hasher, domain);
        Self { hasher, domain: domain_hash(settings, domain), database: 0, level }
    }

    /// Another database of the same domain. `database` must be below [`Self::DATABASES`].
    #[must_use]
    pub fn in_database(self, database: u8) -> Self {
        Self { database: u64::from(database) & DATABASE_BITS, ..self }
    }

    /// Whether the cluster has keys, but a member's release knows neither other databases than 0 nor expiry at a date.
    pub fn awaits_upgrade(&self) -> bool {
        self.level.has_keyspaces() && !self.level.has_key_databases_and_dates()
    }

    /// The feature level that the cluster must have before these operations enter its log. Older members cannot decode those
    /// with dates, and would give each database a share of its own.
    pub fn level_for(&self, operations: &[KeyOperation]) -> u32 {
        if self.database > 0 || operations.iter().any(KeyOperation::needs_date) { ISOLATION } else { KEYSPACES }
    }

    pub fn key(&self, name: &[u8]) -> CounterId {
        let mut hasher = self.hasher;
        // No length reaches the highest byte.
        hasher.write_u64(self.database << 56 | name.len() as u64);
        hasher.write(name);
        CounterId(hasher.finish128().as_bytes())
    }

    pub fn command(&self, operation: KeyOperation) -> KeyCommand {
        KeyCommand { domain: self.domain ^ self.database, operation }
    }
}

impl fmt::Debug for Keyspace {
    /// Leaves out the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keyspace")
            .field("domain", &self.domain)
            .field("database", &self.database)
            .finish_non_exhaustive()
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

    /// The ids of all databases of the domain that a keyspace belongs to.
    pub fn ids_in_domain(&self, keyspace: u64) -> impl Iterator<Item = PolicyId> {
        self.by_domain.range(keyspace & !DATABASE_BITS..=keyspace | DATABASE_BITS).map(|(_, id)| *id)
    }

    pub fn hashes(&self) -> impl Iterator<Item = u64> {
        self.by_domain.keys().copied()
    }

    pub fn ids(&self) -> &BTreeSet<PolicyId> {
        &self.ids
    }

    /// Differs after each change.
    pub fn version(&self) -> (u32, usize) {
        (self.last_number, self.ids.len())
    }

    /// Gives a keyspace an id that no counter in memory has. `None` if too many keyspaces have keys.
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
