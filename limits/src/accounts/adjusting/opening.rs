//! Finds the accounts that an adjustment writes. It names one limit, but a new client gets the accounts of all limits together, and
//! all accounts of a client get the adjustment's keys.

use crate::accounts::draft::{AccountWrite, Draft};
use crate::decide::{AccountTarget, Placement, Purpose};
use crate::log::accounts::{AccountOutcome, Adjust, AdjustRefusal};
use crate::log::command::CounterId;
use crate::policy::calendar::Calendar;
use crate::state::ReplicatedState;
use crate::tables::accounts::PeriodId;
use crate::tables::policy_table::PolicyRow;

#[derive(Default)]
pub(super) struct ClientAccounts<'a> {
    /// `None` if the named limit has no accounts, or if its period needs a missing calendar.
    pub target: Option<Target<'a>>,
    /// The client's other accounts, in the order of their limits.
    pub writes: Vec<AccountWrite>,
    /// What those add to the policy's share of the counters.
    pub growth: u64,
    /// The accounts that would begin a period whose bounds the command lacks. Only nodes compute bounds from time zones, so the node
    /// must send the command again with them.
    pub missing_calendars: Vec<(CounterId, Calendar)>,
}

/// The account of the limit that the adjustment names.
pub(super) struct Target<'a> {
    pub draft: Draft<'a>,
    /// The one that contains the adjustment's `time`, or else the open one.
    pub period: PeriodId,
    /// What the account takes of the policy's share so far.
    pub stored_weight: u64,
    /// Its place among [`ClientAccounts::writes`].
    pub position: usize,
}

pub(super) fn open_accounts<'a>(
    state: &'a ReplicatedState,
    row: &'a PolicyRow,
    adjust: &Adjust,
) -> Result<ClientAccounts<'a>, AccountOutcome> {
    let context = state.decision_context(state.now);
    let charge = &adjust.charge;
    let mut accounts = ClientAccounts::default();
    for (limit, id) in context.limits_of(row, charge) {
        let target = AccountTarget { row, charge, limit: &limit, id };
        let Some(mut open) = context.open_account(target, Purpose::Adjust) else { continue };
        if open.is_corrupt {
            return Err(AccountOutcome::NoAccounts);
        }
        let book = open.book;
        let stored_weight = open.weight;
        let placement = (limit.name == adjust.limit).then(|| context.place(row, charge, &mut open));
        let may_be_stale = open.needs_refresh || context.may_have_stale_plan(charge);
        let draft_of = |account| Draft::new(state, charge.policy, account, book).with_stale_plan(may_be_stale);
        if let Some(placement) = placement {
            let period = match placement {
                Placement::Open => Some(open.account.newest_id()),
                Placement::Ended(period) => Some(period),
                Placement::Final if open.unresolved.is_some() => None,
                Placement::Final => return Err(AccountOutcome::Refused(AdjustRefusal::FinalPeriod)),
            };
            accounts.missing_calendars.extend(open.unresolved.map(|calendar| (id, calendar)));
            let draft = draft_of(open.account).with_new_part(open.new_part);
            let position = accounts.writes.len();
            accounts.target = period.map(|period| Target { draft, period, stored_weight, position });
        } else if open.new_part.is_new_account() {
            accounts.missing_calendars.extend(open.unresolved.map(|calendar| (id, calendar)));
            accounts.add_other(draft_of(open.account).with_new_part(open.new_part), stored_weight);
        } else if charge.terms().is_some()
            && let Some(account) = context.without_new_period(row, charge, open)
        {
            accounts.add_other(draft_of(account), stored_weight);
        }
    }
    Ok(accounts)
}

impl ClientAccounts<'_> {
    fn add_other(&mut self, draft: Draft<'_>, stored_weight: u64) {
        let write = draft.finish();
        self.growth += write.weight().saturating_sub(stored_weight);
        self.writes.push(write);
    }
}
