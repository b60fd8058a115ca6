//! The date, and what clients have used of calendar limits. The bounds of periods come with the requests.

use std::collections::BTreeSet;

use quorate_limits::{Bounds, Date, LimitState, Period, Policy, PolicyId, ReservationId};

use super::counter::OpenCharge;
use super::decisions::Line;
use super::terms::Terms;
use super::{CounterKey, Model};
use crate::SECOND;

/// The last window of a counter. All dates are in seconds.
#[derive(Clone, Debug)]
pub struct Window {
    limit: String,
    period: Period,
    /// The hits in it: at least, and at most.
    used: (u64, u64),
    end: End,
    /// The end that a correction of the date has replaced. Another correction may bring it back.
    replaced_end: u64,
    /// The reservations that were charged to it.
    reservations: BTreeSet<ReservationId>,
}

#[derive(Clone, Copy, Debug)]
enum End {
    /// The least use counts until the first date, and the most until the second.
    Between(u64, u64),
    /// It ends with the period that contains this date.
    WithPeriodOf(u64),
}

impl Window {
    /// Two periods.
    fn far(&self) -> u64 {
        let days = if self.period == Period::Month { 2 } else { u64::from(self.period == Period::Year) * 2 };
        2 * self.period.nominal_ns() / SECOND + days * 86_400
    }

    /// The earliest and the latest end for a request with these bounds.
    fn end_for(&self, bounds: Bounds) -> (u64, u64) {
        match self.end {
            End::Between(earliest, latest) => (earliest, latest),
            End::WithPeriodOf(date) if date >= bounds.start => (bounds.end, bounds.end),
            End::WithPeriodOf(_) => (0, 0),
        }
    }

    /// It may be gone, or last until `latest`.
    fn become_unsure(&mut self, latest: u64) {
        let own = match self.end {
            End::Between(_, latest) => latest,
            End::WithPeriodOf(date) => date + self.far(),
        };
        (self.used.0, self.end) = (0, End::Between(0, latest.max(own).max(self.replaced_end)));
    }

    fn is_sure(&self, today: u64) -> bool {
        matches!(self.end, End::Between(earliest, latest) if today < earliest && earliest == latest)
    }
}

impl Model {
    /// The date, once the present leader has confirmed it.
    pub(super) fn date(&self) -> Option<Date> {
        self.offset.filter(|_| self.is_confirmed).map(|_| Date(self.today_ns()))
    }

    fn today_ns(&self) -> u64 {
        self.now.saturating_add_signed(self.offset.unwrap_or(0))
    }

    fn today(&self) -> u64 {
        self.today_ns() / SECOND
    }

    /// Follows the first entry of a new leader.
    pub fn begin_term(&mut self) {
        self.is_confirmed = false;
    }

    /// Follows `Part::SetDate`.
    pub fn set_date(&mut self, offset: Option<i64>) {
        let (before, is_set_back) = (self.today(), offset.is_some() && offset < self.offset);
        (self.offset, self.is_confirmed) = (offset.or(self.offset), true);
        self.expire_objects();
        let today = self.today();
        for window in self.windows.values_mut().filter(|_| is_set_back) {
            match window.end {
                // A date that goes back resets nothing. An ended window is kept for a minute.
                End::Between(end, latest) if end == latest && before < end + 60 => {
                    if end > today + window.far() {
                        (window.end, window.replaced_end) = (End::WithPeriodOf(today), end);
                        window.reservations.clear();
                    }
                }
                _ => window.become_unsure(today + window.far()),
            }
        }
    }

    /// The counters of a limit that is gone may be dropped, and are found again if it comes back.
    pub(super) fn change_calendars(&mut self, id: PolicyId, policy: &Policy) {
        for (_, window) in self.windows.iter_mut().filter(|((other, _), _)| *other == id) {
            let own = policy.limits.iter().find(|limit| limit.name == window.limit);
            if own.and_then(|limit| limit.calendar.as_ref()).is_none_or(|calendar| calendar.period != window.period) {
                window.become_unsure(0);
            }
        }
    }

    pub(super) fn used_in_window(&self, key: CounterKey, bounds: Bounds, span: u64) -> (u64, u64) {
        let Some(window) = self.windows.get(&key) else { return (0, 0) };
        let (date, (earliest, latest)) = (self.today_ns().saturating_add(span) / SECOND, window.end_for(bounds));
        (if date < earliest { window.used.0 } else { 0 }, if date < latest { window.used.1 } else { 0 })
    }

    /// Whether an answer names the end of the open window, or else that of the period.
    pub(super) fn is_end_of_window(&self, key: CounterKey, bounds: Bounds, state: &LimitState) -> bool {
        let (earliest, latest) = self.windows.get(&key).map_or((0, 0), |window| window.end_for(bounds));
        let Some(end) = state.reset_at().filter(|end| end.0 == self.today_ns() + state.reset_ns) else { return false };
        (earliest.max(self.today() + 1)..=latest).contains(&end.seconds())
            || (earliest <= self.today() && end.seconds() == bounds.end)
    }

    pub(super) fn charge_window(
        &mut self,
        line: &Line,
        (period, bounds): (Period, Bounds),
        hits: u64,
        reservation: Option<ReservationId>,
    ) {
        let today = self.today();
        let open = self.windows.remove(&line.key).filter(|window| today < window.end_for(bounds).1);
        let mut window = open.unwrap_or_else(|| new_window(line, period, End::Between(bounds.end, bounds.end)));
        let (earliest, latest) = window.end_for(bounds);
        (window.end, window.replaced_end) = (End::Between(earliest, latest), 0);
        if earliest <= today {
            (window.used.0, window.end) = (0, End::Between(0, latest.max(bounds.end)));
        }
        window.used = (window.used.0 + hits, window.used.1 + hits);
        window.reservations.extend(reservation);
        self.windows.insert(line.key, window);
    }

    /// Charges what was used beyond a reservation. `terms` are those of the limit with its name now.
    pub(super) fn charge_more_to_window(&mut self, line: &Line, hits: u64, terms: Terms) {
        let (today, Some((period, _))) = (self.today(), line.period.filter(|_| hits > 0)) else { return };
        let new = new_window(line, period, End::WithPeriodOf(today));
        let window = self.windows.entry(line.key).or_insert_with(|| new.clone());
        match window.end {
            _ if terms.window != period.nominal_ns() => window.become_unsure(today + window.far()),
            End::Between(..) if window.is_sure(today) => {}
            End::Between(_, latest) if latest <= today => *window = new,
            End::Between(..) => window.become_unsure(today + window.far()),
            End::WithPeriodOf(date) => {
                // The earlier hits count on unless they are two periods old, although their period may have ended.
                let least = if date == today { window.used.0 } else { 0 };
                let most = if date + window.far() <= today { 0 } else { window.used.1 };
                *window = Window { used: (least, most), ..new };
            }
        }
        window.used = (window.used.0 + hits, window.used.1 + hits);
    }

    /// So many hits of the last charge may not have been made.
    pub(super) fn doubt_hits_in_window(&mut self, key: CounterKey, hits: u64) {
        self.windows.get_mut(&key).into_iter().for_each(|window| window.used.0 = window.used.0.saturating_sub(hits));
    }

    /// Unused hits go back to their own window only. After a change of the policy they need not.
    pub(super) fn give_back_to_window(&mut self, key: CounterKey, id: ReservationId, hits: u64, is_changed: bool) {
        let today = self.today();
        let Some(window) = self.windows.get_mut(&key).filter(|window| window.reservations.contains(&id)) else {
            return;
        };
        let has_ended = matches!(window.end, End::Between(_, latest) if latest <= today);
        window.used.0 = window.used.0.saturating_sub(if has_ended { 0 } else { hits });
        if window.is_sure(today) && !is_changed {
            window.used.1 = window.used.1.saturating_sub(hits);
        }
    }

    /// Applies negative hits, or a reset with `u64::MAX`. Both leave the hits of `open` reservations.
    pub(super) fn refund_in_window(&mut self, key: CounterKey, bounds: Bounds, hits: u64, open: &[OpenCharge]) {
        let (today, is_reset) = (self.today(), hits == u64::MAX);
        let Some(window) = self.windows.get_mut(&key) else { return };
        let (earliest, latest) = window.end_for(bounds);
        if is_reset && (open.is_empty() || latest <= today) {
            return drop(self.windows.remove(&key));
        }
        if latest <= today {
            return;
        }
        window.end = End::Between(earliest, latest);
        let own = open.iter().filter(|charge| window.reservations.contains(&charge.id));
        let kept = (own.map(|charge| charge.hits.0).sum::<u64>(), open.iter().map(|charge| charge.hits.1).sum());
        let left = |used: u64, kept: u64| used.saturating_sub(hits).max(used.min(kept));
        // A window that has ended gets nothing back, and a date that goes back may open it again.
        let most = if today < earliest { left(window.used.1, kept.1) } else { window.used.1 };
        window.used = (left(window.used.0, kept.0), most);
        if is_reset && kept.0 == 0 {
            window.become_unsure(0);
        }
    }
}

fn new_window(line: &Line, period: Period, end: End) -> Window {
    Window { limit: line.name.clone(), period, used: (0, 0), end, replaced_end: 0, reservations: BTreeSet::new() }
}
