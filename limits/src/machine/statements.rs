//! Records in the [`Statements`] what concerns many accounts together: a new feature level, a change of policies, and a restore.
//! What needs their counters is left to the [survey](super::survey).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::survey::{self, SurveyedBook, has_counters};
use crate::accounts::note_edit;
use crate::base::date::Date;
use crate::base::level::Level;
use crate::log::overrides::OverrideChange;
use crate::policy::quota_override::LimitValues;
use crate::policy::{Limit, PolicyId};
use crate::state::ReplicatedState;
use crate::tables::accounts::{AccountBook, EndRange};
use crate::tables::policy_table::{PolicyRow, PolicyTable};
use crate::tables::statements::{CalendarEnds, Losses, Statements, SurveyJob, SurveyTask};

/// [`ReplicatedState::raise`], and what statements must know of the accounts from before.
pub(super) fn raise(state: &mut ReplicatedState, level: Level) {
    let before = state.level;
    state.raise(level);
    if !before.has_statements() && level.has_statements() {
        begin_statements(state);
    }
    if !before.marks_all_running_periods() && level.marks_all_running_periods() {
        note_unrecorded_restore(state);
    }
    if before.remembers_terms() && !before.catches_up_plans() && level.catches_up_plans() {
        note_unrecorded_edits(state);
    }
}

/// Accounts without keys may have missed changes of their plan, of which the level before has kept no record. So the raise counts
/// as an edit of every policy.
fn note_unrecorded_edits(state: &mut ReplicatedState) {
    let policies = state.table.rows_with_books().map(|(policy, _)| policy).collect();
    follow_edits(state, policies);
}

fn follow_edits(state: &mut ReplicatedState, policies: BTreeSet<PolicyId>) {
    if !policies.is_empty() {
        note_edit(state, policies);
        state.terms_pass.start();
    }
}

fn begin_statements(state: &mut ReplicatedState) {
    let mut statements = Statements::default();
    let today = state.account_clock().today.seconds();
    state.register.peaks.rewinds().for_each(|ends| statements.note_rewind(ends));
    statements.note_date_jump(&state.register.peaks, state.now);
    for (policy, row) in state.table.rows_with_books() {
        for surveyed in SurveyedBook::all_of(policy, row) {
            if !has_counters(state, policy, &surveyed.book.name) {
                surveyed.finish(SurveyJob::NoteEarlier, SurveyTask::new(today), state, &mut statements);
                continue;
            }
            statements.survey.start(surveyed.key(SurveyJob::NoteEarlier), today);
            if surveyed.book.opens_accounts() {
                statements.survey.start(surveyed.key(SurveyJob::FindUnnamed), today);
            }
        }
    }
    let varied = state.table.rows().filter(|(_, row)| varies_calendar(state, row));
    statements.varied_calendars = varied.map(|(policy, _)| policy).collect();
    state.statements = Arc::new(statements);
    start_terms_pass(state);
}

/// A restore from before statements existed has left no date, but it was over when its pause of locks ended. A later
/// restore hides whether there was one, so every restored cluster must assume it.
fn note_unrecorded_restore(state: &mut ReplicatedState) {
    if state.origin.is_some()
        && let Some(date) = state.date.estimate(state.locks.pause().until.min(state.now))
    {
        Arc::make_mut(&mut state.statements).note_earlier_restore(date.seconds());
    }
}

fn varies_calendar(state: &ReplicatedState, row: &PolicyRow) -> bool {
    row.calendars > 0 && row.policy.limits.iter().any(|limit| state.overrides.varies_calendar(row, limit))
}

/// Must follow every change of overrides that was applied.
pub(super) fn follow_overrides(state: &mut ReplicatedState, change: &OverrideChange) {
    for definition in change.put.iter().filter(|it| it.limits.iter().any(LimitValues::sets_calendar)) {
        if let Some((policy, row)) = state.table.find(&definition.policy_name())
            && !state.statements.varied_calendars.contains(&policy)
            && varies_calendar(state, row)
        {
            Arc::make_mut(&mut state.statements).varied_calendars.insert(policy);
        }
    }
}

/// Must follow every change of the table of policies that was this `before`.
pub(super) fn follow_policies(state: &mut ReplicatedState, before: &PolicyTable) {
    if !state.level.has_statements() {
        return;
    }
    let mut statements = std::mem::take(&mut state.statements);
    let table = &state.table;
    for (policy, row) in before.rows().chain(before.kept_rows()) {
        let after = table.row(policy);
        if !row.books.is_empty() && after.is_none_or(|after| after.books != row.books) {
            follow_books(state, Arc::make_mut(&mut statements), policy, row);
        }
        if after.is_none_or(|after| after.revision != row.revision) {
            follow_time_without_accounts(state, &mut statements, policy, row);
        }
        if after.is_none() && statements.varied_calendars.contains(&policy) {
            Arc::make_mut(&mut statements).varied_calendars.remove(&policy);
        }
        if after.is_none() && statements.stale_plans.contains_key(&policy) {
            Arc::make_mut(&mut statements).stale_plans.remove(&policy);
        }
    }
    for (policy, _) in table.rows().filter(|(_, row)| row.revision > before.revision() && varies_calendar(state, row)) {
        Arc::make_mut(&mut statements).varied_calendars.insert(policy);
    }
    let clock = state.account_clock();
    let mut edited = BTreeSet::new();
    for (policy, row) in table.rows_with_books().filter(|(_, row)| row.revision > before.revision()) {
        edited.insert(policy);
        for surveyed in SurveyedBook::all_of(policy, row).filter(|surveyed| surveyed.book.opens_accounts()) {
            let book = surveyed.book;
            let was_open = find_book(before, policy, book).is_some_and(AccountBook::opens_accounts);
            if !was_open && has_counters(state, policy, &book.name) {
                Arc::make_mut(&mut statements).find_unnamed(policy, book, clock.today.seconds());
            }
        }
    }
    if statements.has_many_policies() {
        Arc::make_mut(&mut statements).bound_gone_policies(table, clock);
    }
    state.statements = statements;
    follow_edits(state, edited);
}

/// Follows a change of the books that a policy had in this `row`.
fn follow_books(state: &ReplicatedState, statements: &mut Statements, policy: PolicyId, row: &PolicyRow) {
    let stays = |book: &AccountBook| find_book(&state.table, policy, book).is_some();
    let clock = state.account_clock();
    for surveyed in SurveyedBook::all_of(policy, row) {
        let book = surveyed.book;
        surveyed.precede_change(stays(book), state, statements);
        let is_edited = find_book(&state.table, policy, book).is_some_and(|after| after.calendar != book.calendar);
        if is_edited && state.level.marks_all_running_periods() {
            statements.varied_calendars.insert(policy);
        }
        if let Some(stale) = statements.stale_plans.get_mut(&policy) {
            stale.follow_book(book, find_book(&state.table, policy, book));
        }
        if let Some(closed) = book.closings().map(|closing| closing.date).filter(|date| *date <= clock.peak()).max()
            && !stays(book)
            && state.table.row(policy).is_some()
            && has_counters(state, policy, &book.name)
        {
            // Only a limit that has returned counts the periods that began after its closing.
            let billed_before = if book.closes_at() == Some(closed) { u64::MAX } else { closed };
            statements.survey.start(surveyed.key(SurveyJob::RemoveBilled), billed_before);
        }
    }
    statements.collapse(policy, row, clock, stays);
}

/// The same book in another table.
fn find_book<'a>(table: &'a PolicyTable, policy: PolicyId, book: &AccountBook) -> Option<&'a AccountBook> {
    table.row(policy)?.books.all().find(|other| other.number == book.number)
}

/// Follows the edit or deletion of a policy that had this `row`. What its limits have counted without `accounts` has no rows.
fn follow_time_without_accounts(
    state: &ReplicatedState,
    statements: &mut Arc<Statements>,
    policy: PolicyId,
    row: &PolicyRow,
) {
    let after = state.table.row(policy).map(|row| &row.policy);
    let clock = state.account_clock();
    let has_accounts = after.is_some_and(|after| after.options.accounts.is_some());
    if row.policy.options.accounts.is_some() {
        if after.is_some() && !has_accounts {
            Arc::make_mut(statements).accounts_removed.insert(policy, clock.today.seconds());
        }
        return;
    }
    let removed = statements.accounts_removed.get(&policy).copied();
    for limit in &row.policy.limits {
        let Some(calendar) = &limit.calendar else { continue };
        let candidates = after.filter(|after| after.count_by == row.policy.count_by).map(|after| &after.limits);
        let successor = candidates.and_then(|limits| limits.iter().find(|other| shares_counters(limit, other)));
        // A limit that goes before its policy has ever had accounts is in no statement.
        let is_concerned = successor.map_or(removed.is_some(), |successor| successor.calendar != limit.calendar);
        if !has_accounts && !is_concerned {
            continue;
        }
        let ends = CalendarEnds {
            calendar: calendar.clone(),
            is_varied: statements.varied_calendars.contains(&policy),
            within: EndRange::between(removed.unwrap_or(0), clock.reached()),
            has_running: !(has_accounts && successor.is_some()) && has_counters(state, policy, &limit.name),
        };
        Arc::make_mut(statements).add_losses(&row.policy.name, &limit.name.as_str().into(), &Losses::unnamed(ends));
    }
    if removed.is_some() && (has_accounts || after.is_none()) {
        Arc::make_mut(statements).accounts_removed.remove(&policy);
    }
}

fn shares_counters(one: &Limit, other: &Limit) -> bool {
    let period = |limit: &Limit| limit.calendar.as_ref().map(|calendar| calendar.period);
    (&one.name, &one.unit, period(one)) == (&other.name, &other.unit, period(other))
}

/// Notes that the state is that of a backup, and that the old cluster may have continued until `wall_clock`.
pub(super) fn note_restore(state: &mut ReplicatedState, wall_clock: Date) {
    // No decision waits yet.
    while state.statements.survey.is_running() {
        survey::advance(state);
    }
    let reached = state.account_clock().reached();
    let unsettled = &state.reservations.charges.unsettled;
    let mut ends = EndRange::between(reached, wall_clock.seconds().max(reached));
    let books = state.table.rows_with_books().flat_map(|(policy, row)| SurveyedBook::all_of(policy, row));
    let not_final = books.filter_map(|SurveyedBook { policy, book, .. }| {
        let all = EndRange::between(0, reached);
        let first = [state.statements.first_unsettled(unsettled, policy, book, all), book.first_in_grace(all, reached)];
        first.into_iter().flatten().min()
    });
    ends.first = not_final.chain(unsettled.first_end()).fold(ends.first, u64::min);
    Arc::make_mut(&mut state.statements).note_restore(ends);
    start_terms_pass(state);
}

/// Has the open periods of all accounts store the terms that apply now.
fn start_terms_pass(state: &mut ReplicatedState) {
    if state.table.rows_with_books().next().is_some() {
        state.terms_pass.start();
    }
}
