//! Command lines that run in a cluster's folder.

use std::process::{ExitStatus, Stdio};

use quorate_harness::cluster::{Cluster, PORTABLE, Signal, TIMEOUT, binary, eventually};
use rustix::process::{Pid, kill_process};
use tokio::process::{Child, Command};

pub struct Running(Child);

impl Running {
    /// The line finds `ratelimiter`, and that finds the first node. With `exec`, signals go to the program of the line.
    pub fn start(cluster: &Cluster, line: &str) -> Self {
        let path = format!("{}:{}", binary().parent().unwrap().display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", line]).current_dir(cluster.dir()).stdin(Stdio::null()).kill_on_drop(true);
        shell
            .env_clear()
            .env("PATH", path)
            .env(PORTABLE, "1")
            .env("QUORATE_SERVER", cluster.node(0).data().to_string());
        Self(shell.spawn().unwrap())
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.0.id().unwrap().cast_signed()).unwrap(), signal).unwrap();
    }

    pub async fn exit(mut self) -> ExitStatus {
        tokio::time::timeout(TIMEOUT, self.0.wait()).await.expect("the program ends").unwrap()
    }
}

/// Waits until a file in the cluster's folder contains `part`, and returns all of it.
pub async fn written(cluster: &Cluster, name: &str, part: &str) -> String {
    eventually(TIMEOUT, &format!("{name} contains {part:?}"), async || {
        let text = std::fs::read_to_string(cluster.dir().join(name)).unwrap_or_default();
        if text.contains(part) { Ok(text) } else { Err(text) }
    })
    .await
}
