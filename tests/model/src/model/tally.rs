//! A list of charges. Where the documentation allows a range, one tally follows its lower end and one its upper end.

use quorate_limits::{Algorithm, ReservationId};

use super::terms::Terms;

/// The units of one hit. Buckets refill in fractions of a hit.
pub const HIT: u128 = 86_400_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bound {
    /// What must count, or more than the limit could be admitted.
    Least,
    /// What may count.
    Most,
}

#[derive(Clone, Copy, Debug)]
pub struct Entry {
    pub at: u64,
    /// It counts for a window from this time: `at`, or in a fixed window the earliest and the latest possible start.
    pub since: (u64, u64),
    /// What was charged, and what is left of that after refills and refunds.
    pub charged: u128,
    pub units: u128,
    pub reservation: Option<ReservationId>,
}

#[derive(Clone, Debug)]
pub struct Tally {
    bound: Bound,
    /// The oldest first.
    pub entries: Vec<Entry>,
    /// When a bucket was last refilled, and its window then.
    refilled_at: u64,
    window: u64,
    /// Whether a bucket has forgiven a part of a charge.
    pub has_forgiven: bool,
}

impl Tally {
    pub fn new(bound: Bound) -> Self {
        Self { bound, entries: Vec::new(), refilled_at: 0, window: 0, has_forgiven: false }
    }

    pub fn units(&self) -> u128 {
        self.entries.iter().map(|entry| entry.units).sum()
    }

    pub fn hits(&self) -> u64 {
        self.units().div_ceil(HIT).try_into().unwrap()
    }

    /// Whether a bucket holds more than these terms can owe.
    pub fn exceeds_debt_max(&self, terms: Terms) -> bool {
        terms.is_bucket() && self.units() > debt_max(terms)
    }

    /// A copy without what no longer counts.
    pub fn at(&self, now: u64, terms: Terms) -> Self {
        let mut tally = self.clone();
        tally.age(now, terms);
        tally
    }

    /// Removes what no longer counts.
    pub fn age(&mut self, now: u64, terms: Terms) {
        self.change_window(terms);
        self.expire(now, terms);
    }

    pub fn expire(&mut self, now: u64, terms: Terms) {
        if !terms.is_bucket() {
            let is_least = self.bound == Bound::Least;
            self.entries.retain(|entry| now - if is_least { entry.since.0 } else { entry.since.1 } < terms.window);
            return;
        }
        self.forgive(terms);
        self.drain(now, terms);
    }

    /// Removes what has expired or refilled, but keeps what a bucket cannot owe.
    pub fn age_without_forgiving(&mut self, now: u64, terms: Terms) {
        self.change_window(terms);
        if terms.is_bucket() { self.drain(now, terms) } else { self.expire(now, terms) }
    }

    fn drain(&mut self, now: u64, terms: Terms) {
        self.take_oldest(self.refill(now - self.refilled_at, terms), |_| true);
        self.entries.retain(|entry| entry.units > 0);
        self.refilled_at = now;
    }

    /// Removes what a bucket cannot owe.
    fn forgive(&mut self, terms: Terms) {
        self.take_oldest(self.units().saturating_sub(debt_max(terms)), |_| true);
    }

    pub fn skip_refill(&mut self, now: u64) {
        self.refilled_at = now;
    }

    /// Takes any window that follows for another one.
    pub fn forget_window(&mut self) {
        self.window = 0;
    }

    /// With another window, the one hit of a bucket that is refilling may be off by a fraction.
    pub fn change_window(&mut self, terms: Terms) {
        let is_other = std::mem::replace(&mut self.window, terms.window) != terms.window && terms.is_bucket();
        let (units, whole) = (self.units(), u128::from(self.hits()) * HIT);
        match (self.bound, self.entries.first_mut()) {
            (Bound::Least, Some(_)) if is_other && units > 0 => self.take_oldest(units - (whole - HIT), |_| true),
            (Bound::Most, Some(first)) if is_other => first.units += whole - units,
            _ => {}
        }
    }

    /// The units that a bucket refills in this time, rounded towards the bound.
    pub fn refill(&self, span: u64, terms: Terms) -> u128 {
        let (exact, window) = (u128::from(span) * u128::from(terms.rate) * HIT, u128::from(terms.window));
        if self.bound == Bound::Least { exact.div_ceil(window) } else { exact / window }
    }

    /// Charges `entry.charged`, but a bucket owes at most its burst. Returns the units that it added.
    pub fn add(&mut self, terms: Terms, entry: Entry) -> u128 {
        let room = if terms.algorithm == Algorithm::TokenBucket { debt_max(terms) } else { u128::MAX };
        let charged = entry.charged.min(room.saturating_sub(self.units()));
        self.has_forgiven |= charged < entry.charged;
        self.entries.push(Entry { charged, units: charged, ..entry });
        charged
    }

    pub fn take_oldest(&mut self, units: u128, from: impl Fn(&Entry) -> bool) {
        take(self.entries.iter_mut().filter(|entry| from(entry)), units);
    }

    pub fn take_newest(&mut self, units: u128, from: impl Fn(&Entry) -> bool) {
        take(self.entries.iter_mut().rev().filter(|entry| from(entry)), units);
    }
}

fn debt_max(terms: Terms) -> u128 {
    2 * u128::from(terms.burst) * HIT
}

fn take<'a>(entries: impl Iterator<Item = &'a mut Entry>, mut units: u128) {
    for entry in entries {
        let taken = units.min(entry.units);
        (entry.units, units) = (entry.units - taken, units - taken);
    }
}
