//! The formats in which users and programs write to Quorate: the resources [`QuotaPolicy`] and [`RateLimitCluster`],
//! policies in files and request bodies, the reasons of conditions ([`Reason`]), and the types of the node's HTTP API
//! ([`api`], [`lock_api`] and [`usage_api`]).
//!
//! Parsing a policy returns a valid [`quorate_limits::Policy`], so later code need not validate it again. Errors name
//! the field and say what to do. The crate does no network I/O; only [`files::read_policies`] reads a disk. It does not
//! know how requests are decided or how state is stored.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

pub mod api;
pub mod cluster;
pub mod cluster_security;
pub mod cluster_status;
pub mod conditions;
mod convert;
pub mod document;
pub mod duration;
pub mod error;
pub mod files;
pub mod from_api_server;
mod hex_id;
pub mod lock_api;
pub mod policy_status;
pub mod quota_policy;
pub mod reason;
mod tree;
pub mod usage_api;

pub use cluster::{RateLimitCluster, RateLimitClusterSpec};
pub use cluster_status::RateLimitClusterStatus;
pub use document::{ParsedSet, SetError, parse_policy, parse_policy_set};
pub use duration::Duration;
pub use error::{FieldError, InvalidPolicy};
pub use files::{FileError, ReadError, read_policies};
pub use from_api_server::FromApiServer;
pub use policy_status::QuotaPolicyStatus;
pub use quota_policy::{QuotaPolicy, QuotaPolicySpec};
pub use reason::{ConditionStatus, ConditionType, Reason};
pub use tree::{DOCUMENTS_MAX, SET_BYTES_MAX, TEXT_BYTES_MAX};
