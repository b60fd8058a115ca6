//! Finds what a client loses when one override takes precedence over another. Overrides are not merged, so whatever the winner
//! does not set has the policy's value again.

use std::cmp::Ordering;

use quorate_limits::{Algorithm, Limit, LimitValues, Override, Policy, QuotaOverride, ValueMatch, outranks};

use crate::conditions::may_overlap;
use crate::error::FieldError;
use crate::http::policy_ref;

/// The fields of a limit that every kind of override can set.
const FIELDS: [&str; 5] = ["limit", "burst", "soft", "timeZone", "startsOn"];
/// How many limits a message names, so that it fits the status of a resource.
const NAMED_MAX: usize = 4;

/// A flag for each of [`FIELDS`].
type FieldSet = [bool; FIELDS.len()];

/// The warning for an override that takes values away from the clients of inline overrides.
pub(crate) fn replaces_inline(object: &QuotaOverride, policy: &Policy) -> Option<FieldError> {
    let loses = |inline: &Override| match inline.priority.cmp(&object.priority) {
        Ordering::Less => true,
        Ordering::Equal => outranks(&inline.matches, &object.matches) != Some(true),
        Ordering::Greater => false,
    };
    let is_replaced = |inline: &Override| loses(inline) && may_overlap(&inline.matches, &object.matches);
    let message = Winner::of_object(object, policy)?.against_inline(is_replaced)?;
    Some(FieldError::new("spec.limits", message))
}

/// The warning for the first inline override that does the same.
pub(crate) fn inline_replaces_inline(policy: &Policy) -> Option<FieldError> {
    policy.overrides.iter().enumerate().find_map(|(at, own)| {
        let sets = own.limits.iter().zip(&policy.limits).map(|(own, base)| changed_fields(own, base)).collect();
        let message = Winner::new(policy, &own.limits, sets)?.against_inline(|other| is_exception_to(own, other))?;
        Some(FieldError::new(format!("spec.overrides[{at}].limits"), message))
    })
}

/// The fields that `loser` changes and `winner` does not set, as text.
pub(crate) fn fields_lost_to(winner: &QuotaOverride, loser: &QuotaOverride, policy: &Policy) -> Option<String> {
    Winner::of_object(winner, policy)?.lost_fields(&[&loser.limits_in(policy).ok()?])
}

/// The warning for an override that takes values away from one with the same conditions and a lower priority.
pub fn replaces_twin(object: &QuotaOverride, twin: &QuotaOverride, policy: &Policy) -> Option<FieldError> {
    if object.priority <= twin.priority {
        return None;
    }
    let lost = fields_lost_to(object, twin, policy)?;
    Some(FieldError::new("spec.limits", message(&format!("the override {}", policy_ref(&twin.name)), &lost)))
}

/// Whether one of these limits of an override is 0, and no credit adds to it.
pub(crate) fn denies_everything(policy: &Policy, limits: &[Limit]) -> bool {
    limits.iter().any(|limit| limit.capacity() == 0 && !limit.soft && credit_of(policy, limit).is_none())
}

/// The `Balance` from which a client can spend, whatever the value of this limit is.
pub(crate) fn credit_of<'a>(policy: &'a Policy, limit: &'a Limit) -> Option<&'a Limit> {
    if limit.algorithm == Algorithm::Balance { Some(limit) } else { policy.overflow_target(&limit.name) }
}

/// Whether the author has put `own` above `other`: by its priority, or by further conditions.
fn is_exception_to(own: &Override, other: &Override) -> bool {
    let has_list =
        |inline: &Override| inline.matches.iter().any(|it| matches!(it.value, ValueMatch::In(_) | ValueMatch::Cidr(_)));
    match own.priority.cmp(&other.priority) {
        // Comparing all lists of a policy with each other could take minutes.
        Ordering::Greater => !(has_list(own) && has_list(other)) && may_overlap(&own.matches, &other.matches),
        Ordering::Equal => {
            other.matches.iter().all(|it| own.matches.contains(it)) && outranks(&other.matches, &own.matches).is_none()
        }
        Ordering::Less => false,
    }
}

/// An override that takes precedence.
struct Winner<'a> {
    policy: &'a Policy,
    /// What it sets of each limit of the policy.
    sets: Vec<FieldSet>,
}

impl<'a> Winner<'a> {
    /// `None` if its other limits do not matter. With accounts they do even if it denies everything, because reports are
    /// charged under them.
    fn new(policy: &'a Policy, limits: &[Limit], sets: Vec<FieldSet>) -> Option<Self> {
        let is_exempt = limits.is_empty();
        let only_denies = policy.options.accounts.is_none() && denies_everything(policy, limits);
        (!is_exempt && !only_denies).then_some(Self { policy, sets })
    }

    fn of_object(object: &QuotaOverride, policy: &'a Policy) -> Option<Self> {
        let given = |limit: &Limit| object.limits.iter().find(|it| it.name == limit.name).map(given_fields);
        let sets = policy.limits.iter().map(|limit| given(limit).unwrap_or_default()).collect();
        Self::new(policy, &object.limits_in(policy).ok()?, sets)
    }

    fn against_inline(&self, is_replaced: impl Fn(&Override) -> bool) -> Option<String> {
        let loses_any =
            |inline: &Override| (0..self.sets.len()).any(|at| self.lost(&inline.limits, at).contains(&true));
        let all = self.policy.overrides.iter().enumerate();
        let losers: Vec<_> = all.filter(|(_, inline)| is_replaced(inline) && loses_any(inline)).collect();
        let ((first, _), others) = losers.split_first()?;
        let limits: Vec<_> = losers.iter().map(|(_, inline)| inline.limits.as_slice()).collect();
        let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        let replaced = format!("spec.overrides[{first}]{more} of {}", policy_ref(&self.policy.name));
        Some(message(&replaced, &self.lost_fields(&limits)?) + ", or narrow its match")
    }

    /// What an override with these limits loses of the one at this position.
    fn lost(&self, limits: &[Limit], at: usize) -> FieldSet {
        let changed = limits.get(at).zip(self.policy.limits.get(at));
        let mut lost = changed.map_or_default(|(own, base)| changed_fields(own, base));
        for (is_lost, is_set) in lost.iter_mut().zip(self.sets.get(at).into_iter().flatten()) {
            *is_lost &= !is_set;
        }
        lost
    }

    /// Such as `monthly (limit, startsOn), packs (soft)`.
    fn lost_fields(&self, losers: &[&[Limit]]) -> Option<String> {
        let of_limit = |(at, limit): (usize, &Limit)| {
            let is_lost = |field: usize| losers.iter().any(|limits| self.lost(limits, at).get(field) == Some(&true));
            let fields = FIELDS.into_iter().enumerate().filter_map(|(field, name)| is_lost(field).then_some(name));
            let fields: Vec<_> = fields.collect();
            (!fields.is_empty()).then(|| format!("{} ({})", limit.name, fields.join(", ")))
        };
        let mut all = self.policy.limits.iter().enumerate().filter_map(of_limit);
        let mut named: Vec<_> = all.by_ref().take(NAMED_MAX).collect();
        let more = all.count();
        named.extend((more > 0).then(|| format!("{more} more")));
        (!named.is_empty()).then(|| named.join(", "))
    }
}

fn message(replaced: &str, lost: &str) -> String {
    format!(
        "takes precedence over {replaced}, so its clients fall back to the policy's values for {lost}; repeat these limits \
         in this override"
    )
}

/// A `limit` without a `burst` sets both.
fn given_fields(values: &LimitValues) -> FieldSet {
    let LimitValues { limit, burst, soft, time_zone, starts_on, name: _ } = values;
    [limit.is_some(), burst.or(*limit).is_some(), soft.is_some(), time_zone.is_some(), starts_on.is_some()]
}

fn changed_fields(own: &Limit, base: &Limit) -> FieldSet {
    let calendars = own.calendar.as_ref().zip(base.calendar.as_ref());
    [
        own.limit != base.limit,
        own.algorithm == Algorithm::TokenBucket && own.burst != base.burst,
        own.soft != base.soft,
        calendars.is_some_and(|(own, base)| own.time_zone != base.time_zone),
        calendars.is_some_and(|(own, base)| own.starts_on != base.starts_on),
    ]
}
