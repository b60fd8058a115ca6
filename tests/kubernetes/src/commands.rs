//! Commands that the scenarios run: `kubectl`, the tools in `tests/kubernetes`, and those of the documentation.

use std::io::Write as _;
use std::process::{Command, Stdio};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::PostParams;
use serde_json::{Map, json};

use super::lab::TIMEOUT;
use super::namespace::TestNamespace;
use super::objects::{NAMESPACE, OPERATOR};
use crate::eventually;
use quorate_harness::files::repository_path;

/// Runs a shell command at the top of the repository, and returns its output.
pub fn run_shell(command: &str) -> String {
    try_run_shell(command).unwrap_or_else(|error| panic!("{error}"))
}

/// Like [`run_shell`], but returns the error of a command that fails.
pub fn try_run_shell(command: &str) -> Result<String, String> {
    run(Command::new("bash").args(["-euo", "pipefail", "-c", command]), "")
}

/// Runs `kubectl` with these arguments, which must not contain spaces.
pub fn kubectl(words: &str) -> String {
    try_kubectl(words, "").unwrap_or_else(|error| panic!("{error}"))
}

/// Runs `kubectl` with these arguments and this standard input.
pub fn try_kubectl(words: &str, input: &str) -> Result<String, String> {
    run(Command::new("kubectl").args(words.split_whitespace()), input)
}

/// Runs `kubectl apply --server-side` with this YAML.
pub fn apply(yaml: &str) {
    try_kubectl("apply --server-side --filename -", yaml).unwrap_or_else(|error| panic!("{yaml}: {error}"));
}

/// Runs a command of `tests/kubernetes`, such as `node cut node2` or `kill-pod NAMESPACE POD`.
pub fn run_tool(words: &str) -> String {
    let mut words = words.split_whitespace();
    let program = repository_path("tests/kubernetes").join(words.next().expect("a command"));
    run(Command::new(program).args(words), "").unwrap_or_else(|error| panic!("{error}"))
}

/// Runs curl with these arguments in a pod of its own, with these labels. Returns its output, or its error.
pub async fn curl_in_pod(
    namespace: &TestNamespace<'_>,
    labels: &[(&str, &str)],
    arguments: &[&str],
) -> Result<String, String> {
    let pods = namespace.api::<Pod>();
    let labels: Map<_, _> = labels.iter().map(|(name, value)| ((*name).to_owned(), json!(value))).collect();
    let pod = json!({
        "metadata": {"generateName": "curl-", "labels": labels},
        "spec": {
            "restartPolicy": "Never",
            "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": "curl", "image": "curlimages/curl", "imagePullPolicy": "IfNotPresent", "args": arguments,
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            }],
        },
    });
    let pod: Pod = serde_json::from_value(pod).expect("a pod");
    let name = pods.create(&PostParams::default(), &pod).await.expect("the pod is created").name_any();
    let phase = eventually(TIMEOUT, "curl exits", async || {
        let phase = pods.get(&name).await.map_err(|error| error.to_string())?.status.and_then(|status| status.phase);
        phase.filter(|phase| ["Succeeded", "Failed"].contains(&phase.as_str())).ok_or_else(|| "it runs".to_owned())
    })
    .await;
    let output = namespace.kubectl(&format!("logs {name}"));
    if phase == "Succeeded" { Ok(output) } else { Err(output) }
}

/// Scales the operator to 0, and waits until its pods are gone.
pub fn stop_operator() {
    scale_operator(0);
    kubectl(&format!(
        "--namespace {NAMESPACE} wait --for=delete pod --selector app.kubernetes.io/name={OPERATOR} --timeout=60s"
    ));
}

/// Scales the operator to 1, and waits until it is ready.
pub fn start_operator() {
    scale_operator(1);
    wait_for_operator();
}

pub(super) fn scale_operator(replicas: u8) {
    kubectl(&format!("--namespace {NAMESPACE} scale deployment {OPERATOR} --replicas {replicas}"));
}

/// Waits until the rollout of the operator is complete.
pub fn wait_for_operator() {
    kubectl(&format!("--namespace {NAMESPACE} rollout status deployment {OPERATOR} --timeout 60s"));
}

/// Runs a command at the top of the repository with this standard input, and returns its output.
fn run(command: &mut Command, input: &str) -> Result<String, String> {
    command.current_dir(repository_path("")).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| format!("{command:?}: {error}"))?;
    // A command that does not read its input may exit before everything is written.
    let _ = child.stdin.take().expect("piped").write_all(input.as_bytes());
    let output = child.wait_with_output().map_err(|error| format!("{command:?}: {error}"))?;
    let [text, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if output.status.success() { Ok(text) } else { Err(format!("{command:?} failed: {text}{errors}")) }
}

/// The sum of the operator's series whose name and labels begin with this text.
pub fn operator_metric(name: &str) -> u64 {
    let text = kubectl("get --raw /api/v1/namespaces/quorate-system/services/quorate-operator:http/proxy/metrics");
    let values = text.lines().filter(|line| line.starts_with(name)).filter_map(|line| line.rsplit(' ').next());
    values.map(|value| value.parse::<u64>().expect("a count")).sum()
}
