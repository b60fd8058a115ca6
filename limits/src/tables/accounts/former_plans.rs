//! The plans that a period had before its present one, and when. Usage that is reported late is covered by the plan of its time.
//!
//! Each plan has one span, however often it applied, so doubt goes to the client. After pro on days 1 and 5 and free in between,
//! pro covers late reports for days 1 to 5. All dates are in seconds.

use serde::{Deserialize, Serialize};

/// With one more, the two lowest plans count as the higher of them.
const PLANS_MAX: usize = 4;
/// A plan also covers this long before its span, because the cluster learns of an upgrade after the client has got it.
const LEAD_SECONDS: u64 = 3600;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct FormerPlan {
    limit: u64,
    from: u64,
    until: u64,
}

impl FormerPlan {
    fn extend_over(&mut self, other: Self) {
        self.from = self.from.min(other.from);
        self.until = self.until.max(other.until);
    }
}

/// The lowest limit first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FormerPlans(Vec<FormerPlan>);

impl FormerPlans {
    /// Adds the plan that was replaced at this date. It had applied since the change before, or since the start of the period.
    pub fn add(&mut self, limit: u64, period_start: u64, replaced_at: u64) {
        let from = self.last_change().unwrap_or(period_start);
        let replaced = FormerPlan { limit, from, until: replaced_at.max(from) };
        match self.0.binary_search_by_key(&limit, |plan| plan.limit) {
            Ok(position) => self.0[position].extend_over(replaced),
            Err(position) => self.0.insert(position, replaced),
        }
        if self.0.len() > PLANS_MAX {
            let lowest = self.0.remove(0);
            self.0[0].extend_over(lowest);
        }
    }

    pub fn last_change(&self) -> Option<u64> {
        self.0.iter().map(|plan| plan.until).max()
    }

    /// The highest limit at this time. A span that ends after the date `reached` comes from a wrong date, and covers nothing yet.
    pub fn highest_at(&self, time: u64, reached: u64) -> Option<u64> {
        let covers = |plan: &&FormerPlan| {
            plan.until <= reached && (plan.from.saturating_sub(LEAD_SECONDS)..=plan.until).contains(&time)
        };
        self.0.iter().rfind(covers).map(|plan| plan.limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400;

    /// For a period that had each limit for one day: the limit at noon of each day, or 0.
    fn covering(limits: &[u64], reached: u64) -> Vec<u64> {
        let mut plans = FormerPlans::default();
        for (day, limit) in (1..).zip(limits) {
            plans.add(*limit, 0, day * DAY);
        }
        (0..limits.len() as u64).map(|day| plans.highest_at(day * DAY + DAY / 2, reached).unwrap_or(0)).collect()
    }

    #[test]
    fn four_plans_are_exact_and_doubt_goes_to_the_higher_one() {
        assert_eq!(covering(&[3, 1, 4, 2], u64::MAX), [3, 1, 4, 2]);
        assert_eq!(covering(&[3, 1, 4, 2, 5], u64::MAX), [3, 2, 4, 2, 5]);
        assert_eq!(covering(&[1, 9, 1, 9, 1], u64::MAX), [1, 9, 9, 9, 1]);
    }

    #[test]
    fn plan_that_was_replaced_under_a_future_date_covers_nothing() {
        assert_eq!(covering(&[3, 9], DAY), [3, 0]);
    }
}
