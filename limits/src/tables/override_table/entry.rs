//! One [`QuotaOverride`] in the table. It stays encoded, because its decoded form takes five times the memory.

use std::cmp::Ordering;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::index::LeadList;
use crate::base::codec;
use crate::base::date::Date;
use crate::policy::quota_override::{LimitValues, OverrideId, QuotaOverride};
use crate::policy::{Owner, PolicyName};

/// The encoded override, its encoded [`Metadata`], and the length of that in one byte. One allocation is one cache miss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OverrideEntry(Arc<[u8]>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Metadata {
    pub id: OverrideId,
    /// The table's revision at which it was last written.
    pub revision: u64,
    pub owner: Owner,
    pub is_expired: bool,
    /// Follows the other fields only if there is one, so that entries without it keep the bytes that older releases read.
    #[serde(skip)]
    pub lead: LeadList,
}

/// The fields of a [`QuotaOverride`] in front of its conditions.
#[derive(Default, Deserialize)]
pub(crate) struct OverrideHead<'a> {
    pub namespace: &'a str,
    _name: &'a str,
    pub policy: &'a str,
    #[serde(deserialize_with = "crate::policy::quota_override::expiry")]
    pub expires_at: Option<Date>,
    pub limits: Vec<LimitValues>,
}

impl OverrideEntry {
    pub fn new(encoded: &[u8], metadata: Metadata) -> Self {
        let mut bytes = codec::append(encoded.to_vec(), &metadata);
        if let Some(lead) = metadata.lead {
            bytes = codec::append(bytes, &lead);
        }
        bytes.push(u8::try_from(bytes.len() - encoded.len()).unwrap_or(u8::MAX));
        Self(bytes.into())
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// The encoded override and the encoded metadata.
    fn halves(&self) -> Option<(&[u8], &[u8])> {
        let (length, both) = self.0.split_last()?;
        both.split_at_checked(both.len().checked_sub(usize::from(*length))?)
    }

    pub fn encoded(&self) -> &[u8] {
        self.halves().unwrap_or_default().0
    }

    /// `None` only for an entry from damaged bytes, which never enters a table.
    pub fn metadata(&self) -> Option<Metadata> {
        let (metadata, rest) = postcard::take_from_bytes(self.halves()?.1).ok()?;
        if rest.is_empty() {
            return Some(metadata);
        }
        Some(Metadata { lead: Some(codec::decode(rest, "metadata of an override").ok()?), ..metadata })
    }

    /// `None` as for [`metadata`](Self::metadata).
    pub fn definition(&self) -> Option<QuotaOverride> {
        codec::decode(self.encoded(), "override").ok()
    }

    pub fn head(&self) -> OverrideHead<'_> {
        postcard::from_bytes(&self.0).unwrap_or_default()
    }

    /// Namespace and name, in the order of [`PolicyName`].
    pub fn name(&self) -> (&[u8], &[u8]) {
        postcard::from_bytes(&self.0).unwrap_or_default()
    }

    pub fn policy(&self) -> &[u8] {
        postcard::from_bytes::<[&[u8]; 3]>(&self.0).map_or(&[], |[.., policy]| policy)
    }
}

/// An entry that is ordered by its name.
#[derive(Clone, Debug)]
pub(super) struct EntryByName(pub OverrideEntry);

impl EntryByName {
    /// A key to search for. It has nothing but the name.
    pub fn key(name: &PolicyName) -> Self {
        Self(OverrideEntry(codec::encode(name).into()))
    }
}

impl Ord for EntryByName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.name().cmp(&other.0.name())
    }
}

impl PartialOrd for EntryByName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for EntryByName {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for EntryByName {}
