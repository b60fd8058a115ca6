//! When a period may end, given the customer's billing days and its earlier periods.

use crate::calendar::{Cycle, DAY, Date, HOUR};
use crate::price_list::Meter;

/// The most by which midnight differs between two time zones.
pub const ZONES_APART: i64 = 26 * HOUR;

/// An ended period of the same customer and limit.
#[derive(Clone, Copy)]
pub struct Predecessor {
    pub end: Date,
    pub starts_on: i8,
    /// Otherwise the node need not know of it.
    pub is_used: bool,
}

/// What the end of an open period depends on.
pub struct Schedule {
    pub meter: Meter,
    pub now: Date,
    pub predecessors: Vec<Predecessor>,
}

impl Schedule {
    /// The end of a period that begins under `cycle`.
    pub fn planned_end(&self, cycle: Cycle) -> Date {
        let start = self.previous().map_or(self.now, |previous| previous.end.max(self.now));
        let end = self.meter.end(cycle, start);
        if self.is_between_zones(cycle, end) { self.meter.end(cycle, end) } else { end }
    }

    /// The ends that a period may have if it begins under `cycle`. An estimate may miss a change of the clocks, so within an
    /// hour of a boundary it may choose the period on the other side.
    pub fn possible_ends(&self, cycle: Cycle, is_estimated: bool) -> Vec<Date> {
        let drift = if is_estimated { HOUR } else { 0 };
        let mut ends = [-drift, 0, drift].map(|shift| self.meter.end(cycle, self.now + shift)).to_vec();
        for predecessor in &self.predecessors {
            let first = self.meter.end(cycle, predecessor.end.max(self.now));
            ends.push(first);
            if first - predecessor.end <= self.sliver() {
                ends.push(self.meter.end(cycle, first));
            }
        }
        let previous_end = self.previous().map_or(0, |previous| previous.end);
        ends.retain(|&end| previous_end < end && !self.is_between_zones(cycle, end));
        ends
    }

    /// Whether `cycle` has an end so soon after an earlier period that the period may run until the next one.
    pub fn may_join(&self, cycle: Cycle) -> bool {
        self.predecessors.iter().any(|earlier| self.meter.end(cycle, earlier.end) - earlier.end <= self.sliver())
    }

    /// A period of at most this length may be joined to the next one.
    pub fn sliver(&self) -> i64 {
        if self.meter == Meter::Monthly { ZONES_APART } else { HOUR }
    }

    /// Whether a customer would wait for more than one period until `end`.
    pub fn is_too_late(&self, end: Date) -> bool {
        let start = self.predecessors.iter().map(|predecessor| predecessor.end).fold(self.now, Date::max);
        let days = if self.meter == Meter::Monthly { 31 } else { 1 };
        end - start > days * DAY + HOUR + self.sliver()
    }

    fn previous(&self) -> Option<&Predecessor> {
        self.predecessors.iter().rfind(|predecessor| predecessor.is_used)
    }

    /// A seller would not give a period's quota for the hours between one billing day in two time zones.
    fn is_between_zones(&self, cycle: Cycle, end: Date) -> bool {
        let is_same_day = |it: &Predecessor| it.starts_on == cycle.starts_on && end - it.end <= self.sliver();
        self.previous().is_some_and(is_same_day)
    }
}
