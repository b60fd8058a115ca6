//! Takes hits out of all variants of a counter: negative hits, resets, and what a reservation has not used.

use super::{Applied, CounterSite, Variant, Variants};
use crate::base::time::ClusterTime;
use crate::policy::{Algorithm, Limit};
use crate::tables::algorithm;
use crate::tables::edits::Edit;

/// The unused hits of a reservation.
pub(crate) struct Refund {
    pub hits: u64,
    /// See [`algorithm::give_back`].
    pub others: u64,
    pub charged_at: ClusterTime,
    /// The revision of the policies, and the limit, by which they were charged.
    pub revision: u64,
    pub applied: Applied,
}

impl Variants {
    /// Applies negative hits. Leaves the hits of open reservations.
    pub fn refund(&mut self, site: &CounterSite<'_>, limits: &[Applied], hits: u64) {
        let now = self.now;
        // A limit that has no variant yet may see hits that none of the others does.
        let seeing: Vec<Applied> = limits.iter().filter(|it| self.source(&it.limit).is_some()).cloned().collect();
        self.open(&seeing);
        for variant in &mut self.list {
            let (value, limit) = (&variant.value, &variant.limit);
            let refunded = match variant.kept(site, now) {
                0 => algorithm::evaluate(Some(value), now, limit, 0_i64.saturating_sub_unsigned(hits)).charged,
                kept => Some(algorithm::refund(value, now, limit, hits, kept)),
            };
            if let Some(value) = refunded {
                variant.set_refunded(value);
            }
        }
    }

    /// Leaves only the hits of open reservations.
    pub fn reset(&mut self, site: &CounterSite<'_>) {
        let now = self.now;
        self.list.retain(|variant| {
            let kept = variant.kept(site, now);
            variant.set_refunded(algorithm::reset(&variant.value, now, &variant.limit, kept));
            kept > 0
        });
    }

    /// Gives back what still counts, both by the terms of the charge and by those of each variant. Returns the most hits that a
    /// variant got back.
    pub fn give_back(&mut self, site: &CounterSite<'_>, refund: &Refund) -> u64 {
        let (now, &Refund { hits, charged_at, .. }) = (self.now, refund);
        let edits: Vec<&Edit> = site.row.edits.of(site.plain).filter(|edit| edit.revision > refund.revision).collect();
        let by_plain = still_counting(refund, &edits, site.plain, now);
        let by_own = still_counting(refund, &[], &refund.applied.limit, now);
        let was_plain = site.plain_at(refund.revision).terms() == refund.applied.limit.terms();
        let mut most = 0;
        for variant in self.list.iter_mut().filter(|variant| variant.refunds_from <= charged_at) {
            let (value, limit, is_plain) = (&variant.value, &variant.limit, variant.has_terms_of(site.plain));
            let (after, refunded) =
                if variant.has_terms_of(&refund.applied.limit) && (edits.is_empty() || refund.applied.is_overridden) {
                    algorithm::give_back(value, now, limit, hits, refund.others, charged_at)
                } else {
                    let by_charge =
                        if was_plain && (is_plain || !refund.applied.is_overridden) { by_plain } else { by_own };
                    let by_variant = if is_plain { by_plain } else { still_counting(refund, &[], limit, now) };
                    // What a bucket has refilled is subtracted already.
                    let since = if limit.algorithm == Algorithm::TokenBucket { now } else { charged_at };
                    algorithm::give_back(value, now, limit, by_charge.min(by_variant), 0, since)
                };
            if refunded > 0 {
                variant.set_refunded(after);
            }
            most = most.max(refunded);
        }
        most
    }
}

impl Variant {
    /// The hits of open reservations that may still be given back.
    fn kept(&self, site: &CounterSite<'_>, now: ClusterTime) -> u64 {
        let mut since = algorithm::counts_since(&self.value, now, &self.limit);
        if self.limit.algorithm == Algorithm::TokenBucket && self.has_terms_of(site.plain) {
            // It may have refilled more slowly before an edit.
            for edit in site.row.edits.of(site.plain).rev() {
                if edit.at >= since {
                    since = since.min(algorithm::counts_since(&self.value, edit.at, &edit.before));
                }
            }
        }
        site.reserved.kept_in(site.id, site.policy, since)
    }
}

/// The hits of a refund that have not expired or refilled by a limit, which had the terms of `edits` before.
fn still_counting(refund: &Refund, edits: &[&Edit], limit: &Limit, now: ClusterTime) -> u64 {
    let spans = edits.iter().map(|edit| (edit.at, &edit.before)).chain([(now, limit)]);
    let (mut hits, mut from) = (refund.hits, refund.charged_at);
    for (until, limit) in spans {
        match limit.algorithm {
            Algorithm::SlidingWindow if until >= refund.charged_at.after(limit.window_ns) => return 0,
            Algorithm::TokenBucket => {
                let refilled = u128::from(until.0.saturating_sub(from.0)) * u128::from(limit.limit);
                let refilled = refilled.div_ceil(u128::from(limit.window_ns.max(1)));
                hits = hits.saturating_sub(u64::try_from(refilled).unwrap_or(u64::MAX));
            }
            // A fixed window knows itself whether it began before the charge.
            _ => {}
        }
        from = until;
    }
    hits
}
