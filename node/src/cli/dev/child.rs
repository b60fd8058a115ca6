//! The process of one node. It is started again after a signal has ended it.
//!
//! The standard input of each child is the read end of a pipe, and the child drains when it reaches the end of input.
//! So no child outlives this process, however it ends.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::process::{Child, ChildStdin, Command};

use super::plan::{LocalNode, settings_of_one_node};

/// How long a killed node stays down, so that users can observe what the others do without it.
const RESTART_PAUSE: Duration = Duration::from_secs(5);
/// How long a child may take to drain before it is killed.
const DRAIN_GRACE: Duration = Duration::from_secs(10);

pub(super) struct ChildNode<'a> {
    program: &'a Path,
    member: &'a LocalNode,
    child: Child,
    /// The child drains once this is dropped.
    leash: Option<ChildStdin>,
    is_ending: Arc<AtomicBool>,
}

impl<'a> ChildNode<'a> {
    pub(super) fn start(program: &'a Path, member: &'a LocalNode) -> io::Result<Self> {
        let mut command = Command::new(program);
        for setting in settings_of_one_node() {
            command.env_remove(setting);
        }
        command.envs(member.settings.iter().map(|(setting, value)| (setting, value)));
        // In a process group of its own, a child does not receive the terminal's interrupt. This process does, and
        // forwards it once.
        command.process_group(0).kill_on_drop(true);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        let is_ending = Arc::default();
        tokio::spawn(prefixed(member.name.clone(), child.stdout.take(), Arc::clone(&is_ending)));
        tokio::spawn(prefixed(member.name.clone(), child.stderr.take(), Arc::clone(&is_ending)));
        // Taken out of the child, because waiting for the child would close it.
        let leash = child.stdin.take();
        Ok(Self { program, member, child, leash, is_ending })
    }

    /// Starts the node again each time a signal has ended it. Returns once it has exited with an error by itself, and
    /// says how.
    pub(super) async fn keep(&mut self) -> String {
        let Self { program, member, .. } = *self;
        let name = &member.name;
        loop {
            let status = match self.child.wait().await {
                Ok(status) => status,
                Err(error) => return format!("cannot wait for {name}: {error}"),
            };
            // After SIGTERM and SIGINT a node drains, and exits without an error.
            if status.signal().is_none() && !status.success() {
                return format!("{name} exited ({status})");
            }
            eprintln!("{name} was killed ({status}); restarting it in {} s", RESTART_PAUSE.as_secs());
            tokio::time::sleep(RESTART_PAUSE).await;
            match Self::start(program, member) {
                Ok(running) => *self = running,
                Err(error) => return format!("cannot start {name} again: {error}"),
            }
            eprintln!("restarted {name}");
        }
    }

    /// Drains the node, and kills it if that takes too long.
    pub(super) async fn end(mut self) {
        self.is_ending.store(true, Ordering::Relaxed);
        drop(self.leash);
        if tokio::time::timeout(DRAIN_GRACE, self.child.wait()).await.is_err() {
            let _ = self.child.kill().await;
        }
    }
}

async fn prefixed(name: String, stream: Option<impl AsyncRead + Unpin>, is_ending: Arc<AtomicBool>) {
    let Some(stream) = stream else { return };
    let mut lines = BufReader::new(stream).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        // All nodes end together, so the last one would warn that the others are missing.
        if !(is_ending.load(Ordering::Relaxed) && line.contains("WARN")) {
            eprintln!("{name} | {line}");
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;
    use crate::cli::dev::plan::members;
    use crate::cli::dev::tests::args;
    use crate::config::loopback;

    /// Lets the shell that runs in place of the node execute a command, and waits for its end.
    async fn shell(node: &mut ChildNode<'_>, command: &[u8]) {
        node.leash.as_mut().unwrap().write_all(command).await.unwrap();
        node.child.wait().await.unwrap();
    }

    // The clock is paused: a timer fires as soon as everything else waits.
    #[tokio::test(start_paused = true)]
    async fn killed_node_is_restarted_and_a_failed_one_is_not() {
        let members = members(&args(1), loopback(), |_| true);
        let mut node = ChildNode::start(Path::new("/bin/sh"), &members[0]).unwrap();
        for command in [&b"kill -9 $$\n"[..], b"exit 0\n"] {
            let before = node.child.id();
            shell(&mut node, command).await;
            assert!(tokio::time::timeout(2 * RESTART_PAUSE, node.keep()).await.is_err(), "it runs again");
            assert!(node.child.id().is_some() && node.child.id() != before);
        }
        shell(&mut node, b"exit 3\n").await;
        assert_eq!(node.keep().await, "node-1 exited (exit status: 3)");
    }
}
