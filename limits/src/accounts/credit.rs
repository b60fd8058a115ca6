//! The steps that move credit between a period that overflows and its balance, outside of decisions.

use super::announcing::announce;
use super::debt::divide_debt;
use super::draft::{Draft, PeriodAddress};
use super::{load, update_terms};
use crate::log::command::CounterId;
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::accounts::ExcessBefore;

/// Lets a balance pay for what the excess of a period has grown by, and returns that amount. `None` if nothing changes.
pub(super) fn draw(
    state: &mut ReplicatedState,
    address: PeriodAddress,
    balance: CounterId,
    before: ExcessBefore,
) -> Option<u64> {
    let mut allowance = Draft::load(state, address.policy, address.account)?;
    let (mut payer, book) = load(state, address.policy, balance)?;
    // Its event must not show the `soft` of an override that has just expired.
    if state.level.announces_cut_offs() && state.terms_pass.has_work() {
        update_terms(state, address.policy, &mut payer, book)?;
    }
    let mut payer = Draft::new(state, address.policy, payer, book);
    let drawn = allowance.edit_as_step(address.period, |period| period.draw_growth(payer.book().number, before))??;
    let allowance = allowance.finish();
    if drawn == 0 {
        allowance.store_as_step(state);
        return Some(0);
    }
    let period = payer.account().newest_id();
    payer.edit_as_step(period, |period| period.charge(drawn))?;
    for write in [allowance, payer.finish()] {
        write.store_as_step(state);
    }
    divide_debt(state, address.policy, balance);
    announce(state, PeriodAddress { account: balance, period, ..address });
    Some(drawn)
}

/// Lowers what a balance has used. Only a refund arms its thresholds again. `None` if it has gone.
pub(super) fn return_credit(
    state: &mut ReplicatedState,
    policy: PolicyId,
    balance: CounterId,
    amount: u64,
    is_refund: bool,
) -> Option<()> {
    let mut balance = Draft::load(state, policy, balance)?;
    if balance.account().used_in_newest(state.account_clock()) > 0 {
        balance.edit_as_step(balance.account().newest_id(), |period| {
            if is_refund {
                period.refund(amount);
            } else {
                period.give_back(amount);
            }
        })?;
    }
    balance.finish().store_as_step(state);
    Some(())
}
