//! The counters whose labels name policies and limits. Their number is bounded.

use std::sync::Arc;

use arc_swap::ArcSwap;
use foldhash::HashMap;
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec};
use quorate_api::http::policy_ref;
use quorate_limits::{PolicyName, Rules};

/// The maximum number of policies that labels name. Further ones are counted as [`OTHER`].
pub const LABELLED_POLICIES_MAX: usize = 1000;
/// The maximum number of limits that labels name. A limit counts once for each API, and again when it is renamed.
pub const LABELLED_LIMITS_MAX: usize = 4000;
/// The same for one policy: its 16 limits and its exempt requests, in all 4 APIs. So renaming limits cannot use up the
/// labels of others.
const POLICY_LIMITS_MAX: usize = 68;
/// The label of policies and limits beyond these maxima.
pub const OTHER: &str = "other";

const VERDICTS: [&str; 3] = ["admitted", "denied", "shadow_denied"];

pub struct PolicyCounters {
    pub decisions: IntCounterVec,
    pub near_limit: IntCounterVec,
    /// Handles of the labels in use: a lookup here is far cheaper than one in `decisions`.
    table: ArcSwap<Table>,
    /// Locked while `table` is replaced.
    labelled: Mutex<Labelled>,
}

type Table = HashMap<Arc<PolicyName>, Arc<Vec<LimitCounters>>>;

#[derive(Default)]
struct Labelled {
    /// The number of limits in the table.
    limits: usize,
    /// The revision at which the labels of deleted policies were last removed.
    revision: u64,
}

#[derive(Clone)]
pub struct LimitCounters {
    door: &'static str,
    limit: String,
    pub admitted: IntCounter,
    pub denied: IntCounter,
    pub shadow_denied: IntCounter,
    pub near_limit: IntCounter,
}

impl PolicyCounters {
    pub fn new(decisions: IntCounterVec, near_limit: IntCounterVec) -> Self {
        Self { decisions, near_limit, table: ArcSwap::default(), labelled: Mutex::default() }
    }

    /// Calls `count` with the counters of a limit in one API. `rules` are those by which the request was decided.
    pub fn count(
        &self,
        rules: &Rules,
        door: &'static str,
        policy: &PolicyName,
        limit: &str,
        count: impl FnOnce(&LimitCounters),
    ) {
        match find(&self.table.load(), door, policy, limit) {
            Some(counters) => count(counters),
            None => count(&self.add(rules, door, policy, limit)),
        }
    }

    fn add(&self, rules: &Rules, door: &'static str, policy: &PolicyName, limit: &str) -> LimitCounters {
        let mut labelled = self.labelled.lock();
        if labelled.revision < rules.revision() {
            *labelled = Labelled { limits: self.remove_deleted(rules), revision: rules.revision() };
        }
        let table = self.table.load_full();
        if let Some(counters) = find(&table, door, policy, limit) {
            return counters.clone();
        }
        let is_full = match table.get(policy) {
            Some(limits) => limits.len() >= POLICY_LIMITS_MAX,
            None => table.len() >= LABELLED_POLICIES_MAX,
        };
        if is_full || labelled.limits >= LABELLED_LIMITS_MAX {
            drop(labelled);
            return self.counters(door, OTHER, OTHER);
        }
        let counters = self.counters(door, &policy_ref(policy), limit);
        let mut table = Table::clone(&table);
        Arc::make_mut(table.entry(Arc::new(policy.clone())).or_default()).push(counters.clone());
        self.table.store(Arc::new(table));
        labelled.limits += 1;
        counters
    }

    /// Frees the labels of policies that no longer exist. Returns the number of remaining limits.
    fn remove_deleted(&self, rules: &Rules) -> usize {
        let mut table = Table::clone(&self.table.load());
        for (policy, limits) in table.extract_if(|policy, _| rules.find(policy).is_none()) {
            let policy = policy_ref(&policy);
            for LimitCounters { door, limit, .. } in limits.iter() {
                // These fail only for labels that are gone already.
                let _ = self.near_limit.remove_label_values(&[&policy, limit]);
                for verdict in VERDICTS {
                    let _ = self.decisions.remove_label_values(&[policy.as_str(), limit, verdict, door]);
                }
            }
        }
        let remaining = table.values().map(|limits| limits.len()).sum();
        self.table.store(Arc::new(table));
        remaining
    }

    fn counters(&self, door: &'static str, policy: &str, limit: &str) -> LimitCounters {
        let [admitted, denied, shadow_denied] =
            VERDICTS.map(|verdict| self.decisions.with_label_values(&[policy, limit, verdict, door]));
        let near_limit = self.near_limit.with_label_values(&[policy, limit]);
        LimitCounters { door, limit: limit.to_owned(), admitted, denied, shadow_denied, near_limit }
    }
}

fn find<'a>(table: &'a Table, door: &str, policy: &PolicyName, limit: &str) -> Option<&'a LimitCounters> {
    table.get(policy)?.iter().find(|counters| counters.limit == limit && counters.door == door)
}
