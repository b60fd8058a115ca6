//! The `QuotaOverride` resource. Its spec and the rules for it are in [`quorate_api::spec`], because nodes read them too.

#![allow(clippy::duplicated_attributes, reason = "each printer column has a `type_` of its own")]

use std::ops::Deref;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use quorate_api::spec::{OverrideDocument, QuotaOverrideSpec};
use quorate_api::{InvalidPolicy, PolicyMetadata};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conditions;
use crate::warnings::{StatusWarning, WARNINGS_MAX};

// kube derives a resource only from a type of this crate. A doc comment here would replace the spec's description.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "quorate.dev",
    version = "v1alpha1",
    kind = "QuotaOverride",
    plural = "quotaoverrides",
    shortname = "qo",
    category = "quorate",
    namespaced,
    status = "QuotaOverrideStatus",
    derive = "PartialEq",
    doc = "Other limits for some clients of a QuotaPolicy, or their exemption from it.",
    printcolumn(name = "Policy", type_ = "string", json_path = ".spec.policyRef.name"),
    printcolumn(name = "Client", type_ = "string", json_path = ".status.client"),
    printcolumn(name = "Limits", type_ = "string", json_path = ".status.limits"),
    printcolumn(name = "Expires", type_ = "string", json_path = ".spec.expiresAt"),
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
pub struct OverrideResourceSpec(pub QuotaOverrideSpec);

impl Deref for OverrideResourceSpec {
    type Target = QuotaOverrideSpec;

    fn deref(&self) -> &QuotaOverrideSpec {
        &self.0
    }
}

impl TryFrom<&QuotaOverride> for quorate_limits::QuotaOverride {
    type Error = InvalidPolicy;

    fn try_from(resource: &QuotaOverride) -> Result<Self, InvalidPolicy> {
        let name = resource.metadata.name.clone();
        let namespace = resource.metadata.namespace.clone();
        Self::try_from(&OverrideDocument::new(PolicyMetadata { name, namespace }, resource.spec.0.clone()))
    }
}

/// The state of an override. Text fields are for `kubectl get`; programs should read `conditions`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
// Without it, tools such as `helm install --wait` call an object ready that no operator has seen (kstatus).
#[schemars(extend("default" = { "observedGeneration": -1 }))]
pub struct QuotaOverrideStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// A summary of its conditions: `client_id=acme`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub client: Option<String>,
    /// A summary of its values: `daily=1000000`, or `exempt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub limits: Option<String>,
    /// `Accepted` and `Enforced`; `Reconciling` or `Stalled` while it should be enforced and is not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions::schema")]
    pub conditions: Vec<Condition>,
    /// The warnings in the messages of the conditions, for programs. Absent if there are none, or if the override is not
    /// accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = WARNINGS_MAX))]
    pub warnings: Vec<StatusWarning>,
}
