//! Runs the commands for backups, and gives a cluster a state that is worth one.

use std::process::{Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::timeout;

use crate::client::{limit, policy};
use crate::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, binary, eventually};

/// The limit of each client whose id begins with `paid-`.
pub const LIMIT: u64 = 100;

/// A run of the program, with only the variables that it is given.
pub struct Invocation {
    command: Command,
    input: Vec<u8>,
}

impl Invocation {
    /// The arguments are separated by spaces.
    pub fn of(arguments: &str) -> Self {
        let mut command = Command::new(binary());
        command.args(arguments.split(' ')).env_clear().kill_on_drop(true);
        Self { command, input: Vec::new() }
    }

    pub fn variables(mut self, variables: &[(&str, String)]) -> Self {
        self.command.envs(variables.iter().cloned());
        self
    }

    pub fn input(mut self, input: &[u8]) -> Self {
        self.input = input.to_vec();
        self
    }

    /// Sends `signal` once `ready` ends. Returns the exit code and the error.
    pub async fn stopped(mut self, ready: impl Future<Output = ()>, signal: Signal) -> (Option<i32>, String) {
        let child = self.command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("the program is built");
        let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).expect("it runs");
        timeout(TIMEOUT, ready).await.expect("it gets as far as expected");
        kill_process(pid, signal).expect("it runs");
        let output = timeout(TIMEOUT, child.wait_with_output()).await.expect("it stops").expect("it ends");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    }

    async fn output(mut self) -> Output {
        let piped = self.command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = piped.spawn().expect("the program is built");
        let mut stdin = child.stdin.take().expect("it is piped");
        // The program may refuse its input without reading all of it.
        let (_, output) = tokio::join!(async move { stdin.write_all(&self.input).await }, child.wait_with_output());
        output.expect("the program ends")
    }

    /// Returns the standard output.
    pub async fn bytes(self) -> Vec<u8> {
        let output = self.output().await;
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    pub async fn text(self) -> String {
        String::from_utf8(self.bytes().await).expect("it prints text")
    }

    pub async fn json(self) -> Value {
        serde_json::from_slice(&self.bytes().await).expect("it prints JSON")
    }

    /// Expects this exit code, and this text in the error.
    pub async fn fails(self, code: i32, part: &str) {
        let output = self.output().await;
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(code) && error.contains(part),
            "{}, without {part:?}: {error}",
            output.status
        );
    }
}

/// Starts a cluster at the latest feature level, with a policy for clients whose id begins with `paid-`.
pub async fn paid_cluster(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.start().await;
    let paid = policy("paid", "paid-", &json!([limit("FixedWindow", LIMIT, "24h")]));
    cluster.node(0).admin_client().put_policy(&paid).await.expect("the policy is valid");
    eventually(TIMEOUT, "the feature level is raised", async || set_counters_max(cluster.node(0), 4_000_000).await)
        .await;
    cluster
}

pub async fn set_counters_max(node: &Node, max: u64) -> Result<(), String> {
    let body = json!({"countersMax": max}).to_string().into();
    let response = node.admin_client().send(hyper::Method::PUT, "/v1/settings", body).await;
    let response = response.map_err(|error| error.to_string())?;
    if response.status == 200 { Ok(()) } else { Err(response.text()) }
}

/// Charges a client, and returns what it has left.
pub async fn charge(node: &Node, client: &str, hits: i64) -> u64 {
    let check = json!({"descriptors": [[{"key": "client_id", "value": client}]], "hits": hits});
    let answer: Value = node.client().post("/v1/check", &check).await.expect("it responds").expect_status(200).json();
    answer["limits"][0]["remaining"].as_u64().expect("a policy applies")
}

/// Charges one hit to each of the clients `paid-0`, `paid-1` and so on.
pub async fn charge_thousands(node: &Node, thousands: usize) {
    let mut client = node.client();
    for first in (0..thousands).map(|thousand| thousand * 1000) {
        let check = |number| json!({"descriptors": [[{"key": "client_id", "value": format!("paid-{number}")}]]});
        let checks: Vec<Value> = (first..first + 1000).map(check).collect();
        client.post("/v1/check", &json!({"checks": checks})).await.expect("it responds").expect_status(200);
    }
}
