//! What is needed to say whether a *statement*, the list of the periods that end in some span, is complete.
//!
//! Accounts drop periods without being written, and the sweep comes later. So this table is told of each period when it begins,
//! and computes at each read which may be gone. It may name a loss that has not happened, but misses none.

mod losses;
mod period_ends;
mod unsettled;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(crate) use self::losses::Losses;
use self::losses::{EndRanges, PolicyLosses};
use self::period_ends::PeriodEnds;
pub(crate) use self::unsettled::UnsettledPeriods;
use crate::base::date::Date;
use crate::policy::{PolicyId, PolicyName};
use crate::tables::accounts::{Account, AccountClock, Book, Books, EndRange};
use crate::tables::policy_table::{PolicyRow, PolicyTable};

/// How many policies without accounts keep their losses, in case they come back.
const GONE_POLICIES_MAX: usize = 1024;

/// Empty below [`INVOICES`](crate::base::level::INVOICES).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Statements {
    /// By policy and the number of a calendar book. A book is [collapsed](Self::collapse) before it leaves its policy's row.
    ends: BTreeMap<(PolicyId, u64), Arc<PeriodEnds>>,
    losses: BTreeMap<PolicyName, Arc<PolicyLosses>>,
    /// From each backup to its restore.
    restores: EndRanges,
    /// The latest restore, until the new cluster has a date. It ends by the clock of one machine.
    undated_restore: Option<EndRange>,
    /// What the date had passed before it went back by more than a day.
    rewinds: EndRanges,
}

impl Statements {
    /// Notes the periods of an account in a calendar book. Returns whether no other account has the end of its newest.
    pub fn note_periods(&mut self, policy: PolicyId, account: &Account, book: &Book, clock: AccountClock<'_>) -> bool {
        let ends = self.ends_of(policy, book);
        ends.follow_closing(book, clock);
        ends.note(account.newest(), &account.ended(book, clock))
    }

    /// Replaces the numbers of a book's running counters without an account, by their ends.
    pub fn set_unnamed(&mut self, policy: PolicyId, book: &Book, counts: BTreeMap<u64, u64>) {
        self.ends_of(policy, book).unnamed = counts;
    }

    pub fn add_unnamed(&mut self, policy: PolicyId, book: &Book, end: u64) {
        *self.ends_of(policy, book).unnamed.entry(end).or_default() += 1;
    }

    /// Notes that one of them has become an account.
    pub fn note_adoption(&mut self, policy: PolicyId, book: &Book, end: u64) {
        self.ends_of(policy, book).adopt(end);
    }

    fn ends_of(&mut self, policy: PolicyId, book: &Book) -> &mut PeriodEnds {
        Arc::make_mut(self.ends.entry((policy, book.number)).or_default())
    }

    pub fn add_losses(&mut self, policy: &PolicyName, book: &Book, losses: &Losses) {
        if *losses != Losses::default() {
            Arc::make_mut(self.losses.entry(policy.clone()).or_default()).add(&book.name, losses);
        }
    }

    /// Turns the ends that may be gone into losses. It must precede every change of the policy's books, because a change could
    /// hide a loss. `stays` tells whether a book outlasts that change.
    pub fn collapse(
        &mut self,
        policy: PolicyId,
        row: &PolicyRow,
        clock: AccountClock<'_>,
        stays: impl Fn(&Book) -> bool,
    ) {
        for book in row.books.all() {
            let Some(mut ends) = self.ends.remove(&(policy, book.number)).map(Arc::unwrap_or_clone) else { continue };
            let losses = if book.is_kept(clock.now) && stays(book) {
                let losses = ends.take_passed(book, self.idle_through(book, &row.books, clock), clock);
                self.ends.insert((policy, book.number), Arc::new(ends));
                losses
            } else {
                ends.into_losses(book)
            };
            self.add_losses(&row.policy.name, book, &losses);
        }
    }

    /// The latest end with which an account of this book may have been deleted as idle; 0 if there is none.
    pub fn idle_through(&self, book: &Book, books: &Books, clock: AccountClock<'_>) -> u64 {
        let Some(longest) = books.longest_period(clock.now) else { return 0 };
        let before = |date: u64| date.saturating_sub(longest * u64::from(book.keep_periods));
        // Accounts remember a date that was taken back.
        let earlier = self.rewinds.iter().map(|rewind| before(rewind.last).min(rewind.first.saturating_sub(1)));
        earlier.fold(before(clock.reached()), u64::max)
    }

    /// The losses of each of a policy's limits, or of those with this name. Running counters without an account are among them.
    pub fn losses(
        &self,
        policy: PolicyId,
        row: &PolicyRow,
        name: Option<&str>,
        clock: AccountClock<'_>,
    ) -> Vec<Losses> {
        let mut all = self.losses.get(&row.policy.name).map(|stored| PolicyLosses::clone(stored)).unwrap_or_default();
        for book in row.books.all() {
            let Some(mut ends) = self.ends.get(&(policy, book.number)).map(|it| PeriodEnds::clone(it)) else {
                continue;
            };
            if book.is_kept(clock.now) {
                all.add(&book.name, &ends.take_passed(book, self.idle_through(book, &row.books, clock), clock));
                all.add(&book.name, &ends.unnamed_losses());
            } else {
                all.add(&book.name, &ends.into_losses(book));
            }
        }
        all.into_named(name)
    }

    /// Whether [`Self::bound_gone_policies`] may have something to do.
    pub fn has_many_policies(&self) -> bool {
        self.losses.len() > GONE_POLICIES_MAX
    }

    /// Of the policies without accounts, forgets those with the oldest losses.
    pub fn bound_gone_policies(&mut self, table: &PolicyTable, clock: AccountClock<'_>) {
        let gone = self.losses.iter().filter(|(name, _)| table.find_accounts(name, clock.now).is_none());
        let mut gone: Vec<_> = gone.map(|(name, losses)| (losses.last_end(), name.clone())).collect();
        gone.sort_unstable();
        for (_, name) in gone.iter().rev().skip(GONE_POLICIES_MAX) {
            self.losses.remove(name);
        }
    }

    pub fn note_rewind(&mut self, ends: EndRange) {
        self.rewinds.add(ends);
        self.ends.values_mut().for_each(|of_book| Arc::make_mut(of_book).follow_rewind(ends));
    }

    pub fn rewinds(&self) -> impl Iterator<Item = EndRange> {
        self.rewinds.iter()
    }

    /// `ends` begin with the first that the backup may lack, and end at the restore.
    pub fn note_restore(&mut self, ends: EndRange) {
        self.date_restore(None);
        self.undated_restore = Some(ends);
    }

    pub fn has_undated_restore(&self) -> bool {
        self.undated_restore.is_some()
    }

    /// Lets the latest restore end at the first date of the new cluster, if its clocks agree on one.
    pub fn date_restore(&mut self, today: Option<Date>) {
        if let Some(ends) = self.undated_restore.take() {
            self.restores.add(today.map_or(ends, |today| EndRange { last: today.seconds(), ..ends }));
        }
    }

    /// A range may be empty. The periods that were open at its `last` have lost something too.
    pub fn restores(&self) -> impl Iterator<Item = EndRange> {
        self.restores.iter().chain(self.undated_restore)
    }
}
