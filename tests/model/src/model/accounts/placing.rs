//! When a period begins and ends. That is the calendar's period, unless the calendar or the date has changed. The bounds are
//! then taken from the list, and checked.

use quorate_limits::{
    AccountCommand, Bounds, Calendar, Charge, Command, CounterId, Date, OtherCalendars, Outcome, Period as Length,
};

use super::amounts::Amounts;
use super::period::{Period, time_of};
use super::plans::RequestTerms;
use super::states::Stated;
use super::{Account, Accounts, kept_periods};
use crate::SECOND;
use crate::model::decisions::Line;
use crate::model::reservations::attempt_of;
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
pub fn zone_difference(length: Length) -> u64 {
    match length {
        Length::Minute => 0,
        Length::Hour => HOUR / 2,
        Length::Day => DAY / 2,
        Length::Week | Length::Month | Length::Year => 26 * HOUR,
    }
}

impl Account {
    /// Whether a new period has right bounds. `known` is the calendar whose present period its request has brought.
    fn may_begin(&self, model: &Model, (new, length): (&Period, Length), known: Option<&Calendar>) -> bool {
        let (previous, today) = (self.periods.last(), model.today());
        let present = known.map(|it| it.bounds(Date::from_seconds(today)));
        // The limit was retired, and has come back after its periods had ended.
        let is_reopened = model.books[&self.book].closed_at.contains(&new.start);
        let is_regular = previous.map_or(!new.is_inherited, |it| it.calendar.as_ref() == known && it.end <= today);
        let follows = previous.is_none_or(|previous| {
            let is_adjacent = new.start == previous.end;
            let is_unchanged_day = previous.calendar.as_ref().zip(known);
            let is_unchanged_day = is_unchanged_day.is_some_and(|(one, other)| one.starts_on == other.starts_on);
            // The rest of a period in a later time zone gets no quota of its own.
            let is_added = is_unchanged_day && new.end - previous.end < zone_difference(length);
            let may_leave_gap = present.is_none_or(|it| it.start == new.start) && new.start <= model.reached;
            new.start >= previous.end && (is_adjacent || may_leave_gap || is_reopened) && !is_added
        });
        let is_bounded = new.is_inherited || new.end <= new.start + 2 * seconds(length).1;
        let ends_by_calendar = new.is_inherited
            || known.zip(present).is_none_or(|(calendar, present)| {
                new.end == present.end || (new.end > present.end && is_near_an_end(calendar, new.end))
            });
        (new.calendar.is_some() || !is_regular || is_reopened || present.is_none())
            && follows
            && is_bounded
            && ends_by_calendar
            && new.end > new.start.max(model.reached)
    }

    /// Whether a new period ends on the day of the one before, if that was by the same calendar. Its request may lack the keys
    /// that select it.
    fn keeps_billing_day(&self, new: &Period, calendar: Option<&Calendar>) -> bool {
        let same = calendar.filter(|_| self.periods.last().is_some_and(|it| it.calendar.as_ref() == calendar));
        same.is_none_or(|calendar| is_near_an_end(calendar, new.end))
    }

    /// Ends the newest period if the date has reached its end, or the date at which its retired limit closes.
    fn reach(&mut self, model: &Model) {
        let (life, newest) = (&model.books[&self.book], self.periods.last_mut().unwrap());
        let latest = newest.latest_date.max(model.today());
        if !newest.has_ended {
            newest.last_keys.clone_from(&self.keys);
        }
        let is_within = |date: &u64| !newest.has_ended && newest.start < *date && *date < newest.end && *date <= latest;
        if let Some(end) = life.closes_at.filter(is_within) {
            (newest.end, newest.calendar, newest.has_ended, self.is_closed) = (end, None, true, true);
            newest.ends_at.0 = 0;
        }
        newest.reach(model);
        for period in self.periods.iter_mut().filter(|period| period.has_ended) {
            let end_of_grace = *period.end_of_grace.get_or_insert_with(|| life.end_of_grace(period.end));
            period.is_past_grace |= model.reached.max(period.latest_date) >= end_of_grace;
        }
    }
}

/// An end that was estimated may not know of a change of the clocks.
fn is_near_an_end(calendar: &Calendar, end: u64) -> bool {
    let near = calendar.bounds(Date::from_seconds(end));
    (end - near.start).min(near.end - end) <= HOUR
}

impl Accounts {
    /// A node may be asked for the bounds of a calendar only once, and only for an account that lacks the period of the request.
    pub(super) fn check_calendars(
        &self,
        model: &Model,
        applied: (&Command, &Outcome),
        asked: &OtherCalendars,
    ) -> Checked {
        let is_new = applied.0.with_other_calendars(applied.1).is_some_and(|again| again != *applied.0);
        let time = match applied.0 {
            Command::Decide { charges, .. } => charges.iter().find_map(Charge::time),
            Command::Reservation(command) if let Some(it) = attempt_of(command) => {
                it.charges.iter().find_map(Charge::time)
            }
            Command::Account(AccountCommand::Adjust(it) | AccountCommand::AdjustWithNote(it, _)) => it.charge.time(),
            _ => None,
        };
        let lacks_period = |it: &Account| {
            it.open().is_none_or(|open| {
                time.is_some_and(|time| time.seconds() < open.start && it.is_in_grace(model, open.start))
            })
        };
        let begin = asked.by_account.keys().all(|id| self.account(*id).is_none_or(lacks_period));
        let is_right = is_new && begin && model.date() == Some(asked.date);
        ensure(is_right, "a node is asked for a period that it need not bring", || format!("{asked:?}"))
    }

    /// Creates the account of a request's lines unless it exists. It has the count of its plain counter, which is `inherited`.
    pub(super) fn create(&mut self, model: &Model, own: &Stated<'_>, terms: &RequestTerms, inherited: u64) -> Checked {
        let (line, _) = own.iter().find(|(line, _)| !line.client().is_empty()).unwrap_or(&own[0]);
        self.create_for(model, line, terms, inherited)
    }

    pub(super) fn create_for(&mut self, model: &Model, line: &Line, terms: &RequestTerms, inherited: u64) -> Checked {
        let id = line.key.1;
        if self.account(id).is_some() {
            return Ok(());
        }
        let is_inherited = self.plain.remove(&id);
        ensure(is_inherited || inherited == 0, "a new account has used something", || format!("{inherited}"))?;
        let tests_keys = !model.remembered_keys(&model.policies[&line.key.0]).is_empty();
        let has_keys = terms.keys.as_ref().is_some_and(|keys| !keys.is_empty());
        let account = Account {
            book: model.book_of(line).unwrap(),
            policy: model.policies[&line.key.0].name.clone(),
            client: line.client(),
            keys: terms.keys.clone(),
            are_keys_guessed: terms.are_keys_guessed,
            keys_since: if tests_keys || has_keys { terms.since } else { 0 },
            keys_revision: self.revisions[&line.key.0],
            periods: Vec::new(),
            reserved_credit: 0,
            first_serial: self.periods + 1,
            keep: kept_periods(model, line.key.0),
            is_closed: false,
            is_established: false,
            may_be_gone: false,
            is_gone: false,
        };
        if inherited > 0 {
            self.unbilled.forget_running(id, model);
        }
        self.all.insert(id, account);
        let amounts = Amounts::new(terms.plan, terms.calendar.is_none(), inherited);
        self.begin(model, id, Some(terms), Period { amounts, is_inherited, inherited, ..Period::default() })
    }

    /// Makes the newest period the one that is charged now, and returns its serial. A settlement has no `terms`.
    pub(super) fn enter(
        &mut self,
        model: &Model,
        id: CounterId,
        terms: Option<&RequestTerms>,
    ) -> Result<u64, Violation> {
        let account = self.all.get_mut(&id).unwrap();
        if account.open().is_some() {
            self.refine(model, id)?;
        } else {
            let (too_old, mut at) = (account.too_old(), 0..);
            account.periods.retain(|period| at.next() >= Some(too_old) || !period.is_final() || period.is_late);
            account.periods.iter_mut().for_each(|period| period.is_late = false);
            let amounts = Amounts::new(terms.map_or_else(|| account.plan(model), |terms| terms.plan), false, 0);
            self.begin(model, id, terms, Period { amounts, ..Period::default() })?;
        }
        Ok(self.all[&id].newest().serial)
    }

    fn begin(&mut self, model: &Model, id: CounterId, terms: Option<&RequestTerms>, mut new: Period) -> Checked {
        self.periods += 1;
        (new.serial, (new.start, new.end)) = (self.periods, self.listing.open_bounds(id)?);
        let (account, today) = (self.all.get_mut(&id).unwrap(), model.today());
        new.earlier = account.periods.last().map_or(0, |previous| previous.earlier + 1);
        let has_gap = account.periods.last().is_none_or(|previous| previous.end < new.start);
        new.earlier += usize::from(has_gap && account.is_in_grace(model, new.start));
        let calendar = terms.and_then(|terms| terms.calendar.as_ref());
        let is_right = if let Some(length) = account.book.period {
            // Without a confirmed date no request knows the bounds, and no period begins that the date has been beyond.
            let known = calendar.filter(|_| model.date().is_some() && terms.is_some_and(|terms| terms.has_bounds));
            let known = known.filter(|it| it.bounds(Date::from_seconds(today)).end > model.reached);
            let is_present =
                |it: &&Calendar| it.bounds(Date::from_seconds(today)) == Bounds { start: new.start, end: new.end };
            new.calendar = known.filter(is_present).cloned();
            account.may_begin(model, (&new, length), known) && account.keeps_billing_day(&new, calendar)
        } else {
            (new.start, new.end) == (today, 0)
        };
        ensure(is_right, "a period has wrong bounds", || format!("{new:?} at {today} by {calendar:?}: {account:?}"))?;
        note_end(&mut new, model);
        account.periods.push(new);
        (account.may_be_gone, account.is_closed) = (false, false);
        Ok(())
    }

    /// An open period keeps its bounds, except that a request may correct an end that was estimated.
    fn refine(&mut self, model: &Model, id: CounterId) -> Checked {
        let (start, end) = self.listing.open_bounds(id)?;
        let account = self.all.get_mut(&id).unwrap();
        let (difference, open) = (account.book.period.map_or(0, zone_difference), account.newest_mut());
        if (start, end) == (open.start, open.end) {
            open.confirm_end(model);
            return Ok(());
        }
        let is_refined = open.calendar.is_none() && start == open.start && end.abs_diff(open.end) <= difference;
        let is_right = is_refined && end > model.today();
        ensure(is_right, "an open period changes its bounds", || format!("{start} to {end}: {open:?}"))?;
        open.end = end;
        note_end(open, model);
        if open.amounts.can_be_settled {
            self.moved_ends.note_correction(&account.policy, &account.book, end, model.now);
        }
        Ok(())
    }

    /// When the date is set back by more than a day, an open period that starts after it moves back: to the period that contains
    /// the date, or to the end of the one before. It returns with the date, unless it has ended meanwhile.
    pub(super) fn follow_date(&mut self, model: &Model) -> Checked {
        let today = model.today();
        let before = std::mem::replace(&mut self.today, today);
        let is_set_back = before > today + DAY;
        // A correction by up to a minute is no return.
        let offset = std::mem::replace(&mut self.offset, model.offset);
        let is_set_ahead = offset.map(|offset| offset + (60 * SECOND).cast_signed()) < model.offset;
        if is_set_back || is_set_ahead {
            self.moved_ends.last_jump = model.now;
        }
        if offset != model.offset {
            self.unbilled.doubt_running(before.min(today));
        }
        for (id, account) in self.all.iter_mut().filter(|(_, account)| !account.is_gone) {
            let newest = account.newest_mut();
            // If it has ended where it is, an idle period may be listed with its earlier start.
            let has_stayed = self.listing.has(*id, newest);
            // By the date that has returned, the account may have been idle for long enough to go.
            let is_back = |(date, earlier): &(u64, Period)| {
                today + 120 > *date
                    && !has_stayed
                    && (self.listing.has_start(*id, earlier.start) || self.listing.lacks(*id))
            };
            if let Some(at) = newest.before_moves.iter().position(is_back).filter(|_| !newest.has_ended && is_set_ahead)
            {
                let Period { start, end, calendar, ends_at, latest_date, .. } =
                    newest.before_moves.split_off(at).remove(0).1;
                *newest = Period { start, end, calendar, ends_at, latest_date, ..newest.clone() };
            }
            account.reach(model);
            if !is_set_back || account.book.period.is_none() || account.open().is_none() {
                continue;
            }
            let (start, end) = self.listing.open_bounds(*id)?;
            let (previous_end, open) = (account.periods.iter().nth_back(1).map(|it| it.end), account.newest_mut());
            open.is_doubtful |= open.start > today;
            let is_ahead = open.start > today && previous_end != Some(open.start);
            let is_moved = (start, end) != (open.start, open.end);
            let is_right =
                is_moved == is_ahead && (!is_moved || ((start <= today || previous_end == Some(start)) && end > today));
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

fn note_end(period: &mut Period, model: &Model) {
    period.ends_at = (time_of(period.end, model), time_of(period.end, model));
    period.latest_date = model.today();
}
