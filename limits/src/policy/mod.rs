//! Policies in validated form. Parsing enforces their rules, so later code does not check them again.

pub mod accounts;
pub mod addresses;
pub mod binding;
pub mod calendar;
pub mod condition_index;
pub mod conditions;
pub mod costs;
pub mod leases;
pub mod long_value;
pub mod model_usage;
pub mod path_template;
pub mod plan;
pub mod quota_override;
pub mod request;
pub mod staging;
mod stored;

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::accounts::{AccountOptions, Overflow};
use self::addresses::AddressKey;
use self::calendar::Calendar;
pub use self::conditions::{KeyMatch, ValueMatch};
use self::path_template::PathTemplate;
use self::stored::{StoredLimit, StoredOverride};
use crate::base::codec;
use crate::base::level::{ACCOUNTS, CLIENT_QUOTAS, EVERYDAY, INVOICES, ISOLATION, Level, RESERVATIONS};

/// The name of a policy, an override, a binding or a route: a namespace and a name, both DNS labels or subdomains of at most 253 bytes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PolicyName {
    /// Defaults to `default`.
    pub namespace: String,
    pub name: String,
}

/// The number of a policy in the replicated state. Never reused, except by a policy that continues the
/// [kept use](PolicyOptions::keep_use_ns) of one with its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PolicyId(pub u32);

/// A hash of a policy's name, by which its overrides are found. The policy need not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct PolicyKey(pub u64);

impl PolicyKey {
    pub fn of(namespace: &str, name: &str) -> Self {
        Self(quota_override::digest(&codec::encode(&(namespace, name))))
    }
}

/// The source that wrote a policy, an override or a binding. It changes only its own. Names are in lower case in the node's API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Owner {
    /// The limiter itself, at the bootstrap (`DEFAULT_LIMIT`). Any other owner may replace such a policy.
    Builtin,
    Files,
    Api,
    Operator,
    /// Of overrides that were written one by one or in a batch. No set replaces them, and no policy has this owner.
    Direct,
}

impl Owner {
    /// Its name in the node's API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Builtin => "builtin",
            Self::Files => "files",
            Self::Api => "api",
            Self::Operator => "operator",
            Self::Direct => "direct",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Algorithm {
    /// A window that starts with its first hit.
    FixedWindow,
    /// The hits of the last window, wherever it ends.
    SlidingWindow,
    /// A bucket that refills steadily, with the semantics of GCRA.
    TokenBucket,
    /// The slots that reservations take as long as they are in force. Needs [`RESERVATIONS`](crate::base::level::RESERVATIONS).
    Concurrency,
    /// A window that ends with a period of the calendar. Needs [`CLIENT_QUOTAS`].
    CalendarWindow,
    /// An amount that never resets, and that grants add to. Only in a policy with accounts. Needs [`ACCOUNTS`].
    Balance,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "StoredLimit", into = "StoredLimit")]
pub struct Limit {
    /// Unique within the policy; part of the counter's identity.
    pub name: String,
    /// How it counts; part of the counter's identity.
    pub algorithm: Algorithm,
    /// Hits per window, or slots, 0 to [`Limit::LIMIT_MAX`]; 0 denies everything.
    pub limit: u64,
    /// The window's length in nanoseconds, at least 1 ms, at most [`Limit::WINDOW_NS_MAX`]. For `Concurrency` it is the
    /// longest time for which a reservation takes slots without being renewed, and for `CalendarWindow` the period's
    /// [nominal](calendar::Period::nominal_ns) length. A `Balance` has 0.
    pub window_ns: u64,
    /// Capacity of a token bucket in hits; defaults to `limit`. Ignored by the other algorithms.
    pub burst: u64,
    /// Only a `CalendarWindow` has one.
    pub calendar: Option<Calendar>,
    /// It takes a request's cost in this unit instead of its hits; part of the counter's identity. Needs [`ACCOUNTS`].
    pub unit: Option<Arc<str>>,
    /// Whether it only counts, and denies nothing. Only if it [has periods](Self::has_periods). Needs [`ACCOUNTS`].
    pub soft: bool,
    /// For how long a denial blocks the client; 0 for no lockout. No override changes it. Needs [`EVERYDAY`].
    pub block_ns: u64,
}

impl Limit {
    /// The largest limit or burst: large enough for any quota, small enough for exact arithmetic in 128 bits.
    pub const LIMIT_MAX: u64 = 1_000_000_000_000_000;
    /// The longest window: 366 days.
    pub const WINDOW_NS_MAX: u64 = 366 * 24 * 3600 * 1_000_000_000;
    /// The shortest window: 1 ms.
    pub const WINDOW_NS_MIN: u64 = 1_000_000;

    /// The most hits, or slots, that it admits at once.
    pub fn capacity(&self) -> u64 {
        if self.algorithm == Algorithm::TokenBucket { self.burst } else { self.limit }
    }

    /// Whether it is a `CalendarWindow` or a `Balance`. Only those can be soft, and only their counters can be accounts.
    pub fn has_periods(&self) -> bool {
        matches!(self.algorithm, Algorithm::CalendarWindow | Algorithm::Balance)
    }

    /// The values that decide how long a hit counts: the window, and for a bucket also its rate and its burst.
    pub(crate) fn terms(&self) -> [u64; 3] {
        if self.algorithm == Algorithm::TokenBucket {
            [self.window_ns, self.limit, self.burst]
        } else {
            [self.window_ns, 0, 0]
        }
    }

    /// Whether its counters have [variants](crate::tables::variants). All requests share a calendar window, and slots have no
    /// counter.
    pub(crate) fn has_variants(&self) -> bool {
        self.algorithm != Algorithm::Concurrency && !self.has_periods()
    }

    /// Whether a bucket refills more slowly than another.
    pub(crate) fn is_slower_than(&self, other: &Self) -> bool {
        u128::from(self.limit) * u128::from(other.window_ns) < u128::from(other.limit) * u128::from(self.window_ns)
    }
}

impl Policy {
    pub const COUNT_MAX: u32 = 16_384;
    /// Maximum size of all policies of a cluster together, encoded: 32 MiB. A policy takes the size of its texts, about
    /// 20 bytes for each limit, and all of its limits again for each override.
    pub const TABLE_BYTES_MAX: u64 = 32 << 20;

    /// Its size in a command and in a snapshot, in bytes.
    pub fn encoded_bytes(&self) -> usize {
        codec::encode(self).len()
    }

    /// Whether nodes may admit requests that match it from [leases](crate::policy::leases).
    pub fn is_leased(&self) -> bool {
        self.options.consistency == Consistency::Leased
            && self.options.overdraft == Overdraft::Deny
            && self.enforcement == Enforcement::Enforce
    }

    /// Whether one of its limits has `blockFor`.
    pub fn has_lockout(&self) -> bool {
        self.limits.iter().any(|limit| limit.block_ns > 0)
    }

    /// Its conditions that are path templates, each with its key.
    pub fn templates(&self) -> impl Iterator<Item = (&str, &PathTemplate)> {
        self.matches.iter().filter_map(|condition| Some((condition.key.as_str(), condition.template()?)))
    }

    /// The lowest feature level of a cluster whose members can all read it.
    pub fn feature_level(&self) -> u32 {
        if self.count_by.is_empty() || self.has_lockout() || self.templates().next().is_some() {
            return EVERYDAY;
        }
        if self.options.accounts.as_ref().is_some_and(AccountOptions::has_grace_or_overflow) {
            return INVOICES;
        }
        let mut limits = self.limits.iter().chain(self.overrides.iter().flat_map(|over| &over.limits));
        if self.options.accounts.is_some()
            || self.overrides.iter().any(|over| over.priority != 0)
            || limits.any(|limit| limit.unit.is_some() || limit.soft || limit.algorithm == Algorithm::Balance)
        {
            return ACCOUNTS;
        }
        if self.options.keep_use_ns.is_some() {
            return ISOLATION;
        }
        let uses = |algorithm| self.limits.iter().any(|limit| limit.algorithm == algorithm);
        let mut conditions = self.matches.iter().chain(self.overrides.iter().flat_map(|over| &over.matches));
        if uses(Algorithm::CalendarWindow)
            || !self.options.addresses.is_empty()
            || self.overrides.iter().any(Override::is_exempt)
            || !conditions.all(KeyMatch::is_basic)
        {
            return CLIENT_QUOTAS;
        }
        let first_options = PolicyOptions { fallback: self.options.fallback, ..PolicyOptions::default() };
        if uses(Algorithm::Concurrency) || self.options != first_options { RESERVATIONS } else { 0 }
    }

    /// For how long its use and its accounts outlive it, in nanoseconds.
    pub fn keep_use_ns(&self) -> u64 {
        let default = if self.options.accounts.is_some() { AccountOptions::KEEP_USE_NS } else { 0 };
        self.options.keep_use_ns.unwrap_or(default)
    }

    /// The percentages at which its accounts get events.
    pub(crate) fn thresholds(&self) -> &[u16] {
        self.options.accounts.as_ref().map_or(&[], |options| &options.thresholds)
    }

    /// The overflow that the limit at this position is a part of.
    pub fn overflow_at(&self, position: usize) -> Option<Overflow> {
        let mut overflows = self.options.accounts.as_ref()?.overflows.iter().copied();
        overflows.find(|it| it.is_allowance(position) || it.is_credit(position))
    }

    /// The balance that pays for what exceeds the limit with this name.
    pub fn overflow_target(&self, name: &str) -> Option<&Limit> {
        let position = self.limits.iter().position(|limit| limit.name == name)?;
        self.limits.get(usize::from(self.overflow_at(position).filter(|it| it.is_allowance(position))?.credit))
    }

    pub fn grace_seconds(&self) -> u32 {
        self.options.accounts.as_ref().map_or(0, |options| options.grace_seconds)
    }

    /// The value of a `count_by` key as it identifies a counter: the network of an address, the counted part of a
    /// [long value](long_value), or the value itself.
    #[inline]
    pub fn counted_value<'a>(&self, key: &str, value: &'a str, level: Level) -> Cow<'a, str> {
        let value = long_value::counted(value);
        let addresses = self.options.addresses.iter().find(|addresses| addresses.key == key);
        addresses.map_or(Cow::Borrowed(value), |addresses| addresses.counted(value, level))
    }

    /// Whether all requests of a counter have the same value for this key.
    pub(crate) fn counts_each_value(&self, key: &str) -> bool {
        self.count_by.iter().any(|counted| counted == key) && self.options.addresses.iter().all(|it| it.key != key)
    }
}

/// Other values for a more specific match. An override changes the values of limits that the policy names, never their
/// algorithm, so that a counter keeps its identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredOverride", into = "StoredOverride")]
pub struct Override {
    /// Conditions that must all hold within the descriptor that matched the policy.
    pub matches: Vec<KeyMatch>,
    /// All limits of the policy with this override's values applied, in the policy's order. Empty if it is an exemption.
    pub limits: Vec<Limit>,
    /// Of the overrides that match, only those with the highest are compared further. Other than 0 needs [`ACCOUNTS`].
    pub priority: i32,
}

impl Override {
    /// Whether the policy matches its requests, but has no counters for them.
    pub fn is_exempt(&self) -> bool {
        self.limits.is_empty()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Enforcement {
    #[default]
    Enforce,
    /// Count and report it, but deny nothing. Of the requests that are admitted, the policy charges only those that it
    /// would admit itself, as if it were enforced.
    Shadow,
    Disabled,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnUnavailable {
    #[default]
    Deny,
    /// Admit the request, and count it separately.
    Allow,
}

/// What a request may charge when less is left than it needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Overdraft {
    /// Nothing: it is denied.
    #[default]
    Deny,
    /// Everything, as long as anything is left. For costs that are known only afterwards.
    Allow,
}

/// What happens to the hits of a reservation that is never settled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnExpiry {
    #[default]
    Keep,
    /// They are given back when its time ends.
    Refund,
}

/// Who decides a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Consistency {
    /// The cluster, one request after the other.
    #[default]
    Exact,
    /// The node that receives the request, from quota that it got in advance. See [`leases`](crate::policy::leases).
    Leased,
}

/// What was added to policies after their other fields. The first release has only `fallback`; see [`Policy::feature_level`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyOptions {
    /// Whether it applies only to requests that no other policy of its domain matches.
    pub fallback: bool,
    pub overdraft: Overdraft,
    pub on_expiry: OnExpiry,
    pub consistency: Consistency,
    pub addresses: Vec<AddressKey>,
    /// For how long its use outlives it, at most [`Limit::WINDOW_NS_MAX`]. A policy with its name that is created in that
    /// time continues. Needs [`ISOLATION`].
    pub keep_use_ns: Option<u64>,
    /// Needs [`ACCOUNTS`].
    pub accounts: Option<AccountOptions>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    pub name: PolicyName,
    pub domain: String,
    /// Conditions, all of which must hold within one descriptor. Empty: every descriptor that has the `count_by` keys.
    pub matches: Vec<KeyMatch>,
    /// The keys by which it counts: each combination of their values has its own counter. A descriptor that lacks one
    /// of them does not match. Without keys, all requests share one counter; that needs [`EVERYDAY`].
    pub count_by: Vec<String>,
    /// At least one, with unique names.
    pub limits: Vec<Limit>,
    /// The most specific one of those with the highest priority applies: the first among equals, and before an equal
    /// [`QuotaOverride`](crate::QuotaOverride).
    pub overrides: Vec<Override>,
    pub enforcement: Enforcement,
    /// What to answer when there is no decision in time.
    pub on_unavailable: OnUnavailable,
    pub options: PolicyOptions,
}
