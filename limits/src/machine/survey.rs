//! Does the jobs of the [survey](crate::tables::statements::CounterSurvey), and records what it cannot know as lost.

use std::sync::Arc;

use crate::base::time::ClusterTime;
use crate::log::command::Charge;
use crate::policy::calendar::Calendar;
use crate::policy::{Algorithm, PolicyId};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook, AccountClock, EndRange};
use crate::tables::algorithm::calendar_window;
use crate::tables::counters::{Counter, Label};
use crate::tables::policy_table::PolicyRow;
use crate::tables::statements::{CalendarEnds, Losses, Statements, SurveyJob, SurveyKey, SurveyTask, SurveyVisit};

/// Visits the next counters. It must end each log entry while the survey is running.
#[cold]
pub(super) fn advance(state: &mut ReplicatedState) {
    let mut shared = std::mem::take(&mut state.statements);
    let statements = Arc::make_mut(&mut shared);
    for visit in statements.survey.next_visits(&state.counters) {
        let id = visit.counter.id;
        let policy = visit.counter.policy();
        let account = Account::decode(id, &visit.value);
        if account.as_ref().is_some_and(|account| is_billed(statements, policy, account)) {
            state.counters.remove(id, policy);
        } else if let Some(row) = state.table.row(policy) {
            if account.is_some_and(|account| row.books.get(account.book_number(), state.now).is_some()) {
                note_earlier(statements, row, &visit, state.account_clock());
            } else {
                note_window(statements, row, &visit, state);
            }
        }
    }
    for (key, task) in statements.survey.take_finished() {
        let mut books = state.table.row(key.policy).into_iter().flat_map(|row| SurveyedBook::all_of(key.policy, row));
        if let Some(surveyed) = books.find(|surveyed| surveyed.book.number == key.book) {
            surveyed.finish(key.job, task, state, statements);
        }
    }
    state.statements = shared;
}

/// Does [`SurveyJob::RemoveBilled`] for the counters of a charge, which cannot wait for their turn.
#[cold]
pub(super) fn remove_billed(state: &mut ReplicatedState, charge: &Charge) {
    for &id in &charge.counters {
        let account = state.counters.get(id, charge.policy).and_then(|value| Account::decode(id, &value));
        if account.is_some_and(|account| is_billed(&state.statements, charge.policy, &account)) {
            state.counters.remove(id, charge.policy);
        }
    }
}

fn is_billed(statements: &Statements, policy: PolicyId, account: &Account) -> bool {
    let task = statements.survey.task(SurveyKey { policy, book: account.book_number(), job: SurveyJob::RemoveBilled });
    task.is_some_and(|task| account.newest().start() < task.began)
}

/// [`SurveyJob::NoteEarlier`] for one account.
fn note_earlier(statements: &mut Statements, row: &PolicyRow, visit: &SurveyVisit, clock: AccountClock<'_>) {
    let policy = visit.counter.policy();
    let Some((account, book)) = Account::read(visit.counter.id, &visit.value, &row.books, clock) else { return };
    let key = SurveyKey { policy, book: book.number, job: SurveyJob::NoteEarlier };
    let Some(task) = statements.survey.task_at(key, visit) else { return };
    let ended = account.ended(book, clock);
    let oldest = ended.first().unwrap_or(account.newest());
    task.first_end = task.first_end.min(oldest.end());
    task.has_other_calendars |= book.calendar.as_ref().is_some_and(|calendar| !account.is_by(calendar));
    statements.note_periods(policy, &account, book, clock);
    if oldest.number() > 0 {
        let dropped = Some(EndRange::between(0, oldest.start()));
        statements.add_losses(&row.policy.name, &book.name, &Losses { dropped, ..Losses::default() });
    }
    // Nothing has recorded whether their ends were corrected.
    for period in ended.iter().chain([account.newest()]) {
        if account.open_charges(period, clock).all.count > 0 {
            statements.note_correction(policy, book, period.end(), clock.now);
        }
    }
}

/// [`SurveyJob::FindUnnamed`] for one counter that is not listed.
fn note_window(statements: &mut Statements, row: &PolicyRow, visit: &SurveyVisit, state: &ReplicatedState) {
    let id = visit.counter.id;
    let policy = visit.counter.policy();
    let words = visit.counter.words();
    let [_, used, end_word] = words.0;
    let end = calendar_window::end_seconds(end_word);
    for surveyed in SurveyedBook::all_of(policy, row).filter(|surveyed| used > 0 && surveyed.may_have(&visit.counter)) {
        if statements.survey.task_at(surveyed.key(SurveyJob::FindUnnamed), visit).is_none() {
            continue;
        }
        if end > state.account_clock().today.seconds() {
            statements.add_unnamed(policy, surveyed.book, id, end);
        }
        // Only a request knows the end of that period, so a later account cannot take this loss back.
        if let Some(date) = calendar_window::date_within(words, surveyed.calendar.period, &state.date) {
            let ends = CalendarEnds {
                calendar: surveyed.calendar.clone(),
                is_varied: statements.varied_calendars.contains(&policy),
                within: EndRange::between(date, date),
                has_running: true,
            };
            surveyed.add_losses(statements, &Losses::unnamed(ends));
        }
    }
}

/// Counters from older feature levels have no label.
fn labels_of(limit: &str) -> [Label; 2] {
    [Label::of(limit, Algorithm::CalendarWindow), Label::default()]
}

/// Whether the calendar limit with this name may have counters.
pub(super) fn has_counters(state: &ReplicatedState, policy: PolicyId, limit: &str) -> bool {
    labels_of(limit).into_iter().any(|label| state.counters.weights.count(policy, label) > 0)
}

/// The book of a calendar limit.
#[derive(Clone, Copy)]
pub(super) struct SurveyedBook<'a> {
    pub policy: PolicyId,
    pub row: &'a PolicyRow,
    pub book: &'a AccountBook,
    calendar: &'a Calendar,
}

impl<'a> SurveyedBook<'a> {
    pub fn all_of(policy: PolicyId, row: &'a PolicyRow) -> impl Iterator<Item = Self> {
        row.books.all().filter_map(move |book| Some(Self { policy, row, book, calendar: book.calendar.as_ref()? }))
    }

    pub fn key(self, job: SurveyJob) -> SurveyKey {
        SurveyKey { policy: self.policy, book: self.book.number, job }
    }

    /// Counters from older feature levels may lack their period.
    fn may_have(self, counter: &Counter) -> bool {
        let end_word = counter.words().0[2];
        let length = calendar_window::next_end(end_word) - calendar_window::end_seconds(end_word);
        [0, self.calendar.period.longest_seconds()].contains(&length)
            && labels_of(&self.book.name).contains(&counter.label().limit())
    }

    fn ends(self, within: EndRange, task: SurveyTask, state: &ReplicatedState) -> CalendarEnds {
        let mut limits = self.row.policy.limits.iter().filter(|limit| *limit.name == *self.book.name);
        let is_varied =
            task.has_other_calendars || limits.any(|limit| state.overrides.varies_calendar(self.row, limit));
        CalendarEnds { calendar: self.calendar.clone(), is_varied, within, has_running: false }
    }

    fn add_losses(self, statements: &mut Statements, losses: &Losses) {
        statements.add_losses(&self.row.policy.name, &self.book.name, losses);
    }

    /// Records the periods that a task may have missed, because they had gone before its visit.
    pub fn finish(self, job: SurveyJob, task: SurveyTask, state: &ReplicatedState, statements: &mut Statements) {
        let clock = state.account_clock();
        match job {
            SurveyJob::RemoveBilled => {}
            SurveyJob::FindUnnamed => {
                let passed = EndRange::between(task.began, clock.today.seconds());
                self.add_losses(statements, &Losses::unnamed(self.ends(passed, task, state)));
            }
            SurveyJob::NoteEarlier => {
                self.note_unrecorded_drops(task, state, statements);
                if self.may_have_counted_before() {
                    let opened = date_at(self.book.since, clock).min(task.first_end.saturating_sub(1));
                    self.add_losses(statements, &Losses::unnamed(self.ends(EndRange::between(0, opened), task, state)));
                }
            }
        }
    }

    /// Must precede a change of the policy's books, which could hide what running tasks have missed. Ends them unless the book `stays`.
    pub fn precede_change(self, stays: bool, state: &ReplicatedState, statements: &mut Statements) {
        let earlier = self.key(SurveyJob::NoteEarlier);
        let unnamed = self.key(SurveyJob::FindUnnamed);
        let until_now = |after: u64, task: SurveyTask| CalendarEnds {
            has_running: self.book.is_kept(state.now),
            ..self.ends(EndRange::between(after, state.account_clock().today.seconds()), task, state)
        };
        if let Some(&task) = statements.survey.task(earlier) {
            self.note_unrecorded_drops(task, state, statements);
            if !stays && self.book.is_kept(state.now) {
                self.add_losses(statements, &Losses::dropped(until_now(0, task)));
            }
        }
        if stays {
            return;
        }
        if let Some(&task) = statements.survey.task(unnamed) {
            self.add_losses(statements, &Losses::unnamed(until_now(task.began, task)));
        }
        statements.survey.cancel(earlier);
        statements.survey.cancel(unnamed);
    }

    /// Nothing has recorded which accounts went as idle or with their book, so it is assumed of all that could have.
    fn note_unrecorded_drops(self, task: SurveyTask, state: &ReplicatedState, statements: &mut Statements) {
        let clock = state.account_clock();
        if let Some(until) = self.book.until.filter(|_| !self.book.is_kept(clock.now)) {
            let dropped = Some(EndRange::between(0, date_at(until, clock)));
            return self.add_losses(statements, &Losses { dropped, ..Losses::default() });
        }
        let idle_through = statements.idle_through(self.book, &self.row.books, clock);
        if idle_through > date_at(self.book.since, clock) {
            self.add_losses(statements, &Losses::dropped(self.ends(EndRange::between(0, idle_through), task, state)));
        }
    }

    /// Whether the book may be younger than its policy, and the first one. Older feature levels have not recorded when a policy
    /// was created, but [`PolicyRow::traceable_since`] begins with that revision.
    fn may_have_counted_before(self) -> bool {
        let revision = self.book.revision();
        revision != self.row.traceable_since && self.row.books.all().all(|other| other.revision() >= revision)
    }
}

/// The date in seconds at a past time. Cluster time stands still in an outage, so it may be too late.
fn date_at(time: ClusterTime, clock: AccountClock<'_>) -> u64 {
    clock.today.seconds().saturating_sub(clock.now.since(time).as_secs())
}
