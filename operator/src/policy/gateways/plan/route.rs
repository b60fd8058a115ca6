//! Plans the extension policy of one route, and its outcome under each of the route's parents.

use quorate_api::http::policy_ref;
use quorate_crds::Reason;
use quorate_limits::PolicyName;
use quorate_limits::binding::Binding;
use serde_json::Value;

use super::{ClusterFacts, GatewayPlanner, is_excluded, unreadable};
use crate::names::ClusterKey;
use crate::policy::admission::Labels;
use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::delivery::Delivery;
use crate::policy::cache::foreign::WatchedKind;
use crate::policy::cache::foreign::extension_policy::{Acceptance, ExtensionPolicy};
use crate::policy::cache::foreign::kinds::{Gateway, HttpRoute, ListenerSet, Reference, RouteParent};
use crate::policy::cache::foreign::object::{ForeignKind, ObjectSummary};
use crate::policy::gateways::render;
use crate::policy::gateways::secured::missing_step;
use crate::policy::gateways::status::Outcome;
use crate::policy::gateways::user_policies::Attachment;

const GUIDE: &str = "docs/guides/routes.md";

/// A route under Envoy Gateway whose binding is valid, and admitted by its cluster.
struct BoundRoute<'a> {
    summary: &'a BindingSummary,
    binding: &'a Binding,
    delivery: Option<&'a Delivery>,
    cluster: &'a ClusterFacts,
    key: ClusterKey,
    route: &'a ObjectSummary<HttpRoute>,
    /// The entry of `extProc` that it needs.
    processor: Value,
}

/// The policy that sends a route's requests to the cluster, and the users' policies on its rules.
struct Carrier<'a> {
    policy: &'a ObjectSummary<ExtensionPolicy>,
    on_rules: Vec<Attachment<'a>>,
}

impl<'a> GatewayPlanner<'a> {
    /// Returns an outcome for each parent, or for the route itself if it has none.
    pub(super) fn plan_route(
        &mut self,
        summary: &BindingSummary,
        delivery: Option<&Delivery>,
        name: &PolicyName,
    ) -> Vec<(Reference, Outcome)> {
        let conflict = self.owners.conflict(summary, &name.name).or_else(|| match delivery {
            Some(Delivery::Stored { conflicts, .. }) => conflicts.get(&name.name).cloned(),
            _ => None,
        });
        let own = render::extension_policy_name(name);
        let existing = self.inputs.objects.extension_policies.index.get(&own);
        if conflict.is_none() && !is_excluded(delivery) && existing.is_some_and(|it| self.may_keep(summary, it)) {
            self.needed.insert((ExtensionPolicy::NAME, own));
        }
        let conflict = conflict.map(|why| Outcome::new(Reason::Conflicted, why));
        let route = match self.attached_route(name) {
            Ok(route) => route,
            Err(outcome) => return vec![(Reference::to(HttpRoute::NAME, name), conflict.unwrap_or(outcome))],
        };
        let parents = &route.content.parents;
        let for_all = |outcome: Outcome| parents.iter().map(|it| (it.reference.clone(), outcome.clone())).collect();
        if let Some(conflict) = conflict {
            return for_all(conflict);
        }
        let (Ok(binding), Some(cluster)) = (&summary.content, self.admitting_cluster(summary)) else {
            self.follow_without_cluster(summary, name);
            return delivery.map(|delivery| for_all(Outcome::of_delivery(summary, delivery))).unwrap_or_default();
        };
        let key = ClusterKey::of(&*cluster.resource);
        let processor = render::processor(&key, binding.timeout, summary.fail_open);
        let bound = BoundRoute { summary, binding, delivery, cluster, key, route, processor };
        let carrier = parents.iter().any(RouteParent::is_envoy_gateway).then(|| self.plan_carrier(&bound));
        let outcome = |parent: &RouteParent| match (obstacle(name, parent), &carrier) {
            (Some(outcome), _) => outcome,
            (None, Some(Ok(carrier))) => bound.outcome(carrier, &parent.reference),
            (None, Some(Err(outcome))) => outcome.clone(),
            (None, None) => bound.delivered(),
        };
        parents.iter().map(|parent| (parent.reference.clone(), outcome(parent))).collect()
    }

    /// After a cluster is deleted, `failOpen` is the way to let its routes' requests pass.
    fn follow_without_cluster(&mut self, summary: &BindingSummary, route: &PolicyName) {
        let policies = &self.inputs.objects.extension_policies;
        let (Ok(binding), Some(key)) = (&summary.content, &summary.cluster) else { return };
        let own = policies.index.get(&render::extension_policy_name(route));
        if !self.inputs.clusters.contains_key(key) && own.is_some_and(|it| it.content.clusters.contains(key)) {
            let processor = render::processor(key, binding.timeout, summary.fail_open);
            // The binding reports the missing cluster, not this write.
            let _ = self.ensure(policies, render::extension_policy(summary, route, processor));
        }
    }

    fn attached_route(&self, name: &PolicyName) -> Result<&'a ObjectSummary<HttpRoute>, Outcome> {
        if self.inputs.proxy_namespace.is_none() {
            let message = "the operator runs with GATEWAY_API=false, so it configures no gateway; set gatewayApi.enabled \
                           in the chart, or remove spec.targetRefs";
            return Err(Outcome::new(Reason::GatewayApiDisabled, message));
        }
        let route = find(&self.inputs.objects.routes, name)?;
        if route.content.parents.is_empty() {
            let message = format!("HTTPRoute {} has no Gateway; set its spec.parentRefs", name.name);
            return Err(Outcome::new(Reason::TargetNotFound, message));
        }
        Ok(route)
    }

    /// The Gateway that is a route's parent, or the parent of that.
    pub(super) fn gateway_of(&self, parent: &Reference) -> Result<&'a ObjectSummary<Gateway>, Outcome> {
        let objects = self.inputs.objects;
        if parent.kind == ListenerSet::NAME.kind {
            return find(&objects.gateways, &find(&objects.listener_sets, &parent.object())?.content.gateway.object());
        }
        find(&objects.gateways, &parent.object())
    }

    /// Plans the operator's policy, unless a user's is in its way or has the entry already.
    fn plan_carrier(&mut self, bound: &BoundRoute<'_>) -> Result<Carrier<'a>, Outcome> {
        let (policies, route) = (&self.inputs.objects.extension_policies, bound.route);
        policies.check(&route.name.namespace).map_err(unreadable::<ExtensionPolicy>)?;
        let access = self.plan_access(bound.cluster, &route.name.namespace);
        let own = (ExtensionPolicy::NAME, render::extension_policy_name(&route.name));
        let users = self.user_policies.on(&Reference::to(HttpRoute::NAME, &route.name), &route.labels);
        let (on_rules, on_route): (Vec<_>, Vec<_>) = users.into_iter().partition(|(_, rule)| rule.is_some());
        if let Some(&(policy, _)) = on_route.first() {
            // Envoy Gateway would prefer the older one, and so might ignore the user's.
            self.needed.remove(&own);
            if !policy.content.clusters.contains(&bound.key) {
                let name = policy_ref(&policy.name);
                return Err(
                    bound.paste(&format!("EnvoyExtensionPolicy {name} has HTTPRoute {}", route.name.name), "its")
                );
            }
            self.check_secured(bound)?;
            return access.map(|()| Carrier { policy, on_rules });
        }
        if let Some(name) = self.displaced_policy(route)? {
            self.needed.remove(&own);
            let why = format!(
                "a policy on HTTPRoute {} would displace the processors of EnvoyExtensionPolicy {}; copy them into a \
                 policy for the route",
                route.name.name,
                policy_ref(name)
            );
            return Err(bound.paste(&why, "that policy's"));
        }
        // The nodes of this cluster know the route already, so that `failOpen` can be changed while they are down.
        let existing = policies.index.get(&own.1).filter(|policy| policy.generated.is_some());
        let is_in_use = existing.is_some_and(|policy| policy.content.clusters.contains(&bound.key))
            && !matches!(bound.delivery, Some(Delivery::Rejected { has_previous: false, .. }));
        if is_in_use {
            self.needed.insert(own);
        }
        self.check_secured(bound)?;
        if !is_in_use && !matches!(bound.delivery, Some(Delivery::Stored { is_on_every_member: true, .. })) {
            return Err(bound.delivered());
        }
        // Envoy Gateway fails all requests of a route whose processor has no ready endpoint.
        if !is_in_use && bound.cluster.resource.status.as_ref().is_none_or(|status| status.ready_replicas == 0) {
            let message = format!("RateLimitCluster {} has no ready pod yet; check its conditions", bound.key);
            return Err(Outcome::new(Reason::WaitingForGateway, message));
        }
        access?;
        let desired = render::extension_policy(bound.summary, &route.name, bound.processor.clone());
        Ok(Carrier { policy: self.ensure(policies, desired)?, on_rules })
    }

    /// A policy above the route with processors, which those of a policy on the route would replace.
    fn displaced_policy(&self, route: &ObjectSummary<HttpRoute>) -> Result<Option<&'a PolicyName>, Outcome> {
        let objects = self.inputs.objects;
        for RouteParent { reference, .. } in route.content.parents.iter().filter(|it| it.is_envoy_gateway()) {
            let gateway = self.gateway_of(reference)?;
            let mut above: Vec<(Reference, &Labels)> = Vec::new();
            if reference.kind == ListenerSet::NAME.kind {
                above.push((reference.clone(), &find(&objects.listener_sets, &reference.object())?.labels));
                // The Gateway's own listeners are not above the route, and none has an empty name.
                let whole =
                    Reference { section_name: Some(String::new()), ..Reference::to(Gateway::NAME, &gateway.name) };
                above.push((whole, &gateway.labels));
            } else {
                above.push((reference.clone(), &gateway.labels));
            }
            for (target, labels) in above {
                objects.extension_policies.check(&target.namespace).map_err(unreadable::<ExtensionPolicy>)?;
                let is_displaced = |(policy, listener): &Attachment<'_>| {
                    policy.content.has_processors
                        && listener.zip(target.section_name.as_deref()).is_none_or(|(a, b)| a == b)
                };
                if let Some((policy, _)) = self.user_policies.on(&target, labels).into_iter().find(is_displaced) {
                    return Ok(Some(&policy.name));
                }
            }
        }
        Ok(None)
    }

    fn check_secured(&self, bound: &BoundRoute<'_>) -> Result<(), Outcome> {
        let ClusterFacts { resource, clients, .. } = bound.cluster;
        if resource.spec.clients.is_none() {
            return Ok(());
        }
        for parent in bound.route.content.parents.iter().filter(|it| it.is_envoy_gateway()) {
            let gateway = self.gateway_of(&parent.reference)?;
            if let Some(step) = missing_step(resource, clients.as_ref(), self.inputs.objects, bound.binding, gateway) {
                let message = format!("RateLimitCluster {} is secured: {step} ({GUIDE}#a-secured-cluster)", bound.key);
                return Err(Outcome::new(Reason::ClientCertificateNeeded, message));
            }
        }
        Ok(())
    }
}

impl BoundRoute<'_> {
    fn delivered(&self) -> Outcome {
        let unknown = Delivery::NotSent(String::new());
        Outcome::of_delivery(self.summary, self.delivery.unwrap_or(&unknown))
    }

    fn paste(&self, why: &str, whose: &str) -> Outcome {
        Outcome::with_ending(
            Reason::Conflicted,
            why,
            &format!("; add this to {whose} spec.extProc: {}", self.processor),
        )
    }

    fn outcome(&self, Carrier { policy, on_rules }: &Carrier<'_>, parent: &Reference) -> Outcome {
        let route = &self.route.name.name;
        if let Some((other, rule)) = on_rules.iter().find(|(other, _)| !other.content.clusters.contains(&self.key)) {
            let (other, rule) = (policy_ref(&other.name), rule.unwrap_or_default());
            return self
                .paste(&format!("EnvoyExtensionPolicy {other} has the rule {rule} of HTTPRoute {route}"), "its");
        }
        let what = format!("EnvoyExtensionPolicy {}", policy_ref(&policy.name));
        match policy.content.acceptance(parent) {
            Some(Acceptance::Refused(why)) => {
                Outcome::new(Reason::GatewayRefused, format!("Envoy Gateway rejects {what}: {why}"))
            }
            Some(Acceptance::Overridden(_)) if !on_rules.is_empty() => self.delivered(),
            Some(Acceptance::Overridden(why) | Acceptance::Conflicted(why)) => {
                self.paste(&format!("Envoy Gateway reports for HTTPRoute {route}: {why}"), "the other policy's")
            }
            Some(Acceptance::Accepted) => self.delivered(),
            None => Outcome::new(
                Reason::WaitingForGateway,
                format!("Envoy Gateway has not accepted {what} yet; if this takes long, read its log"),
            ),
        }
    }
}

/// Why the operator cannot limit the route under this parent.
fn obstacle(route: &PolicyName, parent: &RouteParent) -> Option<Outcome> {
    let (route, what) = (&route.name, format!("{} {}", parent.reference.kind, policy_ref(&parent.reference.object())));
    match &parent.controller {
        Some(controller) if !parent.is_envoy_gateway() => Some(Outcome::new(
            Reason::Unsupported,
            format!(
                "{what} of HTTPRoute {route} belongs to {controller}, and the operator configures only Envoy Gateway; \
                 follow the recipe in {GUIDE}#other-gateways"
            ),
        )),
        _ if !parent.is_accepted => Some(Outcome::new(
            Reason::TargetNotFound,
            format!("{what} has not accepted HTTPRoute {route}; check that it exists, and read the route's status"),
        )),
        _ => None,
    }
}

fn find<'a, K: ForeignKind>(watched: &'a WatchedKind<K>, name: &PolicyName) -> Result<&'a ObjectSummary<K>, Outcome> {
    let missing = || {
        let message = format!("{} {} does not exist; create it, or correct its name", K::NAME.kind, policy_ref(name));
        Outcome::new(Reason::TargetNotFound, message)
    };
    watched.find(name).map_err(unreadable::<K>)?.map(|found| &**found).ok_or_else(missing)
}
