//! Judges what the extension policies that exist do to the requests of a route. It plans no write.

use std::collections::BTreeMap;

use quorate_api::http::policy_ref;
use quorate_crds::Reason;

use super::bound_route::{BoundRoute, target};
use super::{GatewayPlanner, PlannedBinding};
use crate::policy::cache::delivery::Delivery;
use crate::policy::cache::foreign::attached::Acceptance;
use crate::policy::cache::foreign::extension_policy::Entry;
use crate::policy::cache::foreign::kinds::{HttpRoute, Reference, RouteParent};
use crate::policy::cache::foreign::object::ForeignKind as _;
use crate::policy::gateways::notices::Notice;
use crate::policy::gateways::precedence::{Extension, Precedence};
use crate::policy::gateways::secured::missing_step;
use crate::policy::gateways::status::Outcome;
use crate::policy::gateways::traffic::Traffic;

/// How Envoy Gateway's message begins if only an external processor is invalid.
const INVALID_PROCESSOR: &str = "ExtProc";
const INVALID_SCRIPT: &str = "Lua";

impl<'a> GatewayPlanner<'a> {
    /// The outcome under a parent that serves the route, once nothing is left to write.
    pub(super) fn outcome(&self, bound: &BoundRoute<'a, '_>, parent: &Reference) -> Outcome {
        let of_rule = |(rule, winner): (Option<&str>, Option<&Extension>)| {
            let Some(policy) = winner else { return Some(not_accepted_yet("the operator's EnvoyExtensionPolicy")) };
            let level = rule.filter(|_| bound.policies.oldest_on(rule).is_some());
            self.problem_of_entry(bound, policy, level).or_else(|| problem_of_acceptance(bound, policy, parent))
        };
        let problems: Vec<_> = bound.policies.winners().filter_map(of_rule).collect();
        let worst = problems.iter().reduce(Outcome::worse).cloned();
        // Envoy Gateway calls a policy invalid while its Service has no endpoints, which needs no person.
        let pending = bound.cluster.check_ready().err();
        match worst {
            Some(conflict) if conflict.reason == Reason::Conflicted => conflict,
            worst => pending.or(worst).unwrap_or_else(|| bound.delivered()),
        }
    }

    fn problem_of_entry(&self, bound: &BoundRoute<'a, '_>, policy: &Extension, rule: Option<&str>) -> Option<Outcome> {
        if policy.content.entry_for(&bound.key).is_none() {
            return Some(bound.paste_into(policy, rule, &format!("has {}", target(rule))));
        }
        if let Some(stray) = self.strays.get(&policy.name) {
            return Some(Outcome::new(Reason::Conflicted, stray.as_str()));
        }
        let why = "has an entry that does not match the binding's failOpen or timeout, or is incomplete";
        (!bound.is_current_in(policy)).then(|| bound.paste_into(policy, rule, why))
    }

    /// What the requests get under this parent; `None` if it serves none, or that is unknown.
    pub(super) fn traffic(
        &self,
        binding: PlannedBinding<'_>,
        policies: &Precedence<'a>,
        parent: &RouteParent,
    ) -> Option<Traffic> {
        let route = &policies.route.name;
        self.inputs.objects.extension_policies.check(&route.namespace).ok()?;
        if self.obstacle(route, parent).is_some() {
            // A recipe may limit the route of another gateway.
            return None;
        }
        let of_policy = |policy: &Extension| {
            let refusal = policy.content.attached.refusal(&parent.reference);
            if let Some(why) = refusal.filter(|why| !why.starts_with(INVALID_PROCESSOR)) {
                // Wasm can fail open.
                return if why.starts_with(INVALID_SCRIPT) { Traffic::Failing } else { Traffic::MayFail };
            }
            let of_entry = |entry: &Entry| match refusal {
                Some(_) => Traffic::without_cluster(entry.fail_open),
                None => self.traffic_of_entry(binding, policy, entry, &route.name, &parent.reference),
            };
            let without_entry = if refusal.is_some() { Traffic::MayFail } else { Traffic::NotLimited };
            policy.content.deciding().map(of_entry).max().unwrap_or(without_entry)
        };
        let rules: Vec<_> = policies.winners().map(|(_, it)| it.map_or(Traffic::NotLimited, of_policy)).collect();
        Some(Traffic::of_rules(&rules))
    }

    fn traffic_of_entry(
        &self,
        binding: PlannedBinding<'_>,
        policy: &Extension,
        entry: &Entry,
        route: &str,
        parent: &Reference,
    ) -> Traffic {
        let PlannedBinding { summary, delivery } = binding;
        let Some(cluster) = self.inputs.clusters.get(&entry.cluster).filter(|it| it.check_ready().is_ok()) else {
            return Traffic::without_cluster(entry.fail_open);
        };
        let objects = self.inputs.objects;
        let gateway = self.gateway_of(parent).ok();
        let lacks = |binding| missing_step(cluster, objects, &self.certificate_routes, binding, gateway);
        match summary.content.as_ref().ok().and_then(|it| lacks(it)) {
            Some(step) if step.is_certain || entry.fail_open => return Traffic::without_cluster(entry.fail_open),
            Some(_) => return Traffic::MayFail,
            None => {}
        }
        let owner = self.owners.get(&summary.route(route)).unwrap_or(summary);
        if owner.cluster.as_ref() != Some(&entry.cluster) {
            // A cluster may never have had the binding if a user's entry names it, or if it was created again.
            let created = cluster.resource.metadata.creation_timestamp.as_ref().map(|time| time.0);
            let has_had_binding = policy.generated.is_some() && created <= policy.created;
            return if has_had_binding { Traffic::LimitedOtherwise } else { Traffic::MayFail };
        }
        if owner.name != summary.name {
            return Traffic::LimitedOtherwise;
        }
        match delivery {
            Some(Delivery::Stored { conflicts, .. }) if conflicts.contains_key(route) => Traffic::LimitedOtherwise,
            Some(delivery) if delivery.counts_nothing().is_some() => Traffic::NotLimited,
            Some(Delivery::Stored { .. }) => Traffic::Limited,
            Some(Delivery::Rejected { has_previous: true, .. }) => Traffic::LimitedOtherwise,
            Some(Delivery::Rejected { .. }) => Traffic::MayFail,
            Some(Delivery::NotSent(_)) | None => Traffic::Unconfirmed,
        }
    }

    /// Finds the users' policies that send the requests of a route without a binding to a cluster, which refuses them.
    pub(super) fn find_strays(&mut self) {
        let objects = self.inputs.objects;
        let clusters = self.inputs.clusters;
        let sends = |policy: &Extension| {
            policy.generated.is_none() && policy.content.deciding().any(|it| clusters.contains_key(&it.cluster))
        };
        let mut routes = BTreeMap::new();
        let mut found = Vec::new();
        let mut selecting = BTreeMap::new();
        for policy in objects.extension_policies.index.listed().filter(|policy| sends(policy)) {
            for target in &policy.content.attached.targets {
                if target.kind == HttpRoute::NAME.kind {
                    routes.extend(objects.routes.index.get(&target.object()).map(|route| (&route.name, route)));
                } else {
                    found.push((&**policy, format!("{} {}", target.kind, target.name), None));
                }
            }
            for selector in &policy.content.attached.selectors {
                *selecting.entry(&policy.name.namespace).or_insert(false) |= selector.namespaces.is_some();
            }
        }
        if !selecting.is_empty() {
            let is_anywhere = selecting.values().any(|in_other_namespaces| *in_other_namespaces);
            let candidates = objects.routes.index.listed();
            let candidates = candidates.filter(|route| is_anywhere || selecting.contains_key(&route.name.namespace));
            routes.extend(candidates.map(|route| (&route.name, route)));
        }
        for route in routes.into_values().filter(|route| !self.owners.has(&route.name)) {
            let policies = Precedence::of(route, objects, &self.extensions);
            let stray = policies.winners().filter_map(|(_, winner)| winner).find(|policy| sends(policy));
            found.extend(stray.map(|policy| (policy, format!("HTTPRoute {}", policy_ref(&route.name)), Some(route))));
        }
        for (policy, target, route) in found {
            let note = format!(
                "EnvoyExtensionPolicy {} sends the requests on {target}, which has no QuotaBinding, to a RateLimitCluster. \
                 They get 503, at the latest a day after a binding was deleted; remove the entry from the policy, or split \
                 the policy so that only bound routes have the entry",
                policy_ref(&policy.name)
            );
            self.warn_once(policy, "NoQuotaBinding", note.clone());
            self.plan.notices.extend(route.map(|route| Notice::warning(route, "NoQuotaBinding", note.clone())));
            self.strays.entry(policy.name.clone()).or_insert(note);
        }
    }
}

fn problem_of_acceptance(bound: &BoundRoute<'_, '_>, policy: &Extension, parent: &Reference) -> Option<Outcome> {
    let attached = &policy.content.attached;
    let what = format!("EnvoyExtensionPolicy {}", policy_ref(&policy.name));
    match attached.acceptance(parent) {
        None => Some(not_accepted_yet(&what)),
        Some(Acceptance::Accepted) => None,
        Some(Acceptance::Refused(why)) => {
            let message = format!("Envoy Gateway rejects {what}: {why}; correct that, here or in the Gateway's policy");
            Some(Outcome::new(Reason::GatewayRefused, message))
        }
        // The status does not say which target it is about.
        Some(_) if !attached.has_one_target() => None,
        Some(Acceptance::Overridden(_)) if bound.policies.users.iter().any(|(_, rule)| rule.is_some()) => None,
        Some(Acceptance::Overridden(why) | Acceptance::Conflicted(why)) => {
            Some(bound.paste(&format!("Envoy Gateway reports: {why}"), "add this to the other policy's"))
        }
    }
}

fn not_accepted_yet(what: &str) -> Outcome {
    let message = format!("Envoy Gateway has not accepted {what} yet; if this takes long, read its log");
    Outcome::new(Reason::WaitingForGateway, message)
}
