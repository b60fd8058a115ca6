//! The inputs of the planner as JSON, for its tests.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};

use super::*;
use crate::context::ClusterObject;
use crate::policy::admission::{Admission, Rejection};
use crate::policy::cache::watched::Summary as _;
use crate::policy::gateways::cluster_facts::{ClientSecrets, PodsWithTls};
use crate::policy::gateways::status::binding_status;
use crate::testing::bindings::{ENVOY_GATEWAY, accepted, binding, gateway, merge_patch, path_of, route, with};
use crate::testing::policies::{bootstrapped, listing, name};

/// The cluster `shop/edge`, which allows the namespace `web`, and there the binding `a` for the route `r`.
#[derive(Clone, Default)]
pub struct World {
    /// By path.
    pub objects: BTreeMap<String, Value>,
    pub delivery: Option<Delivery>,
    /// By the binding's name, in place of `delivery`.
    pub deliveries: HashMap<PolicyName, Delivery>,
    pub secrets: Option<ClientSecrets>,
    pub pods: PodsWithTls,
    pub missing: Vec<(&'static str, Unreadable)>,
    pub futile: HashMap<ObjectKey, ObjectWrite>,
    pub is_enabled: bool,
    pub now: Timestamp,
}

pub fn stored(is_on_every_member: bool) -> Delivery {
    Delivery::Stored { conflicts: BTreeMap::new(), is_on_every_member, warnings: Vec::new() }
}

pub fn rejected(reason: Reason) -> Delivery {
    Delivery::Rejected { rejection: Rejection::new(reason, "why"), has_previous: false }
}

impl World {
    pub fn new() -> Self {
        let now = "2026-01-01T00:01:00Z".parse().unwrap();
        let world = Self { delivery: Some(stored(true)), is_enabled: true, now, ..Self::default() };
        let world = world.add(bootstrapped("u")).ready(3).cluster(&json!({ "allowedNamespaces": ["web"] }));
        world.add(gateway()).add(route("web/r", ENVOY_GATEWAY)).add(binding("web/a", &["r"], 1))
    }

    /// After all writes, and after Envoy Gateway has accepted all policies.
    pub fn settled(mut self) -> Self {
        for _ in 0..3 {
            self.write(self.plan().writes);
        }
        for policy in self.objects.values_mut().filter(|it| it["kind"] == "EnvoyExtensionPolicy") {
            *policy = with(policy.take(), &accepted());
        }
        self
    }

    /// Makes the operator's writes.
    pub fn write(&mut self, writes: BTreeMap<ObjectKey, ObjectWrite>) {
        for ((kind, name), write) in writes {
            match write {
                ObjectWrite::Create(desired) | ObjectWrite::Update(desired, _) => {
                    let patch = desired.to_json();
                    let new = json!({ "metadata": { "creationTimestamp": self.now } });
                    merge_patch(self.objects.entry(path_of(&patch)).or_insert(new), &patch);
                }
                ObjectWrite::Delete(_) => {
                    let end = format!("{}/{}/{}", name.namespace, kind.plural, name.name);
                    self.objects.retain(|path, _| !path.ends_with(&end));
                }
            }
        }
    }

    pub fn later(self, time: SignedDuration) -> Self {
        Self { now: self.now + time, ..self }
    }

    /// Adds an object that is younger than all others. One without a time of creation is older.
    pub fn add_newer(self, object: Value) -> Self {
        let world = self.later(SignedDuration::from_secs(1));
        let created = json!({ "metadata": { "creationTimestamp": world.now } });
        world.add(with(object, &created))
    }

    pub fn add(mut self, object: Value) -> Self {
        self.objects.insert(path_of(&object), object);
        self
    }

    pub fn change(mut self, path_end: &str, changes: &Value) -> Self {
        let (_, object) = self.objects.iter_mut().find(|(path, _)| path.ends_with(path_end)).unwrap();
        *object = with(object.take(), changes);
        self
    }

    pub fn cluster(self, spec: &Value) -> Self {
        self.change("ratelimitclusters/edge", &json!({ "spec": spec }))
    }

    pub fn ready(self, pods: u8) -> Self {
        self.change("ratelimitclusters/edge", &json!({ "status": { "readyReplicas": pods } }))
    }

    pub fn binding(self, spec: &Value) -> Self {
        self.change("quotabindings/a", &json!({ "spec": spec }))
    }

    pub fn without(mut self, path_end: &str) -> Self {
        self.objects.retain(|path, _| !path.ends_with(path_end));
        self
    }

    pub fn delivery(self, delivery: Delivery) -> Self {
        Self { delivery: Some(delivery), ..self }
    }

    pub fn lacking(self, kind: &'static str, why: Unreadable) -> Self {
        Self { missing: vec![(kind, why)], ..self }
    }

    pub fn of_kind(&self, kind: &str) -> Vec<Value> {
        self.objects.values().filter(|object| object["kind"] == kind).cloned().collect()
    }

    fn watched<K: ForeignKind>(&self) -> WatchedKind<K> {
        let mut watched = WatchedKind::default();
        for event in listing(self.of_kind(K::NAME.kind)) {
            watched.apply(None, event);
        }
        for (_, why) in self.missing.iter().filter(|(kind, _)| *kind == K::NAME.kind) {
            watched.fail(None, why.clone());
        }
        watched
    }

    pub fn plan(&self) -> GatewayPlan {
        let summary = |it| {
            let summary = Arc::new(BindingSummary::new(&serde_json::from_value(it).unwrap()));
            let delivery = self.deliveries.get(&summary.name).or(self.delivery.as_ref()).cloned();
            (summary, delivery)
        };
        let facts = |it| {
            let resource: Arc<ClusterObject> = Arc::new(serde_json::from_value(it).unwrap());
            let key = ClusterKey::of(&*resource);
            let admission = Admission::of(&resource);
            (key, ClusterFacts { resource, admission, secrets: self.secrets.clone(), pods: self.pods })
        };
        plan(&GatewayInputs {
            bindings: &self.of_kind("QuotaBinding").into_iter().map(summary).collect::<Vec<_>>(),
            is_deleted: &|_| true,
            clusters: &self.of_kind("RateLimitCluster").into_iter().map(facts).collect(),
            labels: &NamespaceLabels::default(),
            objects: &GatewayObjects {
                routes: self.watched(),
                gateways: self.watched(),
                listener_sets: self.watched(),
                extension_policies: self.watched(),
                security_policies: self.watched(),
                traffic_policies: self.watched(),
                grants: self.watched(),
                tls_policies: self.watched(),
                network_policies: self.watched(),
            },
            proxy_namespace: self.is_enabled.then_some("envoy-gateway-system"),
            refusals: &HashMap::new(),
            futile: &self.futile,
            definition_uid: Some("uid-crd"),
            now: self.now,
        })
    }

    pub fn status(&self) -> quorate_crds::QuotaBindingStatus {
        let (binding, report) = &self.plan().reports[&name("web/a")];
        binding_status(binding, report, &Time(self.now)).0
    }

    pub fn message(&self) -> String {
        self.status().conditions.into_iter().find(|it| it.type_ == "Enforced").unwrap().message
    }

    /// The reason of `Enforced` of each binding, then the writes.
    pub fn text(&self) -> String {
        let plan = self.plan();
        let reasons = plan.reports.values().map(|(binding, report)| {
            let (_, [_, enforced]) = binding_status(binding, report, &Time(Timestamp::UNIX_EPOCH));
            enforced.reason.to_string()
        });
        let writes = plan.writes.iter().map(|((_, name), write)| match write {
            ObjectWrite::Create(_) => format!("create {}", name.name),
            ObjectWrite::Update(it, _) if it.to_json()["metadata"]["ownerReferences"].is_null() => {
                format!("retire {}", name.name)
            }
            ObjectWrite::Update(..) => format!("update {}", name.name),
            ObjectWrite::Delete(_) => format!("delete {}", name.name),
        });
        reasons.chain(writes).collect::<Vec<_>>().join(", ")
    }
}
