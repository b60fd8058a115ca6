//! Defines the loads that several parts of the benchmark use.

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
    /// `POST /v1/check` with one check of one hit, admitted.
    Hits,
    /// The same with costs in three units.
    Costs,
    /// `POST /v1/check` with a client and a path, admitted.
    Path,
    /// `POST /v1/report` of one hit.
    Report,
    /// The same with an id that no other report has.
    ReportWithId,
    /// `POST /throttle` of throttlecrab-server.
    Throttle,
    /// Envoy's rate limit service over gRPC, admitted. All requests are of one client.
    Envoy,
    /// `GET /` with `X-Client-Id` to a gateway, admitted.
    Proxied,
}

/// The number of checks in a batch; `tests/bench/load.lua` uses the same.
pub const PER_BATCH: u64 = 100;
/// The prefixes of the ids of clients: those that are always admitted, those that exceed their limit after the first
/// hit, and those with a leased policy.
pub const PREFIX: &str = "client-";
pub const DENIED_PREFIX: &str = "over-";
pub const LEASED_PREFIX: &str = "leased-";
/// The prefixes of clients that get [`LIMIT`] hits, from an exact and from a leased policy.
pub const LIMITED_PREFIX: &str = "limited-";
pub const LIMITED_LEASED_PREFIX: &str = "capped-";
pub const LIMIT: u64 = 1000;

impl RequestKind {
    /// The name of this kind in `load.lua`.
    pub fn wrk_name(self) -> &'static str {
        match self {
            Self::Increment | Self::Denied | Self::Leased => "increment",
            Self::Check => "check",
            Self::Batch => "batch",
            Self::Hits => "hits",
            Self::Costs => "costs",
            Self::Path => "path",
            Self::Report => "report",
            Self::ReportWithId => "report_with_id",
            Self::Throttle => "throttle",
            Self::Proxied => "proxied",
            Self::Envoy => unreachable!("wrk does not speak gRPC"),
        }
    }

    /// The prefix of its client ids.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Denied => DENIED_PREFIX,
            Self::Leased => LEASED_PREFIX,
            Self::Increment
            | Self::Check
            | Self::Batch
            | Self::Hits
            | Self::Costs
            | Self::Path
            | Self::Report
            | Self::ReportWithId
            | Self::Throttle
            | Self::Envoy
            | Self::Proxied => PREFIX,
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

/// What a client needs for a secured cluster.
#[derive(Clone, Debug, Default)]
pub struct Access {
    pub is_encrypted: bool,
    pub token: Option<String>,
}

impl Access {
    /// The arguments with which wrk and h2load send the token.
    pub fn arguments(&self) -> impl Iterator<Item = String> {
        self.token.iter().flat_map(|token| ["--header".to_owned(), format!("authorization: Bearer {token}")])
    }
}

/// A row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// The name in the table and in the results.
    pub name: &'static str,
    pub kind: RequestKind,
    /// The number of different clients.
    pub keys: u32,
    /// The number of connections of each load generator. Over HTTP each has one request in flight.
    pub connections: u32,
}

/// Many clients, so that their counters are spread over memory.
pub const MANY: u32 = 100_000;
/// Connections for batches, whose requests contain a hundred decisions, for rows that show the effect of fewer
/// connections, and with TLS, whose handshakes are slow in wrk.
pub const FEW: u32 = 64;

/// With fewer connections the CPUs sometimes wait for the disks.
pub const SINGLES: Row = Row { name: "exact single", kind: RequestKind::Increment, keys: MANY, connections: 192 };
pub const BATCHES: Row = Row { name: "exact batch 100", kind: RequestKind::Batch, keys: MANY, connections: FEW };
pub const ENVOY: Row = Row { name: "Envoy's service", kind: RequestKind::Envoy, keys: 1, connections: 4 };
