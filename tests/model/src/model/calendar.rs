//! The date, and what clients have used of calendar limits. The bounds of periods come with the requests.

use std::collections::BTreeSet;

use quorate_limits::{Bounds, Calendar, Date, LimitState, Period, ReservationId};

use super::counter::OpenCharge;
use super::decisions::Line;
use super::{CounterKey, Model};
use crate::SECOND;

const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;

/// The last window of a counter. All dates are in seconds.
#[derive(Clone, Debug)]
pub struct Window {
    limit: String,
    calendar: Calendar,
    /// The hits in it: at least, and at most.
    used: (u64, u64),
    /// Its latest end, if it is not sure.
    end: u64,
    /// It is not once it may have been dropped, or if a settlement could not know the period.
    is_sure: bool,
    /// Whether a settlement has opened it, and no request has confirmed its end.
    is_settled: bool,
    /// The cluster time at which the date went back so far that it ends with the period of that time instead.
    corrected_at: Option<u64>,
    /// The reservations that were charged to it.
    reservations: BTreeSet<ReservationId>,
    /// The hits of the window before, at most, if this one may never have been charged. A date that goes back finds them then,
    /// and so does another time zone.
    earlier: u64,
}

/// Two periods.
fn far(period: Period) -> u64 {
    2 * (period.nominal_ns() / SECOND + DAY * u64::from(matches!(period, Period::Month | Period::Year)))
}

/// Whether two time zones end the same hour, day or longer period at these times.
fn is_same_period(period: Period, one: u64, other: u64) -> bool {
    match period {
        Period::Minute => one == other,
        Period::Hour => (one + HOUR / 2 - 1) / HOUR == (other + HOUR / 2 - 1) / HOUR,
        Period::Day => (one + DAY / 2) / DAY == (other + DAY / 2) / DAY,
        Period::Week | Period::Month | Period::Year => one.abs_diff(other) <= 26 * HOUR,
    }
}

impl Window {
    fn new(line: &Line, calendar: Calendar, end: u64) -> Self {
        let (limit, reservations) = (line.name.clone(), BTreeSet::new());
        Self {
            limit,
            calendar,
            used: (0, 0),
            end,
            is_sure: true,
            is_settled: false,
            corrected_at: None,
            reservations,
            earlier: 0,
        }
    }

    /// It may be gone, or last until `latest`.
    fn become_unsure(&mut self, latest: u64) {
        (self.used.0, self.is_sure, self.end, self.corrected_at) = (0, false, self.end.max(latest), None);
    }

    /// The window before may be in its place.
    fn allow_for_earlier(&mut self) {
        self.become_unsure(0);
        self.used.1 = self.used.1.max(self.earlier);
    }

    fn add(&mut self, hits: u64) {
        self.used = (if self.is_sure { self.used.0 + hits } else { 0 }, self.used.1 + hits);
    }
}

impl Model {
    /// The date, once the present leader has confirmed it.
    pub(super) fn date(&self) -> Option<Date> {
        self.offset.filter(|_| self.is_confirmed).map(|_| Date(self.today_ns()))
    }

    pub(super) fn today_ns(&self) -> u64 {
        self.offset.map_or(0, |offset| self.now.saturating_add_signed(offset))
    }

    pub(super) fn today(&self) -> u64 {
        self.today_ns() / SECOND
    }

    pub(super) fn note_date(&mut self) {
        self.reached = self.reached.max(self.today());
        if self.has_had_accounts {
            self.seen_by_accounts = self.seen_by_accounts.max(self.today());
        }
        self.latest_date = self.seen_by_accounts.max(self.reached);
    }

    /// Follows the first entry of a new leader.
    pub fn begin_term(&mut self) {
        self.is_confirmed = false;
    }

    /// Follows `Part::SetDate`. No end changes, so a date that returns finds all windows as they were.
    pub fn set_date(&mut self, offset: Option<i64>) {
        let is_set_back = offset.is_some() && offset < self.offset;
        let before = self.today();
        (self.offset, self.is_confirmed) = (offset.or(self.offset), true);
        if before > self.today() + DAY {
            self.leaps.push((self.today(), self.reached));
            self.reached = 0;
            let today = self.today();
            self.books.values_mut().for_each(|life| life.rewind(today));
        }
        self.note_date();
        self.age_reports();
        self.keys.advance(self.now, self.offset);
        let (now, offset) = (self.now, self.offset.unwrap_or(0));
        for window in self.windows.values_mut().filter(|window| is_set_back && window.earlier > 0) {
            window.allow_for_earlier();
        }
        for window in self.windows.values_mut().filter(|window| window.is_sure) {
            let is_far =
                |at: &u64| window.end > at.saturating_add_signed(offset) / SECOND + far(window.calendar.period);
            window.corrected_at = window.corrected_at.filter(is_far).or(is_set_back.then_some(now).filter(is_far));
        }
        self.forget_history();
        self.expire_objects();
    }

    /// A window is kept for a minute after its end, and while its period lasts in a time zone of its policy.
    pub(super) fn expire_windows(&mut self) {
        let today = self.today();
        let may_be_gone = |(policy, _): &CounterKey, window: &Window| {
            if let Some(corrected) = self.corrected_date(window) {
                return today >= corrected + far(window.calendar.period);
            }
            let lasts = |it: &Calendar| {
                it.period == window.calendar.period
                    && is_same_period(it.period, window.end, it.bounds(Date(self.today_ns())).end)
            };
            today >= window.end + 60 && !self.calendars(*policy, &window.limit).iter().any(lasts)
        };
        let gone = self.windows.iter().filter(|(key, window)| window.is_sure && may_be_gone(key, window));
        for key in gone.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.windows.get_mut(&key).unwrap().become_unsure(0);
        }
        let has_other_zone = |(policy, _): &CounterKey, window: &Window| {
            window.earlier > 0 && self.calendars(*policy, &window.limit).iter().any(|it| *it != window.calendar)
        };
        let revived = self.windows.iter().filter(|(key, window)| has_other_zone(key, window));
        for key in revived.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.windows.get_mut(&key).unwrap().allow_for_earlier();
        }
    }

    fn corrected_date(&self, window: &Window) -> Option<u64> {
        Some(window.corrected_at?.saturating_add_signed(self.offset?) / SECOND)
    }

    /// The end for a request with these bounds; 0 if that is before them.
    fn end_for(&self, window: &Window, bounds: Bounds) -> u64 {
        let is_same = |other: u64| is_same_period(window.calendar.period, window.end, other);
        match self.corrected_date(window) {
            Some(corrected) if corrected >= bounds.start => bounds.end,
            Some(_) => 0,
            None if window.end <= bounds.start => 0,
            None if !window.is_sure => window.end.max(bounds.end),
            None if is_same(bounds.end) && (window.end <= bounds.end || window.is_settled) => bounds.end,
            None if is_same(bounds.start) && window.is_settled => 0,
            None => window.end,
        }
    }

    /// The key's window if it may be open for a request with these bounds, which it then follows.
    fn take_open(&mut self, key: CounterKey, bounds: Bounds, calendar: &Calendar) -> Option<Window> {
        let end = self.end_for(self.windows.get(&key)?, bounds);
        let mut window = (self.today() < end).then(|| self.windows.remove(&key))??;
        if window.corrected_at.is_none() && (end != window.end || (window.is_settled && end == bounds.end)) {
            (window.end, window.calendar, window.is_settled) = (end, calendar.clone(), false);
        }
        Some(window)
    }

    pub(super) fn used_in_window(&self, key: CounterKey, bounds: Bounds, span: u64) -> (u64, u64) {
        let date = self.today_ns().saturating_add(span) / SECOND;
        self.windows.get(&key).filter(|window| date < self.end_for(window, bounds)).map_or((0, 0), |window| window.used)
    }

    /// Whether an answer names the end of the open window, or else that of the period.
    pub(super) fn is_end_of_window(&self, key: CounterKey, bounds: Bounds, state: &LimitState) -> bool {
        let Some(end) = state.reset_at().filter(|end| end.0 == self.today_ns() + state.reset_ns) else { return false };
        let open = self.windows.get(&key).map(|window| (window.is_sure, self.end_for(window, bounds)));
        match open.filter(|(_, own)| self.today() < *own) {
            Some((true, own)) => end.seconds() == own,
            Some((false, latest)) => end.seconds() <= latest,
            None => end.seconds() == bounds.end,
        }
    }

    pub(super) fn charge_window(
        &mut self,
        line: &Line,
        (_, bounds): (Period, Bounds),
        hits: u64,
        reservation: Option<ReservationId>,
    ) {
        let new = Window::new(line, self.calendar_of(line).unwrap(), bounds.end);
        let mut window = self.take_open(line.key, bounds, &new.calendar).unwrap_or(new);
        window.add(hits);
        window.earlier = 0;
        window.reservations.extend(reservation);
        if let Some(id) = reservation.filter(|_| window.is_sure) {
            self.reserved_ends.insert((id, line.key), (window.calendar.clone(), window.end));
        }
        self.windows.insert(line.key, window);
    }

    /// The last charge to a window may not have been made.
    pub(super) fn doubt_window(&mut self, key: CounterKey) {
        self.windows.get_mut(&key).unwrap().become_unsure(0);
    }

    /// Charges what was used beyond a reservation, in the period that contains the date. Which one that is, is open if the
    /// time zone or its offset may have changed since the reservation.
    fn charge_more_to_window(&mut self, line: &Line, id: ReservationId, hits: u64) {
        let (today, Some((period, reserved))) = (self.today(), line.period.filter(|_| hits > 0)) else { return };
        let calendars = self.calendars(line.key.0, &line.name);
        let calendar = Calendar { period, ..calendars[0].clone() };
        let bounds = calendar.bounds(Date(self.today_ns()));
        let known = self.reserved_ends.get(&(id, line.key)).cloned();
        let length = (period.nominal_ns() / SECOND).min(DAY);
        let is_known = calendars.iter().all(|other| *other == calendar)
            && known.as_ref().is_some_and(|(own, end)| {
                *own == calendar
                    && [bounds.start, bounds.end, reserved.end].iter().all(|it| it % length == end % length)
            });
        let is_settled =
            period != Period::Minute && &*calendar.time_zone != "UTC" && known.is_none_or(|it| it.1 != bounds.end);
        let open = if is_known {
            let is_confirmed = self.windows.get(&line.key).is_some_and(|it| !it.is_settled && it.end == bounds.end);
            let open = self.take_open(line.key, bounds, &calendar);
            open.map(|it| Window {
                is_settled: it.is_settled || (is_settled && !is_confirmed && it.end == bounds.end),
                ..it
            })
        } else {
            self.windows.remove(&line.key)
        };
        let mut window = open.unwrap_or_else(|| Window { is_settled, ..Window::new(line, calendar, bounds.end) });
        if !is_known {
            window.become_unsure(today + far(period));
        }
        window.add(hits);
        self.windows.insert(line.key, window);
    }

    /// Like [`Self::charge_more_to_window`], for at least and at most so many hits.
    pub(super) fn charge_beyond_to_window(&mut self, line: &Line, id: ReservationId, (least, most): (u64, u64)) {
        let earlier = self.windows.get(&line.key).map_or(0, |window| window.used.1.max(window.earlier));
        self.charge_more_to_window(line, id, most);
        if let Some(window) = self.windows.get_mut(&line.key) {
            window.used.0 = window.used.0.saturating_sub(most - least);
            window.earlier = if least == 0 { earlier } else { 0 };
        }
    }

    /// Unused hits go back to their own window only.
    pub(super) fn give_back_to_window(&mut self, key: CounterKey, id: ReservationId, hits: u64) {
        let today = self.today();
        let Some(window) = self.windows.get_mut(&key).filter(|window| window.reservations.contains(&id)) else {
            return;
        };
        window.used.0 = window.used.0.saturating_sub(hits);
        if window.is_sure && today < window.end {
            window.used.1 = window.used.1.saturating_sub(hits);
        }
    }

    /// Applies negative hits, or a reset with `u64::MAX`. Both leave the hits of `open` reservations.
    pub(super) fn refund_in_window(&mut self, line: &Line, bounds: Bounds, hits: u64, open: &[OpenCharge]) {
        let (key, calendar, is_reset) = (line.key, self.calendar_of(line).unwrap(), hits == u64::MAX);
        let Some(mut window) = self.take_open(key, bounds, &calendar).filter(|_| !is_reset || !open.is_empty()) else {
            return self.windows.retain(|other, _| !is_reset || *other != key);
        };
        let own = open.iter().filter(|charge| window.reservations.contains(&charge.id));
        let kept = (own.map(|charge| charge.hits.0).sum::<u64>(), open.iter().map(|charge| charge.hits.1).sum());
        let left = |used: u64, kept: u64| used.saturating_sub(hits).max(used.min(kept));
        // A window that has ended gets nothing back, and a date that goes back may open it again.
        let most = if window.is_sure { left(window.used.1, kept.1) } else { window.used.1 };
        window.used = (left(window.used.0, kept.0), most);
        if is_reset && kept.0 == 0 {
            window.become_unsure(0);
        }
        self.windows.insert(key, window);
    }
}
