//! Marks the periods whose plan had to be looked up while their account did not know the keys that overrides test.
//!
//! A check brings all its keys. A report, an adjustment and a change of the rules rely on those of the account. Without them the
//! period may have the wrong plan, so its statement must not be complete. All dates are in seconds.

use super::DecisionContext;
use crate::log::command::Charge;
use crate::policy::PolicyId;
use crate::tables::accounts::{Account, AccountBook, Tally};
use crate::tables::override_table::Viewpoint;
use crate::tables::policy_table::PolicyRow;

impl DecisionContext<'_> {
    /// Whether a request may lack a key that selects its client's plan.
    #[cold]
    pub(super) fn may_omit_keys(&self, row: &PolicyRow, charge: &Charge) -> bool {
        let keys = charge.terms().and_then(|terms| terms.keys.as_ref());
        // Without any, it may also have omitted a key that overrides tested at its time.
        keys.is_none_or(|keys| keys.is_empty() || self.terms_source(row).tests_more_than(keys))
    }

    /// Whether a report or an adjustment cannot stand in for lost keys: its own may be incomplete, or from before the loss.
    #[cold]
    pub(super) fn may_differ_from_lost_keys(&self, row: &PolicyRow, charge: &Charge) -> bool {
        charge.time().is_some() || self.may_omit_keys(row, charge)
    }

    /// For the latest changes of a policy and its overrides. Returns whether any mark is new.
    pub fn mark_if_change_needs_keys(&self, policy: PolicyId, account: &mut Account, book: &AccountBook) -> bool {
        let lag = self.plan_lag.get().filter(|lag| lag.has_changed(policy) && !account.has_ended_before(lag));
        let Some((lag, row)) = lag.zip(self.table.row(policy)) else { return false };
        let has_lost_keys = self.has_lost_latest_keys(policy, account, book);
        let mut has_new_mark = false;
        for tally in account.stored_periods().filter(|tally| tally.end() > lag.since()) {
            let lacks_keys =
                tally.keys(account.keys()).is_none() || (has_lost_keys && tally.number() == account.newest().number());
            if lacks_keys && self.has_tested_other_keys(row, account, &tally, lag.since(), lag.revision) {
                has_new_mark |= account.mark_unknown_keys(tally.number());
            }
        }
        has_new_mark
    }

    /// Whether an override has tested more than the values of an account's client, between a date and the end of its period.
    pub(super) fn has_tested_other_keys(
        &self,
        row: &PolicyRow,
        account: &Account,
        tally: &Tally,
        since: u64,
        earlier_revision: u64,
    ) -> bool {
        let viewpoint = Viewpoint { reached: self.account_clock().reached(), earlier_revision };
        let last = tally.end().saturating_sub(1).min(viewpoint.reached);
        let since = since.min(last);
        let untested_since = self.overrides.other_keys_untested_since(row, since..=last, viewpoint);
        untested_since.is_none_or(|date| date > since) || self.terms_source(row).lacks_an_end(&account.client_values())
    }
}
