//! What one client has used of one limit: at least and at most. Both follow from the client's own requests, and from edits of
//! the limit. No override is known here, so none that the client does not use can excuse anything.
//!
//! The two are equal as long as the client has one set of terms, apart from the documented precision of large sliding
//! windows and from refunds to a bucket. A client that mixes terms has at least what its hits under each of them add up to,
//! and at most all its hits by the slowest.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{Algorithm, Limit, ReservationId};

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

/// What must count by one set of terms.
#[derive(Clone, Debug)]
struct Least {
    /// The use after the last request with these terms.
    own: Tally,
    /// The same with later hits under other terms. They count as long as anything of `own` does.
    all: Tally,
    is_overridden: bool,
    /// False if it is not known when the counter was last charged. Other terms count from then on.
    is_dated: bool,
}

#[derive(Clone, Debug)]
pub struct Counter {
    pub limit: String,
    least: BTreeMap<Terms, Least>,
    most: Tally,
    /// The terms by which it was changed since it was last empty.
    seen: BTreeSet<Terms>,
    /// The largest limit of those changes.
    largest: u64,
    /// The terms that its limit had before each edit since then, and until when.
    edits: Vec<(u64, Terms)>,
    /// Whether a bucket may have been beyond what one of these terms can owe.
    may_have_forgiven: bool,
    is_overridden: bool,
    /// When it was last empty.
    empty_at: u64,
}

impl Least {
    fn counts(&self, now: u64, terms: Terms) -> bool {
        // A bucket with a limit of 0 never refills, and keeps its use for one window.
        let is_kept = |last: &Entry| !terms.is_bucket() || terms.rate > 0 || now - last.at < terms.window;
        self.own.entries.last().is_some_and(is_kept) && self.own.at(now, terms).units() > 0
    }

    fn tallies(&mut self) -> [&mut Tally; 2] {
        [&mut self.own, &mut self.all]
    }
}

impl Counter {
    pub fn new(limit: &str) -> Self {
        Self {
            limit: limit.to_owned(),
            least: BTreeMap::new(),
            most: Tally::new(Bound::Most),
            seen: BTreeSet::new(),
            largest: 0,
            edits: Vec::new(),
            may_have_forgiven: false,
            is_overridden: false,
            empty_at: 0,
        }
    }

    pub fn algorithm(&self) -> Option<Algorithm> {
        self.seen.first().map(|terms| terms.algorithm)
    }

    pub fn has_mixed_terms(&self) -> bool {
        self.seen.len() > 1
    }

    /// Whether a request may make it more than a plain counter.
    pub fn may_need_variant(&self, view: View) -> bool {
        view.is_overridden || self.is_overridden || self.was_edited() || self.seen.iter().any(|it| *it != view.terms)
    }

    pub fn was_edited(&self) -> bool {
        !self.edits.is_empty()
    }

    fn slowest(&self) -> Terms {
        self.seen.iter().copied().reduce(Terms::slowest).unwrap()
    }

    /// What must count by these terms. New ones start with the highest use under any others.
    fn least(&self, now: u64, terms: Terms) -> Tally {
        let counting = self.least.iter().filter(|(other, least)| least.counts(now, **other));
        let sources =
            counting.filter(|(other, least)| **other == terms || (least.is_dated && !self.seen.contains(&terms)));
        let highest = sources.map(|(_, least)| least.all.at(now, terms)).max_by_key(Tally::units);
        highest.unwrap_or_else(|| Tally::new(Bound::Least))
    }

    /// The hits that count at `now`: at least, and at most.
    pub fn used(&self, now: u64, terms: Terms) -> (u64, u64) {
        let most = self.most.at(now, terms);
        let is_imprecise =
            terms.algorithm == Algorithm::SlidingWindow && self.largest >= 128 && !most.entries.is_empty();
        (self.least(now, terms).hits(), most.hits() + if is_imprecise { self.largest / 64 } else { 0 })
    }

    /// The policy's own terms change. What counts now goes on counting by the new ones.
    pub fn edit(&mut self, now: u64, before: Terms, after: View) {
        let mut moved = Vec::new();
        for (terms, least) in self.least.iter().filter(|(terms, least)| least.counts(now, **terms)) {
            let mut least = least.clone();
            least.tallies().into_iter().for_each(|tally| tally.age_without_forgiving(now, *terms));
            let next = terms.following(before, after.terms);
            // Where it meets the use under an override, the higher one stays, with the time of its last request.
            least.is_dated &= next == *terms || !self.seen.contains(&next);
            moved.push((next, least));
        }
        // An override may have terms of its own, which have not changed.
        self.least.retain(|terms, least| *terms != before || least.is_overridden);
        for (terms, least) in moved {
            self.least.entry(terms).or_insert(least);
        }
        let following = self.seen.iter().map(|terms| (*terms, terms.following(before, after.terms)));
        let following: Vec<_> = following.filter(|(terms, next)| terms != next).collect();
        if following.is_empty() {
            return;
        }
        let is_only = !self.has_mixed_terms() && !self.is_overridden && self.seen.contains(&before);
        if is_only && self.most.at(now, before).units() == 0 && before.rate > 0 {
            self.most.entries.clear();
        }
        if is_only {
            self.most.age_without_forgiving(now, before);
            self.seen.clear();
        } else {
            // Other terms start with the use as of the last request.
            self.most.skip_refill(now);
        }
        for (earlier, terms) in following {
            self.edits.push((now, earlier));
            self.see(&[View { terms, ..after }]);
        }
        self.note_debt();
    }

    /// Allows for a full share, in which the hits of a sliding window may count as long as its latest one.
    pub fn may_merge_bins(&mut self, now: u64) {
        if self.algorithm() == Some(Algorithm::SlidingWindow) {
            self.most.entries.iter_mut().for_each(|entry| entry.since.1 = now);
        }
    }

    /// Hits under another window reach that of the policy with the precision of the policy's own limit.
    pub fn allow_precision_of(&mut self, plain: &Limit) {
        if self.has_mixed_terms() && self.seen.iter().any(|terms| terms.window == plain.window_ns) {
            self.largest = self.largest.max(plain.limit);
        }
    }

    /// Begins a charge by a request with these views. One that is not certain may leave a bucket with more than it can owe.
    fn touch(&mut self, now: u64, views: &[View], is_certain: bool) {
        self.see(views);
        match self.slowest() {
            // A blocked client keeps its use for the time after the block.
            blocked if blocked.is_bucket() && blocked.burst == 0 => self.most.age_without_forgiving(now, blocked),
            slowest if slowest.is_bucket() && !is_certain => self.most.age_without_forgiving(now, slowest),
            slowest => self.most.expire(now, slowest),
        }
        if self.seen.iter().any(|terms| terms.window != views[0].terms.window) {
            self.most.forget_window();
        }
        if self.most.entries.is_empty() {
            *self = Self { most: self.most.clone(), empty_at: now, ..Self::new(&self.limit) };
            self.most.has_forgiven = false;
            self.see(views);
        }
    }

    fn see(&mut self, views: &[View]) {
        for view in views {
            self.most.change_window(view.terms);
            self.is_overridden |= view.is_overridden;
        }
        self.seen.extend(views.iter().map(|view| view.terms));
        self.largest = views.iter().map(|view| view.capacity).fold(self.largest, u64::max);
        self.note_debt();
    }

    fn note_debt(&mut self) {
        self.may_have_forgiven |= self.seen.iter().any(|terms| self.most.exceeds_debt_max(*terms));
    }

    /// Gives each of these views its own tally.
    fn open(&self, now: u64, views: &[View]) -> Vec<(Terms, Least)> {
        let start = |view: &View| {
            let (all, before) = (self.least(now, view.terms), self.least.get(&view.terms));
            let was_overridden = before.is_some_and(|it| it.is_overridden && it.counts(now, view.terms));
            let is_overridden = views.iter().any(|other| other.terms == view.terms && other.is_overridden);
            (
                view.terms,
                Least { own: all.clone(), all, is_overridden: is_overridden || was_overridden, is_dated: true },
            )
        };
        views.iter().map(start).collect()
    }

    /// The earliest and the latest time from which a new charge counts.
    fn since(&self, now: u64, terms: Terms) -> (u64, u64) {
        let starts = self.most.entries.iter().map(|entry| entry.since.0);
        let is_open = !self.has_mixed_terms()
            && self.least.get(&terms).is_some_and(|it| !it.all.at(now, terms).entries.is_empty());
        match self.most.entries.last().filter(|_| terms.algorithm == Algorithm::FixedWindow) {
            Some(last) => (starts.min().unwrap(), if is_open { last.since.1 } else { now }),
            None => (now, now),
        }
    }

    /// Charges a request that uses the counter with these views: at least and at most so many hits. Returns the hits that were
    /// added for certain.
    pub fn charge(&mut self, now: u64, views: &[View], hits: (u64, u64), reservation: Option<ReservationId>) -> u64 {
        let opened = self.open(now, views);
        if hits.0 == 0 {
            self.most.skip_refill(now);
        }
        self.touch(now, views, hits.0 > 0);
        let (since, units) = (self.since(now, views[0].terms), |hits: u64| u128::from(hits) * HIT);
        let entry = Entry { at: now, since, charged: units(hits.0), units: 0, reservation };
        self.least.retain(|terms, least| least.counts(now, *terms));
        self.least.extend(opened.into_iter().filter(|_| hits.0 > 0));
        for (terms, least) in &mut self.least {
            least.all.age(now, *terms);
            if terms.is_bucket() {
                // What a bucket has forgiven is gone, even if it was charged under these terms.
                least.own = std::cmp::min_by_key(least.own.at(now, *terms), least.all.clone(), Tally::units);
            }
            least.all.add(*terms, entry);
            least.is_dated = hits.0 > 0;
            if hits.0 > 0 && views.iter().any(|view| view.terms == *terms) {
                least.own = least.all.clone();
            }
        }
        let added = self.most.add(self.slowest(), Entry { charged: units(hits.1), ..entry });
        // A fuller bucket has forgiven more of this charge. That shows when an earlier one is given back.
        let has_added_more = |least: &Least| least.all.entries.last().is_some_and(|last| last.charged > added);
        self.may_have_forgiven |= self.least.values().any(has_added_more);
        self.note_debt();
        if self.is_debt_unsure() { 0 } else { (added / HIT).try_into().unwrap() }
    }

    /// Whether it is open which hits a bucket has forgiven, because they were more than it can owe.
    fn is_debt_unsure(&self) -> bool {
        self.may_have_forgiven || (self.most.has_forgiven && (self.has_mixed_terms() || self.was_edited()))
    }

    /// Leaves only `used` hits of a reservation. What it has added beyond them must be given back if it still counts by all terms
    /// that the client has had since. Returns the hits that are given back: at least, and at most.
    pub fn give_back(&mut self, now: u64, charge: &OpenCharge, used: u64) -> (u64, u64) {
        let &OpenCharge { id, at: charged_at, hits: (added, hits), terms: own } = charge;
        let certain = self.least(now, own).units();
        let may_be_displaced = self.is_debt_unsure();
        for (terms, tally) in self.least.iter_mut().flat_map(|(terms, it)| it.tallies().map(|tally| (*terms, tally))) {
            if !terms.is_bucket() {
                tally.age(now, terms);
            }
            let entry = tally.entries.iter().find(|entry| entry.reservation == Some(id));
            let units = entry.map_or(0, |entry| entry.charged.saturating_sub(u128::from(used) * HIT));
            if may_be_displaced {
                // The counter may have held more of this charge than the tally, and so forgiven more of a later one.
                tally.take_oldest(u128::from(hits - used) * HIT, |_| true);
            } else {
                tally.take_oldest(units, |entry| entry.reservation == Some(id));
            }
        }
        if charged_at < self.empty_at || self.seen.is_empty() || may_be_displaced {
            return (0, hits - used);
        }
        let edits = self.edits.iter().filter(|(until, _)| *until >= charged_at).map(|(_, terms)| *terms);
        let all: Vec<Terms> = edits.chain(self.seen.iter().copied()).chain([own]).collect();
        let is_simple =
            all.iter().all(|terms| *terms == own) && self.edits.iter().all(|(until, _)| *until < charged_at);
        let (counting, unused) = (self.most.at(now, self.slowest()), u128::from(added.saturating_sub(used)) * HIT);
        let units = if own.is_bucket() {
            // With other terms, each may round to a whole hit.
            let rounding = if is_simple { 0 } else { all.len() as u128 * HIT };
            let refilled = all.iter().map(|terms| counting.refill(now - charged_at, *terms)).max().unwrap();
            unused.saturating_sub(refilled + rounding)
        } else {
            let shortest = all.iter().map(|terms| terms.window).min().unwrap();
            let entry = counting.entries.iter().find(|entry| entry.reservation == Some(id));
            let since = entry.map(|entry| {
                if is_simple && own.algorithm == Algorithm::FixedWindow { entry.since.1 } else { entry.since.0 }
            });
            if since.is_some_and(|since| now - since < shortest) { unused } else { 0 }
        };
        let units = units.min(counting.units());
        self.most.take_oldest(units, |entry| own.is_bucket() || entry.at >= charged_at);
        ((units.min(certain) / HIT).try_into().unwrap(), hits - used)
    }

    /// Applies negative hits, or a reset with `u64::MAX`. Both leave the hits of `open` reservations.
    pub fn refund(&mut self, now: u64, views: &[View], hits: u64, open: &[OpenCharge]) {
        let (is_reset, units, last) = (hits == u64::MAX, u128::from(hits) * HIT, views.last().unwrap().terms);
        for (terms, tally) in self.least.iter_mut().flat_map(|(terms, it)| it.tallies().map(|tally| (*terms, tally))) {
            if !terms.is_bucket() || is_reset {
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
        if is_reset && open.is_empty() {
            *self = Self { empty_at: now, ..Self::new(&self.limit) };
            return;
        }
        if is_reset && last.is_bucket() {
            self.touch(now, views, true);
        } else {
            self.see(views);
        }
        if !self.has_mixed_terms() {
            // A bucket may keep a reservation while it refills twice, and one from the last 32nd before may be kept too.
            let span =
                if last.is_bucket() { (2 * last.burst * last.window).div_ceil(last.rate.max(1)) } else { last.window };
            let is_kept = |charge: &&OpenCharge| {
                now - charge.at <= span + charge.terms.window / 32 + 2 || charge.terms != last || self.was_edited()
            };
            let kept = u128::from(open.iter().filter(is_kept).map(|charge| charge.hits.1).sum::<u64>()) * HIT;
            let units = units.min(self.most.at(now, last).units().saturating_sub(kept));
            let counts = |entry: &Entry| last.is_bucket() || now - entry.since.1 < last.window;
            if kept == 0 { self.most.take_newest(units, counts) } else { self.most.take_oldest(units, counts) }
        }
    }
}
