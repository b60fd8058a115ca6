//! Takes hits out of all variants of a counter: negative hits, resets, and what a reservation has not used.

use super::{Applied, CounterSite, Variant, Variants};
use crate::base::time::ClusterTime;
use crate::policy::{Algorithm, Limit};
use crate::tables::algorithm::{self, token_bucket};
use crate::tables::edits::Edit;

/// The unused hits of a reservation.
pub(crate) struct Refund {
    pub hits: u64,
    /// See [`algorithm::give_back`].
    pub others: u64,
    pub charged_at: ClusterTime,
    /// A fixed window that began later lacks the hits. With other algorithms it equals `charged_at`.
    pub latest_window_start: ClusterTime,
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
            let value = &variant.value;
            let limit = &variant.limit;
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
        self.list.retain_mut(|variant| {
            let kept = variant.kept(site, now);
            variant.set_refunded(algorithm::reset(&variant.value, now, &variant.limit, kept));
            kept > 0
        });
    }

    /// Gives back what still counts, both by the terms of the charge and by those of each variant. Returns the most hits that a
    /// variant got back.
    pub fn give_back(&mut self, site: &CounterSite<'_>, refund: &Refund) -> u64 {
        let now = self.now;
        let &Refund { hits, charged_at, latest_window_start, .. } = refund;
        let edits: Vec<&Edit> = site.row.edits.of(site.plain).filter(|edit| edit.revision > refund.revision).collect();
        let was_plain = site.plain_at(refund.revision, charged_at).terms() == refund.applied.limit.terms();
        let mut most = 0;
        for variant in self.list.iter_mut().filter(|variant| variant.refunds_from <= charged_at) {
            let value = &variant.value;
            let limit = &variant.limit;
            let is_plain = variant.has_terms_of(site.plain);
            let (after, refunded) = if variant.has_terms_of(&refund.applied.limit)
                && (edits.is_empty() || refund.applied.is_overridden)
            {
                algorithm::give_back(value, now, limit, hits, refund.others, latest_window_start)
            } else {
                let counting = |edits, by| still_counting(refund, (edits, by), limit, now);
                let is_by_plain = was_plain && (is_plain || !refund.applied.is_overridden);
                let by_charge =
                    if is_by_plain { counting(&edits, site.plain) } else { counting(&[], &refund.applied.limit) };
                let units = by_charge.min(counting(if is_plain { &edits } else { &[] }, limit));
                if limit.algorithm == Algorithm::TokenBucket {
                    token_bucket::give_back_units(value.words, now.0, limit, units)
                } else {
                    algorithm::give_back(value, now, limit, if units == 0 { 0 } else { hits }, 0, latest_window_start)
                }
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

/// What of a refund has not expired or refilled by a limit, which had the terms of `edits` before. The result is in the
/// [units](token_bucket::units) of `variant`.
fn still_counting(refund: &Refund, (edits, limit): (&[&Edit], &Limit), variant: &Limit, now: ClusterTime) -> u128 {
    let spans = edits.iter().map(|edit| (edit.at, &edit.before)).chain([(now, limit)]);
    let mut units = token_bucket::units(refund.hits, variant);
    let mut from = refund.charged_at;
    for (until, limit) in spans {
        match limit.algorithm {
            Algorithm::SlidingWindow if until >= refund.charged_at.after(limit.window_ns) => return 0,
            Algorithm::TokenBucket => {
                let refilled = u128::from(until.0.saturating_sub(from.0)) * u128::from(limit.limit);
                let own_hit = token_bucket::units(1, limit);
                let hit = token_bucket::units(1, variant);
                // Beyond its largest debt the charge was forgiven, so the counter may have ended and hold only later hits.
                let is_blocked = limit.burst == 0 && until < from.after(limit.window_ns);
                if refilled >= token_bucket::units(limit.burst, limit).saturating_mul(2) && !is_blocked {
                    return 0;
                }
                // Under another window, the hit that was refilling may have left the counter at once.
                let gone = if own_hit == hit { refilled } else { refilled.div_ceil(own_hit).saturating_mul(hit) };
                units = units.saturating_sub(gone);
            }
            // A fixed window knows itself whether it began before the charge.
            _ => {}
        }
        from = until;
    }
    units
}
