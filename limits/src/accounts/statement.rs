//! Says whether a list of ended periods is complete, and records in the [`Statements`] what happens to single accounts.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::load;
use crate::base::date::Date;
use crate::decide::NewAccountPart;
use crate::log::command::CounterId;
use crate::policy::PolicyId;
use crate::policy::calendar::Calendar;
use crate::state::ReplicatedState;
use crate::tables::accounts::{AccountBook, AccountClock, EndRange};
use crate::tables::policy_table::PolicyRow;
use crate::tables::reservation_table::ReservedCharge;
use crate::tables::statements::{
    CalendarEnds, Deletion, EndRanges, KeyDigest, LimitLosses, Losses, Statements, SurveyJob, SurveyKey, WantedKey,
    may_end_in,
};

/// Why a list can still change. Waiting ends that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pending {
    /// The cluster's date has not reached the end of the span.
    NotEnded,
    /// A period in it has a reservation that can be settled or is in its grace, or the accounts are being checked or updated.
    NotFinal,
}

/// Why a list may lack something for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lost {
    /// Periods were older than `keepPeriods`, or their limit has been gone for too long.
    Dropped,
    /// A client was deleted.
    Deleted,
    /// The cluster was restored from a backup that is older than some of the use.
    Restored,
    /// The date went back by more than a day.
    DateSetBack,
    /// Something was counted without `accounts`, and has not got its client's name.
    Unnamed,
    /// A period ended before its account had stored a change of plan, and the history has lost the rules of that end.
    PlanForgotten,
    /// The plan of a period had to be looked up while its account did not know the keys that overrides test.
    KeysUnknown,
}

/// What lies behind a reason, for its message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// Periods take late usage. `until` is known once the span has ended.
    Grace { until: Option<Date> },
    /// A period has a reservation that can be settled.
    Reservation,
    /// The survey after an upgrade has not finished.
    Upgrade,
    /// Not all accounts have stored a change of plans.
    PlanChange,
    /// The limit with this name has such a loss.
    Loss { reason: Lost, limit: Arc<str> },
}

/// Two complete lists of the same span have the same periods. The reasons are sorted and distinct.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Completeness {
    pub pending: Vec<Pending>,
    pub lost: Vec<Lost>,
    pub causes: BTreeSet<Cause>,
}

impl Completeness {
    pub fn is_complete(&self) -> bool {
        self.pending.is_empty() && self.lost.is_empty()
    }

    /// Adds a reason if it `applies` to the losses of any limit.
    fn add_loss(&mut self, reason: Lost, all: &[LimitLosses], applies: impl Fn(&Losses) -> bool) {
        let mut found = all.iter().filter(|it| applies(&it.losses)).peekable();
        self.lost.extend(found.peek().map(|_| reason));
        self.causes.extend(found.filter_map(|it| Some(Cause::Loss { reason, limit: it.limit.clone()? })));
    }
}

/// The periods of one policy that end in a span.
pub(super) struct Statement<'a> {
    pub policy: PolicyId,
    pub row: &'a PolicyRow,
    /// Of the limits that it lists; `None` for all.
    pub name: Option<&'a str>,
    /// What its clients must have.
    pub keys: &'a [WantedKey],
    pub ends: EndRange,
}

impl Statement<'_> {
    fn books(&self) -> impl Iterator<Item = &AccountBook> {
        self.row.books.all().filter(|book| self.name.is_none_or(|name| name == &*book.name))
    }

    pub fn calendar_books(&self) -> impl Iterator<Item = &AccountBook> {
        self.books().filter(|book| book.calendar.is_some())
    }

    /// Whether a period in the span may still be created or take late usage, when the date has `reached` this second.
    fn is_in_grace(&self, reached: u64, clock: AccountClock<'_>) -> bool {
        let mut books = self.calendar_books().filter(|book| book.is_kept(clock.now));
        books.any(|book| book.first_in_grace(self.ends, reached).is_some())
    }

    /// `None` unless the span is in its grace now.
    pub fn grace(&self, clock: AccountClock<'_>) -> Option<Cause> {
        self.is_in_grace(clock.reached(), clock).then(|| {
            let books = self.calendar_books().filter(|book| book.is_kept(clock.now));
            let until = books.filter_map(|book| book.end_of_grace(self.ends)).max();
            Cause::Grace { until: until.filter(|_| self.ends.last <= clock.reached()).map(Date::from_seconds) }
        })
    }

    /// Whether a step back of the date has returned into the span's grace when that was over.
    fn regains_grace(&self, rewind: EndRange, clock: AccountClock<'_>) -> bool {
        self.is_in_grace(rewind.first.saturating_sub(1), clock) && !self.is_in_grace(rewind.last, clock)
    }

    /// Whether the span may have the end of a book's period that was running at `range.last`: at a restore, or when the date was
    /// set back.
    fn has_running(&self, range: EndRange, book: &AccountBook, statements: &Statements) -> bool {
        let Some(calendar) = &book.calendar else { return false };
        let last = self.last_running_end(range.last, book, calendar, statements);
        let ends = EndRange { last: last.min(book.closes_at().unwrap_or(last)), ..range }.common(self.ends);
        may_end_in(calendar.period, ends) || book.closings().any(|closing| ends.contains(closing.date))
    }

    /// The latest end that a book's period may have if it is running at this date.
    fn last_running_end(&self, date: u64, book: &AccountBook, calendar: &Calendar, statements: &Statements) -> u64 {
        let period = calendar.period;
        let end_after = |date| calendar.bounds(Date::from_seconds(date)).end;
        let regular_end = end_after(date);
        let period_later = date.saturating_add(period.longest_seconds());
        let is_varied = statements.varied_calendars.contains(&self.policy);
        let recorded = |range| statements.recorded_ends(self.policy, book, range);
        // A period that begins shortly before an end of its calendar lasts until the next one.
        let recent = EndRange::between(date.saturating_sub(period.longest_seconds()), date);
        let closings = book.closings().map(|closing| closing.date).filter(|date| recent.contains(*date));
        let may_be_longer =
            is_varied || recorded(recent).chain(closings).any(|end| period.ends_alike(end, regular_end));
        // Below feature level 6, only an end that the calendar lacks shows that it was edited.
        let irregular = recorded(EndRange::between(date, period.last_end_like(period_later)))
            .filter(|end| may_be_longer || end_after(end - 1) != *end);
        irregular.chain(is_varied.then_some(period_later)).fold(regular_end, u64::max)
    }

    /// A verdict in which nothing is pending.
    pub fn lost(&self, statements: &Statements, clock: AccountClock<'_>) -> Completeness {
        let mut verdict = Completeness::default();
        let ends = self.ends;
        let mut losses = statements.losses(self.policy, self.row, self.name, clock);
        losses.extend(self.growing_losses(statements, clock));
        // A `Balance` has no ended periods. A policy that has only balances may have lost another limit in a restore.
        let is_of_one_limit = self.name.is_some() && self.books().next().is_some();
        if losses.is_empty() && is_of_one_limit && self.calendar_books().next().is_none() {
            return verdict;
        }
        let is_affected = |range: EndRange| {
            range.meets(ends) || self.calendar_books().any(|book| self.has_running(range, book, statements))
        };
        let is_set_back = statements.rewinds().any(|rewind| is_affected(rewind) || self.regains_grace(rewind, clock));
        let deleted = statements.deleted_of(&self.row.policy.name, self.name, self.keys);
        verdict.add_loss(Lost::Dropped, &losses, |it| it.has_dropped(ends));
        verdict.add_loss(Lost::Deleted, deleted.as_ref().unwrap_or(&losses), |it| it.deleted.meet(ends));
        verdict.lost.extend(statements.restores().any(is_affected).then_some(Lost::Restored));
        verdict.lost.extend(is_set_back.then_some(Lost::DateSetBack));
        verdict.add_loss(Lost::Unnamed, &losses, |it| it.has_unnamed(ends));
        if let Some(stale) = statements.stale_plans.get(&self.policy) {
            verdict.lost.extend(stale.forgotten.meet(ends).then_some(Lost::PlanForgotten));
            let lacks_keys = |book: &AccountBook| stale.without_keys.get(&book.number).is_some_and(|it| it.meet(ends));
            verdict.lost.extend(self.books().any(lacks_keys).then_some(Lost::KeysUnknown));
        }
        verdict
    }

    /// The ends that pass while the policy lacks `accounts`, or while the survey looks for its running counters. They are stored
    /// only when that is over.
    fn growing_losses(&self, statements: &Statements, clock: AccountClock<'_>) -> Vec<LimitLosses> {
        let policy = &self.row.policy;
        let limits = policy.limits.iter().filter(|limit| self.name.is_none_or(|name| name == limit.name));
        let losses = limits.filter_map(|limit| {
            let calendar = limit.calendar.clone()?;
            let within = if policy.options.accounts.is_some() {
                let book = self.row.books.all().find(|book| *book.name == *limit.name)?.number;
                let task = statements.survey.task(SurveyKey { policy: self.policy, book, job: SurveyJob::FindUnnamed });
                EndRange::between(task?.began, clock.today.seconds())
            } else {
                EndRange::between(statements.accounts_removed.get(&self.policy).copied().unwrap_or(0), u64::MAX)
            };
            let is_varied = statements.varied_calendars.contains(&self.policy);
            let losses = Losses::unnamed(CalendarEnds { calendar, is_varied, within, has_running: false });
            Some(LimitLosses { limit: Some(Arc::from(&*limit.name)), losses })
        });
        losses.collect()
    }
}

/// The step of a commit for an account whose newest period has begun, or has got another end.
pub(crate) fn note_period(state: &mut ReplicatedState, policy: PolicyId, id: CounterId, new_part: NewAccountPart) {
    change_statements(state, |state, statements| {
        let (account, book) = load(state, policy, id).filter(|(_, book)| book.calendar.is_some())?;
        let row = state.table.row(policy)?;
        let clock = state.account_clock();
        let statements = Arc::make_mut(statements);
        if let NewAccountPart::Adoption { end } = new_part {
            statements.note_adoption(policy, book, id, end);
        }
        if new_part == NewAccountPart::End && account.open_charges(account.newest(), clock).all.count > 0 {
            statements.note_correction(policy, book, account.newest().end(), clock.now);
        }
        if statements.note_periods(policy, &account, book, clock) {
            statements.collapse(policy, row, clock, |_| true);
        }
        Some(())
    });
    if new_part == NewAccountPart::End {
        note_unknown_keys(state, policy, id);
    }
}

/// Must follow the write of an account in which a period has lacked its keys, or such a period has got another end.
pub(super) fn note_unknown_keys(state: &mut ReplicatedState, policy: PolicyId, id: CounterId) {
    change_statements(state, |state, statements| {
        let (account, book) = load(state, policy, id)?;
        for end in account.periods_that_lacked_keys().flat_map(|tally| book.possible_ends(tally.bounds())) {
            let plans = Arc::make_mut(statements).stale_plans.entry(policy).or_default();
            plans.without_keys.entry(book.number).or_default().add(EndRange::only(end));
        }
        Some(())
    });
}

/// Must follow a settlement that has raised a plain calendar counter from 0, in the period with this end. Its reservation may be
/// older than the limit's accounts.
pub(crate) fn note_unnamed(state: &mut ReplicatedState, charge: &ReservedCharge, end: u64) {
    change_statements(state, |state, statements| {
        let books = &state.table.row(charge.policy)?.books;
        let book = books.of_limit(&charge.limit, state.now).filter(|book| book.opens_accounts())?;
        Arc::make_mut(statements).add_unnamed(charge.policy, book, charge.counter, end);
        Some(())
    });
}

/// Must precede the removal of an account on request.
pub(crate) fn note_deletion(state: &mut ReplicatedState, policy: PolicyId, id: CounterId) {
    change_statements(state, |state, statements| {
        let (account, book) = load(state, policy, id)?;
        let mut ends = EndRanges::default();
        let clock = state.account_clock();
        let newest = account.newest();
        for period in account.ended(book, clock) {
            ends.add(EndRange::only(period.end()));
        }
        // Its use would have been invoiced at its end.
        if book.calendar.is_some() && !account.has_ended(clock) && (newest.total() > 0 || newest.drawn() > 0) {
            book.possible_ends(newest.bounds()).for_each(|end| ends.add(EndRange::only(end)));
        }
        let secret = &state.settings.secret;
        let client = account.client(book).iter().map(|(key, value)| KeyDigest::of(secret, key, value)).collect();
        let deletion = Deletion { limit: Arc::clone(&book.name), client, ends };
        Arc::make_mut(statements).add_deletion(&state.table.row(policy)?.policy.name, deletion, state.level);
        Some(())
    });
}

/// Lets `change` read the rest of the state meanwhile.
fn change_statements(
    state: &mut ReplicatedState,
    change: impl FnOnce(&ReplicatedState, &mut Arc<Statements>) -> Option<()>,
) {
    if state.level.has_statements() {
        let mut statements = std::mem::take(&mut state.statements);
        change(state, &mut statements);
        state.statements = statements;
    }
}
