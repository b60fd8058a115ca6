//! Decides which objects the gateways need, and what each binding reports. Pure.
//!
//! For a route the order is: the binding on all nodes, then the grant and the network policy, then the extension policy.
//! Any other order would fail requests. An extension policy is removed only for a reason that a user has given, never because
//! something is missing or unknown, since that would lift the quota.

mod route;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use quorate_api::http::policy_ref;
use quorate_crds::Reason;
use quorate_limits::PolicyName;

use super::render::{self, DesiredObject};
use super::secured::CertificateClients;
use super::status::{BindingReport, Outcome};
use super::user_policies::UserPolicies;
use crate::context::ClusterObject;
use crate::names::ClusterKey;
use crate::policy::admission::Admission;
use crate::policy::bindings::route_owners::RouteOwners;
use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::delivery::Delivery;
use crate::policy::cache::foreign::extension_policy::ExtensionPolicy;
use crate::policy::cache::foreign::kinds::{ENVOY_GROUP, Reference};
use crate::policy::cache::foreign::object::{ForeignKind, KindName, ObjectSummary};
use crate::policy::cache::foreign::{GatewayObjects, Unreadable, WatchedKind};
use crate::policy::cache::namespace_labels::NamespaceLabels;

pub type ObjectKey = (KindName, PolicyName);

/// A cluster that exists.
pub struct ClusterFacts {
    pub resource: Arc<ClusterObject>,
    pub admission: Admission,
    pub clients: Option<CertificateClients>,
}

/// A binding, and its delivery if that is known.
pub type DeliveredBinding = (Arc<BindingSummary>, Option<Delivery>);

pub struct GatewayInputs<'a> {
    pub bindings: &'a [DeliveredBinding],
    /// Whether this binding is known not to exist.
    pub is_deleted: &'a dyn Fn(&PolicyName) -> bool,
    pub clusters: &'a HashMap<ClusterKey, ClusterFacts>,
    pub labels: &'a NamespaceLabels,
    pub objects: &'a GatewayObjects,
    /// Where Envoy Gateway runs its proxies; `None` if `GATEWAY_API` is false.
    pub proxy_namespace: Option<&'a str>,
    /// Why the API server has rejected the last write of an object.
    pub refusals: &'a HashMap<ObjectKey, String>,
}

/// The uid and the version of an object. The API server rejects the write if it has changed since.
pub type Precondition = (Option<String>, u64);

#[derive(Clone, Debug, PartialEq)]
pub enum ObjectWrite {
    Create(DesiredObject),
    Update(DesiredObject, Precondition),
    Delete(Precondition),
}

#[derive(Debug, Default)]
pub struct GatewayPlan {
    pub writes: BTreeMap<ObjectKey, ObjectWrite>,
    /// A binding whose delivery is unknown has none, and keeps its status.
    pub reports: BTreeMap<PolicyName, (Arc<BindingSummary>, BindingReport)>,
}

struct GatewayPlanner<'a> {
    inputs: &'a GatewayInputs<'a>,
    owners: RouteOwners,
    user_policies: UserPolicies<'a>,
    /// The operator's objects that are not deleted.
    needed: BTreeSet<ObjectKey>,
    /// The namespaces in which the proxies that call each cluster may run.
    proxies: HashMap<ClusterKey, BTreeSet<String>>,
    plan: GatewayPlan,
}

pub fn plan(inputs: &GatewayInputs<'_>) -> GatewayPlan {
    let mut planner = GatewayPlanner {
        inputs,
        owners: RouteOwners::of(inputs.bindings.iter().map(|(binding, _)| binding)),
        user_policies: UserPolicies::of(inputs.objects, inputs.labels),
        needed: BTreeSet::new(),
        proxies: HashMap::new(),
        plan: GatewayPlan::default(),
    };
    planner.collect_proxies();
    for (binding, delivery) in inputs.bindings {
        planner.plan_binding(binding, delivery.as_ref());
    }
    planner.remove_extension_policies();
    planner.remove_access();
    planner.plan
}

impl<'a> GatewayPlanner<'a> {
    fn plan_binding(&mut self, binding: &Arc<BindingSummary>, delivery: Option<&Delivery>) {
        let mut routes: Vec<(Reference, Outcome)> = Vec::new();
        for route in &binding.routes {
            routes.extend(self.plan_route(binding, delivery, &binding.route(route)));
        }
        let is_rejected = matches!(delivery, Some(Delivery::Rejected { .. }));
        if binding.content.is_err() && !is_excluded(delivery) {
            // The previous version stays in force, and may have other routes.
            let own = self.inputs.objects.extension_policies.index.in_namespace(&binding.name.namespace);
            let kept: Vec<_> = own.filter(|policy| self.may_keep(binding, policy)).collect();
            self.needed.extend(kept.into_iter().map(|policy| (ExtensionPolicy::NAME, policy.name.clone())));
        }
        let Some(delivery) = delivery else { return };
        let whole = Outcome::of_delivery(binding, delivery);
        if is_rejected {
            for (_, outcome) in &mut routes {
                outcome.clone_from(&whole);
            }
        }
        let warnings = if let Delivery::Stored { warnings, .. } = delivery { warnings.clone() } else { Vec::new() };
        self.plan
            .reports
            .insert(binding.name.clone(), (Arc::clone(binding), BindingReport { whole, routes, warnings }));
    }

    /// The cluster of the binding, if it exists and is known to admit the binding.
    fn admitting_cluster(&self, binding: &BindingSummary) -> Option<&'a ClusterFacts> {
        let (namespace, cluster) = (&binding.name.namespace, self.inputs.clusters.get(binding.cluster.as_ref()?)?);
        let labels = self.inputs.labels.of(namespace);
        cluster.admission.check(namespace, labels.as_deref(), Some(binding.domain.as_deref()?)).ok()?;
        Some(cluster)
    }

    /// Whether this is a policy of the binding, and its cluster has not excluded the binding since.
    fn may_keep(&self, binding: &BindingSummary, policy: &ObjectSummary<ExtensionPolicy>) -> bool {
        let namespace = &binding.name.namespace;
        let excludes = |cluster: &ClusterFacts| {
            let labels = self.inputs.labels.of(namespace);
            let result = cluster.admission.check(namespace, labels.as_deref(), binding.domain.as_deref());
            result.is_err_and(|rejection| rejection.reason == Reason::NamespaceNotAllowed)
        };
        policy.generated.as_ref().is_some_and(|generated| generated.owner == binding.name.name)
            && !policy.content.clusters.iter().filter_map(|key| self.inputs.clusters.get(key)).any(excludes)
    }

    /// A network policy is about all bindings of its cluster. Proxies run next to Envoy Gateway, or next to their Gateway.
    fn collect_proxies(&mut self) {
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
                for key in policy.iter().flat_map(|policy| &policy.content.clusters) {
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
    fn plan_access(&mut self, cluster: &ClusterFacts, namespace: &str) -> Result<(), Outcome> {
        let (objects, resource) = (self.inputs.objects, &*cluster.resource);
        let (key, uid) = (ClusterKey::of(resource), &resource.metadata.uid);
        let mut results = Vec::new();
        if namespace != key.namespace {
            results.push(self.ensure(&objects.grants, render::grant(&key, uid.clone(), namespace)).map(drop));
        }
        if let Some(namespaces) = self.proxies.get(&key).filter(|_| restricts_clients(resource)) {
            let desired = render::network_policy(&key, uid.clone(), namespaces);
            results.push(self.ensure(&objects.network_policies, desired).map(drop));
        }
        results.into_iter().collect()
    }

    /// Plans to create or update an object, unless it is a user's. Returns it if it is up to date.
    fn ensure<K: ForeignKind>(
        &mut self,
        watched: &'a WatchedKind<K>,
        desired: DesiredObject,
    ) -> Result<&'a ObjectSummary<K>, Outcome> {
        let key = (K::NAME, desired.name.clone());
        let what = format!("{} {}", K::NAME.kind, policy_ref(&desired.name));
        self.needed.insert(key.clone());
        let write = match watched.find(&desired.name).map_err(unreadable::<K>)? {
            None => ObjectWrite::Create(desired),
            Some(existing) => match &existing.generated {
                Some(generated) if desired.is_met_by(generated) => return Ok(existing),
                Some(_) => ObjectWrite::Update(desired, precondition(existing)),
                None => {
                    let message =
                        format!("the operator needs the name of {what}, which it did not create; rename that");
                    return Err(Outcome::new(Reason::Conflicted, message));
                }
            },
        };
        let outcome = match self.inputs.refusals.get(&key) {
            Some(why) => Outcome::new(Reason::GatewayRefused, format!("the API server refuses to {why}")),
            None => Outcome::new(Reason::WaitingForGateway, format!("the operator is writing {what}")),
        };
        self.plan.writes.insert(key, write);
        Err(outcome)
    }

    /// Kubernetes would also delete those of a deleted binding, unless they have lost their owner reference.
    fn remove_extension_policies(&mut self) {
        let bindings: BTreeSet<_> = self.inputs.bindings.iter().map(|(binding, _)| &binding.name).collect();
        for policy in self.inputs.objects.extension_policies.index.listed() {
            let Some(generated) = &policy.generated else { continue };
            let owner = PolicyName { namespace: policy.name.namespace.clone(), name: generated.owner.clone() };
            if bindings.contains(&owner) || (self.inputs.is_deleted)(&owner) {
                self.remove_unless_needed(policy);
            }
        }
    }

    /// A grant or a network policy stays while an extension policy uses it, because its requests would fail without.
    fn remove_access(&mut self) {
        let GatewayInputs { objects, clusters, labels, .. } = *self.inputs;
        let mut users: HashMap<&ClusterKey, BTreeSet<&str>> = HashMap::new();
        for policy in objects.extension_policies.index.listed() {
            let namespace = policy.name.namespace.as_str();
            let is_leaving = self.plan.writes.contains_key(&(ExtensionPolicy::NAME, policy.name.clone()));
            let is_admitted = |key: &&ClusterKey| {
                clusters.get(key).is_some_and(|it| it.admission.may_admit(namespace, labels.of(namespace).as_deref()))
            };
            for key in policy.content.clusters.iter().filter(|key| is_leaving || is_admitted(key)) {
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
        if !self.needed.contains(&key) {
            self.plan.writes.insert(key, ObjectWrite::Delete(precondition(object)));
        }
    }
}

/// Whether the nodes delete the binding, because the cluster does not admit it.
fn is_excluded(delivery: Option<&Delivery>) -> bool {
    matches!(delivery, Some(Delivery::Rejected { rejection, .. }) if rejection.reason == Reason::NamespaceNotAllowed)
}

fn restricts_clients(cluster: &ClusterObject) -> bool {
    cluster.spec.network.as_ref().is_some_and(|network| network.clients_from.is_some())
}

fn precondition<K>(object: &ObjectSummary<K>) -> Precondition {
    (object.uid.clone(), object.version)
}

fn unreadable<K: ForeignKind>(why: Unreadable) -> Outcome {
    let KindName { kind, group, version, .. } = K::NAME;
    match why {
        Unreadable::NotInstalled => {
            let product = if group == ENVOY_GROUP { "Envoy Gateway" } else { "Gateway API" };
            Outcome::new(
                Reason::TargetNotFound,
                format!("the kind {kind} is not installed; install {group}/{version}, a part of {product}"),
            )
        }
        Unreadable::Because(why) => Outcome::new(Reason::GatewayApiDisabled, why),
    }
}
