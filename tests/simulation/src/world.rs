//! A world of nodes that start, crash and restart.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _, Shared};
use openraft_rt::{AsyncRuntime as _, Select2};
use parking_lot::{Mutex, MutexGuard};
use quorate_limits::Policy;
use quorate_membership::ReplacementRules;
use quorate_node_platform::Platform as _;
use quorate_node_replica::consensus::{FEATURE_LEVEL, Role, Tuning};
use quorate_node_replica::node::{ClusterStatus, End, Node, NodeOptions};
use tokio::sync::oneshot;

use super::disk::{DiskCopy, FLUSH_FAILED, FlushTime, SimDisk};
use super::history::History;
use super::host::Host;
use super::network::{Incarnation, Network, SimContacts, SimDatagrams, SimTransport};
use super::wall_clock::{WallClock, true_date};
use super::{Sim, chance};

/// The disk space that a node keeps in reserve. A simulated disk has twice as much free, or nothing.
pub const DISK_RESERVE: u64 = 64 << 20;
/// How long a decommissioned member continues to respond.
const DRAIN: Duration = Duration::from_secs(2);
/// The interval between two checks of something that sends no notification.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The parameters of a world.
#[derive(Clone, Debug)]
pub struct WorldConfig {
    /// The number of nodes that bootstrap the cluster.
    pub bootstrap_hosts: usize,
    /// The number of nodes that join later.
    pub later_hosts: usize,
    /// The rate of each host's clock, in thousandths.
    pub clock_rates: Vec<u64>,
    /// The true date at the start, in nanoseconds since 1970.
    pub first_date: u64,
    /// The policies with which the cluster is bootstrapped.
    pub policies: Vec<Policy>,
    pub counters_max: u64,
    /// Timing and sizes for consensus.
    pub tuning: Tuning,
    /// When autopilot replaces a member whose disk is lost.
    pub replacing: ReplacementRules,
    /// How many of a thousand disks flush slowly.
    pub slow_disks_permille: u64,
    /// The feature level of the first builds. Hosts get the current build at a later start.
    pub first_feature_level: u32,
    /// Whether requests and policy sets may approach the largest legal size.
    pub is_large: bool,
}

impl WorldConfig {
    pub fn hosts(&self) -> usize {
        self.bootstrap_hosts + self.later_hosts
    }
}

/// A running node. Clones refer to the same node.
#[derive(Clone)]
pub struct RunningNode {
    pub incarnation: Incarnation,
    pub node: Arc<Node<Sim>>,
    host: Arc<Host>,
    crashed: Shared<BoxFuture<'static, ()>>,
}

impl RunningNode {
    /// The status that the node reports without asking others.
    pub fn status(&self) -> ClusterStatus {
        self.host.run_now(|| self.node.status())
    }

    /// The node's estimate of the cluster's date.
    pub fn date(&self) -> Option<u64> {
        self.host.run_now(|| self.node.date()).map(|date| date.0)
    }

    /// The number of elections that the node has started because its leader refused connections.
    pub fn early_elections(&self) -> u64 {
        self.host.run_now(|| self.node.figures()).early_elections
    }

    pub fn is_ready(&self) -> bool {
        self.host.run_now(|| self.node.ready().is_ok())
    }

    /// Awaits `what` on the node's host. Returns `None` if the node crashes first, as a client sees a broken
    /// connection. Waits while the host is paused.
    pub async fn until_crash<T: Send>(&self, what: impl Future<Output = T> + Send) -> Option<T> {
        match Sim::select(self.crashed.clone(), self.host.run(what)).await {
            Select2::First(()) => None,
            Select2::Second(value) => Some(value),
        }
    }
}

impl Sim {
    async fn select<A: Send, B: Send>(
        first: impl Future<Output = A> + Send,
        second: impl Future<Output = B> + Send,
    ) -> Select2<A, B> {
        quorate_node_platform::testing::SimRuntime::select2(Box::pin(first), Box::pin(second)).await
    }
}

struct HostState {
    disk: SimDisk,
    wall_clock: Arc<WallClock>,
    /// The node, and the sender whose drop notifies its clients of a crash.
    running: Option<(RunningNode, oneshot::Sender<()>)>,
    /// Whether the node is starting and not running yet.
    starting: bool,
    /// A node on this host may stop by itself only with a reason that contains this text.
    expected_stop: Option<&'static str>,
    /// An earlier copy of its disk.
    copy: Option<DiskCopy>,
    /// Whether the host has the current build.
    is_upgraded: bool,
}

/// All hosts, and the network between them.
pub struct World {
    config: WorldConfig,
    network: Arc<Network>,
    hosts: Mutex<Vec<HostState>>,
    history: Arc<Mutex<History>>,
    /// False once the cluster is to be restored.
    may_bootstrap: Mutex<bool>,
}

impl World {
    /// Creates a world in which no node runs yet.
    pub fn new(config: WorldConfig, history: Arc<Mutex<History>>) -> Arc<Self> {
        let flush_time =
            |slow| FlushTime { max: Duration::from_millis(if slow { 40 } else { 2 }), ..FlushTime::default() };
        let disk = || SimDisk::new(flush_time(chance::happens(config.slow_disks_permille)));
        let host = |_| HostState {
            disk: disk(),
            wall_clock: Arc::new(WallClock::new(config.first_date)),
            running: None,
            starting: false,
            expected_stop: None,
            copy: None,
            is_upgraded: false,
        };
        let hosts = Mutex::new((0..config.hosts()).map(host).collect());
        Arc::new(Self { config, network: Arc::default(), hosts, history, may_bootstrap: Mutex::new(true) })
    }

    pub fn config(&self) -> &WorldConfig {
        &self.config
    }

    pub fn network(&self) -> &Network {
        &self.network
    }

    pub fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }

    /// The true date.
    pub fn date(&self) -> u64 {
        true_date(self.config.first_date)
    }

    pub fn wall_clock(&self, host: usize) -> Arc<WallClock> {
        Arc::clone(&self.hosts()[host].wall_clock)
    }

    fn hosts(&self) -> MutexGuard<'_, Vec<HostState>> {
        self.hosts.lock()
    }

    /// The node that runs on a host now, if any.
    pub fn running(&self, host: usize) -> Option<RunningNode> {
        self.hosts()[host].running.as_ref().map(|(running, _)| running.clone())
    }

    /// All nodes that run now.
    pub fn all_running(&self) -> Vec<RunningNode> {
        (0..self.config.hosts()).filter_map(|host| self.running(host)).collect()
    }

    /// The node that believes it is the leader. If there are several, the one with the highest term.
    pub fn leader(&self) -> Option<RunningNode> {
        let leads = |running: &RunningNode| Some(running.status()).filter(|status| status.role == Role::Leader);
        let leaders = self.all_running().into_iter().filter_map(|running| Some((leads(&running)?.term, running)));
        leaders.max_by_key(|(term, running)| (*term, running.incarnation.host)).map(|(_, running)| running)
    }

    /// The feature level of the build on a host.
    fn level(&self, host: usize) -> u32 {
        if self.hosts()[host].is_upgraded { FEATURE_LEVEL } else { self.config.first_feature_level }
    }

    /// Installs the current build on a host, if no node runs there.
    pub fn upgrade(&self, host: usize) {
        let state = &mut self.hosts()[host];
        state.is_upgraded |= state.running.is_none() && !state.starting;
    }

    pub fn is_upgraded(&self, host: usize) -> bool {
        self.level(host) == FEATURE_LEVEL
    }

    fn options(&self, host: usize) -> NodeOptions {
        NodeOptions {
            name: format!("node-{host}"),
            gossip_address: self.network.gossip_address(host),
            gossip_keys: None,
            raft_address: self.network.raft_address(host),
            bootstrap_expect: if *self.may_bootstrap.lock() { self.config.bootstrap_hosts } else { 0 },
            first_policies: self.config.policies.clone(),
            counters_max: self.config.counters_max,
            disk_reserve: DISK_RESERVE,
            tuning: Tuning { feature_level: self.level(host), ..self.config.tuning.clone() },
            replacing: self.config.replacing,
            drain: DRAIN,
        }
    }

    /// Empty nodes that start from now on wait for a restore or an invitation.
    pub fn stop_bootstrapping(&self) {
        *self.may_bootstrap.lock() = false;
    }

    /// Waits until the cluster is bootstrapped.
    pub async fn bootstrapped(&self) {
        while !self.all_running().iter().any(|running| running.node.rules().is_bootstrapped()) {
            Sim::sleep(POLL_INTERVAL).await;
        }
    }

    /// Starts a host's node on its disk, unless it already runs.
    pub async fn start(self: &Arc<Self>, host: usize) {
        let disk = {
            let mut hosts = self.hosts();
            if hosts[host].starting || hosts[host].running.is_some() {
                return;
            }
            hosts[host].starting = true;
            if hosts[host].disk.identity().is_some_and(|identity| identity.removed) {
                // The product moves the files of a removed node to another folder.
                hosts[host].disk.wipe();
            }
            hosts[host].disk.open()
        };
        let process = Host::new(self.config.clock_rates[host], self.wall_clock(host));
        let incarnation = self.network.start(host, Arc::clone(&process));
        self.history().record(format_args!("start {host} at {}", self.network.raft_address(host)));
        let transport = Arc::new(SimTransport::new(Arc::clone(&self.network), incarnation));
        let datagrams = Arc::new(SimDatagrams::new(Arc::clone(&self.network), incarnation));
        let contacts = Arc::new(SimContacts::new(Arc::clone(&self.network), self.config.bootstrap_hosts));
        let starting = Node::<Sim>::start(self.options(host), &disk, transport, datagrams, contacts);
        let started = process.run(starting).await;
        self.hosts()[host].starting = false;
        match started {
            Ok(node) => self.run(incarnation, process, node),
            Err(error) if error.to_string().contains("older copy") => {
                self.history().record(format_args!("node {host} does not start: {error}"));
            }
            Err(error) => self.history().record_violation(format_args!("node {host} does not start: {error}")),
        }
    }

    fn run(self: &Arc<Self>, incarnation: Incarnation, host: Arc<Host>, node: Arc<Node<Sim>>) {
        let (crash, crashed) = oneshot::channel();
        let crashed = crashed.map(|_| ()).boxed().shared();
        self.network.listen(incarnation, Arc::<Node<Sim>>::clone(&node));
        let running = RunningNode { incarnation, node, host, crashed };
        Sim::spawn(Arc::clone(self).watch(running.clone()));
        self.hosts()[incarnation.host].running = Some((running, crash));
    }

    /// Handles a node that stops by itself, which it may do only because of an injected fault. After a failed flush it
    /// is started again, as a supervisor would do. A node that was removed while it was down starts as a new node.
    async fn watch(self: Arc<Self>, running: RunningNode) {
        let host = running.incarnation.host;
        let reason = match running.until_crash(running.node.ended()).await {
            Some(End::Failed(reason)) => reason,
            Some(End::Removed) => {
                self.history().record(format_args!("{host} was removed while it was down"));
                self.crash(host);
                self.start(host).await;
                return;
            }
            None => return,
        };
        let expected_stop = self.hosts()[host].expected_stop;
        match expected_stop.filter(|part| reason.contains(part)) {
            Some(FLUSH_FAILED) => {
                self.history().record(format_args!("node {host} stopped: {reason}"));
                self.crash(host);
                Sim::sleep(chance::millis(10, 500)).await;
                self.start(host).await;
            }
            // The nemesis has restored a stale disk, waits for this, and restarts the node itself.
            Some(_) => {
                self.history().record(format_args!("node {host} stopped: {reason}"));
                self.crash(host);
            }
            None => self.history().record_violation(format_args!("node {host} stopped by itself: {reason}")),
        }
    }

    /// Makes the next flush on a host fail. Its node must stop, and is then started again. Returns whether a node runs
    /// there.
    pub fn fail_flush(&self, host: usize) -> bool {
        let mut hosts = self.hosts();
        let HostState { disk, running: Some(_), expected_stop, .. } = &mut hosts[host] else { return false };
        disk.fail_flushes();
        *expected_stop = Some(FLUSH_FAILED);
        true
    }

    /// Saves a copy of a host's disk.
    pub fn save_copy(&self, host: usize) {
        let host = &mut self.hosts()[host];
        if let Some(copy) = host.disk.copy() {
            host.copy = Some(copy);
        }
    }

    /// The copy that was saved last.
    pub fn saved_copy(&self, host: usize) -> Option<DiskCopy> {
        self.hosts()[host].copy.clone()
    }

    /// Allows a node on this host to stop by itself with a reason that contains `part`.
    pub fn expect_stop(&self, host: usize, part: &'static str) {
        self.hosts()[host].expected_stop = Some(part);
    }

    /// Simulates a power loss on a host. Unflushed writes are lost, except for a random number of the first ones.
    pub fn crash(&self, host: usize) -> bool {
        self.crash_keeping(host, |unflushed| if chance::happens(500) { 0 } else { chance::index(unflushed + 1) })
    }

    /// Crashes a host, which loses all unflushed writes.
    pub fn lose_power(&self, host: usize) {
        self.crash_keeping(host, |_| 0);
    }

    fn crash_keeping(&self, host: usize, kept_of: impl FnOnce(usize) -> usize) -> bool {
        let Some((running, crash)) = self.hosts()[host].running.take() else { return false };
        self.hosts()[host].expected_stop = None;
        let disk = self.hosts()[host].disk.clone();
        let unflushed = disk.unflushed();
        let kept = kept_of(unflushed);
        self.history().record(format_args!("crash {host} with {kept} of {unflushed} unflushed writes kept"));
        self.network.crash(running.incarnation);
        disk.crash(kept);
        drop(crash);
        // The remaining tasks have neither network nor disk. This only ends them.
        running.host.resume();
        Sim::spawn(async move { running.host.run(running.node.stop()).await });
        true
    }

    /// Cuts all links of a host, in both directions.
    pub fn cut_off(&self, host: usize) {
        self.history().record(format_args!("cut off {host}"));
        for other in (0..self.config.hosts()).filter(|other| *other != host) {
            self.network.cut(host, other);
            self.network.cut(other, host);
        }
    }

    /// Pauses a host's processes for `span`. Returns `false` if no node runs there or if it is already paused.
    pub fn pause(self: &Arc<Self>, host: usize, span: Duration) -> bool {
        let Some(running) = self.running(host).filter(|running| !running.host.is_paused()) else { return false };
        self.history().record(format_args!("pause {host} for {span:?}"));
        running.host.pause();
        let world = Arc::clone(self);
        Sim::spawn(async move {
            Sim::sleep(span).await;
            if running.host.is_paused() {
                world.history().record(format_args!("resume {host}"));
                running.host.resume();
            }
        });
        true
    }

    /// Resumes the processes of all hosts.
    pub fn resume_all(&self) {
        self.all_running().iter().for_each(|running| running.host.resume());
    }

    /// Stops all nodes, so that no reference cycle keeps them in memory.
    pub fn stop_all(&self) {
        for host in 0..self.config.hosts() {
            self.crash(host);
        }
    }

    /// A host's disk, for injecting faults.
    pub fn disk(&self, host: usize) -> SimDisk {
        self.hosts()[host].disk.clone()
    }

    /// Polls `probe` until it returns a value, for at most `limit`.
    pub async fn eventually<T>(&self, limit: Duration, mut probe: impl FnMut(&Self) -> Option<T>) -> io::Result<T> {
        let until = Sim::now() + limit;
        loop {
            if let Some(value) = probe(self) {
                return Ok(value);
            }
            if Sim::now() >= until {
                return Err(io::ErrorKind::TimedOut.into());
            }
            Sim::sleep(POLL_INTERVAL).await;
        }
    }
}
