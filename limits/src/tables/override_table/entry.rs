//! One [`QuotaOverride`] in the table. It stays encoded, because its decoded form takes five times the memory.

use std::cmp::Ordering;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::codec;
use crate::base::date::Date;
use crate::policy::quota_override::{LimitValues, OverrideId, QuotaOverride};
use crate::policy::{Owner, PolicyName};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub id: OverrideId,
    /// The table's revision at which it was last written.
    pub revision: u64,
    pub owner: Owner,
    pub is_expired: bool,
    pub encoded: Box<[u8]>,
}

/// The fields of a [`QuotaOverride`] in front of its conditions.
#[derive(Default, Deserialize)]
pub(crate) struct Head<'a> {
    pub namespace: &'a str,
    _name: &'a str,
    pub policy: &'a str,
    pub expires_at: Option<Date>,
    pub limits: Vec<LimitValues>,
}

impl Entry {
    /// `None` only for an entry from damaged bytes, which never enters a table.
    pub fn definition(&self) -> Option<QuotaOverride> {
        codec::decode(&self.encoded, "override").ok()
    }

    pub fn head(&self) -> Head<'_> {
        postcard::from_bytes(&self.encoded).unwrap_or_default()
    }

    /// Namespace and name, in the order of [`PolicyName`].
    pub fn name(&self) -> (&[u8], &[u8]) {
        postcard::from_bytes(&self.encoded).unwrap_or_default()
    }

    pub fn policy(&self) -> &[u8] {
        postcard::from_bytes::<[&[u8]; 3]>(&self.encoded).map_or(&[], |[.., policy]| policy)
    }
}

/// An entry that is ordered by its name.
#[derive(Clone, Debug)]
pub(super) struct Named(pub Arc<Entry>);

impl Named {
    /// A key to search for. It has nothing but the name.
    pub fn key(name: &PolicyName) -> Self {
        let (id, encoded) = (OverrideId(0), codec::encode(name).into());
        Self(Arc::new(Entry { id, revision: 0, owner: Owner::Direct, is_expired: false, encoded }))
    }
}

impl Ord for Named {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.name().cmp(&other.0.name())
    }
}

impl PartialOrd for Named {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Named {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Named {}
