//! The ended periods of an account that still take late usage, and the one that it lacks if its client was idle.

use super::{Account, after_closings};
use crate::log::spending::AccountKeys;
use crate::policy::calendar::Bounds;
use crate::tables::accounts::cover::PeriodPlan;
use crate::tables::accounts::{AccountBook, AccountClock, PeriodId, Tally};

impl Account {
    /// For a period that has ended. Once it is false, no step back of the date makes it true.
    pub(super) fn is_in_grace(&self, tally: &Tally, book: &AccountBook, clock: AccountClock<'_>) -> bool {
        let is_newest = tally.number() == self.newest().number();
        let set_backs = if is_newest { Some(self.head().set_backs) } else { tally.grace_set_backs() };
        set_backs.is_some_and(|count| book.is_in_grace(tally.end(), count, clock))
    }

    /// Skips a number if the period before a new one is missing, and may yet be created. Reservations refer to periods by their
    /// numbers, so these cannot change later.
    pub(super) fn leave_room_for_previous(&mut self, previous_end: u64, book: &AccountBook, clock: AccountClock<'_>) {
        let start = self.newest().start();
        if previous_end < start && book.is_in_grace(start, clock.peaks.count, clock) {
            self.stored.head_mut().newest.skip_number();
        }
    }

    /// The listed period that has ended and contains this second, and whether it is not final yet.
    pub fn ended_period_at(&self, second: u64, book: &AccountBook, clock: AccountClock<'_>) -> Option<(Tally, bool)> {
        let found = self.ended(book, clock).into_iter().find(|tally| (tally.start()..tally.end()).contains(&second))?;
        let can_change = self.can_change(&found, book, clock);
        Some((found, can_change))
    }

    /// The time that the period before the newest can have, if it is missing and in its grace.
    pub fn room_for_previous(&self, book: &AccountBook, clock: AccountClock<'_>) -> Option<Bounds> {
        let end = self.newest().start();
        let last = self.stored.older().pop();
        let start = last.as_ref().map_or(0, Tally::end);
        let has_free_number = last.map_or(0, |last| last.number().wrapping_add(1)) < self.newest().number();
        let is_open =
            has_free_number && start < end && end <= clock.reached() && book.is_in_grace(end, clock.peaks.count, clock);
        is_open.then_some(Bounds { start, end })
    }

    /// Creates that period, if it contains this second after the closings of its book.
    pub fn add_previous(
        &mut self,
        bounds: Bounds,
        second: u64,
        terms: PastTerms,
        book: &AccountBook,
        clock: AccountClock<'_>,
    ) -> Option<PeriodId> {
        let bounds = Some(after_closings(bounds, book, clock)).filter(|it| it.start <= second)?;
        let tally = self.newest().previous(bounds, terms.plan, terms.keys, clock.peaks.count);
        let id = self.id_of(&tally);
        self.stored.change_history(|history| history.older.push(tally));
        Some(id)
    }
}

/// The terms of a period that is created after its end.
pub(crate) struct PastTerms {
    pub plan: PeriodPlan,
    pub keys: Option<AccountKeys>,
}
