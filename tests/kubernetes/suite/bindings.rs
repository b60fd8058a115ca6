//! `QuotaBindings` without Envoy Gateway. The module `envoy_gateway` has the scenarios that need it.

use quorate_harness::client::Client;
use quorate_kubernetes_tests::commands::{run_shell, try_kubectl};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{binding, cluster, condition};
use serde_json::json;

use crate::envoy_gateway::installation::uninstall;
use crate::plugin::quorate;

/// The definitions of Gateway API that the operator reads.
const DEFINITIONS: &str = "$QUORATE_GATEWAY_API/config/crd/standard/gateway.networking.k8s.io_\
                           {gateways,httproutes,listenersets,backendtlspolicies,referencegrants}.yaml";

/// Waits until a binding is not enforced for this reason, with a message that contains these texts. Returns the message.
pub async fn wait_for_problem(namespace: &TestNamespace<'_>, name: &str, reason: &str, texts: &[&str]) -> String {
    let what = format!("is not enforced: {reason}, {texts:?}");
    let probe = |object: &_| match condition(object, "Enforced") {
        Some(("False", why, message)) if why == reason && texts.iter().all(|text| message.contains(text)) => {
            Ok(message.to_owned())
        }
        other => Err(format!("{other:?}")),
    };
    let message = namespace.wait_for(TIMEOUT, ("QuotaBinding", name), &what, probe).await;
    println!("{name}: {reason}: {message}");
    message
}

pub async fn gateway_api_is_noticed_when_it_is_installed_later(lab: &Lab) {
    // An earlier run may have left it.
    uninstall();
    let namespace = lab.create_cluster_from("bindings", &cluster("edge", 1), "bound", 2, TIMEOUT).await;
    let mut client = Client::new(namespace.service("edge").await).header("x-client-id", b"bound-acme");

    // A binding without routes needs no Gateway API.
    namespace.apply(&binding("direct", "default", &[])).await;
    namespace.wait_for_condition(TIMEOUT, ("QuotaBinding", "direct"), "Enforced", "True").await;
    for status in [200, 200, 429] {
        client.get("/v1/bindings/bindings/direct/authorize").await.unwrap().expect_status(status);
    }
    namespace.apply(&binding("api", "default", &["api"])).await;
    wait_for_problem(&namespace, "api", "TargetNotFound", &["Gateway API"]).await;

    run_shell(&format!("printf -- '--filename %s ' {DEFINITIONS} | xargs kubectl create"));
    run_shell("kubectl wait crd httproutes.gateway.networking.k8s.io --for condition=Established");
    create_route_of_another_gateway(&namespace);
    wait_for_problem(&namespace, "api", "Unsupported", &["example.com/gateway", "routes.md#other-gateways"]).await;
    namespace.apply(&binding("younger", "default", &["api"])).await;
    wait_for_problem(&namespace, "younger", "Conflicted", &["bindings/api"]).await;
    let found = quorate("--namespace bindings check").expect_err("there are problems");
    assert!(found.contains("PROBLEM  QuotaBinding bindings/api") && found.contains("QuotaBinding bindings/younger"));

    namespace.delete("QuotaBinding", "direct").await;
    eventually(TIMEOUT, "the deleted binding lets requests pass", async || {
        let status = client.get("/v1/bindings/bindings/direct/authorize").await.unwrap().status;
        assert!([200, 429].contains(&status), "{status}");
        if status == 200 { Ok(()) } else { Err("denied".to_owned()) }
    })
    .await;
    // The operator looks for each kind at its own times, so it may notice the others long after the routes.
    for resource in ["gateways", "listenersets", "backendtlspolicies", "referencegrants"] {
        lab.wait_for_use_of(&format!("watch {resource}.gateway.networking.k8s.io")).await;
    }
    run_shell(&format!("printf -- '--filename %s ' {DEFINITIONS} | xargs kubectl delete"));
}

/// Creates the route `api`, with the status that the controller of its Gateway would write.
fn create_route_of_another_gateway(namespace: &TestNamespace<'_>) {
    let parent = json!({"name": "public"});
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "api"},
        "spec": {"parentRefs": [parent]},
    });
    try_kubectl(&format!("--namespace {} create --filename -", namespace.name()), &route.to_string()).unwrap();
    let accepted = json!({
        "type": "Accepted", "status": "True", "reason": "Accepted", "message": "", "observedGeneration": 1,
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    let parent = json!({"parentRef": parent, "controllerName": "example.com/gateway", "conditions": [accepted]});
    let status = json!({"status": {"parents": [parent]}});
    namespace.kubectl(&format!("patch httproute api --subresource status --type merge --patch {status}"));
}
