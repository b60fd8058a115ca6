//! Finds the period and the plan of a report or an adjustment that has a time.

use super::DecisionContext;
use super::new_part::NewAccountPart;
use super::opening::{OpenAccount, has_older_keys};
use super::terms::entries_of;
use crate::base::date::SpentAt;
use crate::log::command::Charge;
use crate::log::outcome::PlanForgotten;
use crate::log::spending::AccountKeys;
use crate::policy::Enforcement;
use crate::policy::calendar::Bounds;
use crate::tables::accounts::cover::PeriodPlan;
use crate::tables::accounts::{PastTerms, PeriodId};
use crate::tables::policy_table::PolicyRow;

/// Where a time lies in an account.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    Open,
    /// In a period that is not final yet.
    Ended(PeriodId),
    /// In a final period, or in one that can no longer be created. Also while [`OpenAccount::unresolved`] asks for its bounds.
    Final,
}

impl DecisionContext<'_> {
    /// Creates the period if necessary.
    pub fn place(&self, row: &PolicyRow, charge: &Charge, open: &mut OpenAccount<'_>) -> Placement {
        let placement = self.find_period(row, charge, open);
        let period = match placement {
            Placement::Open => {
                (open.is_plan_guessed || open.account.keys().is_none()).then(|| open.account.newest_id())
            }
            Placement::Ended(period) => Some(period),
            Placement::Final => None,
        };
        if let Some((period, time)) = period.zip(charge.time()) {
            self.mark_if_request_needs_keys(row, open, period, time.seconds());
        }
        placement
    }

    fn find_period(&self, row: &PolicyRow, charge: &Charge, open: &mut OpenAccount<'_>) -> Placement {
        let clock = self.account_clock();
        let book = open.book;
        let before = open.account.newest().start().min(clock.today.seconds());
        let Some(time) = charge.time().filter(|time| book.calendar.is_some() && time.seconds() < before) else {
            return Placement::Open;
        };
        match open.account.ended_period_at(time.seconds(), book, clock) {
            Some((tally, true)) => Placement::Ended(open.account.id_of(&tally)),
            Some((_, false)) => Placement::Final,
            None => self.create_previous(row, charge, open).map_or(Placement::Final, Placement::Ended),
        }
    }

    fn create_previous(&self, row: &PolicyRow, charge: &Charge, open: &mut OpenAccount<'_>) -> Option<PeriodId> {
        let clock = self.account_clock();
        let book = open.book;
        let time = charge.time()?;
        let longest = book.calendar.as_ref()?.period.longest_seconds();
        let room = open.account.room_for_previous(book, clock).filter(|room| room.end <= time.seconds() + longest)?;
        let source = self.terms_source(row);
        let client = open.account.client_values();
        let present = source.resolve(&open.account, book);
        let calendar = present.selection.and_then(|it| it.limit.calendar).or_else(|| book.calendar.clone())?;
        let Some(bounds) = charge.other_period(&calendar, time.date()) else {
            // An account asks for one calendar at a time.
            open.unresolved.get_or_insert(calendar);
            return None;
        };
        let older = self.older_keys(charge, open).and_then(|keys| {
            let plan = PeriodPlan::of(&source.select(book, &client, &keys)?.limit);
            Some(PastTerms { plan, keys: Some(keys) })
        });
        let mut terms = older.unwrap_or_else(|| PastTerms { plan: present.plan, keys: open.account.keys().cloned() });
        // Like a stored period, it has the plan of its last second, and not a deal that has begun since.
        if let Some(keys) = terms.keys.as_ref().filter(|_| self.level.catches_up_plans()) {
            let last = self.offered_plan(row, charge, open, keys, room.end.saturating_sub(1));
            terms.plan = last.ok().flatten().unwrap_or(terms.plan);
        }
        let bounds =
            (bounds.end >= room.end).then_some(Bounds { start: bounds.start.max(room.start), end: room.end })?;
        let id = open.account.add_previous(bounds, time.seconds(), terms, book, clock)?;
        if !open.new_part.is_new_account() && open.new_part != NewAccountPart::End {
            open.new_part = NewAccountPart::Period;
        }
        Some(id)
    }

    /// The keys of a request from before the account's present ones, if they are others.
    fn older_keys(&self, charge: &Charge, open: &OpenAccount<'_>) -> Option<AccountKeys> {
        let present = open.account.keys().filter(|_| has_older_keys(charge, &open.account, self.account_clock()))?;
        charge.terms()?.keys.as_ref()?.merged_with(present).filter(|keys| keys != present)
    }

    /// The plan that these keys selected at an earlier time, together with the request's keys that only earlier overrides test.
    fn offered_plan(
        &self,
        row: &PolicyRow,
        charge: &Charge,
        open: &OpenAccount<'_>,
        keys: &AccountKeys,
        time: u64,
    ) -> Result<Option<PeriodPlan>, PlanForgotten> {
        let Some(terms) = charge.terms() else { return Ok(None) };
        let all = terms.past_keys.as_ref().and_then(|past| past.merged_with(keys));
        let entries = entries_of(open.book, &open.account.client_values(), all.as_ref().unwrap_or(keys));
        self.terms_source(row).plan_at(open.book, &entries, time, self.account_clock().reached())
    }

    /// The limit of another plan that may cover a report in this period: the one that the period had at the report's time, the one
    /// that a request with its keys would have got then, or the one that they select now, whichever is highest.
    /// Use from before a downgrade is no overage because it arrives after it.
    ///
    /// Fails if a forgotten plan may have covered more of the `amount`. A shadow policy must not keep others from billing it.
    pub(super) fn plan_at_time(
        &self,
        row: &PolicyRow,
        charge: &Charge,
        open: &OpenAccount<'_>,
        period: PeriodId,
        amount: u64,
    ) -> Result<Option<u64>, PlanForgotten> {
        let Some(tally) = open.account.period(period).filter(|tally| !tally.is_balance()) else { return Ok(None) };
        let plan_of = |keys: AccountKeys| {
            let selection = self.terms_source(row).select(open.book, &open.account.client_values(), &keys)?;
            Some(selection.limit.limit)
        };
        if !self.level.remembers_former_plans() {
            return Ok(self.older_keys(charge, open).and_then(plan_of).map(|it| it.min(tally.highest_charged_plan())));
        }
        let Some(time) = charge.time().map(SpentAt::seconds) else { return Ok(None) };
        let reached = self.account_clock().reached();
        let former = tally.former_plan_at(time, reached);
        let known = tally.keys(open.account.keys());
        // What the period's own keys select today may have begun after the period, as a deal for this client does.
        let is_due_to_report = |limit: &u64| Some(*limit) > plan_of(known.cloned().unwrap_or_default());
        let other = other_keys(charge, known);
        let keys = other.as_ref().or(known);
        let by_rules = keys.map_or(Ok(None), |keys| self.offered_plan(row, charge, open, keys, time));
        let without_history = former.max(other.and_then(plan_of).filter(is_due_to_report));
        // An open reservation may be settled with more than it has reserved.
        let fits = open.account.open_charges(&tally, self.account_clock()).all.count == 0
            && tally.total() + u128::from(amount) <= tally.plan().limit.max(without_history.unwrap_or(0)).into();
        match by_rules {
            Ok(plan) => Ok(without_history.max(plan.map(|it| it.limit).filter(|limit| *limit > tally.plan().limit))),
            Err(_) if fits || row.policy.enforcement == Enforcement::Shadow => Ok(without_history),
            Err(forgotten) => Err(forgotten),
        }
    }
}

/// The keys of a period with those of a report, if that changes them.
fn other_keys(charge: &Charge, of_period: Option<&AccountKeys>) -> Option<AccountKeys> {
    let own = charge.terms()?.keys.as_ref().filter(|own| !own.is_empty())?;
    match of_period {
        Some(known) => own.merged_with(known).filter(|merged| merged != known),
        None => Some(own.clone()),
    }
}
