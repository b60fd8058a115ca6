//! A second implementation of the algorithms. It calculates everything from the full list of charges: slow, but
//! obviously correct.

use quorate_limits::feature_level::{EXACT_COMBINATIONS, ISOLATION, SLIDING_BINS};
use quorate_limits::{Algorithm, Limit};

/// A charge: cluster time in nanoseconds, and hits. Negative hits are a refund.
pub type Charge = (u64, i64);

/// All charges of a counter.
#[derive(Clone, Debug, Default)]
pub struct Charges {
    /// Charges made below the feature level [`SLIDING_BINS`].
    before: Vec<Charge>,
    /// Charges made from that level on.
    since: Vec<Charge>,
    /// All changes of a token bucket.
    changes: Vec<BucketChange>,
    /// The edits of a token bucket from [`ISOLATION`] on: their time, and the rate until then.
    edits: Vec<(u64, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct BucketChange {
    at: u64,
    /// The hits per window that drain since the change before.
    rate: u64,
    /// One hit is `window_ns` units.
    units: i128,
    /// The feature level, which decides how much of the use before it counts.
    level: u32,
}

impl Charges {
    /// Adds a charge that was made at this feature level.
    pub fn add(&mut self, limit: &Limit, level: u32, charge @ (now, hits): Charge) {
        if limit.algorithm == Algorithm::TokenBucket {
            self.change_bucket(limit, level, now, i128::from(hits) * i128::from(limit.window_ns));
        } else if level < SLIDING_BINS {
            self.before.push(charge);
        } else {
            self.since.push(charge);
        }
    }

    /// The rate of a bucket changes. From [`ISOLATION`] on, it has drained at the rate `before` until now.
    pub fn edit_bucket(&mut self, before: &Limit, level: u32, now: u64) {
        if level >= ISOLATION {
            self.change_bucket(before, level, now, 0);
            self.edits.push((now, before.limit));
        }
    }

    /// How many edits of a token bucket there have been from [`ISOLATION`] on.
    pub fn edits(&self) -> usize {
        self.edits.len()
    }

    /// What has drained since a charge, in units.
    fn drained_since(&self, limit: &Limit, (charged_at, earlier_edits): (u64, usize), now: u64) -> u128 {
        let mut spans = self.edits[earlier_edits..].to_vec();
        spans.push((now, limit.limit));
        let mut from = charged_at;
        let drained =
            |(until, rate): (u64, u64)| u128::from(until - std::mem::replace(&mut from, until)) * u128::from(rate);
        spans.into_iter().map(drained).sum()
    }

    fn change_bucket(&mut self, limit: &Limit, level: u32, at: u64, units: i128) {
        self.changes.push(BucketChange { at, rate: limit.limit, units, level });
    }

    fn all(&self) -> Vec<Charge> {
        [&self.before[..], &self.since[..]].concat()
    }

    /// Gives back up to `hits` of a fixed window, and leaves at least `kept`.
    pub fn refund(&mut self, limit: &Limit, level: u32, (now, hits): (u64, u64), kept: u64) {
        let (_, used) = fixed_window(limit.window_ns, &self.all(), now);
        self.add(limit, level, (now, -hits.min(used.saturating_sub(kept)).cast_signed()));
    }

    /// Forgets all hits except for the `kept` newest.
    pub fn reset(&mut self, limit: &Limit, level: u32, now: u64, kept: u64) {
        match limit.algorithm {
            _ if kept == 0 => *self = Self { edits: std::mem::take(&mut self.edits), ..Self::default() },
            Algorithm::FixedWindow => self.refund(limit, SLIDING_BINS, (now, u64::MAX), kept),
            Algorithm::SlidingWindow => {
                let used = last_window(limit, &self.before, &self.since, now);
                self.take_oldest(limit, used.saturating_sub(kept), 0, now);
            }
            Algorithm::TokenBucket => {
                let (used, window) = (self.bucket_use(limit, level, now), u128::from(limit.window_ns));
                // Below this level, the part of a hit that has refilled stays.
                let counted = if level < EXACT_COMBINATIONS { used.next_multiple_of(window) } else { used };
                let units = counted.saturating_sub(u128::from(kept) * window).min(used);
                self.change_bucket(limit, level, now, -units.cast_signed());
            }
            Algorithm::Concurrency | Algorithm::CalendarWindow | Algorithm::Balance => {}
        }
    }

    /// Charges before this time no longer count.
    pub fn counts_since(&self, limit: &Limit, now: u64) -> u64 {
        match limit.algorithm {
            Algorithm::FixedWindow => fixed_window(limit.window_ns, &self.all(), now).0,
            Algorithm::TokenBucket => {
                let refilled_before =
                    |at: u64, rate| (at + 1).saturating_sub((limit.burst * limit.window_ns).div_ceil(rate));
                // What counted at an edit may count for as long as a charge that was made then.
                self.edits.iter().rev().fold(refilled_before(now, limit.limit), |since, (at, rate)| {
                    if *at >= since { since.min(refilled_before(*at, *rate)) } else { since }
                })
            }
            Algorithm::SlidingWindow | Algorithm::Concurrency | Algorithm::CalendarWindow | Algorithm::Balance => {
                (now + 1).saturating_sub(limit.window_ns)
            }
        }
    }

    /// Gives back `hits` of a reservation that was `charged` at a time, after a number of [edits](Self::edits). Returns how
    /// many of them still counted.
    pub fn give_back(&mut self, limit: &Limit, level: u32, hits: u64, charged: (u64, usize), now: u64) -> u64 {
        let (charged_at, _) = charged;
        match limit.algorithm {
            Algorithm::FixedWindow => {
                let (start, used) = fixed_window(limit.window_ns, &self.all(), now);
                let hits = if start <= charged_at { hits.min(used) } else { 0 };
                self.since.push((now, -hits.cast_signed()));
                hits
            }
            Algorithm::SlidingWindow if now - charged_at < limit.window_ns => {
                self.take_oldest(limit, hits, charged_at, now)
            }
            Algorithm::TokenBucket => {
                let window = u128::from(limit.window_ns);
                let drained = self.drained_since(limit, charged, now);
                let units = (u128::from(hits) * window).saturating_sub(drained).min(self.bucket_use(limit, level, now));
                // From this level on, a refund does not fix the rate at which the bucket has drained since the last charge.
                let at = self.changes.last().filter(|_| level >= EXACT_COMBINATIONS).map_or(now, |last| last.at);
                if units > 0 {
                    self.change_bucket(limit, level, at, -units.cast_signed());
                }
                u64::try_from(units.div_ceil(window)).unwrap()
            }
            Algorithm::SlidingWindow | Algorithm::Concurrency | Algorithm::CalendarWindow | Algorithm::Balance => 0,
        }
    }

    /// Removes up to `hits` from a sliding window, the oldest of those that were charged at `from` or later. Returns how
    /// many there were.
    fn take_oldest(&mut self, limit: &Limit, hits: u64, from: u64, now: u64) -> u64 {
        self.since = taken_over(limit, &std::mem::take(&mut self.before), &self.since, now);
        let mut left = hits.cast_signed();
        for (_, charged) in self.since.iter_mut().filter(|(at, _)| *at >= from && now - at < limit.window_ns) {
            let taken = left.min(*charged);
            (*charged, left) = (*charged - taken, left - taken);
        }
        hits - left.unsigned_abs()
    }

    /// The use of a bucket that drains by `limit` hits per window. It overflows at its burst, and from
    /// [`EXACT_COMBINATIONS`] on at twice that. One hit is `window_ns` units.
    fn bucket_use(&self, limit: &Limit, level: u32, now: u64) -> u128 {
        let burst = u128::from(limit.burst) * u128::from(limit.window_ns);
        let read = BucketChange { at: now, rate: limit.limit, units: 0, level };
        let (mut used, mut since) = (0_u128, 0);
        for BucketChange { at, rate, units, level } in self.changes.iter().copied().chain([read]) {
            let counted = used.min(if level < EXACT_COMBINATIONS { burst } else { 2 * burst });
            let drained = counted.saturating_sub(u128::from(at - since) * u128::from(rate));
            (used, since) = (drained.strict_add_signed(units), at);
        }
        used
    }

    /// The remaining hits at `now`, at this feature level.
    pub fn remaining(&self, limit: &Limit, level: u32, now: u64) -> u64 {
        let all = self.all();
        match limit.algorithm {
            Algorithm::FixedWindow => limit.limit.saturating_sub(fixed_window(limit.window_ns, &all, now).1),
            Algorithm::SlidingWindow if level >= SLIDING_BINS => {
                limit.limit.saturating_sub(last_window(limit, &self.before, &self.since, now))
            }
            Algorithm::SlidingWindow => limit.limit.saturating_sub(two_windows(limit.window_ns, &all, now)),
            Algorithm::TokenBucket => {
                let used = self.bucket_use(limit, level, now).div_ceil(limit.window_ns.into());
                limit.burst.saturating_sub(used.try_into().unwrap())
            }
            // See the oracles for slots, for the calendar and for accounts.
            Algorithm::Concurrency | Algorithm::CalendarWindow | Algorithm::Balance => limit.limit,
        }
    }
}

/// The hits of the last window. This only works for limits below 128, which the product counts exactly.
fn last_window(limit: &Limit, before: &[Charge], since: &[Charge], now: u64) -> u64 {
    assert!(limit.limit < 128, "not exact");
    let hits = taken_over(limit, before, since, now);
    hits.iter().filter(|(at, _)| now - at < limit.window_ns).map(|(_, hits)| hits.unsigned_abs()).sum()
}

/// The charges of a sliding window at the new level, oldest first. The first of them takes over the counts of the two
/// windows: hits of the previous window count as if made at its end, and hits of the current window as if made at the
/// time of that charge.
fn taken_over(limit: &Limit, before: &[Charge], since: &[Charge], now: u64) -> Vec<Charge> {
    let first = since.first().map_or(now, |(at, _)| *at);
    let older = windows(limit.window_ns, before, first)
        .map(|(start, current, previous)| [(start, previous.cast_signed()), (first, current.cast_signed())]);
    older.into_iter().flatten().chain(since.iter().copied()).collect()
}

/// The start and the hits of the current window. A window starts with its first hit. A refund reduces the current
/// window.
fn fixed_window(window_ns: u64, charges: &[Charge], now: u64) -> (u64, u64) {
    let mut open: Option<(u64, u64)> = None;
    for (at, hits) in charges {
        open = open.filter(|(start, _)| at - start < window_ns);
        open = match open {
            Some((start, used)) => Some((start, used.saturating_add_signed(*hits))),
            None if *hits > 0 => Some((*at, hits.unsigned_abs())),
            None => None,
        };
    }
    open.filter(|(start, _)| now - start < window_ns).unwrap_or((now, 0))
}

/// The start and the hits of the window at `now`, and the hits of the previous one. Windows follow each other until one
/// has no hits.
fn windows(window_ns: u64, charges: &[Charge], now: u64) -> Option<(u64, u64, u64)> {
    let mut windows: Option<(u64, u64, u64)> = None;
    let at_time = |windows: Option<(u64, u64, u64)>, now: u64| {
        let (start, current, previous) = windows?;
        match (now - start) / window_ns {
            0 => Some((start, current, previous)),
            1 => Some((start + window_ns, 0, current)),
            _ => None,
        }
    };
    for (at, hits) in charges {
        let (start, current, previous) = at_time(windows, *at).unwrap_or((*at, 0, 0));
        windows = Some((start, current + hits.unsigned_abs(), previous));
    }
    at_time(windows, now)
}

/// The hits of the current window, and a share of the previous one: the part that the sliding window still covers,
/// rounded up.
fn two_windows(window_ns: u64, charges: &[Charge], now: u64) -> u64 {
    windows(window_ns, charges, now).map_or(0, |(start, current, previous)| {
        let covered = u128::from(previous) * u128::from(window_ns - (now - start));
        current + u64::try_from(covered.div_ceil(u128::from(window_ns))).unwrap()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(algorithm: Algorithm) -> Limit {
        Limit {
            name: String::new(),
            algorithm,
            limit: 10,
            window_ns: 100,
            burst: 20,
            calendar: None,
            soft: false,
            block_ns: 0,
            unit: None,
        }
    }

    fn remaining(limit: &Limit, charges: &[Charge], now: u64) -> u64 {
        let mut all = Charges::default();
        for charge in charges {
            all.add(limit, 0, *charge);
        }
        all.remaining(limit, 0, now)
    }

    #[test]
    fn fixed_window_ends_one_length_after_its_first_hit() {
        let limit = limit(Algorithm::FixedWindow);
        let charges = [(50, 3), (149, 4)];
        assert_eq!(remaining(&limit, &charges, 149), 3);
        assert_eq!(remaining(&limit, &charges, 150), 10);
        assert_eq!(remaining(&limit, &[(50, 3), (60, -2)], 60), 9);
    }

    #[test]
    fn sliding_window_counts_a_share_of_the_previous_window() {
        let limit = limit(Algorithm::SlidingWindow);
        assert_eq!(remaining(&limit, &[(50, 8)], 149), 2);
        assert_eq!(remaining(&limit, &[(50, 8)], 200), 6);
        assert_eq!(remaining(&limit, &[(50, 8)], 250), 10);
    }

    #[test]
    fn exact_sliding_window_counts_its_hits_and_those_taken_over() {
        let limit = limit(Algorithm::SlidingWindow);
        let charges = Charges { before: vec![(50, 3), (150, 2)], since: vec![(160, 1)], ..Charges::default() };
        for (now, left) in [(160, 4), (249, 4), (250, 7), (259, 7), (260, 10)] {
            assert_eq!(charges.remaining(&limit, SLIDING_BINS, now), left, "at {now}");
        }
    }

    #[test]
    fn token_bucket_drains_at_a_constant_rate() {
        let limit = limit(Algorithm::TokenBucket);
        assert_eq!(remaining(&limit, &[(50, 20)], 50), 0);
        assert_eq!(remaining(&limit, &[(50, 20)], 59), 0);
        assert_eq!(remaining(&limit, &[(50, 20)], 60), 1);
    }
}
