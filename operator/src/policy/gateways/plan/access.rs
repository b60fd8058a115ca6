//! Plans the grants and network policies that let the proxies call a cluster.

use std::collections::{BTreeSet, HashMap};

use super::{ClusterFacts, GatewayInputs, GatewayPlanner, ObjectWrite, precondition};
use crate::context::ClusterObject;
use crate::names::ClusterKey;
use crate::policy::cache::foreign::Unreadable;
use crate::policy::cache::foreign::extension_policy::ExtensionPolicy;
use crate::policy::cache::foreign::object::{ForeignKind, ObjectSummary};
use crate::policy::gateways::render;
use crate::policy::gateways::status::Outcome;

impl<'a> GatewayPlanner<'a> {
    /// A network policy is about all bindings of its cluster. Proxies run next to Envoy Gateway, or next to their Gateway.
    pub(super) fn collect_proxies(&mut self) {
        let Some(proxy_namespace) = self.inputs.proxy_namespace else { return };
        let objects = self.inputs.objects;
        for (binding, _) in self.inputs.bindings {
            let admitting = binding.cluster.as_ref().filter(|_| self.admitting_cluster(binding).is_some());
            for route in binding.routes.iter().filter_map(|route| objects.routes.index.get(&binding.route(route))) {
                let parents = route.content.parents.iter().filter(|parent| parent.is_envoy_gateway());
                let gateways = parents.filter_map(|parent| self.gateway_of(&parent.reference).ok());
                let namespaces: Vec<_> = gateways.map(|gateway| &gateway.name.namespace).collect();
                if let Some(key) = admitting {
                    let all = self.proxies.entry(key.clone()).or_default();
                    all.extend(namespaces.iter().copied().cloned().chain([proxy_namespace.to_owned()]));
                }
                // A route that still uses another cluster keeps its access, and gains none.
                let policy = objects.extension_policies.index.get(&render::extension_policy_name(&route.name));
                for key in policy.iter().flat_map(|policy| policy.content.clusters()) {
                    let existing = objects.network_policies.index.get(&render::network_policy_name(key));
                    let allowed = existing.iter().flat_map(|it| &it.content.namespaces);
                    self.proxies
                        .entry(key.clone())
                        .or_default()
                        .extend(allowed.filter(|it| namespaces.contains(it)).cloned());
                }
            }
        }
    }

    /// Plans the grant and the network policy that a namespace needs to call the cluster. The error says what is pending.
    pub(super) fn plan_access(&mut self, cluster: &ClusterFacts, namespace: &str) -> Result<(), Outcome> {
        let objects = self.inputs.objects;
        let resource = &*cluster.resource;
        let key = ClusterKey::of(resource);
        let uid = &resource.metadata.uid;
        let inherited = &resource.spec.inherited_metadata;
        let mut results = Vec::new();
        if namespace != key.namespace {
            results
                .push(self.ensure(&objects.grants, render::grant(&key, uid.clone(), namespace).inheriting(inherited)));
        }
        if let Some(namespaces) = self.proxies.get(&key).filter(|_| restricts_clients(resource)) {
            let desired = render::network_policy(&key, uid.clone(), namespaces).inheriting(inherited);
            results.push(self.ensure(&objects.network_policies, desired));
        }
        results.into_iter().collect()
    }

    /// A grant or a network policy stays while an extension policy uses it, because its requests would fail without.
    pub(super) fn remove_access(&mut self) {
        let GatewayInputs { objects, clusters, labels, .. } = *self.inputs;
        let mut users: HashMap<&ClusterKey, BTreeSet<&str>> = HashMap::new();
        for policy in objects.extension_policies.index.listed() {
            let namespace = policy.name.namespace.as_str();
            let is_leaving = self.plan.writes.contains_key(&(ExtensionPolicy::NAME, policy.name.clone()))
                || policy.generated.as_ref().is_some_and(|it| it.retired_at.is_some());
            let is_admitted = |key: &&ClusterKey| {
                clusters.get(key).is_some_and(|it| it.admission.may_admit(namespace, labels.of(namespace).as_deref()))
            };
            for key in policy.content.clusters().filter(|key| is_leaving || is_admitted(key)) {
                users.entry(key).or_default().insert(namespace);
            }
        }
        for grant in objects.grants.index.listed() {
            let Some((key, cluster)) = self.owning_cluster(grant) else { continue };
            let may_be_used = |namespace: &String| match objects.extension_policies.check(namespace) {
                Err(Unreadable::Because(_)) => cluster.admission.may_admit(namespace, labels.of(namespace).as_deref()),
                _ => users.get(&key).is_some_and(|users| users.contains(namespace.as_str())),
            };
            if !grant.content.from.iter().any(may_be_used) {
                self.remove_unless_needed(grant);
            }
        }
        for policy in objects.network_policies.index.listed() {
            let Some((key, cluster)) = self.owning_cluster(policy) else { continue };
            let is_unknown = matches!(objects.extension_policies.check(&key.namespace), Err(Unreadable::Because(_)));
            if !restricts_clients(&cluster.resource) || !(is_unknown || users.contains_key(&key)) {
                self.remove_unless_needed(policy);
            }
        }
    }

    fn owning_cluster<K>(&self, object: &ObjectSummary<K>) -> Option<(ClusterKey, &'a ClusterFacts)> {
        let key =
            ClusterKey { namespace: object.name.namespace.clone(), name: object.generated.as_ref()?.owner.clone() };
        let cluster = self.inputs.clusters.get(&key)?;
        Some((key, cluster))
    }

    fn remove_unless_needed<K: ForeignKind>(&mut self, object: &ObjectSummary<K>) {
        let key = (K::NAME, object.name.clone());
        if !self.plan.needed.contains(&key) {
            self.plan.writes.insert(key, ObjectWrite::Delete(precondition(object)));
        }
    }
}

fn restricts_clients(cluster: &ClusterObject) -> bool {
    cluster.spec.network.as_ref().is_some_and(|network| network.clients_from.is_some())
}
