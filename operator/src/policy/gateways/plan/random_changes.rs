//! The teams of the test with the real Envoy Gateway change objects at random, and judge the planner. Envoy Gateway and the
//! nodes are models here, which read the objects themselves and share no code with the planner.

#[path = "../../../../../tests/kubernetes/suite/envoy_gateway/teams/mod.rs"]
mod teams;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::SignedDuration;
use quorate_crds::{StatusWarning, WarningReason};
use serde_json::{Value, json};

use self::teams::{
    Answer, Change, GATEWAY_NAMESPACE, GATEWAYS, Key, Observation, PATHS, Teams, items, key, key_of, text,
};
use super::world::World;
use super::*;
use crate::policy::admission::Rejection;
use crate::policy::gateways::status::binding_status;
use crate::testing::bindings::{ENVOY_GATEWAY, gateway_object, path_of, with};

const EXTENSION: &str = "EnvoyExtensionPolicy";

#[derive(Default)]
struct Model {
    world: World,
    /// By the cluster's namespace, the team and the route: the binding and its domain.
    nodes: BTreeMap<Key, (String, String)>,
    /// The routes that have left their binding, whose requests pass.
    departed: BTreeSet<Key>,
    seen: Observation,
}

#[test]
fn status_and_traffic_agree_after_random_changes() {
    let seeds = std::env::var("SEEDS").map_or(8, |seeds| seeds.parse().unwrap());
    let first = std::env::var("FIRST").map_or(0, |first| first.parse().unwrap());
    let mut reasons = BTreeSet::new();
    for seed in first..first + seeds {
        let mut teams = Teams::new(seed);
        let mut model = Model::default();
        model.world.is_enabled = true;
        model.make(&Change::Apply(gateway_object("Gateway", &format!("{GATEWAY_NAMESPACE}/public"), &json!({}))));
        for number in 0..100 {
            let step = if number == 0 { teams.first_step() } else { teams.next_step(&model.seen) };
            let before = model.seen.clone();
            step.changes.iter().for_each(|change| model.make(change));
            model.settle();
            let judged = model.seen.judge(&step, &before);
            judged.unwrap_or_else(|why| {
                panic!("seed {seed}, change {number}: {why}\nafter {step}\n{}", model.policies())
            });
            let conditions = model.seen.bindings.iter().flat_map(|binding| items(&binding["status"]["conditions"]));
            reasons.extend(conditions.map(|condition| text(&condition["reason"]).to_owned()));
        }
    }
    for reason in ["OnEveryMember", "Conflicted", "CountsNothing", "RouteBroken", "TargetNotFound", "ClusterNotFound"] {
        assert!(reasons.contains(reason), "no binding has had {reason}");
    }
}

impl Model {
    /// The extension policies, the oldest first.
    fn policies(&self) -> String {
        let describe = |policy: &Value| {
            let created = &policy["metadata"]["creationTimestamp"];
            let spec = &policy["spec"];
            let clusters: Vec<_> = items(&spec["extProc"]).map(Self::cluster_of).collect();
            format!("{created} {:?} {} {} {clusters:?}\n", key_of(policy), spec["targetRefs"], spec["targetSelectors"])
        };
        self.world.of_kind(EXTENSION).iter().map(describe).collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn get(&self, kind: &str, namespace: &str, name: &str) -> Option<&Value> {
        self.all(kind, namespace).find(|object| object["metadata"]["name"] == name)
    }

    fn all<'a>(&'a self, kind: &str, namespace: &str) -> impl Iterator<Item = &'a Value> {
        let is_it = |it: &&Value| it["kind"] == kind && it["metadata"]["namespace"] == namespace;
        self.world.objects.values().filter(is_it).collect::<Vec<_>>().into_iter()
    }

    fn make(&mut self, change: &Change) {
        self.world.now += SignedDuration::from_secs(10);
        match change {
            Change::Delete(deleted) => self.world.objects.retain(|_, object| key_of(object) != *deleted),
            Change::Apply(object) => {
                let mut metadata =
                    json!({ "creationTimestamp": self.world.now, "uid": self.world.now, "generation": 1 });
                if let Some(existing) = self.world.objects.get(&path_of(object)) {
                    let generation = existing["metadata"]["generation"].as_i64().unwrap() + 1;
                    metadata = with(existing["metadata"].clone(), &json!({ "generation": generation }));
                }
                let mut object = with(json!({ "metadata": metadata }), object);
                if object["kind"] == "RateLimitCluster" {
                    object["status"] = json!({ "readyReplicas": 1 });
                }
                self.world.objects.insert(path_of(&object), object);
            }
        }
    }

    fn settle(&mut self) {
        self.world.now += SignedDuration::from_secs(1);
        for _ in 0..10 {
            self.run_nodes();
            self.report_as_envoy_gateway();
            let plan = self.world.plan();
            let warnings =
                plan.notices.iter().map(|it| (key(it.kind.kind, &it.name.namespace, &it.name.name), it.reason));
            self.seen.warned = warnings.map(|(about, reason)| (about, reason.to_owned())).collect();
            if plan.writes.is_empty() {
                return self.observe(&plan);
            }
            self.world.write(plan.writes);
        }
        panic!("the operator keeps writing: {:?}", self.world.plan().writes);
    }

    fn observe(&mut self, plan: &GatewayPlan) {
        for object in self.world.objects.values_mut().filter(|object| object["kind"] == "QuotaBinding") {
            let [_, namespace, name] = key_of(object);
            let (binding, report) = &plan.reports[&PolicyName { namespace, name }];
            object["status"] = json!(binding_status(binding, report, &Time(self.world.now)).0);
        }
        self.seen.bindings = self.world.of_kind("QuotaBinding");
        self.seen.answers.clear();
        for route in self.world.of_kind("HTTPRoute") {
            let [_, team, name] = key_of(&route);
            for gateway in items(&route["spec"]["parentRefs"]).map(|parent| text(&parent["name"])) {
                let answers = (0..PATHS.len()).map(|rule| self.answer(gateway, &route, rule)).collect();
                self.seen.answers.insert(key(gateway, &team, &name), answers);
            }
        }
    }

    fn admits(&self, cluster: &str, team: &str) -> Option<bool> {
        let allowed = &self.get("RateLimitCluster", cluster, "edge")?["spec"]["allowedNamespaces"];
        Some(cluster == team || items(allowed).any(|it| it == team))
    }

    fn counts(&self, cluster: &str, team: &str, domain: &str) -> bool {
        let is_there = |it: &Value| it["spec"]["clusterRef"]["namespace"] == cluster && it["spec"]["domain"] == domain;
        self.all("QuotaPolicy", team).any(is_there)
    }

    /// A cluster keeps a binding that names another one now.
    fn run_nodes(&mut self) {
        let mut bindings = self.world.of_kind("QuotaBinding");
        bindings.sort_by_key(|it| (text(&it["metadata"]["creationTimestamp"]).to_owned(), key_of(it)));
        let mut nodes = self.nodes.clone();
        nodes.retain(|[cluster, team, _], (binding, _)| {
            let named = self.get("QuotaBinding", team, binding).map(|it| &it["spec"]["clusterRef"]["namespace"]);
            self.admits(cluster, team) == Some(true) && named.is_some_and(|named| named != cluster)
        });
        let mut owned = BTreeSet::new();
        for binding in &bindings {
            let [_, team, name] = key_of(binding);
            let spec = &binding["spec"];
            let cluster = text(&spec["clusterRef"]["namespace"]);
            let domain = text(&spec["domain"]);
            let routes = items(&spec["targetRefs"]).map(|target| text(&target["name"]));
            let routes: Vec<_> = routes.filter(|route| owned.insert((team.clone(), *route))).collect();
            let rejected =
                |reason, why| Delivery::Rejected { rejection: Rejection::new(reason, why), has_previous: false };
            let delivery = match self.admits(cluster, &team) {
                None => rejected(Reason::ClusterNotFound, "it does not exist; create the cluster"),
                Some(false) => rejected(Reason::NamespaceNotAllowed, "it is not allowed; add it to allowedNamespaces"),
                Some(true) => {
                    nodes.extend(routes.iter().map(|it| (key(cluster, &team, it), (name.clone(), domain.to_owned()))));
                    let warning = StatusWarning::new(WarningReason::CountsNothing, "none; correct it, or add a policy");
                    let warnings = Vec::from_iter((!self.counts(cluster, &team, domain)).then_some(warning));
                    Delivery::Stored { conflicts: BTreeMap::new(), is_on_every_member: true, warnings }
                }
            };
            self.world.deliveries.insert(PolicyName { namespace: team, name }, delivery);
        }
        let before = std::mem::replace(&mut self.nodes, nodes);
        let known = before.into_keys().chain(std::mem::take(&mut self.departed));
        self.departed = known.filter(|[cluster, team, _]| self.admits(cluster, team).is_some()).collect();
    }

    fn accepts(&self, gateway: &str, team: &str) -> bool {
        self.get("Gateway", GATEWAY_NAMESPACE, gateway).is_some_and(|it| {
            let selector = &it["spec"]["listeners"][0]["allowedRoutes"]["namespaces"]["selector"];
            selector.is_null() || items(&selector["matchExpressions"][0]["values"]).any(|allowed| allowed == team)
        })
    }

    /// The policy of this kind that Envoy Gateway applies to a rule, and that of the Gateway.
    fn applied(&self, kind: &str, gateway: &str, route: &Value, rule: usize) -> (Option<&Value>, Option<&Value>) {
        let oldest = |namespace: &str, is_on_it: &dyn Fn(&Value) -> bool| {
            let policies = self.all(kind, namespace).filter(|policy| is_on_it(&policy["spec"]));
            policies.min_by_key(|it| (text(&it["metadata"]["creationTimestamp"]), text(&it["metadata"]["name"])))
        };
        let targets = |spec: &Value, name: &Value, section: &Value| {
            items(&spec["targetRefs"]).any(|it| it["name"] == *name && it["sectionName"] == *section)
        };
        let metadata = &route["metadata"];
        let rule = &route["spec"]["rules"][rule]["name"];
        let selects = |spec: &Value| items(&spec["targetSelectors"]).any(|it| it["matchLabels"] == metadata["labels"]);
        let team = text(&metadata["namespace"]);
        let on_rule = oldest(team, &|spec| !rule.is_null() && targets(spec, &metadata["name"], rule));
        let on_route = oldest(team, &|spec| selects(spec) || targets(spec, &metadata["name"], &Value::Null));
        (on_rule.or(on_route), oldest(GATEWAY_NAMESPACE, &|spec| targets(spec, &json!(gateway), &Value::Null)))
    }

    /// The cluster that a processor calls.
    fn cluster_of(processor: &Value) -> Option<&str> {
        Some(&processor["backendRefs"][0]).filter(|it| it["port"] == 8081).map(|it| text(&it["namespace"]))
    }

    fn is_resolved(&self, processor: &Value, team: &str) -> bool {
        Self::cluster_of(processor).is_none_or(|cluster| {
            let is_granted = self.all("ReferenceGrant", cluster).any(|it| it["spec"]["from"][0]["namespace"] == team);
            self.admits(cluster, team).is_some() && (cluster == team || is_granted)
        })
    }

    /// Why a policy is invalid, together with what it inherits.
    fn error(&self, policy: &Value, parent: Option<&Value>) -> Option<&'static str> {
        let spec = &policy["spec"];
        let inherited = parent.filter(|_| !spec["mergeType"].is_null()).map_or(&Value::Null, |it| &it["spec"]["lua"]);
        let team = text(&policy["metadata"]["namespace"]);
        if [&spec["lua"], inherited].iter().any(|lua| lua[0]["type"] == "ValueRef") || !spec["basicAuth"].is_null() {
            return Some("Lua: missing");
        }
        (!items(&spec["extProc"]).all(|processor| self.is_resolved(processor, team))).then_some("ExtProc: missing")
    }

    fn answer(&self, gateway: &str, route: &Value, rule: usize) -> Answer {
        let [_, team, name] = key_of(route);
        if !self.accepts(gateway, &team) {
            return Answer::NotFound;
        }
        let is_broken = |kind| {
            let (own, parent) = self.applied(kind, gateway, route, rule);
            own.or(parent).is_some_and(|it| self.error(it, parent).is_some_and(|why| why.starts_with("Lua")))
        };
        if route["spec"]["rules"][rule]["backendRefs"][0]["name"] == "missing"
            || is_broken(EXTENSION)
            || is_broken("SecurityPolicy")
        {
            return Answer::Broken;
        }
        let of_processor = |processor: &Value| {
            let cluster = Self::cluster_of(processor)?;
            if !self.is_resolved(processor, &team) {
                return (processor["failOpen"] != true).then_some(Answer::Broken);
            }
            let place = key(cluster, &team, &name);
            match self.nodes.get(&place) {
                _ if processor["processingMode"].is_null() => None,
                Some((_, domain)) => self.counts(cluster, &team, domain).then_some(Answer::Limited),
                None => (!self.departed.contains(&place)).then_some(Answer::Refused),
            }
        };
        let policy = self.applied(EXTENSION, gateway, route, rule).0.unwrap_or(&Value::Null);
        items(&policy["spec"]["extProc"]).filter_map(of_processor).max().unwrap_or(Answer::Unlimited)
    }

    fn report_as_envoy_gateway(&mut self) {
        let mut statuses: BTreeMap<String, Value> = BTreeMap::new();
        for route in self.world.of_kind("HTTPRoute") {
            let team = text(&route["metadata"]["namespace"]);
            let condition = |type_, holds| json!({ "type": type_, "status": if holds { "True" } else { "False" } });
            let resolves = route["spec"]["rules"][0]["backendRefs"][0]["name"] != "missing";
            let parent = |parent: &Value| {
                let conditions = [
                    condition("Accepted", self.accepts(text(&parent["name"]), team)),
                    condition("ResolvedRefs", resolves),
                ];
                json!({ "parentRef": parent, "controllerName": ENVOY_GATEWAY, "conditions": conditions })
            };
            let parents: Vec<_> = items(&route["spec"]["parentRefs"]).map(parent).collect();
            statuses.insert(path_of(&route), json!({ "parents": parents }));
        }
        for policy in self.world.of_kind(EXTENSION).iter().chain(&self.world.of_kind("SecurityPolicy")) {
            let ancestor = |gateway: &str| {
                let parent = self.get(EXTENSION, GATEWAY_NAMESPACE, "shared").filter(|_| gateway == GATEWAYS[0]);
                let error = self.error(policy, parent);
                let accepted = json!({
                    "type": "Accepted", "status": if error.is_some() { "False" } else { "True" }, "message": error,
                    "observedGeneration": policy["metadata"]["generation"],
                });
                json!({ "ancestorRef": { "name": gateway, "namespace": GATEWAY_NAMESPACE }, "conditions": [accepted] })
            };
            statuses.insert(path_of(policy), json!({ "ancestors": GATEWAYS.map(ancestor) }));
        }
        for (path, status) in statuses {
            self.world.objects.get_mut(&path).unwrap()["status"] = status;
        }
    }
}
