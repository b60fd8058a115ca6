//! What a watched reload must not delete.
//!
//! A file that is cut at the end of a line is often valid: it only has fewer documents, or a shorter list. So what counts is
//! that something is missing, and that this lifts a limit or deletes use. Changed values and replaced items are edits.

use std::collections::BTreeMap;

use quorate_api::PolicyFiles;
use quorate_api::http::policy_ref;
use quorate_limits::binding::Binding;
use quorate_limits::{Algorithm, Limit, OverrideFilter, Owner, Policy, QuotaOverride, Rules};

/// Describes each such thing that is in force, and that `files` lack.
pub(super) fn losses(files: &PolicyFiles, rules: &Rules) -> Vec<String> {
    let policies: BTreeMap<_, _> = files.policies.iter().map(|it| (&it.name, it)).collect();
    let overrides: BTreeMap<_, _> = files.overrides.iter().map(|it| (&it.name, it)).collect();
    let bindings: BTreeMap<_, _> = files.bindings.iter().map(|it| (&it.name, it)).collect();
    let mut lost = Vec::new();
    for (.., before) in rules.policies().filter(|(_, owner, ..)| *owner == Owner::Files) {
        lost.extend(of_policy(before, policies.get(&before.name).copied()));
    }
    let of_files = OverrideFilter { owner: Some(Owner::Files), ..OverrideFilter::default() };
    for before in rules.overrides().list(&of_files).filter(|it| !it.is_expired).map(|it| it.definition) {
        let mut name = before.name.clone();
        name.name.clone_from(&before.policy);
        let policy = policies.get(&name).copied().or_else(|| rules.find(&name).map(|(.., policy)| policy));
        lost.extend(policy.and_then(|policy| of_override(&before, overrides.get(&before.name).copied(), policy)));
    }
    for stored in rules.bindings().iter().filter(|it| it.owner == Owner::Files) {
        lost.extend(of_binding(&stored.binding, bindings.get(&stored.binding.name).copied()));
    }
    lost
}

fn of_policy(before: &Policy, after: Option<&Policy>) -> Option<String> {
    let name = policy_ref(&before.name);
    let Some(after) = after else { return Some(format!("the policy {name}")) };
    if after.limits.len() < before.limits.len() {
        let missing = before.limits.iter().find(|limit| namesake(limit, &after.limits).is_none())?;
        return Some(format!("the limit {} of {name}", missing.name));
    }
    if before.options.accounts.is_some() && after.options.accounts.is_none() {
        return Some(format!("the accounts of {name}"));
    }
    let is_shorter = after.overrides.len() < before.overrides.len();
    let at = before.overrides.iter().position(|old| {
        let mut lowered = old.limits.iter().filter(|it| is_stricter(it, before) && is_stricter(it, after));
        let mut successors = after.overrides.iter().filter(|new| new.matches == old.matches).peekable();
        if successors.peek().is_none() {
            return is_shorter && lowered.next().is_some();
        }
        lowered.any(|it| successors.clone().all(|new| namesake(it, &new.limits) == namesake(it, &after.limits)))
    })?;
    Some(format!("the lower limit in overrides[{at}] of {name}"))
}

/// Losing an exemption or a higher limit admits nothing more.
fn of_override(before: &QuotaOverride, after: Option<&QuotaOverride>, policy: &Policy) -> Option<String> {
    if after.is_some_and(|after| after.limits.is_empty() || after.limits.len() >= before.limits.len()) {
        return None;
    }
    let is_kept = |limit: &Limit| after.is_some_and(|after| after.limits.iter().any(|it| it.name == limit.name));
    let is_lifted = before.limits_in(policy).ok()?.iter().any(|limit| is_stricter(limit, policy) && !is_kept(limit));
    is_lifted.then(|| format!("the lower limit in the override {}", policy_ref(&before.name)))
}

/// Without a key, policies stop matching. Without a route or a cost, nothing is charged for it.
fn of_binding(before: &Binding, after: Option<&Binding>) -> Option<String> {
    let part = match after {
        None => "",
        Some(after) if after.routes.len() < before.routes.len() => "a route of ",
        Some(after) if after.keys.len() < before.keys.len() => "a key of ",
        Some(after) if after.costs.len() < before.costs.len() => "a cost of ",
        Some(_) => return None,
    };
    Some(format!("{part}the binding {}", policy_ref(&before.name)))
}

fn namesake<'a>(limit: &Limit, limits: &'a [Limit]) -> Option<&'a Limit> {
    limits.iter().find(|other| other.name == limit.name)
}

/// Whether an override's limit denies something that the policy's own admits.
fn is_stricter(limit: &Limit, policy: &Policy) -> bool {
    namesake(limit, &policy.limits).is_some_and(|own| {
        let has_less_burst = own.algorithm == Algorithm::TokenBucket && limit.burst < own.burst;
        !limit.soft && (own.soft || limit.limit < own.limit || limit.window_ns > own.window_ns || has_less_burst)
    })
}

#[cfg(test)]
mod tests {
    use quorate_api::files::parse_files;

    use super::*;

    const A: &str = "{name: a, limit: 10, window: 1m}";
    const B: &str = "{name: b, limit: 100, window: 1h}";
    const BOB: &str = "match: [{key: client_id, exact: bob}]";

    fn parse(kind: &str, spec: &str) -> PolicyFiles {
        let text = format!("apiVersion: quorate.dev/v1alpha1\nkind: {kind}\nmetadata: {{name: x}}\nspec: {{{spec}}}");
        parse_files([("x.yaml", text.as_bytes())]).unwrap()
    }

    fn policy(spec: &str) -> Policy {
        parse("QuotaPolicy", spec).policies.remove(0)
    }

    #[test]
    fn missing_policy_limit_or_accounts_are_lost_and_edits_are_not() {
        let both = policy(&format!("limits: [{A}, {B}]"));
        let one = policy(&format!("limits: [{A}]"));
        assert_eq!(of_policy(&both, None).unwrap(), "the policy default/x");
        assert_eq!(of_policy(&both, Some(&one)).unwrap(), "the limit b of default/x");
        assert_eq!(of_policy(&one, Some(&both)), None);
        assert_eq!(of_policy(&one, Some(&policy(&format!("limits: [{B}], countBy: [user]")))), None);
        let monthly = "limits: [{name: a, algorithm: CalendarWindow, limit: 1, period: Month}]";
        let with_accounts = policy(&format!("{monthly}, accounts: {{}}"));
        assert_eq!(of_policy(&with_accounts, Some(&policy(monthly))).unwrap(), "the accounts of default/x");
    }

    #[test]
    fn override_is_lost_only_if_it_has_lowered_a_limit() {
        let plain = policy(&format!("limits: [{A}, {B}]"));
        let inline = |values: &str| policy(&format!("limits: [{A}, {B}], overrides: [{{{BOB}, {values}}}]"));
        let object = |values: &str| {
            parse("QuotaOverride", &format!("policyRef: {{name: x}}, {BOB}, {values}")).overrides.remove(0)
        };
        assert!(of_policy(&inline("limits: [{name: a, window: 1h}]"), Some(&plain)).is_some());
        let lower = "limits: [{name: a, limit: 1}]";
        let higher = "limits: [{name: a, limit: 20}]";
        for (before, after, is_lost) in [
            (lower, None, true),
            (higher, None, false),
            ("exempt: true", None, false),
            (lower, Some(lower), false),
            (lower, Some(higher), false),
            (lower, Some("exempt: true"), false),
            ("limits: [{name: a, limit: 1}, {name: b, limit: 5}]", Some(lower), true),
            ("limits: [{name: a, limit: 1}, {name: b, limit: 500}]", Some(lower), false),
        ] {
            let of_inline = of_policy(&inline(before), Some(&after.map_or_else(|| plain.clone(), inline)));
            let of_object = of_override(&object(before), after.map(object).as_ref(), &plain);
            assert_eq!([of_inline.is_some(), of_object.is_some()], [is_lost; 2], "{before} to {after:?}");
        }
    }

    #[test]
    fn binding_with_a_shorter_list_has_lost_something() {
        let spec = "targetRefs: [{name: r}], keys: [{key: path, from: Path}], \
                    costs: [{unit: tokens, reserve: 5, from: ModelUsage}]";
        let whole = parse("QuotaBinding", spec).bindings.remove(0);
        assert_eq!(of_binding(&whole, None).unwrap(), "the binding default/x");
        for (part, cut) in [
            ("route", Binding { routes: Vec::new(), ..whole.clone() }),
            ("key", Binding { keys: Vec::new(), ..whole.clone() }),
            ("cost", Binding { costs: Vec::new(), ..whole.clone() }),
        ] {
            assert_eq!(of_binding(&whole, Some(&cut)).unwrap(), format!("a {part} of the binding default/x"));
            assert_eq!(of_binding(&cut, Some(&whole)), None);
        }
    }
}
