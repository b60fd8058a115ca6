//! Finds the account that a request charges or adjusts, and gives it the request's period, keys and plan. Writes nothing.

use super::DecisionContext;
use super::latest_keys::LatestKeys;
use super::new_part::NewAccountPart;
use super::terms::AccountTerms;
use crate::base::date::SpentAt;
use crate::log::command::{Charge, CounterId};
use crate::log::resolved::Resolved;
use crate::log::spending::{AccountKeys, ClientValues, Spending};
use crate::policy::calendar::{Bounds, Calendar};
use crate::policy::quota_override::Overridden;
use crate::policy::{Limit, PolicyId};
use crate::tables::accounts::cover::PeriodPlan;
use crate::tables::accounts::{Account, AccountBook, AccountClock, PeriodId};
use crate::tables::algorithm::CounterValue;
use crate::tables::algorithm::calendar_window::{self, OpenWindow};
use crate::tables::policy_table::PolicyRow;

/// What a request does to an account.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It begins no period.
    Ask,
    Spend,
    Adjust,
}

/// One limit of a charge, with its counter.
#[derive(Clone, Copy)]
pub(crate) struct AccountTarget<'row, 'a> {
    pub row: &'row PolicyRow,
    pub charge: &'a Charge,
    pub limit: &'a Limit,
    pub id: CounterId,
}

/// An account that is not stored yet.
struct NewAccount {
    account: Account,
    /// The calendar that inherited keys select, if it is not the request's own.
    other_calendar: Option<Calendar>,
    /// See [`OpenAccount::has_new_keys`].
    has_new_keys: bool,
    /// See [`OpenAccount::is_plan_guessed`].
    is_plan_guessed: bool,
}

/// An account whose newest period is the one that a request charges.
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct OpenAccount<'a> {
    pub account: Account,
    pub book: &'a AccountBook,
    pub new_part: NewAccountPart,
    /// The weight of the counter that is stored under its id; 0 if there is none.
    pub weight: u64,
    /// Whether it is new, and has other keys than the client's latest account. It is then stored even without a charge if there is room,
    /// because that account may be retired, and so unable to take them.
    pub has_new_keys: bool,
    /// The calendar of a period that it has just begun, if the request [lacks its bounds](crate::OtherCalendars). That period must
    /// not be stored.
    pub unresolved: Option<Calendar>,
    /// Whether it would replace a [corrupt](Account::is_corrupt) account, and so must not be stored.
    pub is_corrupt: bool,
    /// Whether it has refused the keys of a late request, which another account of its client may take, or whether statements must
    /// learn that a period has lacked its keys.
    pub needs_refresh: bool,
    /// Whether a report or an adjustment has given it a plan without the keys that it may have left out.
    pub(super) is_plan_guessed: bool,
    /// The request's time, if it has changed the account's keys. Their plan applies from then on.
    keys_changed_at: Option<SpentAt>,
}

impl DecisionContext<'_> {
    /// Gives an account the latest keys of its client, and its open period the plan that they select. `None` if the policy has gone.
    pub fn update_terms(&self, policy: PolicyId, account: &mut Account, book: &AccountBook) -> Option<()> {
        self.inherit_keys(policy, account, book);
        self.terms_source(self.table.row(policy)?).update(account, book, self.account_clock());
        Some(())
    }

    /// An account of a charge's policy, before the request.
    pub fn stored_account(&self, row: &PolicyRow, charge: &Charge, id: CounterId) -> Option<Account> {
        let value = self.counters.get(id, charge.policy)?;
        let (mut account, book) = Account::read(id, &value, &row.books, self.account_clock())?;
        self.catch_up(charge.policy, &mut account, book);
        Some(account)
    }

    /// Whether a charge may give its accounts another plan than their keys select, so that they must be refreshed.
    pub fn may_have_stale_plan(&self, charge: &Charge) -> bool {
        (charge.terms().is_none() || charge.resolved.overrides_revision == Resolved::RECENT_ENOUGH)
            && self.level.remembers_terms()
    }

    /// The account that a charge has for a limit, or would get. `None` if the limit counts without accounts.
    #[inline(always)]
    pub fn open_account<'r>(&self, target: AccountTarget<'r, '_>, purpose: Purpose) -> Option<OpenAccount<'r>> {
        let mut open = self.load_or_create(target, purpose);
        if let Some(open) = open.as_mut().filter(|open| open.is_plan_guessed) {
            self.mark_if_request_needs_keys(target.row, open, open.account.newest_id(), self.account_clock().reached());
        }
        open
    }

    /// Marks a period that lacks its keys, if a report or an adjustment needs its plans from a date on.
    #[cold]
    pub(super) fn mark_if_request_needs_keys(
        &self,
        row: &PolicyRow,
        open: &mut OpenAccount<'_>,
        period: PeriodId,
        since: u64,
    ) {
        let account = &mut open.account;
        let Some(tally) = account.period(period).filter(|_| self.level.catches_up_plans()) else { return };
        let lacks_keys = open.is_plan_guessed || tally.keys(account.keys()).is_none();
        if lacks_keys && self.has_tested_other_keys(row, account, &tally, since, 0) {
            open.needs_refresh |= account.mark_unknown_keys(tally.number());
        }
    }

    fn load_or_create<'r>(&self, target: AccountTarget<'r, '_>, purpose: Purpose) -> Option<OpenAccount<'r>> {
        let AccountTarget { row, charge, limit, id } = target;
        let book = row.books.of_limit(&limit.name, self.now)?;
        let stored = self.counters.get(id, charge.policy);
        let clock = self.account_clock();
        let weight = stored.as_ref().map_or(0, CounterValue::weight);
        // Only a shadow policy gets here without a confirmed date.
        let present = charge.period_of(&row.policy, limit).filter(|bounds| bounds.contains(clock.today));
        let Some((mut account, _)) = stored.as_ref().and_then(|value| Account::read(id, value, &row.books, clock))
        else {
            row.policy.options.accounts.as_ref()?;
            let NewAccount { mut account, other_calendar, has_new_keys, is_plan_guessed } =
                self.new_account(target, book, purpose);
            let brought = other_calendar.as_ref().and_then(|it| Some((it, charge.other_period(it, clock.today)?)));
            if let Some(own) = &limit.calendar {
                let (calendar, present) = brought.unwrap_or((own, present?));
                self.begin_account(&mut account, book, limit, calendar, present, stored.as_ref());
            }
            let is_resolved = brought.is_some();
            let unresolved = other_calendar.filter(|_| !is_resolved);
            let adopted = stored.as_ref().filter(|_| account.newest().total() > 0);
            let end = adopted.map(|counter| calendar_window::end_seconds(calendar_window::end_of(counter)));
            let new_part = end.map_or(NewAccountPart::Account, |end| NewAccountPart::Adoption { end });
            let is_corrupt = stored.as_ref().is_some_and(Account::is_corrupt);
            return Some(OpenAccount {
                account,
                book,
                new_part,
                weight,
                has_new_keys,
                unresolved,
                is_corrupt,
                needs_refresh: false,
                is_plan_guessed,
                keys_changed_at: None,
            });
        };
        self.catch_up(charge.policy, &mut account, book);
        let number = account.newest().number();
        let end = account.newest().end();
        let is_merging = merges_keys(charge, purpose);
        if is_merging {
            self.inherit_keys(charge.policy, &mut account, book);
        }
        let has_lost_keys = is_merging && self.has_lost_latest_keys(charge.policy, &account, book);
        let has_lacked_keys = has_lost_keys || (is_merging && account.keys().is_none());
        let time = charge.time();
        let keys_before = time.and_then(|_| account.keys().cloned());
        let is_merged = take_keys(&mut account, row, charge, purpose, clock);
        let keys_changed_at = time.filter(|_| account.keys() != keys_before.as_ref());
        let terms = is_merged.then(|| self.terms_source(row).resolve(&account, book));
        let mut unresolved = None;
        if let Some(own) = &limit.calendar {
            let other = terms.as_ref().and_then(|terms| other_calendar(terms, own, &account));
            let calendar = other.as_ref().unwrap_or(own);
            let exact = other.as_ref().map_or(present, |other| charge.other_period(other, clock.today));
            let is_selected = terms.as_ref().is_some_and(|terms| terms.selection.is_some());
            let lacks_bounds = is_selected && exact.is_none() && account.has_ended(clock);
            let present = exact.unwrap_or_else(|| account.estimate_period(calendar, clock));
            account.enter(present, exact.is_some(), calendar, book, clock);
            unresolved = other.filter(|_| lacks_bounds);
        }
        let new_part = match account.newest() {
            newest if newest.number() != number => NewAccountPart::Period,
            newest if newest.end() != end => NewAccountPart::End,
            _ => NewAccountPart::None,
        };
        // Without an override, the sender may only have left out the key that chooses it.
        let keeps_plan = purpose == Purpose::Adjust
            && charge.terms().is_none()
            && new_part != NewAccountPart::Period
            && charge.resolved.overridden == Overridden::None;
        if !keeps_plan {
            account.set_plan_since(terms.map_or(PeriodPlan::of(limit), |terms| terms.plan), keys_changed_at, clock);
        }
        let lacks_keys = has_lacked_keys || (is_merging && account.keys().is_none());
        let is_plan_guessed = (has_lost_keys && self.may_differ_from_lost_keys(row, charge))
            || (lacks_keys && self.may_omit_keys(row, charge));
        self.drop_keys_without_room(charge.policy, &mut account, book);
        if charge.terms().is_some() {
            account.set_keys_guessed(has_lost_keys && self.level.catches_up_plans());
        }
        let needs_refresh =
            time.is_some() && account.keys_revision() < row.revision && self.level.remembers_former_plans();
        // Only a new period needs the history.
        let is_corrupt = new_part == NewAccountPart::Period && stored.as_ref().is_some_and(Account::is_corrupt);
        Some(OpenAccount {
            account,
            book,
            new_part,
            weight,
            has_new_keys: false,
            unresolved,
            is_corrupt,
            needs_refresh,
            is_plan_guessed,
            keys_changed_at,
        })
    }

    /// For a report or an adjustment, it takes the keys that these lack from the [latest](super::latest_keys) account of its client.
    fn new_account(&self, target: AccountTarget<'_, '_>, book: &AccountBook, purpose: Purpose) -> NewAccount {
        let AccountTarget { row, charge, limit, id } = target;
        let nobody = ClientValues::default();
        let clock = self.account_clock();
        let source = self.terms_source(row);
        let client = charge.resolved.spending.as_ref().map_or(&nobody, |spending| &spending.client);
        let mut keys = charge.terms().and_then(|terms| terms.keys.clone());
        let mut selection = None;
        let latest = charge.terms().and_then(|_| self.latest_keys(charge.policy, book, client));
        let mut since = charge.time().map_or(u64::MAX, SpentAt::seconds).min(clock.today.seconds());
        if merges_keys(charge, purpose)
            && let Some(own) = &keys
            && let Some(LatestKeys { keys: Some(known), since: known_since, .. }) = &latest
        {
            // The client's other accounts would take over the keys of an older request from this one.
            if since < clock.today.seconds().min(*known_since) {
                keys = Some(known.clone());
                since = *known_since;
            } else {
                let says_when = charge.time().is_some() && !own.is_empty();
                keys = own.merged_with(known);
                if keys.as_ref() == Some(known) && !says_when && self.level.inherits_age_of_keys() {
                    since = *known_since;
                }
            }
            selection = keys.as_ref().and_then(|keys| source.select(book, client, keys));
        }
        let selected = selection.as_ref().map_or(limit, |selection| &selection.limit);
        let mut account = Account::new(id, book, self.register.opened, client, selected.limit, clock);
        account.set_keys(keys.as_ref(), clock);
        account.set_plan(PeriodPlan::of(selected), clock);
        if charge.terms().is_some() {
            account.set_keys_revision(row.revision);
            if source.tests_other_keys() {
                account.prepay_keys();
            }
            let has_keys = keys.as_ref().is_some_and(|keys| !keys.is_empty());
            if source.tests_other_keys() || (has_keys && self.level.inherits_age_of_keys()) {
                account.set_keys_since(since);
            }
        }
        let other_calendar = selected.calendar.as_ref().filter(|_| selected.calendar != limit.calendar).cloned();
        let lacks_keys = latest.as_ref().is_some_and(|latest| latest.keys.is_none() || keys.is_none());
        let is_merging = merges_keys(charge, purpose);
        let has_lost_keys = is_merging && latest.as_ref().is_some_and(|latest| latest.are_lost);
        account.set_keys_guessed(has_lost_keys && self.level.catches_up_plans());
        let is_plan_guessed = (has_lost_keys && self.may_differ_from_lost_keys(row, charge))
            || (lacks_keys && is_merging && self.may_omit_keys(row, charge));
        let confirms = |latest: &LatestKeys| latest.are_lost && !is_merging && keys.is_some();
        // Otherwise denied requests could create any number of accounts.
        let has_new_keys = latest.is_some_and(|latest| !latest.is_shared && (latest.keys != keys || confirms(&latest)));
        NewAccount { account, other_calendar, has_new_keys, is_plan_guessed }
    }

    /// Gives a new account its first period. It takes over what the `stored` counter has counted in that.
    pub fn begin_account(
        &self,
        account: &mut Account,
        book: &AccountBook,
        limit: &Limit,
        calendar: &Calendar,
        present: Bounds,
        stored: Option<&CounterValue>,
    ) {
        // An idle account that awaits the sweep has billed its hits. As a window they would count again once the date is set back.
        let counter = stored.filter(|value| !Account::decode(account.id, value).is_some_and(|gone| gone.is_in(book)));
        let window = OpenWindow::by_estimate(counter, (limit, calendar), present, (self.now, self.date));
        let bounds = Bounds { end: window.end().unwrap_or(present.end), ..present };
        account.begin_first(bounds, calendar, window.counter.as_ref(), book, self.account_clock());
    }

    /// An account for a request that begins no period: it gets the request's keys, and its plan if the stored period is open.
    /// `None` if it does not exist.
    pub fn without_new_period(&self, row: &PolicyRow, charge: &Charge, open: OpenAccount<'_>) -> Option<Account> {
        if open.new_part == NewAccountPart::None {
            return Some(open.account);
        }
        let mut account = self.stored_account(row, charge, open.account.id)?;
        let clock = self.account_clock();
        account.complete_client(&open.account.client_values());
        account.set_keys(open.account.keys(), clock);
        account.set_keys_guessed(open.account.are_keys_guessed());
        account.set_keys_revision(open.account.keys_revision());
        account.set_keys_since(open.account.keys_since());
        if !account.has_ended(clock) {
            account.set_plan_since(open.account.newest().plan(), open.keys_changed_at, clock);
        }
        Some(account)
    }
}

/// Whether a request keeps the keys that it lacks. Reports and adjustments often come from programs that do not know the plan.
fn merges_keys(charge: &Charge, purpose: Purpose) -> bool {
    purpose == Purpose::Adjust || charge.is_report()
}

/// Whether a request is about a time before its account got the present keys.
pub(super) fn has_older_keys(charge: &Charge, account: &Account, clock: AccountClock<'_>) -> bool {
    charge.time().is_some_and(|time| time.seconds() < account.keys_since().min(clock.today.seconds()))
}

/// Gives an account the keys of a request. Returns whether they may select another override than that of the charge.
fn take_keys(
    account: &mut Account,
    row: &PolicyRow,
    charge: &Charge,
    purpose: Purpose,
    clock: AccountClock<'_>,
) -> bool {
    let Some(Spending { client, terms: Some(terms), .. }) = charge.resolved.spending.as_deref() else { return false };
    account.complete_client(client);
    let Some(own) = terms.keys.as_ref().filter(|_| merges_keys(charge, purpose)) else {
        account.set_keys(terms.keys.as_ref(), clock);
        account.set_keys_revision(row.revision);
        return false;
    };
    let merged: Option<AccountKeys> = match account.keys() {
        Some(_) if has_older_keys(charge, account, clock) => return true,
        Some(known) => own.merged_with(known),
        // A client that only reports would otherwise keep its old plan forever.
        None if !own.is_empty() || (purpose == Purpose::Spend && account.has_ended(clock)) => Some(own.clone()),
        None => return true,
    };
    account.set_keys(merged.as_ref(), clock);
    if let Some(time) = terms.time.filter(|_| !own.is_empty()) {
        account.set_keys_since(time.seconds().min(clock.today.seconds()));
    }
    account.set_keys_revision(row.revision);
    // The charge of an adjustment does not show an exemption.
    merged.is_some_and(|merged| merged != *own || purpose == Purpose::Adjust)
}

/// The calendar of an account with these terms, if it is not the request's `own`.
fn other_calendar(terms: &AccountTerms, own: &Calendar, account: &Account) -> Option<Calendar> {
    match &terms.selection {
        Some(selection) => selection.limit.calendar.as_ref().filter(|calendar| *calendar != own).cloned(),
        None => (!account.is_by(own)).then(|| Calendar { starts_on: account.starts_on(), ..own.clone() }),
    }
}
