//! The status of a `QuotaBinding`, written by the operator. `ancestors` has the form that Gateway API gives all policies.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::conditions;
use crate::warnings::{StatusWarning, WARNINGS_MAX};

/// The operator's name in `status.ancestors`.
pub const CONTROLLER_NAME: &str = "quorate.dev/operator";
/// Gateway API's bound for `status.ancestors`.
pub const ANCESTORS_MAX: usize = 16;
/// Maximum length of `status.routes`, in characters.
pub const ROUTES_CHARS_MAX: usize = 256;

/// The state of a binding. Text fields are for `kubectl get`; programs should read `conditions` or `ancestors`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
// Without it, tools such as `helm install --wait` call an object ready that no operator has seen (kstatus).
#[schemars(extend("default" = { "observedGeneration": -1 }))]
pub struct QuotaBindingStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The names of the routes in `spec.targetRefs`: `api, web`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ROUTES_CHARS_MAX))]
    pub routes: Option<String>,
    /// The state of the binding for each ancestor of its routes, as Gateway API defines it for policies.
    #[serde(default)]
    #[schemars(length(max = ANCESTORS_MAX))]
    pub ancestors: Vec<AncestorStatus>,
    /// `Accepted`, `Enforced` and `Verified`, which are true only if they are true for all routes; `Reconciling` or
    /// `Stalled` while the binding is not enforced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions::schema")]
    pub conditions: Vec<Condition>,
    /// The warnings in the messages of the conditions, for programs. Absent if there are none, or if the cluster has not
    /// accepted the binding.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = WARNINGS_MAX))]
    pub warnings: Vec<StatusWarning>,
}

/// The state of a binding for one ancestor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AncestorStatus {
    /// The Gateway to which this entry applies, or the route if it has no Gateway.
    pub ancestor_ref: AncestorRef,
    /// The controller that wrote this entry: `quorate.dev/operator`.
    #[schemars(length(min = 1, max = 253))]
    pub controller_name: String,
    /// `Accepted` and `Enforced` for this ancestor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions::schema")]
    pub conditions: Vec<Condition>,
}

/// Identifies an ancestor, like an entry in the `parentRefs` of a route.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AncestorRef {
    /// The API group of the kind: `gateway.networking.k8s.io`.
    #[schemars(length(max = 253))]
    pub group: String,
    /// The ancestor's kind, such as `Gateway`.
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// The ancestor's namespace. Defaults to the binding's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
    /// The ancestor's name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The Gateway's listener, if the route names one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub section_name: Option<String>,
}
