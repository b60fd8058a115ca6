//! Computes the desired set of the operator's policies in a cluster, and compares it with the current one. Pure.
//!
//! All policies of a cluster share one revision, which every change increments. So if the cluster's id and revision are
//! unchanged, its policies are too, and need not be read again.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_api::spec::{API_VERSION, KIND, PolicyDocument};
use quorate_crds::{QuotaPolicy, QuotaPolicySpec, Reason, ResourceSpec, SET_BYTES_MAX};
use quorate_limits::{Owner, Policy, PolicyName};
use serde::{Deserialize as _, Serialize};
use serde_json::{Value, json};

use super::select::{Candidate, Rejection, policy_name};
use crate::limiter::PolicyRows;

const ENVELOPE_BYTES: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CurrentPolicies {
    pub cluster_id: String,
    /// The revision of the whole set.
    pub revision: u64,
    pub policies: BTreeMap<PolicyName, CurrentPolicy>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CurrentPolicy {
    pub owner: Owner,
    /// The revision at which it took effect.
    pub revision: u64,
    pub content: Content,
}

impl CurrentPolicy {
    fn is_own(&self) -> bool {
        self.owner == Owner::Operator
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// A policy that this operator fully supports.
    Known(Policy),
    /// The spec of a policy with unsupported fields. It is sent back unchanged, so nothing is lost.
    Unparsed(Value),
}

impl Content {
    fn new(metadata: &ObjectMeta, spec: Value) -> Self {
        let parse = || {
            let spec = QuotaPolicySpec::deserialize(&spec).ok()?;
            Policy::try_from(&QuotaPolicy { metadata: metadata.clone(), spec: ResourceSpec(spec), status: None }).ok()
        };
        match parse() {
            Some(policy) => Self::Known(policy),
            None => Self::Unparsed(spec),
        }
    }

    /// Converts the policy of this name as a node would.
    pub fn resource(&self, name: &PolicyName) -> PolicyResource {
        match self {
            Self::Known(policy) => PolicyResource::Known(Box::new(policy.into())),
            Self::Unparsed(spec) => {
                let metadata = json!({ "name": name.name, "namespace": name.namespace });
                let resource = json!({ "apiVersion": API_VERSION, "kind": KIND, "metadata": metadata, "spec": spec });
                PolicyResource::Unparsed(resource)
            }
        }
    }
}

/// A policy in a request body.
#[derive(Serialize)]
#[serde(untagged)]
pub enum PolicyResource {
    Known(Box<PolicyDocument>),
    /// With the spec as a node returned it.
    Unparsed(Value),
}

impl CurrentPolicies {
    pub fn from_node(cluster_id: &str, rows: PolicyRows) -> Self {
        let policies = rows.policies.into_iter().map(|row| {
            let content = Content::new(&row.metadata, row.spec);
            let name = PolicyName {
                namespace: row.metadata.namespace.unwrap_or_default(),
                name: row.metadata.name.unwrap_or_default(),
            };
            (name, CurrentPolicy { owner: row.owner, revision: row.revision, content })
        });
        Self { cluster_id: cluster_id.to_owned(), revision: rows.revision, policies: policies.collect() }
    }

    pub fn own(&self, name: &PolicyName) -> Option<&CurrentPolicy> {
        self.policies.get(name).filter(|policy| policy.is_own())
    }

    /// Whether the operator's policies in the cluster are exactly these.
    pub fn matches(&self, set: &BTreeMap<PolicyName, Content>) -> bool {
        let own = self.policies.iter().filter(|(_, policy)| policy.is_own());
        own.map(|(name, policy)| (name, &policy.content)).eq(set)
    }

    /// The policies after the cluster has accepted this set at this revision. `None` if they must be read, because
    /// someone else has, or may have, changed policies at the same time.
    ///
    /// A set that changes nothing keeps the revision. So the revision also confirms policies that this operator does
    /// not fully support.
    pub fn after_push(mut self, set: &BTreeMap<PolicyName, Content>, revision: u64) -> Option<Self> {
        let mut has_changed = self.policies.iter().any(|(name, policy)| policy.is_own() && !set.contains_key(name));
        let mut may_have_changed = false;
        for (name, content) in set {
            match self.own(name).map(|policy| &policy.content) {
                Some(current) if current == content => {}
                Some(Content::Unparsed(_)) => may_have_changed = true,
                _ => has_changed = true,
            }
        }
        let is_known = match revision.checked_sub(self.revision) {
            Some(0) => !has_changed,
            Some(1) => has_changed && !may_have_changed,
            _ => false,
        };
        if !is_known {
            return None;
        }
        self.policies.retain(|name, policy| !policy.is_own() || set.contains_key(name));
        for (name, content) in set {
            let unchanged = self.own(name).filter(|current| !has_changed || current.content == *content);
            let since = unchanged.map_or(revision, |current| current.revision);
            let policy = CurrentPolicy { owner: Owner::Operator, revision: since, content: content.clone() };
            self.policies.insert(name.clone(), policy);
        }
        self.revision = revision;
        Some(self)
    }
}

/// Policies whose resources cannot be read, so it is unknown whether the cluster should have them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnknownPolicies {
    pub policies: BTreeSet<PolicyName>,
    /// The namespaces whose policies are known. Those of all other namespaces are unknown, because the namespace could
    /// not be listed or is not watched. `None` if every namespace was listed.
    pub listed: Option<BTreeSet<String>>,
    /// The namespaces whose policies the cluster admits, known or not. `None` if it admits all.
    pub admitted: Option<BTreeSet<String>>,
}

impl UnknownPolicies {
    fn contains(&self, name: &PolicyName) -> bool {
        let is_in = |set: &Option<BTreeSet<String>>| set.as_ref().is_none_or(|set| set.contains(&name.namespace));
        is_in(&self.admitted) && (self.policies.contains(name) || !is_in(&self.listed))
    }
}

/// Policies that the limiters rejected, and why. They are sent again when they or the limiters' version change.
pub type UnsupportedPolicies = BTreeMap<PolicyName, (Policy, String)>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DesiredPolicies {
    pub set: BTreeMap<PolicyName, Content>,
    pub rejected: BTreeMap<PolicyName, Rejection>,
}

impl DesiredPolicies {
    /// Computes the desired set: all valid candidates. For an invalid candidate the version that the cluster already
    /// has stays in the set, and so do `unknown` policies.
    pub fn new(
        candidates: &[Candidate],
        unknown: &UnknownPolicies,
        current: &CurrentPolicies,
        unsupported: &UnsupportedPolicies,
    ) -> Self {
        let mut desired = Self::default();
        let is_other = |policy: &&CurrentPolicy| !matches!(policy.owner, Owner::Operator | Owner::Builtin);
        let others = current.policies.values().filter(is_other).count();
        let mut capacity = Capacity {
            policies: (Policy::COUNT_MAX as usize).saturating_sub(others + 1),
            bytes: SET_BYTES_MAX - ENVELOPE_BYTES,
        };
        for name in current.policies.keys().filter(|name| unknown.contains(name)) {
            desired.keep(current, name, &mut capacity);
        }
        for candidate in candidates {
            let name = policy_name(&candidate.resource);
            let content = match accepted(candidate, &name, current, unsupported) {
                Ok(policy) => Content::Known(policy.clone()),
                Err(rejection) => {
                    if matches!(rejection.reason, Reason::Invalid | Reason::Unsupported) {
                        desired.keep(current, &name, &mut capacity);
                    }
                    desired.rejected.insert(name, rejection);
                    continue;
                }
            };
            if capacity.take(&name, &content) {
                desired.set.insert(name, content);
            } else {
                desired.rejected.insert(name, too_many_policies());
            }
        }
        desired
    }

    /// Adds the version of the policy that the cluster already has, if there is one.
    fn keep(&mut self, current: &CurrentPolicies, name: &PolicyName, capacity: &mut Capacity) {
        if let Some(policy) = current.own(name)
            && capacity.take(name, &policy.content)
        {
            self.set.insert(name.clone(), policy.content.clone());
        }
    }
}

/// The candidate's policy, unless it is invalid, belongs to another owner, or is not supported by the limiters.
fn accepted<'a>(
    candidate: &'a Candidate,
    name: &PolicyName,
    current: &CurrentPolicies,
    unsupported: &UnsupportedPolicies,
) -> Result<&'a Policy, Rejection> {
    let policy = candidate.policy.as_ref().map_err(Clone::clone)?;
    let other_owner = match current.policies.get(name).map(|policy| policy.owner) {
        Some(Owner::Files) => Some("the nodes' policy files; delete it there"),
        Some(Owner::Api) => {
            Some("the admin API; delete it there (DELETE /v1/policies/NAMESPACE/NAME on the admin port)")
        }
        Some(Owner::Operator | Owner::Builtin) | None => None,
    };
    if let Some(owner) = other_owner {
        let message =
            format!("the cluster already has policy {}/{} from {owner}, or rename this one", name.namespace, name.name);
        return Err(Rejection::new(Reason::OwnedElsewhere, message));
    }
    match unsupported.get(name) {
        Some((rejected, error)) if rejected == policy => Err(Rejection::new(
            Reason::Unsupported,
            format!(
                "the cluster's limiters reject the policy: {error}; raise the cluster's spec.version, or remove that \
                 part"
            ),
        )),
        _ => Ok(policy),
    }
}

fn too_many_policies() -> Rejection {
    let message = format!(
        "a cluster can have at most {} policies with {SET_BYTES_MAX} bytes in total; the oldest stay in force. Delete \
         some, combine several into one policy with overrides, or use another cluster",
        Policy::COUNT_MAX
    );
    Rejection::new(Reason::TooMany, message)
}

struct Capacity {
    policies: usize,
    bytes: usize,
}

impl Capacity {
    fn take(&mut self, name: &PolicyName, content: &Content) -> bool {
        let bytes = serde_json::to_vec(&content.resource(name)).map_or(usize::MAX, |json| json.len() + 1);
        if self.policies == 0 || bytes > self.bytes {
            return false;
        }
        self.policies -= 1;
        self.bytes -= bytes;
        true
    }
}

#[cfg(test)]
mod tests;
