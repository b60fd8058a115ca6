//! Limits on hits: evaluates a charge on a counter, and on those of the limit's [views](crate::tables::views).

use std::borrow::Cow;

use super::DecisionContext;
use super::demand::{Admission, Demand};
use super::writes::{Write, Writes};
use crate::base::time::ClusterTime;
use crate::log::accounts::TOTAL_MAX;
use crate::log::command::{Charge, CounterId};
use crate::log::outcome::{LimitState, Total};
use crate::policy::quota_override::Overridden;
use crate::policy::{Limit, Overdraft, PolicyId};
use crate::tables::algorithm::calendar_window::OpenWindow;
use crate::tables::algorithm::{self, CounterValue, Evaluation, legacy};
use crate::tables::counters::Label;
use crate::tables::policy_table::PolicyRow;
use crate::tables::views;

impl DecisionContext<'_> {
    /// The views that have counters of their own, for a request that has this limit.
    pub fn views<'a>(&self, row: &'a PolicyRow, limit: &Limit) -> Cow<'a, [Limit]> {
        if !self.level.has_view_counters() {
            return Cow::default();
        }
        if !self.overrides.shares_counters(row, limit) {
            return Cow::Borrowed(row.views(limit));
        }
        let mut views = row.inline_views(limit).to_vec();
        let plain = row.limits(None).unwrap_or_default().iter().filter(|plain| plain.name == limit.name);
        for view in plain.chain([limit]) {
            if views.iter().all(|known| known.terms() != view.terms()) {
                views.push(view.clone());
            }
        }
        Cow::Owned(views)
    }

    /// The label of a limit's counters.
    pub fn label(&self, limit: &Limit) -> Label {
        if self.level.has_variants() { Label::of(&limit.name, limit.algorithm) } else { Label::default() }
    }

    /// The hits in a counter that reservations have charged since this time, and that no other refund may give back.
    pub fn kept(&self, (id, policy): (CounterId, PolicyId), since: ClusterTime) -> u64 {
        let charges = &self.reservations.charges;
        if self.level.keeps_hits_by_policy() { charges.kept_in(id, policy, since) } else { charges.kept(id, since) }
    }

    /// The open window of a calendar limit for a charge; `None` for any other limit.
    pub fn open_window(&self, charge: &Charge, limit: &Limit, counter: Option<&CounterValue>) -> Option<OpenWindow> {
        limit.calendar.as_ref()?;
        let bounds = charge.period_of(&self.table.row(charge.policy)?.policy, limit);
        OpenWindow::of(counter, limit, bounds, (self.now, self.date, self.level))
    }

    /// Evaluates one charge on a limit without accounts, after the earlier charges of the request, and records the writes. The
    /// limit comes with its position in the policy, and its counter.
    pub(super) fn charge_hits(
        &self,
        (row, charge): (&PolicyRow, &Charge),
        (limit, at, id): (&Limit, usize, CounterId),
        may_repeat: bool,
        writes: &mut Writes,
    ) -> LimitState {
        let policy = charge.policy;
        let demand @ Demand { hits, admission } = self.demand(row, charge, (limit, at), limit.soft);
        if self.level.has_variants() && limit.has_variants() {
            let stored = self.counters.get_labelled(id, policy);
            let is_overridden = charge.resolved.overridden != Overridden::None;
            // A later charge of the same request would take an earlier one for one without an override.
            let is_first = !may_repeat || (!is_overridden && writes.get(id).is_none());
            if is_first && self.stays_plain((row, charge), (limit, at), stored.as_ref()) {
                let value = stored.as_ref().map(|(value, _)| value);
                let algorithm = limit.algorithm;
                let label = stored.as_ref().map(|(_, label)| *label).filter(|label| *label != Label::default());
                let label = label.unwrap_or_else(|| self.label(limit)).overridden(is_overridden);
                let weight = value.map_or(0, CounterValue::weight);
                let (Evaluation { charged, limit_state }, forgiven) =
                    self.evaluate(value, admission, (limit, &[]), (id, policy), hits);
                let write = Write { charged, id, policy, algorithm, label, hits, forgiven, weight, repeated: false };
                writes.put(write, may_repeat);
                return limit_state;
            }
            if let Some(site) = self.site((id, policy), limit) {
                return self.charge_variants(&site, (charge, limit, demand), may_repeat, writes);
            }
        }
        self.charge_without_variants((row, charge), (limit, id), demand, may_repeat, writes)
    }

    /// For calendar windows, and for all counters of a cluster without [`Level::has_variants`](crate::Level::has_variants).
    fn charge_without_variants(
        &self,
        (row, charge): (&PolicyRow, &Charge),
        (limit, id): (&Limit, CounterId),
        demand: Demand,
        may_repeat: bool,
        writes: &mut Writes,
    ) -> LimitState {
        let policy = charge.policy;
        let Demand { hits, admission: checked } = demand;
        let earlier = writes.get(id).map_or(0, |write| write.hits);
        let label = self.label(limit);
        let hits = hits.saturating_add(earlier);
        let shared = id;
        let views = &*self.views(row, limit);
        let write = |id: CounterId, limit: &Limit, admission: Admission, writes: &mut Writes| {
            let sharing = if id == shared { views } else { &[] };
            let value = self.counters.get(id, policy);
            let (Evaluation { charged, limit_state }, forgiven) = match self.open_window(charge, limit, value.as_ref())
            {
                None => self.evaluate(value.as_ref(), admission, (limit, sharing), (id, policy), hits),
                Some(window) => (self.evaluate_in(&window, admission, (id, policy), hits), 0),
            };
            let algorithm = limit.algorithm;
            let weight = value.map_or(0, |value| value.weight());
            writes.put(
                Write { charged, id, policy, algorithm, label, hits, forgiven, weight, repeated: false },
                may_repeat,
            );
            limit_state
        };
        let mut state = write(id, limit, checked, writes);
        for view in views {
            let id = id.of_view(view);
            if view.terms() == limit.terms() {
                state = state.tighter(write(id, limit, checked, writes));
            } else if writes.get(id).is_some()
                || algorithm::used(self.counters.get(id, policy).as_ref(), self.now, view) > 0
            {
                // That view does not apply to this request, but sees its hits.
                write(id, view, Admission::Unchecked, writes);
            }
        }
        if state.exceeded && !views.is_empty() {
            // One of the two counters may have been evaluated as charged.
            state = LimitState { retry_ns: state.retry_ns, exceeded: true, ..self.hits_state(charge, limit, id, None) };
        }
        state
    }

    /// The state of a limit without accounts after these writes, or without any.
    pub(super) fn hits_state(
        &self,
        charge: &Charge,
        limit: &Limit,
        id: CounterId,
        writes: Option<&Writes>,
    ) -> LimitState {
        if let Some(site) = self.site((id, charge.policy), limit) {
            return self.variants_state(&site, (charge, limit), writes);
        }
        let read = |id: CounterId| {
            let written = writes.and_then(|writes| writes.get(id)?.charged.clone());
            let value = written.or_else(|| self.counters.get(id, charge.policy));
            match self.open_window(charge, limit, value.as_ref()) {
                None => self.evaluate_plain(value.as_ref(), limit, 0).limit_state,
                Some(window) => self.evaluate_in(&window, Admission::Unchecked, (id, charge.policy), 0).limit_state,
            }
        };
        let has_views = self.table.row(charge.policy).is_some_and(|row| !self.views(row, limit).is_empty());
        if has_views { read(id).tighter(read(id.of_view(limit))) } else { read(id) }
    }

    fn evaluate_in(
        &self,
        window: &OpenWindow,
        admission: Admission,
        id: (CounterId, PolicyId),
        hits: i64,
    ) -> Evaluation {
        let (Evaluation { charged, limit_state }, _) =
            self.evaluate(window.counter.as_ref(), admission, (&window.limit, &[]), id, hits);
        let used =
            algorithm::used(charged.as_ref().or(window.counter.as_ref()), self.now, &window.limit).min(TOTAL_MAX);
        let total = if self.level.reports_used() { Total::OfWindow { used } } else { Total::Unknown };
        Evaluation {
            charged: charged.map(|counter| window.stored(&counter)),
            limit_state: LimitState { total, ..window.reported(limit_state) },
        }
    }

    /// Also returns the hits that are admitted but not added. `sharing` are all views that read this counter.
    #[inline(always)]
    fn evaluate(
        &self,
        value: Option<&CounterValue>,
        admission: Admission,
        (limit, sharing): (&Limit, &[Limit]),
        id: (CounterId, PolicyId),
        hits: i64,
    ) -> (Evaluation, u64) {
        if admission == Admission::Checked(Overdraft::Deny) && hits >= 0 {
            return (self.evaluate_plain(value, limit, hits), 0);
        }
        self.evaluate_refund_or_overdraft(value, admission, (limit, sharing), id, hits)
    }

    fn evaluate_refund_or_overdraft(
        &self,
        value: Option<&CounterValue>,
        admission: Admission,
        (limit, sharing): (&Limit, &[Limit]),
        id: (CounterId, PolicyId),
        hits: i64,
    ) -> (Evaluation, u64) {
        let now = self.now;
        let size = hits.unsigned_abs();
        let written = |charged: CounterValue| Evaluation {
            limit_state: self.evaluate_plain(Some(&charged), limit, 0).limit_state,
            charged: Some(charged),
        };
        if let Some(value) = value.filter(|_| hits < 0) {
            let kept = self.kept(id, algorithm::counts_since(value, now, limit));
            if kept > 0 {
                let refund = if self.level.refunds_keep_reserved_hits() { algorithm::refund } else { legacy::refund };
                return (written(refund(value, now, limit, size, kept)), 0);
            }
        }
        let exact = match admission {
            Admission::Checked(Overdraft::Allow) if hits >= 0 => {
                // Denied only when nothing is left, and then even with 0 hits. Gateways ask so before they know the cost.
                let one = self.evaluate_plain(value, limit, 1);
                if one.limit_state.exceeded {
                    return (one, 0);
                }
                self.evaluate_plain(value, limit, hits)
            }
            Admission::Checked(_) => return (self.evaluate_plain(value, limit, hits), 0),
            Admission::Unchecked => self.evaluate_plain(value, limit, hits),
        };
        if !exact.limit_state.exceeded {
            return (exact, 0);
        }
        let (charged, added) = if self.level.bounds_overdraft() {
            views::overdraw(value, now, (limit, sharing), size)
        } else {
            (legacy::overdraw(value, now, limit, size), size)
        };
        (written(charged), size - added)
    }

    #[inline(always)]
    fn evaluate_plain(&self, value: Option<&CounterValue>, limit: &Limit, hits: i64) -> Evaluation {
        if !self.level.keeps_use_beyond_burst() {
            return legacy::evaluate(value, self.now, limit, hits, self.level);
        }
        algorithm::evaluate(value, self.now, limit, hits)
    }
}
