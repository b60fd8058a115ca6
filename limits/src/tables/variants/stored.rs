//! Reads the variants of a counter, and chooses how to store them.
//!
//! A counter that has only the plain variant is stored as its algorithm defines it. Any other has the layout
//! [`CounterLayout::Variants`]. Its words are its end, the revision of the policy by which it was written, and its algorithm.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::{Applied, VARIANTS_MAX, Variant, Variants, unnamed};
use crate::base::codec;
use crate::base::time::ClusterTime;
use crate::log::command::CounterId;
use crate::policy::{Algorithm, Limit, PolicyId};
use crate::tables::algorithm::{self, CounterLayout, CounterValue, CounterWords, sliding_bins};
use crate::tables::counters::{Counter, CounterKind, CounterShard, Counters, Label};
use crate::tables::edits::is_same_limit;
use crate::tables::policy_table::PolicyRow;
use crate::tables::reservation_table::ChargeIndex;

/// A counter, and all that is needed to read it.
pub(crate) struct CounterSite<'a> {
    pub id: CounterId,
    pub policy: PolicyId,
    pub row: &'a PolicyRow,
    /// Its limit without an override, as it is counted.
    pub plain: &'a Limit,
    pub counters: &'a Counters,
    pub reserved: &'a ChargeIndex,
}

#[derive(Serialize, Deserialize)]
struct StoredVariant {
    /// The window, the limit and the burst.
    terms: [u64; 3],
    is_overridden: bool,
    /// How long before the counter's end its own is.
    ends_before_ns: u64,
    refunds_from: ClusterTime,
    value: CounterValue,
}

fn decode(bytes: &[u8]) -> Vec<StoredVariant> {
    postcard::from_bytes(bytes).unwrap_or_default()
}

impl<'a> CounterSite<'a> {
    /// `None` if the policy has no such limit.
    pub fn of(
        (id, policy): (CounterId, PolicyId),
        row: &'a PolicyRow,
        limit: &Limit,
        (counters, reserved): (&'a Counters, &'a ChargeIndex),
    ) -> Option<Self> {
        let plain = row.limits(None)?.iter().find(|plain| is_same_limit(plain, limit))?;
        Some(Self { id, policy, row, plain, counters, reserved })
    }

    /// The plain limit as it was for a charge. A restore resets the revision of a charge, so its time counts too.
    pub fn plain_at(&self, revision: u64, charged_at: ClusterTime) -> &Limit {
        let next = self.row.edits.of(self.plain).find(|edit| edit.revision > revision && edit.at >= charged_at);
        next.map_or(self.plain, |edit| &edit.before)
    }

    /// The variants, as a request with this limit finds them.
    pub fn load(&self, applied: &Applied, now: ClusterTime) -> Variants {
        let mut variants = match self.counters.get_labelled(self.id, self.policy) {
            None => Variants { list: SmallVec::new(), now },
            Some((value, label)) if label == Label::default() && self.row.edits.is_inherited(instant(&value), now) => {
                Variants { list: [Variant::new(applied.clone(), value)].into_iter().collect(), now }
            }
            Some((value, label)) => Variants::read(value, label, (self.row, self.plain), now),
        };
        variants.drop_if_expired();
        let mut taken_over = Vec::new();
        for (id, view) in self.inherited_views(&applied.limit, now) {
            if let Some(own) = self.counters.get(id, self.policy).filter(|own| algorithm::end(own, view) > now) {
                // A view's counter lacks the hits from before its first request, which the shared one has.
                let values = [Some(own), variants.value(view).cloned()].into_iter().flatten();
                taken_over.extend(values.map(|value| Variant::new(Applied::new(view, true), value)));
            }
        }
        for variant in taken_over {
            variants.merge(Some(variant));
        }
        variants
    }

    /// The variants of a counter that [`Self::store`] has returned.
    pub fn read(&self, (value, label): (CounterValue, Label), now: ClusterTime) -> Variants {
        let mut variants = Variants::read(value, label, (self.row, self.plain), now);
        variants.drop_if_expired();
        variants
    }

    /// The counters of [views](crate::tables::views) that [`Self::load`] takes over. They must be removed when it is stored.
    pub fn inherited_views(&self, limit: &'a Limit, now: ClusterTime) -> impl Iterator<Item = (CounterId, &'a Limit)> {
        let views = self.row.edits.has_inherited(now).then(|| self.row.inline_views(self.plain).iter());
        views.into_iter().flat_map(move |views| views.chain([self.plain, limit])).map(|it| (self.id.of_view(it), it))
    }

    pub fn store(&self, mut variants: Variants) -> (CounterValue, Label) {
        variants.drop_if_expired();
        variants.bound();
        variants.list.sort_by_key(|variant| std::cmp::Reverse(variant.own_end));
        let now = variants.now;
        let label = Label::of(&self.plain.name, self.plain.algorithm);
        match variants.list.as_slice() {
            [only] if self.needs_no_extension(only, now) => (only.value.clone(), label.overridden(only.is_overridden)),
            _ => {
                let end = variants.end();
                let stored = variants.list.into_iter().map(|it| StoredVariant {
                    terms: [it.limit.window_ns, it.limit.limit, it.limit.burst],
                    is_overridden: it.is_overridden,
                    ends_before_ns: end.0 - it.own_end.0,
                    refunds_from: it.refunds_from,
                    value: it.value,
                });
                let layout = CounterLayout::Variants(codec::encode(&stored.collect::<Vec<_>>()).into());
                let words = CounterWords([end.0, self.row.revision, self.plain.algorithm as u64]);
                (CounterValue { words, layout }, label)
            }
        }
    }

    /// Whether the value of a counter's only variant says everything about it.
    fn needs_no_extension(&self, only: &Variant, now: ClusterTime) -> bool {
        let is_read_alike = || {
            let read = Variants::read(
                only.value.clone(),
                Label::default().overridden(only.is_overridden),
                (self.row, self.plain),
                now,
            );
            matches!(read.list.as_slice(), [read] if read.value == only.value)
        };
        only.has_terms_of(self.plain)
            && only.own_end == algorithm::end(&only.value, self.plain)
            && (only.refunds_from == ClusterTime(0) || !self.reserved.has_any(self.id))
            && (!self.row.edits.may_affect(instant(&only.value)) || is_read_alike())
    }
}

fn instant(value: &CounterValue) -> ClusterTime {
    ClusterTime(value.words.0[0])
}

impl Variants {
    /// The variants of a stored counter, after the edits that it has not seen.
    fn read(value: CounterValue, label: Label, (row, plain): (&PolicyRow, &Limit), now: ClusterTime) -> Self {
        let CounterWords([at, revision, _]) = value.words;
        let is_extended = matches!(value.layout, CounterLayout::Variants(_));
        let edits =
            row.edits.of(plain).filter(|edit| if is_extended { edit.revision > revision } else { edit.at.0 >= at });
        let list = if let CounterLayout::Variants(bytes) = &value.layout {
            let variant = |StoredVariant {
                               terms: [window_ns, limit, burst],
                               is_overridden,
                               ends_before_ns,
                               refunds_from,
                               value,
                           }| {
                let limit = Limit { limit, window_ns, burst, ..unnamed(plain) };
                Variant {
                    limit,
                    is_overridden,
                    own_end: ClusterTime(at.saturating_sub(ends_before_ns)),
                    refunds_from,
                    value,
                }
            };
            decode(bytes).into_iter().map(variant).collect()
        } else {
            let first = edits.clone().next().map_or(plain, |edit| &edit.before);
            [Variant::new(Applied::new(first, label.is_overridden()), value)].into_iter().collect()
        };
        let mut variants = Self { list, now };
        let next_limits = edits.clone().skip(1).map(|edit| &edit.before).chain([plain]);
        for (edit, next) in edits.zip(next_limits) {
            variants.follow_edit(edit.at, &edit.before, next);
        }
        variants
    }

    /// Moves variants to the policy's next terms, unless the counter had expired by then. An override may have taken any of its
    /// values from the policy, or have the same by chance. So its variant goes on in both ways.
    fn follow_edit(&mut self, at: ClusterTime, before: &Limit, next: &Limit) {
        if self.end() <= at {
            return self.list.clear();
        }
        let follow = |own: u64, before: u64, next: u64| if own == before { next } else { own };
        let moved = self.list.iter().filter(|variant| variant.own_end > at).filter_map(|variant| {
            let own = &variant.limit;
            let limit = if variant.has_terms_of(before) {
                unnamed(next)
            } else if own.algorithm == Algorithm::TokenBucket {
                Limit {
                    window_ns: follow(own.window_ns, before.window_ns, next.window_ns),
                    limit: follow(own.limit, before.limit, next.limit),
                    burst: follow(own.burst, before.burst, next.burst),
                    ..own.clone()
                }
            } else {
                return None;
            };
            let applied = Applied { limit, is_overridden: variant.is_overridden };
            let moved = Variant::new(applied, algorithm::aged(&variant.value, at, own));
            (!moved.has_terms_of(own)).then_some(Variant { refunds_from: variant.refunds_from, ..moved })
        });
        let moved: SmallVec<Variant, 2> = moved.collect();
        self.list.retain(|variant| variant.is_overridden || !variant.has_terms_of(before));
        for variant in moved {
            self.merge(Some(variant));
        }
        self.bound();
    }

    fn drop_if_expired(&mut self) {
        if self.end() <= self.now {
            self.list.clear();
        }
    }
}

/// Whether the counter of a window or bucket can be dropped: every request would find it unused.
pub(crate) fn has_expired(shard: &CounterShard, counter: &Counter, row: &PolicyRow, now: ClusterTime) -> bool {
    let CounterWords([at, revision, _]) = counter.words();
    let label = counter.label();
    let is_extended = counter.kind() == CounterKind::Variants;
    if is_extended && !row.edits.has_any_after(revision) {
        return at <= now.0;
    }
    if label == Label::default() && row.edits.is_inherited(ClusterTime(at), now) {
        return false;
    }
    if !is_extended && !row.edits.may_affect(ClusterTime(at)) {
        let has_ended = |limit| algorithm::end_of_words(counter.words(), counter.has_bins(), limit) <= now;
        return row.limits_with(label, counter.algorithm()).all(has_ended);
    }
    let removed = row.edits.removed_since(ClusterTime(if is_extended { 0 } else { at }));
    let removed = removed.filter(|limit| label.may_be_of(limit, counter.algorithm()));
    let mut limits = row.limits_with(label, counter.algorithm()).chain(removed);
    limits.all(|limit| Variants::read(shard.value(counter), label, (row, limit), now).end() <= now)
}

fn is_empty(value: &CounterValue) -> bool {
    matches!(value.layout, CounterLayout::Variants(_)) && value.words.0[0] == 0
}

/// The weight of a counter after [`put`].
pub(crate) fn weight(value: &CounterValue) -> u64 {
    if is_empty(value) { 0 } else { value.weight() }
}

/// Writes a counter, or removes it if it has no variant left.
pub(crate) fn put(
    counters: &mut Counters,
    (id, policy): (CounterId, PolicyId),
    algorithm: Algorithm,
    (value, label): (CounterValue, Label),
) {
    if is_empty(&value) {
        return counters.remove(id, policy);
    }
    counters.put_labelled(id, policy, (algorithm, label), value);
}

/// Merges the bins of a sliding window until it weighs about `weight`. Each variant keeps at least one.
pub(crate) fn squeeze(counter: &mut CounterValue, weight: u64) {
    if matches!(counter.layout, CounterLayout::Account(_)) {
        return;
    }
    let CounterLayout::Variants(bytes) = &counter.layout else { return sliding_bins::squeeze(counter, weight) };
    if counter.weight() > weight && counter.words.0[2] == Algorithm::SlidingWindow as u64 {
        let mut variants = decode(bytes);
        let each = weight / variants.len().max(1) as u64;
        for variant in &mut variants {
            sliding_bins::squeeze(&mut variant.value, each);
        }
        counter.layout = CounterLayout::Variants(codec::encode(&variants).into());
    }
}

/// Whether bytes from a snapshot are valid variants.
pub(crate) fn are_variants(bytes: &[u8]) -> bool {
    let is_valid = |variant: &StoredVariant| match &variant.value.layout {
        CounterLayout::Words => true,
        CounterLayout::Bins(older) => {
            sliding_bins::are_older_bins(variant.value.words, older.as_deref().unwrap_or(&[]))
        }
        CounterLayout::Variants(_) | CounterLayout::Account(_) | CounterLayout::Adjustment(_) => false,
    };
    let variants = postcard::from_bytes::<Vec<StoredVariant>>(bytes);
    variants.is_ok_and(|variants| variants.len() <= VARIANTS_MAX && variants.iter().all(is_valid))
}
