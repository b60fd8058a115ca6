//! What one client has used of one limit: at least and at most.
//!
//! The two are equal as long as the counter is used by one set of terms, apart from the documented precision of large
//! sliding windows and from refunds to a bucket. After a change of terms, or while overrides with different terms share
//! it, they are a range until everything that was charged has expired.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{Algorithm, ReservationId};

use super::tally::{Bound, Entry, HIT, Tally};
use super::terms::{Terms, View};

/// The charge of a reservation that can still be settled.
pub struct OpenCharge {
    pub id: ReservationId,
    pub at: u64,
    pub terms: Terms,
    /// Its hits in the counter: at least, and at most.
    pub hits: (u64, u64),
}

#[derive(Clone, Debug)]
pub struct Counter {
    pub limit: String,
    /// All charges, as long as they count by the terms of every request that has changed the counter since.
    shared: Tally,
    /// The charges that count by each of the terms in use, whatever requests with other terms do.
    by_terms: BTreeMap<Terms, Tally>,
    /// Those of these terms that are [private](View::is_private).
    private: BTreeSet<Terms>,
    most: Tally,
    /// The terms by which it was changed since it was last empty.
    seen: BTreeSet<Terms>,
    /// The largest limit of those changes.
    largest: u64,
    /// Whether requests with different terms have used it, and whether its policy's terms have changed.
    pub is_shared: bool,
    pub is_changed: bool,
    /// When it was last empty.
    empty_at: u64,
    /// When a fixed window may have begun again with its hits. It is open whether earlier reservations keep theirs.
    reopened_at: Option<u64>,
}

impl Counter {
    pub fn new(limit: &str) -> Self {
        let (shared, most, by_terms) = (Tally::new(Bound::Least), Tally::new(Bound::Most), BTreeMap::new());
        let (limit, seen) = (limit.to_owned(), BTreeSet::new());
        Self {
            limit,
            shared,
            by_terms,
            private: BTreeSet::new(),
            most,
            seen,
            largest: 0,
            is_shared: false,
            is_changed: false,
            empty_at: 0,
            reopened_at: None,
        }
    }

    pub fn algorithm(&self) -> Option<Algorithm> {
        self.seen.first().map(|terms| terms.algorithm)
    }

    pub fn is_exact(&self) -> bool {
        !self.is_changed && self.seen.len() <= 1
    }

    /// The hits that count at `now`: at least, and at most.
    pub fn used(&self, now: u64, terms: Terms) -> (u64, u64) {
        let least = [Some(&self.shared), self.by_terms.get(&terms)].into_iter().flatten();
        let most = self.most.at(now, terms);
        let is_imprecise =
            terms.algorithm == Algorithm::SlidingWindow && self.largest >= 128 && !most.entries.is_empty();
        let most = most.hits() + if is_imprecise { self.largest / 64 } else { 0 };
        (least.map(|tally| tally.at(now, terms).hits()).max().unwrap(), most)
    }

    /// A counter that has expired by all views of its limit may have been removed.
    fn sweep(&mut self, now: u64, views: &[View]) {
        let has_expired = |view: &View| view.capacity == 0 || self.shared.at(now, view.terms).units() == 0;
        if views.iter().all(has_expired) {
            self.shared.entries.clear();
        }
    }

    /// The policy's terms are about to change. `views` are the present ones.
    pub fn change_terms(&mut self, now: u64, views: &[View]) {
        self.sweep(now, views);
        self.by_terms.clear();
        self.is_changed = true;
    }

    /// Allows for a settlement after a change of overrides. It forgives nothing, and refills a bucket by at most the fastest of
    /// these views, or not at all.
    pub fn refill_unsurely(&mut self, now: u64, views: &[View]) {
        let rate = |view: &&View| u128::from(view.terms.rate) * HIT / u128::from(view.terms.window);
        let terms = Terms { burst: 1_000_000, ..views.iter().max_by_key(rate).unwrap().terms };
        self.shared.age(now, terms);
        self.most.skip_refill(now);
        self.seen.insert(terms);
    }

    /// Allows for a settlement that has forgiven what these views cannot owe.
    pub fn may_forgive(&mut self, views: &[View]) {
        self.shared.forgive(views.iter().map(|view| view.terms).reduce(Terms::slowest).unwrap());
    }

    /// Begins a charge by a request with these views. Returns the terms by which `most` has aged.
    fn touch(&mut self, now: u64, views: &[View]) -> Terms {
        let slowest = |seen: &BTreeSet<Terms>| seen.iter().copied().reduce(Terms::slowest).unwrap();
        self.see(views);
        self.most.expire(now, slowest(&self.seen));
        if self.seen.iter().any(|terms| terms.window != views[0].terms.window) {
            self.most.forget_window();
        }
        if self.most.entries.is_empty() {
            *self = Self { most: self.most.clone(), empty_at: now, ..Self::new(&self.limit) };
            self.see(views);
        }
        slowest(&self.seen)
    }

    pub fn see(&mut self, views: &[View]) {
        for view in views {
            self.most.change_window(view.terms);
        }
        self.seen.extend(views.iter().map(|view| view.terms));
        self.largest = views.iter().map(|view| view.capacity).fold(self.largest, u64::max);
    }

    fn note_sharing(&mut self, views: &[View]) {
        for view in views {
            self.by_terms.entry(view.terms).or_insert_with(|| Tally::new(Bound::Least));
        }
        self.private.extend(views.iter().filter(|view| view.is_private).map(|view| view.terms));
        self.is_shared |= self.by_terms.len() > 1;
        // Refunds and resets under other terms do not reach private ones.
        self.is_changed |= self.is_shared && !self.private.is_empty();
    }

    /// The earliest and the latest time from which a new charge counts.
    fn since(&self, now: u64, terms: Terms) -> (u64, u64) {
        let starts = self.most.entries.iter().map(|entry| entry.since.0);
        let is_open = self.is_exact() && !self.shared.at(now, terms).entries.is_empty();
        match self.most.entries.last().filter(|_| terms.algorithm == Algorithm::FixedWindow) {
            Some(last) => (starts.min().unwrap(), if is_open { last.since.1 } else { now }),
            None => (now, now),
        }
    }

    /// Charges a request that uses the counter with these views. Returns the hits that were added for certain.
    pub fn charge(
        &mut self,
        now: u64,
        views: &[View],
        hits: u64,
        may_overdraw: bool,
        reservation: Option<ReservationId>,
    ) -> u64 {
        let slowest = self.touch(now, views);
        self.note_sharing(views);
        let (last, charged) = (views.last().unwrap().terms, u128::from(hits) * HIT);
        let entry = Entry { at: now, since: self.since(now, last), charged, units: 0, reservation };
        self.shared.age(now, last);
        self.shared.add(last, entry);
        for (terms, tally) in &mut self.by_terms {
            tally.age(now, *terms);
            if self.private.contains(terms) && views.iter().any(|view| view.terms != *terms) {
                // It is open which of these hits count there.
                tally.entries.retain(|_| views.iter().all(|view| view.terms != *terms));
                continue;
            }
            if tally.units() > 0 || views.iter().any(|view| view.terms == *terms) {
                tally.add(*terms, entry);
            }
        }
        let added = (self.most.add(slowest, entry) / HIT).try_into().unwrap();
        if last.is_bucket() && may_overdraw && !self.is_exact() { 0 } else { added }
    }

    /// Widens the bounds for a request with hits and refunds, of which private terms see only their own. The counter may not
    /// be written, so nothing refills for certain.
    pub fn may_charge(&mut self, now: u64, views: &[View], hits: u64) {
        self.see(views);
        self.note_sharing(views);
        for view in views.iter().filter(|view| view.is_private) {
            self.by_terms.insert(view.terms, Tally::new(Bound::Least));
        }
        self.most.skip_refill(now);
        let (slowest, charged) = (self.seen.iter().copied().reduce(Terms::slowest).unwrap(), u128::from(hits) * HIT);
        self.most.add(slowest, Entry { at: now, since: (now, now), charged, units: 0, reservation: None });
    }

    /// Whether an overdraft by these terms may be counted by those of a larger bucket.
    pub fn may_hide_use(&self, terms: Terms) -> bool {
        !self.is_exact() || self.seen.iter().any(|seen| seen.burst > terms.burst)
    }

    /// Charges what was used beyond a reservation. One of `views` applies, and `others` may see the hits too. `is_changed`
    /// is whether the policy's terms have changed since the reservation.
    pub fn charge_more(&mut self, now: u64, (views, others): (&[View], &[View]), is_changed: bool, hits: u64) {
        let slowest = self.touch(now, others);
        self.is_changed |= is_changed;
        let terms = views.iter().map(|view| view.terms).reduce(Terms::slowest).unwrap();
        let (since, charged) = (self.since(now, terms), u128::from(hits) * HIT);
        let entry = Entry { at: now, since, charged, units: 0, reservation: None };
        if views.iter().any(|view| view.terms != terms) {
            self.sweep(now, views);
        }
        self.is_shared |= self.by_terms.keys().any(|other| *other != terms);
        // A small bucket does not erase what a larger one has used.
        let widest = others.iter().map(|view| view.terms).max_by_key(|terms| terms.burst);
        let sees_more = |widest: &Terms| self.shared.at(now, *widest).hits() > self.shared.at(now, terms).hits() + 1;
        let widest = widest.filter(|_| !self.is_changed && self.shared.exceeds_debt_max(terms)).filter(sees_more);
        let own = self.by_terms.get_mut(&terms).filter(|_| !self.is_changed);
        for (terms, tally) in
            own.map(|own| (terms, own)).into_iter().chain([(widest.unwrap_or(terms), &mut self.shared)])
        {
            tally.age(now, terms);
            tally.add(terms, entry);
        }
        if is_changed && others.iter().any(|view| view.terms.window != terms.window) {
            self.shared.forget_window();
            self.by_terms.values_mut().for_each(Tally::forget_window);
        }
        if self.is_changed && terms.algorithm == Algorithm::FixedWindow {
            if others.iter().any(|view| view.terms != terms) {
                self.reopened_at = Some(now);
            }
            self.most.entries.iter_mut().for_each(|entry| entry.since.1 = now);
        }
        self.most.add(slowest, entry);
    }

    /// Leaves only `used` hits of a reservation. What it has added beyond them must be given back if it still counts.
    pub fn give_back(&mut self, now: u64, view: View, charge: &OpenCharge, used: u64) {
        let &OpenCharge { id, at: charged_at, hits: (added, hits), .. } = charge;
        let (is_shared, is_exact, is_bucket) = (self.is_shared, self.is_exact(), view.terms.is_bucket());
        let unused = added.saturating_sub(used);
        let own = self.by_terms.iter_mut().map(|(terms, tally)| (*terms, tally));
        for (terms, tally) in own.chain([(view.terms, &mut self.shared)]) {
            if is_bucket {
                tally.change_window(terms);
            } else {
                tally.age(now, terms);
            }
            let entry = tally.entries.iter().find(|entry| entry.reservation == Some(id));
            let units = entry.map_or(0, |entry| entry.charged.saturating_sub(u128::from(used) * HIT));
            if (tally.has_forgiven || self.most.has_forgiven) && !is_exact {
                // The counter may have held more of this charge than the tally, and so forgiven more of a later one.
                tally.take_oldest(u128::from(hits - used) * HIT, |_| true);
            } else {
                tally.take_oldest(units, |entry| entry.reservation == Some(id));
            }
        }
        if is_shared {
            // A request with other terms may have removed these hits from the shared counter, which does not know that.
            self.shared.entries.clear();
        }
        self.see(&[view]);
        if self.is_exact() && charged_at >= self.empty_at {
            let counting = self.most.at(now, view.terms);
            let refilled = if is_bucket { counting.refill(now - charged_at, view.terms) } else { 0 };
            let still_counts = is_bucket || counting.entries.iter().any(|entry| entry.reservation == Some(id));
            let units = if still_counts { (u128::from(unused) * HIT).saturating_sub(refilled) } else { 0 };
            self.most.take_oldest(units.min(counting.units()), |entry| is_bucket || entry.at >= charged_at);
        }
    }

    /// Applies negative hits, or a reset with `u64::MAX`. Both leave the hits of `open` reservations.
    pub fn refund(&mut self, now: u64, views: &[View], hits: u64, open: &[OpenCharge]) {
        let (is_reset, units, last) = (hits == u64::MAX, u128::from(hits) * HIT, views.last().unwrap().terms);
        self.note_sharing(views);
        if open.iter().any(|charge| self.reopened_at.is_some_and(|at| charge.at <= at)) {
            self.by_terms.values_mut().chain([&mut self.shared]).for_each(|tally| tally.entries.clear());
        }
        let own = self.by_terms.iter_mut().map(|(terms, tally)| (*terms, tally));
        for (terms, tally) in own.chain([(last, &mut self.shared)]) {
            if terms.is_bucket() && !is_reset {
                tally.change_window(terms);
            } else {
                tally.age(now, terms);
            }
            let before = tally.units();
            tally.take_newest(units, |entry| open.iter().all(|charge| Some(charge.id) != entry.reservation));
            let mut left = units - (before - tally.units());
            for entry in tally.entries.iter_mut().rev() {
                let own = open.iter().find(|charge| Some(charge.id) == entry.reservation);
                let kept =
                    own.filter(|charge| charge.terms == terms || !terms.is_bucket()).map_or(0, |charge| charge.hits.0);
                // What a bucket has refilled of a reservation is not given back when it is settled, so nothing keeps it.
                let refilled = u128::from(now - entry.at) * u128::from(terms.rate) / u128::from(terms.window);
                let kept = if refilled >= u128::from(kept) { 0 } else { u128::from(kept) * HIT };
                let taken = left.min(entry.units.saturating_sub(kept));
                (entry.units, left) = (entry.units - taken, left - taken);
            }
            tally.entries.retain(|entry| entry.units > 0 || (!is_reset && !terms.is_bucket()));
        }
        if self.is_shared {
            self.shared.entries.clear();
        }
        if is_reset && last.is_bucket() {
            self.touch(now, views);
        } else {
            self.see(views);
        }
        if is_reset && !self.is_changed && open.is_empty() {
            self.most.entries.clear();
        } else if self.is_exact() {
            // A bucket may keep a reservation while it refills twice, and one from the last 32nd before may be kept too.
            let span =
                if last.is_bucket() { (2 * last.burst * last.window).div_ceil(last.rate.max(1)) } else { last.window };
            let kept = open
                .iter()
                .filter(|charge| now - charge.at <= span + charge.terms.window / 32 + 2 || charge.terms != last);
            let kept = u128::from(kept.map(|charge| charge.hits.1).sum::<u64>()) * HIT;
            let units = units.min(self.most.at(now, last).units().saturating_sub(kept));
            let counts = |entry: &Entry| last.is_bucket() || now - entry.since.1 < last.window;
            if kept == 0 { self.most.take_newest(units, counts) } else { self.most.take_oldest(units, counts) }
        }
    }
}
