//! The ended periods of an account that still take late usage, and the one that it lacks if its client was idle.

use super::{Account, after_closings};
use crate::log::spending::AccountKeys;
use crate::policy::calendar::Bounds;
use crate::tables::accounts::cover::PeriodPlan;
use crate::tables::accounts::{AccountClock, Book, PeriodId, Tally};

impl Account {
    /// For a period that has ended. Once it is false, no step back of the date makes it true.
    pub(super) fn is_in_grace(&self, tally: &Tally, book: &Book, clock: AccountClock<'_>) -> bool {
        let is_newest = tally.number == self.newest().number;
        let set_backs = if is_newest { Some(self.head().set_backs) } else { tally.grace_set_backs };
        set_backs.is_some_and(|count| book.is_in_grace(tally.end, count, clock))
    }

    /// Skips a number if the period before a new one is missing, and may yet be created. Reservations refer to periods by their
    /// numbers, so these cannot change later.
    pub(super) fn leave_room_for_previous(&mut self, previous_end: u64, book: &Book, clock: AccountClock<'_>) {
        let start = self.newest().start;
        if previous_end < start && book.is_in_grace(start, clock.peaks.count, clock) {
            let newest = &mut self.stored.head_mut().newest;
            newest.number = newest.number.wrapping_add(1);
        }
    }

    /// The listed period that has ended and contains this second, and whether it is not final yet.
    pub fn ended_period_at(&self, second: u64, book: &Book, clock: AccountClock<'_>) -> Option<(Tally, bool)> {
        let found = self.ended(book, clock).into_iter().find(|tally| (tally.start..tally.end).contains(&second))?;
        let can_change = self.can_change(&found, book, clock);
        Some((found, can_change))
    }

    /// The time that the period before the newest can have, if it is missing and in its grace.
    pub fn room_for_previous(&self, book: &Book, clock: AccountClock<'_>) -> Option<Bounds> {
        let (&Tally { number, start: end, .. }, older) = (self.newest(), self.stored.history().older);
        let (free, start) = older.last().map_or((0, 0), |last| (last.number.wrapping_add(1), last.end));
        let is_open =
            free < number && start < end && end <= clock.reached() && book.is_in_grace(end, clock.peaks.count, clock);
        is_open.then_some(Bounds { start, end })
    }

    /// Creates that period, if it contains this second after the closings of its book.
    pub fn add_previous(
        &mut self,
        bounds: Bounds,
        second: u64,
        terms: PastTerms,
        book: &Book,
        clock: AccountClock<'_>,
    ) -> Option<PeriodId> {
        let Bounds { start, end } = Some(after_closings(bounds, book, clock)).filter(|it| it.start <= second)?;
        let tally = Tally {
            number: self.newest().number.wrapping_sub(1),
            start,
            end,
            limit: terms.plan.limit,
            soft: Some(terms.plan.soft),
            keys_at_end: Some(Box::new(terms.keys)),
            grace_set_backs: Some(clock.peaks.count),
            ..Tally::default()
        };
        let (id, mut history) = (self.id_of(&tally), self.stored.history());
        history.older.push(tally);
        self.stored.set_history(&history);
        Some(id)
    }
}

/// The terms of a period that is created after its end.
pub(crate) struct PastTerms {
    pub plan: PeriodPlan,
    pub keys: Option<AccountKeys>,
}
