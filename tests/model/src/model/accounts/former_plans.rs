//! The plans that a period has had, for reports that arrive after a change of plan.

use std::collections::BTreeMap;

/// A period distinguishes this many former limits. Beyond that, the lowest counts as the next.
const LIMITS_MAX: usize = 4;
/// A customer may have a plan for this many seconds before the cluster learns of it.
const NOTICE: u64 = 3600;

/// A time under one plan, in seconds.
#[derive(Clone, Copy, Debug)]
struct Stay {
    limit: u64,
    from: u64,
    until: u64,
}

/// The earliest first.
#[derive(Clone, Debug, Default)]
pub struct FormerPlans(Vec<Stay>);

impl FormerPlans {
    /// Notes that a period with this start has left a plan.
    pub fn leave(&mut self, limit: u64, start: u64, date: u64) {
        let from = self.0.last().map_or(start, |stay| stay.until);
        self.0.push(Stay { limit, from, until: date.max(from) });
    }

    /// The highest plan that the client may have had at this time. A plan that it had twice also counts in between, and one that
    /// ended at a date that the cluster has not `reached` does not count.
    pub fn highest_at(&self, time: u64, reached: u64) -> Option<u64> {
        let mut by_limit = BTreeMap::<u64, Vec<Stay>>::new();
        for stay in &self.0 {
            by_limit.entry(stay.limit).or_default().push(*stay);
            if by_limit.len() > LIMITS_MAX {
                let (_, lowest) = by_limit.pop_first()?;
                by_limit.first_entry()?.get_mut().extend(lowest);
            }
        }
        by_limit.retain(|_, stays| {
            stays.iter().any(|stay| stay.from <= time + NOTICE)
                && stays.iter().any(|stay| time <= stay.until)
                && stays.iter().all(|stay| stay.until <= reached)
        });
        by_limit.into_keys().max()
    }
}
