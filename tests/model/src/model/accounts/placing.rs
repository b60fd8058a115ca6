//! When a period begins and ends. That is the calendar's period, unless the calendar or the date has changed. The bounds are
//! then taken from the list, and checked.

use quorate_limits::{Calendar, CounterId, Date, Period as Length};

use super::period::Period;
use super::{Account, Accounts, options};
use crate::SECOND;
use crate::model::decisions::Line;
use crate::model::{Checked, Model, Violation, ensure};

const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;

/// How long a period lasts: at least, and at most.
pub fn seconds(length: Length) -> (u64, u64) {
    match length {
        Length::Minute => (60, 60),
        Length::Hour => (HOUR / 2, 2 * HOUR),
        Length::Day => (DAY - 2 * HOUR, DAY + 2 * HOUR),
        Length::Week => (7 * DAY - 2 * HOUR, 7 * DAY + 2 * HOUR),
        Length::Month => (28 * DAY - 2 * HOUR, 31 * DAY + 2 * HOUR),
        Length::Year => (365 * DAY - 2 * HOUR, 366 * DAY + 2 * HOUR),
    }
}

/// How far two time zones can be apart at the end of the same period.
fn zone_difference(length: Length) -> u64 {
    match length {
        Length::Minute => 0,
        Length::Hour => HOUR / 2,
        Length::Day => DAY / 2,
        Length::Week | Length::Month | Length::Year => 26 * HOUR,
    }
}

impl Accounts {
    /// Creates the account of a line unless it exists. It has the count of its plain counter, which is `inherited`.
    /// If the request has several lines on the counter, the last one sets the limit.
    pub(super) fn create(&mut self, model: &Model, lines: &[&Line], inherited: u64) -> Checked {
        let line = lines.last().unwrap();
        let (id, named) = (line.key.1, lines.iter().find_map(|line| line.charge.resolved.spending.as_ref()));
        if self.account(id).is_some() {
            return Ok(());
        }
        let is_inherited = self.plain.remove(&id);
        ensure(is_inherited || inherited == 0, "a new account has used something", || format!("{inherited}"))?;
        let account = Account {
            book: model.book_of(line).unwrap(),
            client: named.iter().flat_map(|it| it.client.iter()).map(String::from).collect(),
            periods: Vec::new(),
            keep: options(model, line.key.0).map_or(0, |options| options.keep_periods.into()),
            adjustments: Vec::new(),
            may_be_gone: false,
            is_gone: false,
        };
        self.all.insert(id, account);
        let first = Period { used: inherited, is_inherited, ..Period::default() };
        self.begin(model, id, line.limit.calendar.as_ref(), Period { limit: line.limit.limit, ..first })
    }

    /// Makes the newest period the one that is charged now, and returns its serial. `calendar` is the client's, if a request
    /// names it. A new period gets `limit`, or else that of the one before.
    pub(super) fn enter(
        &mut self,
        model: &Model,
        id: CounterId,
        calendar: Option<&Calendar>,
        limit: Option<u64>,
    ) -> Result<u64, Violation> {
        let account = self.all.get_mut(&id).unwrap();
        if account.open().is_some() {
            self.refine(model, id)?;
        } else {
            let (too_old, mut at) = (account.too_old(), 0..);
            account.periods.retain(|period| at.next() >= Some(too_old) || !period.is_final() || period.is_late);
            account.periods.iter_mut().for_each(|period| period.is_late = false);
            let limit = limit.unwrap_or(account.newest().limit);
            self.begin(model, id, calendar, Period { limit, ..Period::default() })?;
        }
        Ok(self.all[&id].newest().serial)
    }

    fn begin(&mut self, model: &Model, id: CounterId, calendar: Option<&Calendar>, mut new: Period) -> Checked {
        self.periods += 1;
        (new.serial, (new.start, new.end)) = (self.periods, self.listing.open_bounds(id)?);
        let (account, today) = (self.all.get_mut(&id).unwrap(), model.today());
        let previous = account.periods.last();
        new.earlier = previous.map_or(0, |previous| previous.earlier + 1);
        let is_right = if let Some(length) = account.book.period {
            // Without a confirmed date, no request knows the bounds.
            let present = calendar.filter(|_| model.date().is_some()).map(|it| it.bounds(Date::from_seconds(today)));
            let is_present = present.is_some_and(|it| (it.start, it.end) == (new.start, new.end));
            new.calendar = calendar.filter(|_| is_present).cloned();
            let is_regular =
                previous.map_or(!new.is_inherited, |it| it.calendar.as_ref() == calendar && it.end <= today);
            let follows = previous.is_none_or(|previous| {
                let is_adjacent = new.start == previous.end;
                let is_unchanged_day = previous.calendar.as_ref().zip(calendar);
                let is_unchanged_day = is_unchanged_day.is_some_and(|(one, other)| one.starts_on == other.starts_on);
                // The rest of a period in a later time zone gets no quota of its own.
                let is_added = is_unchanged_day && new.end - previous.end < zone_difference(length);
                let may_leave_gap = present.is_none_or(|it| it.start == new.start) && new.start <= today;
                new.start >= previous.end && (is_adjacent || may_leave_gap) && !is_added
            });
            let is_bounded = new.is_inherited || new.end <= new.start + 2 * seconds(length).1;
            let ends_by_calendar = new.is_inherited
                || calendar.zip(present).is_none_or(|(calendar, present)| {
                    let near = calendar.bounds(Date::from_seconds(new.end));
                    // A later end may not know of a change of the clocks.
                    new.end == present.end
                        || (new.end > present.end && (new.end - near.start).min(near.end - new.end) <= HOUR)
                });
            (is_present || !is_regular || present.is_none())
                && follows
                && is_bounded
                && ends_by_calendar
                && new.end > new.start.max(today)
        } else {
            (new.start, new.end) == (today, 0)
        };
        ensure(is_right, "a period has wrong bounds", || format!("{new:?} at {today} by {calendar:?}: {account:?}"))?;
        note_end(&mut new, model);
        account.periods.push(new);
        account.may_be_gone = false;
        Ok(())
    }

    /// An open period keeps its bounds, except that a request may correct an end that was estimated.
    fn refine(&mut self, model: &Model, id: CounterId) -> Checked {
        let (start, end) = self.listing.open_bounds(id)?;
        let account = self.all.get_mut(&id).unwrap();
        let (difference, open) = (account.book.period.map_or(0, zone_difference), account.newest_mut());
        if (start, end) == (open.start, open.end) {
            if open.calendar.is_none() {
                let at = time_of(end, model);
                open.ends_at = (open.ends_at.0.min(at), open.ends_at.1.max(at));
            }
            return Ok(());
        }
        let is_refined = open.calendar.is_none() && start == open.start && end.abs_diff(open.end) <= difference;
        let is_right = is_refined && end > model.today();
        ensure(is_right, "an open period changes its bounds", || format!("{start} to {end}: {open:?}"))?;
        open.end = end;
        note_end(open, model);
        Ok(())
    }

    /// When the date is set back by minutes or more, an open period that is more than two periods ahead moves back: to the period
    /// that contains the date, or to the end of the one before. It returns with the date, unless it has ended meanwhile.
    pub(super) fn follow_date(&mut self, model: &Model) -> Checked {
        let today = model.today();
        let before = std::mem::replace(&mut self.today, today);
        let is_set_back = before >= today + 120;
        // A correction by up to a minute is no return.
        let offset = std::mem::replace(&mut self.offset, model.offset);
        let is_set_ahead = offset.map(|offset| offset + (60 * SECOND).cast_signed()) < model.offset;
        for (id, account) in self.all.iter_mut().filter(|(_, account)| !account.is_gone) {
            let newest = account.newest_mut();
            // By the date that has returned, the account may have been idle for long enough to go.
            let is_back = |(date, earlier): &(u64, Period)| {
                today + 120 > *date && (self.listing.has(*id, earlier) || self.listing.lacks(*id))
            };
            if let Some(at) = newest.before_moves.iter().position(is_back).filter(|_| !newest.has_ended && is_set_ahead)
            {
                let Period { start, end, calendar, ends_at, latest_date, .. } =
                    newest.before_moves.split_off(at).remove(0).1;
                *newest = Period { start, end, calendar, ends_at, latest_date, ..newest.clone() };
            }
            newest.reach(today);
            let Some(length) = account.book.period.filter(|_| is_set_back && account.open().is_some()) else {
                continue;
            };
            let (start, end) = self.listing.open_bounds(*id)?;
            let (previous_end, open) = (account.periods.iter().nth_back(1).map(|it| it.end), account.newest_mut());
            let is_ahead = |seconds: u64| open.start > today + 2 * seconds && previous_end != Some(open.start);
            let is_moved = (start, end) != (open.start, open.end);
            let is_right = if is_moved {
                is_ahead(seconds(length).0) && (start <= today || previous_end == Some(start)) && end > today
            } else {
                !is_ahead(seconds(length).1)
            };
            ensure(is_right, "a period does not follow the date", || format!("{start} to {end} at {today}: {open:?}"))?;
            if is_moved {
                open.before_moves.push((before, Period { before_moves: Vec::new(), ..open.clone() }));
                (open.start, open.end, open.calendar) = (start, end, None);
                note_end(open, model);
            }
        }
        Ok(())
    }
}

fn time_of(date: u64, model: &Model) -> u64 {
    model.now + (date * SECOND).saturating_sub(model.today_ns())
}

fn note_end(period: &mut Period, model: &Model) {
    period.ends_at = (time_of(period.end, model), time_of(period.end, model));
    period.latest_date = model.today();
}
