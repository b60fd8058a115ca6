//! Three nodes without random faults or clients, and the steps that scripts have in common.
//!
//! A step panics if the cluster does not reach the state that the script needs, which fails the run.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::{Policy, Settings};
use quorate_membership::ReplacementRules;
use quorate_node_platform::Platform as _;
use quorate_node_replica::bugs::Bug;
use quorate_node_replica::consensus::{FEATURE_LEVEL, Tuning};

use crate::Sim;
use crate::clients::{self, SentRequest};
use crate::host::TRUE_RATE;
use crate::run::{Report, Run, run_scenario};
use crate::wall_clock::{MIDNIGHT, SECOND};
use crate::workload::{self, Key};
use crate::world::{RunningNode, World, WorldConfig};

/// The hosts, by their role when a script begins.
pub const LEADER: usize = 0;
pub const FOLLOWER: usize = 1;
pub const OTHER_FOLLOWER: usize = 2;
pub const HOSTS: [usize; 3] = [LEADER, FOLLOWER, OTHER_FOLLOWER];

/// How long a script waits for something that must happen.
pub const TIMEOUT: Duration = Duration::from_secs(20);
/// Enough for a cluster with a leader to commit a command and answer it, which takes 16 ms at most.
pub const COMMIT_TIME: Duration = Duration::from_millis(50);
/// No message arrives faster, and no flush completes faster.
pub const DELAY_MIN: Duration = Duration::from_micros(100);

/// Three hosts with accurate clocks, fast disks and the product's default timing.
pub fn config() -> WorldConfig {
    WorldConfig {
        bootstrap_hosts: HOSTS.len(),
        later_hosts: 0,
        clock_rates: vec![TRUE_RATE; HOSTS.len()],
        first_date: MIDNIGHT - 20 * SECOND,
        policies: workload::first_policies(false),
        tuning: Tuning::default(),
        replacing: ReplacementRules { lost_after: Duration::from_secs(1), interval: Duration::from_millis(500) },
        counters_max: Settings::COUNTERS_MAX_DEFAULT,
        slow_disks_permille: 0,
        first_feature_level: FEATURE_LEVEL,
        is_large: false,
    }
}

/// Replaces the policy of the same name.
pub fn with_policy(mut config: WorldConfig, policy: Policy) -> WorldConfig {
    config.policies.retain(|other| other.name != policy.name);
    config.policies.push(policy);
    config
}

/// Bootstraps a cluster and runs `steps`. Then all faults are repaired, and the final state is checked.
pub fn script(seed: u64, bug: Option<Bug>, config: fn() -> WorldConfig, steps: impl AsyncFnOnce(&Cluster)) -> Report {
    run_scenario(seed, bug, config, |run| async move {
        let cluster = Cluster { run };
        cluster.bootstrap().await;
        if cluster.run.is_passing() {
            steps(&cluster).await;
        }
        if cluster.run.is_passing() {
            cluster.run.repair().await;
            cluster.run.check_final_state().await;
        }
    })
}

pub async fn sleep_ms(millis: u64) {
    Sim::sleep(Duration::from_millis(millis)).await;
}

/// Polls `condition` every `interval`, until it holds.
pub async fn until(what: &str, interval: Duration, mut condition: impl FnMut() -> bool) {
    let deadline = Sim::now() + TIMEOUT;
    while !condition() {
        assert!(Sim::now() < deadline, "not within {TIMEOUT:?}: {what}");
        Sim::sleep(interval).await;
    }
}

/// What a script acts on.
pub struct Cluster {
    pub run: Arc<Run>,
}

impl Cluster {
    /// Starts all hosts, and waits until they are ready and [`LEADER`] leads, or a guarantee is violated.
    pub async fn bootstrap(&self) {
        self.bootstrap_at(FEATURE_LEVEL).await;
    }

    /// The same for a cluster whose oldest build has this feature level.
    pub async fn bootstrap_at(&self, level: u32) {
        self.start(&HOSTS).await;
        let has_level = || self.run.ledger().level() == level;
        let is_ready = || has_level() && HOSTS.iter().all(|host| self.node(*host).is_ready());
        until("all nodes are ready", COMMIT_TIME, || is_ready() || !self.run.is_passing()).await;
        if !self.run.is_passing() {
            return;
        }
        let leader = self.world().leader().expect("a ready cluster has a leader");
        if leader.incarnation.host != LEADER {
            let transfer = leader.node.transfer_leader(Some(self.node(LEADER).node.identity().node));
            leader.until_crash(transfer).await.unwrap().expect("the leadership is transferred");
        }
        // The next heartbeat brings every follower up to date.
        sleep_ms(200).await;
        assert_eq!(self.world().leader().map(|leader| leader.incarnation.host), Some(LEADER));
    }

    pub fn world(&self) -> &World {
        self.run.world()
    }

    pub fn node(&self, host: usize) -> RunningNode {
        self.world().running(host).expect("a node runs on this host")
    }

    pub async fn start(&self, hosts: &[usize]) {
        for host in hosts {
            self.run.world_handle().start(*host).await;
        }
    }

    /// Charges a counter through a host, and reports the response to the witness. Returns whether the hits were
    /// admitted, or `None` if there was no decision within `deadline`.
    pub async fn decide(&self, host: usize, key: Key, hits: i64, deadline: Duration) -> Option<bool> {
        let running = self.node(host);
        let sent = SentRequest::new(&self.run, &running, vec![key], hits).with_deadline(deadline);
        clients::send_decision(&self.run, &running, &sent).await
    }

    /// Charges a counter that has enough hits left.
    pub async fn admit(&self, host: usize, key: Key, hits: i64) {
        assert_eq!(self.decide(host, key, hits, TIMEOUT).await, Some(true), "{hits} hits of {key} on {host}");
    }
}
