//! The ends of periods that statements may lack, in bounded memory. Beyond a bound, ranges are merged and never forgotten.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::calendar_ends::CalendarEnds;
use crate::tables::accounts::EndRange;

const RANGES_MAX: usize = 16;
/// Beyond this many names in a policy, the oldest losses count for all its limits.
const NAMES_MAX: usize = 32;

/// In order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct EndRanges(Vec<EndRange>);

impl EndRanges {
    pub fn add(&mut self, range: EndRange) {
        if self.iter().any(|known| known.merged(range) == known) {
            return;
        }
        self.0.insert(self.0.partition_point(|known| *known < range), range);
        if self.0.len() > RANGES_MAX {
            let oldest = self.0.remove(0);
            self.0[0] = self.0[0].merged(oldest);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = EndRange> {
        self.0.iter().copied()
    }

    pub fn meet(&self, span: EndRange) -> bool {
        self.iter().any(|range| range.meets(span))
    }

    /// Lets the range that ends last go on to this end.
    pub fn extend_latest(&mut self, last: u64) {
        if let Some(latest) = self.0.iter_mut().max_by_key(|range| range.last) {
            latest.last = latest.last.max(last);
        }
    }
}

/// What the limits with one name have lost.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Losses {
    /// Periods that were too old, or whose limit has gone.
    pub dropped: Option<EndRange>,
    /// Periods of clients that were deleted, if they had ended or had any use.
    pub deleted: EndRanges,
    /// Counters from before `accounts` that never got their client's name.
    pub unnamed: EndRanges,
    /// More of `dropped` and of `unnamed`, the oldest first.
    pub dropped_by_calendar: Vec<CalendarEnds>,
    pub unnamed_by_calendar: Vec<CalendarEnds>,
}

pub(crate) struct LimitLosses {
    /// `None` if they count for all limits of the policy.
    pub limit: Option<Arc<str>>,
    pub losses: Losses,
}

/// Returns the range of the oldest entry, if that had to give way.
fn push_bounded(all: &mut Vec<CalendarEnds>, ends: &CalendarEnds) -> Option<EndRange> {
    if !all.contains(ends) {
        all.push(ends.clone());
    }
    (all.len() > RANGES_MAX).then(|| all.remove(0).widest())
}

impl Losses {
    pub fn dropped(ends: CalendarEnds) -> Self {
        Self { dropped_by_calendar: if ends.is_empty() { Vec::new() } else { vec![ends] }, ..Self::default() }
    }

    pub fn unnamed(ends: CalendarEnds) -> Self {
        Self { unnamed_by_calendar: if ends.is_empty() { Vec::new() } else { vec![ends] }, ..Self::default() }
    }

    pub fn has_dropped(&self, span: EndRange) -> bool {
        self.dropped.is_some_and(|ends| ends.meets(span)) || self.dropped_by_calendar.iter().any(|it| it.meet(span))
    }

    pub fn has_unnamed(&self, span: EndRange) -> bool {
        self.unnamed.meet(span) || self.unnamed_by_calendar.iter().any(|ends| ends.meet(span))
    }

    pub fn add_dropped(&mut self, ends: EndRange) {
        self.dropped = Some(self.dropped.map_or(ends, |dropped| dropped.merged(ends)));
    }

    fn add(&mut self, other: &Self) {
        other.dropped.into_iter().for_each(|ends| self.add_dropped(ends));
        other.deleted.iter().for_each(|ends| self.deleted.add(ends));
        other.unnamed.iter().for_each(|ends| self.unnamed.add(ends));
        for ends in &other.dropped_by_calendar {
            if let Some(oldest) = push_bounded(&mut self.dropped_by_calendar, ends) {
                self.add_dropped(oldest);
            }
        }
        for ends in &other.unnamed_by_calendar {
            if let Some(oldest) = push_bounded(&mut self.unnamed_by_calendar, ends) {
                self.unnamed.add(oldest);
            }
        }
    }

    fn last_end(&self) -> Option<u64> {
        let by_calendar = self.dropped_by_calendar.iter().chain(&self.unnamed_by_calendar).map(CalendarEnds::widest);
        let ranges = self.deleted.iter().chain(self.unnamed.iter()).chain(self.dropped).chain(by_calendar);
        ranges.map(|ends| ends.last).max()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct PolicyLosses {
    by_name: BTreeMap<Arc<str>, Losses>,
    of_any_name: Losses,
}

impl PolicyLosses {
    pub fn add(&mut self, name: &Arc<str>, losses: &Losses) {
        if *losses == Losses::default() {
            return;
        }
        self.by_name.entry(Arc::clone(name)).or_default().add(losses);
        if self.by_name.len() > NAMES_MAX {
            let oldest = self.by_name.iter().min_by_key(|(_, losses)| losses.last_end());
            let oldest = oldest.map(|(name, _)| Arc::clone(name));
            self.of_any_name.add(&oldest.and_then(|name| self.by_name.remove(&name)).unwrap_or_default());
        }
    }

    /// Those of each limit, or of the limits with this name.
    pub fn into_named(self, name: Option<&str>) -> Vec<LimitLosses> {
        let named = self.by_name.into_iter().filter(|(own, _)| name.is_none_or(|name| name == &**own));
        let named = named.map(|(limit, losses)| LimitLosses { limit: Some(limit), losses });
        let all = named.chain([LimitLosses { limit: None, losses: self.of_any_name }]);
        all.filter(|it| it.losses != Losses::default()).collect()
    }

    pub fn last_end(&self) -> Option<u64> {
        self.by_name.values().chain([&self.of_any_name]).filter_map(Losses::last_end).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_merge_the_oldest_losses_and_forget_none() {
        let mut all = PolicyLosses::default();
        for number in 1..=100_u64 {
            let mut losses = Losses::default();
            losses.deleted.add(EndRange::only(10 * number));
            all.add(&number.to_string().into(), &losses);
        }
        assert_eq!((all.by_name.len(), all.of_any_name.deleted.0.len()), (NAMES_MAX, RANGES_MAX));
        let is_lost = |name: u64, end: u64| {
            let named = all.clone().into_named(Some(&name.to_string()));
            named.iter().any(|it| it.losses.deleted.meet(EndRange::only(end)))
        };
        assert!((1..=100).all(|number| is_lost(number, 10 * number)));
        assert_eq!([is_lost(1, 15), is_lost(1, 675), is_lost(100, 990)], [true, false, false]);
    }
}
