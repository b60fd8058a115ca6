//! Settlements and resets in the [variants](crate::tables::variants) of a counter.

use super::Ledger;
use crate::log::command::CounterId;
use crate::policy::quota_override::Overridden;
use crate::policy::{Algorithm, Limit, PolicyId};
use crate::tables::algorithm;
use crate::tables::reservation_table::{Reservation, ReservedCharge};
use crate::tables::variants::{self, Applied, CounterSite, Refund, Variants};

impl Ledger<'_> {
    /// Changes the variants of a limit's counter. `None` if the limit is gone, or its counters have none.
    pub(super) fn change_variants<T>(
        &mut self,
        counter @ (id, policy): (CounterId, PolicyId),
        limit: &Limit,
        applied: &Applied,
        change: impl FnOnce(&mut Variants, &CounterSite<'_>) -> T,
    ) -> Option<T> {
        let now = self.state.now;
        let context = self.state.decision_context(self.state.now);
        let site = context.site(counter, limit)?;
        let mut variants = site.load(applied, now);
        let result = change(&mut variants, &site);
        let (mut value, label) = site.store(variants);
        // These changes cannot be refused, so a counter is created even without room.
        let before = context.counters.get(id, policy).map_or(0, |before| before.weight());
        if value.weight() > before && context.is_far_beyond_share(policy, value.weight() - before) {
            variants::squeeze(&mut value, before);
        }
        let views: Vec<_> = site.inherited_views(&applied.limit, now).map(|(view, _)| view).collect();
        for view in views {
            self.state.counters.remove(view, policy);
        }
        variants::put(&mut self.state.counters, counter, limit.algorithm, (value, label));
        Some(result)
    }

    /// For how long the fixed window has been open that a charge goes to. `None` if it opens one, or has no variants.
    pub(super) fn window_age_ns(&self, charge: &ReservedCharge) -> Option<u64> {
        if charge.algorithm != Algorithm::FixedWindow {
            return None;
        }
        let now = self.state.now;
        let own = applied(charge);
        let site = self.state.decision_context(now).site((charge.counter, charge.policy), &charge.own_limit())?;
        let start = algorithm::counts_since(site.load(&own, now).value(&own.limit)?, now, &own.limit);
        Some(now.0.saturating_sub(start.0))
    }

    /// Charges more hits under the terms of a reservation, and returns how many of them are beyond its limit.
    pub(super) fn overdraw_variants(
        &mut self,
        reservation: &Reservation,
        charge: &ReservedCharge,
        hits: u64,
    ) -> Option<u64> {
        let now = self.state.now;
        let own = applied(charge);
        self.change_variants((charge.counter, charge.policy), &charge.own_limit(), &own, |variants, site| {
            let mut plain = Applied::new(site.plain, own.is_overridden);
            if charge.algorithm != Algorithm::TokenBucket {
                // The limit sets the precision of a sliding window, and the client's may be far below the policy's.
                plain.limit.limit = plain.limit.limit.min(charge.capacity);
            }
            // An override that had the policy's terms may have followed an edit of them, or not.
            let was_plain = site.plain_at(charge.revision, reservation.charged_at).terms() == own.limit.terms();
            let limits = [own.is_overridden.then(|| own.clone()), (was_plain || !own.is_overridden).then_some(plain)];
            let limits: Vec<Applied> = limits.into_iter().flatten().collect();
            let used = limits.iter().map(|it| algorithm::used(variants.value(&it.limit), now, &it.limit)).max();
            variants.charge(&limits, hits);
            used.unwrap_or(0).saturating_add(hits).saturating_sub(charge.capacity).min(hits)
        })
    }

    /// Gives back all but `used` hits of a charge, and returns how many still counted.
    pub(super) fn give_back_variants(
        &mut self,
        reservation: &Reservation,
        charge: &ReservedCharge,
        used: u64,
    ) -> Option<u64> {
        let charged_at = reservation.charged_at;
        let row = self.state.table.row(charge.policy)?;
        if charge.revision < row.traceable_since {
            return None;
        }
        let others = if reservation.is_lease { charge.used_before.saturating_add(charge.total(used)) } else { 0 };
        let hits = charge.total(charge.hits - used);
        let refund = Refund {
            hits,
            others,
            charged_at,
            latest_window_start: charge.latest_window_start(charged_at),
            revision: charge.revision,
            applied: applied(charge),
        };
        self.change_variants((charge.counter, charge.policy), &charge.own_limit(), &refund.applied, |variants, site| {
            variants.give_back(site, &refund)
        })
    }
}

/// The limit under which a reservation was charged.
pub(super) fn applied(charge: &ReservedCharge) -> Applied {
    Applied::new(&charge.own_limit(), charge.overridden != Overridden::None)
}
