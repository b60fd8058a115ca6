mod moving;
mod security;

use quorate_crds::StatusWarning;
use quorate_crds::conditions::MESSAGE_CHARS_MAX;
use serde_json::{Value, json};

use super::world::{World, rejected, stored};
use super::*;
use crate::policy::gateways::render;
use crate::testing::bindings::{
    ENVOY_GATEWAY, binding, gateway_object, object, reported, route, route_under, target, user_policy, with,
};
use crate::testing::policies::name;

const OURS: &str = "/apis/gateway.envoyproxy.io/v1alpha1/namespaces/web/envoyextensionpolicies/quorate-r";

fn check<const N: usize>(table: [(&str, World, &str); N]) {
    let wrong = table.into_iter().map(|(what, world, expected)| (what, world.text(), expected));
    let wrong: Vec<_> = wrong.filter(|(_, found, expected)| found != expected).collect();
    assert!(wrong.is_empty(), "case, found, expected: {wrong:#?}");
}

fn enforced() -> World {
    World::new().settled()
}

fn rule(name: &str) -> Value {
    with(target("HTTPRoute", "r"), &json!({ "sectionName": name }))
}

/// The route has a rule with a name, and one without.
fn with_rule() -> World {
    World::new().change("httproutes/r", &json!({ "spec": { "rules": [{ "name": "one" }, {}] } })).settled()
}

fn entry_in(message: &str) -> Value {
    serde_json::from_str(message.split_once("spec.extProc: ").unwrap().1).unwrap()
}

/// The object and the reason of each Event.
fn notices(world: &World) -> Vec<String> {
    world.plan().notices.iter().map(|it| format!("{} {}", it.name.name, it.reason)).collect()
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
        ("limited to a rule", enforced().change(OURS, &json!({ "spec": { "targetRefs": [rule("one")] } })), updated),
        ("given a selector", enforced().change(OURS, &json!({ "spec": { "targetSelectors": [{}] } })), updated),
        (
            "then reverted",
            enforced().change(OURS, &json!({ "spec": { "targetSelectors": [{}] } })).settled(),
            "OnEveryMember",
        ),
        ("given a script", enforced().change(OURS, &json!({ "spec": { "lua": [{}] } })), "OnEveryMember"),
        ("restored by Velero", enforced().change(OURS, &json!({ "metadata": { "ownerReferences": [] } })), updated),
        ("route left", enforced().binding(&json!({ "targetRefs": [] })), "OnEveryMember, retire quorate-r"),
        ("deleted", enforced().without("/a"), "retire quorate-r"),
        (
            "then the rest",
            restricted.clone().without("/a").without(OURS),
            "delete quorate.edge.gateways, delete quorate.edge.web",
        ),
        ("open again", restricted.cluster(&json!({ "network": null })), "OnEveryMember, delete quorate.edge.gateways"),
        ("excluded", excluded.clone(), "NamespaceNotAllowed, retire quorate-r"),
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
fn older_policy_stays_whether_it_is_a_users_or_the_operators() {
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
    let mut unaccepted = route("web/r", ENVOY_GATEWAY);
    unaccepted["status"]["parents"][0]["conditions"] = json!([]);
    let unbound = || enforced().without(OURS);
    check([
        ("on the route", unbound().add(theirs("web/p", target("HTTPRoute", "r"))), "Conflicted"),
        ("moved to the route", enforced().add(theirs("web/p", target("HTTPRoute", "r"))), "Conflicted"),
        ("later on the route", enforced().add_newer(theirs("web/p", target("HTTPRoute", "r"))), "OnEveryMember"),
        ("on another route", enforced().add(theirs("web/p", target("HTTPRoute", "s"))), "OnEveryMember"),
        ("on a rule", with_rule().add(theirs("web/p", rule("one"))).settled(), "Conflicted"),
        ("later on a rule", with_rule().add_newer(theirs("web/p", rule("one"))), "OnEveryMember"),
        ("reported as overridden", enforced().change(OURS, &overridden), "Conflicted"),
        ("by selector", enforced().add(selecting("web/p", "HTTPRoute", "Same")), "Conflicted"),
        ("a stranger's selector", enforced().add(selecting("x/p", "HTTPRoute", "All")), "OnEveryMember"),
        ("with a grant", enforced().add(selecting("x/p", "HTTPRoute", "All")).add(grant), "Conflicted"),
        ("processors on the Gateway", unbound().add(theirs("infra/p", target("Gateway", "eg"))), "Conflicted"),
        (
            "on a Gateway that has not accepted the route yet",
            unbound().add(unaccepted).add(theirs("infra/p", target("Gateway", "eg"))),
            "TargetNotFound",
        ),
        ("later on the Gateway", enforced().add_newer(theirs("infra/p", target("Gateway", "eg"))), "OnEveryMember"),
        ("on a listener", unbound().add(theirs("infra/p", section("Gateway", "eg"))), "Conflicted"),
        (
            "on another listener",
            unbound().add(on_listener).add(theirs("infra/p", section("Gateway", "eg"))),
            "WaitingForGateway, create quorate-r",
        ),
        ("above a ListenerSet", in_set.without(OURS).add(theirs("infra/p", target("Gateway", "eg"))), "Conflicted"),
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
    let entry = entry_in(&message);
    assert_eq!(entry["backendRefs"], json!([{ "name": "edge", "namespace": "shop", "port": 8081 }]));
    assert_eq!(world.of_kind("ReferenceGrant").len(), 1, "the entry needs it");
    assert_eq!(world.change("ppp", &json!({ "spec": { "extProc": [entry] } })).text(), "OnEveryMember");
}

#[test]
fn displaced_policy_is_told_and_takes_over_with_the_entry() {
    for (policy, on) in [("web/p", target("HTTPRoute", "r")), ("infra/p", target("Gateway", "eg"))] {
        let world = enforced().add_newer(user_policy(policy, &json!({ "targetRefs": [on], "extProc": processors() })));
        assert_eq!(notices(&world), ["p Displaced", "r QuotaEnforced"]);
        let warning = world.status().warnings.remove(0);
        assert!(warning.is(WarningReason::DisplacesPolicy) && warning.message.contains(policy), "{warning:?}");
        let spec = json!({ "targetRefs": [target("HTTPRoute", "r")], "extProc": [entry_in(&warning.message)] });
        let pasted = world.add_newer(user_policy("web/p", &spec));
        assert_eq!(pasted.text(), "WaitingForGateway, delete quorate-r");
        assert_eq!(pasted.settled().text(), "OnEveryMember");
    }
}

#[test]
fn route_is_not_handed_over_if_that_would_weaken_its_quota() {
    let on_route = with_rule().add_newer(user_policy("web/p", &json!({ "targetRefs": [target("HTTPRoute", "r")] })));
    let entry = entry_in(&on_route.status().warnings[0].message);
    let pasted =
        |changes| on_route.clone().change("/p", &json!({ "spec": { "extProc": [with(entry.clone(), &changes)] } }));
    let on_rule = user_policy("web/q", &json!({ "targetRefs": [rule("one")] }));
    check([
        ("as asked", pasted(json!({})), "WaitingForGateway, delete quorate-r"),
        ("it fails open", pasted(json!({ "failOpen": true })), "OnEveryMember"),
        ("a rule's policy lacks the entry", pasted(json!({})).add_newer(on_rule), "OnEveryMember"),
    ]);
    assert!(pasted(json!({})).settled().status().warnings[0].message.contains("would lift the quota"));
}

#[test]
fn pasted_entry_is_reported_if_it_is_outdated_or_reaches_a_route_without_a_binding() {
    let targets = json!({ "targetRefs": [target("HTTPRoute", "r"), target("HTTPRoute", "public")] });
    let shared = World::new().add(route("web/public", ENVOY_GATEWAY)).add(user_policy("web/p", &targets)).settled();
    assert!(shared.message().starts_with("requests on HTTPRoute r are not limited: "), "{}", shared.message());
    assert!(shared.message().contains("so split it"), "{}", shared.message());
    let pasted = shared.clone().change("/p", &json!({ "spec": { "extProc": [entry_in(&shared.message())] } }));
    assert!(pasted.message().contains("HTTPRoute web/public, which has no QuotaBinding"), "{}", pasted.message());
    assert_eq!(notices(&pasted), ["p NoQuotaBinding", "public NoQuotaBinding", "r QuotaNotEnforced"]);

    let split = pasted.change("/p", &json!({ "spec": { "targetRefs": [target("HTTPRoute", "r")] } }));
    assert_eq!(split.text(), "OnEveryMember");
    for edit in [json!({ "failOpen": true }), json!({ "timeout": "1s" })] {
        let edited = split.clone().binding(&edit);
        assert!(edited.message().starts_with("requests on HTTPRoute r are limited, but"), "{}", edited.message());
        let entry = entry_in(&edited.message());
        assert_eq!(edited.change("/p", &json!({ "spec": { "extProc": [entry] } })).text(), "OnEveryMember");
    }
}

#[test]
fn policy_is_retired_before_it_is_deleted_and_keeps_its_backend_meanwhile() {
    let owners = |world: &World| world.objects[OURS]["metadata"]["ownerReferences"].as_array().unwrap().clone();
    let kinds: Vec<_> = owners(&enforced()).into_iter().map(|owner| owner["kind"].clone()).collect();
    assert_eq!(kinds, ["QuotaBinding", "CustomResourceDefinition"]);
    let retired = enforced().without("/a").settled();
    let [before, after] = [&enforced(), &retired].map(|world| world.objects[OURS]["spec"]["extProc"][0].clone());
    assert_eq!((&after["processingMode"], &after["failOpen"]), (&Value::Null, &json!(true)));
    assert!(["backendRefs", "backendSettings"].iter().all(|field| before[field] == after[field]));
    assert_eq!(notices(&retired), ["r QuotaRemoved"]);
    let again = retired.clone().add(binding("web/a", &["r"], 2));
    assert_eq!(again.clone().settled().objects[OURS], enforced().objects[OURS]);
    check([
        ("connections drain, and the grant stays", retired.clone().later(DRAIN_TIME / 2), ""),
        ("then", retired.later(DRAIN_TIME), "delete quorate-r"),
        ("bound again", again, "WaitingForGateway, update quorate-r"),
        ("without a route", enforced().without("/a").without("httproutes/r"), "delete quorate-r"),
    ]);
}

#[test]
fn binding_that_fails_open_skips_unready_pods_once_that_fails_no_request() {
    let skips =
        |world: World| !world.settled().objects[OURS]["spec"]["extProc"][0]["backendSettings"]["healthCheck"].is_null();
    let open = json!({ "failOpen": true });
    let closed = json!({ "failOpen": false });
    assert!(skips(World::new().binding(&open)) && !skips(World::new()));
    assert!(skips(World::new().binding(&open).settled().binding(&closed)));
    let opened = enforced().binding(&open).settled();
    let opened = opened.clone().change("quotabindings/a", &json!({ "status": opened.status() }));
    assert!(!skips(opened.clone().later(DRAIN_TIME / 2)) && skips(opened.later(DRAIN_TIME)));
}

#[test]
fn default_that_the_operator_does_not_know_causes_one_update() {
    let mut world = enforced().change(OURS, &json!({ "spec": { "newField": 1 } }));
    world.futile = world.plan().writes.into_iter().collect();
    assert_eq!((world.futile.len(), world.text().as_str()), (1, "OnEveryMember"));
}

#[test]
fn route_that_counts_nothing_or_does_not_work_is_not_enforced() {
    let warnings = vec![StatusWarning::new(WarningReason::CountsNothing, "why")];
    let uncounted = Delivery::Stored { conflicts: BTreeMap::new(), is_on_every_member: true, warnings };
    let mut unresolved = route("web/r", ENVOY_GATEWAY);
    let conditions = unresolved["status"]["parents"][0]["conditions"].as_array_mut().unwrap();
    conditions.push(json!({ "type": "ResolvedRefs", "status": "False" }));
    assert_eq!(
        (notices(&enforced().ready(0)), notices(&World::new())),
        (vec!["r QuotaNotEnforced".to_owned()], vec![])
    );
    let invalid = |kind, name, target: Value| {
        let policy = object("gateway.envoyproxy.io/v1alpha1", kind, name, &json!({ "targetRefs": [target] }));
        enforced().add(with(policy, &reported(&[["Accepted", "False", "Invalid"]])))
    };
    check([
        ("no policy", enforced().delivery(uncounted), "CountsNothing"),
        ("no backend", enforced().add(unresolved), "RouteBroken"),
        ("security", invalid("SecurityPolicy", "infra/s", target("Gateway", "eg")), "RouteBroken"),
        ("traffic", invalid("BackendTrafficPolicy", "web/t", target("HTTPRoute", "r")), "RouteBroken"),
        ("on another route", invalid("SecurityPolicy", "web/s", target("HTTPRoute", "s")), "OnEveryMember"),
        ("no Gateway", enforced().without("gateways/eg"), "TargetNotFound"),
        ("no ready pod", enforced().ready(0), "WaitingForGateway"),
    ]);
}

#[test]
fn invalid_listener_breaks_the_routes_that_it_would_take() {
    let listeners = |changes: Value| {
        let all = json!({ "protocol": "HTTPS", "port": 443, "allowedRoutes": { "namespaces": { "from": "All" } } });
        let bad = with(with(all.clone(), &json!({ "name": "bad", "port": 8443 })), &changes);
        let status = json!([{ "name": "bad", "conditions": [{ "type": "Programmed", "status": "False" }] }]);
        json!({ "spec": { "listeners": [with(all, &json!({ "name": "good" })), bad] }, "status": { "listeners": status } })
    };
    let broken = |changes| enforced().change("gateways/eg", &listeners(changes));
    let under = |changes: Value| {
        let parent = with(json!({ "name": "eg", "namespace": "infra" }), &changes);
        broken(json!({})).add(route_under("web/r", ENVOY_GATEWAY, &parent)).settled()
    };
    let for_hosts = |listener: &str, route: &str| {
        broken(json!({ "hostname": listener })).change("httproutes/r", &json!({ "spec": { "hostnames": [route] } }))
    };
    let set = gateway_object("ListenerSet", "web/set", &json!({ "parentRef": { "name": "eg", "namespace": "infra" } }));
    let in_set = |changes: Value| {
        let route = route_under("web/r", ENVOY_GATEWAY, &json!({ "kind": "ListenerSet", "name": "set" }));
        enforced().add(with(set.clone(), &changes)).add(route)
    };
    let refused = json!({ "status": { "listeners": null, "conditions": [{ "type": "Accepted", "status": "False" }] } });
    for world in [in_set(listeners(json!({}))), in_set(with(listeners(json!({})), &refused))] {
        let set = json!({ "kind": "ListenerSet", "name": "set", "namespace": "web" });
        let mut status = reported(&[["Accepted", "True", "Accepted"]]);
        status["status"]["ancestors"][0]["ancestorRef"] = set;
        assert!(world.change(OURS, &status).message().contains("of ListenerSet web/set"));
    }
    check([
        ("one of two", broken(json!({})), "RouteBroken"),
        ("for TCP", broken(json!({ "protocol": "TCP" })), "OnEveryMember"),
        ("for its own namespace", broken(json!({ "allowedRoutes": null })), "OnEveryMember"),
        ("for the route's host", for_hosts("*.example.com", "api.example.com"), "RouteBroken"),
        ("for one of its hosts", for_hosts("api.example.com", "*.example.com"), "RouteBroken"),
        ("for another host", for_hosts("*.example.com", "example.com"), "OnEveryMember"),
        ("the route names it", under(json!({ "sectionName": "bad" })), "RouteBroken"),
        ("the route names the other", under(json!({ "sectionName": "good" })), "OnEveryMember"),
        ("the route names the other port", under(json!({ "port": 443 })), "OnEveryMember"),
    ]);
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
    assert_eq!(
        whole,
        ["Accepted Unsupported", "Enforced Unsupported", "Verified NotEnforced", "Reconciling Unsupported"]
    );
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

#[test]
fn grant_and_network_policy_follow_inherited_metadata() {
    let mut world = World::new().cluster(&json!({ "network": { "clientsFrom": [{ "podSelector": {} }] } }));
    for labels in [json!({ "team": "a" }), json!({ "team": "b" }), json!({})] {
        let cluster = world.objects.values_mut().find(|it| it["kind"] == "RateLimitCluster").unwrap();
        cluster["spec"]["inheritedMetadata"] = json!({ "labels": labels });
        world = world.settled();
        for kind in ["ReferenceGrant", "NetworkPolicy"] {
            assert_eq!(world.of_kind(kind)[0]["metadata"]["labels"]["team"], labels["team"], "{kind}");
        }
        assert!(world.plan().writes.is_empty());
    }
}
