//! Reconciles the `QuotaOverrides` of a cluster's policies.
//!
//! The cache has a [summary](super::cache::override_summary) of each. For those that have changed, [`reconcile`] makes a
//! [`plan`] from the state of their [`parent`] policy and from the [`stored`] and the retained overrides (all pure).
//! [`drift`] keeps the stored ones up to date by comparing digests, [`push`] sends the differences in batches, and
//! [`status`] reports the result.

pub mod drift;
pub mod parent;
pub mod plan;
pub mod push;
pub mod reconcile;
pub mod status;
pub mod stored;
