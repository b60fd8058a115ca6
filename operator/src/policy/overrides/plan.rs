//! Decides what a cluster should do with one override, and what its status says. Pure.

use std::sync::Arc;

use quorate_api::Hidden;
use quorate_api::http::policy_ref;
use quorate_crds::Reason;
use quorate_limits::feature_level::ACCOUNTS;
use quorate_limits::{Misfit, Policy, QuotaOverride};

use super::parent::Parent;
use super::status::OverrideState;
use super::stored::StoredOverride;
use crate::policy::admission::Rejection;
use crate::policy::cache::override_summary::{OverrideContent, OverrideSummary};

#[derive(Clone, Debug, PartialEq)]
pub enum OverrideWrite {
    Put(Arc<OverrideSummary>),
    Delete,
}

impl OverrideWrite {
    /// Whether it has `priority` or `soft`, so that a cluster refuses its batch while a member is older than 0.4.
    pub fn needs_accounts(&self) -> bool {
        let Self::Put(summary) = self else { return false };
        let definition = summary.content.as_ref().ok().and_then(OverrideContent::definition);
        definition.is_some_and(|definition| definition.feature_level() >= ACCOUNTS)
    }
}

/// An override that the cluster has refused.
#[derive(Clone, Debug)]
pub struct Refusal {
    pub digest: u64,
    pub rejection: Rejection,
    /// Whether it is sent again, because the cluster's overrides have changed since.
    pub is_due: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct OverrideDecision {
    /// `None` if the cluster has what it should have.
    pub write: Option<OverrideWrite>,
    /// `None` if another task reports on the override.
    pub state: Option<OverrideState>,
}

/// Decides about an override whose resource exists. `stored` is the cluster's version, and `twins` are its other overrides
/// with the same conditions.
pub fn decide(
    summary: &Arc<OverrideSummary>,
    parent: &Parent,
    stored: Option<&StoredOverride>,
    refusal: Option<&Refusal>,
    twins: &[QuotaOverride],
) -> OverrideDecision {
    let content = summary.content.as_ref().ok();
    let current = stored.filter(|stored| content.is_some_and(|content| stored.digest == Some(content.digest)));
    let refusal = refusal.filter(|refusal| content.is_some_and(|content| refusal.digest == content.digest));
    let is_to_send = content.is_some() && current.is_none() && refusal.is_none_or(|refusal| refusal.is_due);
    let put = is_to_send.then(|| OverrideWrite::Put(Arc::clone(summary)));
    let delete = stored.map(|_| OverrideWrite::Delete);
    let rejected =
        |rejection: &Rejection, has_previous| OverrideState::Rejected { rejection: rejection.clone(), has_previous };
    let has_previous = stored.is_some_and(|stored| !stored.is_expired);
    let (write, state) = match (parent, &summary.content) {
        (Parent::Unknown | Parent::Elsewhere, _) => (None, None),
        (Parent::Foreign, _) => (delete, None),
        (Parent::Missing, _) => (put.filter(|_| stored.is_some()), None),
        (Parent::Rejected { rejection, keeps }, _) => (delete.filter(|_| !keeps), Some(rejected(rejection, false))),
        (Parent::NotSent | Parent::Stored { .. }, Err(rejection)) => (None, Some(rejected(rejection, has_previous))),
        (Parent::NotSent, Ok(_)) => (None, Some(OverrideState::NotSent)),
        (Parent::Stored { limits, is_disabled }, Ok(content)) => {
            let state = match (current, refusal) {
                (Some(current), _) if current.is_expired => OverrideState::Expired,
                (Some(_), _) => {
                    let known = content.definition().zip(limits.as_deref());
                    match known.as_ref().and_then(|(definition, policy)| misfit(definition, policy)) {
                        Some(rejection) => rejected(&rejection, false),
                        None if *is_disabled => OverrideState::Disabled,
                        None => known
                            .and_then(|(definition, policy)| Hidden::of(&definition, policy, twins, content.is_whole()))
                            .map_or(OverrideState::Enforced, OverrideState::Hidden),
                    }
                }
                (None, Some(refusal)) => rejected(&refusal.rejection, has_previous),
                (None, None) => OverrideState::NotSent,
            };
            (put, Some(state))
        }
    };
    OverrideDecision { write, state }
}

/// Why the override has no effect on this policy.
fn misfit(definition: &QuotaOverride, policy: &Policy) -> Option<Rejection> {
    let misfit = definition.limits_in(policy).err()?;
    let reason = match misfit {
        Misfit::NoPolicy => Reason::PolicyNotFound,
        Misfit::NoLimit(_) => Reason::LimitNotFound,
        Misfit::Field { .. } => Reason::Invalid,
    };
    Some(Rejection::new(
        reason,
        format!("the override has no effect on QuotaPolicy {}: {misfit}", policy_ref(&policy.name)),
    ))
}
