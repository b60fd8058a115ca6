//! Evaluates a charge on the two accounts of an [`Overflow`] together: the allowance pays first, and the credit the rest.

use super::{AccountDemand, Added, ChargedLimit, corrupt_state, state_of};
use crate::decide::DecisionContext;
use crate::decide::writes::{FollowUp, Writes};
use crate::log::command::{Charge, CounterId};
use crate::log::outcome::{Decision, LimitState, OverflowRole, Total};
use crate::policy::accounts::Overflow;
use crate::tables::accounts::{Account, Tally, saturated};

/// The newest periods of both accounts.
#[derive(Clone, Copy)]
struct BothPeriods<'a> {
    account: &'a Account,
    allowance: &'a Tally,
    credit: &'a Tally,
    /// What the present request has added to `allowance`, if it is a reservation. That is not among the open charges yet.
    newly_reserved: u64,
    /// See [`DecisionContext::credit_of_former_overflows`].
    formerly_reserved: u64,
}

impl DecisionContext<'_> {
    /// Like [`Self::charge_account`], for the limit at position `at`. The first of the two limits decides both.
    #[inline(never)]
    pub(super) fn charge_overflow(
        &self,
        charged: ChargedLimit<'_>,
        at: usize,
        overflow: Overflow,
        may_repeat: bool,
        writes: &mut Writes,
    ) -> Option<LimitState> {
        let early = &mut writes.accounts.decided_early;
        if let Some(position) = early.iter().position(|(id, _)| *id == charged.id) {
            return Some(early.swap_remove(position).1);
        }
        let is_allowance = overflow.is_allowance(at);
        let position = if is_allowance { overflow.credit } else { overflow.allowance };
        let (limit, id) = self.limits_of(charged.row, charged.charge).nth(position.into())?;
        let other = ChargedLimit { limit: &limit, id, ..charged };
        let limits = if is_allowance { [charged, other] } else { [other, charged] };
        let Some(mut states) = self.charge_both(limits, overflow, may_repeat, writes) else {
            // Only a shadow policy without a date gets here. Its balance takes no cost either.
            return self.account_state(charged, None).filter(|_| !is_allowance);
        };
        if !is_allowance {
            states.reverse();
        }
        writes.accounts.decided_early.push((id, states[1]));
        Some(states[0])
    }

    /// The allowance comes first in `limits` and in the result.
    fn charge_both(
        &self,
        limits: [ChargedLimit<'_>; 2],
        overflow: Overflow,
        may_repeat: bool,
        writes: &mut Writes,
    ) -> Option<[LimitState; 2]> {
        let mut allowance = self.charged_account(limits[0], self.purpose(limits[0]))?;
        let mut credit = self.charged_account(limits[1], self.purpose(limits[1]))?;
        if allowance.is_corrupt || credit.is_corrupt {
            return Some([corrupt_state(); 2]);
        }
        let of_allowance = self.begin_charge(limits[0], &mut allowance, writes);
        let of_credit = self.begin_charge(limits[1], &mut credit, writes);
        let is_soft = credit.account.newest().plan().soft;
        let AccountDemand { amount, needed } =
            self.account_demand(limits[0], overflow.allowance.into(), is_soft, of_allowance.earlier);
        let formerly_reserved = self.formerly_reserved(limits[1]);
        let states_of = |account: &Account, credit: &Account, newly_reserved| {
            let periods = BothPeriods {
                account,
                allowance: account.newest(),
                credit: credit.newest(),
                newly_reserved,
                formerly_reserved,
            };
            self.overflow_states(periods, overflow, limits.map(|limit| limit.is_skipped()))
        };
        let mut states = states_of(&allowance.account, &credit.account, 0);
        let is_exceeded = needed.unsigned_abs() > states[0].remaining.saturating_add(states[1].remaining);
        if is_exceeded {
            let next = allowance.account.newest().plan().limit.saturating_add(states[1].remaining);
            let retry_ns = if needed.unsigned_abs() <= next { states[0].reset_ns } else { u64::MAX };
            states = states.map(|state| LimitState { exceeded: true, retry_ns, ..state });
        }
        let mut added = Added::default();
        if !of_allowance.denies(is_exceeded) {
            if of_allowance.is_added && of_credit.is_added {
                let drawn_before = allowance.account.newest().drawn();
                added = self.add(limits[0], &mut allowance, amount.unsigned_abs(), Some(credit.book.number), writes);
                self.add(limits[1], &mut credit, added.drawn, None, writes);
                if added.drawn > 0 && !self.add_debt(&mut allowance.account, &credit.account, drawn_before) {
                    // It comes first, because events show its result.
                    let task = (limits[1].charge.policy, credit.account.id, FollowUp::DivideDebt);
                    writes.accounts.follow_ups.insert(0, task);
                }
            } else {
                // A new account that only takes keys.
                let both = [(&of_allowance, &mut allowance), (&of_credit, &mut credit)];
                for (own, open) in both.into_iter().filter(|(own, _)| own.is_added) {
                    self.add(own.charged, open, 0, None, writes);
                }
            }
            if !is_exceeded {
                let newly_reserved = if self.reserve.is_some() { amount.unsigned_abs() } else { 0 };
                states = states_of(&allowance.account, &credit.account, newly_reserved);
                states[0].is_late = added.is_late;
            }
        }
        self.end_charge(of_allowance, allowance, amount, is_exceeded, may_repeat, writes);
        self.end_charge(of_credit, credit, added.drawn.cast_signed(), is_exceeded, may_repeat, writes);
        Some(states)
    }

    /// The usual case after a draw: the open period has drawn, and it has all the debt of its balance, if there is any. Returns
    /// false if the debt must be [divided](FollowUp::DivideDebt) instead.
    fn add_debt(&self, allowance: &mut Account, credit: &Account, drawn_before: u64) -> bool {
        if !self.level.records_overdrawn() {
            return true;
        }
        let book = credit.book_number();
        let debt = credit.debt(self.account_clock());
        let drawn = allowance.newest().drawn().saturating_sub(drawn_before);
        let had_all = drawn > 0 && allowance.newest().drawn_from(book).overdrawn() == Some(debt.saturating_sub(drawn));
        if had_all && debt > 0 {
            allowance.set_overdrawn(allowance.newest_id(), book, debt);
        }
        had_all
    }

    fn overflow_states(&self, periods: BothPeriods<'_>, overflow: Overflow, are_skipped: [bool; 2]) -> [LimitState; 2] {
        let BothPeriods { account, allowance, credit, newly_reserved, formerly_reserved } = periods;
        let clock = self.account_clock();
        let reserved = saturated(account.open_charges(allowance, clock).all.amount).saturating_add(newly_reserved);
        let beyond = allowance.reserved_credit(reserved);
        let reserved_credit =
            beyond.saturating_add(account.earlier_reserved_credit(clock)).saturating_add(formerly_reserved);
        let mut of_allowance = state_of(allowance, 0, are_skipped[0], clock);
        let mut of_credit = state_of(credit, reserved_credit, are_skipped[1], clock);
        if let Total::OfAccount { used, .. } = &mut of_allowance.total {
            *used = saturated(allowance.total() - u128::from(beyond));
        }
        let credit_offset = overflow.credit.wrapping_sub(overflow.allowance).cast_signed();
        of_allowance.overflow = Some(OverflowRole::Allowance { credit_offset });
        of_credit.overflow = Some(OverflowRole::Credit { is_soft: credit.plan().soft });
        [of_allowance, of_credit]
    }

    /// Like [`Self::account_state`]. `None` unless the limit is a part of an overflow.
    pub(super) fn overflow_state(&self, charged: ChargedLimit<'_>, writes: Option<&Writes>) -> Option<LimitState> {
        let at = charged.charge.counters.iter().position(|id| *id == charged.id)?;
        let overflow = charged.row.policy.overflow_at(at)?;
        let after = |position: u8| {
            let (limit, id) = self.limits_of(charged.row, charged.charge).nth(position.into())?;
            let charged = ChargedLimit { limit: &limit, id, ..charged };
            let (account, tally) = self.account_after(charged, writes)?;
            Some((account, tally, charged.is_skipped(), self.formerly_reserved(charged)))
        };
        let (account, allowance, skips_allowance, _) = after(overflow.allowance)?;
        let (_, credit, skips_credit, formerly_reserved) = after(overflow.credit)?;
        let newly_reserved = writes.filter(|_| self.reserve.is_some()).and_then(|it| it.added(account.id)).unwrap_or(0);
        let periods = BothPeriods {
            account: &account,
            allowance: &allowance,
            credit: &credit,
            newly_reserved,
            formerly_reserved,
        };
        Some(
            self.overflow_states(periods, overflow, [skips_allowance, skips_credit])
                [usize::from(overflow.is_credit(at))],
        )
    }

    /// What the allowance with this counter and its balance have left together. `None` for any other counter.
    pub(in crate::decide) fn left_with_credit(
        &self,
        charges: &[Charge],
        decision: &Decision,
        id: CounterId,
    ) -> Option<i64> {
        let at = self.limits(charges).position(|(_, _, other)| other == id)?;
        let state = decision.limits.get(at)?;
        let credit = decision.limits.get(state.credit_position(at)?)?;
        Some(state.remaining.saturating_add(credit.remaining).try_into().unwrap_or(i64::MAX))
    }
}
