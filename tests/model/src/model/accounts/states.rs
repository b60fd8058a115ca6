//! Checks what an answer says about an account.

use std::collections::BTreeMap;

use quorate_limits::{CounterId, Date, LimitState, Overdraft, OverflowRole, Total};

use super::amounts::Amounts;
use super::plans::Sender;
use super::{Account, Accounts};
use crate::model::decisions::Line;
use crate::model::{Checked, Model, ensure};

/// The lines of a request on one counter, each with its state in the answer.
pub type Stated<'a> = [(&'a Line, &'a LimitState)];

/// Those of all limits that can have accounts.
pub type ByCounter<'a> = BTreeMap<CounterId, Vec<(&'a Line, &'a LimitState)>>;

/// What a request does to the counter.
#[derive(Clone, Copy)]
pub struct Effect {
    /// What a new account takes over from its plain counter.
    pub inherited: u64,
    pub charged: u64,
    /// Whether all states are those after the whole request.
    pub is_restated: bool,
    pub is_partial: bool,
}

/// What must be left for the last of these lines, which includes the amounts of the others.
pub fn needed(model: &Model, lines: &Stated<'_>, is_partial: bool) -> u64 {
    let (line, _) = lines.last().unwrap();
    let may_overdraw = model.policies[&line.key.0].options.overdraft == Overdraft::Allow && !is_partial;
    match line.named_amount() {
        _ if line.is_unchecked || line.charge.hits < 0 => 0,
        _ if may_overdraw || line.asks() => 1,
        0 => 0,
        _ => lines.iter().map(|(line, _)| line.amount.max(0).unsigned_abs()).sum(),
    }
}

impl Accounts {
    /// What a line finds in its account, or would find in a new one.
    fn standing(&self, model: &Model, line: &Line, inherited: u64) -> Amounts {
        self.standing_for(model, line, Sender::of(model, line), inherited)
    }

    pub(super) fn standing_for(&self, model: &Model, line: &Line, sender: Sender, inherited: u64) -> Amounts {
        let plan = self.terms(model, line, sender).plan;
        let mut amounts = match self.account(line.key.1).map(Account::open) {
            Some(Some(open)) => open.amounts.clone(),
            Some(None) => Amounts::new(plan, false, 0),
            None => Amounts::new(plan, line.limit.calendar.is_none(), inherited),
        };
        amounts.follow(plan);
        amounts
    }

    /// The same for a request that has not been charged.
    pub(super) fn standing_of(&self, model: &Model, (line, state): (&Line, &LimitState)) -> Amounts {
        self.standing(model, line, self.inherited(line.key.1, state, None))
    }

    /// The credit that is reserved of the balance of an overflow, if the open period of its allowance has these amounts.
    fn reserved_with(&self, allowance: CounterId, open: &Amounts) -> u64 {
        let ended = self.account(allowance).into_iter().flat_map(|it| &it.periods).filter(|it| it.has_ended);
        ended.map(|it| &it.amounts).chain([open]).map(Amounts::reserved_beyond).sum()
    }

    /// Checks the verdicts of both limits of an overflow, before the request is charged.
    pub(super) fn check_joint_verdicts(
        &self,
        model: &Model,
        [allowance, credit]: [&Stated<'_>; 2],
        inherited: u64,
        is_partial: bool,
    ) -> Checked {
        for (at, (&(line, state), &(of_credit, its_state))) in allowance.iter().zip(credit).enumerate() {
            let (period, balance) = (self.standing(model, line, inherited), self.standing(model, of_credit, 0));
            let reserved = self.reserved_with(line.key.1, &period) + self.formerly_reserved(of_credit.key.1);
            let available = (balance.left() - reserved.cast_signed()).max(0).unsigned_abs();
            let needed = needed(model, &allowance[..=at], is_partial);
            let is_exceeded = needed > period.left().max(0).unsigned_abs() + available;
            let detail = || format!("{state:?} and {its_state:?} for {needed}, with {period:?} and {available}");
            let is_right = [state.exceeded, its_state.exceeded] == [is_exceeded; 2];
            ensure(is_right, "an overflow has a wrong verdict", detail)?;
            let retry_ns = if needed <= period.plan.limit + available { state.reset_ns } else { u64::MAX };
            let is_timed = [state.retry_ns, its_state.retry_ns] == [if is_exceeded { retry_ns } else { 0 }; 2];
            let may_expire = is_exceeded && allowance.iter().any(|(line, _)| model.expiry_of(&line.charge).is_some());
            ensure(is_timed || may_expire, "an overflow asks for a wrong retry", detail)?;
            let is_soft = balance.plan.soft;
            let has_roles = matches!(state.overflow, Some(OverflowRole::Allowance { .. }))
                && its_state.overflow == Some(OverflowRole::Credit { is_soft });
            ensure(has_roles, "an answer does not name an overflow", detail)?;
        }
        Ok(())
    }

    /// Checks the figures of a counter after its request. `charged` are the accounts that this has charged.
    pub(super) fn check_totals(
        &self,
        model: &Model,
        all: &ByCounter<'_>,
        id: CounterId,
        charged: &[CounterId],
    ) -> Checked {
        for (at, &(line, state)) in all[&id].iter().enumerate() {
            let amounts_of = |id: CounterId| {
                if charged.contains(&id) {
                    self.all[&id].newest().amounts.clone()
                } else {
                    self.standing_of(model, all[&id][at])
                }
            };
            let own = amounts_of(id);
            let (used, left) = match line.partner {
                Some(allowance) if line.is_credit() => {
                    let reserved = self.reserved_with(allowance, &amounts_of(allowance));
                    (own.total() + reserved, own.left() - reserved.cast_signed())
                }
                Some(_) => (own.total() - own.reserved_beyond(), own.left()),
                None => (own.total(), own.left()),
            };
            let reserved = self.formerly_reserved(id);
            check_total(line, state, &own, (used + reserved, left - reserved.cast_signed()))?;
            self.check_reset(model, line, state)?;
        }
        Ok(())
    }

    /// Checks a counter that is in no overflow, before a request without a time is charged.
    pub(super) fn check_states(&self, model: &Model, own: &Stated<'_>, effect: Effect) -> Checked {
        let (id, Effect { charged, is_restated, .. }) = (own[0].0.key.1, effect);
        let reserved = self.formerly_reserved(id);
        for (at, &(line, state)) in own.iter().enumerate() {
            // Until a charge creates the account, each calendar finds its own window in the plain counter.
            let alike = own.iter().find(|(other, _)| other.period == line.period).unwrap().1;
            let inherited = if charged == 0 { self.inherited(id, alike, None) } else { effect.inherited };
            let (before, needed) =
                (self.standing(model, line, inherited), needed(model, &own[..=at], effect.is_partial));
            let detail = || format!("{state:?} for {needed}, with {before:?}: {:?}", self.account(id));
            let is_exceeded = needed > 0 && needed.cast_signed() > before.left() - reserved.cast_signed();
            ensure(
                state.exceeded == is_exceeded && state.overflow.is_none(),
                "an account has a wrong verdict",
                detail,
            )?;

            let (total, mut after) = (before.total() + reserved, before.clone());
            let used = state.total.used().filter(|used| !is_restated && (total..=total + charged).contains(used));
            after.charge(used.map_or(charged, |used| used - total));
            check_total(line, state, &after, (after.total() + reserved, after.left() - reserved.cast_signed()))?;
            self.check_reset(model, line, state)?;
            // The next period has the plain limit. A `Balance` has none, and an override may end sooner.
            let fits_later = line.limit.calendar.is_some() && needed <= before.plan.limit;
            let retry_ns = if fits_later { state.reset_ns } else { u64::MAX };
            let is_timed = state.retry_ns == if is_exceeded { retry_ns } else { 0 };
            let may_expire = is_exceeded && own.iter().any(|(line, _)| model.expiry_of(&line.charge).is_some());
            ensure(is_timed || may_expire, "an account asks for a wrong retry", detail)?;
        }
        Ok(())
    }

    fn check_reset(&self, model: &Model, line: &Line, state: &LimitState) -> Checked {
        let open = self.account(line.key.1).and_then(Account::open).filter(|open| open.start <= model.today());
        let is_end = match (state.reset_at(), &line.limit.calendar) {
            (None, None) => true,
            (Some(end), Some(_)) => {
                end.0 == model.today_ns() + state.reset_ns
                    && open.is_none_or(|open| open.calendar.is_none() || end == Date::from_seconds(open.end))
            }
            _ => false,
        };
        ensure(is_end, "an account reports a wrong reset", || format!("{state:?}: {open:?}"))
    }
}

fn check_total(line: &Line, state: &LimitState, amounts: &Amounts, (used, left): (u64, i64)) -> Checked {
    let expected = Total::OfAccount {
        used,
        allowance: amounts.plan.limit.saturating_add_signed(amounts.granted),
        is_skipped: line.amount < 0 || line.has_given_limit(),
    };
    let is_right = (state.total, state.remaining) == (expected, left.max(0).unsigned_abs());
    ensure(is_right, "an account reports a wrong total", || {
        format!("{state:?}, not {expected:?} and {left}: {amounts:?}")
    })
}
