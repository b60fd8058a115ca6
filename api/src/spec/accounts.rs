//! The field `accounts` of a policy.

use quorate_limits::AccountOptions;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The options of accounts. `{}` turns them on with the defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object such as {} or {thresholds: [80, 100]}")]
pub struct AccountsSpec {
    /// The percentages of a limit, from 1 to 1000, at which a client's use causes an event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = AccountOptions::THRESHOLDS_MAX), inner(range(min = 1, max = AccountOptions::THRESHOLD_MAX)))]
    #[schemars(extend("x-kubernetes-list-type" = "set"))]
    pub thresholds: Vec<i64>,
    /// How many ended periods an account keeps, from 1 to 13. Defaults to 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = AccountOptions::KEEP_PERIODS_MAX))]
    pub keep_periods: Option<i64>,
}
