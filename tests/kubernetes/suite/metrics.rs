//! How Prometheus finds the metrics of the operator and of the limiters.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Service};
use kube::Api;
use kube::api::ListParams;
use quorate_kubernetes_tests::commands::{apply, kubectl, run_shell, try_kubectl, try_run_shell};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{HELM_UPGRADE, Lab, TIMEOUT};
use quorate_kubernetes_tests::objects::NAMESPACE;
use serde_json::Value;

/// The part of the Prometheus operator's CRD that the chart uses.
const SERVICE_MONITORS: &str = r"
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicemonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  names: {kind: ServiceMonitor, listKind: ServiceMonitorList, plural: servicemonitors, singular: servicemonitor}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        required: [spec]
        properties:
          spec:
            type: object
            required: [endpoints, selector]
            properties:
              selector: {type: object, properties: {matchLabels: {type: object, additionalProperties: {type: string}}}}
              endpoints:
                type: array
                items:
                  type: object
                  properties:
                    port: {type: string}
                    path: {type: string}
                    interval: {type: string, pattern: '^(0|(([0-9]+)y)?(([0-9]+)w)?(([0-9]+)d)?(([0-9]+)h)?(([0-9]+)m)?(([0-9]+)s)?(([0-9]+)ms)?)$'}
";

pub async fn service_monitor_selects_the_service_with_operator_metrics(lab: &Lab) {
    lab.install_operator().await;
    apply(SERVICE_MONITORS);
    kubectl("wait --for condition=Established crd servicemonitors.monitoring.coreos.com --timeout 30s");
    let enabled =
        format!("{HELM_UPGRADE} --set metrics.serviceMonitor.enabled=true,metrics.serviceMonitor.labels.team=edge");
    eventually(Duration::from_secs(30), "the chart finds the definition", async || try_run_shell(&enabled)).await;
    let output = kubectl("--namespace quorate-system get servicemonitor quorate-operator --output json");
    let monitor: Value = serde_json::from_str(&output).unwrap();
    assert_eq!(monitor["metadata"]["labels"]["team"], "edge");

    // Prometheus evaluates it like this: the Services with these labels, the port with this name, and this path.
    let services = Api::<Service>::namespaced(lab.client.clone(), NAMESPACE);
    let found = services.list(&selector(&monitor)).await.unwrap().items;
    let [service] = &found[..] else { panic!("one Service: {found:?}") };
    let [port, path] = ["port", "path"].map(|key| monitor["spec"]["endpoints"][0][key].as_str().unwrap());
    let name = service.metadata.name.as_deref().unwrap();
    let metrics = format!("get --raw /api/v1/namespaces/{NAMESPACE}/services/{name}:{port}/proxy{path}");
    let text = eventually(TIMEOUT, "the metrics are served", async || try_kubectl(&metrics, "")).await;
    assert!(text.contains("quorate_operator_build_info{version="), "{text}");
    assert!(text.contains("quorate_operator_leading 1"), "{text}");

    run_shell(HELM_UPGRADE);
    kubectl("delete crd servicemonitors.monitoring.coreos.com");
}

pub async fn pod_monitor_selects_the_limiters_and_their_metrics_port(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("pod-monitor").await;
    namespace.create_cluster(TIMEOUT, 1).await;
    let rendered = run_shell(
        "helm template quorate helm/quorate --set metrics.podMonitor.enabled=true --show-only templates/podmonitor.yaml",
    );
    let monitor: Value = serde_yaml::from_str(&rendered).unwrap();
    assert_eq!(monitor["spec"]["namespaceSelector"]["any"], true);

    // Prometheus evaluates it like this: the pods with these labels, the container's port with this name, and this path.
    let operators = Api::<Pod>::namespaced(lab.client.clone(), NAMESPACE).list(&selector(&monitor)).await.unwrap();
    assert_eq!(operators.items.len(), 0, "the operator has its own monitor");
    let found = namespace.api::<Pod>().list(&selector(&monitor)).await.unwrap().items;
    let [pod] = &found[..] else { panic!("one pod: {found:?}") };
    let pod = serde_json::to_value(pod).unwrap();
    assert_eq!(pod["metadata"]["labels"][monitor["spec"]["podTargetLabels"][0].as_str().unwrap()], "edge");
    let [name, path] = ["port", "path"].map(|key| monitor["spec"]["podMetricsEndpoints"][0][key].as_str().unwrap());
    let ports = pod["spec"]["containers"][0]["ports"].as_array().unwrap();
    let port = &ports.iter().find(|port| port["name"] == name).expect("a port of this name")["containerPort"];
    let address = pod["status"]["podIP"].as_str().unwrap();
    let text = run_shell(&format!("curl --silent --show-error --fail --noproxy '*' http://{address}:{port}{path}"));
    assert!(text.contains("quorate_build_info{version="), "{text}");
}

/// Lists the objects that a monitor selects.
fn selector(monitor: &Value) -> ListParams {
    let labels = monitor["spec"]["selector"]["matchLabels"].as_object().unwrap();
    let labels: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={}", value.as_str().unwrap())).collect();
    ListParams::default().labels(&labels.join(","))
}
