//! The Kubernetes resources [`QuotaPolicy`], [`QuotaOverride`] and [`RateLimitCluster`], their status, and the reasons of
//! their conditions ([`Reason`]).
//!
//! What a node reads too, such as the spec of a policy, is in [`quorate_api`]. The crate does no I/O.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

pub mod capacity_status;
pub mod cluster;
pub mod cluster_backup;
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
pub mod quota_override;
pub mod quota_policy;
pub mod reason;

pub use cluster::{RateLimitCluster, RateLimitClusterSpec};
pub use cluster_status::RateLimitClusterStatus;
pub use from_api_server::FromApiServer;
pub use policy_status::QuotaPolicyStatus;
pub use quorate_api::{Duration, FieldError, QuotaPolicySpec, SET_BYTES_MAX};
pub use quota_override::{QuotaOverride, QuotaOverrideStatus};
pub use quota_policy::{QuotaPolicy, ResourceSpec};
pub use reason::{ConditionStatus, ConditionType, Reason};
