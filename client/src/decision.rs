//! What the limiter decides, and what applies if it does not.

mod quotas;

use std::time::{Duration, SystemTime};

use http::header::RETRY_AFTER;
use http::{HeaderMap, HeaderName};

use self::quotas::least_remaining;

/// The headers that report the state of a quota.
pub(crate) const QUOTA_HEADERS: [HeaderName; 3] =
    [HeaderName::from_static("ratelimit-policy"), HeaderName::from_static("ratelimit"), RETRY_AFTER];

/// What becomes of a check or a reservation if no node decides it before the deadline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnUnavailable {
    /// It is denied.
    Deny,
    /// It is admitted, and not counted. Once the cluster has decided nothing for 3.5 s, or for the deadline less 1.5 s
    /// if that is longer, calls are admitted immediately until a probe in the background gets a decision.
    Allow,
    /// The caller gets [`Error::Unavailable`](crate::Error::Unavailable).
    #[default]
    Error,
}

/// What the limiter decided.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Decision {
    /// Whether the request may proceed.
    pub admitted: bool,
    /// The hits that were charged: fewer than requested only if the check was [partial](crate::Check::partial).
    pub granted: u64,
    /// The state of each limit that applies, after this decision.
    pub limits: Vec<LimitState>,
    /// The limit that denies the request for the longest time, as `namespace/policy/limit`.
    pub denied_by: Option<String>,
    /// When the same request would be admitted. `None` in a denial means that no wait is long enough.
    pub retry_after: Option<Duration>,
    /// The same in milliseconds, while `retry_after` is rounded up to a second like its header.
    pub retry_after_ms: Option<u64>,
    /// Whether no policy matches, so that nothing limits the request. Nodes before 0.6 do not say.
    pub is_unmatched: bool,
    /// Whether nobody decided in time, so that [`OnUnavailable`] or the policies decided. The
    /// request may have been charged.
    pub is_unavailable: bool,
    /// `RateLimit-Policy`, `RateLimit` and `Retry-After`, for your own clients.
    pub headers: HeaderMap,
    /// The units of the request that no matching limit has, such as misspelled ones. Their costs were not charged.
    pub unused_costs: Vec<String>,
    /// Only for a [report](crate::Client::report): whether a limit took it. Nodes before 0.5 do not say, which counts
    /// as true.
    pub is_recorded: bool,
    /// Why a report was not recorded: `no_policy`, `exempt` or `no_limit`. Newer nodes may send other reasons.
    pub reason: Option<String>,
    /// Only for a report: whether its id had already counted. That may have been in this call, if an answer was lost.
    pub is_repeated: bool,
    /// Only for a report: whether the period of its [time](crate::Report::time) was final, so that an account has
    /// charged its open period instead. A repetition does not say so.
    pub is_late: bool,
}

/// What is left of a limit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LimitState {
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// The name of the limit in its policy.
    pub name: String,
    /// Hits in a window, or costs if it has a `unit`. For an account it includes the grants.
    pub limit: u64,
    /// What is left of it.
    pub remaining: u64,
    /// When the whole limit is available again, rounded up to a second.
    pub reset: Duration,
    /// When the window of a calendar limit ends, by the date of the cluster. `None` for other limits.
    pub reset_at: Option<SystemTime>,
    /// What is used or reserved, also beyond the limit. Only a `CalendarWindow` and a `Balance` have it.
    pub used: Option<u64>,
    /// What its numbers count. `None` for hits.
    pub unit: Option<String>,
    /// Whether it only counts, and denies nothing.
    pub is_soft: bool,
    /// Whether the check's negative hits or own limit had no effect here, because only
    /// [`adjust`](crate::Accounts::adjust) corrects an account.
    pub is_skipped: bool,
    /// The name of the balance in its policy that pays when nothing is left. A request can take the `remaining` of both.
    pub overflow_to: Option<String>,
    /// How long its `blockFor` still blocks the client, rounded up to a second.
    pub blocked_for: Option<Duration>,
}

impl Decision {
    /// The decision of a client that got none.
    pub(crate) fn unavailable(admitted: bool) -> Self {
        Self { admitted, is_unavailable: true, ..Self::default() }
    }

    /// How long the client stays blocked by limits with `blockFor`. `None` if it is not blocked.
    pub fn blocked_for(&self) -> Option<Duration> {
        self.limits.iter().filter_map(|limit| limit.blocked_for).max()
    }

    /// The fewest hits that are left under any limit that is not soft and has no unit. `None` if no such limit applies,
    /// as for an exempt client. A limit that [overflows](LimitState::overflow_to) and its balance count as their sum.
    pub fn remaining(&self) -> Option<u64> {
        least_remaining(&self.limits, None)
    }

    /// Like [`remaining`](Self::remaining), for the limits with this unit.
    pub fn remaining_in(&self, unit: &str) -> Option<u64> {
        least_remaining(&self.limits, Some(unit))
    }
}
