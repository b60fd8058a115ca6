//! Sends `QuotaBindings` to the nodes of one cluster, in the task of its policies.
//!
//! [`reconcile`] reads what is [`stored`], has [`plan`] compare it with the resources, and sends the difference. The result is
//! a delivery in the cache for each binding, from which the task of the gateways continues. Nothing here writes to the API
//! server.

pub mod plan;
pub mod reconcile;
pub mod route_owners;
pub mod stored;
