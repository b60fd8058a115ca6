//! Checks what an answer says about an account.

use quorate_limits::{Date, LimitState, Overdraft, Total};

use super::amounts::Amounts;
use super::plans::Sender;
use super::{Account, Accounts};
use crate::model::decisions::Line;
use crate::model::{Checked, Model, ensure};

/// The lines of a request on one counter, each with its state in the answer.
pub type Stated<'a> = [(&'a Line, &'a LimitState)];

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
        let plan = self.terms(model, line, Sender::of(model, line)).plan;
        let mut amounts = match self.account(line.key.1).map(Account::open) {
            Some(Some(open)) => open.amounts.clone(),
            Some(None) => Amounts::new(plan, false, 0),
            None => Amounts::new(plan, line.limit.calendar.is_none(), inherited),
        };
        amounts.follow(plan);
        amounts
    }

    pub(super) fn check_states(&self, model: &Model, own: &Stated<'_>, effect: Effect) -> Checked {
        let (id, Effect { charged, is_restated, .. }) = (own[0].0.key.1, effect);
        for (at, &(line, state)) in own.iter().enumerate() {
            // Until a charge creates the account, each calendar finds its own window in the plain counter.
            let alike = own.iter().find(|(other, _)| other.period == line.period).unwrap().1;
            let inherited = if charged == 0 { self.inherited(id, alike, 0) } else { effect.inherited };
            let (before, needed) =
                (self.standing(model, line, inherited), needed(model, &own[..=at], effect.is_partial));
            let detail = || format!("{state:?} for {needed}, with {before:?}: {:?}", self.account(id));
            let is_exceeded = needed > 0 && needed.cast_signed() > before.left();
            ensure(state.exceeded == is_exceeded, "an account has a wrong verdict", detail)?;

            let (total, mut after) = (before.total(), before.clone());
            let used = state.total.used().filter(|used| !is_restated && (total..=total + charged).contains(used));
            after.charge(used.map_or(charged, |used| used - total));
            let expected = Total::OfAccount {
                used: after.total(),
                allowance: after.plan.limit.saturating_add_signed(after.granted),
                is_skipped: line.amount < 0 || line.has_given_limit(),
            };
            let is_right = (state.total, state.remaining) == (expected, after.left().max(0).unsigned_abs());
            ensure(is_right, "an account reports a wrong total", || format!("{expected:?}: {}", detail()))?;

            let open = self.account(id).and_then(Account::open).filter(|open| open.start <= model.today());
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
            let fits_later = line.limit.calendar.is_some() && needed <= before.plan.limit;
            let retry_ns = if fits_later { state.reset_ns } else { u64::MAX };
            let is_timed = state.retry_ns == if is_exceeded { retry_ns } else { 0 };
            let may_expire = is_exceeded && own.iter().any(|(line, _)| model.expiry_of(&line.charge).is_some());
            ensure(is_timed || may_expire, "an account asks for a wrong retry", detail)?;
        }
        Ok(())
    }
}
