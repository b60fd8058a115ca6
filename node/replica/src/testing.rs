//! Helpers for tests in this crate and above it: verdicts, and a complete single-node cluster.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "test code, which panics to fail a test")]

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::{
    Algorithm, Batch, Decision, Enforcement, Limit, LimitState, Part, Policy, PolicyName, PolicyOptions, Request,
    Settings, StateMachine,
};
use quorate_membership::ReplacementRules;
use quorate_node_network::gossip::{ContactList, DnsContacts, UdpDatagrams};
use quorate_node_network::transport::TcpTransport;
use quorate_node_platform::Tokio;
use quorate_node_storage::{DirectoryLock, Disk};
use tempfile::TempDir;

use crate::admission::Verdict;
use crate::built_in_policies::{DefaultLimit, bucket_policy};
use crate::consensus::Tuning;
use crate::node::{Node, NodeOptions, on_tokio};

/// A policy `test/{name}` by `client_id` with fixed windows, each with its name, hits, and window in milliseconds.
pub fn policy(name: &str, limits: &[(&str, u64, u64)]) -> Policy {
    let limit = |(name, limit, millis): &(&str, u64, u64)| Limit {
        name: (*name).to_owned(),
        algorithm: Algorithm::FixedWindow,
        limit: *limit,
        window_ns: millis * 1_000_000,
        burst: *limit,
        calendar: None,
        soft: false,
        unit: None,
        block_ns: 0,
    };
    Policy {
        name: PolicyName { namespace: "test".to_owned(), name: name.to_owned() },
        limits: limits.iter().map(limit).collect(),
        options: PolicyOptions::default(),
        ..DefaultLimit { limit: 1, window: Duration::from_secs(1) }.policy()
    }
}

/// The same policy in shadow mode.
pub fn shadow(name: &str, limits: &[(&str, u64, u64)]) -> Policy {
    Policy { enforcement: Enforcement::Shadow, ..policy(name, limits) }
}

/// The state of a limit that admits the request: the hits left, and the milliseconds until all are available again.
pub fn admits(remaining: u64, reset_millis: u64) -> LimitState {
    LimitState {
        remaining,
        reset_ns: reset_millis * 1_000_000,
        retry_ns: 0,
        exceeded: false,
        end_minute: 0,
        total: quorate_limits::Total::Unknown,
        is_late: false,
        overflow: None,
        blocked_seconds: 0,
        next_hit_seconds: 0,
    }
}

/// The state of a limit that denies the request: the hits left, and the milliseconds until the same request may pass;
/// `None` for never.
pub fn exceeded(remaining: u64, retry_millis: Option<u64>) -> LimitState {
    let retry_ns = retry_millis.map_or(u64::MAX, |millis| millis * 1_000_000);
    LimitState {
        remaining,
        reset_ns: retry_millis.unwrap_or(9_000) * 1_000_000,
        retry_ns,
        exceeded: true,
        end_minute: 0,
        total: quorate_limits::Total::Unknown,
        is_late: false,
        overflow: None,
        blocked_seconds: 0,
        next_hit_seconds: 0,
    }
}

/// A verdict of these policies, with the states of their limits in order.
pub fn verdict(policies: Vec<Policy>, limits: Vec<LimitState>) -> Verdict {
    let watching: Vec<bool> = policies
        .iter()
        .flat_map(|policy| policy.limits.iter().map(|_| policy.enforcement == Enforcement::Shadow))
        .collect();
    let admitted = !limits.iter().zip(watching).any(|(limit, watches)| limit.exceeded && !watches);
    let settings = Settings { secret: [7; 16], counters_max: 1000 };
    let mut machine = StateMachine::new(Settings::default());
    machine.apply(&Batch { parts: vec![Part::Bootstrap { settings, policies }], ..Batch::default() });
    let rules = machine.rules();
    let matched = rules.match_request(&Request::of_client("a"));
    let counters = matched.charges.iter().map(|charge| charge.counters.len());
    assert_eq!(counters.sum::<usize>(), limits.len(), "one state for each limit");
    Verdict::new(rules, matched, Decision { admitted, limits: limits.into() })
}

/// A node in this process and a temporary directory, with a `DEFAULT_LIMIT` of 2 a day.
pub struct TemporaryNode {
    pub node: Arc<Node<Tokio>>,
    _lock: DirectoryLock,
    _dir: TempDir,
}

impl TemporaryNode {
    /// A node that has bootstrapped its cluster and is ready.
    pub async fn ready() -> Self {
        Self::ready_at_level(Tuning::default().feature_level).await
    }

    /// The same for a cluster that stays at this feature level, as with a member of an older release.
    pub async fn ready_at_level(feature_level: u32) -> Self {
        let started = Self::start(1, Tuning { feature_level, ..Tuning::default() }).await;
        while started.node.ready().is_err() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        started
    }

    /// A node that waits for a call to bootstrap a cluster.
    pub async fn before_bootstrap() -> Self {
        Self::start(0, Tuning::default()).await
    }

    /// Makes reports of usage wait until the result is dropped.
    pub fn block_usage_reports(&self) -> impl Sized {
        self.node.limiter().usage.block_reports()
    }

    async fn start(bootstrap_expect: usize, tuning: Tuning) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (disk, lock) = Disk::open(dir.path()).unwrap();
        let datagrams = UdpDatagrams::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let options = NodeOptions {
            name: "alone".to_owned(),
            gossip_address: datagrams.local_addr().unwrap(),
            gossip_keys: None,
            raft_address: "127.0.0.1:1".to_owned(),
            bootstrap_expect,
            first_policies: vec![DefaultLimit { limit: 2, window: Duration::from_hours(24) }.policy(), bucket_policy()],
            counters_max: 100_000,
            disk_reserve: 0,
            tuning,
            replacing: ReplacementRules::default(),
            drain: Duration::ZERO,
        };
        let contacts = Arc::new(DnsContacts::new(ContactList::default(), None).unwrap());
        let transport = Arc::new(TcpTransport::new(None));
        let node = on_tokio::start(options, disk, transport, Arc::new(datagrams), contacts).await.unwrap();
        Self { node, _lock: lock, _dir: dir }
    }
}
