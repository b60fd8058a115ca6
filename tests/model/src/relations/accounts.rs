//! The second run has accounts, and switches them off and on. Its decisions are those of the first, which has none.
//!
//! The history lacks what the design treats differently with accounts: refunds, resets, a request's own limit, shadow policies,
//! other calendars, a date that is corrected, settlements after the end of a period or of a limit, and several descriptors for
//! one account with other keys or with costs.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{
    AccountOptions, Algorithm, Consistency, Enforcement, Limit, OnExpiry, OnUnavailable, Policy, Request, Total,
};

use super::answer::Answer;
use super::cluster::Cluster;
use super::step::{Line, Step};
use crate::SECOND;
use crate::generator::remove_everyday;

pub fn restrict(policy: &mut Policy) {
    remove_everyday(policy);
    let calendars: BTreeMap<_, _> = policy.limits.iter().map(|it| (it.name.clone(), it.calendar.clone())).collect();
    for limit in policy.limits.iter_mut().chain(policy.overrides.iter_mut().flat_map(|it| &mut it.limits)) {
        limit.calendar = calendars[&limit.name].clone().map(|calendar| quorate_limits::Calendar {
            time_zone: "UTC".into(),
            starts_on: 1,
            ..calendar
        });
        if limit.algorithm == Algorithm::Balance {
            (limit.algorithm, limit.window_ns, limit.soft) = (Algorithm::FixedWindow, 60 * SECOND, false);
        }
    }
    if policy.enforcement == Enforcement::Shadow {
        policy.enforcement = Enforcement::Enforce;
    }
    let options = &mut policy.options;
    (options.accounts, options.consistency, options.keep_use_ns) =
        (None, Consistency::Exact, Some(Limit::WINDOW_NS_MAX));
}

pub fn restrict_steps(lines: &mut Vec<Line>) {
    // The first date is at a full minute.
    let (mut now, mut minutes, mut identities) = (0, BTreeMap::new(), BTreeMap::new());
    let mut names = BTreeSet::new();
    lines.retain_mut(|line| match &mut line.step {
        Step::Reset(_) | Step::ResetPolicy(..) | Step::MoveDate(_) | Step::Adjust(_) | Step::Forget(..) => false,
        Step::Wait(span_ns) => {
            now += *span_ns;
            true
        }
        Step::Check(request) | Step::CheckWaiting(request) => only_charges(request),
        Step::Reserve { name, request, .. } => {
            // Its settlement may have costs.
            request.descriptors.truncate(1);
            if names.insert(*name) {
                minutes.insert(*name, now / (60 * SECOND));
            }
            only_charges(request)
        }
        Step::Settle { name, .. } => minutes.get(name) == Some(&(now / (60 * SECOND))),
        Step::Apply(policy) => {
            let limits =
                policy.limits.iter().map(|it| (it.name.clone(), it.algorithm, it.unit.clone(), it.calendar.clone()));
            let identity = (policy.count_by.clone(), limits.collect::<Vec<_>>());
            if identities.insert(policy.name.clone(), identity.clone()) != Some(identity) {
                minutes.clear();
            }
            true
        }
        Step::Write(object) => {
            object.limits.iter_mut().for_each(|values| (values.time_zone, values.starts_on) = (None, None));
            true
        }
        _ => true,
    });
    // While its limit is removed, only an account gets the refund of an expiry.
    if has_returning_limit(lines) {
        for line in lines {
            if let Step::Apply(policy) = &mut line.step {
                policy.options.on_expiry = OnExpiry::Keep;
            }
        }
    }
}

fn has_returning_limit(lines: &[Line]) -> bool {
    let mut present = BTreeMap::new();
    let mut seen = Vec::new();
    lines.iter().any(|line| {
        let Step::Apply(policy) = &line.step else { return false };
        let limits = policy.limits.iter().filter(|it| it.calendar.is_some());
        let limits: Vec<_> = limits.map(|it| (&policy.name, &it.name, &it.unit, &it.calendar)).collect();
        let before = present.insert(&policy.name, limits.clone()).unwrap_or_default();
        let returns = limits.iter().any(|it| seen.contains(it) && !before.contains(it));
        seen.extend(limits);
        returns
    })
}

fn only_charges(request: &mut Request) -> bool {
    let entries = request.descriptors[0].entries.clone();
    for descriptor in &mut request.descriptors {
        (descriptor.entries, descriptor.has_own_costs) = (entries.clone(), true);
        (descriptor.hits, descriptor.limit) = (None, None);
    }
    request.hits >= 0
}

/// `onUnavailable` changes no decision here, so it serves as the switch.
pub fn perform(cluster: &mut Cluster, step: &Step) -> Answer {
    cluster.hides_accounts = true;
    let mut step = step.clone();
    if let Step::Apply(policy) = &mut step {
        let options = AccountOptions { thresholds: vec![50, 100], keep_periods: 1, ..AccountOptions::default() };
        policy.options.accounts = (policy.on_unavailable == OnUnavailable::Deny).then_some(options);
    }
    cluster.perform(&step)
}

/// The total as it would be without accounts.
pub fn hidden(total: Total) -> Total {
    total.used().map_or(total, |used| Total::OfWindow { used })
}
