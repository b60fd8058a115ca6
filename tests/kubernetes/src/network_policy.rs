//! Enforces a `NetworkPolicy`. The network of the test cluster ignores them, so this turns one into rules for the firewall
//! of every node. The API server evaluates the selectors.

use std::fmt::Write as _;

use k8s_openapi::api::core::v1::{Namespace, Pod};
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};

use super::commands::{run_shell, try_run_shell};
use super::lab::NODES;
use super::namespace::TestNamespace;

const CHAIN: &str = "network-policy";

/// A policy that is enforced until this is dropped.
pub struct Enforced(());

impl Drop for Enforced {
    fn drop(&mut self) {
        for node in NODES {
            let remove = format!("iptables -D FORWARD -j {CHAIN} && iptables -F {CHAIN} && iptables -X {CHAIN}");
            if let Err(error) = try_run_shell(&format!("tests/kubernetes/inside {node} bash -c '{remove}'")) {
                eprintln!("{error}");
            }
        }
    }
}

/// Applies to new connections between pods. The pods must keep their addresses, and the policy must select peers by
/// labels only.
pub async fn enforce(namespace: &TestNamespace<'_>, name: &str) -> Enforced {
    enforce_all(namespace, &[name]).await
}

/// Like [`enforce`], for several policies that select the same pods.
pub async fn enforce_all(namespace: &TestNamespace<'_>, names: &[&str]) -> Enforced {
    let mut specs = vec![];
    for name in names {
        specs.push(namespace.api::<NetworkPolicy>().get(name).await.expect("the policy exists").spec.expect("a spec"));
    }
    assert!(specs.iter().all(|spec| spec.pod_selector == specs[0].pod_selector), "{specs:#?}");
    let pods = pods(namespace.client, namespace.name(), specs[0].pod_selector.as_ref()).await;
    assert!(!pods.is_empty(), "the policy selects no pods");
    let mut rules = format!(
        "*filter\n:{CHAIN} - [0:0]\n-I FORWARD -j {CHAIN}\n-A {CHAIN} -m conntrack --ctstate ESTABLISHED,RELATED -j \
         RETURN\n"
    );
    for rule in specs.into_iter().flat_map(|spec| spec.ingress.unwrap_or_default()) {
        let mut sources = vec![];
        for peer in rule.from.iter().flatten() {
            sources.extend(addresses(namespace, peer).await);
        }
        if rule.from.is_none() {
            sources.push("0.0.0.0/0".to_owned());
        }
        for port in rule.ports.expect("ports") {
            for pod in &pods {
                let (protocol, number) = (port.protocol.as_deref().unwrap_or("TCP").to_lowercase(), number(pod, &port));
                for source in &sources {
                    let destination = address(pod);
                    writeln!(rules, "-A {CHAIN} -s {source} -d {destination} -p {protocol} --dport {number} -j RETURN")
                        .expect("a text");
                }
            }
        }
    }
    for pod in &pods {
        writeln!(rules, "-A {CHAIN} -d {} -j REJECT", address(pod)).expect("a text");
    }
    let enforced = Enforced(());
    for node in NODES {
        run_shell(&format!("tests/kubernetes/inside {node} iptables-restore --noflush <<'END'\n{rules}COMMIT\nEND"));
    }
    enforced
}

async fn addresses(namespace: &TestNamespace<'_>, peer: &NetworkPolicyPeer) -> Vec<String> {
    assert!(peer.ip_block.is_none(), "blocks of addresses are not supported");
    let namespaces = match &peer.namespace_selector {
        None => vec![namespace.name().to_owned()],
        Some(selector) => {
            let found = Api::<Namespace>::all(namespace.client.clone()).list(&selected(Some(selector))).await;
            found.expect("namespaces").into_iter().map(|namespace| namespace.name_any()).collect()
        }
    };
    let mut addresses = vec![];
    for name in namespaces {
        addresses.extend(pods(namespace.client, &name, peer.pod_selector.as_ref()).await.iter().map(address));
    }
    addresses
}

async fn pods(client: &Client, namespace: &str, selector: Option<&LabelSelector>) -> Vec<Pod> {
    Api::namespaced(client.clone(), namespace).list(&selected(selector)).await.expect("pods").items
}

fn selected(selector: Option<&LabelSelector>) -> ListParams {
    let Some(selector) = selector else { return ListParams::default() };
    ListParams::default().labels_from(&selector.clone().try_into().expect("a valid selector"))
}

fn address(pod: &Pod) -> String {
    pod.status.as_ref().and_then(|status| status.pod_ip.clone()).expect("a running pod has an address")
}

fn number(pod: &Pod, port: &NetworkPolicyPort) -> i32 {
    match port.port.as_ref().expect("a port") {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => {
            let containers = &pod.spec.as_ref().expect("a spec").containers;
            let mut ports = containers.iter().flat_map(|container| container.ports.iter().flatten());
            ports.find(|port| port.name.as_ref() == Some(name)).expect("a port of this name").container_port
        }
    }
}
