//! The routes for one client: `/rate/*` and the bucket API. Their names and the order of their fields are those of older
//! programs.

use quorate_limits::CLIENT_NAME_BYTES_MAX;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::checks::LimitRef;

/// The decision about one hit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct RateResult {
    /// `true` if the hit is admitted. `false` if it is denied, and nothing was charged.
    pub result: bool,
}

/// What a client has left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct RateStanding {
    /// The lowest remaining quota of all limits that apply, ignoring `Shadow` policies. `null` if no limit applies, for
    /// example to an exempt client.
    pub remaining_quota: Option<u64>,
    /// Whether one more hit would be admitted.
    pub result: bool,
}

/// The result of a reset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct RateReset {
    /// Always `true`.
    pub result: bool,
    /// Only if there are any: the limits that were not reset. These are accounts, which need an
    /// [adjustment](../accounts.md#adjustments), and the limits of policies with `countBy: []`, which all clients share.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<LimitRef>,
}

/// The name of a client of the bucket API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NewBucket {
    /// The name of the client.
    // A missing name has a message of its own.
    #[schemars(required, length(min = 1, max = CLIENT_NAME_BYTES_MAX))]
    pub name: Option<String>,
}

/// A client of the bucket API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Bucket<'a> {
    /// The name of the client.
    pub name: &'a str,
    /// The id that the client sends in `X-Api-Id`.
    #[schemars(extend("format" = "uuid"))]
    pub id: String,
}

/// All clients of the bucket API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct BucketList<'a> {
    /// The clients, sorted by name.
    pub buckets: Vec<Bucket<'a>>,
}

/// The response to an admitted request of the bucket API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Hello {
    /// A fixed text.
    #[schemars(extend("const" = "Hello World"))]
    pub message: &'static str,
}
