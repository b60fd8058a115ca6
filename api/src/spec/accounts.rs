//! The field `accounts` of a policy.

use quorate_limits::AccountOptions;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::duration::Duration;

/// The options of accounts. `{}` turns them on with the defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object such as {} or {thresholds: [80, 100]}")]
pub struct AccountsSpec {
    /// The percentages of a limit, from 1 to 1000, at which a client's usage causes an event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = AccountOptions::THRESHOLDS_MAX), inner(range(min = 1, max = AccountOptions::THRESHOLD_MAX)))]
    #[schemars(extend("x-kubernetes-list-type" = "set"))]
    pub thresholds: Vec<i64>,
    /// How many ended periods an account keeps, from 1 to 13. Defaults to 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = AccountOptions::KEEP_PERIODS_MAX))]
    pub keep_periods: Option<i64>,
    /// How long an ended period still accepts late reports and adjustments before it becomes final. Give at most 168h
    /// (7 days), and no more than the shortest period of the policy. With a grace time, an account keeps one more
    /// period. Defaults to 0s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": Duration::rule("self", "0s", "168h"), "message": "is too long; give at most 168h (7 days)"},
    ]))]
    pub grace: Option<Duration>,
}

/// A rule for a policy: its grace is at most the `length` of this period, if a limit has that.
pub(super) fn grace_within(period: &str, length: &str) -> Value {
    let fits = Duration::rule("self.accounts.grace", "0s", length);
    json!({
        "rule": format!(
            "!has(self.accounts) || !has(self.accounts.grace) || \
             !self.limits.exists(b, has(b.period) && b.period == '{period}') || ({fits})"
        ),
        "message": format!("is longer than the period {period} of a limit; give at most {length}"),
        "fieldPath": ".accounts.grace",
    })
}
