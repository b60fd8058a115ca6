//! Chooses the extension policy that carries a route's requests to its cluster: the operator's, or a user's with the entry.
//!
//! Whoever came first stays. The operator displaces no policy that was there before the quota, and gives way to none that comes
//! later.

use quorate_api::http::policy_ref;
use quorate_crds::{ConditionType, Reason, StatusWarning, WarningReason};
use serde_json::Value;

use super::bound_route::BoundRoute;
use super::{DRAIN_TIME, GUIDE, GatewayPlanner, unreadable};
use crate::names::ClusterKey;
use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::delivery::Delivery;
use crate::policy::cache::foreign::extension_policy::ExtensionPolicy;
use crate::policy::cache::foreign::object::ForeignKind as _;
use crate::policy::gateways::precedence::{Extension, Precedence};
use crate::policy::gateways::render;
use crate::policy::gateways::secured::{is_still_plain, missing_step};
use crate::policy::gateways::status::Outcome;

impl<'a> GatewayPlanner<'a> {
    /// Plans the operator's policy, unless a user's was there first or has the entry. The error says what is pending.
    pub(super) fn plan_carrier(
        &mut self,
        bound: &BoundRoute<'a, '_>,
        warnings: &mut Vec<StatusWarning>,
    ) -> Result<(), Outcome> {
        let policies = bound.policies;
        let route = bound.policies.route;
        let watched = &self.inputs.objects.extension_policies;
        watched.check(&route.name.namespace).map_err(unreadable::<ExtensionPolicy>)?;
        let access = self.plan_access(bound.cluster, &route.name.namespace);
        let own = (ExtensionPolicy::NAME, render::extension_policy_name(&route.name));
        let in_force = policies.own_in_force();
        if let Some(policy) = policies.first_of_users(None)
            && (in_force.is_none() || can_hand_over(bound, policy))
        {
            self.plan.needed.remove(&own);
            self.replaced.insert(own.1);
            if policy.content.entry_for(&bound.key).is_none() {
                return Err(bound.paste_into(policy, None, "has the route"));
            }
            warnings.extend(unguarded_rule(policies, policy));
            self.check_secured(bound, warnings)?;
            return access.and(policies.own.map_or(Ok(()), |_| Err(handing_over(policy))));
        }
        // Somebody may have deleted the operator's policy.
        let was_enforced = bound.summary.reported(ConditionType::Enforced).is_some_and(|it| it.status == "True");
        if in_force.is_none()
            && !was_enforced
            && let Some(policy) = self.processors_above(policies)?.first()
        {
            let name = policy_ref(&policy.name);
            let why = format!("a policy on the route would displace the processors of EnvoyExtensionPolicy {name}");
            return Err(bound.copy_processors(&why));
        }
        self.notify_displaced(bound, warnings);
        // The nodes of this cluster know the route already, so that `failOpen` can be changed while they are down.
        let is_in_use = in_force.is_some_and(|policy| policy.content.clusters().any(|it| *it == bound.key))
            && !matches!(bound.delivery, Some(Delivery::Rejected { has_previous: false, .. }));
        let secured = self.check_secured(bound, warnings);
        if is_in_use {
            self.plan.needed.insert(own);
        } else {
            secured.clone()?;
            if !matches!(bound.delivery, Some(Delivery::Stored { is_on_every_member: true, .. })) {
                return Err(bound.delivered());
            }
            // Envoy Gateway fails all requests of a route whose processor has no ready endpoint.
            bound.cluster.check_ready()?;
        }
        access?;
        let takes_over = |user: &Extension| bound.is_current_in(user);
        secured.and(self.ensure_own(bound.summary, policies, (&bound.key, bound.processor.clone()), takes_over))
    }

    /// A policy on a rule beats one on its route, whatever their age. So the operator's also targets each named rule.
    pub(super) fn ensure_own(
        &mut self,
        summary: &BindingSummary,
        policies: &Precedence<'a>,
        (cluster, processor): (&ClusterKey, Value),
        takes_over: impl Fn(&Extension) -> bool,
    ) -> Result<(), Outcome> {
        let is_left_to = |user: &Extension, rule: &str| {
            takes_over(user)
                // It has taken over before, and an edit of the binding must not displace it again.
                || user.content.deciding().next().is_some() && !policies.is_held_by_own(Some(rule))
                || policies.own_in_force().is_none_or(|own| user.seniority() < own.seniority())
        };
        let rules = policies.route.content.rules.iter().flatten().map(String::as_str);
        let rules =
            rules.filter(|rule| !policies.first_of_users(Some(rule)).is_some_and(|user| is_left_to(user, rule)));
        let processor = render::skipping_unready(processor, self.skips_unready(summary, policies));
        let keeper = self.keeper(&summary.name.namespace, cluster);
        let desired = render::extension_policy(summary, keeper, (&policies.route.name, rules), processor);
        self.ensure(&self.inputs.objects.extension_policies, desired)
    }

    /// Changing this setting resets Envoy's streams. So it is added only once all connections fail open, and never removed.
    fn skips_unready(&self, summary: &BindingSummary, policies: &Precedence<'a>) -> bool {
        let Some(entry) = policies.own.and_then(|own| own.content.entries.first()) else { return summary.fail_open };
        let enforced = summary.reported(ConditionType::Enforced).filter(|it| it.status == "True");
        let has_drained =
            enforced.is_some_and(|it| self.inputs.now.duration_since(it.last_transition_time.0) >= DRAIN_TIME);
        entry.skips_unready || summary.fail_open && entry.fail_open && has_drained
    }

    fn check_secured(&self, bound: &BoundRoute<'a, '_>, warnings: &mut Vec<StatusWarning>) -> Result<(), Outcome> {
        let cluster = bound.cluster;
        let objects = self.inputs.objects;
        let key = &bound.key;
        for parent in self.envoy_parents(bound.policies.route) {
            // Only a cluster with tokens needs to know the Gateway.
            let gateway = match self.gateway_of(parent) {
                Err(unknown) if cluster.needs_certificate() => return Err(unknown),
                gateway => gateway.ok(),
            };
            if let Some(step) = missing_step(cluster, objects, &self.certificate_routes, bound.binding, gateway) {
                let message = format!("RateLimitCluster {key} {} ({GUIDE}#a-secured-cluster)", step.what);
                return Err(Outcome::new(Reason::ClientCertificateNeeded, message));
            }
        }
        if is_still_plain(cluster, objects) {
            let message = format!(
                "the proxies call RateLimitCluster {key} without TLS. When they switch, the requests in flight fail \
                 unless the binding has failOpen; follow {GUIDE}#a-secured-cluster"
            );
            warnings.push(StatusWarning::new(WarningReason::PlainConnections, &message));
        }
        Ok(())
    }
}

/// Whether the quota stays as it is on every rule, if the operator leaves the route to this policy.
fn can_hand_over(bound: &BoundRoute<'_, '_>, successor: &Extension) -> bool {
    let policies = bound.policies;
    let held = policies.route.content.rules.iter().map(Option::as_deref).filter(|rule| policies.is_held_by_own(*rule));
    let mut successors = held.filter_map(|rule| policies.first_of_users(rule)).chain([successor]);
    successors.all(|policy| bound.is_current_in(policy))
}

/// Only its owner can make a user's policy hold the route's rules, as the operator's does.
fn unguarded_rule(policies: &Precedence<'_>, carrier: &Extension) -> Option<StatusWarning> {
    let rule =
        policies.route.content.rules.iter().flatten().find(|rule| policies.first_of_users(Some(rule)).is_none())?;
    let route = &policies.route.name.name;
    let carrier = policy_ref(&carrier.name);
    let message = format!(
        "anybody's policy on the rule {rule} of HTTPRoute {route} would lift the quota there; add a target with this \
         sectionName to EnvoyExtensionPolicy {carrier}"
    );
    Some(StatusWarning::new(WarningReason::LikelyMistake, &message))
}

fn handing_over(policy: &Extension) -> Outcome {
    let message =
        format!("the operator is handing the route over to EnvoyExtensionPolicy {}", policy_ref(&policy.name));
    Outcome::new(Reason::WaitingForGateway, message)
}
