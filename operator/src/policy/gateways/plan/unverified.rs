//! Finds what could break a route without the operator noticing, because it cannot read it.

use quorate_crds::{StatusWarning, WarningReason};

use super::GatewayPlanner;
use super::bound_route::BoundRoute;
use crate::policy::cache::foreign::Unreadable;
use crate::policy::cache::foreign::kinds::Reference;
use crate::policy::gateways::secured::unverified_handshake;

impl<'a> GatewayPlanner<'a> {
    pub(super) fn unverified(&self, bound: &BoundRoute<'a, '_>) -> Option<StatusWarning> {
        let route = bound.policies.route;
        let why = self
            .unreadable_policies(&route.name.namespace)
            .or_else(|| cause(self.inputs.objects.tls_policies.check(&bound.key.namespace)))
            .or_else(|| self.envoy_parents(route).into_iter().find_map(|it| self.unverified_parent(bound, it)))?;
        let message = format!("the operator cannot verify that the binding's routes work: {why}");
        Some(StatusWarning::new(WarningReason::Unverified, &message))
    }

    fn unverified_parent(&self, bound: &BoundRoute<'a, '_>, parent: &Reference) -> Option<String> {
        match self.gateway_of(parent) {
            Err(unreadable) => Some(unreadable.message),
            Ok(gateway) => [&parent.namespace, &gateway.name.namespace]
                .into_iter()
                .find_map(|namespace| self.unreadable_policies(namespace))
                .or_else(|| unverified_handshake(bound.cluster, self.inputs.objects, gateway)),
        }
    }

    fn unreadable_policies(&self, namespace: &str) -> Option<String> {
        let objects = self.inputs.objects;
        cause(objects.security_policies.check(namespace))
            .or_else(|| cause(objects.traffic_policies.check(namespace)))
            .or_else(|| cause(objects.extension_policies.check(namespace)))
    }
}

/// A kind that is not installed has no objects.
fn cause(result: Result<(), Unreadable>) -> Option<String> {
    match result {
        Err(Unreadable::Because(why)) => Some(why),
        Ok(()) | Err(Unreadable::NotInstalled) => None,
    }
}
