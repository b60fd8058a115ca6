//! Gives an account the changes of its plan that it has [missed](crate::tables::accounts::PlanLag), each at its own date.
//! Its bill is then the same as without an outage, and however late the pass reaches it. All dates are in seconds.

use std::iter::once;

use super::DecisionContext;
use super::terms::{TermsSource, entries_of};
use crate::log::command::CounterId;
use crate::log::spending::AccountKeys;
use crate::policy::conditions::KeyValue;
use crate::policy::{PolicyId, long_value};
use crate::tables::accounts::cover::PeriodPlan;
use crate::tables::accounts::{Account, AccountBook, Lag, Tally};
use crate::tables::override_table::Viewpoint;

/// Only the latest changes are replayed, so that decisions stay fast. The stored plan lasts until the first of them.
const CHANGES_MAX: usize = 16;

/// A plan with the date at which it began. `None` if the one before stays, as under an exemption.
type Step = (u64, Option<PeriodPlan>);

impl<'a> DecisionContext<'a> {
    /// The account in a counter of this policy, with its book. It has [caught up](Self::catch_up).
    pub fn account_with_book(&self, policy: PolicyId, id: CounterId) -> Option<(Account, &'a AccountBook)> {
        let (mut account, book) = self.account_as_stored(policy, id)?;
        self.catch_up(policy, &mut account, book);
        Some((account, book))
    }

    pub fn account_as_stored(&self, policy: PolicyId, id: CounterId) -> Option<(Account, &'a AccountBook)> {
        Account::read(id, &self.counters.get(id, policy)?, &self.table.row(policy)?.books, self.account_clock())
    }

    /// Must precede every change of a stored account. A second call changes nothing.
    #[inline(always)]
    pub fn catch_up(&self, policy: PolicyId, account: &mut Account, book: &AccountBook) {
        if let Some(lag) = self.plan_lag.get() {
            self.replay_plans(policy, account, book, lag);
        }
    }

    /// `None` if the account has missed nothing.
    #[cold]
    fn replay_plans(&self, policy: PolicyId, account: &mut Account, book: &AccountBook, lag: &Lag) -> Option<()> {
        let source = self.terms_source(self.table.row(policy)?);
        let last = self.last_missed_second(source, account, book, lag)?;
        let client = account.client_values();
        let none = AccountKeys::default();
        let known = account.newest().keys(account.keys());
        let entries = entries_of(book, &client, known.or_else(|| (!source.lacks_an_end(&client)).then_some(&none))?);
        let steps = self.steps(source, account, book, &entries, lag, last)?;
        // An account that was created or written during the lag has one of the later plans already.
        let stored = steps.iter().position(|(_, plan)| *plan == Some(account.newest().plan()));
        // Otherwise its plan may depend on the end of a long value, or on a key that the policy has begun to count by.
        if stored.is_none() && known.is_none() && (book.is_retired() || client.matched().any(long_value::lacks_end)) {
            return None;
        }
        // After an exemption it may have any plan, also one that only returns later.
        let is_known_before = steps.first()?.1.is_some();
        for (date, plan) in steps.into_iter().skip(stored.filter(|_| is_known_before).unwrap_or(0) + 1) {
            if let Some(plan) = plan {
                account.replace_plan(plan, Some(date), self.account_clock());
            }
        }
        Some(())
    }

    /// The last second whose plan the newest period must take from the history, if there is one.
    fn last_missed_second(
        &self,
        source: TermsSource<'_>,
        account: &Account,
        book: &AccountBook,
        lag: &Lag,
    ) -> Option<u64> {
        let clock = self.account_clock();
        if book.calendar.is_none() || account.has_ended_before(lag) {
            return None;
        }
        let mut end = if account.has_ended(clock) {
            account.newest().end()
        } else {
            // Without a confirmed date, no override expires.
            let awaited = self.overrides.next_expiry().filter(|_| self.date.at(self.now).is_none());
            awaited.map_or(clock.today, |expiry| expiry.min(clock.today)).seconds()
        };
        if book.is_retired() {
            end = end.min(self.overrides.history().policy_changes(source.row.key, lag.since()).next_back()?);
        }
        (lag.since() < end).then(|| end - 1)
    }

    /// The plan before the lag, that after each change up to the `last` second, and the one that the period must have.
    fn steps(
        &self,
        source: TermsSource<'_>,
        account: &Account,
        book: &AccountBook,
        entries: &[KeyValue],
        lag: &Lag,
        last: u64,
    ) -> Option<Vec<Step>> {
        let clock = self.account_clock();
        let key = source.row.key;
        let viewpoint = Viewpoint { reached: clock.reached(), earlier_revision: lag.revision };
        // Without its keys, an account keeps its plan for as long as any override tests such keys.
        let sure_since = match account.newest().keys(account.keys()) {
            Some(_) => 0,
            None => self.overrides.other_keys_untested_since(source.row, lag.since()..=last, viewpoint)?,
        };
        let horizon = self.overrides.history().earliest_horizon(key, entries).max(sure_since);
        if horizon > last {
            return None;
        }
        let plan_at = |time| source.plan_in_history(book, entries, time, viewpoint);
        let mut changes = self.overrides.changes(key, entries, lag.since()..=last, viewpoint, self.level);
        let known_since = account.newest().plan_since().max(account.keys_since()).max(sure_since);
        let latest = if account.has_ended(clock) || book.is_retired() {
            (last, plan_at(last))
        } else if known_since <= last {
            (clock.today.seconds(), source.resolve(account, book).selection.map(|it| PeriodPlan::of(&it.limit)))
        } else {
            return None;
        };
        if changes.is_empty() && latest.1 == Some(account.newest().plan()) {
            return None;
        }
        // A forgotten change gets this date too. A report for the time in doubt is then refused, and not covered by a guess.
        changes.insert(lag.since());
        let mut dates: Vec<_> = changes.into_iter().map(|date| date.max(known_since.min(last))).collect();
        dates.dedup();
        let dates = &dates[dates.len().saturating_sub(CHANGES_MAX)..];
        let before = dates.first()?.checked_sub(1).filter(|time| *time >= horizon).and_then(plan_at);
        let between = dates.iter().map(|date| (*date, plan_at(horizon.max(*date))));
        Some(once((0, before)).chain(between).chain([latest]).collect())
    }

    /// The ends of an account's periods that may have an outdated plan for good, because the history has lost their rules.
    pub fn ends_with_forgotten_plans(&self, policy: PolicyId, id: CounterId) -> Vec<u64> {
        let clock = self.account_clock();
        let ends = self.plan_lag.get().map(|lag| lag.ends(clock)).filter(|ends| ends.first <= ends.last);
        let Some((ends, row)) = ends.zip(self.table.row(policy)) else { return Vec::new() };
        let Some((account, book)) = self.account_as_stored(policy, id) else { return Vec::new() };
        let is_forgotten = |tally: &Tally| {
            let keys = tally.keys(account.keys()).cloned().unwrap_or_default();
            let entries = entries_of(book, &account.client_values(), &keys);
            tally.end() <= self.overrides.history().earliest_horizon(row.key, &entries)
        };
        let ended = account.ended(book, clock).into_iter().filter(|tally| ends.contains(tally.end()));
        ended.filter(is_forgotten).map(|tally| tally.end()).collect()
    }
}
