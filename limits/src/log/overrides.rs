//! The command that changes [`QuotaOverride`]s, and its outcome.

use serde::{Deserialize, Serialize};

use crate::policy::quota_override::QuotaOverride;
use crate::policy::{Owner, PolicyName};

/// Maximum number of different combinations of keys and lengths in the conditions of one policy's overrides. Matching a
/// descriptor takes one lookup for each.
pub const SHAPES_MAX: usize = 512;
/// Maximum number of one policy's overrides that one such lookup finds.
pub const ALIKE_MAX: usize = 256;

/// A change by one owner. It takes effect as a whole or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverrideChange {
    pub owner: Owner,
    /// Written after the deletions. Of two with the same name the later one wins.
    pub put: Vec<QuotaOverride>,
    /// One that does not exist is not an error.
    pub delete: Vec<PolicyName>,
}

impl OverrideChange {
    /// The lowest feature level of a cluster whose members can all read it.
    pub fn feature_level(&self) -> u32 {
        self.put.iter().map(QuotaOverride::feature_level).max().unwrap_or(crate::base::level::CLIENT_QUOTAS)
    }

    pub fn is_empty(&self) -> bool {
        self.put.is_empty() && self.delete.is_empty()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OverrideOutcome {
    /// In effect from this revision of the overrides. Applying the same change again keeps the revision.
    Applied {
        revision: u64,
    },
    Refused(OverrideRefusal),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum OverrideRefusal {
    #[error("override {}/{} belongs to the owner {}; change or delete it there", .0.namespace, .0.name, .1.name())]
    OwnedBy(PolicyName, Owner),
    #[error(
        "namespace {namespace} would have {count} overrides in {bytes} bytes, but may have {count_max} in {bytes_max} bytes, \
         half of what the other namespaces leave free; delete overrides that are no longer needed, such as expired ones"
    )]
    NamespaceFull { namespace: String, count: u64, count_max: u64, bytes: u64, bytes_max: u64 },
    #[error(
        "override {}/{} matches the same values as {ALIKE_MAX} others of its policy; give it a condition that tells them \
         apart, or delete some",
        .0.namespace, .0.name
    )]
    TooManyAlike(PolicyName),
    #[error(
        "with override {}/{}, its policy's overrides would match by more than {SHAPES_MAX} combinations of keys and lengths; \
         use the same keys as the others, or fewer lengths of prefixes, suffixes and networks",
        .0.namespace, .0.name
    )]
    TooManyShapes(PolicyName),
    #[error("a member of this cluster runs a release without overrides; upgrade all members first")]
    NotYet,
}

impl OverrideRefusal {
    /// The override because of which the change was refused, if there is a single one.
    pub fn culprit(&self) -> Option<&PolicyName> {
        match self {
            Self::OwnedBy(name, _) | Self::TooManyAlike(name) | Self::TooManyShapes(name) => Some(name),
            Self::NamespaceFull { .. } | Self::NotYet => None,
        }
    }
}
