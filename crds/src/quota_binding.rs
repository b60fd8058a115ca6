//! The `QuotaBinding` resource. Its spec and the rules for it are in [`quorate_api::spec`], because nodes read them too.

#![allow(clippy::duplicated_attributes, reason = "each printer column has a `type_` of its own")]

use std::ops::{Deref, DerefMut};

use kube::CustomResource;
use quorate_api::spec::{BindingDocument, QuotaBindingSpec};
use quorate_api::{InvalidPolicy, PolicyMetadata};
use quorate_limits::binding::Binding;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::binding_status::QuotaBindingStatus;

// kube derives a resource only from a type of this crate. A doc comment here would replace the spec's description.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "quorate.dev",
    version = "v1alpha1",
    kind = "QuotaBinding",
    plural = "quotabindings",
    shortname = "qb",
    category = "quorate",
    namespaced,
    status = "QuotaBindingStatus",
    derive = "PartialEq",
    // Tools such as gwctl find the policies of Gateway API by this label.
    label("gateway.networking.k8s.io/policy", "Direct"),
    doc = "Applies the QuotaPolicies of a domain to HTTPRoutes, and says how to identify and charge their clients.",
    printcolumn(name = "Routes", type_ = "string", json_path = ".status.routes"),
    printcolumn(name = "Domain", type_ = "string", json_path = ".spec.domain"),
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Enforced", type_ = "string", json_path = ".status.conditions[?(@.type=='Enforced')].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Enforced')].reason"),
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
pub struct BindingResourceSpec(pub QuotaBindingSpec);

impl Deref for BindingResourceSpec {
    type Target = QuotaBindingSpec;

    fn deref(&self) -> &QuotaBindingSpec {
        &self.0
    }
}

impl DerefMut for BindingResourceSpec {
    fn deref_mut(&mut self) -> &mut QuotaBindingSpec {
        &mut self.0
    }
}

impl TryFrom<&QuotaBinding> for Binding {
    type Error = InvalidPolicy;

    fn try_from(resource: &QuotaBinding) -> Result<Self, InvalidPolicy> {
        let name = resource.metadata.name.clone();
        let namespace = resource.metadata.namespace.clone();
        Self::try_from(&BindingDocument::new(PolicyMetadata { name, namespace }, resource.spec.0.clone()))
    }
}
