//! What users do. Steps refer to each other by name, so a history stays valid when any of them is left out.

use std::sync::Arc;

use quorate_limits::{Costs, Override, Policy, PolicyName, QuotaOverride, Request};

use crate::adjusting::Adjusting;

/// The name of a reservation, a lease or an acquisition of a lock.
pub type Name = u64;

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Apply(Policy),
    Delete(PolicyName),
    /// Adds an inline override to a policy, if it fits.
    AddInline(PolicyName, Override),
    Write(QuotaOverride),
    Remove(PolicyName),
    /// Sends all policies and overrides again, as they are.
    ApplyAgain,
    /// All policies are deleted. They are applied again before the next step that needs them.
    DeleteForAWhile,
    /// Changes `onUnavailable` of all policies, and changes it back.
    ToggleOnUnavailable,
    Check(Request),
    /// One attempt of a check with `wait`.
    CheckWaiting(Request),
    /// With this id. A second step with it is a repetition.
    Report(Name, Request),
    Reset(Request),
    ResetPolicy(PolicyName, Request),
    /// With `has_id`, a second step with this name is a repetition.
    Reserve {
        name: Name,
        request: Request,
        ttl_ns: u64,
        owner: Option<Arc<str>>,
        has_id: bool,
        partial: bool,
    },
    Settle {
        name: Name,
        hits: Option<u64>,
        costs: Costs,
    },
    /// A second step with the same id is a repetition.
    Adjust(Adjusting),
    /// Deletes the accounts of the client with these keys.
    Forget(PolicyName, Vec<(String, String)>),
    Lease {
        name: Name,
        request: Request,
    },
    Return {
        name: Name,
        used_percent: u64,
    },
    /// The name is also its id, so a second step with this name is a repetition.
    Lock {
        name: Name,
        lock: Arc<str>,
        permits: u32,
        owner: Arc<str>,
        ttl_ns: u64,
    },
    /// Renews a reservation by its id, or a lock by its token.
    Renew {
        name: Name,
        ttl_ns: u64,
    },
    Release(Name),
    RenewOwner {
        owner: Arc<str>,
        ttl_ns: u64,
    },
    /// New clients send one request each, more than there is room for.
    Crowd,
    Wait(u64),
    /// The date is corrected by so many nanoseconds.
    MoveDate(i64),
    /// The date goes back by so many nanoseconds. It returns before the next step that is not a wait.
    DateGoesBack(u64),
    /// A copy of an earlier reservation with an id arrives. The number chooses among those that were admitted.
    LateCopy(usize),
    Restart,
    Backup,
    /// The cluster is lost. A new one starts from the last backup, on a machine whose clock is ahead by so many nanoseconds.
    Restore {
        clock_error_ns: i64,
    },
}

#[derive(Clone, Debug)]
pub struct Line {
    pub step: Step,
    /// Whether it happens only in the second run.
    pub is_extra: bool,
}
