//! Evaluates a charge on a counter that is an [account](crate::tables::accounts).

use super::DecisionContext;
use super::demand::{Admission, Demand};
use super::writes::{Write, Writes};
use crate::base::date::Date;
use crate::log::command::{Charge, CounterId};
use crate::log::outcome::{LimitState, Total};
use crate::log::spending::ClientValues;
use crate::policy::{Enforcement, Limit, Overdraft};
use crate::tables::accounts::{Account, AccountClock, Book, Tally, saturated};
use crate::tables::algorithm::CounterValue;
use crate::tables::algorithm::calendar_window::OpenWindow;
use crate::tables::counters::Label;
use crate::tables::policy_table::PolicyRow;

/// An account whose newest period is the one that a request charges.
pub(crate) struct OpenAccount<'a> {
    pub account: Account,
    pub book: &'a Book,
    /// Whether it is not stored yet.
    pub is_new: bool,
    /// Whether its newest period is not stored yet.
    pub has_new_period: bool,
    /// The weight of the counter that is stored under its id; 0 if there is none.
    pub weight: u64,
}

impl<'a> DecisionContext<'a> {
    pub fn account_clock(&self) -> AccountClock<'a> {
        let today = self.date.estimate(self.now).unwrap_or_default();
        AccountClock { now: self.now, today, peaks: &self.register.peaks, open: &self.reservations.charges.open }
    }

    /// The account that a charge has for a limit, or would get. `None` if the limit counts without accounts.
    #[inline]
    pub fn open_account<'r>(
        &self,
        row: &'r PolicyRow,
        charge: &Charge,
        limit: &Limit,
        id: CounterId,
    ) -> Option<OpenAccount<'r>> {
        let book = row.books.of_limit(&limit.name, self.now)?;
        let (stored, clock) = (self.counters.get(id, charge.policy), self.account_clock());
        let weight = stored.as_ref().map_or(0, CounterValue::weight);
        // Only a shadow policy gets here without a confirmed date.
        let present = charge.period_of(&row.policy, limit).filter(|bounds| bounds.contains(clock.today));
        if let Some((mut account, _)) = stored.as_ref().and_then(|value| Account::read(id, value, &row.books, clock)) {
            let number = account.newest().number;
            if let Some(calendar) = &limit.calendar {
                let present =
                    present.map_or_else(|| (account.estimate_period(calendar, clock), false), |it| (it, true));
                account.enter(present, calendar, book, clock);
            }
            let has_new_period = account.newest().number != number;
            return Some(OpenAccount { account, book, is_new: false, has_new_period, weight });
        }
        row.policy.options.accounts.as_ref()?;
        let nobody = ClientValues::default();
        let client = charge.resolved.spending.as_ref().map_or(&nobody, |spending| &spending.client);
        let mut account = Account::new(id, (book, self.register.opened), client, limit.limit, clock);
        if let Some(calendar) = &limit.calendar {
            let mut bounds = present?;
            // An idle account that awaits the sweep has billed its hits. As a window they would count again once the date is set back.
            let counter = stored.filter(|value| !Account::decode(id, value).is_some_and(|gone| gone.is_in(book)));
            let window = OpenWindow::by_estimate(counter.as_ref(), (limit, calendar), bounds, (self.now, self.date));
            bounds.end = window.end().unwrap_or(bounds.end);
            account.begin_first((bounds, calendar), window.counter.as_ref(), clock);
        }
        Some(OpenAccount { account, book, is_new: true, has_new_period: true, weight })
    }

    /// The same with the limit that applies to the charge, whatever limit the request itself sets. Also returns whether it has
    /// set one.
    #[inline]
    fn charged_account<'r>(
        &self,
        row: &'r PolicyRow,
        charge: &Charge,
        limit: &Limit,
        id: CounterId,
    ) -> Option<(OpenAccount<'r>, bool)> {
        let mut open = self.open_account(row, charge, limit, id)?;
        let is_given = charge.given.is_some_and(|given| given.replaces(limit));
        let stated = || {
            let limits = self.overrides.stated_limits(row, charge.resolved.overridden)?;
            limits.iter().find(|it| it.name == limit.name).map(|it| it.limit)
        };
        if limit.calendar.is_some() {
            let limit = if is_given { stated()? } else { limit.limit };
            open.account.set_newest(Tally { limit, ..*open.account.newest() });
        }
        Some((open, is_given))
    }

    /// Like [`Self::charge_hits`]. `None` if the limit counts without accounts.
    pub(super) fn charge_account(
        &self,
        (row, charge): (&PolicyRow, &Charge),
        (limit, id): (&Limit, CounterId),
        Demand { hits, admission }: Demand,
        may_repeat: bool,
        writes: &mut Writes,
    ) -> Option<LimitState> {
        let (OpenAccount { mut account, book, is_new, weight, .. }, is_given) =
            self.charged_account(row, charge, limit, id)?;
        let (clock, before, earlier) = (self.account_clock(), *account.newest(), writes.get(id));
        let (is_skipped, was_charged) = (is_given || hits < 0, earlier.is_some_and(|write| write.charged.is_some()));
        // A charge that only reads has no name with it.
        if is_new && let Some(first) = earlier.and_then(|write| Account::decode(id, write.charged.as_ref()?)) {
            account.name_like(&first);
        }
        let amount = hits.max(0).saturating_add(earlier.map_or(0, |write| write.hits));
        let needed = match admission {
            Admission::Checked(Overdraft::Allow) if hits >= 0 => 1,
            Admission::Checked(_) if hits > 0 => amount,
            Admission::Checked(_) | Admission::Unchecked => 0,
        };
        let (exceeded, mut charged) = (needed > before.left().max(0), None);
        // A shadow policy denies nothing, so what it would deny was spent.
        let is_counted = !exceeded || row.policy.enforcement == Enforcement::Shadow;
        let mut after = before;
        if is_counted && account.has_name() && (was_charged || self.reserve.is_some() || charge.spends_in(&row.policy))
        {
            let used = account.used(&before, clock);
            after.rearm(used);
            after.charge(amount.unsigned_abs());
            let thresholds = row.policy.options.accounts.as_ref().map_or(&[][..], |options| &options.thresholds);
            if !thresholds.is_empty()
                && after.due(thresholds, used.saturating_add(amount.unsigned_abs())).next().is_some()
            {
                writes.accounts.announced.push((charge.policy, id, account.id_of(&after)));
            }
            writes.accounts.has_new |= is_new;
            account.set_newest(after);
            charged = Some(account.store(book));
        }
        let (policy, algorithm, label) = (charge.policy, limit.algorithm, Label::of(&limit.name, limit.algorithm));
        let write = Write { charged, id, policy, algorithm, label, hits: amount, forgiven: 0, weight, repeated: false };
        writes.put(write, may_repeat);
        let state = state_of(if exceeded { &before } else { &after }, is_skipped, clock);
        // The next period has no grants, and a `Balance` has no next period.
        let fits_later = before.end > 0 && needed.unsigned_abs() <= before.limit;
        let retry_ns = if fits_later { state.reset_ns } else { u64::MAX };
        Some(if exceeded { LimitState { retry_ns, exceeded, ..state } } else { state })
    }

    /// Like [`Self::hits_state`]. `None` if the limit counts without accounts.
    pub(super) fn account_state(
        &self,
        charge: &Charge,
        limit: &Limit,
        id: CounterId,
        writes: Option<&Writes>,
    ) -> Option<LimitState> {
        let row = self.table.row(charge.policy).filter(|row| !row.books.is_empty())?;
        let (OpenAccount { account, .. }, is_given) = self.charged_account(row, charge, limit, id)?;
        let written = writes.and_then(|writes| Account::decode(id, writes.charged(id)?));
        let tally = Tally { total: written.as_ref().unwrap_or(&account).newest().total, ..*account.newest() };
        Some(state_of(&tally, is_given || (charge.hits < 0 && limit.unit.is_none()), self.account_clock()))
    }
}

fn state_of(tally: &Tally, is_skipped: bool, clock: AccountClock<'_>) -> LimitState {
    let left_ns = Date::from_seconds(tally.end).0.saturating_sub(clock.today.0);
    let total = Total::OfAccount {
        used: saturated(tally.total),
        allowance: tally.allowance().max(0).unsigned_abs(),
        is_skipped,
    };
    LimitState { remaining: tally.left().max(0).unsigned_abs(), reset_ns: left_ns, total, ..LimitState::default() }
        .ending_at(tally.end)
}
