//! The only way to change a stored account outside a decision.
//!
//! ```text
//! let mut draft = Draft::load(state, policy, id)?;
//! draft.edit_period(period, |period| period.charge(30))?;
//! draft.finish().commit(state);
//! ```
//!
//! A [`Draft`](super::draft::Draft) borrows the state and changes only its own copy, so dropping it cancels the change. [`commit_all`] stores the copy,
//! and does everything that follows from it. A decision stores its accounts with its other counters, and then calls [`follow_up`].

use super::announcing::announce;
use super::credit::{draw, return_credit};
use super::debt::divide_debt;
use super::draft::{AccountWrite, EditedPeriod, PeriodAddress};
use super::siblings::sibling;
use super::{load, note_period};
use crate::decide::{FollowUp, NewAccountPart};
use crate::log::command::CounterId;
use crate::policy::PolicyId;
use crate::state::ReplicatedState;

impl AccountWrite {
    pub fn commit(self, state: &mut ReplicatedState) {
        commit_all(state, [self]);
    }
}

/// Stores the accounts of one command. Credit moves once all are stored, because it changes the client's other accounts. Events
/// come last, because they show the result.
pub(super) fn commit_all(state: &mut ReplicatedState, writes: impl IntoIterator<Item = AccountWrite>) {
    let mut edits = Vec::new();
    let mut has_new_account = false;
    for write in writes {
        let policy = write.policy;
        let id = write.id;
        let effects = write.put(state);
        has_new_account |= effects.new_part.is_new_account();
        if effects.new_part != NewAccountPart::None {
            note_period(state, policy, id, effects.new_part);
        }
        if effects.may_have_stale_plan {
            state.terms_pass.enqueue(policy, id);
        }
        for edited in effects.periods {
            edits.push((PeriodAddress { policy, account: id, period: edited.id }, effects.payer, edited));
        }
    }
    state.register.opened += u64::from(has_new_account);
    for (address, payer, edited) in edits {
        move_credit(state, address, payer, &edited);
        divide_debt(state, address.policy, address.account);
        announce(state, address);
    }
}

fn move_credit(state: &mut ReplicatedState, address: PeriodAddress, payer: Option<u64>, edited: &EditedPeriod) {
    let balance_in = |state: &ReplicatedState, book: u64| {
        let (account, _) = load(state, address.policy, address.account)?;
        sibling(state, address.policy, &account, book).map(|(balance, _)| balance.id)
    };
    for payment in &edited.credit.returned {
        if let Some(balance) = balance_in(state, payment.book) {
            return_credit(state, address.policy, balance, payment.amount, edited.credit.is_refund);
            divide_debt(state, address.policy, balance);
        }
    }
    if edited.credit.draws_excess
        && let Some(balance) = payer.and_then(|book| balance_in(state, book))
    {
        draw(state, address, balance, edited.before);
    }
}

/// Does one step of a commit for an account that a decision has stored.
pub(crate) fn follow_up(state: &mut ReplicatedState, policy: PolicyId, id: CounterId, task: FollowUp) {
    match task {
        FollowUp::Announce(period) => _ = announce(state, PeriodAddress { policy, account: id, period }),
        FollowUp::NotePeriod(new_part) => note_period(state, policy, id, new_part),
        FollowUp::DivideDebt => divide_debt(state, policy, id),
        FollowUp::Refresh => state.terms_pass.enqueue(policy, id),
    }
}
