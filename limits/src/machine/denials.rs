//! What a node wants to know about a denial: whether it may repeat it without the log, and whether it may end soon.

use std::collections::BTreeMap;

use super::StateMachine;
use crate::base::time::ClusterTime;
use crate::log::command::Charge;
use crate::log::outcome::{Decision, Total};
use crate::policy::{Algorithm, Overdraft, PolicyId};
use crate::tables::blocks;

impl StateMachine {
    /// Whether this denial, which was [evaluated](Self::evaluate) at `now`, would start a block or change an account.
    /// It must then go through the log.
    pub fn denial_writes(&self, now: ClusterTime, charges: &[Charge], decision: &Decision) -> bool {
        let context = self.state.decision_context(now.max(self.state.now));
        !decision.admitted
            && self.has_counters()
            && (self.rules.starts_block(charges, decision) || !context.denied_accounts(charges, decision).is_empty())
    }

    /// For how long a policy keeps blocking a client. `values` are those of the `countBy` keys, as they are counted.
    pub fn blocked_ns(&self, now: ClusterTime, policy: PolicyId, values: &[String]) -> Option<u64> {
        let now = now.max(self.state.now);
        let counters = self.rules.lockout_counters(policy, values)?;
        counters.into_iter().filter_map(|id| blocks::left_ns(&self.state.counters, id, policy, now)).max()
    }

    /// For each limit of these charges, in the order of a decision: whether it would admit them if its open reservations were
    /// given back.
    pub fn fit_without_reservations(&self, now: ClusterTime, charges: &[Charge]) -> Vec<bool> {
        let context = self.state.decision_context(now.max(self.state.now));
        let reserved = &self.state.reservations.charges;
        let all = context.states(charges);
        let mut states = all.iter();
        let mut fit = Vec::new();
        let mut sums = BTreeMap::<_, u64>::new();
        for (charge, row) in charges.iter().filter_map(|charge| Some((charge, self.state.table.row(charge.policy)?))) {
            for ((at, (limit, id)), state) in context.limits_of(row, charge).enumerate().zip(&mut states) {
                let kept = || reserved.kept_in(id, charge.policy, ClusterTime(0));
                let credit = state.credit_position(fit.len()).and_then(|position| all.get(position));
                let balance = row.policy.overflow_at(at).and_then(|it| charge.counters.get(usize::from(it.credit)));
                let of_account = || {
                    let (balance, algorithm) = balance.map_or((id, limit.algorithm), |id| (*id, Algorithm::Balance));
                    let credit = context.credit_of_former_overflows(charge.policy, balance, algorithm);
                    reserved.open.newest_of(id).saturating_add(credit)
                };
                let left = match state.total {
                    // Its allowance answers for both.
                    _ if state.is_credit() => u64::MAX,
                    _ if let Some(credit) = credit => {
                        state.remaining.saturating_add(credit.remaining).saturating_add(of_account())
                    }
                    Total::OfAccount { used, allowance, .. } => {
                        allowance.saturating_sub(used.saturating_sub(of_account()))
                    }
                    Total::OfWindow { used } => limit.capacity().saturating_sub(used.saturating_sub(kept())),
                    Total::Unknown => state.remaining.saturating_add(kept()).min(limit.capacity()),
                };
                // Several descriptors may share a counter.
                let sum = sums.entry(id).or_default();
                if !charge.repeats_cost(&limit) || !matches!(state.total, Total::OfAccount { .. }) {
                    *sum = sum.saturating_add_signed(charge.amount(&limit, at));
                }
                let wanted = match row.policy.options.overdraft {
                    Overdraft::Allow => 1,
                    Overdraft::Deny => (*sum).max(1),
                };
                fit.push(wanted <= left && state.blocked_seconds == 0);
            }
        }
        fit
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, client, policy, request};

    #[test]
    fn descriptors_that_share_a_counter_must_fit_together() {
        let mut world = World::new(vec![policy("ten")]);
        assert!(world.admits(&client("bob", 9)));
        let twice = request(1, &[&[("client_id", "bob")], &[("client_id", "bob")]]);
        let charges = world.machine.rules().match_request(&twice).charges;
        assert_eq!(world.machine.fit_without_reservations(ClusterTime(world.now), &charges), [true, false]);
    }
}
