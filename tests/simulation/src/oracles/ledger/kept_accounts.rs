//! Accounts outlive their limit. While they do, a deleted policy keeps its id, which the ledger has to predict.

use std::collections::BTreeMap;

use quorate_limits::{AccountOptions, Policy, PolicyId};

/// When the accounts of each limit end that a policy no longer has, in cluster time.
#[derive(Default)]
pub(super) struct KeptAccounts(BTreeMap<PolicyId, BTreeMap<String, u64>>);

/// For each limit with accounts, what must stay the same for them to continue.
fn identities(policy: &Policy) -> impl Iterator<Item = String> {
    policy.limits.iter().filter(|limit| limit.has_periods() && policy.options.accounts.is_some()).map(|limit| {
        let period = limit.calendar.as_ref().map(|calendar| calendar.period);
        format!("{:?}", (&limit.name, &limit.unit, period, &policy.count_by))
    })
}

impl KeptAccounts {
    pub fn edit(&mut self, id: PolicyId, (before, after): (&Policy, &Policy), now: u64) {
        let keep_ns = after.options.keep_use_ns.or(before.options.keep_use_ns).unwrap_or(AccountOptions::KEEP_USE_NS);
        let kept = self.0.entry(id).or_default();
        kept.extend(identities(before).map(|identity| (identity, now + keep_ns)));
        identities(after).for_each(|identity| _ = kept.remove(&identity));
    }

    /// 0 if the policy has none.
    pub fn last_end(&self, id: PolicyId) -> u64 {
        self.0.get(&id).and_then(|kept| kept.values().copied().max()).unwrap_or(0)
    }
}
