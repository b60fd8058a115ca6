//! Bindings of a cluster with TLS or tokens, and what the operator cannot verify.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::*;
use crate::policy::gateways::cluster_facts::{ClientSecrets, PodsWithTls};
use crate::policy::gateways::handshake::Verdict;

#[test]
fn certificates_matter_even_without_tokens() {
    let service = json!({ "targetRefs": [{ "group": "", "kind": "Service", "name": "edge" }] });
    let world = enforced().cluster(&json!({ "clients": { "tlsSecretName": "tls" } }));
    let world = world.add(gateway_object("BackendTLSPolicy", "shop/edge", &service));
    let judged = |of_nodes, of_gateway| {
        let mut secrets = ClientSecrets::default();
        (secrets.of_nodes, secrets.of_gateways) = (of_nodes, [(name("infra/envoy"), of_gateway)].into());
        World { secrets: Some(secrets), ..world.clone() }
    };
    let presenting = |world: World| {
        let certificate = json!({ "tls": { "backend": { "clientCertificateRef": { "name": "envoy" } } } });
        world.change("gateways/eg", &json!({ "spec": certificate }))
    };
    let stranger = judged(Verdict::default(), Verdict::Refused("why".to_owned()));
    assert_eq!(stranger.text(), "OnEveryMember");
    for (world, expected) in [
        (
            judged(Verdict::Refused("why".to_owned()), Verdict::default()),
            "r may fail: RateLimitCluster shop/edge has a cert",
        ),
        (presenting(stranger), "r may fail: RateLimitCluster shop/edge refuses the client certificate"),
        (
            presenting(judged(Verdict::default(), Verdict::default())),
            "r may fail: RateLimitCluster shop/edge is secured",
        ),
    ] {
        assert!(world.message().contains(expected), "{}", world.message());
    }
    let unknown = judged(Verdict::Unknown("why".to_owned()), Verdict::default());
    assert_unverified(&unknown, "work: why");
}

fn verified(world: &World) -> Condition {
    world.status().conditions.into_iter().find(|it| it.type_ == "Verified").unwrap()
}

fn assert_unverified(world: &World, why: &str) {
    let Condition { status, reason, message, .. } = verified(world);
    assert_eq!([world.text(), status, reason], ["OnEveryMember", "False", "Unverified"], "{why}");
    assert!(message.contains(why), "{message}");
    assert_eq!(world.status().warnings[0], StatusWarning::new(WarningReason::Unverified, &message));
}

#[test]
fn binding_is_verified_only_if_the_operator_can_read_all_that_could_break_its_route() {
    assert_eq!(verified(&enforced()).status, "True");
    assert_eq!(verified(&enforced().ready(0)).reason, "NotEnforced");
    assert_eq!(verified(&enforced().lacking("SecurityPolicy", Unreadable::NotInstalled)).status, "True");
    let warnings: Vec<_> =
        (0..20).map(|it| StatusWarning::new(WarningReason::LikelyMistake, &it.to_string())).collect();
    for kind in ["SecurityPolicy", "BackendTrafficPolicy", "BackendTLSPolicy", "Gateway"] {
        let blind = enforced().lacking(kind, Unreadable::Because(format!("{kind} is forbidden")));
        let warned =
            Delivery::Stored { conflicts: BTreeMap::new(), is_on_every_member: true, warnings: warnings.clone() };
        assert_unverified(&blind.delivery(warned), &format!("{kind} is forbidden"));
    }

    let service = json!({ "targetRefs": [{ "group": "", "kind": "Service", "name": "edge" }] });
    let with_tls = enforced().cluster(&json!({ "clients": { "tlsSecretName": "tls" } }));
    let with_tls = with_tls.add(gateway_object("BackendTLSPolicy", "shop/edge", &service));
    assert_unverified(&with_tls, "cannot read the Secrets");
    let with_tls = World { secrets: Some(ClientSecrets::default()), ..with_tls };
    assert_unverified(&with_tls, "from an EnvoyProxy");
    let certificate = json!({ "tls": { "backend": { "clientCertificateRef": { "name": "envoy" } } } });
    let mut route = route_under("shop/certificate", ENVOY_GATEWAY, &json!({ "name": "eg", "namespace": "infra" }));
    route["spec"]["rules"] = json!([{ "backendRefs": [{ "name": "edge", "port": 8081 }] }]);
    assert_eq!(verified(&with_tls.change("gateways/eg", &json!({ "spec": certificate })).add(route)).status, "True");
}

#[test]
fn route_stays_enforced_while_its_cluster_is_secured_in_the_guides_order_and_not_in_another() {
    let service = json!({ "targetRefs": [{ "group": "", "kind": "Service", "name": "edge" }] });
    let uses_tls = |world: World| world.add(gateway_object("BackendTLSPolicy", "shop/edge", &service));
    let with_tls = |accepts_plain, serve_tls: &[bool]| {
        let mut secrets = ClientSecrets::default();
        secrets.accepts_plain = accepts_plain;
        let world = enforced().cluster(&json!({ "clients": { "tlsSecretName": "tls" } }));
        World { secrets: Some(secrets), pods: PodsWithTls::of(serve_tls), ..world }
    };
    assert!(with_tls(true, &[true]).status().warnings[0].is(WarningReason::PlainConnections));
    assert!(with_tls(false, &[true]).message().starts_with("requests on HTTPRoute r fail: "));
    let failing = "ClientCertificateNeeded";
    check([
        ("both ways", with_tls(true, &[true, false]), "OnEveryMember"),
        ("the proxies switch", uses_tls(with_tls(true, &[true])), "OnEveryMember"),
        ("too early", uses_tls(with_tls(true, &[true, false])), failing),
        ("before the cluster", uses_tls(enforced()), failing),
        ("only TLS", with_tls(false, &[true]), failing),
        ("TLS is being removed", World { pods: PodsWithTls::of(&[true, false]), ..enforced() }, failing),
        (
            "failOpen meanwhile",
            with_tls(false, &[true]).binding(&json!({ "failOpen": true })),
            "ClientCertificateNeeded, update quorate-r",
        ),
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
    world.secrets = Some(ClientSecrets::new(false, ""));
    next(&world, "ca.crt");
    world.secrets = Some(ClientSecrets::new(true, "a decide 3b1f\nb decide cert other\nc read cert"));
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
    for (client, step) in
        [(None, "quorate://shop/edge/client/NAME"), (Some("b"), "`b decide,hold cert api`"), (Some("envoy"), "")]
    {
        let mut secrets = ClientSecrets::new(true, "envoy decide,hold cert other,api");
        secrets.of_gateways.insert(name("infra/envoy"), Verdict::Accepted(client.map(str::to_owned)));
        world.secrets = Some(secrets);
        if !step.is_empty() {
            next(&world, step);
        }
    }
    assert_eq!(world.settled().text(), "OnEveryMember");
}
