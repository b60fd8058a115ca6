//! Policies in validated form. Parsing enforces their rules, so later code does not check them again.

pub mod condition_index;
pub mod leases;
pub mod request;
pub mod staging;

use serde::{Deserialize, Serialize};

use crate::base::codec;
use crate::base::feature_level::RESERVATIONS;

/// A policy's name: a namespace and a name, both DNS labels or subdomains of at most 253 bytes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PolicyName {
    /// Defaults to `default`.
    pub namespace: String,
    pub name: String,
}

/// The number of a policy in the replicated state. Never reused for another policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PolicyId(pub u32);

/// The source that wrote a policy. It changes only its own policies. Names are in lower case in the node's API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Owner {
    /// The limiter itself, at the bootstrap (`DEFAULT_LIMIT`). Any other owner may replace such a policy.
    Builtin,
    Files,
    Api,
    Operator,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Algorithm {
    /// A window that starts with its first hit.
    FixedWindow,
    /// The hits of the last window, wherever it ends.
    SlidingWindow,
    /// A bucket that refills steadily, with the semantics of GCRA.
    TokenBucket,
    /// The slots that reservations take as long as they are in force. Needs [`RESERVATIONS`](crate::base::feature_level::RESERVATIONS).
    Concurrency,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    /// Unique within the policy; part of the counter's identity.
    pub name: String,
    /// How it counts; part of the counter's identity.
    pub algorithm: Algorithm,
    /// Hits per window, or slots, 0 to [`Limit::LIMIT_MAX`]; 0 denies everything.
    pub limit: u64,
    /// The window's length in nanoseconds, at least 1 ms, at most [`Limit::WINDOW_NS_MAX`]. For `Concurrency` it is the
    /// longest time for which a reservation takes slots without being renewed.
    pub window_ns: u64,
    /// Capacity of a token bucket in hits; defaults to `limit`. Ignored by the other algorithms.
    pub burst: u64,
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

    /// The values that decide how long a hit counts: the window, and for a bucket also its rate and its burst.
    pub(crate) fn terms(&self) -> [u64; 3] {
        if self.algorithm == Algorithm::TokenBucket {
            [self.window_ns, self.limit, self.burst]
        } else {
            [self.window_ns, 0, 0]
        }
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

    /// The lowest feature level of a cluster whose members can all read it.
    pub fn feature_level(&self) -> u32 {
        let has_slots = self.limits.iter().any(|limit| limit.algorithm == Algorithm::Concurrency);
        if has_slots || u8::from(self.options) > 1 { RESERVATIONS } else { 0 }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ValueMatch {
    Exact(String),
    Prefix(String),
    /// The key is present, with any value.
    Any,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyMatch {
    pub key: String,
    pub value: ValueMatch,
}

/// Other values for a more specific match. An override changes the values of limits that the policy names, never their
/// algorithm, so that a counter keeps its identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Override {
    /// Conditions that must all hold within the descriptor that matched the policy.
    pub matches: Vec<KeyMatch>,
    /// All limits of the policy with this override's values applied, in the policy's order.
    pub limits: Vec<Limit>,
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

/// Choices that are stored together in one byte. In the first release this byte was only `fallback`. All others need
/// [`RESERVATIONS`](crate::base::feature_level::RESERVATIONS).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u8", into = "u8")]
pub struct PolicyOptions {
    /// Whether it applies only to requests that no other policy of its domain matches.
    pub fallback: bool,
    pub overdraft: Overdraft,
    pub on_expiry: OnExpiry,
    pub consistency: Consistency,
}

impl From<PolicyOptions> for u8 {
    fn from(PolicyOptions { fallback, overdraft, on_expiry, consistency }: PolicyOptions) -> Self {
        Self::from(fallback)
            | Self::from(overdraft == Overdraft::Allow) << 1
            | Self::from(on_expiry == OnExpiry::Refund) << 2
            | Self::from(consistency == Consistency::Leased) << 3
    }
}

impl TryFrom<u8> for PolicyOptions {
    type Error = &'static str;

    fn try_from(byte: u8) -> Result<Self, &'static str> {
        let is_set = |bit: u8| byte & 1 << bit != 0;
        if byte > 15 {
            return Err("a policy has options that this release does not know");
        }
        Ok(Self {
            fallback: is_set(0),
            overdraft: if is_set(1) { Overdraft::Allow } else { Overdraft::Deny },
            on_expiry: if is_set(2) { OnExpiry::Refund } else { OnExpiry::Keep },
            consistency: if is_set(3) { Consistency::Leased } else { Consistency::Exact },
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    pub name: PolicyName,
    pub domain: String,
    /// Conditions, all of which must hold within one descriptor. Empty: every descriptor that has the `count_by` keys.
    pub matches: Vec<KeyMatch>,
    /// The keys by which it counts: each combination of their values has its own counter. A descriptor that lacks one
    /// of them does not match.
    pub count_by: Vec<String>,
    /// At least one, with unique names.
    pub limits: Vec<Limit>,
    /// The most specific one that matches applies: exact before longest prefix, and the first among equals.
    pub overrides: Vec<Override>,
    pub enforcement: Enforcement,
    /// What to answer when there is no decision in time.
    pub on_unavailable: OnUnavailable,
    pub options: PolicyOptions,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_have_the_byte_of_the_first_release() {
        for fallback in [false, true] {
            let options = PolicyOptions { fallback, ..PolicyOptions::default() };
            assert_eq!(codec::encode(&options), codec::encode(&fallback));
        }
        for byte in 0..=u8::MAX {
            let decoded = PolicyOptions::try_from(byte);
            assert_eq!(decoded.map(u8::from).ok(), (byte < 16).then_some(byte));
        }
    }
}
