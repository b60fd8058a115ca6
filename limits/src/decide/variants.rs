//! Evaluates a charge on the [variants](crate::tables::variants) of a counter.

use smallvec::SmallVec;

use super::DecisionContext;
use super::demand::{Admission, Demand};
use super::writes::{SharedCounter, Write, Writes};
use crate::base::time::ClusterTime;
use crate::log::command::{Charge, CounterId};
use crate::log::outcome::LimitState;
use crate::policy::quota_override::Overridden;
use crate::policy::{Limit, Overdraft, PolicyId};
use crate::tables::algorithm::{CounterLayout, CounterValue};
use crate::tables::counters::Label;
use crate::tables::policy_table::PolicyRow;
use crate::tables::variants::{Applied, CounterSite};

impl<'a> DecisionContext<'a> {
    /// `None` for a limit whose counters have no variants, and if the policy has no such limit.
    pub fn site(&self, counter: (CounterId, PolicyId), limit: &Limit) -> Option<CounterSite<'a>> {
        let row = self.table.row(counter.1).filter(|_| self.level.has_variants() && limit.has_variants())?;
        CounterSite::of(counter, row, limit, (self.counters, &self.reservations.charges))
    }

    /// Whether a charge can skip the variants, because its counter has only the plain one before and after. Most can. The limit
    /// comes with its position in the policy.
    pub(super) fn stays_plain(
        &self,
        (row, charge): (&PolicyRow, &Charge),
        (limit, at): (&Limit, usize),
        stored: Option<&(CounterValue, Label)>,
    ) -> bool {
        let is_overridden = charge.resolved.overridden != Overridden::None;
        let has_plain_terms = || {
            let plain = row.limits(None).and_then(|limits| limits.get(at));
            self.level.skips_variants_of_same_terms() && plain.is_some_and(|plain| plain.terms() == limit.terms())
        };
        let is_plain = |(value, label): &(CounterValue, Label)| {
            !matches!(value.layout, CounterLayout::Variants(_))
                && (is_overridden || !label.is_overridden())
                && !row.edits.may_affect(ClusterTime(value.words.0[0]))
        };
        // A plain counter has only its instant, which would not show that it was charged after the edit.
        let is_at_an_edit = row.edits.may_affect(self.now) && self.level.orders_charges_after_edits();
        (!is_overridden || has_plain_terms())
            && !is_at_an_edit
            && charge.hits >= 0
            && stored.is_none_or(is_plain)
            && !row.edits.has_inherited(self.now)
    }

    /// Like [`Self::charge_hits`]. A counter that the request charges more than once gets the sum of the hits, under the terms
    /// of all these charges.
    pub(super) fn charge_variants(
        &self,
        site: &CounterSite<'_>,
        (charge, limit, demand): (&Charge, &Limit, Demand),
        may_repeat: bool,
        writes: &mut Writes,
    ) -> LimitState {
        let &CounterSite { id, policy, .. } = site;
        let applied = applied(charge, limit);
        let earlier = writes.get(id).map(|write| write.hits);
        let mut limits = match writes.shared.remove(&id) {
            Some(shared) => shared.limits,
            None => earlier.map(|_| Applied::new(site.plain, false)).into_iter().collect(),
        };
        let hits = demand.hits.saturating_add(earlier.unwrap_or(0));
        let mut variants = site.load(&applied, self.now);
        limits.retain(|other| other.limit.terms() != limit.terms() || other.is_overridden != applied.is_overridden);
        limits.push(applied);
        let needed = match demand.admission {
            Admission::Checked(Overdraft::Allow) if hits >= 0 => 1,
            Admission::Checked(_) => hits,
            Admission::Unchecked => hits.min(0),
        };
        let mut state = variants.state(limit, needed);
        let mut stored = None;
        let mut forgiven = 0;
        let amount = hits.unsigned_abs();
        if !state.exceeded && (hits > 0 || (hits < 0 && !variants.is_empty())) {
            if hits > 0 {
                forgiven = amount - variants.charge(&limits, amount);
            } else {
                variants.refund(site, &limits, amount);
            }
            state = variants.state(limit, 0);
            stored = Some(site.store(variants));
        }
        let views: SmallVec<_, 2> = site.inherited_views(limit, self.now).map(|(view, _)| view).collect();
        if may_repeat || !views.is_empty() {
            writes.shared.insert(id, SharedCounter { limits, views });
        }
        let (charged, label) = stored.unzip();
        let algorithm = limit.algorithm;
        let label = label.unwrap_or_default();
        let weight = self.counters.get(id, policy).map_or(0, |it| it.weight());
        writes
            .put(Write { charged, id, policy, algorithm, label, hits, forgiven, weight, repeated: false }, may_repeat);
        state
    }

    /// Like [`Self::hits_state`].
    pub(super) fn variants_state(
        &self,
        site: &CounterSite<'_>,
        (charge, limit): (&Charge, &Limit),
        writes: Option<&Writes>,
    ) -> LimitState {
        let write = writes.and_then(|writes| writes.get(site.id));
        let written = write.and_then(|write| Some(site.read((write.charged.clone()?, write.label), self.now)));
        written.unwrap_or_else(|| site.load(&applied(charge, limit), self.now)).state(limit, 0)
    }
}

pub(crate) fn applied(charge: &Charge, limit: &Limit) -> Applied {
    Applied::new(limit, charge.resolved.overridden != Overridden::None)
}
