//! Divides the debt of a balance among the periods that have drawn from it. A period shows its part as `overdrawn`.
//!
//! Credit pays for the oldest use first, so the debt belongs to the latest draws. If March has drawn 120 and April 80, a pack of 100
//! leaves a debt of 100: 80 for April, and 20 for March. A final period keeps its part, because that may have been invoiced.

use std::cmp::Reverse;

use super::draft::{AccountWrite, Draft, PeriodAddress};
use super::load;
use super::siblings::sibling;
use crate::log::command::CounterId;
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook, AccountClock, PeriodId};

/// A period that has drawn from the balance.
struct Debtor {
    /// The position of its account among those of the client.
    account: usize,
    period: PeriodId,
    recency: Recency,
    is_final: bool,
    drawn: u64,
    overdrawn: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Recency {
    /// Whether it is the period that draws now. That of a retired limit may end later.
    is_drawing: bool,
    end: u64,
    book: u64,
}

/// Does nothing unless the account is a balance. Repeating it changes nothing.
pub(super) fn divide_debt(state: &mut ReplicatedState, policy: PolicyId, balance: CounterId) {
    divide_debt_with(state, policy, balance, |_| false);
}

/// The same, but also among the periods that become final by the present change.
pub(super) fn divide_debt_with(
    state: &mut ReplicatedState,
    policy: PolicyId,
    balance: CounterId,
    is_changing: impl Fn(PeriodAddress) -> bool,
) {
    if state.level.records_overdrawn()
        && let Some(writes) = changed_accounts(state, policy, balance, is_changing)
    {
        for write in writes {
            write.store_as_step(state);
        }
    }
}

fn changed_accounts(
    state: &ReplicatedState,
    policy: PolicyId,
    balance: CounterId,
    is_changing: impl Fn(PeriodAddress) -> bool,
) -> Option<Vec<AccountWrite>> {
    let clock = state.account_clock();
    let (balance, payer) = load(state, policy, balance).filter(|(_, book)| book.calendar.is_none())?;
    let books = state.table.row(policy)?.books.kept(state.now).filter(|book| book.has_had_payer());
    let mut accounts: Vec<_> = books.filter_map(|book| sibling(state, policy, &balance, book.number)).collect();
    let mut rest = balance.debt(clock);
    let mut changed = Vec::new();
    for debtor in latest_first(&accounts, payer.number, clock) {
        let (account, _) = &mut accounts[debtor.account];
        if debtor.is_final && !is_changing(PeriodAddress { policy, account: account.id, period: debtor.period }) {
            rest = rest.saturating_sub(debtor.overdrawn.unwrap_or(0));
            continue;
        }
        let part = rest.min(debtor.drawn);
        rest -= part;
        if debtor.overdrawn != Some(part) {
            account.set_overdrawn(debtor.period, payer.number, part);
            changed.push(account.id);
        }
    }
    accounts.retain(|(account, _)| changed.contains(&account.id));
    Some(accounts.into_iter().map(|(account, book)| Draft::new(state, policy, account, book).finish()).collect())
}

fn latest_first(accounts: &[(Account, &AccountBook)], payer: u64, clock: AccountClock<'_>) -> Vec<Debtor> {
    let mut debtors = Vec::new();
    for (position, (account, book)) in accounts.iter().enumerate() {
        for tally in account.older().iter().chain([account.newest()]) {
            let drawn = tally.drawn_from(payer);
            let is_open = account.id_of(tally) == account.newest_id() && !account.has_ended(clock);
            let is_drawing = is_open && book.payer() == Some(payer);
            debtors.extend((drawn.sum() > 0).then(|| Debtor {
                account: position,
                period: account.id_of(tally),
                recency: Recency { is_drawing, end: tally.end(), book: book.number },
                is_final: !is_open && !account.can_change(tally, book, clock),
                drawn: drawn.sum(),
                overdrawn: drawn.overdrawn(),
            }));
        }
    }
    debtors.sort_by_key(|debtor| Reverse(debtor.recency));
    debtors
}
