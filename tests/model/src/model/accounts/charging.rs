//! Follows decisions, and charges them to the accounts.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{
    Attempt, Attempted, Charge, CounterId, Date, Decision, GivenBack, Lease, Leased, LimitState, Outcome, PolicyId,
    ReservationId, Total,
};

use super::Accounts;
use super::figures::{Entry, Usage};
use super::plans::Sender;
use super::settling::Part;
use super::states::{ByCounter, Effect, Stated};
use crate::model::decisions::Line;
use crate::model::{Checked, Model, Violation, ensure};

impl Accounts {
    pub(super) fn attempted(&mut self, model: &Model, attempt: &Attempt, answer: &Attempted) -> Checked {
        let asked = attempt.charges.first().map_or(0, |charge| charge.hits);
        let is_partial = attempt.partial && asked > 0;
        let hits = match (answer.decision.admitted, is_partial) {
            (true, _) => answer.hits,
            (false, true) => 1,
            (false, false) => asked,
        };
        let charges: Vec<_> = attempt.charges.iter().map(|charge| Charge { hits, ..charge.clone() }).collect();
        self.decided(model, &charges, answer.reservation.map(|(id, _)| id), is_partial, &answer.decision)
    }

    /// No policy with accounts is leased, but one whose field `accounts` was removed may be.
    pub(super) fn leased(&mut self, model: &Model, lease: &Lease, leased: &Leased) -> Checked {
        let hits = leased.hits.cast_signed();
        let charges: Vec<_> = lease.charges.iter().map(|charge| Charge { hits, ..charge.clone() }).collect();
        let (lines, mut seen) = (model.lines(&charges), BTreeSet::new());
        let windows = lines.iter().zip(&leased.decision.limits).filter(|(line, _)| line.period.is_some() && hits > 0);
        for (line, state) in windows.filter(|(line, _)| seen.insert(line.key)) {
            let is_billed = self.account(line.key.1).is_some();
            ensure(!is_billed, "an account is charged for a lease", || format!("{leased:?}"))?;
            self.note_plain(model, line.key);
            // The counter may be an account by the time that the rest is returned.
            let times = lines.iter().filter(|other| other.key == line.key).count();
            let part = Part::of(model, line, times, None, state).of_lease();
            self.reservations.entry(lease.reservation).or_default().push(part);
        }
        Ok(())
    }

    /// The lines of a request, with those on an existing account following the descriptor that leads.
    pub(super) fn lines(&self, model: &Model, charges: &[Charge]) -> Vec<Line> {
        model.lines_with_accounts(charges, |id| self.account(id).is_some())
    }

    pub(super) fn decided(
        &mut self,
        model: &Model,
        charges: &[Charge],
        reservation: Option<ReservationId>,
        is_partial: bool,
        decision: &Decision,
    ) -> Checked {
        let lines = self.lines(model, charges);
        let is_uncharged = |(line, state): &(&Line, &LimitState)| state.exceeded || model.awaits_date(&line.charge);
        let uncharged = lines.iter().zip(&decision.limits).filter(is_uncharged);
        let (uncharged, mut denying): (BTreeSet<_>, _) = (uncharged.map(|(line, _)| line.key.0).collect(), Vec::new());
        let (all, mut entered, mut shown) = (by_counter(&lines, decision), Vec::new(), Vec::new());
        // What a request adds to a counter, if it charges that.
        let added: BTreeMap<_, _> = (all.iter().filter(|_| decision.admitted))
            .filter(|(_, own)| reservation.is_some() || self.is_charged(model, &lines, own))
            .map(|(id, own)| (*id, own.iter().map(|(line, _)| line.amount.max(0).unsigned_abs()).sum::<u64>()))
            .collect();
        let settled = |id| added.get(&id).filter(|it| **it > 0).map(|it| if reservation.is_some() { 0 } else { *it });
        self.charged.clear();
        self.note_former_overflows(model);
        // A balance must exist before it pays.
        let (credits, others): (Vec<_>, Vec<_>) = all.iter().partition(|(_, own)| own[0].0.is_credit());
        for (&id, own) in credits.into_iter().chain(others) {
            let ((first, state), is_charged) = (own[0], added.contains_key(&id));
            let amount = added.get(&id).copied().filter(|_| !first.is_credit()).unwrap_or(0);
            let times = own.iter().filter(|(line, _)| line.repeated_cost.is_none()).count();
            let part = |serial| Part::of(model, first, times, serial, state);
            if let Some(allowance) = first.partner.filter(|_| first.is_credit()) {
                let (line, state) = all[&allowance][0];
                if !self.is_account(model, line, state)? {
                    continue;
                }
                let inherited = self.inherited(allowance, state, settled(allowance));
                self.check_joint_verdicts(model, [&all[&allowance], own], inherited, is_partial)?;
            }
            let part = if self.is_account(model, first, state)? {
                let inherited = self.inherited(id, state, settled(id));
                // No answer shows the states of a shadow policy. One that would deny the request has those before it.
                let is_restated = !uncharged.contains(&first.key.0);
                if first.partner.is_none() && first.charge.time().is_none() {
                    self.check_states(model, own, Effect { inherited, charged: amount, is_restated, is_partial })?;
                } else if is_restated || !decision.admitted {
                    shown.push(id);
                }
                if !decision.admitted {
                    denying.push(own.clone());
                    continue;
                }
                if !is_charged {
                    if lines.iter().any(|line| line.client_is(first) && line.wants_service()) {
                        self.note_keys(model, first);
                    }
                    continue;
                }
                let payer = first.partner.filter(|partner| entered.contains(partner));
                // A reservation lies whole in the allowance.
                let reservation = reservation.filter(|_| !first.is_credit());
                let serial = self.charge(model, own, (inherited, amount), reservation, payer)?;
                entered.push(id);
                if first.is_credit() {
                    continue;
                }
                part(Some(serial))
            } else if decision.admitted && !uncharged.contains(&first.key.0) {
                if own.iter().any(|(line, _)| line.amount < 0) {
                    self.doubt_refunds(id);
                    self.unbilled.forget_running(id, model);
                } else if amount > 0 && reservation.is_none() && !model.is_memory_short {
                    self.unbilled.note(model, first, own[own.len() - 1].1);
                }
                if is_charged {
                    self.note_plain(model, first.key);
                }
                part(None)
            } else {
                continue;
            };
            if let Some(reservation) = reservation {
                self.reservations.entry(reservation).or_default().push(part);
            }
        }
        shown.into_iter().try_for_each(|id| self.check_totals(model, &all, id, &entered))?;
        if decision.admitted { Ok(()) } else { self.denied(model, denying, is_partial) }
    }

    /// Whether an admitted request that reserves nothing charges a counter, if only with 0.
    fn is_charged(&self, model: &Model, lines: &[Line], own: &Stated<'_>) -> bool {
        let mut served = own.iter().filter(|(line, _)| line.wants_service());
        lines.iter().any(|line| line.client_is(own[0].0) && line.amount > 0)
            || served.any(|(line, _)| self.has_new_keys(model, line, Sender::of(model, line)))
    }

    /// Checks the present figures in the answer to a repeated report.
    pub(super) fn repeated(&self, model: &Model, charges: &[Charge], decision: &Decision) -> Checked {
        let lines = self.lines(model, charges);
        let all = by_counter(&lines, decision);
        for (id, own) in &all {
            if self.is_account(model, own[0].0, own[0].1)? {
                self.check_totals(model, &all, *id, &[])?;
            }
        }
        let is_plain = |it: &LimitState| !it.exceeded && !it.is_late && it.retry_ns == 0;
        ensure(all.values().flatten().all(|(_, state)| is_plain(state)), "a repeated report has a verdict", || {
            format!("{decision:?}")
        })?;
        Ok(())
    }

    /// Checks what a node would give back of the last decision.
    pub fn check_charged(&self, given: &[GivenBack]) -> Checked {
        let mut sums = BTreeMap::<_, u64>::new();
        for GivenBack { policy, counter, end_minute, amount } in given.iter().filter(|it| it.amount > 0) {
            *sums.entry((*policy, *counter, u64::from(*end_minute) * 60)).or_default() += amount;
        }
        ensure(sums == self.charged, "a node would give back another amount", || {
            format!("{given:?}, not {:?}", self.charged)
        })
    }

    /// Follows an admitted request that has no cost in any unit of its policy.
    fn note_keys(&mut self, model: &Model, line: &Line) {
        let (id, terms) = (line.key.1, self.terms(model, line, Sender::of(model, line)));
        if let Some(serial) = self.remember(model, id, &terms) {
            self.change_period(model, id, serial, |_| ());
        }
    }

    /// Whether a line has an account or would get one. Its state must say the same.
    fn is_account(&self, model: &Model, line: &Line, state: &LimitState) -> Result<bool, Violation> {
        let (exists, is_said) = (self.account(line.key.1).is_some(), matches!(state.total, Total::OfAccount { .. }));
        // Without a date a shadow policy may not know the first period of a new client.
        let is_open = !exists && line.has_accounts && line.limit.calendar.is_some() && model.date().is_none();
        let is_right = is_open || is_said == (exists || line.has_accounts);
        ensure(is_right, "a limit has an account or lacks one", || format!("{state:?} for {:?}", line.key))?;
        Ok(is_said)
    }

    /// What a new account takes over from its plain counter. The model has compared that with what the counter had. A request that
    /// adds anything says how much of that is `settled`.
    pub(super) fn inherited(&self, id: CounterId, state: &LimitState, settled: Option<u64>) -> u64 {
        if !self.plain.contains(&id) {
            return 0;
        }
        let listed = settled.and_then(|settled| Some(self.listing.spent(id)?.saturating_sub(settled)));
        listed.or(state.total.used()).unwrap_or(0)
    }

    /// Returns the serial of the period.
    fn charge(
        &mut self,
        model: &Model,
        own: &Stated<'_>,
        (inherited, amount): (u64, u64),
        reservation: Option<ReservationId>,
        payer: Option<CounterId>,
    ) -> Result<u64, Violation> {
        let (line, state) = *own.last().unwrap();
        let sender = if line.charge.is_report() { Sender::Report } else { Sender::Check };
        let (id, terms) = (line.key.1, self.terms(model, line, sender));
        self.create(model, own, &terms, inherited)?;
        let serial = self.enter(model, id, Some(&terms))?;
        self.remember(model, id, &terms);
        let placed = if amount > 0 { self.place(model, id, &terms) } else { Some(serial) };
        let is_late = own.iter().any(|(_, state)| state.is_late);
        ensure(is_late == placed.is_none(), "an answer is wrong about lateness", || {
            format!("{state:?}: {:?}", self.all[&id])
        })?;
        let higher = placed.map_or(Ok(None), |placed| self.all[&id].higher_plan(model, placed, line, amount))?;
        self.reached.extend(higher.map(|(_, event)| event));
        let higher = higher.map(|(limit, _)| limit);
        let placed = placed.unwrap_or(serial);
        for serial in [serial, placed] {
            self.period_mut(id, serial).unwrap().has_overflow |= payer.is_some();
        }
        if placed != serial {
            self.change_period(model, id, serial, |_| ());
        }
        if let Some(reservation) = reservation {
            self.change_period(model, id, placed, |period| period.amounts.record(Entry::Reserve(reservation, amount)));
        } else {
            let usage = higher.map_or(Usage::Charge(amount), |plan| Usage::Earlier { amount, plan });
            self.spend(model, id, placed, payer, usage);
        }
        let (said, end) = (state.reset_at(), self.all[&id].newest().end);
        let is_end = said.map_or(0, Date::seconds) == end;
        ensure(is_end, "an answer names another period than it charges", || format!("{said:?}, not {end}"))?;
        self.charged.extend((amount > 0).then_some(((line.key.0, id, end), amount)));
        Ok(serial)
    }

    /// Checks that a reset skips accounts, and says so.
    pub(super) fn reset(&mut self, model: &Model, charges: &[Charge], outcome: &Outcome) -> Checked {
        for (at, line) in model.lines(charges).iter().enumerate().filter(|(_, line)| line.limit.has_periods()) {
            let total =
                if let Outcome::Decided(decision) = outcome { decision.limits[at].total } else { Total::Unknown };
            let is_skipped = matches!(total, Total::OfAccount { is_skipped: true, .. });
            let is_account = line.has_accounts || self.account(line.key.1).is_some();
            let is_right = is_skipped == is_account || model.awaits_date(&line.charge);
            ensure(is_right, "a reset does not say which limits it skips", || format!("{outcome:?}"))?;
            self.doubt_refunds(line.key.1);
            self.unbilled.forget_running(line.key.1, model);
        }
        Ok(())
    }

    /// Checks that only a client without an account is refused for memory. A report to an account is refused only by a policy
    /// that would lose its bill otherwise.
    pub(super) fn refused(&self, model: &Model, charges: &[Charge], policy: PolicyId) -> Checked {
        let has_account = |charge: &Charge| charge.counters.iter().any(|id| self.account(*id).is_some());
        let mut own = charges.iter().filter(|charge| charge.policy == policy && !charge.counters.is_empty());
        let is_new = own.any(|charge| !has_account(charge));
        let is_billed = |line: &Line| line.charge.is_report() && line.amount > 0 && self.account(line.key.1).is_some();
        let lines = self.lines(model, charges);
        let may_refuse = !lines.iter().any(is_billed) || lines.iter().any(|it| it.key.0 == policy && it.has_accounts);
        let is_right = is_new && may_refuse && model.is_memory_short;
        ensure(is_right, "an account is refused for memory", || format!("{charges:?}"))
    }
}

fn by_counter<'a>(lines: &'a [Line], decision: &'a Decision) -> ByCounter<'a> {
    let mut counters = BTreeMap::<_, Vec<_>>::new();
    for (line, state) in lines.iter().zip(&decision.limits).filter(|(line, _)| line.limit.has_periods()) {
        counters.entry(line.key.1).or_default().push((line, state));
    }
    counters
}
