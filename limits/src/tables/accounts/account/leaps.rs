//! Moves an open period back that a wrong date has put ahead, because it would last until the date is there again. This happens
//! at each read, because a client that is denied writes nothing. It is stored only with the next period, because the date may
//! return before.

use super::Account;
use super::stored::Head;
use crate::base::date::Date;
use crate::policy::calendar::{Bounds, Calendar};
use crate::tables::accounts::closing::Return;
use crate::tables::accounts::{AccountClock, Tally, placing};
use crate::tables::algorithm::calendar_window;

/// A step back of the date that has moved the newest period.
struct Move {
    undone: Option<Return>,
    /// The head and the third word.
    before: (Head, u64),
}

impl Account {
    pub(super) fn follow_leaps(&mut self, calendar: &Calendar, clock: AccountClock<'_>) {
        let (first, mut moves) = (self.head().set_backs, Vec::new());
        for leap in clock.peaks.leaps.iter().filter(|leap| leap.count >= first) {
            self.undo_moves(&mut moves, leap.count);
            let newest = Bounds { start: self.newest().start, end: self.newest().end };
            if leap.latest_since(self.head().set_backs) >= newest.end {
                break;
            }
            let is_ahead = clock.peaks.moves_back(leap, newest.start, calendar.period.longest_seconds());
            let previous_end = || self.stored.history().older.last().map(|tally| tally.end);
            if !is_ahead || previous_end() == Some(newest.start) {
                continue;
            }
            let then = calendar_window::period_like(self.end_word, calendar, Date::from_seconds(leap.to));
            let (Bounds { start, end }, _) =
                placing::following(previous_end(), then, (calendar.period, self.starts_on()));
            moves.push(Move { undone: leap.undone, before: (self.head().clone(), self.end_word) });
            let head = self.stored.head_mut();
            (head.newest.start, head.newest.end, head.is_end_estimated) = (start, end, false);
            (head.set_backs, head.ends_at) =
                (leap.count + 1, leap.at.after(Date::from_seconds(end.saturating_sub(leap.to)).0));
            self.end_word = calendar_window::with_end(self.end_word, end);
        }
        self.undo_moves(&mut moves, u32::MAX);
        self.unmoved = moves.into_iter().next().map(|first| Box::new(first.before));
    }

    /// Undoes the moves from which the date had returned before the step back with this `count`, the latest first. A period
    /// that had ended by then stays where it is.
    fn undo_moves(&mut self, moves: &mut Vec<Move>, count: u32) {
        while let Some(Move { before, .. }) =
            moves.pop_if(|last| last.undone.is_some_and(|it| it.count <= count && it.latest < self.newest().end))
        {
            (*self.stored.head_mut(), self.end_word) = before;
        }
    }

    /// Gives the newest period its stored place again, with its present figures.
    #[cold]
    pub(super) fn unmove(&mut self) {
        let Some((stored, end_word)) = self.unmoved.take().map(|it| *it) else { return };
        let newest = Tally { start: stored.newest.start, end: stored.newest.end, ..self.newest().clone() };
        let head = Head { newest, adjustments: self.adjustments(), ..stored };
        (*self.stored.head_mut(), self.end_word) = (head, end_word);
    }
}
