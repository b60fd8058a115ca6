//! Defines the rows of the benchmark.

/// The kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// `POST /rate/increment`, admitted.
    Increment,
    /// `POST /rate/increment`, denied.
    Denied,
    /// `POST /rate/increment`, admitted by a policy with `consistency: Leased`.
    Leased,
    /// `GET /rate/check`: a linearizable read.
    Check,
    /// `POST /v1/check` with [`PER_BATCH`] checks, all admitted.
    Batch,
    /// `POST /throttle` of throttlecrab-server.
    Throttle,
}

/// The number of checks in a batch; `tests/bench/load.lua` uses the same.
pub const PER_BATCH: u64 = 100;
/// The prefixes of the ids of clients: those that are always admitted, those that exceed their limit after the first
/// hit, and those with a leased policy.
pub const PREFIX: &str = "client-";
pub const DENIED_PREFIX: &str = "over-";
pub const LEASED_PREFIX: &str = "leased-";
/// The prefix of clients with a limit of 1000.
pub const LIMITED_PREFIX: &str = "limited-";

impl RequestKind {
    /// The name of this kind in `load.lua`.
    pub fn wrk_name(self) -> &'static str {
        match self {
            Self::Increment | Self::Denied | Self::Leased => "increment",
            Self::Check => "check",
            Self::Batch => "batch",
            Self::Throttle => "throttle",
        }
    }

    /// The prefix of its client ids.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Denied => DENIED_PREFIX,
            Self::Leased => LEASED_PREFIX,
            Self::Increment | Self::Check | Self::Batch | Self::Throttle => PREFIX,
        }
    }

    /// The number of decisions in one request.
    pub fn decisions(self) -> u64 {
        if self == Self::Batch { PER_BATCH } else { 1 }
    }

    /// Whether decisions are log entries, which a majority must write to disk before the response.
    pub fn is_logged(self) -> bool {
        self != Self::Check
    }
}

/// The servers that receive the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The bare HTTP server, which shows the cost of HTTP alone. It too gets three wrk processes.
    BareServer,
    /// All three nodes, with one wrk process each.
    All,
    /// The same with TLS, for clients and between the nodes.
    Encrypted,
    /// Nodes that send traces.
    Traced,
    /// Nodes whose metrics and page are read all the time.
    Observed,
    Leader,
    Follower,
    /// The leader, with a single wrk process.
    OneClient,
}

/// A row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// The name in the table and in the results.
    pub name: &'static str,
    pub kind: RequestKind,
    /// The servers that receive it.
    pub target: Target,
    /// The number of different clients.
    pub keys: u32,
    /// The number of connections of each of the three wrk processes. Each has one request in flight.
    pub connections: u32,
}

/// Many clients, so that their counters are spread over memory.
const MANY: u32 = 100_000;
/// With fewer connections the processors sometimes wait for the disks, because each node has at most two parts in
/// flight.
const FULL: u32 = 192;
/// For batches, whose requests contain a hundred decisions, for rows that show the effect of fewer connections, and with
/// TLS, because wrk opens all connections within the measurement.
const FEW: u32 = 64;

/// All rows, in the order of measurement. The bare server is measured with the two usual numbers of connections, as a
/// reference for the other rows.
pub const ROWS: [Row; 22] = [
    row("bare axum", RequestKind::Increment, Target::BareServer, MANY, FULL),
    row("bare axum, 64 connections a node", RequestKind::Increment, Target::BareServer, MANY, FEW),
    row("exact single", RequestKind::Increment, Target::All, MANY, FULL),
    row("exact single, 64 connections a node", RequestKind::Increment, Target::All, MANY, FEW),
    row("exact single, 8 connections a node", RequestKind::Increment, Target::All, MANY, 8),
    row("exact single, 1 connection a node", RequestKind::Increment, Target::All, MANY, 1),
    row("exact single, one client", RequestKind::Increment, Target::OneClient, MANY, 1),
    row("exact single, 3000 connections a node", RequestKind::Increment, Target::All, MANY, 3000),
    row("exact single, traced", RequestKind::Increment, Target::Traced, MANY, FULL),
    row("exact single, observed", RequestKind::Increment, Target::Observed, MANY, FULL),
    row("exact single, one hot key", RequestKind::Increment, Target::All, 1, FULL),
    row("exact single, denied", RequestKind::Denied, Target::All, 1000, FULL),
    row("leased single, one hot key", RequestKind::Leased, Target::All, 1, FULL),
    row("leased single, 1000 keys", RequestKind::Leased, Target::All, 1000, FULL),
    row("exact single, leader only", RequestKind::Increment, Target::Leader, MANY, FULL),
    row("exact single, one follower only", RequestKind::Increment, Target::Follower, MANY, FULL),
    row("linearizable check", RequestKind::Check, Target::All, MANY, FULL),
    row("exact batch 100", RequestKind::Batch, Target::All, MANY, FEW),
    row("exact batch 100, one hot key", RequestKind::Batch, Target::All, 1, FEW),
    row("exact single, TLS", RequestKind::Increment, Target::Encrypted, MANY, FEW),
    row("linearizable check, TLS", RequestKind::Check, Target::Encrypted, MANY, FEW),
    row("exact batch 100, TLS", RequestKind::Batch, Target::Encrypted, MANY, FEW),
];

const fn row(name: &'static str, kind: RequestKind, target: Target, keys: u32, connections: u32) -> Row {
    Row { name, kind, target, keys, connections }
}

/// The load at which response times are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// Half of the throughput that the row reached.
    Half,
    /// Requests per second.
    Fixed(u32),
}

/// The rows whose response times are measured too.
pub const PACED_ROWS: [(&str, Pace); 5] = [
    ("exact single", Pace::Fixed(1000)),
    ("exact single", Pace::Fixed(10_000)),
    ("exact single", Pace::Half),
    ("leased single, one hot key", Pace::Half),
    ("exact batch 100", Pace::Half),
];
