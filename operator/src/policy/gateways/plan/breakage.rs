//! Finds why requests on a route fail for a reason other than its quota.

use quorate_api::http::policy_ref;

use super::GatewayPlanner;
use crate::policy::cache::foreign::attached::AttachedKind;
use crate::policy::cache::foreign::kinds::{HttpRoute, InvalidListener, ListenerSet, Reference, RouteParent};
use crate::policy::cache::foreign::object::{ForeignKind as _, ObjectSummary};
use crate::policy::gateways::user_policies::{UserPolicies, matches};

impl GatewayPlanner<'_> {
    /// The cause and what to do.
    pub(super) fn breakage(&self, route: &ObjectSummary<HttpRoute>, parent: &RouteParent) -> Option<String> {
        let reported = parent.problem.as_ref().map(|why| format!("Envoy Gateway reports: {why}; correct the route"));
        reported
            .or_else(|| self.invalid_listener(route, parent))
            .or_else(|| invalid_policy(&self.security_policies, route, &parent.reference))
            .or_else(|| invalid_policy(&self.traffic_policies, route, &parent.reference))
    }

    /// One listener is enough: the requests for its port and host fail.
    fn invalid_listener(&self, route: &ObjectSummary<HttpRoute>, parent: &RouteParent) -> Option<String> {
        let Reference { kind, namespace, section_name, .. } = &parent.reference;
        let objects = self.inputs.objects;
        let owner = parent.reference.object();
        let listeners = if kind == ListenerSet::NAME.kind {
            &objects.listener_sets.index.get(&owner)?.content.invalid_listeners
        } else {
            &objects.gateways.index.get(&owner)?.content.invalid_listeners
        };
        let takes_route = |listener: &&InvalidListener| {
            let takes_namespace = listener.namespaces.as_ref().map_or(*namespace == route.name.namespace, |it| {
                self.inputs.labels.of(&route.name.namespace).is_none_or(|labels| matches(it, &labels))
            });
            let hostnames = &route.content.hostnames;
            let takes_host = |own: &String| hostnames.is_empty() || hostnames.iter().any(|it| overlap(it, own));
            section_name.as_ref().is_none_or(|it| *it == listener.name)
                && parent.port.is_none_or(|it| it == listener.port)
                && listener.hostname.as_ref().is_none_or(takes_host)
                && takes_namespace
        };
        let InvalidListener { name, why, .. } = listeners.iter().find(takes_route)?;
        Some(format!(
            "Envoy Gateway rejects the listener {name} of {kind} {}: {why}; correct it, or name another listener in the \
             route's parentRefs",
            policy_ref(&owner)
        ))
    }
}

/// Whether a host can match both names. Each may begin with `*.`.
fn overlap(one: &str, other: &str) -> bool {
    let covers = |pattern: &str, name: &str| pattern.strip_prefix('*').is_some_and(|end| name.ends_with(end));
    one == other || covers(one, other) || covers(other, one)
}

/// Says which policy of this kind makes Envoy Gateway answer requests of the route with 500.
fn invalid_policy<K: AttachedKind>(
    policies: &UserPolicies<'_, K>,
    route: &ObjectSummary<HttpRoute>,
    parent: &Reference,
) -> Option<String> {
    let on_route = policies.on_route(route);
    let oldest_on = |rule| on_route.iter().find(|(_, section)| *section == rule).map(|(policy, _)| *policy);
    route.content.rules.iter().find_map(|rule| {
        let closest = oldest_on(rule.as_deref()).or_else(|| oldest_on(None));
        let policy = closest.or_else(|| policies.above(parent).first().copied())?;
        let why = policy.content.attached().refusal(parent)?;
        Some(format!(
            "Envoy Gateway rejects {} {}: {why}; correct or delete it",
            K::NAME.kind,
            policy_ref(&policy.name)
        ))
    })
}
