//! Finds the plan of an account without a request, from the keys that it remembers and the values of its client.

use smallvec::SmallVec;

use super::DecisionContext;
use crate::base::date::Date;
use crate::base::level::Level;
use crate::log::outcome::PlanForgotten;
use crate::log::spending::{AccountKeys, ClientValues};
use crate::policy::conditions::{KeyValue, Specificity};
use crate::policy::long_value;
use crate::policy::quota_override::Overridden;
use crate::policy::{Limit, Policy};
use crate::tables::accounts::cover::PeriodPlan;
use crate::tables::accounts::{Account, AccountBook, AccountClock};
use crate::tables::override_table::{OverrideTable, Viewpoint};
use crate::tables::policy_table::PolicyRow;

/// A policy with all its overrides.
#[derive(Clone, Copy)]
pub(crate) struct TermsSource<'a> {
    pub row: &'a PolicyRow,
    pub overrides: &'a OverrideTable,
    pub level: Level,
    /// If set, only the overrides that last beyond this date count.
    pub after: Option<Date>,
}

/// The override that some keys select, and a limit as it states it.
pub(crate) struct Selection {
    pub overridden: Overridden,
    pub limit: Limit,
}

/// The terms that an account has now.
pub(crate) struct AccountTerms {
    pub plan: PeriodPlan,
    /// `None` if its stored plan stays.
    pub selection: Option<Selection>,
}

impl<'a> DecisionContext<'a> {
    pub fn terms_source<'r>(&self, row: &'r PolicyRow) -> TermsSource<'r>
    where
        'a: 'r,
    {
        TermsSource { row, overrides: self.overrides, level: self.level, after: None }
    }
}

impl TermsSource<'_> {
    /// Gives the newest period of an account the plan that its keys select now, unless it has ended. Returns the name of the
    /// override that sets it.
    pub fn refresh(&self, account: &mut Account, book: &AccountBook, clock: AccountClock<'_>) -> Option<String> {
        self.name_of(self.update(account, book, clock)?)
    }

    /// The same without the name, which takes longer than the rest.
    pub fn update(&self, account: &mut Account, book: &AccountBook, clock: AccountClock<'_>) -> Option<Overridden> {
        if !self.level.remembers_terms() || book.is_retired() || account.has_ended(clock) {
            return None;
        }
        let AccountTerms { plan, selection } = self.resolve(account, book);
        account.set_plan(plan, clock);
        selection.map(|selection| selection.overridden)
    }

    pub fn name_of(&self, overridden: Overridden) -> Option<String> {
        match overridden {
            Overridden::None => None,
            Overridden::Inline(index) => Some(format!("overrides[{index}]")),
            Overridden::Object(id) => self.overrides.definition(id).map(|definition| definition.name.name),
        }
    }

    /// The stored plan stays if the account's keys select an exemption, or if it does not know all that overrides test.
    pub fn resolve(&self, account: &Account, book: &AccountBook) -> AccountTerms {
        let client = account.client_values();
        let none = AccountKeys::default();
        let newest = account.newest();
        let keys = account.keys().or_else(|| self.needs_only(&client).then_some(&none));
        let selection = keys.and_then(|keys| self.select(book, &client, keys));
        let mut plan = selection.as_ref().map_or(newest.plan(), |selection| PeriodPlan::of(&selection.limit));
        if book.calendar.is_none() {
            plan.limit = newest.plan().limit;
        }
        AccountTerms { plan, selection }
    }

    /// Whether the values of a client have all that overrides test.
    fn needs_only(&self, client: &ClientValues) -> bool {
        !self.tests_other_keys() && !self.lacks_an_end(client)
    }

    /// Whether an override may test the end of a long value, which an old account has not stored.
    pub fn lacks_an_end(&self, client: &ClientValues) -> bool {
        self.has_overrides() && client.matched().any(long_value::lacks_end)
    }

    fn has_overrides(&self) -> bool {
        !self.row.policy.overrides.is_empty() || self.overrides.revision_of(self.row) > 0
    }

    /// Whether an override tests a key that accounts must remember, because their client's values do not include it.
    pub fn tests_other_keys(&self) -> bool {
        self.row.splits_counters || self.overrides.splits_counters(self.row)
    }

    /// Whether an override tests a key that is neither among these nor among the values of a client.
    pub fn tests_more_than(&self, keys: &AccountKeys) -> bool {
        let policy = &self.row.policy;
        let is_missing = |key: &str| !policy.counts_each_value(key) && keys.iter().all(|(own, _)| own != key);
        let mut inline = policy.overrides.iter().flat_map(|inline| &inline.matches);
        inline.any(|condition| is_missing(&condition.key)) || self.overrides.tests_more_than(self.row, keys)
    }

    /// What a request of this client with these keys would be matched with. `None` for an exemption.
    pub fn select(&self, book: &AccountBook, client: &ClientValues, keys: &AccountKeys) -> Option<Selection> {
        let overridden = self.override_for(book, client, keys);
        let plan = self.overrides.plan(self.row, overridden)?;
        let limit = plan.stated().iter().find(|limit| *limit.name == *book.name)?.clone();
        Some(Selection { overridden, limit })
    }

    /// The plan that a request with these entries would have had at an earlier time, in seconds. `None` if it was exempt, or counted
    /// something else then.
    pub fn plan_at(
        &self,
        book: &AccountBook,
        entries: &[KeyValue],
        time: u64,
        reached: u64,
    ) -> Result<Option<PeriodPlan>, PlanForgotten> {
        let horizon = self.overrides.history().horizon(self.row.key, entries, reached);
        if time < horizon {
            return Err(PlanForgotten { horizon: Date::from_seconds(horizon) });
        }
        Ok(self.plan_in_history(book, entries, time, Viewpoint { reached, earlier_revision: 0 }))
    }

    /// The same for a caller that has checked the horizon.
    pub fn plan_in_history(
        &self,
        book: &AccountBook,
        entries: &[KeyValue],
        time: u64,
        viewpoint: Viewpoint,
    ) -> Option<PeriodPlan> {
        let rules = self.overrides.rules_at(self.row, time, viewpoint)?;
        let inline = best_inline(rules.policy, entries, self.level);
        let object = rules.best_object(entries, self.level).filter(|(rank, _)| outranks(*rank, inline));
        let limits = match (&object, inline.and_then(|(_, index)| rules.policy.overrides.get(usize::from(index)))) {
            (Some((_, limits)), _) => limits,
            (None, Some(inline)) => &inline.limits,
            (None, None) => &rules.policy.limits,
        };
        limits.iter().find(|limit| book.is_of(limit, &rules.policy.count_by)).map(PeriodPlan::of)
    }

    /// Whether the client of an account may get another override without the keys that it remembers.
    pub fn needs_keys(&self, account: &Account, book: &AccountBook) -> bool {
        let client = account.client_values();
        let override_for = |keys: &AccountKeys| self.override_for(book, &client, keys);
        let select_an_override = |keys| override_for(keys) != override_for(&AccountKeys::default());
        let sure_keys = account.keys().filter(|_| !account.are_keys_guessed());
        sure_keys.map_or_else(|| self.tests_other_keys(), select_an_override)
    }

    fn override_for(&self, book: &AccountBook, client: &ClientValues, keys: &AccountKeys) -> Overridden {
        if !self.has_overrides() {
            return Overridden::None;
        }
        let entries = &entries_of(book, client, keys);
        let inline = best_inline(&self.row.policy, entries, self.level);
        let has_objects = self.overrides.revision_of(self.row) > 0;
        let object = has_objects.then(|| self.overrides.best(self.row, entries, self.after, self.level)).flatten();
        match object.filter(|(rank, ..)| outranks(*rank, inline)) {
            Some((_, id, _)) => Overridden::Object(id),
            None => inline.map_or(Overridden::None, |(_, index)| Overridden::Inline(index)),
        }
    }
}

pub(super) fn entries_of(book: &AccountBook, client: &ClientValues, keys: &AccountKeys) -> SmallVec<KeyValue, 4> {
    // The keys come first, because they have the whole address where the client has its network.
    let entries = keys.iter().chain(book.keys.iter().map(String::as_str).zip(client.matched()));
    entries.map(|(key, value)| (key.into(), value.into())).collect()
}

/// The inline override with the highest precedence that matches, the first among equals.
fn best_inline(policy: &Policy, entries: &[KeyValue], level: Level) -> Option<(Specificity, u16)> {
    let ranked = policy.overrides.iter().zip(0..=u16::MAX).filter_map(|(inline, index)| {
        Specificity::of(&inline.matches, inline.priority, entries, level).map(|rank| (rank, index))
    });
    ranked.reduce(|best, other| if other.0 > best.0 { other } else { best })
}

/// An inline override wins a tie with an object.
fn outranks(object: Specificity, inline: Option<(Specificity, u16)>) -> bool {
    inline.is_none_or(|(rank, _)| object > rank)
}
