//! Says the same in another form: each inline override as an object, and all conditions in reverse.
//!
//! The values of `in` and `cidr` stay as they are, because parsing sorts them.

use quorate_limits::{Algorithm, Limit, LimitValues, Override, Policy, PolicyName, QuotaOverride, ValueMatch};

use super::answer::Answer;
use super::cluster::Cluster;
use super::step::Step;

/// The generator gives no policy more.
const INLINE_MAX: usize = 3;

/// Removes what no object can say: another window, and a match by negations alone.
pub fn restrict(policy: &mut Policy) {
    policy.overrides.retain(|inline| inline.matches.iter().any(|it| !matches!(it.value, ValueMatch::Not(_))));
    for inline in &mut policy.overrides {
        inline.limits.iter_mut().zip(&policy.limits).for_each(|(limit, plain)| limit.window_ns = plain.window_ns);
    }
}

pub fn perform(cluster: &mut Cluster, step: &Step) -> Answer {
    match step.clone() {
        Step::Apply(mut policy) => {
            policy.matches.reverse();
            let inline = std::mem::take(&mut policy.overrides);
            let put = inline.iter().enumerate().map(|(index, it)| object(&policy, index, it)).collect();
            let delete = (inline.len()..INLINE_MAX).map(|index| object_name(&policy.name, index)).collect();
            cluster.apply_set(policy, put, delete);
            Answer::default()
        }
        Step::Write(mut object) => {
            object.matches.reverse();
            cluster.perform(&Step::Write(object))
        }
        _ => cluster.perform(step),
    }
}

/// Sorts like the list, and before the names of other objects, so that precedence stays.
fn object_name(policy: &PolicyName, index: usize) -> PolicyName {
    PolicyName { namespace: policy.namespace.clone(), name: format!("a-{}-{index}", policy.name) }
}

fn object(policy: &Policy, index: usize, inline: &Override) -> QuotaOverride {
    let values = |(limit, plain): (&Limit, &Limit)| LimitValues {
        name: limit.name.clone(),
        limit: Some(limit.limit),
        burst: (limit.algorithm == Algorithm::TokenBucket).then_some(limit.burst),
        time_zone: limit.calendar.clone().map(|it| it.time_zone),
        starts_on: limit.calendar.as_ref().and_then(|it| it.period.starts_on_max().map(|_| it.starts_on)),
        soft: (limit.soft != plain.soft).then_some(limit.soft),
    };
    QuotaOverride {
        name: object_name(&policy.name, index),
        policy: policy.name.name.clone(),
        expires_at: None,
        limits: inline.limits.iter().zip(&policy.limits).map(values).collect(),
        matches: inline.matches.iter().rev().cloned().collect(),
        priority: inline.priority,
    }
}
