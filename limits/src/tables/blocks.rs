//! Lockouts: a limit with `blockFor` that denies a request blocks its counter for that time.
//!
//! A *block* is stored among the counters, under an id that is derived from its counter's. Its first word is its end. So it outlives
//! the hits, and no edit of the policy changes it.

use std::collections::{BTreeMap, BTreeSet};

use super::algorithm::{self, CounterWords};
use super::counters::Counters;
use super::override_table::OverrideTable;
use super::policy_table::PolicyTable;
use crate::base::time::ClusterTime;
use crate::log::command::{Charge, CounterId};
use crate::log::outcome::{Decision, LimitState, whole_seconds};
use crate::policy::{Enforcement, PolicyId};

pub(crate) struct NewBlock {
    pub policy: PolicyId,
    pub duration_ns: u64,
    /// What its limit has left.
    pub remaining: u64,
}

/// For how long a counter stays blocked; `None` if it is not.
pub(crate) fn left_ns(counters: &Counters, id: CounterId, policy: PolicyId, now: ClusterTime) -> Option<u64> {
    let words = counters.get(id.of_block(), policy)?.words;
    (!has_ended(words, now)).then(|| words.0[0] - now.0)
}

pub(crate) fn has_ended(CounterWords([end, ..]): CounterWords, now: ClusterTime) -> bool {
    end <= now.0
}

/// A block lets refunds and reports pass.
pub(crate) fn denies(charge: &Charge) -> bool {
    charge.hits >= 0 && !charge.is_report()
}

/// The state of a limit whose counter is blocked for this time.
pub(crate) fn blocked(state: LimitState, left_ns: u64, denies: bool) -> LimitState {
    LimitState {
        remaining: 0,
        reset_ns: state.reset_ns.max(left_ns),
        retry_ns: if denies { state.retry_ns.max(left_ns) } else { state.retry_ns },
        exceeded: state.exceeded || denies,
        blocked_seconds: whole_seconds(left_ns),
        next_hit_seconds: 0,
        ..state
    }
}

/// The blocks that a decision starts, by their counters. It reads no counter, so a node can also judge the leader's decision.
pub(crate) fn started_by(
    decision: &Decision,
    charges: &[Charge],
    table: &PolicyTable,
    overrides: &OverrideTable,
) -> BTreeMap<CounterId, NewBlock> {
    let rows = || charges.iter().filter_map(|charge| Some((charge, table.row(charge.policy)?)));
    let mut blocks = BTreeMap::new();
    let is_new_denial = |state: &LimitState| state.exceeded && state.blocked_seconds == 0;
    if !decision.limits.iter().any(is_new_denial) || !rows().any(|(_, row)| row.has_lockout) {
        return blocks;
    }
    let mut states = decision.limits.iter();
    let mut hits = BTreeMap::<CounterId, i64>::new();
    let mut hopeless = BTreeSet::new();
    for (charge, row) in rows() {
        let limits = overrides.stated_limits(row, charge.resolved.overridden).unwrap_or_default();
        for ((at, id), state) in charge.counters.iter().enumerate().zip(&mut states) {
            let Some((limit, plain)) = limits.get(at).zip(row.policy.limits.get(at)) else { continue };
            let wanted = hits.entry(*id).or_default();
            *wanted = wanted.saturating_add(charge.hits);
            // Under an override that expires, even too many hits have a time to retry.
            let is_too_large =
                plain.block_ns > 0 && *wanted > algorithm::capacity(&charge.effective_limit(limit)).cast_signed();
            if state.exceeded && (state.retry_ns == u64::MAX || is_too_large) {
                if row.policy.enforcement == Enforcement::Enforce {
                    return BTreeMap::new();
                }
                hopeless.insert(charge.policy);
            } else if plain.block_ns > 0 && is_new_denial(state) {
                blocks.insert(
                    *id,
                    NewBlock { policy: charge.policy, duration_ns: plain.block_ns, remaining: state.remaining },
                );
            }
        }
    }
    blocks.retain(|_, block| !hopeless.contains(&block.policy));
    blocks
}
