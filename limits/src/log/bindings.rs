//! The command that changes [`Binding`]s, and its outcome.

use serde::{Deserialize, Serialize};

use crate::base::level::BINDINGS;
use crate::policy::binding::Binding;
use crate::policy::{Owner, PolicyName};

/// A change by one owner. It takes effect as a whole or not at all, so a route can move between two bindings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindingChange {
    pub owner: Owner,
    /// Written after the deletions. Of two with the same name the later one wins.
    pub put: Vec<Binding>,
    /// One that does not exist is not an error.
    pub delete: Vec<PolicyName>,
}

impl BindingChange {
    pub fn none(owner: Owner) -> Self {
        Self { owner, put: Vec::new(), delete: Vec::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.put.is_empty() && self.delete.is_empty()
    }

    /// The feature level from which its bindings work as they are meant.
    pub fn feature_level(&self) -> u32 {
        self.put.iter().map(Binding::feature_level).fold(BINDINGS, u32::max)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BindingOutcome {
    /// In effect from this revision of the policies, which bindings share. Applying the same change again keeps it.
    Applied {
        revision: u64,
    },
    Refused(BindingRefusal),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum BindingRefusal {
    #[error("binding {}/{} belongs to the owner {}; change or delete it there", .0.namespace, .0.name, .1.name())]
    OwnedBy(PolicyName, Owner),
    #[error(
        "binding {namespace}/{binding} targets the route {route}, which binding {namespace}/{holder} has already; a route takes one binding, so \
         remove it from the targetRefs of one of them"
    )]
    RouteTaken { namespace: String, binding: String, route: String, holder: String },
    #[error(
        "namespace {namespace} would have {count} bindings in {bytes} bytes, but may have {count_max} in {bytes_max} bytes, \
         half of what the other namespaces leave free; delete bindings that are no longer needed"
    )]
    NamespaceFull { namespace: String, count: u64, count_max: u64, bytes: u64, bytes_max: u64 },
    #[error(
        "a member of this cluster runs a release without bindings, or without these sources; upgrade all members first"
    )]
    NotYet,
}
