//! Messages by which nodes form a cluster or are invited into one.

use std::collections::BTreeMap;

/// A request for a promise to form the envelope's cluster with exactly these members: Raft id and name of each.
pub type PromiseRequest = BTreeMap<u64, String>;

/// The answer to [`PromiseRequest`] and to an invitation: accepted, or the reason for refusing.
pub type PromiseAnswer = Result<(), String>;
