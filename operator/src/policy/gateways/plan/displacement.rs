//! Finds the users' extension policies that lose their effect on a route to the operator's.

use quorate_api::http::policy_ref;
use quorate_crds::{StatusWarning, WarningReason};

use super::bound_route::BoundRoute;
use super::{GatewayPlanner, unreadable};
use crate::policy::cache::foreign::extension_policy::ExtensionPolicy;
use crate::policy::gateways::precedence::{Extension, Precedence};
use crate::policy::gateways::status::Outcome;

impl<'a> GatewayPlanner<'a> {
    /// The policies above the route with processors, which those of a policy on the route replace.
    pub(super) fn processors_above(&self, policies: &Precedence<'a>) -> Result<Vec<&'a Extension>, Outcome> {
        let mut found = Vec::new();
        for parent in self.envoy_parents(policies.route) {
            for namespace in [&parent.namespace, &self.gateway_of(parent)?.name.namespace] {
                self.inputs.objects.extension_policies.check(namespace).map_err(unreadable::<ExtensionPolicy>)?;
            }
            found.extend(self.extensions.above(parent).into_iter().filter(|policy| policy.content.has_processors));
        }
        Ok(found)
    }

    /// Warns the owners of the policies that have no effect on the route because of the operator's, and the binding's owner.
    pub(super) fn notify_displaced(&mut self, bound: &BoundRoute<'a, '_>, warnings: &mut Vec<StatusWarning>) {
        let policies = bound.policies;
        if policies.own_in_force().is_none() {
            return;
        }
        let route = policy_ref(&policies.route.name);
        let binding = policy_ref(&bound.summary.name);
        let because = format!("on HTTPRoute {route}, whose QuotaBinding {binding} was there first");
        let mut displaced = Vec::new();
        for rule in policies.route.content.rules.iter().map(Option::as_deref) {
            let on_rule = policies.first_of_users(rule).map(|policy| (policy, rule));
            if let Some((policy, level)) = on_rule.or_else(|| Some((policies.first_of_users(None)?, None)))
                && policies.is_held_by_own(rule)
                && !bound.is_current_in(policy)
            {
                displaced.push((policy, bound.paste_into(policy, level, &format!("has no effect {because}"))));
            }
        }
        let on_route = displaced.len();
        for policy in self.processors_above(policies).unwrap_or_default() {
            let name = policy_ref(&policy.name);
            let why = format!("the processors of EnvoyExtensionPolicy {name} have no effect {because}");
            displaced.push((policy, bound.copy_processors(&why)));
        }
        // A route can have only one policy of the user's, so the entry goes into an existing one first.
        let advised = if policies.first_of_users(None).is_some() { on_route } else { displaced.len() };
        let advice = displaced.iter().take(advised).map(|(_, outcome)| outcome.text());
        warnings.extend(advice.map(|text| StatusWarning::new(WarningReason::DisplacesPolicy, &text)));
        for (policy, outcome) in displaced {
            // An Event has no room for the entry.
            let note = format!("{}; the binding's status.warnings say how to have both", outcome.message);
            self.warn_once(policy, "Displaced", note);
        }
    }
}
