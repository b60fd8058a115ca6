//! Finds a route and its Gateways, and whether Envoy Gateway serves it there.

use quorate_api::http::policy_ref;
use quorate_crds::Reason;
use quorate_limits::PolicyName;

use super::{GUIDE, GatewayPlanner, unreadable};
use crate::policy::cache::foreign::WatchedKind;
use crate::policy::cache::foreign::kinds::{Gateway, HttpRoute, ListenerSet, Reference, RouteParent};
use crate::policy::cache::foreign::object::{ForeignKind, ObjectSummary};
use crate::policy::gateways::status::Outcome;

impl<'a> GatewayPlanner<'a> {
    pub(super) fn attached_route(&self, name: &PolicyName) -> Result<&'a ObjectSummary<HttpRoute>, Outcome> {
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

    /// Why the operator cannot limit the route under this parent.
    pub(super) fn obstacle(&self, route: &PolicyName, parent: &RouteParent) -> Option<Outcome> {
        let route = &route.name;
        let what = format!("{} {}", parent.reference.kind, policy_ref(&parent.reference.object()));
        match &parent.controller {
            Some(controller) if !parent.is_envoy_gateway() => Some(Outcome::new(
                Reason::Unsupported,
                format!(
                    "{what} of HTTPRoute {route} belongs to {controller}, and the operator configures only Envoy \
                     Gateway; follow the recipe in {GUIDE}#other-gateways"
                ),
            )),
            _ if !parent.is_accepted => Some(Outcome::new(
                Reason::TargetNotFound,
                format!("{what} has not accepted HTTPRoute {route}; check that it exists, and read the route's status"),
            )),
            // A route keeps its status after its Gateway is deleted.
            _ => self.gateway_of(&parent.reference).err().filter(|outcome| outcome.reason == Reason::TargetNotFound),
        }
    }

    /// The parents that belong to Envoy Gateway and exist. One that has not accepted the route may do so at any time.
    pub(super) fn envoy_parents(&self, route: &'a ObjectSummary<HttpRoute>) -> Vec<&'a Reference> {
        let is_missing =
            |parent| self.gateway_of(parent).is_err_and(|outcome| outcome.reason == Reason::TargetNotFound);
        let parents = route.content.parents.iter().filter(|parent| parent.is_envoy_gateway());
        parents.map(|parent| &parent.reference).filter(|parent| !is_missing(parent)).collect()
    }
}

fn find<'a, K: ForeignKind>(watched: &'a WatchedKind<K>, name: &PolicyName) -> Result<&'a ObjectSummary<K>, Outcome> {
    let missing = || {
        let message = format!("{} {} does not exist; create it, or correct its name", K::NAME.kind, policy_ref(name));
        Outcome::new(Reason::TargetNotFound, message)
    };
    watched.find(name).map_err(unreadable::<K>)?.map(|found| &**found).ok_or_else(missing)
}
