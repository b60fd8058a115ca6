//! The Kubernetes resources [`QuotaPolicy`], [`QuotaOverride`], [`QuotaBinding`] and [`RateLimitCluster`], their status,
//! and the reasons of their conditions ([`Reason`]).
//!
//! What a node reads too, such as the spec of a policy, is in [`quorate_api`]. The crate does no I/O.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

// Layers: a module uses only those listed below its own line. A test checks this.
//   from_api_server  # reads resources whose definitions are newer or older
//   cluster quota_binding quota_override quota_policy  # RateLimitCluster; QuotaBinding; QuotaOverride; QuotaPolicy
//   cluster_security cluster_service cluster_settings binding_status cluster_status policy_status
//     # who may connect; Services; settings of nodes; what the operator reports
//   warnings  # what may not work as intended in an accepted object
//   cluster_backup  # backups and restores
//   cluster_metadata cluster_pods  # labels and annotations; pods
//   capacity_status conditions pod_schemas
//     # counters and volumes; conditions of all resources; bounded schemas of Kubernetes types
//   quantity reason  # quantities as in a pod; reasons of conditions

pub mod binding_status;
pub mod capacity_status;
pub mod cluster;
pub mod cluster_backup;
pub mod cluster_metadata;
pub mod cluster_pods;
pub mod cluster_security;
pub mod cluster_service;
pub mod cluster_settings;
pub mod cluster_status;
pub mod conditions;
pub mod from_api_server;
mod pod_schemas;
pub mod policy_status;
pub mod quantity;
pub mod quota_binding;
pub mod quota_override;
pub mod quota_policy;
pub mod reason;
pub mod warnings;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt as _;

pub use binding_status::QuotaBindingStatus;
pub use cluster::{RateLimitCluster, RateLimitClusterSpec};
pub use cluster_status::RateLimitClusterStatus;
pub use from_api_server::FromApiServer;
pub use policy_status::QuotaPolicyStatus;
pub use quorate_api::{Duration, FieldError, QuotaPolicySpec, SET_BYTES_MAX};
pub use quota_binding::{BindingResourceSpec, QuotaBinding};
pub use quota_override::{QuotaOverride, QuotaOverrideStatus};
pub use quota_policy::{QuotaPolicy, ResourceSpec};
pub use reason::{ConditionStatus, ConditionType, Reason};
pub use warnings::{StatusWarning, WarningReason};

/// The definitions (CRDs) of all resources.
pub fn definitions() -> [CustomResourceDefinition; 4] {
    [RateLimitCluster::crd(), QuotaPolicy::crd(), QuotaOverride::crd(), QuotaBinding::crd()]
}
