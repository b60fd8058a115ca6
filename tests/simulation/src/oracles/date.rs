//! Compares the cluster's date with the true date, while a majority of the wall clocks is right.
//!
//! The date may be off by `AHEAD_MAX` or `BEHIND_MAX`, and by what cluster time has drifted since the last offset. It may
//! be further behind only while the log says that the clocks disagree, and only if one of them really was wrong or
//! a member has left.

use std::collections::BTreeSet;

use crate::host::TRUE_RATE;
use crate::wall_clock::SECOND;

/// The leader tolerates a date that is a second ahead of a right clock.
const AHEAD_MAX: u64 = SECOND + 2 * RIGHT_CLOCK_ERROR_MAX;
/// Also one that is a second behind a clock that agrees within a second with a right one, whose reading took 400 ms.
const BEHIND_MAX: u64 = 2 * SECOND + 4 * SECOND / 10 + RIGHT_CLOCK_ERROR_MAX;
/// A clock with a larger error counts as wrong.
pub const RIGHT_CLOCK_ERROR_MAX: u64 = SECOND / 10;
/// How long after a clock was corrected a leader may still act on its wrong reading, or a node on the leader's wrong date.
const AFTEREFFECT: u64 = 3 * SECOND;

/// All times are true dates, in nanoseconds since 1970.
#[derive(Debug, Default)]
pub struct DateCheck {
    first_date: u64,
    /// The largest difference between the rate of a monotonic clock and the true rate, in thousandths.
    drift: u64,
    /// When the last offset was stamped, and the longest time for which an offset has been in use.
    confirmed_at: u64,
    unconfirmed_max: u64,
    wrong_clocks: BTreeSet<usize>,
    /// When a wrong clock was last corrected.
    corrected_at: u64,
    /// Whether the leader goes on with the date it has, because a wrong clock leaves it without a majority.
    is_excused: bool,
    /// When that last ended.
    excused_until: u64,
    has_wrong_majority: bool,
}

impl DateCheck {
    pub fn new(first_date: u64, clock_rates: &[u64]) -> Self {
        let drift = clock_rates.iter().map(|rate| rate.abs_diff(TRUE_RATE)).max().unwrap_or(0);
        Self { first_date, drift, confirmed_at: first_date, ..Self::default() }
    }

    /// The true date at a true time since the start of the run.
    pub fn date_at(&self, elapsed_ns: u64) -> u64 {
        self.first_date + elapsed_ns
    }

    pub fn clock_set(&mut self, host: usize, is_wrong: bool, at: u64) {
        if is_wrong {
            self.wrong_clocks.insert(host);
        } else if self.wrong_clocks.remove(&host) {
            self.corrected_at = at;
        }
    }

    /// The log has a new offset, or says that the clocks disagree, in an entry that was stamped `at`.
    pub fn logged(&mut self, clocks_agree: bool, at: u64) {
        if !clocks_agree {
            self.is_excused |= !self.wrong_clocks.is_empty() || at < self.corrected_at + AFTEREFFECT;
            return;
        }
        if std::mem::take(&mut self.is_excused) {
            self.excused_until = at;
        }
        self.unconfirmed_max = self.unconfirmed_max.max(at.saturating_sub(self.confirmed_at));
        self.confirmed_at = at;
    }

    /// The only voter of two members needs the other's clock to change the date, and that member may be down.
    pub fn excuse(&mut self) {
        self.is_excused = true;
    }

    /// While a script gives a majority the same wrong clock, no date is a violation.
    pub fn set_wrong_majority(&mut self, is_wrong: bool) {
        self.has_wrong_majority = is_wrong;
    }

    /// Checks the date after an entry that was stamped `at`.
    ///
    /// # Errors
    /// It is too far from the true date.
    pub fn entered(&self, date: u64, at: u64) -> Result<(), String> {
        let drifted = at.saturating_sub(self.confirmed_at) * self.drift / TRUE_RATE;
        let is_right = date <= at + AHEAD_MAX + drifted && (at <= date + BEHIND_MAX + drifted || self.is_excused);
        if is_right || self.has_wrong_majority {
            return Ok(());
        }
        let direction = if date > at { "ahead" } else { "behind" };
        Err(format!("the cluster's date is {direction} by {} ms", date.abs_diff(at) / 1_000_000))
    }

    /// The earliest and the latest date by which the cluster may decide a request that was sent and answered then.
    pub fn dates_between(&self, sent: u64, answered: u64) -> (u64, u64) {
        let drifted = self.unconfirmed_max.max(answered.saturating_sub(self.confirmed_at)) * self.drift / TRUE_RATE;
        let may_be_stale = self.is_excused || sent < self.excused_until + AFTEREFFECT;
        (if may_be_stale { 0 } else { sent - BEHIND_MAX - drifted }, answered + AHEAD_MAX + drifted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1000 * SECOND;

    #[test]
    fn late_date_is_excused_only_if_a_wrong_clock_causes_disagreement() {
        let mut check = DateCheck::new(START, &[TRUE_RATE]);
        let (stale, now) = (START, START + 60 * SECOND);
        check.logged(false, now);
        assert!(check.entered(stale, now).unwrap_err().contains("behind"));
        check.clock_set(0, true, now);
        check.logged(false, now);
        check.entered(stale, now).unwrap();
        assert!(check.entered(now + 3 * SECOND, now).unwrap_err().contains("ahead"));
        check.logged(true, now);
        assert!(check.entered(stale, now).is_err());
    }
}
