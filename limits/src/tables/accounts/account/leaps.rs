//! Moves an open period back that a wrong date has put ahead, because it would last until the date is there again. This happens
//! at each read, because a client that is denied writes nothing. It is stored only with the next period, because the date may
//! return before.

use super::Account;
use super::stored::Head;
use crate::base::date::Date;
use crate::policy::calendar::{Bounds, Calendar};
use crate::tables::accounts::closing::Return;
use crate::tables::accounts::{AccountBook, AccountClock, Tally, placing};
use crate::tables::algorithm::calendar_window;

/// A step back of the date that has moved the newest period.
struct Move {
    undone: Option<Return>,
    before: Unmoved,
}

/// An account before its newest period was moved.
#[derive(Clone, Debug)]
pub(super) struct Unmoved {
    head: Head,
    end_word: u64,
}

impl Account {
    /// Gives the newest period the bounds that leaps of the date and the closings of its book have left it.
    pub(super) fn follow_date(&mut self, book: &AccountBook, calendar: &Calendar, clock: AccountClock<'_>) {
        if clock.peaks.has_leaps() {
            self.follow_leaps(book, calendar, clock);
        }
        // The third word keeps the calendar's end, from which later periods are estimated.
        if let Some(closing) = self.closing_by(clock.latest_since(self.head().set_backs), book) {
            let start = self.newest().start();
            self.stored.head_mut().newest.set_bounds(Bounds { start, end: closing });
        }
    }

    /// The closing that has ended the newest period, if the date has been as late as `latest`.
    fn closing_by(&self, latest: u64, book: &AccountBook) -> Option<u64> {
        book.closing_of(self.newest().bounds(), self.head().set_backs, latest)
    }

    fn has_ended_by(&self, latest: u64, book: &AccountBook) -> bool {
        latest >= self.newest().end() || self.closing_by(latest, book).is_some()
    }

    fn follow_leaps(&mut self, book: &AccountBook, calendar: &Calendar, clock: AccountClock<'_>) {
        let first = self.head().set_backs;
        let mut moves = Vec::new();
        for leap in clock.peaks.leaps.iter().filter(|leap| leap.count >= first) {
            self.undo_moves(&mut moves, leap.count, book);
            let newest = self.newest().bounds();
            if self.has_ended_by(leap.latest_since(self.head().set_backs), book) {
                break;
            }
            let is_ahead = clock.peaks.moves_back(leap, newest.start, calendar.period.longest_seconds());
            let previous_end = || self.stored.older().last().map(Tally::end);
            if !is_ahead || previous_end() == Some(newest.start) {
                continue;
            }
            let then = calendar_window::period_like(self.end_word, calendar, Date::from_seconds(leap.to));
            let (Bounds { start, end }, _) =
                placing::following(previous_end(), then, calendar.period, self.starts_on());
            moves.push(Move {
                undone: leap.undone,
                before: Unmoved { head: self.head().clone(), end_word: self.end_word },
            });
            let head = self.stored.head_mut();
            head.newest.set_bounds(Bounds { start, end });
            head.is_end_estimated = false;
            head.set_backs = leap.count + 1;
            head.ends_at = leap.at.after(Date::from_seconds(end.saturating_sub(leap.to)).0);
            self.end_word = calendar_window::with_end(self.end_word, end);
        }
        self.undo_moves(&mut moves, u32::MAX, book);
        self.unmoved = moves.into_iter().next().map(|first| Box::new(first.before));
    }

    /// Undoes the moves from which the date had returned before the step back with this `count`, the latest first. A period
    /// that had ended by then stays where it is.
    fn undo_moves(&mut self, moves: &mut Vec<Move>, count: u32, book: &AccountBook) {
        while let Some(Move { before, .. }) =
            moves.pop_if(|last| last.undone.is_some_and(|it| it.count <= count && !self.has_ended_by(it.latest, book)))
        {
            *self.stored.head_mut() = before.head;
            self.end_word = before.end_word;
        }
    }

    /// Gives the newest period its stored place again, with its present figures.
    #[cold]
    pub(super) fn unmove(&mut self) {
        let Some(Unmoved { head: stored, end_word }) = self.unmoved.take().map(|it| *it) else { return };
        let mut newest = self.newest().clone();
        newest.set_bounds(stored.newest.bounds());
        let head = Head { newest, adjustments: self.adjustments(), ..stored };
        *self.stored.head_mut() = head;
        self.end_word = end_word;
    }
}
