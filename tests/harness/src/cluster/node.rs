//! One node: its process, and the settings, data and log that outlive it.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};

use super::{
    ADMIN_PORT, DATA_PORT, GOSSIP_PORT, GRPC_PORT, HEALTH_PORT, LOG_TAIL_LINES, NodeLocation, RAFT_PORT, REDIS_PORT,
    TIMEOUT, binary, eventually, pause,
};
use crate::client::{Client, ResponseCheck};

/// A node whose process can be started and stopped repeatedly. Settings, data and log remain.
pub struct Node {
    name: String,
    address: IpAddr,
    port_offset: u16,
    launcher: Vec<String>,
    data_dir: PathBuf,
    log: PathBuf,
    settings: Mutex<Vec<(String, String)>>,
    /// The program to run instead of the [built one](binary).
    program: Mutex<Option<PathBuf>>,
    child: Mutex<Option<Child>>,
    responses: ResponseCheck,
}

impl Node {
    pub(super) fn new(name: String, location: NodeLocation, dir: &Path) -> Self {
        let NodeLocation { address, port_offset, launcher } = location;
        let (data_dir, log) = (dir.join(&name), dir.join(format!("{name}.log")));
        let (settings, program, child, responses) = Default::default();
        let node = Self { name, address, port_offset, launcher, data_dir, log, settings, program, child, responses };
        node.set("NODE_ID", &*node.name);
        node.set("DATA_DIR", node.data_dir.display().to_string());
        for name in ["BIND_HOST", "ADMIN_HOST", "ADVERTISE_HOST"] {
            node.set(name, address.to_string());
        }
        if !address.is_loopback() {
            node.set("ADMIN_OPEN", "true");
        }
        for (name, port) in [("SERVER_PORT", DATA_PORT), ("RAFT_PORT", RAFT_PORT), ("DISCOVERY_PORT", GOSSIP_PORT)] {
            node.set(name, (port + port_offset).to_string());
        }
        node
    }

    /// The node's name, which is also its `NODE_ID`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The address of all its ports.
    pub fn ip(&self) -> IpAddr {
        self.address
    }

    /// The data folder that the cluster assigned. A changed `DATA_DIR` does not affect it.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// The address for requests.
    pub fn data(&self) -> SocketAddr {
        self.at(DATA_PORT)
    }

    /// The address for changes of policies and members.
    pub fn admin(&self) -> SocketAddr {
        self.at(ADMIN_PORT)
    }

    /// The address of Envoy's rate limit service.
    pub fn grpc(&self) -> SocketAddr {
        self.at(GRPC_PORT)
    }

    /// The address for probes and metrics.
    pub fn health(&self) -> SocketAddr {
        self.at(HEALTH_PORT)
    }

    /// The address of the Redis protocol.
    pub fn redis_address(&self) -> SocketAddr {
        self.at(REDIS_PORT)
    }

    /// The address for other nodes.
    pub fn raft(&self) -> SocketAddr {
        self.at(RAFT_PORT)
    }

    /// The gossip address, where other nodes find this one.
    pub fn gossip(&self) -> SocketAddr {
        self.at(GOSSIP_PORT)
    }

    fn at(&self, port: u16) -> SocketAddr {
        (self.address, port + self.port_offset).into()
    }

    /// A client of the data port. It connects with its first request, and waits [`TIMEOUT`] for each response: on a busy
    /// host, a large request takes seconds.
    pub fn client(&self) -> Client {
        Client::new(self.data()).with_timeout(TIMEOUT)
    }

    /// Like [`client`](Self::client), for the admin port. There the node itself waits 10 s for a change.
    pub fn admin_client(&self) -> Client {
        Client::new(self.admin()).with_timeout(TIMEOUT)
    }

    /// The ids of the operations in `openapi.json` of which no successful response from this node was checked.
    pub fn unchecked_operations(&self) -> BTreeSet<&'static str> {
        self.responses.unchecked_operations()
    }

    /// Changes a setting. The next start uses it.
    pub fn set(&self, name: &str, value: impl Into<String>) {
        let mut settings = self.settings.lock();
        settings.retain(|(known, _)| known != name);
        settings.push((name.to_owned(), value.into()));
    }

    /// Removes a setting. The next start uses the default.
    pub fn unset(&self, name: &str) {
        self.settings.lock().retain(|(known, _)| known != name);
    }

    /// Sets the program to run from the next start on; `None` for the built one.
    pub fn set_program(&self, program: Option<&Path>) {
        *self.program.lock() = program.map(ToOwned::to_owned);
    }

    pub fn start(&self) {
        assert!(!self.is_running(), "{} is already running", self.name);
        let log = std::fs::OpenOptions::new().create(true).append(true).open(&self.log).expect("the log opens");
        let program = self.program.lock().clone();
        // `openapi.json` describes only this version.
        let ports = [self.data(), self.admin(), self.health()];
        self.responses.watch(if program.is_none() { &ports } else { &[] });
        let program = program.unwrap_or_else(binary);
        let mut command = self.launcher.iter().map(Into::into).chain([program.into_os_string()]);
        let child = Command::new(command.next().expect("the command contains the program"))
            .args(command)
            .env_clear()
            .envs(self.settings.lock().iter().map(|(name, value)| (name, value)))
            .current_dir(self.log.parent().expect("the log lies in the cluster's folder"))
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("the log opens twice"))
            .stderr(log)
            .spawn()
            .expect("the limiter starts");
        *self.child.lock() = Some(child);
    }

    /// Starts the node as if it were low on disk space, and waits for the snapshot that it writes then. Its next start is a
    /// normal one, and reads that snapshot.
    pub async fn start_and_write_snapshot(&self) {
        self.set("DISK_RESERVE", "1000000GiB");
        self.start();
        eventually(TIMEOUT, "the node has a snapshot", async || match self.client().stats().await? {
            stats if stats["last_snapshot_index"] != "0" => Ok(()),
            stats => Err(format!("{stats:?}")),
        })
        .await;
        self.unset("DISK_RESERVE");
    }

    /// The last file of its Raft log, and its records without the zeros that follow them.
    pub fn last_log_file(&self) -> (PathBuf, Vec<u8>) {
        let files =
            std::fs::read_dir(self.data_dir.join("log")).expect("it has a log").map(|entry| entry.unwrap().path());
        let last = files.filter(|path| path.extension().is_some()).max().expect("a log has a file");
        let mut bytes = std::fs::read(&last).expect("the last file stays");
        // A checksum may end in zeros too, so a few stay.
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1) + 4);
        (last, bytes)
    }

    /// The id of the process. With a launcher, it is the node's own id from its first response on.
    pub fn pid(&self) -> u32 {
        self.child.lock().as_ref().unwrap_or_else(|| panic!("{} is not running", self.name)).id()
    }

    /// Whether the process exists; a paused one counts.
    pub fn is_running(&self) -> bool {
        self.child.lock().as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Waits until the node reports that it is ready.
    pub async fn wait_until_ready(&self) {
        let needs_tls = self.settings.lock().iter().any(|(name, _)| name == "SERVER_TLS_DIR");
        let address = if needs_tls { self.health() } else { self.data() };
        eventually(TIMEOUT, &format!("{} is ready", self.name), async || {
            assert!(self.is_running(), "{} has exited:\n{}", self.name, self.log_tail(LOG_TAIL_LINES));
            match Client::new(address).get("/ready").await {
                Ok(response) if response.status == 200 => Ok(()),
                Ok(response) => Err(response.text()),
                Err(error) => Err(error.to_string()),
            }
        })
        .await;
    }

    /// The resident memory of the process in bytes (`VmRSS`).
    pub fn resident_bytes(&self) -> u64 {
        self.memory_bytes("VmRSS:")
    }

    /// How far the resident memory rises while `work` runs, in bytes, even if it is freed again.
    pub async fn peak_growth_bytes(&self, work: impl Future<Output = ()>) -> u64 {
        // This sets the peak to the present value.
        std::fs::write(format!("/proc/{}/clear_refs", self.pid()), "5").expect("it runs");
        let before = self.memory_bytes("VmHWM:");
        work.await;
        self.memory_bytes("VmHWM:").saturating_sub(before)
    }

    fn memory_bytes(&self, field: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix(field)).expect("a process has memory");
        line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number of kB") * 1024
    }

    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.pid().cast_signed()).expect("a process has an id");
        kill_process(pid, signal).unwrap_or_else(|error| panic!("{signal:?} to {}: {error}", self.name));
    }

    /// Kills the process with SIGKILL and waits for its exit. Does nothing if it is not running.
    pub fn kill(&self) {
        if let Some(mut child) = self.child.lock().take() {
            // It may have exited by itself.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Waits for the process to exit by itself. Returns `None` if it still runs after `deadline`.
    pub async fn try_wait_for_exit(&self, deadline: Duration) -> Option<ExitStatus> {
        let end = Instant::now() + deadline;
        loop {
            let status = self.child.lock().as_mut().expect("it runs").try_wait().expect("it is a child");
            if status.is_some() {
                *self.child.lock() = None;
                return status;
            }
            if Instant::now() >= end {
                return None;
            }
            pause(Duration::from_millis(10)).await;
        }
    }

    /// Waits for the process to exit by itself.
    pub async fn wait_for_exit(&self, deadline: Duration) -> ExitStatus {
        let status = self.try_wait_for_exit(deadline).await;
        status.unwrap_or_else(|| panic!("{} still runs after {deadline:?}", self.name))
    }

    /// Sends SIGTERM and waits for the process to exit with status 0.
    pub async fn stop(&self) {
        self.signal(Signal::TERM);
        let status = self.wait_for_exit(TIMEOUT).await;
        assert!(status.success(), "{} exited with {:?}, signal {:?}", self.name, status.code(), status.signal());
    }

    /// Everything that the node has logged since the cluster was built.
    pub fn log(&self) -> String {
        std::fs::read(&self.log).map_or_default(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Waits until the [log](Self::log) contains `text`, and returns it. A line can be written after the response.
    pub async fn wait_for_log(&self, text: &str) -> String {
        eventually(TIMEOUT, &format!("{} logs {text:?}", self.name), async || match self.log() {
            log if log.contains(text) => Ok(log),
            log => Err(log),
        })
        .await
    }

    pub(super) fn log_tail(&self, lines: usize) -> String {
        let log = self.log();
        let skipped = log.lines().count().saturating_sub(lines);
        log.lines().skip(skipped).collect::<Vec<_>>().join("\n")
    }
}
