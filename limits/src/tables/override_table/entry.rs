//! One [`QuotaOverride`] in the table. It stays encoded, because its decoded form takes five times the memory.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::index::LeadList;
use crate::base::codec;
use crate::base::date::Date;
use crate::base::level::Level;
use crate::policy::conditions::{KeyValue, Specificity};
use crate::policy::quota_override::{OverrideId, QuotaOverride, digest, expiry_and_priority, limits_range};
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
    /// The date in seconds, or 0. Unless it is 0, it follows `lead`, which is then encoded as an `Option`.
    #[serde(skip)]
    pub written_at: u64,
}

/// An entry, and 8 bytes with which a decision reads it without decoding it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PreparedEntry {
    pub entry: OverrideEntry,
    /// Where `entry` has its limits. Empty if they end beyond 64 KiB, which no valid override's do.
    limits: Range<u16>,
    /// A hash of the encoded limits.
    pub limits_hash: u16,
    has_expiry_or_priority: bool,
    /// As [`Metadata::is_expired`].
    pub is_expired: bool,
}

impl PreparedEntry {
    pub fn new((entry, metadata): (&OverrideEntry, Metadata), definition: &QuotaOverride) -> Self {
        let limits = limits_range(&entry.0).unwrap_or_default();
        let short = u16::try_from(limits.start).and_then(|start| Ok(start..u16::try_from(limits.end)?));
        let [low, high, ..] = digest(entry.0.get(limits).unwrap_or_default()).to_le_bytes();
        Self {
            entry: entry.clone(),
            limits: short.unwrap_or_default(),
            limits_hash: u16::from_le_bytes([low, high]),
            has_expiry_or_priority: definition.expires_at.is_some() || definition.priority != 0,
            is_expired: metadata.is_expired,
        }
    }

    fn limits_range(&self) -> Range<usize> {
        if self.limits.is_empty() {
            return limits_range(&self.entry.0).unwrap_or_default();
        }
        self.limits.start.into()..self.limits.end.into()
    }

    /// The encoded [`QuotaOverride::limits`].
    pub fn limits(&self) -> &[u8] {
        self.entry.0.get(self.limits_range()).unwrap_or_default()
    }

    fn expiry_and_priority(&self) -> (Option<Date>, i32) {
        if self.has_expiry_or_priority { expiry_and_priority(&self.entry.0) } else { (None, 0) }
    }

    pub fn expires_at(&self) -> Option<Date> {
        self.expiry_and_priority().0
    }

    pub fn is_of(&self, policy: &PolicyName) -> bool {
        let names = postcard::from_bytes::<(&[u8], &[u8], &[u8])>(&self.entry.0);
        names.is_ok_and(|(namespace, _, name)| {
            namespace == policy.namespace.as_bytes() && name == policy.name.as_bytes()
        })
    }

    /// `None` unless all its conditions hold.
    pub fn specificity(&self, entries: &[KeyValue], level: Level) -> Option<Specificity> {
        let conditions = self.entry.0.get(self.limits_range().end..)?;
        let (_, priority) = self.expiry_and_priority();
        Specificity::of_encoded(conditions, priority, entries, level)
    }
}

impl OverrideEntry {
    pub fn new(encoded: &[u8], metadata: Metadata) -> Self {
        let mut bytes = codec::append(encoded.to_vec(), &metadata);
        if metadata.written_at > 0 {
            bytes = codec::append(bytes, &(metadata.lead, metadata.written_at));
        } else if let Some(lead) = metadata.lead {
            bytes = codec::append(bytes, &lead);
        }
        bytes.push(u8::try_from(bytes.len() - encoded.len()).unwrap_or(u8::MAX));
        Self(bytes.into())
    }

    /// The encoded override and the encoded metadata.
    fn halves(&self) -> Option<(&[u8], &[u8])> {
        let (length, both) = self.0.split_last()?;
        both.split_at_checked(both.len().checked_sub(usize::from(*length))?)
    }

    pub fn encoded(&self) -> &[u8] {
        self.halves().unwrap_or_default().0
    }

    /// Whether the table had it at this revision already.
    pub fn is_written_by(&self, revision: u64) -> bool {
        self.metadata().is_some_and(|metadata| metadata.revision <= revision)
    }

    /// `None` only for an entry from damaged bytes, which never enters a table.
    pub fn metadata(&self) -> Option<Metadata> {
        let (metadata, rest) = postcard::take_from_bytes(self.halves()?.1).ok()?;
        if rest.is_empty() {
            return Some(metadata);
        }
        if let Ok((lead, [])) = postcard::take_from_bytes(rest) {
            return Some(Metadata { lead: Some(lead), ..metadata });
        }
        let (lead, written_at) = codec::decode(rest, "metadata of an override").ok()?;
        Some(Metadata { lead, written_at, ..metadata })
    }

    /// Like [`PreparedEntry::specificity`], which is faster.
    pub fn specificity(&self, entries: &[KeyValue], level: Level) -> Option<Specificity> {
        let (_, priority) = expiry_and_priority(&self.0);
        Specificity::of_encoded(self.0.get(limits_range(&self.0)?.end..)?, priority, entries, level)
    }

    /// `None` as for [`metadata`](Self::metadata).
    pub fn definition(&self) -> Option<QuotaOverride> {
        codec::decode(self.encoded(), "override").ok()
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
