//! Checks what a decision says about accounts, and charges them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{
    Attempt, Attempted, Charge, CounterId, Date, Decision, Lease, Leased, LimitState, Outcome, Overdraft, PolicyId,
    ReservationId, Total,
};

use super::settling::Part;
use super::{Accounts, thresholds};
use crate::model::decisions::Line;
use crate::model::{Checked, Model, Violation, ensure};

/// What a line of a request finds in its account, or would find in a new one.
struct Standing {
    allowance: i64,
    total: u64,
}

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
            self.plain.insert(line.key.1);
            // The counter may be an account by the time that the rest is returned.
            let times = lines.iter().filter(|other| other.key == line.key).count();
            let part = Part::of(model, line, times, None, state).of_lease();
            self.reservations.entry(lease.reservation).or_default().push(part);
        }
        Ok(())
    }

    pub(super) fn decided(
        &mut self,
        model: &Model,
        charges: &[Charge],
        reservation: Option<ReservationId>,
        is_partial: bool,
        decision: &Decision,
    ) -> Checked {
        let lines = model.lines(charges);
        let states = || lines.iter().zip(&decision.limits);
        let is_uncharged = |(line, state): &(&Line, &LimitState)| state.exceeded || model.awaits_date(&line.charge);
        let uncharged: BTreeSet<_> = states().filter(is_uncharged).map(|(line, _)| line.key.0).collect();
        let mut by_counter = BTreeMap::<CounterId, Vec<(&Line, &LimitState)>>::new();
        for (line, state) in states().filter(|(line, _)| line.limit.has_periods()) {
            by_counter.entry(line.key.1).or_default().push((line, state));
        }
        for (id, own) in by_counter {
            let (first, state) = own[0];
            let spends = |line: &&Line| line.amount > 0 && line.client_is(first);
            let is_charged = decision.admitted && (reservation.is_some() || lines.iter().any(|line| spends(&line)));
            let amount: u64 = own.iter().map(|(line, _)| line.amount.max(0).unsigned_abs()).sum();
            let part = |serial| Part::of(model, first, own.len(), serial, state);
            let has_account = self.is_account(model, first, state)?;
            let part = if has_account {
                let added = if is_charged { amount } else { 0 };
                let inherited = self.inherited(id, state, added);
                // No answer shows the states of a shadow policy. One that would deny the request has those before it.
                let is_restated = !uncharged.contains(&first.key.0);
                self.check_states(model, &own, (inherited, added, is_restated), is_partial)?;
                if !is_charged {
                    continue;
                }
                self.create(model, &own.iter().map(|(line, _)| *line).collect::<Vec<_>>(), inherited)?;
                let serial = self.charge(model, &own, amount, reservation)?;
                let (said, end) = (own.last().unwrap().1.reset_at(), self.all[&id].newest().end);
                let is_end = said.map_or(0, Date::seconds) == end;
                ensure(is_end, "an answer names another period than it charges", || format!("{said:?}, not {end}"))?;
                part(Some(serial))
            } else if decision.admitted && !uncharged.contains(&first.key.0) {
                if own.iter().any(|(line, _)| line.amount < 0) {
                    self.doubt_refunds(id);
                }
                self.plain.extend(is_charged.then_some(id));
                part(None)
            } else {
                continue;
            };
            if let Some(reservation) = reservation {
                self.reservations.entry(reservation).or_default().push(part);
            }
        }
        Ok(())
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

    /// `inherited` is what a new account starts with.
    fn standing(&self, line: &Line, inherited: u64) -> Standing {
        let stated = line.limit.limit.cast_signed();
        match self.account(line.key.1).map(|account| account.open()) {
            Some(Some(open)) if open.end == 0 => Standing { allowance: open.allowance(), total: open.total() },
            Some(Some(open)) => Standing { allowance: stated + open.granted, total: open.total() },
            Some(None) => Standing { allowance: stated, total: 0 },
            None => Standing { allowance: stated, total: inherited },
        }
    }

    /// What a new account takes over from its plain counter. The model has compared that with what the counter had.
    fn inherited(&self, id: CounterId, state: &LimitState, charged: u64) -> u64 {
        let listed = self.listing.open(id).filter(|_| charged > 0).map(|open| open.used + open.reserved);
        let total = listed.or(state.total.used()).filter(|_| self.plain.contains(&id));
        total.unwrap_or(0).saturating_sub(charged)
    }

    /// Checks the states of the lines on one counter, to which the request adds `charged`.
    fn check_states(
        &self,
        model: &Model,
        own: &[(&Line, &LimitState)],
        (inherited, charged, is_restated): (u64, u64, bool),
        is_partial: bool,
    ) -> Checked {
        let (id, mut sum) = (own[0].0.key.1, 0);
        for &(line, state) in own {
            // Until a charge creates the account, each calendar finds its own window in the plain counter.
            let alike = own.iter().find(|(other, _)| other.period == line.period).unwrap().1;
            let inherited = if charged == 0 { self.inherited(id, alike, 0) } else { inherited };
            let Standing { allowance, total } = self.standing(line, inherited);
            sum += line.amount.max(0);
            let may_overdraw = model.policies[&line.key.0].options.overdraft == Overdraft::Allow && !is_partial;
            let is_refund = line.charge.hits < 0;
            let needed = match line.amount {
                _ if line.is_unchecked || is_refund => 0,
                _ if may_overdraw || line.asks() => 1,
                0 => 0,
                _ => sum,
            };
            let detail = || format!("{state:?} for {needed}, with {total} of {allowance}: {:?}", self.account(id));
            let is_exceeded = needed > 0 && total.cast_signed() + needed > allowance;
            ensure(state.exceeded == is_exceeded, "an account has a wrong verdict", detail)?;
            let is_skipped = line.amount < 0 || line.has_given_limit();
            let used = state.total.used().filter(|used| !is_restated && (total..=total + charged).contains(used));
            let expected = Total::OfAccount {
                used: used.unwrap_or(total + charged),
                allowance: allowance.max(0).unsigned_abs(),
                is_skipped,
            };
            ensure(state.total == expected, "an account reports a wrong total", || {
                format!("{expected:?}: {}", detail())
            })?;
            let open = self.account(id).and_then(|account| account.open()).filter(|open| open.start <= model.today());
            let is_end = match (state.reset_at(), &line.limit.calendar) {
                (None, None) => true,
                (Some(end), Some(_)) => {
                    end.0 == model.today_ns() + state.reset_ns
                        && open.is_none_or(|open| open.calendar.is_none() || end == Date::from_seconds(open.end))
                }
                _ => false,
            };
            ensure(is_end, "an account reports a wrong reset", detail)?;
            // The next period has the plain limit. A `Balance` has none, and an override may end sooner.
            let fits_later = line.limit.calendar.is_some() && needed <= line.limit.limit.cast_signed();
            let retry_ns = if fits_later { state.reset_ns } else { u64::MAX };
            let is_timed = state.retry_ns == if is_exceeded { retry_ns } else { 0 };
            let may_expire = is_exceeded && model.expiry_of(&line.charge).is_some();
            ensure(is_timed || may_expire, "an account asks for a wrong retry", detail)?;
        }
        Ok(())
    }

    /// Returns the serial of the period.
    fn charge(
        &mut self,
        model: &Model,
        own: &[(&Line, &LimitState)],
        amount: u64,
        reservation: Option<ReservationId>,
    ) -> Result<u64, Violation> {
        let (last, _) = *own.last().unwrap();
        let id = last.key.1;
        let has_one_calendar = own.iter().all(|(line, _)| line.limit.calendar == last.limit.calendar);
        let serial = self.enter(model, id, last.limit.calendar.as_ref().filter(|_| has_one_calendar), None)?;
        let period = self.all.get_mut(&id).unwrap().newest_mut();
        if period.end > 0 {
            period.limit = last.limit.limit;
        }
        period.rearm();
        match reservation {
            Some(reservation) => drop(period.reserved.insert(reservation, amount)),
            None => period.used += amount,
        }
        self.due.extend(period.announce(id, thresholds(model, last.key.0)));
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
        }
        Ok(())
    }

    /// Checks that only a client without an account is refused for memory.
    pub(super) fn refused(&self, model: &Model, charges: &[Charge], policy: PolicyId) -> Checked {
        let has_account = |charge: &Charge| charge.counters.iter().any(|id| self.account(*id).is_some());
        let mut own = charges.iter().filter(|charge| charge.policy == policy && !charge.counters.is_empty());
        let is_new = own.any(|charge| !has_account(charge));
        ensure(is_new && model.is_memory_short, "an account is refused for memory", || format!("{charges:?}"))
    }
}
