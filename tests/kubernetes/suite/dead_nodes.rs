//! A Kubernetes node fails. The user follows the conditions, and the node returns after its member was replaced.

use kube::ResourceExt as _;
use quorate_harness::client::Client;
use quorate_kubernetes_tests::commands::{kubectl, run_tool, try_run_shell};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, NODES, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{has_condition, healthy_voters};
use quorate_kubernetes_tests::traffic::Traffic;
use serde_json::{Value, json};

use crate::plugin::quorate;
use crate::replacements::{cluster_with_long_timers, create, pod_to_replace, replace, wait_until_complete};
use crate::stuck_pods::assert_named;

const EDGE: (&str, &str) = ("RateLimitCluster", "edge");

/// Brings the node back when it is dropped, also after a failure, because later scenarios need it.
struct FailedNode<'a> {
    name: &'a str,
    repair: &'a str,
}

impl Drop for FailedNode<'_> {
    fn drop(&mut self) {
        if let Err(error) = try_run_shell(&format!("tests/kubernetes/node {} {}", self.repair, self.name)) {
            eprintln!("{error}");
        }
    }
}

pub async fn member_of_a_node_without_power_is_replaced_by_one_command(lab: &Lab) {
    lose_node(lab, "off", "on").await;
}

/// The old leader keeps running, and reaches the others again before the kubelet stops it.
pub async fn member_of_an_isolated_node_is_replaced_and_never_votes_again(lab: &Lab) {
    lose_node(lab, "cut", "heal").await;
}

async fn lose_node(lab: &Lab, failure: &str, repair: &str) {
    let namespace = create(lab, &format!("node-{failure}"), &cluster_with_long_timers(3)).await;
    // The scenarios run on the first node.
    let node = if lab.operator_pod().await["spec"]["nodeName"] == NODES[1] { NODES[2] } else { NODES[1] };
    let pods = namespace.pods("edge").await;
    let victim = pods.iter().find(|pod| pod.spec.as_ref().unwrap().node_name.as_deref() == Some(node)).unwrap();
    let pod = victim.name_any();
    let old_member = voters(&namespace).await.into_iter().find(|(name, _)| *name == pod).unwrap();
    if namespace.status("edge").await["leader"] != pod {
        quorate(&format!("--namespace {} transfer edge {pod}", namespace.name())).unwrap();
    }

    let traffic = Traffic::start(&namespace).await;
    run_tool(&format!("node {failure} {node}"));
    let failed = FailedNode { name: node, repair };
    namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "NodeDown")).await;
    // A rollout must not hide it.
    namespace.patch_spec("edge", &json!({"resources": {"requests": {"cpu": "11m"}}})).await;
    assert_named(&namespace, ("Degraded", "True"), &format!("{pod} is on node {node}")).await;
    let message = namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "NodeDown")).await;
    wait_until_unrouted(victim.status.as_ref().unwrap().pod_ip.as_ref().unwrap()).await;
    traffic.assert_no_lost_charge(&format!("leader's node {failure}, until it is reported")).await;

    let traffic = Traffic::start(&namespace).await;
    assert_eq!(pod_to_replace(&message), pod);
    replace(&namespace, &pod);
    let is_whole = |edge: &Value| {
        has_condition(edge, "Progressing", "False")?;
        if edge["status"]["voters"] == healthy_voters(3) { Ok(()) } else { Err(edge["status"].to_string()) }
    };
    namespace.wait_for(TIMEOUT, EDGE, "has three voters and has finished the rollout", is_whole).await;
    let crowded = namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "MajorityOnOneNode")).await;
    let new_voters = voters(&namespace).await;
    assert!(!new_voters.contains(&old_member), "{new_voters:?}");

    drop(failed);
    kubectl(&format!("wait node {node} --for=condition=Ready --timeout=2m"));
    eventually(TIMEOUT, "the old member's process is gone", async || {
        let processes = try_run_shell(&format!("grep -ls {} /proc/[0-9]*/cgroup || true", victim.uid().unwrap()))?;
        if processes.is_empty() { Ok(()) } else { Err(processes) }
    })
    .await;
    assert_eq!(voters(&namespace).await, new_voters);
    replace(&namespace, pod_to_replace(&crowded));
    wait_until_complete(&namespace, 3).await;
    traffic.assert_exact(&format!("node {failure}: member replaced, rollout finished, voters spread again")).await;
}

/// The name and the id of each voter, as the nodes report them.
async fn voters(namespace: &TestNamespace<'_>) -> Vec<(String, String)> {
    let members = Client::new(namespace.service("edge").await).cluster_status().await.unwrap().members;
    let voters = members.into_iter().filter(|member| member.role == "Voter");
    voters.map(|member| (member.name, member.id)).collect()
}

/// Waits until kube-proxy on the node of the scenarios sends no more connections to a pod.
async fn wait_until_unrouted(address: &str) {
    eventually(TIMEOUT, "the Service has dropped the pod", async || {
        let rules = try_run_shell("iptables-save --table nat")?;
        assert!(rules.contains("KUBE-SERVICES"), "{rules}");
        if rules.contains(&format!("{address}:")) { Err("it is routed".to_owned()) } else { Ok(()) }
    })
    .await;
}
