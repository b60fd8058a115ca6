//! Compares cluster time with true time.
//!
//! No clock runs faster than that of the fastest host. So between two log entries cluster time must not advance by more
//! than that clock does between the moments at which they were stamped: a window is never shorter in true time than its
//! length divided by the fastest rate. Under one leader cluster time must not advance by less than the slowest clock
//! does.

use std::collections::BTreeMap;

/// Clocks show whole nanoseconds, so each stamp and each receipt may be off by one. In thousandths of a nanosecond.
const ROUNDING: i128 = 1_000_000;

/// What the stamps so far imply. Times are in nanoseconds; true times count from the start of the run.
#[derive(Debug, Default)]
pub struct ClusterTimeCheck {
    /// The rates of the slowest and the fastest clock, in thousandths.
    rates: (i128, i128),
    /// The first and the last true time at which a leader made each stamp. Two leaders hardly ever make the same stamp.
    made: BTreeMap<u64, (u64, u64)>,
    /// The smallest lead of cluster time over the fastest clock after any entry so far, in thousandths of a nanosecond.
    least_ahead: Option<i128>,
    /// The last entry: its term, its stamp, and the true time at which it was stamped.
    last: Option<(u64, u64, u64)>,
}

impl ClusterTimeCheck {
    /// Creates the check for clocks with these rates, in thousandths.
    pub fn with_clock_rates(rates: &[u64]) -> Self {
        let rate = |rate: Option<&u64>| rate.copied().unwrap_or_default().into();
        Self { rates: (rate(rates.iter().min()), rate(rates.iter().max())), ..Self::default() }
    }

    /// Records that a leader made a stamp at this true time.
    pub fn made(&mut self, stamp: u64, at: u64) {
        self.made.entry(stamp).or_insert((at, at)).1 = at;
    }

    /// The last true time at which a leader made this stamp.
    pub fn made_at(&self, stamp: u64) -> u64 {
        self.made.get(&stamp).map_or(0, |(_, last)| *last)
    }

    /// The first such time. A leader repeats a stamp from before an outage if it has applied it at the same instant.
    pub fn first_made_at(&self, stamp: u64) -> u64 {
        self.made.get(&stamp).map_or(0, |(first, _)| *first)
    }

    /// The rate of the fastest clock, in thousandths.
    pub fn fastest(&self) -> u64 {
        u64::try_from(self.rates.1).unwrap()
    }

    /// Checks the next log entry: its term, its stamp, and the cluster time `now` after it.
    ///
    /// # Errors
    /// If cluster time has advanced too fast or too slowly.
    pub fn entered(&mut self, term: u64, stamp: u64, now: u64) -> Result<(), String> {
        let (first, last) = *self.made.get(&stamp).ok_or_else(|| format!("no leader made its stamp, {stamp} ns"))?;
        let (slowest, fastest) = self.rates;
        let ahead_at = |made: u64| i128::from(now) * 1000 - i128::from(made) * fastest;
        if let Some(least) = self.least_ahead
            && ahead_at(last) > least + ROUNDING
        {
            let early = (ahead_at(last) - least) / 1000;
            return Err(format!(
                "windows end {early} ns early: cluster time advanced to {now} ns, stamped at {last} ns"
            ));
        }
        let ahead = ahead_at(first);
        self.least_ahead = Some(self.least_ahead.map_or(ahead, |least| least.min(ahead)));
        if let Some((before, from, made)) = self.last
            && before == term
            && i128::from(stamp - from.min(stamp)) * 1000 + ROUNDING < i128::from(first.saturating_sub(made)) * slowest
        {
            return Err(format!(
                "cluster time falls behind: under one leader from {from} ns to {stamp} ns, stamped at {made} ns and {first} ns"
            ));
        }
        self.last = Some((term, stamp, last));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes a stamp and enters it. Times are in microseconds.
    fn entered(time: &mut ClusterTimeCheck, term: u64, stamp: u64, at: u64) -> Result<(), String> {
        let (stamp, at) = (stamp * 1000, at * 1000);
        time.made(stamp, at);
        time.entered(term, stamp, stamp)
    }

    #[test]
    fn cluster_time_faster_than_the_fastest_clock_is_a_violation() {
        let mut time = ClusterTimeCheck::with_clock_rates(&[900, 1000, 1100]);
        entered(&mut time, 1, 5_000, 50_000).unwrap();
        entered(&mut time, 2, 5_100, 52_000).unwrap();
        entered(&mut time, 3, 6_200, 53_000).unwrap();
        assert!(entered(&mut time, 3, 7_303, 54_000).unwrap_err().contains("early"));
    }

    #[test]
    fn cluster_time_that_catches_up_after_a_new_leader_is_a_violation() {
        let mut time = ClusterTimeCheck::with_clock_rates(&[1000]);
        entered(&mut time, 1, 5_000, 5_000).unwrap();
        // The new leader lags by 500 µs. If cluster time later caught up with the old leader's clock, a window that
        // began here would be too short.
        entered(&mut time, 2, 5_500, 6_000).unwrap();
        assert!(entered(&mut time, 3, 7_000, 7_000).unwrap_err().contains("500000 ns early"));
    }

    #[test]
    fn cluster_time_may_fall_behind_only_when_the_leader_changes() {
        let mut time = ClusterTimeCheck::with_clock_rates(&[900, 1000]);
        entered(&mut time, 1, 10_000, 10_000).unwrap();
        entered(&mut time, 1, 19_000, 20_000).unwrap();
        entered(&mut time, 2, 19_100, 30_000).unwrap();
        assert!(entered(&mut time, 2, 20_000, 40_000).unwrap_err().contains("falls behind"));
    }
}
