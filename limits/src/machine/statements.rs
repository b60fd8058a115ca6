//! Tells the [`Statements`] what concerns many accounts together: a new feature level, a change of policies, and a restore.
//! The first two may visit all counters.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::date::Date;
use crate::base::level::Level;
use crate::log::command::CounterId;
use crate::policy::{Algorithm, PolicyId};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, Book, EndRange};
use crate::tables::algorithm::calendar_window;
use crate::tables::counters::{Counter, CounterKind, CounterShard, Label};
use crate::tables::policy_table::PolicyTable;
use crate::tables::statements::{Losses, Statements};

/// Some books of each policy. None of the lists is empty.
type BooksByPolicy<'a> = BTreeMap<PolicyId, Vec<&'a Book>>;

/// [`ReplicatedState::raise`], and what statements must know of the accounts from before.
pub(super) fn raise(state: &mut ReplicatedState, level: Level) {
    let begins_statements = !state.level.has_statements() && level.has_statements();
    state.raise(level);
    if !begins_statements {
        return;
    }
    let mut statements = Statements::default();
    state.register.peaks.rewinds().for_each(|ends| statements.note_rewind(ends));
    note_earlier_accounts(state, &mut statements);
    state.statements = Arc::new(statements);
    let table = Arc::clone(&state.table);
    count_unnamed(state, &calendar_books(state, &table, |_, book| book.opens_accounts()));
    start_terms_pass(state);
}

/// Nothing has recorded what these accounts have dropped, so it is assumed of all that they could have.
fn note_earlier_accounts(state: &ReplicatedState, statements: &mut Statements) {
    let (clock, books) = (state.account_clock(), calendar_books(state, &state.table, |_, _| true));
    let mut dropped_through = BTreeMap::<(PolicyId, u64), u64>::new();
    for (shard, counter, _) in counters_of(state, &books) {
        let Some(row) = state.table.row(counter.policy()) else { continue };
        let Some((account, book)) = Account::read(counter.id, &shard.value(counter), &row.books, clock) else {
            continue;
        };
        if book.calendar.is_none() {
            continue;
        }
        statements.note_periods(counter.policy(), &account, book, clock);
        let ended = account.ended(book, clock);
        let oldest = ended.first().unwrap_or(account.newest());
        if oldest.number > 0 {
            let through = dropped_through.entry((counter.policy(), book.number)).or_default();
            *through = oldest.start.max(*through);
        }
    }
    for (id, row) in state.table.rows_with_books() {
        for book in row.books.all().filter(|book| book.calendar.is_some()) {
            let opened = clock.today.seconds().saturating_sub(clock.now.since(book.since).as_secs());
            let idle = Some(statements.idle_through(book, &row.books, clock)).filter(|through| *through > opened);
            let gone = (!book.is_kept(clock.now)).then(|| clock.reached());
            let last = dropped_through.get(&(id, book.number)).copied().max(idle).max(gone);
            let dropped = last.map(|last| EndRange::between(0, last));
            statements.add_losses(&row.policy.name, book, &Losses { dropped, ..Losses::default() });
        }
    }
}

/// Must follow every change of the table of policies that was this `before`.
pub(super) fn follow_policies(state: &mut ReplicatedState, before: &PolicyTable) {
    if !state.level.has_statements() {
        return;
    }
    let table = Arc::clone(&state.table);
    let has_left = |id: PolicyId, book: &Book| find_book(&table, id, book).is_none();
    let (mut statements, clock) = (std::mem::take(&mut state.statements), state.account_clock());
    for (id, row) in before.rows_with_books() {
        if table.row(id).is_none_or(|after| after.books != row.books) {
            Arc::make_mut(&mut statements).collapse(id, row, clock, |book| !has_left(id, book));
        }
    }
    if statements.has_many_policies() {
        Arc::make_mut(&mut statements).bound_gone_policies(&table, clock);
    }
    let peak = clock.peak();
    state.statements = statements;

    let was_closed = |book: &Book| book.closes_at().is_some_and(|date| date <= peak);
    let is_billed = |id: PolicyId, book: &Book| table.row(id).is_some() && has_left(id, book) && was_closed(book);
    remove_accounts(state, &calendar_books(state, before, is_billed));
    let is_opened = |id: PolicyId, book: &Book| {
        book.opens_accounts() && !find_book(before, id, book).is_some_and(Book::opens_accounts)
    };
    count_unnamed(state, &calendar_books(state, &table, is_opened));
    if table.rows_with_books().any(|(_, row)| row.revision > before.revision()) {
        state.terms_pass.start();
    }
}

/// The same book in another table.
fn find_book<'a>(table: &'a PolicyTable, policy: PolicyId, book: &Book) -> Option<&'a Book> {
    table.row(policy)?.books.all().find(|other| other.number == book.number)
}

/// Without its book an account is a calendar window again. These were ended early and billed, so a limit that comes back must not
/// take over their use.
fn remove_accounts(state: &mut ReplicatedState, books: &BooksByPolicy<'_>) {
    let accounts = counters_of(state, books).filter(|(shard, counter, books)| {
        Account::decode(counter.id, &shard.value(counter)).is_some_and(|it| books.iter().any(|book| it.is_in(book)))
    });
    let accounts: Vec<_> = accounts.map(|(_, counter, _)| (counter.id, counter.policy())).collect();
    for (id, policy) in accounts {
        state.counters.remove(id, policy);
    }
}

/// Counts the running windows of these books' limits, which have no client's name yet.
fn count_unnamed(state: &mut ReplicatedState, books: &BooksByPolicy<'_>) {
    let mut counts = BTreeMap::<(PolicyId, u64), BTreeMap<u64, u64>>::new();
    let today = state.account_clock().today.seconds();
    for (shard, counter, books) in counters_of(state, books) {
        let [_, used, end_word] = counter.words().0;
        let end = calendar_window::end_seconds(end_word);
        let mut own = books.iter().filter(|book| may_be_of(counter, book)).peekable();
        if used > 0 && end > today && own.peek().is_some() && !is_listed(state, shard, counter) {
            for book in own {
                *counts.entry((counter.policy(), book.number)).or_default().entry(end).or_default() += 1;
            }
        }
    }
    for (policy, books) in books {
        for book in books {
            let counts = counts.remove(&(*policy, book.number)).unwrap_or_default();
            Arc::make_mut(&mut state.statements).set_unnamed(*policy, book, counts);
        }
    }
}

/// Whether a counter is an account whose book is kept.
fn is_listed(state: &ReplicatedState, shard: &CounterShard, counter: &Counter) -> bool {
    let account = Account::decode(counter.id, &shard.value(counter)).zip(state.table.row(counter.policy()));
    account.is_some_and(|(account, row)| row.books.kept(state.now).any(|book| account.is_in(book)))
}

/// Counters from older feature levels may lack their label and their period.
fn may_be_of(counter: &Counter, book: &Book) -> bool {
    let end_word = counter.words().0[2];
    let length = calendar_window::next_end(end_word) - calendar_window::end_seconds(end_word);
    labels_of(book).contains(&counter.label().limit())
        && book.calendar.as_ref().is_some_and(|calendar| [0, calendar.period.longest_seconds()].contains(&length))
}

fn labels_of(book: &Book) -> [Label; 2] {
    [Label::of(&book.name, book.algorithm()), Label::default()]
}

/// The wanted books of calendar limits that may have counters.
fn calendar_books<'a>(
    state: &ReplicatedState,
    table: &'a PolicyTable,
    is_wanted: impl Fn(PolicyId, &Book) -> bool,
) -> BooksByPolicy<'a> {
    let mut books = BooksByPolicy::new();
    for (id, row) in table.rows_with_books() {
        for book in row.books.all().filter(|book| book.calendar.is_some() && is_wanted(id, book)) {
            if labels_of(book).into_iter().any(|label| state.counters.weights.count(id, label) > 0) {
                books.entry(id).or_default().push(book);
            }
        }
    }
    books
}

/// The accounts and calendar windows of these policies, each with the books of its policy. Visits no counter if there are none.
fn counters_of<'a>(
    state: &'a ReplicatedState,
    books: &'a BooksByPolicy<'a>,
) -> impl Iterator<Item = (&'a CounterShard, &'a Counter, &'a [&'a Book])> {
    let all = state.counters.from(CounterId([0; 16])).take_while(move |_| !books.is_empty());
    all.filter(|(_, it)| matches!(it.kind(), CounterKind::Account | CounterKind::Words(Algorithm::CalendarWindow)))
        .filter_map(move |(shard, counter)| Some((shard, counter, books.get(&counter.policy())?.as_slice())))
}

/// Notes that the state is that of a backup, and that the old cluster may have continued until `wall_clock`.
pub(super) fn note_restore(state: &mut ReplicatedState, wall_clock: Date) {
    let reached = state.account_clock().reached();
    let mut ends = EndRange::between(reached, wall_clock.seconds().max(reached));
    ends.first = ends.first.min(state.reservations.charges.unsettled.first_end().unwrap_or(u64::MAX));
    Arc::make_mut(&mut state.statements).note_restore(ends);
    start_terms_pass(state);
}

/// Has the open periods of all accounts store the terms that apply now.
pub(super) fn start_terms_pass(state: &mut ReplicatedState) {
    if state.level.remembers_terms() && state.table.rows_with_books().next().is_some() {
        state.terms_pass.start();
    }
}
