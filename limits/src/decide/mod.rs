//! Decides a request over several counters: either all charges are made or none.

mod accounts;
mod catch_up;
mod demand;
mod denials;
mod expiring;
mod hits;
mod late;
mod latest_keys;
mod lockout;
mod new_part;
mod opening;
mod outdated;
mod recall;
mod reserved_credit;
mod shares;
pub mod slots;
mod terms;
mod unknown_keys;
mod variants;
mod writes;

use std::borrow::Cow;
use std::collections::BTreeSet;

use smallvec::SmallVec;

use self::accounts::ChargedLimit;
pub(crate) use self::denials::DeniedAccount;
pub(crate) use self::late::Placement;
pub(crate) use self::new_part::NewAccountPart;
pub(crate) use self::opening::{AccountTarget, Purpose};
use self::shares::LeftOut;
pub(crate) use self::terms::TermsSource;
pub(crate) use self::variants::applied;
pub(crate) use self::writes::{FollowUp, Writes};
use crate::base::date::ClusterDate;
use crate::base::level::Level;
use crate::base::step_count;
use crate::base::time::ClusterTime;
use crate::locks::Locks;
use crate::log::command::{Charge, CounterId, Reserve};
use crate::log::outcome::{Decision, LimitState, Outcome, Total};
use crate::policy::plan::Plan;
use crate::policy::quota_override::Overridden;
use crate::policy::{Algorithm, Enforcement, Limit, PolicyId};
use crate::tables::accounts::{AccountClock, AccountRegister, PlanLag};
use crate::tables::blocks;
use crate::tables::counters::Counters;
use crate::tables::override_table::{OverrideTable, PlanRef};
use crate::tables::policy_table::{PolicyRow, PolicyTable};
use crate::tables::reservation_table::ReservationTable;
use crate::tables::slot_queues::SlotQueues;

/// Whether a request has a [`Decision`]. The error is any other outcome.
pub(crate) type Decided = Result<(), Box<Outcome>>;

/// The outcome of a function that writes a decision in place.
pub(crate) fn outcome_of(decide: impl FnOnce(&mut Decision) -> Decided) -> Outcome {
    let mut decision = Decision::default();
    decide(&mut decision).map_or_else(|other| *other, |()| Outcome::Decided(decision))
}

#[derive(Clone, Copy)]
pub(crate) struct DecisionContext<'a> {
    pub now: ClusterTime,
    pub level: Level,
    /// The key of the hashes that identify counters.
    pub secret: &'a [u8; 16],
    pub date: &'a ClusterDate,
    pub table: &'a PolicyTable,
    pub overrides: &'a OverrideTable,
    pub counters: &'a Counters,
    pub register: &'a AccountRegister,
    pub plan_lag: &'a PlanLag,
    pub reservations: &'a ReservationTable,
    pub queues: &'a SlotQueues,
    pub locks: &'a Locks,
    /// The reservation that the request makes.
    pub reserve: Option<Reserve>,
    /// Its place in a queue for slots, if it has one: the id of its [`RequestKey`](crate::RequestKey), or else of the
    /// reservation.
    pub place: Option<u128>,
    /// Whether it asks for no more than is left, even where a policy allows an overdraft.
    pub forgoes_overdraft: bool,
    /// Maximum number of counters.
    pub counters_max: u64,
}

impl<'a> DecisionContext<'a> {
    pub fn account_clock(&self) -> AccountClock<'a> {
        let today = self.date.estimate(self.now).unwrap_or_default();
        AccountClock {
            now: self.now,
            level: self.level,
            today,
            peaks: &self.register.peaks,
            open: &self.reservations.charges.open,
        }
    }

    /// Decides a request. Afterwards `writes` contains the changes; it is empty unless the request is admitted. Costs
    /// at most n log n for n counters in the request.
    pub fn decide(&self, revision: u64, charges: &[Charge], writes: &mut Writes) -> Outcome {
        outcome_of(|decision| self.decide_into(revision, charges, writes, decision))
    }

    /// The same, but it writes a decision in place, because copying one that was just written stalls the processor.
    pub fn decide_into(
        &self,
        revision: u64,
        charges: &[Charge],
        writes: &mut Writes,
        decision: &mut Decision,
    ) -> Decided {
        writes.clear();
        self.verify_revision(revision, charges)?;
        let Decision { admitted, limits } = decision;
        limits.clear();
        let mut denied = false;
        let mut domain = None;
        let mut uncharged = SmallVec::<PolicyId, 2>::new();
        for charge in charges {
            let (row, object) = self.verified_row(revision, charge, &mut domain).inspect_err(|_| writes.clear())?;
            let shadow = row.policy.enforcement == Enforcement::Shadow;
            if shadow && self.awaits_date(row, charge) {
                uncharged.push(charge.policy);
            }
            let may_repeat = charges.len() > 1
                || (!self.level.has_variants() && (row.has_views() || charge.resolved.overrides_revision > 0));
            let Some((plan, as_stated)) = self.plan_of(row, charge, object) else { continue };
            for (at, &id) in charge.counters.iter().enumerate() {
                let Some(counted) = plan.counted().get(at) else { break };
                let given = charge.given.and_then(|_| limit_at(&plan, at, charge, as_stated));
                let limit = given.as_deref().unwrap_or(counted);
                step_count::add();
                let limit_state = if limit.algorithm == Algorithm::Concurrency {
                    self.take_slots(charge, limit, id, may_repeat, writes)
                } else {
                    self.charge_limit(ChargedLimit { charges, row, charge, limit, id }, at, may_repeat, writes)
                };
                limits.push(limit_state);
                denied |= limit_state.exceeded && !shadow;
                if limit_state.exceeded && shadow {
                    uncharged.push(charge.policy);
                }
            }
        }
        *admitted = !denied;
        if denied {
            writes.clear();
            self.restate_uncharged(charges, limits, |_, _| true);
            self.retry_after_expiry(charges, limits);
            return Ok(());
        }
        if !writes.accounts.unresolved.is_empty() {
            let outcome = self.ask_for_calendars(std::mem::take(&mut writes.accounts.unresolved));
            writes.clear();
            return Err(Box::new(outcome));
        }
        if let Some(forgotten) = writes.accounts.forgotten {
            writes.clear();
            return Err(Box::new(Outcome::PlanForgotten(forgotten)));
        }
        // Most requests charge all their policies once, and need no more memory.
        if uncharged.is_empty() && !writes.list.iter().any(|write| write.repeated || write.growth() > 0) {
            return Ok(());
        }
        self.finish_admission(charges, limits, uncharged.into_iter().collect(), writes)
    }

    /// Evaluates a charge on a limit on hits or costs. `at` is the position of the limit in its policy.
    #[inline(always)]
    fn charge_limit(&self, charged: ChargedLimit<'_>, at: usize, may_repeat: bool, writes: &mut Writes) -> LimitState {
        let ChargedLimit { row, charge, limit, id, .. } = charged;
        if !row.books.is_empty()
            && limit.has_periods()
            && let Some(state) = self.charge_account(charged, at, may_repeat, writes)
        {
            return state;
        }
        let mut state = self.charge_hits((row, charge), (limit, at, id), may_repeat, writes);
        if row.has_lockout {
            self.apply_block(charged, &mut state);
        }
        self.at_level(state)
    }

    /// Answers are part of the replicated state, so an earlier level must not see what a later one adds.
    fn at_level(&self, mut state: LimitState) -> LimitState {
        if !self.level.reports_next_hit() {
            state.next_hit_seconds = 0;
        }
        state
    }

    /// Admits a request if its counters have room. `uncharged` are the shadow policies that would have denied it. They are not
    /// charged, as if they were enforced, but their accounts are.
    fn finish_admission(
        &self,
        charges: &[Charge],
        limits: &mut [LimitState],
        mut uncharged: BTreeSet<PolicyId>,
        writes: &mut Writes,
    ) -> Decided {
        writes.drop_policies(&uncharged, true);
        let mut left_out = LeftOut::default();
        let mut full = self.find_full(charges, writes, &mut left_out);
        if full.is_some() && writes.drop_accounts_for_keys() {
            full = self.find_full(charges, writes, &mut left_out);
        }
        if let Some(policy) = full {
            writes.clear();
            return Err(Box::new(Outcome::CountersFull(policy)));
        }
        let LeftOut { mut policies, counters } = left_out;
        writes.drop_policies(&policies, false);
        uncharged.append(&mut policies);
        if !uncharged.is_empty() || !counters.is_empty() {
            self.restate_uncharged(charges, limits, |policy, id| uncharged.contains(&policy) || counters.contains(&id));
        }
        if self.level.reports_limits_after_request() && writes.list.iter().any(|write| write.repeated) {
            self.restate_repeated(charges, limits, writes, &uncharged);
        }
        Ok(())
    }

    /// The plan that applies to a charge, and the argument `as_stated` of [`limit_at`]. `object` is the plan of its override object.
    #[inline(always)]
    fn plan_of<'r>(
        &self,
        row: &'r PolicyRow,
        charge: &Charge,
        object: Option<PlanRef<'r>>,
    ) -> Option<(PlanRef<'r>, bool)> {
        let overridden = charge.resolved.overridden;
        // Where an object has no effect or no limits, those of the policy apply.
        if let Some(plan) = object.filter(|plan| !plan.stated().is_empty()) {
            return Some((plan, true));
        }
        Some((PlanRef::Shared(row.plan(overridden.inline())?), self.level.matches_given_limit_as_stated()))
    }

    /// The limits that apply to a charge, as they are counted, each with its counter.
    pub fn limits_of<'r>(
        &self,
        row: &'r PolicyRow,
        charge: &'r Charge,
    ) -> impl Iterator<Item = (Cow<'r, Limit>, CounterId)> + use<'r>
    where
        'a: 'r,
    {
        let object = match charge.resolved.overridden {
            overridden @ Overridden::Object(_) => self.overrides.plan(row, overridden),
            _ => None,
        };
        let plan = self.plan_of(row, charge, object);
        charge.counters.iter().enumerate().map_while(move |(at, id)| {
            let limit = match *plan.as_ref()? {
                (PlanRef::Shared(plan), as_stated) => limit_at(plan, at, charge, as_stated)?,
                (PlanRef::Uncached(ref plan), as_stated) => {
                    Cow::Owned(limit_at(plan, at, charge, as_stated)?.into_owned())
                }
            };
            Some((limit, *id))
        })
    }

    /// The limits of all charges in the order in which a decision reports them, each with its charge and counter.
    pub fn limits<'r>(
        &'r self,
        charges: &'r [Charge],
    ) -> impl Iterator<Item = (&'r Charge, Cow<'r, Limit>, CounterId)> {
        let rows = charges.iter().filter_map(move |charge| Some((charge, self.table.row(charge.policy)?)));
        rows.flat_map(|(charge, row)| self.limits_of(row, charge).map(move |(limit, id)| (charge, limit, id)))
    }

    /// Corrects the reported state of limits that were evaluated as charged, but are not charged after all.
    fn restate_uncharged(
        &self,
        charges: &[Charge],
        limits: &mut [LimitState],
        uncharged: impl Fn(PolicyId, CounterId) -> bool,
    ) {
        for (state, (charge, limit, id)) in limits.iter_mut().zip(self.limits(charges)) {
            step_count::add();
            if !state.exceeded && uncharged(charge.policy, id) {
                *state = self.state_after(charges, charge, (&limit, id), None);
            }
        }
    }

    /// Corrects the reported state of limits whose counter the request charges more than once: it is the state after
    /// the whole request.
    fn restate_repeated(
        &self,
        charges: &[Charge],
        limits: &mut [LimitState],
        writes: &Writes,
        uncharged: &BTreeSet<PolicyId>,
    ) {
        for (state, (charge, limit, id)) in limits.iter_mut().zip(self.limits(charges)) {
            step_count::add();
            if writes.get(id).is_some_and(|write| write.repeated) && !uncharged.contains(&charge.policy) {
                let after = self.state_after(charges, charge, (&limit, id), Some(writes));
                *state = LimitState { is_late: state.is_late, ..after };
            }
        }
    }

    /// The present state of all limits of a request.
    pub fn states(&self, charges: &[Charge]) -> SmallVec<LimitState, 2> {
        self.limits(charges).map(|(charge, limit, id)| self.state_after(charges, charge, (&limit, id), None)).collect()
    }

    /// The state of a limit of one of the `charges` after these writes, or without any.
    fn state_after(
        &self,
        charges: &[Charge],
        charge: &Charge,
        (limit, id): (&Limit, CounterId),
        writes: Option<&Writes>,
    ) -> LimitState {
        if limit.has_periods()
            && let Some(row) = self.table.row(charge.policy)
            && let Some(state) = self.account_state(ChargedLimit { charges, row, charge, limit, id }, writes)
        {
            return state;
        }
        if limit.algorithm != Algorithm::Concurrency {
            let state = self.at_level(self.hits_state(charge, limit, id, writes));
            return self.blocked_ns(charge.policy, limit, id).map_or(state, |ns| blocks::blocked(state, ns, false));
        }
        self.slots_state(
            id,
            limit,
            writes.and_then(|writes| writes.get(id)).map_or(0, |write| write.hits.unsigned_abs()),
        )
    }
}

/// A limit of a plan as it is counted for a charge. A limit that the request sets is compared with the window `as_stated`, or else
/// as counted.
fn limit_at<'a>(plan: &'a Plan, at: usize, charge: &Charge, as_stated: bool) -> Option<Cow<'a, Limit>> {
    let counted = plan.counted().get(at)?;
    let compared = if charge.given.is_some() && as_stated { plan.stated().get(at)? } else { counted };
    Some(charge.counted_limit(compared, counted))
}

/// The limits that may deny a request, each with its counter and state. That of an account is as its charge's lead has it.
pub(crate) fn enforced<'a>(
    context: &'a DecisionContext<'_>,
    charges: &'a [Charge],
    decision: &'a Decision,
) -> impl Iterator<Item = (Cow<'a, Limit>, CounterId, LimitState)> {
    let limits = context.limits(charges).zip(&decision.limits);
    let enforced = |policy| context.table.row(policy).is_some_and(|row| row.policy.enforcement == Enforcement::Enforce);
    limits.filter(move |((charge, ..), _)| enforced(charge.policy)).map(move |((charge, limit, counter), state)| {
        let lead = charge.lead_in(charges).filter(|_| matches!(state.total, Total::OfAccount { .. }));
        let of_lead = lead.and_then(|lead| context.stated_limit(context.table.row(lead.policy)?, lead, &limit.name));
        (of_lead.map_or(limit, Cow::Owned), counter, *state)
    })
}

/// The fewest hits that an enforced limit has left.
pub(crate) fn left(context: &DecisionContext<'_>, charges: &[Charge], decision: &Decision) -> i64 {
    let left = enforced(context, charges, decision).filter_map(|(limit, id, state)| match limit.algorithm {
        // Fewer hits take as many slots, and cost as much.
        Algorithm::Concurrency => state.exceeded.then_some(0),
        _ if limit.unit.is_some() || limit.soft => state.exceeded.then_some(0),
        _ if state.overflow.is_some() => state.exceeded.then(|| context.left_with_credit(charges, decision, id))?,
        _ => Some(i64::try_from(state.remaining).unwrap_or(i64::MAX)),
    });
    left.min().unwrap_or(0)
}

#[cfg(test)]
mod tests;
