//! Finds the edits of a policy that take accounts away from its clients, and the overrides that do not change accounts as their
//! author probably expects.

use std::collections::BTreeSet;

use quorate_limits::{
    AccountOptions, Algorithm, KeyMatch, Limit, LimitValues, Override, Owner, Policy, PolicyName, QuotaOverride, Rules,
    ValueMatch,
};

use self::revocations::credit_stays;
use crate::duration::Duration;
use crate::error::{FieldError, quoted};
use crate::http::Warning;

mod revocations;
pub mod unfit_overrides;

/// The most warnings about one edit: those of [`edit_warnings`], and one about overrides.
pub const EDIT_WARNINGS_MAX: usize = 3;
/// The most warnings of [`write_edit_warnings`].
const WRITE_WARNINGS_MAX: usize = 100;
/// How many limits or overrides a message names, so that it fits the status of a resource.
const NAMED_MAX: usize = 3;
/// A key with a word that begins with one of these usually differs between the requests of one customer.
const VARYING_STEMS: [&str; 7] = ["addr", "ipv", "method", "model", "path", "route", "user"];

/// What a write does to the accounts of `before`. `after` is `None` for a deletion.
pub fn edit_warnings(before: &Policy, after: Option<&Policy>) -> Vec<FieldError> {
    let Some(accounts) = &before.options.accounts else { return Vec::new() };
    let kept_for = kept_for(before, after).map(in_words);
    let Some(after) = after else {
        let message = match kept_for {
            Some(time) => {
                format!("the deletion retires the policy's accounts; create it again within {time} to continue them")
            }
            None => format!("the deletion drops the policy's accounts {NOT_KEPT}"),
        };
        return vec![FieldError::new("spec.accounts", message)];
    };
    let mut found = Vec::from_iter(retirement(before, after));
    let continues_any = before.limits.iter().any(|limit| limit.has_periods() && continues(before, limit, after));
    match &after.options.accounts {
        None if continues_any => {
            let message = match kept_for {
                Some(time) => format!(
                    "is removed, so new clients get no accounts, no events are written, and the existing accounts are deleted \
                     after {time}; add it again before then to keep them"
                ),
                None => format!("is removed, which drops the policy's accounts {NOT_KEPT}"),
            };
            found.push(FieldError::new("spec.accounts", message));
        }
        Some(new) if continues_any && new.keep_periods < accounts.keep_periods => {
            let message = format!(
                "is lowered from {} to {}, so accounts drop their older ended periods, which exports then lack; raise it again \
                 to keep those that are not dropped yet",
                accounts.keep_periods, new.keep_periods
            );
            found.push(FieldError::new("spec.accounts.keepPeriods", message));
        }
        _ => {}
    }
    match (removed_overflow(before, after), &mut found[..]) {
        // A status has no room for a third one.
        (Some(removal), [_, second]) => second.message = format!("{}. Also, {removal}", second.message),
        (removal, _) => found.extend(removal),
    }
    found
}

fn removed_overflow(before: &Policy, after: &Policy) -> Option<FieldError> {
    let (position, limit, target) = after.limits.iter().enumerate().find_map(|(position, limit)| {
        let target = before.overflow_target(&limit.name).filter(|_| after.overflow_target(&limit.name).is_none())?;
        Some((position, &limit.name, &target.name))
    })?;
    let credit = after.limits.iter().position(|limit| limit.name == *target);
    let effect = if credit.is_some_and(|credit| after.overflow_at(credit).is_none()) {
        format!("each cost is taken from both {limit} and {target}, and clients without credit are denied")
    } else {
        format!("clients are denied once {limit} is used up, even with credit")
    };
    let message = format!("is removed, so {effect}; add it again unless that is intended");
    Some(FieldError::new(format!("spec.limits[{position}].overflowTo"), message))
}

/// Whole days as the docs write them: `35 days`.
fn in_words(time: Duration) -> String {
    const DAY_NS: u64 = 86_400_000_000_000;
    match (time.as_nanos() / DAY_NS, time.as_nanos() % DAY_NS) {
        (days @ 2.., 0) => format!("{days} days"),
        _ => time.to_string(),
    }
}

/// Only a node knows whether a limit returns to retired accounts.
const UNLESS_UNDONE: &str = "unless this undoes an earlier edit";
const NOT_KEPT: &str = "immediately, because keepUseFor is 0s; only a backup has them";

/// The first 100 [`edit_warnings`] of a write of `policies`. It also deletes the stored policies for which `deletes` holds,
/// unless it writes them.
pub fn write_edit_warnings(
    policies: &[Policy],
    deletes: impl Fn(Owner, &PolicyName) -> bool,
    rules: &Rules,
) -> Vec<Warning> {
    let written: BTreeSet<_> = policies.iter().map(|policy| &policy.name).collect();
    let gone = rules.policies().filter_map(|(_, owner, _, before)| {
        let is_deleted = before.options.accounts.is_some() && deletes(owner, &before.name);
        (is_deleted && !written.contains(&before.name)).then_some((before, None))
    });
    let changed = policies.iter().filter_map(|after| Some((rules.find(&after.name)?.3, Some(after))));
    let found = gone.chain(changed).flat_map(|(before, after)| {
        edit_warnings(before, after).into_iter().map(|mistake| Warning::new(&before.name, mistake))
    });
    found.take(WRITE_WARNINGS_MAX).collect()
}

/// For how long the accounts that a write takes away can be continued; `None` if it drops them immediately.
pub fn kept_for(before: &Policy, after: Option<&Policy>) -> Option<Duration> {
    let given_ns = after.and_then(|after| after.options.keep_use_ns).or(before.options.keep_use_ns);
    Some(given_ns.unwrap_or(AccountOptions::KEEP_USE_NS)).filter(|ns| *ns > 0).and_then(Duration::from_nanos)
}

/// The limits of `policy` whose accounts no limit of `other` continues.
pub fn accounts_only_in<'a>(policy: &'a Policy, other: &Policy) -> Vec<&'a Limit> {
    policy.limits.iter().filter(|limit| limit.has_periods() && !continues(policy, limit, other)).collect()
}

/// Whether a limit of `other` has the accounts of this limit of `policy`.
fn continues(policy: &Policy, limit: &Limit, other: &Policy) -> bool {
    let period = |limit: &Limit| limit.calendar.as_ref().map(|calendar| calendar.period);
    let is_same = |it: &Limit| {
        (&it.name, it.algorithm, &it.unit, period(it)) == (&limit.name, limit.algorithm, &limit.unit, period(limit))
    };
    policy.count_by == other.count_by && other.limits.iter().any(is_same)
}

/// Their names for a message: `a and b`, or `a and b and c and 2 more`.
pub fn limit_names(limits: &[&Limit]) -> String {
    let mut names: Vec<_> = limits.iter().take(NAMED_MAX).map(|limit| limit.name.clone()).collect();
    names.extend((limits.len() > NAMED_MAX).then(|| format!("{} more", limits.len() - NAMED_MAX)));
    names.join(" and ")
}

fn retirement(before: &Policy, after: &Policy) -> Option<FieldError> {
    let retired = accounts_only_in(before, after);
    let new = accounts_only_in(after, before);
    if retired.is_empty() {
        return None;
    }
    let locks_out = new.iter().any(|limit| limit.algorithm == Algorithm::Balance && !limit.soft);
    let start = match limit_names(&new) {
        names if names.is_empty() => String::new(),
        names if locks_out => {
            format!(
                "clients start from zero in {names} {UNLESS_UNDONE}, a Balance without their grants can lock them out, and "
            )
        }
        names => format!("clients start from zero in {names} {UNLESS_UNDONE}, and "),
    };
    let names = limit_names(&retired);
    let message = match kept_for(before, Some(after)).map(in_words) {
        Some(time) => {
            format!("{start}the accounts of {names} are retired; undo the edit within {time} to continue them")
        }
        None => format!("{start}the accounts of {names} are dropped {NOT_KEPT}"),
    };
    Some(FieldError::new(if before.count_by == after.count_by { "spec.limits" } else { "spec.countBy" }, message))
}

/// The likely mistakes of a policy's inline overrides: the first override for each.
pub(crate) fn inline_account_warnings(policy: &Policy) -> Vec<FieldError> {
    let mut seen = BTreeSet::new();
    let all = policy.overrides.iter().enumerate().flat_map(|(at, inline)| {
        let exemption = exemption_mistake(policy, &inline.matches, inline.priority, inline.is_exempt());
        mistakes(policy, &inline.matches, &inline.limits, &[])
            .into_iter()
            .chain(exemption)
            .map(move |mistake| (at, mistake))
    });
    all.filter(|(_, (_, message))| seen.insert(message.clone()))
        .map(|(at, (field, message))| FieldError::new(format!("spec.overrides[{at}].{field}"), message))
        .collect()
}

/// The likely mistakes of an override of this policy.
pub(crate) fn override_account_warnings(object: &QuotaOverride, policy: &Policy) -> Vec<FieldError> {
    let limits = policy.options.accounts.as_ref().and_then(|_| object.limits_in(policy).ok()).unwrap_or_default();
    let exemption = exemption_mistake(policy, &object.matches, object.priority, object.is_exempt());
    let found = mistakes(policy, &object.matches, &limits, &object.limits).into_iter().chain(exemption);
    found.map(|(field, message)| FieldError::new(format!("spec.{field}"), message)).collect()
}

/// Each with the field of the override that it is about. The parameters are those of [`credit_stays`].
fn mistakes(
    policy: &Policy,
    conditions: &[KeyMatch],
    limits: &[Limit],
    given: &[LimitValues],
) -> Vec<(&'static str, String)> {
    if policy.options.accounts.is_none() {
        return Vec::new();
    }
    let of = |algorithm| limits.iter().zip(&policy.limits).filter(move |(own, _)| own.algorithm == algorithm);
    let balance = of(Algorithm::Balance).find(|(own, base)| own.limit != base.limit).map(|(own, _)| {
        let message = format!(
            "the limit of the Balance {} is only what new accounts start with, so the override changes no existing balance; \
             use a grant for those",
            own.name
        );
        ("limits", message)
    });
    let calendar = of(Algorithm::CalendarWindow).find(|(own, base)| (own.limit, own.soft) != (base.limit, base.soft));
    let varying = conditions.iter().find(|it| !policy.count_by.contains(&it.key) && may_vary(policy, it));
    let last_request = calendar.zip(varying).map(|((own, _), condition)| {
        let message = format!(
            "{} probably differs between the requests of one client, so its last request chooses the limit {} for its whole \
             account; add the key to countBy, or use a separate policy with match",
            quoted(&condition.key),
            own.name
        );
        ("match", message)
    });
    let revocation = credit_stays(policy, conditions, limits, given).map(|message| ("limits", message));
    revocation.or(balance).into_iter().chain(last_request).collect()
}

/// Whether a report is exempt depends only on its own keys, and not on those that its account remembers. That matters for an
/// exemption with a key outside `countBy`, and for one that an override with such a key may outrank.
fn exemption_mistake(
    policy: &Policy,
    conditions: &[KeyMatch],
    priority: i32,
    is_exempt: bool,
) -> Option<(&'static str, String)> {
    policy.options.accounts.as_ref()?;
    let further_key = |conditions: &[KeyMatch]| {
        conditions.iter().find(|it| !policy.count_by.contains(&it.key)).map(|it| quoted(&it.key))
    };
    let mut inline = policy.overrides.iter();
    let key = if is_exempt {
        let mut outranking = inline.filter(|it| !it.is_exempt() && it.priority >= priority);
        further_key(conditions).or_else(|| outranking.find_map(|it| further_key(&it.matches)))?
    } else {
        // An exemption with a further key has its own warning.
        let is_outranked =
            |it: &Override| it.is_exempt() && it.priority <= priority && further_key(&it.matches).is_none();
        further_key(conditions).filter(|_| inline.any(is_outranked))?
    };
    let message = format!(
        "whether a client is exempt depends on {key}, which a report does not take from its account; send that key with every \
         report, or it may be billed wrongly"
    );
    Some(("match", message))
}

/// Whether the key of this condition is an address, or is named like something that describes a request.
fn may_vary(policy: &Policy, condition: &KeyMatch) -> bool {
    let value = if let ValueMatch::Not(negated) = &condition.value { negated } else { &condition.value };
    let is_varying = |word: &String| word == "ip" || VARYING_STEMS.iter().any(|stem| word.starts_with(stem));
    matches!(value, ValueMatch::Cidr(_))
        || policy.options.addresses.iter().any(|address| address.key == condition.key)
        || words(&condition.key).iter().any(is_varying)
}

/// In lower case: `clientIP`, `client_ip` and `x-client-ip` all have the word `ip`.
pub(crate) fn words(key: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower_case = false;
    for sign in key.chars() {
        if sign.is_ascii_uppercase() && follows_lower_case {
            spaced.push(' ');
        }
        spaced.push(sign.to_ascii_lowercase());
        follows_lower_case = sign.is_ascii_lowercase();
    }
    spaced.split(|sign: char| !sign.is_ascii_alphabetic()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests;
