use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use quorate_crds::conditions::MESSAGE_CHARS_MAX;
use serde_json::{Value, json};

use super::*;
use crate::policy::admission::Rejection;
use crate::policy::cache::watched::Summary as _;
use crate::policy::gateways::status::binding_status;
use crate::testing::bindings::{
    ENVOY_GATEWAY, accepted, binding, gateway, gateway_object, object, path_of, reported, route, route_under, target,
    user_policy, with,
};
use crate::testing::policies::{bootstrapped, listing, name};

const OURS: &str = "/apis/gateway.envoyproxy.io/v1alpha1/namespaces/web/envoyextensionpolicies/quorate-r";

/// The cluster `shop/edge`, which allows the namespace `web`, and there the binding `a` for the route `r`.
#[derive(Clone)]
struct World {
    /// By path.
    objects: BTreeMap<String, Value>,
    delivery: Option<Delivery>,
    clients: Option<CertificateClients>,
    missing: Vec<(&'static str, Unreadable)>,
    is_enabled: bool,
}

fn stored(is_on_every_member: bool) -> Delivery {
    Delivery::Stored { conflicts: BTreeMap::new(), is_on_every_member, warnings: Vec::new() }
}

fn rejected(reason: Reason) -> Delivery {
    Delivery::Rejected { rejection: Rejection::new(reason, "why"), has_previous: false }
}

impl World {
    fn new() -> Self {
        let (delivery, missing) = (Some(stored(true)), Vec::new());
        let world = Self { objects: BTreeMap::new(), delivery, clients: None, missing, is_enabled: true };
        let world = world.add(bootstrapped("u")).ready(3).cluster(&json!({ "allowedNamespaces": ["web"] }));
        world.add(gateway()).add(route("web/r", ENVOY_GATEWAY)).add(binding("web/a", &["r"], 1))
    }

    /// After all writes, and after Envoy Gateway has accepted all policies.
    fn settled(mut self) -> Self {
        for _ in 0..3 {
            for ((kind, name), write) in self.plan().writes {
                match write {
                    ObjectWrite::Create(it) | ObjectWrite::Update(it, _) => self = self.add(it.to_json()),
                    ObjectWrite::Delete(_) => {
                        self.objects.retain(|path, _| !path.ends_with(&format!("{}/{}", kind.plural, name.name)));
                    }
                }
            }
        }
        for policy in self.objects.values_mut().filter(|it| it["kind"] == "EnvoyExtensionPolicy") {
            *policy = with(policy.take(), &accepted());
        }
        self
    }

    fn add(mut self, object: Value) -> Self {
        self.objects.insert(path_of(&object), object);
        self
    }

    fn change(mut self, path_end: &str, changes: &Value) -> Self {
        let (_, object) = self.objects.iter_mut().find(|(path, _)| path.ends_with(path_end)).unwrap();
        *object = with(object.take(), changes);
        self
    }

    fn cluster(self, spec: &Value) -> Self {
        self.change("ratelimitclusters/edge", &json!({ "spec": spec }))
    }

    fn ready(self, pods: u8) -> Self {
        self.change("ratelimitclusters/edge", &json!({ "status": { "readyReplicas": pods } }))
    }

    fn binding(self, spec: &Value) -> Self {
        self.change("quotabindings/a", &json!({ "spec": spec }))
    }

    fn without(mut self, path_end: &str) -> Self {
        self.objects.retain(|path, _| !path.ends_with(path_end));
        self
    }

    fn delivery(self, delivery: Delivery) -> Self {
        Self { delivery: Some(delivery), ..self }
    }

    fn lacking(self, kind: &'static str, why: Unreadable) -> Self {
        Self { missing: vec![(kind, why)], ..self }
    }

    fn of_kind(&self, kind: &str) -> Vec<Value> {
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

    fn plan(&self) -> GatewayPlan {
        let summary = |it| (Arc::new(BindingSummary::new(&serde_json::from_value(it).unwrap())), self.delivery.clone());
        let facts = |it| {
            let resource: Arc<ClusterObject> = Arc::new(serde_json::from_value(it).unwrap());
            let (key, admission) = (ClusterKey::of(&*resource), Admission::of(&resource));
            (key, ClusterFacts { resource, admission, clients: self.clients.clone() })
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
                grants: self.watched(),
                tls_policies: self.watched(),
                network_policies: self.watched(),
            },
            proxy_namespace: self.is_enabled.then_some("envoy-gateway-system"),
            refusals: &HashMap::new(),
        })
    }

    fn status(&self) -> quorate_crds::QuotaBindingStatus {
        let (binding, report) = &self.plan().reports[&name("web/a")];
        binding_status(binding, report, &Time(Timestamp::UNIX_EPOCH)).0
    }

    fn message(&self) -> String {
        self.status().conditions.into_iter().find(|it| it.type_ == "Enforced").unwrap().message
    }

    /// The reason of `Enforced` of each binding, then the writes.
    fn text(&self) -> String {
        let plan = self.plan();
        let reasons = plan.reports.values().map(|(binding, report)| {
            let (_, [_, enforced]) = binding_status(binding, report, &Time(Timestamp::UNIX_EPOCH));
            enforced.reason.to_string()
        });
        let writes = plan.writes.iter().map(|((_, name), write)| match write {
            ObjectWrite::Create(_) => format!("create {}", name.name),
            ObjectWrite::Update(..) => format!("update {}", name.name),
            ObjectWrite::Delete(_) => format!("delete {}", name.name),
        });
        reasons.chain(writes).collect::<Vec<_>>().join(", ")
    }
}

fn check<const N: usize>(table: [(&str, World, &str); N]) {
    let wrong = table.into_iter().map(|(what, world, expected)| (what, world.text(), expected));
    let wrong: Vec<_> = wrong.filter(|(_, found, expected)| found != expected).collect();
    assert!(wrong.is_empty(), "case, found, expected: {wrong:#?}");
}

fn enforced() -> World {
    World::new().settled()
}

fn processors() -> Value {
    json!([{ "backendRefs": [{ "name": "waf", "port": 9002 }] }])
}

#[test]
fn objects_are_created_in_the_order_that_fails_no_request() {
    let granted = || enforced().without(OURS);
    let clients_from = json!({ "network": { "clientsFrom": [] } });
    check([
        ("grant first", World::new(), "WaitingForGateway, create quorate.edge.web"),
        ("not sent", granted().delivery(Delivery::NotSent(String::new())), "NotSent"),
        ("not on every node", granted().delivery(stored(false)), "Spreading"),
        ("no ready pod", granted().ready(0), "WaitingForGateway"),
        ("delivery unknown", World { delivery: None, ..granted() }, ""),
        ("network policy first", granted().cluster(&clients_from), "WaitingForGateway, create quorate.edge.gateways"),
        ("then the policy", granted(), "WaitingForGateway, create quorate-r"),
        ("old acceptance", enforced().change(OURS, &json!({ "metadata": { "generation": 2 } })), "WaitingForGateway"),
        ("refused", enforced().change(OURS, &reported(&[["Accepted", "False", "Invalid"]])), "GatewayRefused"),
        ("idle", enforced(), "OnEveryMember"),
        ("idle behind a network policy", enforced().cluster(&clients_from).settled(), "OnEveryMember"),
        ("no routes", World::new().binding(&json!({ "targetRefs": [] })), "OnEveryMember"),
        (
            "no grant in the cluster's namespace",
            World::new().without("/a").add(binding("shop/a", &["r"], 1)).add(route("shop/r", ENVOY_GATEWAY)),
            "WaitingForGateway, create quorate-r",
        ),
    ]);
}

#[test]
fn own_objects_follow_the_binding_and_no_slip_lifts_the_quota() {
    let excluded =
        enforced().cluster(&json!({ "allowedNamespaces": [] })).delivery(rejected(Reason::NamespaceNotAllowed));
    let down = enforced().delivery(Delivery::NotSent(String::new()));
    let mistyped = enforced().binding(&json!({ "clusterRef": { "name": "egde" } }));
    let invalid = enforced().binding(&json!({ "keys": [], "targetRefs": [] }));
    let forbidden = || Unreadable::Because("forbidden".to_owned());
    let restricted = enforced().cluster(&json!({ "network": { "clientsFrom": [] } })).settled();
    let updated = "WaitingForGateway, update quorate-r";
    check([
        ("timeout", enforced().binding(&json!({ "timeout": "1s" })), updated),
        ("failOpen while the nodes are down", down.binding(&json!({ "failOpen": true })), "NotSent, update quorate-r"),
        ("edited", enforced().change(OURS, &json!({ "spec": { "extProc": processors() } })), updated),
        ("restored by Velero", enforced().change(OURS, &json!({ "metadata": { "ownerReferences": [] } })), updated),
        ("route left", enforced().binding(&json!({ "targetRefs": [] })), "OnEveryMember, delete quorate-r"),
        ("deleted", enforced().without("/a"), "delete quorate-r"),
        (
            "then the rest",
            restricted.clone().without("/a").without(OURS),
            "delete quorate.edge.gateways, delete quorate.edge.web",
        ),
        ("open again", restricted.cluster(&json!({ "network": null })), "OnEveryMember, delete quorate.edge.gateways"),
        ("excluded", excluded.clone(), "NamespaceNotAllowed, delete quorate-r"),
        ("then its grant", excluded.clone().without(OURS), "NamespaceNotAllowed, delete quorate.edge.web"),
        ("never allowed", excluded.settled(), "NamespaceNotAllowed"),
        ("mistyped cluster", mistyped.delivery(rejected(Reason::ClusterNotFound)), "ClusterNotFound"),
        ("cluster deleted", enforced().without("/edge").delivery(rejected(Reason::ClusterDeleted)), "ClusterDeleted"),
        (
            "then failOpen",
            enforced()
                .without("/edge")
                .binding(&json!({ "failOpen": true }))
                .delivery(rejected(Reason::ClusterDeleted)),
            "ClusterDeleted, update quorate-r",
        ),
        ("invalid", invalid.delivery(rejected(Reason::Invalid)), "Invalid"),
        ("route deleted", enforced().without("httproutes/r"), "TargetNotFound"),
        ("routes forbidden", enforced().lacking("HTTPRoute", forbidden()), "GatewayApiDisabled"),
        ("policies forbidden", enforced().lacking("EnvoyExtensionPolicy", forbidden()), "GatewayApiDisabled"),
    ]);
}

#[test]
fn route_that_cannot_be_limited_says_why_and_gets_no_objects() {
    let istio = World::new().add(route("web/r", "istio.io/gateway-controller"));
    assert!(istio.message().ends_with("docs/guides/routes.md#other-gateways"), "{}", istio.message());
    check([
        ("another gateway", istio, "Unsupported"),
        ("no route", World::new().without("httproutes/r"), "TargetNotFound"),
        ("no controller", World::new().change("httproutes/r", &json!({ "status": null })), "TargetNotFound"),
        ("no Gateway API", World::new().lacking("HTTPRoute", Unreadable::NotInstalled), "TargetNotFound"),
        ("disabled", World { is_enabled: false, ..World::new() }, "GatewayApiDisabled"),
    ]);
}

#[test]
fn users_policies_are_never_changed_or_displaced() {
    let theirs = |name, target: Value| user_policy(name, &json!({ "targetRefs": [target], "extProc": processors() }));
    let section = |kind, name| with(target(kind, name), &json!({ "sectionName": "one" }));
    let selecting = |name, kind: &str, from: &str| {
        let selector = json!({ "kind": kind, "namespaces": { "from": from } });
        user_policy(name, &json!({ "targetSelectors": [selector], "extProc": processors() }))
    };
    let from = json!({ "group": "gateway.envoyproxy.io", "kind": "EnvoyExtensionPolicy", "namespace": "x" });
    let grant = gateway_object("ReferenceGrant", "web/g", &json!({ "from": [from], "to": [{ "kind": "HTTPRoute" }] }));
    let lua = user_policy("infra/p", &json!({ "targetRefs": [target("Gateway", "eg")], "lua": [{}] }));
    let on_listener =
        route_under("web/r", ENVOY_GATEWAY, &json!({ "name": "eg", "namespace": "infra", "sectionName": "two" }));
    let set = gateway_object("ListenerSet", "web/set", &json!({ "parentRef": { "name": "eg", "namespace": "infra" } }));
    let in_set =
        enforced().add(set).add(route_under("web/r", ENVOY_GATEWAY, &json!({ "kind": "ListenerSet", "name": "set" })));
    let copy = with(
        enforced().objects[OURS].clone(),
        &json!({ "metadata": { "name": "copy" }, "spec": { "targetRefs": [] } }),
    );
    let overridden = reported(&[["Accepted", "True", "Accepted"], ["Overridden", "True", "Overridden"]]);
    let removed = "Conflicted, delete quorate-r";
    check([
        ("on the route", enforced().add(theirs("web/p", target("HTTPRoute", "r"))), removed),
        ("on another route", enforced().add(theirs("web/p", target("HTTPRoute", "s"))), "OnEveryMember"),
        ("on a rule", enforced().add(theirs("web/p", section("HTTPRoute", "r"))), "Conflicted"),
        ("reported as overridden", enforced().change(OURS, &overridden), "Conflicted"),
        ("by selector", enforced().add(selecting("web/p", "HTTPRoute", "Same")), removed),
        ("a stranger's selector", enforced().add(selecting("x/p", "HTTPRoute", "All")), "OnEveryMember"),
        ("with a grant", enforced().add(selecting("x/p", "HTTPRoute", "All")).add(grant), removed),
        ("processors on the Gateway", enforced().add(theirs("infra/p", target("Gateway", "eg"))), removed),
        ("on a listener", enforced().add(theirs("infra/p", section("Gateway", "eg"))), removed),
        (
            "on another listener",
            enforced().add(on_listener).add(theirs("infra/p", section("Gateway", "eg"))),
            "OnEveryMember",
        ),
        ("above a ListenerSet", in_set.add(theirs("infra/p", target("Gateway", "eg"))), removed),
        ("Lua on the Gateway is merged", enforced().add(lua), "OnEveryMember"),
        ("our name", enforced().add(theirs("web/quorate-r", target("HTTPRoute", "s"))), "Conflicted"),
        (
            "our grant's name",
            World::new().add(gateway_object("ReferenceGrant", "shop/quorate.edge.web", &json!({}))),
            "Conflicted",
        ),
        ("a copy of ours", enforced().add(copy), "OnEveryMember"),
    ]);
}

#[test]
fn entry_in_the_message_is_whole_and_ends_the_conflict_when_pasted() {
    let name = format!("web/{}", "p".repeat(253));
    let world = World::new().add(user_policy(&name, &json!({ "targetRefs": [target("HTTPRoute", "r")] }))).settled();
    let message = world.message();
    assert!(message.len() <= MESSAGE_CHARS_MAX);
    let entry: Value = serde_json::from_str(message.split_once("spec.extProc: ").unwrap().1).unwrap();
    assert_eq!(entry["backendRefs"], json!([{ "name": "edge", "namespace": "shop", "port": 8081 }]));
    assert_eq!(world.of_kind("ReferenceGrant").len(), 1, "the entry needs it");
    assert_eq!(world.change("ppp", &json!({ "spec": { "extProc": [entry] } })).text(), "OnEveryMember");
}

#[test]
fn route_moves_to_another_cluster_once_that_has_the_binding() {
    let other = with(enforced().of_kind("RateLimitCluster").remove(0), &json!({ "metadata": { "name": "next" } }));
    let moving = enforced().add(other).binding(&json!({ "clusterRef": { "name": "next" } }));
    let waiting = moving.clone().delivery(stored(false));
    check([
        ("grant first", waiting.clone(), "Spreading, create quorate.next.web"),
        ("the old cluster decides meanwhile", waiting.clone().settled(), "Spreading"),
        ("then the policy", waiting.settled().delivery(stored(true)), "WaitingForGateway, update quorate-r"),
    ]);
    let grants = moving.settled().of_kind("ReferenceGrant");
    assert_eq!(grants.iter().map(|grant| &grant["metadata"]["name"]).collect::<Vec<_>>(), ["quorate.next.web"]);
}

#[test]
fn older_binding_has_the_route_and_takes_it_over_without_a_gap() {
    check([
        ("newer", enforced().add(binding("web/b", &["r"], 2)), "OnEveryMember, Conflicted"),
        ("older", enforced().add(binding("web/b", &["r"], 0)), "Conflicted, WaitingForGateway, update quorate-r"),
    ]);
}

#[test]
fn secured_cluster_names_each_missing_step_until_all_are_done() {
    let next = |world: &World, step: &str| {
        assert_eq!(world.clone().settled().text(), "ClientCertificateNeeded");
        assert!(!world.clone().settled().objects.contains_key(OURS));
        assert!(world.message().contains(step), "{}", world.message());
    };
    let mut world = World::new().cluster(&json!({ "clients": { "tokensSecretName": "tokens" } }));
    next(&world, "spec.clients.tlsSecretName");
    world = world.cluster(&json!({ "clients": { "tlsSecretName": "tls" } }));
    next(&world, "BackendTLSPolicy");
    let service = json!({ "targetRefs": [{ "group": "", "kind": "Service", "name": "edge", "sectionName": "grpc" }] });
    world = world.add(gateway_object("BackendTLSPolicy", "shop/edge", &service));
    world.clients = Some(CertificateClients::new(false, ""));
    next(&world, "ca.crt");
    world.clients = Some(CertificateClients::new(true, "a decide 3b1f\nb decide cert other\nc read cert"));
    next(&world, "clientCertificateRef");
    let certificate = json!({ "tls": { "backend": { "clientCertificateRef": { "name": "envoy" } } } });
    world = world.add(object("gateway.networking.k8s.io/v1", "Gateway", "infra/eg", &certificate));
    for (service, port) in [("edge", 8080), ("other", 8081), ("edge", 8081)] {
        next(&world, "create the HTTPRoute");
        let parent = json!({ "name": "eg", "namespace": "infra" });
        let mut route = route_under("shop/certificate", "gateway.envoyproxy.io/gatewayclass-controller", &parent);
        route["spec"]["rules"] = json!([{ "backendRefs": [{ "name": service, "port": port }] }]);
        world = world.add(route);
    }
    next(&world, "decide,hold cert api");
    world.clients = Some(CertificateClients::new(true, "envoy decide,hold cert other,api"));
    assert_eq!(world.settled().text(), "OnEveryMember");
}

#[test]
fn each_ancestor_has_its_own_conditions_and_the_binding_the_worst() {
    let routes = ["r", "s", "t"].map(|route| target("HTTPRoute", route));
    let other = route_under("web/s", "istio.io/gateway-controller", &json!({ "name": "mesh" }));
    let status = enforced().add(other).binding(&json!({ "targetRefs": routes })).status();
    let ancestors = status.ancestors.iter().map(|it| {
        let reasons: Vec<_> =
            it.conditions.iter().map(|it| format!("{}={} {}", it.type_, it.status, it.reason)).collect();
        format!("{} {}: {}", it.ancestor_ref.kind, it.ancestor_ref.name, reasons.join(", "))
    });
    let expected = [
        "Gateway eg: Accepted=True Accepted, Enforced=True OnEveryMember",
        "Gateway mesh: Accepted=False Unsupported, Enforced=False Unsupported",
        "HTTPRoute t: Accepted=False TargetNotFound, Enforced=False TargetNotFound",
    ];
    assert_eq!(ancestors.collect::<Vec<_>>(), expected);
    let whole: Vec<_> = status.conditions.iter().map(|it| format!("{} {}", it.type_, it.reason)).collect();
    assert_eq!(whole, ["Accepted Unsupported", "Enforced Unsupported", "Stalled Unsupported"]);
    assert_eq!(status.routes.as_deref(), Some("r, s, t"));
}

#[test]
fn network_policy_opens_only_the_grpc_port_to_the_proxies() {
    let world = World::new().cluster(&json!({ "network": { "clientsFrom": [] } })).settled();
    let rule = world.of_kind("NetworkPolicy")[0]["spec"]["ingress"][0].clone();
    assert_eq!(rule["ports"], json!([{ "port": "grpc", "protocol": "TCP" }]));
    let namespaces = &rule["from"][0]["namespaceSelector"]["matchExpressions"][0]["values"];
    assert_eq!(*namespaces, json!(["envoy-gateway-system", "infra"]));
    // A binding under another Gateway adds its namespace, and one with a mistyped cluster loses nothing.
    let world = world.binding(&json!({ "clusterRef": { "name": "egde" } })).add(binding("web/b", &["s"], 2));
    let world = world.add(gateway_object("Gateway", "web/own", &json!({})));
    let world = world.add(route_under("web/s", ENVOY_GATEWAY, &json!({ "name": "own" }))).settled();
    let peer = world.of_kind("NetworkPolicy")[0]["spec"]["ingress"][0]["from"][0].clone();
    let namespaces = &peer["namespaceSelector"]["matchExpressions"][0]["values"];
    assert_eq!(*namespaces, json!(["envoy-gateway-system", "infra", "web"]));
}

#[test]
fn longest_routes_have_different_valid_names() {
    let of =
        |end: &str| render::extension_policy_name(&name(&format!("web/{}.{}{end}", "a".repeat(227), "b".repeat(24))));
    assert_ne!(of("x"), of("y"));
    assert!(of("x").name.len() <= 253 && !of("x").name.contains(".-"), "{}", of("x").name);
}
