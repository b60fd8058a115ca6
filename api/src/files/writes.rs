//! Gives objects that are written over HTTP the warnings that they would get in files.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::binding::Binding;
use quorate_limits::{Owner, Policy, PolicyName, QuotaOverride, Rules, StoredOverride};

use super::binding_files::{misfits, new_misfits};
use super::cross_checks;
use crate::account_warnings::unfit_overrides::unfit_override_warnings;
use crate::binding_warnings::own_warnings;
use crate::error::FieldError;
use crate::http::{Warning, policy_ref};
use crate::override_mistakes::inline_mistakes;
use crate::spec::{OverrideDocument, PolicyDocument};
use crate::warnings::{override_warnings, warnings};

const WARNINGS_MAX: usize = 100;

/// The first 100 likely mistakes in the objects of one request. Overrides are compared with their policies, in the request
/// or else in `rules`, and with their stored twins unless the request `deletes` them. So the cost depends only on the request,
/// unless it edits a policy in a way that can make stored overrides invalid.
pub fn write_warnings(
    (policies, overrides): (&[Policy], &[QuotaOverride]),
    deletes: impl Fn(&StoredOverride) -> bool,
    rules: &Rules,
) -> Vec<Warning> {
    let replaced: BTreeSet<_> = overrides.iter().map(|object| &object.name).collect();
    // A request without overrides deletes none.
    let is_replaced =
        |it: &StoredOverride| replaced.contains(&it.definition.name) || !overrides.is_empty() && deletes(it);
    let mut found = unfit_override_warnings(policies, is_replaced, rules);
    found.truncate(WARNINGS_MAX);
    // Returns whether more fit.
    let mut add = |name: &PolicyName, mistake| {
        found.extend((found.len() < WARNINGS_MAX).then(|| Warning::new(name, mistake)));
        found.len() < WARNINGS_MAX
    };
    for policy in policies {
        for warning in warnings(&PolicyDocument::from(policy).spec).into_iter().chain(inline_mistakes(policy)) {
            add(&policy.name, warning);
        }
    }
    for object in overrides {
        for warning in override_warnings(&OverrideDocument::from(object).spec) {
            add(&object.name, warning);
        }
    }
    let by_policy = cross_checks::by_policy(overrides);
    let written: BTreeMap<_, _> = policies.iter().map(|policy| (&policy.name, policy)).collect();
    let stored_twins = |object: &QuotaOverride| {
        let twins = rules.overrides().twins(object).into_iter();
        twins.filter(|it| !is_replaced(it)).map(|it| it.definition).collect()
    };
    for (name, objects) in &by_policy {
        if let Some(policy) = written.get(name).copied().or_else(|| Some(rules.find(name)?.3)) {
            let hidden = cross_checks::hidden(policy, objects, stored_twins);
            let found = cross_checks::ineffective(policy, objects).into_iter().chain(hidden);
            for (object, warning) in found.chain(cross_checks::likely_mistakes(policy, objects)) {
                add(&object.name, warning);
            }
        } else if let Some(first) = objects.first() {
            let policy = policy_ref(name);
            let others = cross_checks::and_others(objects.len());
            let message = format!("{policy} does not exist; the override has no effect until it does{others}");
            add(&first.name, FieldError::new("spec.policyRef.name", message));
        }
    }
    for (object, warning) in cross_checks::unreachable_overrides(policies, &by_policy) {
        add(&object.name, warning);
    }
    cross_checks::unreachable(policies, &by_policy, |policy, warning| add(&policy.name, warning));
    found
}

/// The first 100 likely mistakes in the bindings of one request, and those that it causes in stored bindings. The two functions
/// tell which stored policies and bindings it deletes, unless it writes them.
pub fn binding_write_warnings(
    (policies, bindings): (&[Policy], &[Binding]),
    deletes_policy: impl Fn(Owner, &PolicyName) -> bool,
    deletes_binding: impl Fn(Owner) -> bool,
    rules: &Rules,
) -> Vec<Warning> {
    let written: BTreeSet<_> = policies.iter().map(|policy| &policy.name).collect();
    let after = || {
        let stays = |owner, policy: &Policy| !written.contains(&policy.name) && !deletes_policy(owner, &policy.name);
        policies
            .iter()
            .chain(rules.policies().filter_map(move |(_, owner, _, policy)| stays(owner, policy).then_some(policy)))
    };
    let replaced: BTreeSet<_> = bindings.iter().map(|binding| &binding.name).collect();
    let staying =
        rules.bindings().iter().filter(|it| !replaced.contains(&it.binding.name) && !deletes_binding(it.owner));
    let staying: Vec<_> = staying.map(|it| &*it.binding).collect();
    let own = bindings.iter().flat_map(|binding| own_warnings(binding).into_iter().map(move |it| (binding, it)));
    let caused = new_misfits(&staying, rules.policies().map(|(.., policy)| policy), after());
    let found = own.chain(misfits(bindings, after())).chain(caused).take(WARNINGS_MAX);
    found.map(|(binding, mistake)| Warning::new(&binding.name, mistake)).collect()
}
