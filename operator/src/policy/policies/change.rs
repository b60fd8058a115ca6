//! What the operator sends to a cluster for one policy.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_limits::PolicyName;

use crate::policy::cache::policy_summary::{Fingerprint, PolicySummary};

#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    Put(Arc<PolicySummary>, Fingerprint),
    /// Disables the version that the cluster has.
    Disable,
    Delete,
}

pub type Changes = BTreeMap<PolicyName, Change>;
