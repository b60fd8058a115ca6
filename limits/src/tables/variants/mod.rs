//! What one client has used of one limit, if overrides give its requests other [terms](Limit::terms) than the policy does.
//!
//! The counter has a *variant* for each set of terms under which the client has hits that still count. A request is checked
//! against its own variant, and charged to all. A new variant starts with the highest use among the others. So the answers
//! depend only on the client's own requests and their terms, and never on which overrides exist, or in which form.
//!
//! A variant is *plain* if it has the policy's own terms; it follows their [edits](super::edits).

mod merging;
mod refunds;
mod stored;

use smallvec::SmallVec;

pub(crate) use self::refunds::Refund;
pub(crate) use self::stored::{CounterSite, are_variants, has_expired, put, squeeze, weight};
use super::algorithm::{self, CounterValue};
use crate::base::time::ClusterTime;
use crate::log::outcome::{LimitState, whole_seconds};
use crate::policy::Limit;

/// Beyond this number, variants are [combined](Variants::bound).
const VARIANTS_MAX: usize = 8;

/// A limit as it applies to a request.
#[derive(Clone, Debug)]
pub(crate) struct Applied {
    /// Without its name.
    pub limit: Limit,
    pub is_overridden: bool,
}

impl Applied {
    pub fn new(limit: &Limit, is_overridden: bool) -> Self {
        Self { limit: unnamed(limit), is_overridden }
    }
}

fn unnamed(limit: &Limit) -> Limit {
    Limit { name: String::new(), calendar: None, unit: None, ..*limit }
}

#[derive(Clone, Debug)]
struct Variant {
    limit: Limit,
    /// Whether it was charged under an override. A plain one then also keeps its terms when those of the policy are edited.
    is_overridden: bool,
    /// When the use is over that it had after its last own request. Hits under other terms do not keep it alive.
    own_end: ClusterTime,
    /// Earlier charges are not refunded, because a bucket has forgiven a part of them.
    refunds_from: ClusterTime,
    value: CounterValue,
}

impl Variant {
    fn new(Applied { limit, is_overridden }: Applied, value: CounterValue) -> Self {
        Self { own_end: algorithm::end(&value, &limit), limit, is_overridden, refunds_from: ClusterTime(0), value }
    }

    fn has_terms_of(&self, limit: &Limit) -> bool {
        self.limit.terms() == limit.terms()
    }

    fn set_refunded(&mut self, value: CounterValue) {
        self.own_end = self.own_end.min(algorithm::end(&value, &self.limit));
        self.value = value;
    }

    /// Adds hits even beyond the limit, and returns how many a bucket could owe.
    fn add(&mut self, hits: u64, now: ClusterTime) -> u64 {
        if algorithm::hides_use(&self.value, &self.limit) {
            if self.limit.burst == 0 {
                // A blocked client can owe nothing, and keeps its use for the time after the block.
                return 0;
            }
            self.refunds_from = ClusterTime(self.value.words.0[0]).after(1);
        }
        let added;
        (self.value, added) = algorithm::overdraw(Some(&self.value), now, &self.limit, hits);
        added
    }
}

/// The variants of a counter at one instant; none if it was never used or has expired.
#[derive(Clone, Debug)]
pub(crate) struct Variants {
    list: SmallVec<Variant, 2>,
    now: ClusterTime,
}

impl Variants {
    /// When the counter expires.
    fn end(&self) -> ClusterTime {
        self.list.iter().map(|variant| variant.own_end).max().unwrap_or_default()
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// The variant of a limit, or else all from which it may start.
    fn sources<'a>(&'a self, limit: &'a Limit) -> impl Iterator<Item = &'a Variant> {
        let has_own = self.list.iter().any(|variant| variant.has_terms_of(limit));
        self.list.iter().filter(move |variant| !has_own || variant.has_terms_of(limit))
    }

    fn source<'a>(&'a self, limit: &'a Limit) -> Option<&'a Variant> {
        let counting = self.sources(limit).map(|variant| (algorithm::end(&variant.value, limit), variant));
        let counting = counting.filter(|(end, _)| *end > self.now);
        let highest = counting.max_by_key(|(end, it)| (algorithm::used(Some(&it.value), self.now, limit), *end));
        highest.map(|(_, variant)| variant)
    }

    /// The counter as a limit reads it.
    pub fn value<'a>(&'a self, limit: &'a Limit) -> Option<&'a CounterValue> {
        self.source(limit).map(|variant| &variant.value)
    }

    /// The state of a limit, and whether `hits` more would exceed it.
    pub fn state(&self, limit: &Limit, hits: i64) -> LimitState {
        let state_by = |value: Option<&CounterValue>| {
            let with_hits = (hits > 0).then(|| algorithm::evaluate(value, self.now, limit, hits).limit_state);
            let exceeded = with_hits.filter(|state| state.exceeded);
            exceeded.unwrap_or_else(|| algorithm::evaluate(value, self.now, limit, 0).limit_state)
        };
        let states = self.sources(limit).map(|variant| state_by(Some(&variant.value)));
        let Some(state) = states.reduce(LimitState::tighter) else { return state_by(None) };
        let left_ns = self.end().0.saturating_sub(self.now.0);
        let retry_ns = if state.retry_ns == u64::MAX { u64::MAX } else { state.retry_ns.min(left_ns) };
        let next_hit_seconds = if state.exceeded { 0 } else { state.next_hit_seconds.min(whole_seconds(left_ns)) };
        LimitState { reset_ns: state.reset_ns.min(left_ns), retry_ns, next_hit_seconds, ..state }
    }

    /// The variant of a request, as it is or as it starts.
    fn own(&self, applied: &Applied) -> Variant {
        let Some(source) = self.source(&applied.limit) else {
            return Variant::new(applied.clone(), algorithm::unused(&applied.limit, self.now));
        };
        let is_overridden = applied.is_overridden || (source.is_overridden && source.has_terms_of(&applied.limit));
        let own = Variant::new(Applied { is_overridden, ..applied.clone() }, source.value.clone());
        Variant { own_end: own.own_end.min(self.end()), refunds_from: source.refunds_from, ..own }
    }

    /// Gives each of these limits its variant, in front of the others. Returns how many they are.
    fn open(&mut self, limits: &[Applied]) -> usize {
        let mut own: SmallVec<Variant, 2> = SmallVec::new();
        for applied in limits.iter().rev() {
            match own.iter_mut().find(|variant| variant.has_terms_of(&applied.limit)) {
                Some(same) => same.is_overridden |= applied.is_overridden,
                None => own.push(self.own(applied)),
            }
        }
        let count = own.len();
        let mut others = std::mem::replace(&mut self.list, own);
        others.retain(|other| self.list.iter().all(|variant| !variant.has_terms_of(&other.limit)));
        self.list.extend(others);
        count
    }

    /// Charges the hits of a request that has these limits, even beyond them. Returns the fewest hits that one of them added.
    pub fn charge(&mut self, limits: &[Applied], hits: u64) -> u64 {
        let now = self.now;
        let own = self.open(limits);
        let mut fewest = hits;
        let (owned, others) = self.list.split_at_mut(own);
        for variant in owned {
            fewest = fewest.min(variant.add(hits, now));
            variant.own_end = algorithm::end(&variant.value, &variant.limit);
        }
        for variant in others.iter_mut().filter(|variant| variant.own_end > now) {
            if variant.add(hits, now) < hits {
                variant.refunds_from = now.after(1);
            }
        }
        self.list.retain(|variant| variant.own_end > now);
        fewest
    }
}
