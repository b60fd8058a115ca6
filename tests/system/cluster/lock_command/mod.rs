//! `ratelimiter lock` behaves like `flock`, and holds its lock for as long as a process of the command lives.

use std::process::{ExitStatus, Stdio};
use std::{env, fs};

use quorate_harness::cluster::{Cluster, ClusterBuilder, Signal, TIMEOUT, binary, eventually};
use rustix::process::{Pid, kill_process};
use serde_json::Value;
use tokio::process::{Child, Command};
use tokio::time::timeout;

mod failover;
mod messages;
mod processes;
mod random;
mod terminal;

/// `await FILE` waits for a file. It also ends with its test, or with all tests if a failed one keeps its folder.
const AWAIT: &str =
    r#"await() { while [ ! -e "$1" ] && [ -d "$PWD" ] && [ -d "/proc/$TESTS" ]; do sleep 0.05; done; }"#;

/// A cluster, and shell scripts that run in its folder.
struct Scene {
    cluster: Cluster,
}

impl Scene {
    async fn new(nodes: u8) -> Self {
        Self { cluster: crate::locks::start(ClusterBuilder::new(nodes)).await }
    }

    /// A program that finds `ratelimiter` and the nodes, and has no ignored signals, however the tests were started.
    fn command(&self, words: &[&str]) -> Command {
        let servers: Vec<_> = self.cluster.addresses().iter().map(ToString::to_string).collect();
        let path = format!("{}:{}", binary().parent().unwrap().display(), env::var("PATH").unwrap());
        let mut command = Command::new("env");
        command.arg("--default-signal").args(words).current_dir(self.cluster.dir()).kill_on_drop(true);
        command.env("PATH", path).env("SERVERS", servers.join(",")).env_remove("QUORATE_SERVER").stdin(Stdio::null());
        command.env("TESTS", std::process::id().to_string());
        command
    }

    /// Starts a line of `sh`. With `exec`, the child is the program of that line.
    fn start(&self, line: &str) -> Child {
        self.command(&["sh", "-c", line]).spawn().unwrap()
    }

    /// The exit code of a line of `sh`, and its standard error.
    async fn run(&self, line: &str) -> (Option<i32>, String) {
        let output = timeout(TIMEOUT, self.command(&["sh", "-c", line]).output()).await.expect(line).unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    }

    fn script(&self, name: &str, text: &str) {
        self.write(name, &format!("{AWAIT}\n{text}\n"));
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.cluster.dir().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.cluster.dir().join(name)).unwrap_or_default()
    }

    /// Waits until a file has a complete line, and returns its content.
    async fn written(&self, name: &str) -> String {
        eventually(TIMEOUT, &format!("{name} is written"), async || {
            let text = self.read(name);
            if text.ends_with('\n') { Ok(text.trim().to_owned()) } else { Err(text) }
        })
        .await
    }

    /// The process whose id a script writes to this file.
    async fn process(&self, name: &str) -> Pid {
        Pid::from_raw(self.written(name).await.parse().unwrap()).unwrap()
    }

    /// The lock `job`, as a running node shows it.
    async fn lock(&self) -> Value {
        let node = self.cluster.nodes().iter().find(|node| node.is_running()).unwrap();
        node.client().get("/v1/locks/job").await.unwrap().expect_status(200).json()
    }
}

fn pid(child: &Child) -> Pid {
    Pid::from_raw(child.id().unwrap().cast_signed()).unwrap()
}

fn signal(child: &Child, signal: Signal) {
    kill_process(pid(child), signal).unwrap();
}

async fn exit(child: &mut Child) -> ExitStatus {
    timeout(TIMEOUT, child.wait()).await.expect("the program ends").unwrap()
}

/// The state of a process and the id of its parent; `None` if it has ended.
fn state(process: Pid) -> Option<(String, String)> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().map(str::to_owned);
    fields.next().zip(fields.next()).filter(|(state, _)| state != "Z")
}

async fn ended(process: Pid) {
    eventually(TIMEOUT, "the process ends", async || state(process).map_or(Ok(()), |(state, _)| Err(state))).await;
}
