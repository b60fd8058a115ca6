//! Decides which objects the gateways need, and what each binding reports. Pure.
//!
//! For a route the order is: the binding on all nodes, then the grant and the network policy, then the extension policy.
//! Any other order would fail requests. An extension policy is removed only for a reason that a user has given, never because
//! something is missing or unknown, or because somebody else has added an object, since that would lift the quota.

mod access;
mod bound_route;
mod breakage;
mod carrier;
mod displacement;
mod effect;
mod parents;
#[cfg(test)]
mod random_changes;
mod retirement;
mod route;
#[cfg(test)]
mod tests;
mod unverified;
#[cfg(test)]
mod world;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use quorate_api::http::policy_ref;
use quorate_crds::warnings::WARNINGS_MAX;
use quorate_crds::{Reason, WarningReason};
use quorate_limits::PolicyName;

use super::cluster_facts::ClusterFacts;
use super::notices::Notice;
use super::render::DesiredObject;
use super::secured::CertificateRoutes;
use super::status::{BindingReport, Outcome};
use super::user_policies::UserPolicies;
use crate::names::ClusterKey;
use crate::policy::bindings::route_owners::RouteOwners;
use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::delivery::Delivery;
use crate::policy::cache::foreign::attached::{SecurityPolicy, TrafficPolicy};
use crate::policy::cache::foreign::extension_policy::ExtensionPolicy;
use crate::policy::cache::foreign::kinds::{ENVOY_GROUP, Reference};
use crate::policy::cache::foreign::object::{ForeignKind, KindName, ObjectSummary};
use crate::policy::cache::foreign::{GatewayObjects, Unreadable, WatchedKind};
use crate::policy::cache::namespace_labels::NamespaceLabels;

const GUIDE: &str = "docs/guides/routes.md";
/// Until then, connections may have an earlier version of an extension policy. It is Envoy's default, and a margin for the
/// configuration to reach the proxies.
const DRAIN_TIME: SignedDuration = SignedDuration::from_secs(60 + 15);

pub type ObjectKey = (KindName, PolicyName);

/// A binding, and its delivery if that is known.
pub type DeliveredBinding = (Arc<BindingSummary>, Option<Delivery>);

/// A [`DeliveredBinding`] while it is planned.
#[derive(Clone, Copy)]
struct PlannedBinding<'b> {
    summary: &'b BindingSummary,
    delivery: Option<&'b Delivery>,
}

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
    /// Updates that have changed nothing, because the API server adds a default that the operator does not know.
    pub futile: &'a HashMap<ObjectKey, ObjectWrite>,
    /// The uid of the CRD of bindings, if the operator may read it.
    pub definition_uid: Option<&'a str>,
    pub now: Timestamp,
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
    pub notices: BTreeSet<Notice>,
    /// The operator's objects that stay.
    pub needed: BTreeSet<ObjectKey>,
}

struct GatewayPlanner<'a> {
    inputs: &'a GatewayInputs<'a>,
    owners: RouteOwners,
    extensions: UserPolicies<'a, ExtensionPolicy>,
    security_policies: UserPolicies<'a, SecurityPolicy>,
    traffic_policies: UserPolicies<'a, TrafficPolicy>,
    /// The users' extension policies that send a route without a binding to a cluster, each with a message.
    strays: HashMap<PolicyName, String>,
    certificate_routes: CertificateRoutes<'a>,
    /// The users' extension policies that have a notice, with its reason.
    warned: BTreeSet<(PolicyName, &'static str)>,
    /// The operator's extension policies that give way to a user's.
    replaced: BTreeSet<PolicyName>,
    /// The namespaces in which the proxies that call each cluster may run.
    proxies: HashMap<ClusterKey, BTreeSet<String>>,
    plan: GatewayPlan,
}

pub fn plan(inputs: &GatewayInputs<'_>) -> GatewayPlan {
    let GatewayInputs { objects, labels, .. } = *inputs;
    let mut planner = GatewayPlanner {
        inputs,
        owners: RouteOwners::of(inputs.bindings.iter().map(|(binding, _)| binding)),
        extensions: UserPolicies::of(&objects.extension_policies, objects, labels),
        security_policies: UserPolicies::of(&objects.security_policies, objects, labels),
        traffic_policies: UserPolicies::of(&objects.traffic_policies, objects, labels),
        strays: HashMap::new(),
        certificate_routes: CertificateRoutes::of(objects),
        warned: BTreeSet::new(),
        replaced: BTreeSet::new(),
        proxies: HashMap::new(),
        plan: GatewayPlan::default(),
    };
    planner.collect_proxies();
    planner.find_strays();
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
        let mut warnings =
            if let Some(Delivery::Stored { warnings, .. }) = delivery { warnings.clone() } else { Vec::new() };
        let planned = PlannedBinding { summary: binding, delivery };
        for route in &binding.routes {
            routes.extend(self.plan_route(planned, &binding.route(route), &mut warnings));
        }
        if binding.content.is_err() && !is_excluded(delivery) {
            // The previous version stays in force, and may have other routes.
            let own = self.inputs.objects.extension_policies.index.in_namespace(&binding.name.namespace);
            let kept: Vec<_> = own.filter(|policy| is_of(binding, policy) && self.may_keep(binding, policy)).collect();
            self.plan.needed.extend(kept.into_iter().map(|policy| (ExtensionPolicy::NAME, policy.name.clone())));
        }
        let Some(delivery) = delivery else { return };
        let whole = Outcome::of_delivery(binding, delivery);
        let mut seen = HashSet::new();
        warnings.retain(|warning| seen.insert(warning.clone()));
        // The condition `Verified` depends on these, so they must not be cut off.
        warnings.sort_by_key(|warning| !warning.is(WarningReason::Unverified));
        warnings.truncate(WARNINGS_MAX);
        self.plan
            .reports
            .insert(binding.name.clone(), (Arc::clone(binding), BindingReport { whole, routes, warnings }));
    }

    /// The cluster of the binding, if it exists and is known to admit the binding.
    fn admitting_cluster(&self, binding: &BindingSummary) -> Option<&'a ClusterFacts> {
        let namespace = &binding.name.namespace;
        let cluster = self.inputs.clusters.get(binding.cluster.as_ref()?)?;
        let labels = self.inputs.labels.of(namespace);
        cluster.admission.check(namespace, labels.as_deref(), Some(binding.domain.as_deref()?)).ok()?;
        Some(cluster)
    }

    /// Whether this is the operator's policy, it is not retired, and its cluster has not excluded the binding.
    fn may_keep(&self, binding: &BindingSummary, policy: &ObjectSummary<ExtensionPolicy>) -> bool {
        let namespace = &binding.name.namespace;
        let excludes = |cluster: &ClusterFacts| {
            let labels = self.inputs.labels.of(namespace);
            let result = cluster.admission.check(namespace, labels.as_deref(), binding.domain.as_deref());
            result.is_err_and(|rejection| rejection.reason == Reason::NamespaceNotAllowed)
        };
        policy.generated.as_ref().is_some_and(|it| it.retired_at.is_none())
            && !policy.content.clusters().filter_map(|key| self.inputs.clusters.get(key)).any(excludes)
    }

    /// A Gateway's policy may concern thousands of routes, so its Event names only one.
    fn warn_once(&mut self, policy: &ObjectSummary<ExtensionPolicy>, reason: &'static str, note: String) {
        if self.warned.insert((policy.name.clone(), reason)) {
            self.plan.notices.insert(Notice::warning(policy, reason, note));
        }
    }

    /// Plans to create or update an object, unless it is a user's. Succeeds if it is up to date.
    fn ensure<K: ForeignKind>(&mut self, watched: &WatchedKind<K>, desired: DesiredObject) -> Result<(), Outcome> {
        let key = (K::NAME, desired.name.clone());
        let what = format!("{} {}", K::NAME.kind, policy_ref(&desired.name));
        self.plan.needed.insert(key.clone());
        let write = match watched.find(&desired.name).map_err(unreadable::<K>)? {
            None => ObjectWrite::Create(desired),
            Some(existing) => match &existing.generated {
                Some(generated) if desired.is_met_by(generated) => return Ok(()),
                Some(generated) => ObjectWrite::Update(desired.into_patch_of(generated), precondition(existing)),
                None => {
                    let message =
                        format!("the operator needs the name of {what}, which it did not create; rename that");
                    return Err(Outcome::new(Reason::Conflicted, message));
                }
            },
        };
        if self.inputs.futile.get(&key) == Some(&write) {
            return Ok(());
        }
        let outcome = match self.inputs.refusals.get(&key) {
            Some(why) => Outcome::new(Reason::GatewayRefused, format!("the API server refuses to {why}")),
            None => Outcome::new(Reason::WaitingForGateway, format!("the operator is writing {what}")),
        };
        self.plan.writes.insert(key, write);
        Err(outcome)
    }
}

/// Whether the operator has generated the policy for this binding.
fn is_of(binding: &BindingSummary, policy: &ObjectSummary<ExtensionPolicy>) -> bool {
    policy.generated.as_ref().is_some_and(|generated| generated.owner == binding.name.name)
}

/// Whether the nodes delete the binding, because the cluster does not admit it.
fn is_excluded(delivery: Option<&Delivery>) -> bool {
    matches!(delivery, Some(Delivery::Rejected { rejection, .. }) if rejection.reason == Reason::NamespaceNotAllowed)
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
