//! The policies of a world, and the requests that clients send.

use std::fmt;

use quorate_api::http::DESCRIPTORS_MAX;
use quorate_limits::feature_level::ISOLATION;
use quorate_limits::{
    Algorithm, Consistency, Descriptor, Enforcement, KeyMatch, Limit, OnUnavailable, Override, Policy, PolicyName,
    PolicyOptions, Request, ValueMatch,
};

use super::chance;
use super::oracles::leases;

/// The clients for which requests are counted.
const CLIENTS: [&str; 3] = ["a", "b", "c"];
/// The number of policies that a large request matches.
const CROWD_POLICIES: usize = 64;
/// The number of limits of each of these policies: the most that a policy may have.
const LIMITS_MAX: usize = 16;
/// A window longer than any run.
const HOUR_NS: u64 = 3600 * 1_000_000_000;
const MILLISECOND_NS: u64 = 1_000_000;
const BURST: u64 = 15;

/// The kinds of counters. Each has its own policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A fixed window longer than the run. It is only charged and read, so its remaining quota never grows.
    Long,
    /// A fixed window longer than the run, with resets and refunds.
    Loose,
    /// A fixed window longer than the run, whose limit changes.
    Changing,
    /// A fixed window longer than the run, with reservations.
    Reserved,
    /// A short fixed window.
    Short,
    /// A short sliding window.
    Sliding,
    /// A token bucket that refills fast.
    Bucket,
    /// One of very many short fixed windows that a single request matches.
    Crowd,
}

/// The kinds of which a request matches one or two.
pub const KINDS: [Kind; 7] =
    [Kind::Long, Kind::Loose, Kind::Changing, Kind::Reserved, Kind::Short, Kind::Sliding, Kind::Bucket];

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Long => "long",
            Self::Loose => "loose",
            Self::Changing => "changing",
            Self::Reserved => "reserved",
            Self::Short => "short",
            Self::Sliding => "sliding",
            Self::Bucket => "bucket",
            Self::Crowd => "crowd",
        }
    }

    /// The policy of this kind, with `limit` hits per window.
    pub fn policy(self, limit: u64) -> Policy {
        let (algorithm, window_ns) = match self {
            Self::Long | Self::Loose | Self::Changing | Self::Reserved => (Algorithm::FixedWindow, HOUR_NS),
            Self::Short | Self::Crowd => (Algorithm::FixedWindow, 400 * MILLISECOND_NS),
            Self::Sliding => (Algorithm::SlidingWindow, 600 * MILLISECOND_NS),
            Self::Bucket => (Algorithm::TokenBucket, 500 * MILLISECOND_NS),
        };
        let burst = if self == Self::Bucket { BURST } else { limit };
        Policy {
            name: PolicyName { namespace: "default".to_owned(), name: self.name().to_owned() },
            domain: "default".to_owned(),
            matches: vec![KeyMatch { key: "kind".to_owned(), value: ValueMatch::Exact(self.name().to_owned()) }],
            count_by: vec!["client_id".to_owned()],
            limits: vec![Limit {
                name: "main".to_owned(),
                algorithm,
                limit,
                window_ns,
                burst,
                calendar: None,
                soft: false,
                block_ns: 0,
                unit: None,
            }],
            overrides: Vec::new(),
            enforcement: Enforcement::Enforce,
            on_unavailable: OnUnavailable::Deny,
            options: PolicyOptions::default(),
        }
    }
}

/// A policy of any algorithm with another limit, for a cluster that has reached this feature level.
pub fn changed_policy(level: u32) -> Policy {
    match chance::below(5) {
        0 => Kind::Short.policy(5 + chance::below(10)),
        1 => Kind::Sliding.policy(5 + chance::below(10)),
        2 if level >= ISOLATION => changed_bucket(),
        // Only faster: below that level a slower bucket revives hits, unless their counter was already dropped.
        2 => Kind::Bucket.policy(20),
        _ => Kind::Changing.policy(10 + chance::below(80)),
    }
}

/// The token bucket with any rate, faster or slower than before.
pub fn changed_bucket() -> Policy {
    // Often so slow that it has not refilled when a reservation is settled.
    Kind::Bucket.policy(1 + chance::below(if chance::happens(500) { 3 } else { 20 }))
}

/// How many clients may have a slot at the same time.
pub const SLOTS: u64 = 2;

/// A policy that limits how many clients do something at the same time.
fn slots_policy() -> Policy {
    let policy = Kind::Long.policy(SLOTS);
    let limit =
        Limit { algorithm: Algorithm::Concurrency, window_ns: 4000 * MILLISECOND_NS, ..policy.limits[0].clone() };
    Policy {
        name: PolicyName { name: "slots".to_owned(), ..policy.name.clone() },
        domain: "slots".to_owned(),
        matches: Vec::new(),
        limits: vec![limit],
        ..policy
    }
}

/// A request for a slot.
pub fn slot_request() -> Request {
    Request { domain: "slots".into(), ..Request::of_client("all") }
}

/// The policies of which nodes may take leases, by name. The last one matches no request; it is changed.
pub const LEASED: [&str; 5] = ["total", "window", "sliding", "bucket", "unmatched"];

/// A policy of which nodes may take leases.
pub fn leased_policy(name: &str, limit: u64) -> Policy {
    let policy = Kind::Long.policy(limit);
    let (algorithm, window_ns) = match name {
        "window" => (Algorithm::FixedWindow, 1500 * MILLISECOND_NS),
        "sliding" => (Algorithm::SlidingWindow, 2000 * MILLISECOND_NS),
        "bucket" => (Algorithm::TokenBucket, 2000 * MILLISECOND_NS),
        _ => (Algorithm::FixedWindow, HOUR_NS),
    };
    Policy {
        name: PolicyName { name: format!("leased-{name}"), ..policy.name.clone() },
        domain: leases::DOMAIN.to_owned(),
        matches: vec![KeyMatch { key: "kind".to_owned(), value: ValueMatch::Exact(name.to_owned()) }],
        limits: vec![Limit { algorithm, window_ns, burst: limit, ..policy.limits[0].clone() }],
        options: PolicyOptions { consistency: Consistency::Leased, ..PolicyOptions::default() },
        ..policy
    }
}

/// A policy with one limit, for the requests of this kind in a domain. The domain is also its namespace.
pub fn policy_in(domain: &str, kind: &str, limit: Limit, consistency: Consistency) -> Policy {
    Policy {
        name: PolicyName { namespace: domain.to_owned(), name: kind.to_owned() },
        domain: domain.to_owned(),
        matches: vec![KeyMatch { key: "kind".to_owned(), value: ValueMatch::Exact(kind.to_owned()) }],
        limits: vec![limit],
        options: PolicyOptions { consistency, ..PolicyOptions::default() },
        ..Kind::Long.policy(0)
    }
}

/// A request for a policy of which nodes may take leases.
pub fn leased_request(name: &str, hits: i64) -> Request {
    let descriptor = Descriptor::of([("kind", name), ("client_id", "all")]);
    Request { domain: leases::DOMAIN.into(), descriptors: [descriptor].into(), hits }
}

/// The policies with which a world is bootstrapped. Their limits are random. In a large world a request can match very
/// many of them.
pub fn first_policies(is_large: bool) -> Vec<Policy> {
    let crowd = (0..CROWD_POLICIES).filter(|_| is_large).map(crowd_policy);
    let small = KINDS.into_iter().map(|kind| {
        kind.policy(match kind {
            Kind::Long | Kind::Loose | Kind::Changing | Kind::Reserved => 20 + chance::below(60),
            Kind::Short | Kind::Sliding | Kind::Bucket | Kind::Crowd => 5 + chance::below(10),
        })
    });
    let leased = LEASED.map(|name| leased_policy(name, if name == "total" { 400 } else { 100 }));
    small.chain(crowd).chain([slots_policy()]).chain(leased).collect()
}

/// A policy with as many limits as are allowed.
fn crowd_policy(number: usize) -> Policy {
    let policy = Kind::Crowd.policy(3);
    let limit = |n: usize| Limit { name: format!("limit-{n}"), ..policy.limits[0].clone() };
    Policy {
        name: PolicyName { name: format!("crowd-{number}"), ..policy.name.clone() },
        domain: Kind::Crowd.name().to_owned(),
        matches: Vec::new(),
        limits: (0..LIMITS_MAX).map(limit).collect(),
        ..policy
    }
}

/// A request that matches every limit of the crowd with each of its descriptors. With the largest number of descriptors
/// it exceeds the target size of a batch.
pub fn crowd_request() -> Request {
    let first = chance::below(1 << 20);
    let descriptor = |n: u64| Descriptor::of([("client_id", format!("{}", first + n).as_str())]);
    let count = if chance::happens(500) { DESCRIPTORS_MAX as u64 } else { 1 };
    Request { domain: Kind::Crowd.name().into(), descriptors: (0..count).map(descriptor).collect(), hits: 1 }
}

/// A set of policies that no request matches. It is usually too large for one log entry.
pub fn large_set() -> Vec<Policy> {
    let name = |n: u64| format!("{n:03}{}", "x".repeat(60));
    let policy = |n: u64| {
        let policy = Kind::Long.policy(1 + chance::below(9));
        let changed = |m: u64| Override {
            matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Exact(name(m)) }],
            limits: vec![Limit { limit: m + 1, ..policy.limits[0].clone() }],
            priority: 0,
        };
        Policy {
            name: PolicyName { name: name(n), ..policy.name.clone() },
            domain: "unmet".to_owned(),
            overrides: (0..200).map(changed).collect(),
            ..policy
        }
    };
    (0..chance::below(60)).map(policy).collect()
}

/// Identifies a counter by its kind and client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub kind: Kind,
    pub client: &'static str,
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind.name(), self.client)
    }
}

impl Key {
    /// A counter of this kind, for a random client.
    pub fn any(kind: Kind) -> Self {
        Self { kind, client: CLIENTS[chance::index(CLIENTS.len())] }
    }

    fn descriptor(self) -> Descriptor {
        Descriptor::of([("kind", self.kind.name()), ("client_id", self.client)])
    }
}

/// A request that charges these counters, all or none. It has one descriptor for each.
pub fn request(keys: &[Key], hits: i64) -> Request {
    let descriptors = keys.iter().map(|key| key.descriptor()).collect();
    Request { domain: "default".into(), descriptors, hits }
}
