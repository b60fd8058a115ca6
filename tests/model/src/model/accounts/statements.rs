//! Checks what a list of ended periods says about itself. An open reservation and a missing row must be said. Any reason may be
//! said only if there was a cause.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::feature_level::LATEST;
use quorate_limits::{
    AccountPage, AccountPeriod, Completeness, Date, Level, Lost, Pending, PeriodSpan, PolicyName, StateMachine,
};

use super::listing::invoiced;
use super::settling::Part;
use super::{Account, Accounts, options, placing};
use crate::SECOND;
use crate::model::books::Book;
use crate::model::{Checked, Model, ensure};

/// How many complete statements of a policy are asked for again after each log entry.
const WATCHED_MAX: usize = 12;

/// The periods that end after one date and by another, in seconds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Selection {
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
    /// Where the open periods of deleted clients would have been listed.
    deleted: BTreeSet<Selection>,
    /// For each deleted client, where its periods would have been listed, and whether they were still kept for certain.
    deleted_clients: BTreeMap<Vec<(String, String)>, BTreeMap<Selection, bool>>,
    complete: BTreeMap<Selection, Vec<AccountPeriod>>,
    /// For each reason that has had a cause, the first and the last end that it concerns.
    causes: BTreeMap<Lost, (u64, u64)>,
    /// In seconds, of all limits that have had accounts.
    longest_period: u64,
}

/// Where a reservation was made: the end in seconds that its period had, and the cluster time.
#[derive(Clone, Debug)]
pub struct Origin {
    pub policy: PolicyName,
    pub limit: String,
    pub end: u64,
    pub at: u64,
}

/// The ends that periods may have got after a reservation was made in them. A list of all clients does not know which period
/// has which reservation, so it may wait for more of them than it has to.
#[derive(Default)]
pub struct MovedEnds {
    /// For each policy and limit, the dates at which it was to close.
    closings: BTreeSet<(PolicyName, String, u64)>,
    /// Each with the corrected end and the time of the correction, and how far an end can be corrected.
    corrections: Vec<(Origin, u64)>,
    /// The cluster time at which the date last leapt, or may have returned.
    pub last_jump: u64,
}

impl MovedEnds {
    pub fn note_correction(&mut self, policy: &PolicyName, book: &Book, end: u64, at: u64) {
        let correction = Origin { policy: policy.clone(), limit: book.name.clone(), end, at };
        self.corrections.push((correction, book.period.map_or(0, placing::zone_difference)));
    }

    /// Whether the period of a reservation may end in a span.
    fn may_end_in(&self, model: &Model, origin: &Origin, selection: &Selection) -> bool {
        let has = |end: u64| selection.has(&origin.limit, end);
        let is_own = |policy: &PolicyName, limit: &String| *policy == origin.policy && *limit == origin.limit;
        let is_made_by = |time: u64| origin.at <= time + 60 * SECOND;
        let is_corrected = |(it, difference): &(Origin, u64)| {
            is_own(&it.policy, &it.limit)
                && it.end.abs_diff(origin.end) <= *difference
                && is_made_by(it.at)
                && has(it.end)
        };
        has(origin.end)
            || self
                .closings
                .iter()
                .any(|(policy, limit, date)| is_own(policy, limit) && *date < origin.end && has(*date))
            || self.corrections.iter().any(is_corrected)
            || (is_made_by(self.last_jump) && has(selection.by) && model.leaps.iter().any(|(to, _)| *to < selection.by))
    }
}

impl Selection {
    fn of(name: &str, end: u64) -> Self {
        Self { by: end, after: end - 1, name: Some(name.to_owned()) }
    }

    fn around(row: &AccountPeriod) -> Self {
        Self::of(&row.name, row.end.unwrap().seconds())
    }

    fn has(&self, name: &str, end: u64) -> bool {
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
    /// The grace of a policy that had no accounts covers the period that has just ended, whatever an earlier one has said.
    pub fn begin_anew(&mut self) {
        self.complete.clear();
    }

    pub fn note_cause(&mut self, reason: Lost, end: u64) {
        let (first, last) = self.causes.entry(reason).or_insert((end, end));
        (*first, *last) = (end.min(*first), end.max(*last));
    }

    /// The ended periods of a deleted account are lost, and so is the use in its open one.
    pub(super) fn note_deletion(&mut self, model: &Model, account: &Account) {
        let ended = account.periods.iter().filter(|period| period.has_ended);
        let mut ends: Vec<_> = ended.map(|period| (period.end, !period.may_be_gone && !account.is_gone)).collect();
        if let Some(open) = account.open().filter(|open| open.end > 0 && open.amounts.total() + open.drawn() > 0) {
            let closing = model.books[&account.book].closes_at.filter(|date| open.start < *date && *date < open.end);
            for end in closing.into_iter().chain([open.end]) {
                self.deleted.insert(Selection::of(&account.book.name, end));
                ends.push((end, true));
            }
        }
        for (end, is_kept) in ends {
            self.note_cause(Lost::Deleted, end);
            let own = self.deleted_clients.entry(account.client_keys()).or_default();
            *own.entry(Selection::of(&account.book.name, end)).or_default() |= is_kept;
        }
    }

    /// The rows of an unused account were never final, so no statement lacks them.
    pub(super) fn note_unused(&mut self, account: &Account) {
        let client = account.client_keys();
        self.rows.retain(|row| row.is_final || *row.client != *client || *row.name != *account.book.name);
    }

    /// The statement of one client is lost by its own deletion, and by nobody else's.
    pub fn check_client(&self, page: &AccountPage, client: &[(String, String)]) -> Checked {
        // An address stands for its network.
        let counted = |(key, value): &(String, String)| {
            (key.clone(), page.policy().counted_value(key, value, Level(LATEST)).into_owned())
        };
        let is_named = |keys: &[_]| client.iter().all(|key| keys.contains(key) || keys.contains(&counted(key)));
        let own = self.deleted_clients.iter().filter(|(keys, _)| is_named(keys));
        for selection in self.deleted_clients.values().flat_map(BTreeMap::keys) {
            let is_said = selection.verdict(page).lost.contains(&Lost::Deleted);
            let is_right = match own.clone().filter_map(|(_, periods)| periods.get(selection)).max() {
                Some(is_kept) => is_said || !is_kept,
                None => !is_said || client.is_empty(),
            };
            ensure(is_right, "a client's statement is wrong about deletions", || {
                format!("{is_said} for {client:?} and {selection:?}: {:?}", self.deleted_clients)
            })?;
        }
        Ok(())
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
        let first = self.complete.entry(selection.clone()).or_insert_with(|| selected.clone().cloned().collect());
        ensure(selected.eq(&*first), "a complete statement changes", || {
            format!("{selection:?}: {:?}, not {first:?}", self.rows)
        })
    }

    fn has_cause(&self, model: &Model, selection: &Selection, reason: Lost) -> bool {
        if reason == Lost::DateSetBack {
            // A grace that was over may begin again, and a period that began under the wrong date ends after it.
            return model.leaps.iter().any(|(to, _)| *to < selection.by + model.longest_grace)
                && model.leaps.iter().any(|(_, from)| selection.after < from + 2 * self.longest_period);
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
        for account in &self.deleted {
            let Some((length, life)) = account.book.period.zip(model.books.get(&account.book)) else { continue };
            // A statement does not know whose periods have an end, so they grow too old as if their account had stayed.
            let newest = account.newest();
            let is_closed = life.closes_at.is_some_and(|date| date <= model.latest_date);
            let ended = newest.earlier + usize::from(newest.has_ended || newest.end <= model.reached || is_closed);
            let statements = self.statements.entry(account.policy.clone()).or_default();
            for period in account.periods.iter().filter(|period| period.earlier + account.keep < ended) {
                statements.note_cause(Lost::Dropped, period.end);
            }
            let Some(options) = options(model, account.book.policy) else { continue };
            let kept_for = u64::from(options.keep_periods) * placing::seconds(length).0;
            self.ends.extend(account.periods.iter().map(|period| (account.policy.clone(), period.end, kept_for)));
        }
        for (book, date) in model.books.iter().filter_map(|(book, life)| Some((book, life.closes_at?))) {
            let policy = &model.policies[&book.policy].name;
            self.statements.entry(policy.clone()).or_default();
            self.moved_ends.closings.insert((policy.clone(), book.name.clone(), date));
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
            let books = model.books.keys().filter(|book| model.policies[&book.policy].name == *name);
            let lengths = books.filter_map(|book| book.period).map(|length| placing::seconds(length).1);
            statements.longest_period = lengths.fold(statements.longest_period, u64::max);
            statements.follow(self.listing.ended_of(name).map(invoiced).collect());
            if let Some(page) = self.listing.page_of(name) {
                self.check_policy(model, page, &mut statements)?;
            }
            self.statements.insert(name.clone(), statements);
        }
        Ok(())
    }

    pub(super) fn check_deleted_clients(&self, machine: &StateMachine) -> Checked {
        for (policy, statements) in &self.statements {
            for client in statements.deleted_clients.keys() {
                machine.account(policy, client).map_or(Ok(()), |page| statements.check_client(&page, client))?;
            }
        }
        Ok(())
    }

    fn check_policy(&self, model: &Model, page: &AccountPage, statements: &mut Statements) -> Checked {
        for selection in statements.missing.iter().map(Selection::around).collect::<BTreeSet<_>>() {
            let is_said = !selection.verdict(page).lost.is_empty();
            ensure(is_said, "a statement lacks a row and does not say so", || format!("{selection:?}"))?;
        }
        for selection in &statements.deleted {
            let is_said = selection.verdict(page).lost.contains(&Lost::Deleted);
            ensure(is_said, "a statement lacks the use of a deleted client", || format!("{selection:?}"))?;
        }
        for account in self.all.values().filter(|account| account.policy == page.policy().name && !account.is_gone) {
            for period in account.periods.iter().filter(|period| period.end > 0) {
                let closing = model.books[&account.book].closes_at.filter(|date| period.start < *date);
                let end = closing.map_or(period.end, |date| date.min(period.end));
                let is_said = || !Selection::of(&account.book.name, end).verdict(page).lost.is_empty();
                let detail = || format!("{period:?}");
                ensure(!period.is_doubtful || is_said(), "a statement hides a restore or a wrong date", detail)?;
                ensure(!period.may_have_wrong_plan || is_said(), "a statement hides unknown keys", detail)?;
                if period.may_have_lacked_keys {
                    statements.note_cause(Lost::KeysUnknown, end);
                    statements.note_cause(Lost::KeysUnknown, period.end);
                }
            }
        }
        for (book, end) in self.unbilled.ended(model, &page.policy().name) {
            let is_said = !Selection::of(&book.name, end).verdict(page).lost.is_empty();
            ensure(is_said, "a statement lacks use from a time without accounts", || format!("{book:?} at {end}"))?;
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
                Lost::Unnamed => {
                    self.with_plain_counters.contains(&page.policy().name)
                        || selection.after < self.unbilled.lacked_accounts_until(&page.policy().name)
                }
                Lost::Dropped | Lost::Deleted | Lost::DateSetBack | Lost::KeysUnknown => {
                    statements.has_cause(model, &selection, *reason)
                }
                // The model has too few accounts for their update to outlast a log entry.
                Lost::PlanForgotten => false,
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
        let is_open = selected.filter(|it| it.end <= model.reached).any(|it| it.amounts.can_be_settled);
        let is_selected = |book: &Book| {
            book.period.is_some()
                && model.policies[&book.policy].name == *policy
                && selection.name.as_ref().is_none_or(|name| *name == book.name)
        };
        let mut lives = model.books.iter().filter(|(book, _)| is_selected(book));
        let is_open =
            is_open || lives.any(|(_, life)| life.has_end_in_grace((selection.after, selection.by), model.reached));
        // A reservation outlasts its client and its limit.
        let mut origins = self.reservations.values().flatten().filter_map(Part::origin);
        let is_right = if said.contains(&Pending::NotFinal) {
            is_open || origins.any(|it| it.policy == *policy && self.moved_ends.may_end_in(model, it, selection))
        } else {
            !is_open
        };
        ensure(is_right, "a statement is wrong about reservations or a grace", detail)
    }
}
