//! Reservations: the types under `/v1/holds`.

use std::collections::BTreeMap;

use quorate_limits::{SLOTS_MAX, Settled, SettledCosts};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::checks::{CheckBody, DESCRIPTORS_MAX, Entry, GivenLimitBody, HITS_MAX, descriptors, one_hit};
use crate::costs::CostsBody;
use crate::duration::Duration;
use crate::spec::{DOMAIN_BYTES_MAX, ENTRIES_MAX, default_domain};

/// A request for a reservation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `descriptors` and `ttl`")]
#[schemars(rename = "Hold")]
pub struct HoldBody {
    /// The domain whose policies apply.
    #[serde(default = "default_domain")]
    #[schemars(length(min = 1, max = DOMAIN_BYTES_MAX))]
    pub domain: String,
    /// What to count, as in a check.
    #[serde(deserialize_with = "descriptors")]
    #[schemars(length(min = 1, max = DESCRIPTORS_MAX), inner(length(min = 1, max = ENTRIES_MAX)))]
    pub descriptors: Vec<Vec<Entry>>,
    /// The hits to reserve. It can be 0 if the request has `costs`.
    #[serde(default = "one_hit")]
    #[schemars(range(min = 0, max = HITS_MAX))]
    pub hits: i64,
    /// The [costs](../accounts.md#costs) to reserve, by unit.
    #[serde(default, skip_serializing_if = "CostsBody::is_empty")]
    pub costs: CostsBody,
    /// A limit for this request, as in a check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<GivenLimitBody>,
    /// If `true`, reserves only as many hits as remain. The response has that number in `granted`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub partial: bool,
    /// An idempotency key. Set it so that you can retry safely after a lost response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub id: Option<String>,
    /// How long the reservation lasts, `1s` to `24h`. Required unless a concurrency limit applies, whose `holdTimeout`
    /// is both the default and the maximum. If no policy matches, the reservation lasts at most a minute between
    /// renewals. An exempt client gets its full `ttl`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Duration>,
    /// `POST /v1/owners/{owner}/renew` renews all reservations and locks of an owner at once. An owner can have 1000
    /// active reservations, or fewer if many limits apply to them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub owner: Option<String>,
    /// How many slots to take from each concurrency limit.
    #[serde(default = "one_slot")]
    #[schemars(range(min = 1, max = SLOTS_MAX))]
    pub slots: u64,
    /// How long to wait for quota instead of being denied, at most `1m`. By default the request does not wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Duration>,
}

/// What a reservation has besides its check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HoldOptions {
    pub owner: Option<String>,
    pub ttl: Option<Duration>,
    pub slots: u64,
    pub wait: Option<Duration>,
}

impl HoldBody {
    /// The check that makes the reservation, and the rest.
    pub fn into_check(self) -> (CheckBody, HoldOptions) {
        let Self { domain, descriptors, hits, costs, limit, partial, id, ttl, owner, slots, wait } = self;
        (
            CheckBody { domain, descriptors, hits, costs, limit, partial, id, wait: None },
            HoldOptions { owner, ttl, slots, wait },
        )
    }
}

fn one_slot() -> u64 {
    1
}

/// What a reservation has used: `hits`, `costs` or both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `hits` or `costs`")]
#[schemars(rename = "Settle", extend("anyOf" = [{"required": ["hits"]}, {"required": ["costs"]}]))]
pub struct SettleBody {
    /// The hits that were used. Without it, they stay as they were reserved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hits: Option<u64>,
    /// The costs that were used, by unit. A unit that is not named stays as it was reserved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub costs: Option<CostsBody>,
}

/// A renewal of a reservation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `ttl`")]
#[schemars(rename = "RenewHold")]
pub struct RenewHoldBody {
    /// How long the reservation lasts from now, `1s` to `24h`. It is capped at the `holdTimeout` that applied when the
    /// reservation was made.
    pub ttl: Duration,
}

/// The result of a settlement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Settled")]
pub struct SettledAnswer {
    /// The hits that the request named, or else those that were reserved.
    pub charged: u64,
    /// The hits that are available again. If limits differ, it is the largest value, leaving out `Shadow` policies.
    pub refunded: u64,
    /// The hits that were charged beyond a limit. If limits differ, it is the largest value, leaving out `Shadow`
    /// policies.
    pub overdrawn: u64,
    /// The same three numbers for each unit of the reservation's limits.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub costs: BTreeMap<String, SettledCost>,
    /// Only if there are any: the units that no limit of the reservation has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused_costs: Vec<String>,
}

/// The result of a settlement in one unit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SettledCost {
    /// The cost that counts now.
    pub charged: u64,
    /// The amount that is available again.
    pub refunded: u64,
    /// The amount that was charged beyond a limit.
    pub overdrawn: u64,
}

impl From<Settled> for SettledCost {
    fn from(Settled { charged, refunded, overdrawn }: Settled) -> Self {
        Self { charged, refunded, overdrawn }
    }
}

impl From<Settled> for SettledAnswer {
    fn from(Settled { charged, refunded, overdrawn }: Settled) -> Self {
        Self { charged, refunded, overdrawn, costs: BTreeMap::new(), unused_costs: Vec::new() }
    }
}

impl From<&SettledCosts> for SettledAnswer {
    fn from(SettledCosts { hits, costs, unused }: &SettledCosts) -> Self {
        let costs = costs.iter().map(|(unit, settled)| (unit.to_string(), SettledCost::from(*settled))).collect();
        Self { costs, unused_costs: unused.clone(), ..Self::from(*hits) }
    }
}
