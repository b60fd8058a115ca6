//! What apply must know about all overrides of a policy together, without reading them.

use imbl::OrdMap;

use crate::base::indexes::change_sum;
use crate::policy::quota_override::{QuotaOverride, digest};
use crate::policy::{Limit, Policy, PolicyKey};
use crate::tables::algorithm;

const FACT_BYTES: u64 = 64;

/// Texts are hashed. Numbers are exponents of two, rounded up, so that customers with different values share them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fact {
    Condition,
    ConditionOn(u64),
    /// The `limit` or `burst` of the limit with this name is changed.
    Changes(u64),
    /// A bucket has this burst, and the policy's rate.
    Burst(u32),
    /// A bucket takes so many windows to refill.
    Windows(u32),
}

/// How often each fact is true of each policy.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Facts(OrdMap<(PolicyKey, Fact), u64>);

impl Facts {
    pub fn bytes(&self) -> u64 {
        self.0.len() as u64 * FACT_BYTES
    }

    /// Adds an override, or removes it.
    pub fn index(&mut self, policy: PolicyKey, definition: &QuotaOverride, is_added: bool) {
        let mut note = |fact: Fact| change_sum(&mut self.0, (policy, fact), 1, is_added);
        let exponent = |number: u64| number.saturating_sub(1).bit_width();
        for condition in &definition.matches {
            note(Fact::Condition);
            note(Fact::ConditionOn(digest(condition.key.as_bytes())));
        }
        for values in definition.limits.iter().filter(|values| values.limit.or(values.burst).is_some()) {
            note(Fact::Changes(digest(values.name.as_bytes())));
            note(match (values.limit, values.burst) {
                (None, Some(burst)) => Fact::Burst(exponent(burst)),
                (Some(limit @ 1..), Some(burst)) => Fact::Windows(exponent(burst.div_ceil(limit))),
                _ => Fact::Windows(0),
            });
        }
    }

    fn count(&self, policy: PolicyKey, fact: Fact) -> u64 {
        self.0.get(&(policy, fact)).copied().unwrap_or(0)
    }

    pub fn changes(&self, policy: PolicyKey, limit: &Limit) -> bool {
        self.count(policy, Fact::Changes(digest(limit.name.as_bytes()))) > 0
    }

    /// Whether an override has a condition on this key.
    pub fn tests(&self, policy: PolicyKey, key: &str) -> bool {
        self.count(policy, Fact::ConditionOn(digest(key.as_bytes()))) > 0
    }

    /// Whether an override may apply to only some requests of a counter.
    pub fn splits_counters(&self, key: PolicyKey, policy: &Policy) -> bool {
        self.tests_more_than(key, policy, [].into_iter())
    }

    /// Whether an override has a condition on more than the values of a client and these distinct `others`.
    pub fn tests_more_than<'a>(
        &self,
        key: PolicyKey,
        policy: &'a Policy,
        others: impl Iterator<Item = &'a str>,
    ) -> bool {
        let given =
            policy.count_by.iter().map(String::as_str).filter(|key| policy.counts_each_value(key)).chain(others);
        let on_given: u64 = given.map(|it| self.count(key, Fact::ConditionOn(digest(it.as_bytes())))).sum();
        on_given < self.count(key, Fact::Condition)
    }

    /// See [`algorithm::life_ns`]; at least that of a bucket with any of the overrides.
    pub fn life_ns(&self, policy: PolicyKey, bucket: &Limit) -> u64 {
        let highest = |fact: fn(u32) -> Fact| {
            let ((_, highest), _) = self.0.range((policy, fact(0))..=(policy, fact(u32::MAX))).next_back()?;
            let (Fact::Burst(exponent) | Fact::Windows(exponent)) = highest else { return None };
            Some(1_u64.checked_shl(*exponent).unwrap_or(u64::MAX))
        };
        let by_burst = highest(Fact::Burst).map(|burst| algorithm::life_ns(&Limit { burst, ..bucket.clone() }));
        let by_windows = highest(Fact::Windows).map(|windows| bucket.window_ns.saturating_mul(windows));
        by_burst.max(by_windows).unwrap_or(0)
    }
}
