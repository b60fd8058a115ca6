//! Checks what a list of ended periods says about itself. Why it is pending is known exactly. A loss must be said if a row has
//! gone, and may be said only if there was a cause.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{AccountPage, AccountPeriod, Completeness, Date, Lost, Pending, PeriodSpan, PolicyName};

use super::listing::invoiced;
use super::period::Period;
use super::{Accounts, placing};
use crate::model::{Checked, Model, ensure};

/// How many complete statements of a policy are asked for again after each log entry.
const WATCHED_MAX: usize = 12;

/// The periods that end after one date and by another, in seconds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Selection {
    by: u64,
    after: u64,
    /// Of one limit, or of all.
    name: Option<String>,
}

/// What a billing system knows about the policies with one name.
#[derive(Default)]
pub struct Statements {
    /// The ended periods of the last list.
    rows: Vec<AccountPeriod>,
    /// Those that were listed once, and no longer are.
    missing: Vec<AccountPeriod>,
    complete: BTreeMap<Selection, Vec<AccountPeriod>>,
    /// For each reason that has had a cause, the first and the last end that it concerns.
    causes: BTreeMap<Lost, (u64, u64)>,
}

impl Selection {
    fn around(row: &AccountPeriod) -> Self {
        let by = row.end.unwrap().seconds();
        Self { by, after: by - 1, name: Some(row.name.to_string()) }
    }

    pub fn has(&self, name: &str, end: u64) -> bool {
        self.after < end && end <= self.by && self.name.as_ref().is_none_or(|own| own == name)
    }

    fn meets(&self, (first, last): (u64, u64)) -> bool {
        self.after < last && first <= self.by
    }

    fn verdict(&self, page: &AccountPage) -> Completeness {
        let span = PeriodSpan::Ended { after: Date::from_seconds(self.after), by: Date::from_seconds(self.by) };
        page.completeness(span, self.name.as_deref()).unwrap()
    }
}

impl Statements {
    pub fn note_cause(&mut self, reason: Lost, end: u64) {
        let (first, last) = self.causes.entry(reason).or_insert((end, end));
        (*first, *last) = (end.min(*first), end.max(*last));
    }

    fn follow(&mut self, rows: Vec<AccountPeriod>) {
        self.missing.append(&mut self.rows);
        let is_same = |one: &AccountPeriod, other: &AccountPeriod| {
            (one.end, &one.name, &one.client, &one.unit) == (other.end, &other.name, &other.client, &other.unit)
        };
        self.missing.retain(|earlier| !rows.iter().any(|row| is_same(row, earlier)));
        self.rows = rows;
    }

    /// Two complete answers for one selection have the same rows.
    fn check_complete(&mut self, selection: &Selection) -> Checked {
        let selected = self.rows.iter().filter(|row| selection.has(&row.name, row.end.unwrap().seconds()));
        let rows: Vec<_> = selected.cloned().collect();
        let first = self.complete.entry(selection.clone()).or_insert_with(|| rows.clone());
        ensure(*first == rows, "a complete statement changes", || format!("{selection:?}: {rows:?}, not {first:?}"))
    }

    fn has_cause(&self, model: &Model, selection: &Selection, reason: Lost) -> bool {
        if reason == Lost::DateSetBack {
            return model.leaps.iter().any(|(to, _)| *to < selection.by)
                && model.leaps.iter().any(|(_, from)| selection.after < *from);
        }
        // After a leap, only its account knows when a period ends.
        (reason == Lost::Dropped && !model.leaps.is_empty())
            || self.causes.get(&reason).is_some_and(|ends| selection.meets(*ends))
    }
}

impl Accounts {
    /// Notes the ends of the periods that need no longer be listed.
    pub(super) fn note_droppable(&mut self, model: &Model) {
        for account in self.all.values() {
            let Some(length) = account.book.period else { continue };
            let statements = self.statements.entry(account.policy.clone()).or_default();
            let kept_for = account.keep as u64 * placing::seconds(length).0;
            let ends = account.periods.iter().flat_map(|it| it.before_moves.iter().map(|(_, moved)| moved).chain([it]));
            self.ends.extend(ends.map(|period| (account.policy.clone(), period.end, kept_for)));
            for period in &account.periods[..account.too_old()] {
                statements.note_cause(Lost::Dropped, period.end);
            }
        }
        for (book, date) in model.books.iter().filter_map(|(book, life)| Some((book, life.closes_at?))) {
            let policy = &model.policies[&book.policy].name;
            self.statements.entry(policy.clone()).or_default();
            self.ends.insert((policy.clone(), date, placing::seconds(book.period.unwrap()).0));
        }
        for (policy, end, _) in self.ends.iter().filter(|(_, end, kept_for)| end + kept_for <= model.reached) {
            self.statements.get_mut(policy).unwrap().note_cause(Lost::Dropped, *end);
        }
    }

    /// Notes that a policy has lost the accounts of a limit.
    pub(super) fn note_dropped(&mut self, policy: &PolicyName) {
        for (_, end, _) in self.ends.iter().filter(|(other, ..)| other == policy) {
            self.statements.get_mut(policy).unwrap().note_cause(Lost::Dropped, *end);
        }
    }

    pub(super) fn check_statements(&mut self, model: &Model) -> Checked {
        for name in &self.names {
            let mut statements = self.statements.remove(name).unwrap_or_default();
            statements.follow(self.listing.ended_of(name).map(invoiced).collect());
            if let Some(page) = self.listing.page_of(name) {
                self.check_policy(model, page, &mut statements)?;
            }
            self.statements.insert(name.clone(), statements);
        }
        Ok(())
    }

    fn check_policy(&self, model: &Model, page: &AccountPage, statements: &mut Statements) -> Checked {
        for row in &statements.missing {
            let is_said = !Selection::around(row).verdict(page).lost.is_empty();
            ensure(is_said, "a statement lacks a row and does not say so", || format!("{row:?}"))?;
        }
        let recent = [(0, 60), (0, 7200), (0, 40 * 86_400), (60, 60)].map(|(ahead, length)| {
            let by = model.reached / 60 * 60 + ahead;
            Selection { by, after: by.saturating_sub(length), name: None }
        });
        let around = statements.rows.iter().map(Selection::around);
        let selections: BTreeSet<_> = around.chain(recent).chain(statements.complete.keys().cloned()).collect();
        for selection in selections {
            let verdict = selection.verdict(page);
            let detail = || format!("{verdict:?} for {selection:?} at {}: {:?}", model.reached, statements.causes);
            self.check_pending(model, (&page.policy().name, &selection), &verdict)?;
            let has_cause = |reason: &Lost| match reason {
                Lost::Restored => self.was_restored,
                Lost::Unnamed => self.with_plain_counters.contains(&page.policy().name),
                Lost::Dropped | Lost::Deleted | Lost::DateSetBack => statements.has_cause(model, &selection, *reason),
            };
            ensure(verdict.lost.iter().all(has_cause), "a statement reports a loss without a cause", detail)?;
            if verdict.is_complete() {
                statements.check_complete(&selection)?;
            }
        }
        // Those with rows are the more interesting ones.
        while statements.complete.len() > WATCHED_MAX {
            let least = statements.complete.iter().min_by_key(|(_, rows)| rows.len()).unwrap().0.clone();
            statements.complete.remove(&least);
        }
        Ok(())
    }

    fn check_pending(
        &self,
        model: &Model,
        (policy, selection): (&PolicyName, &Selection),
        verdict: &Completeness,
    ) -> Checked {
        let said = &verdict.pending;
        let detail = || format!("{said:?} for {selection:?} at {}", model.reached);
        let own = || self.all.values().filter(|account| account.policy == *policy && !account.is_gone);
        let is_early = selection.by > model.reached;
        ensure(said.contains(&Pending::NotEnded) == is_early, "a statement is wrong about the date", detail)?;
        let selected = own().flat_map(|it| it.periods.iter().filter(|period| selection.has(&it.book.name, period.end)));
        let open: Vec<_> = selected.filter(|it| it.end <= model.reached && it.amounts.can_be_settled()).collect();
        // A reservation outlasts its client, and remembers the end that its period had when it was made.
        let is_possible =
            !open.is_empty() || self.reservations.values().flatten().any(|part| part.is_in(policy, selection));
        // No span with a period that has moved back is ever complete.
        let is_moved = |it: &&Period| !it.before_moves.is_empty() && verdict.lost.contains(&Lost::DateSetBack);
        let is_right = if said.contains(&Pending::NotFinal) { is_possible } else { open.iter().all(is_moved) };
        ensure(is_right, "a statement is wrong about reservations", detail)
    }
}
