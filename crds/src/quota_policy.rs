//! The `QuotaPolicy` resource. Its spec and the rules for it are in [`quorate_api::spec`], because nodes read them too.

#![allow(clippy::duplicated_attributes, reason = "each printer column has a `type_` of its own")]

use std::ops::{Deref, DerefMut};

use kube::CustomResource;
use quorate_api::{InvalidPolicy, PolicyDocument, PolicyMetadata, QuotaPolicySpec};
use quorate_limits::Policy;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::policy_status::QuotaPolicyStatus;

// kube derives a resource only from a type of this crate. A doc comment here would replace the spec's description.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "quorate.dev",
    version = "v1alpha1",
    kind = "QuotaPolicy",
    plural = "quotapolicies",
    shortname = "qp",
    category = "quorate",
    namespaced,
    status = "QuotaPolicyStatus",
    derive = "PartialEq",
    doc = "A quota: which requests it counts, by which keys, and how many it admits.",
    printcolumn(name = "Limits", type_ = "string", json_path = ".status.limits"),
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Accepted", type_ = "string", json_path = ".status.conditions[?(@.type=='Accepted')].reason"),
    printcolumn(name = "Enforced", type_ = "string", json_path = ".status.enforcedOn"),
    printcolumn(name = "Denied", type_ = "integer", json_path = ".status.deniedRequests"),
    printcolumn(name = "Warnings", type_ = "string", json_path = ".status.warnings[0].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Enforced')].message",
        priority = 1
    )
)]
#[serde(transparent)]
pub struct ResourceSpec(pub QuotaPolicySpec);

impl Deref for ResourceSpec {
    type Target = QuotaPolicySpec;

    fn deref(&self) -> &QuotaPolicySpec {
        &self.0
    }
}

impl DerefMut for ResourceSpec {
    fn deref_mut(&mut self) -> &mut QuotaPolicySpec {
        &mut self.0
    }
}

impl TryFrom<&QuotaPolicy> for Policy {
    type Error = InvalidPolicy;

    fn try_from(resource: &QuotaPolicy) -> Result<Self, InvalidPolicy> {
        let name = resource.metadata.name.clone();
        let namespace = resource.metadata.namespace.clone();
        Self::try_from(&PolicyDocument::new(PolicyMetadata { name, namespace }, resource.spec.0.clone()))
    }
}
