//! Changes a period by what a reservation has really used, or by what a gateway's request has not.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::announcing::announce;
use super::credit::draw;
use super::debt::divide_debt_with;
use super::draft::{Draft, PeriodAddress};
use super::siblings::{reserved_of, sibling, source_of};
use super::unused::remove_unused;
use super::{load, update_terms};
use crate::base::time::ClusterTime;
use crate::decide::NewAccountPart;
use crate::log::accounts::GivenBack;
use crate::log::command::CounterId;
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountClock, Difference, ExcessBefore};
use crate::tables::reservation_table::ReservedCharge;

/// The end of a reservation, for its accounts. What was reserved becomes used, and may draw credit and reach thresholds.
#[must_use]
pub(crate) struct ReservationEnd {
    periods: Vec<PeriodAddress>,
    draws: Draws,
}

impl ReservationEnd {
    /// Notes the figures of the periods while the reservation is open and not yet [settled](settle).
    pub fn begin(state: &ReplicatedState, charges: &[ReservedCharge]) -> Self {
        let mut draws = Draws::default();
        draws.add(state, charges, state.account_clock());
        Self { periods: charges.iter().filter_map(address_of).collect(), draws }
    }

    /// `close` removes the reservation from the open charges. One that is only released leaves even unused accounts, because a
    /// report of its cost may follow, and needs their keys.
    pub fn finish(self, state: &mut ReplicatedState, is_settled: bool, close: impl FnOnce(&mut ReplicatedState)) {
        // A new plan arms thresholds by what was used before.
        if state.level.remembers_terms() {
            for address in &self.periods {
                if let Some(draft) = under_present_plan(state, *address, state.account_clock()) {
                    draft.finish().commit(state);
                }
            }
        }
        close(state);
        self.draw_and_announce(state);
        if is_settled {
            remove_unused(state, &self.periods);
        }
    }

    fn draw_and_announce(&self, state: &mut ReplicatedState) {
        for (&address, &PlannedDraw { balance, before }) in &self.draws.0 {
            // An ended period is final once its last reservation is closed, but it still owes what that one draws.
            if draw(state, address, balance, before).is_some_and(|drawn| drawn > 0) && has_ended(state, address) {
                divide_debt_with(state, address.policy, balance, |period| self.draws.0.contains_key(&period));
            }
        }
        // A reservation that is older than the overflow has charged the balance itself, which leaves less credit for the draws.
        for &address in &self.periods {
            if pays_for_an_overflow(state, address) {
                divide_debt_with(state, address.policy, address.account, |period| self.draws.0.contains_key(&period));
            }
        }
        for &address in &self.periods {
            announce(state, address);
        }
    }
}

fn pays_for_an_overflow(state: &ReplicatedState, address: PeriodAddress) -> bool {
    let mut books = state.table.row(address.policy).into_iter().flat_map(|row| row.books.all());
    books.any(|book| book.payer().is_some())
        && load(state, address.policy, address.account)
            .is_some_and(|(_, book)| source_of(state, address.policy, book).is_some())
}

fn has_ended(state: &ReplicatedState, address: PeriodAddress) -> bool {
    load(state, address.policy, address.account)
        .is_some_and(|(account, _)| account.newest_id() != address.period || account.has_ended(state.account_clock()))
}

/// The periods that may draw credit when some reservations end.
#[derive(Default)]
struct Draws(BTreeMap<PeriodAddress, PlannedDraw>);

struct PlannedDraw {
    balance: CounterId,
    before: ExcessBefore,
}

impl Draws {
    /// Adds the periods of one reservation, which the `clock` has as open.
    fn add(&mut self, state: &ReplicatedState, charges: &[ReservedCharge], clock: AccountClock<'_>) {
        for (charge, address) in in_periods(charges) {
            let mut books = state.table.row(charge.policy).into_iter().flat_map(|row| row.books.all());
            let may_overflow = books.any(|book| book.payer_of_reservation(charge.revision).is_some());
            if may_overflow
                && !self.0.contains_key(&address)
                && let Some(draft) = under_present_plan(state, address, clock)
                && let Some(balance) = payer(state, charges, charge, &draft)
                && let Some(tally) = draft.account().period(address.period)
            {
                let before = ExcessBefore::of(&tally, draft.account().open_charges(&tally, clock));
                self.0.insert(address, PlannedDraw { balance: balance.id, before });
            }
        }
    }
}

/// The balance that pays for the excess of one of the `charges` of a reservation.
fn payer(
    state: &ReplicatedState,
    charges: &[ReservedCharge],
    charge: &ReservedCharge,
    allowance: &Draft<'_>,
) -> Option<Account> {
    let book = allowance.book().payer_of_reservation(charge.revision)?;
    let (balance, _) = sibling(state, charge.policy, allowance.account(), book)?;
    let pays = state.level.draws_for_earlier_reservations() || charges.iter().all(|other| other.counter != balance.id);
    pays.then_some(balance)
}

/// `None` unless the charge was made on an account.
fn address_of(charge: &ReservedCharge) -> Option<PeriodAddress> {
    Some(PeriodAddress { policy: charge.policy, account: charge.counter, period: charge.period()? })
}

fn in_periods(charges: &[ReservedCharge]) -> impl Iterator<Item = (&ReservedCharge, PeriodAddress)> {
    charges.iter().filter_map(|charge| Some((charge, address_of(charge)?)))
}

/// An account with the plan that its keys select now. The period's thresholds have followed that plan, by the open charges of the
/// `clock`. `None` if the account has gone, or has no such period.
fn under_present_plan<'a>(
    state: &'a ReplicatedState,
    address: PeriodAddress,
    clock: AccountClock<'_>,
) -> Option<Draft<'a>> {
    let (mut account, book) = load(state, address.policy, address.account)?;
    if state.terms_pass.has_work() {
        update_terms(state, address.policy, &mut account, book)?;
    }
    account.edit_period(address.period, clock, |_| ())?;
    Some(Draft::new(state, address.policy, account, book))
}

/// The [`ReservationEnd`] of reservations that nobody has settled, and that their table has just dropped. Takes the charges of each.
pub(crate) fn use_forgotten(state: &mut ReplicatedState, reservations: &[Arc<[ReservedCharge]>]) {
    if reservations.is_empty() {
        return;
    }
    let draws = if state.level.remembers_terms() { prepare_forgotten(state, reservations) } else { Draws::default() };
    let periods = reservations.iter().flat_map(|charges| charges.iter().filter_map(address_of)).collect();
    let end = ReservationEnd { periods, draws };
    end.draw_and_announce(state);
    remove_unused(state, &end.periods);
}

/// Gives their periods the present plans, and finds what they draw, as if the reservations were still open.
fn prepare_forgotten(state: &mut ReplicatedState, reservations: &[Arc<[ReservedCharge]>]) -> Draws {
    let mut open = state.reservations.charges.open.clone();
    for (charge, address) in reservations.iter().flat_map(|charges| in_periods(charges)) {
        open.index((address.account, address.period), charge.stint(), charge.revision, charge.total(charge.hits), true);
    }
    // Only a restore drops a reservation before its expiry has refunded it.
    let level = state.level;
    let is_refunded = |charge: &ReservedCharge| level.refunds_restored_reservations() && charge.is_refunded_at_end();
    let mut unpaid = Vec::new();
    for charges in reservations {
        for (charge, address) in in_periods(charges) {
            let clock = AccountClock { open: &open, ..state.account_clock() };
            let Some(draft) = under_present_plan(state, address, clock) else { continue };
            if is_refunded(charge) || payer(state, charges, charge, &draft).is_none() {
                unpaid.push((charge, address));
            }
            draft.finish().commit(state);
        }
    }
    // Those that no balance pays for count first, or the others would draw for them too.
    for (charge, address) in unpaid {
        if is_refunded(charge) {
            settle(state, &[], charge, Difference::Less(charge.total(charge.hits)));
        }
        open.index(
            (address.account, address.period),
            charge.stint(),
            charge.revision,
            charge.total(charge.hits),
            false,
        );
    }
    let mut draws = Draws::default();
    for charges in reservations {
        draws.add(state, charges, AccountClock { open: &open, ..state.account_clock() });
    }
    draws
}

/// Changes the amount of one of the `charges` of an open reservation; credit and events wait for its [`ReservationEnd`]. Returns how
/// much of the difference is beyond the limit and its credit, or is available again. `None` if the account has gone.
pub(crate) fn settle(
    state: &mut ReplicatedState,
    charges: &[ReservedCharge],
    charge: &ReservedCharge,
    difference: Difference,
) -> Option<u64> {
    let address = address_of(charge)?;
    let clock = state.account_clock();
    let mut draft = under_present_plan(state, address, clock)?;
    let (amount, free_credit) = match difference {
        Difference::More(amount) => (amount, free_credit(state, charges, charge, &draft, amount)),
        Difference::Less(amount) => (amount, 0),
    };
    let mut result = draft.edit_as_step(address.period, |period| period.settle(charge.stint(), difference))?;
    let context = state.decision_context(state.now);
    if let Difference::More(_) = difference
        && let reserved @ 1.. = context.credit_of_former_overflows(charge.policy, charge.counter, charge.algorithm)
    {
        result = draft.account().newest().left().saturating_sub_unsigned(reserved).min(0).unsigned_abs();
    }
    draft.finish().commit(state);
    Some(result.saturating_sub_signed(free_credit).min(amount))
}

/// The credit that is left for an `amount` that one of the `charges` has used beyond its reservation. It is negative only if
/// the reservation is older than the overflow, and so takes that amount from the balance too.
fn free_credit(
    state: &ReplicatedState,
    charges: &[ReservedCharge],
    charge: &ReservedCharge,
    allowance: &Draft<'_>,
    amount: u64,
) -> i64 {
    let Some(balance) = payer(state, charges, charge, allowance) else { return 0 };
    let reserved = if state.level.keeps_credit_reserved() {
        reserved_of(state, charge.policy, &balance)
    } else {
        allowance.book().payer().map_or(0, |_| allowance.account().reserved_credit(state.account_clock()))
    };
    let free = balance.newest().left().saturating_sub_unsigned(reserved);
    let position = |counter| charges.iter().position(|other| other.counter == counter);
    match position(balance.id) {
        None => free.max(0),
        // The charges are settled in their order.
        later if later > position(charge.counter) => free.saturating_sub_unsigned(amount),
        Some(_) => free,
    }
}

/// The same for a reservation from before its counter became an account. That counts as used, and keeps no period from
/// becoming final. So, as without accounts, more goes to the open period, and less is refunded only while its own is open.
/// `None` if the counter is no account.
pub(crate) fn settle_earlier(
    state: &mut ReplicatedState,
    charge: &ReservedCharge,
    charged_at: ClusterTime,
    difference: Difference,
) -> Option<u64> {
    let (mut account, book) = load(state, charge.policy, charge.counter)?;
    let clock = state.account_clock();
    let calendar = book.calendar.as_ref()?;
    let has_ended = account.has_ended(clock);
    if matches!(difference, Difference::Less(_)) && (has_ended || !account.has_inherited(charged_at)) {
        return Some(0);
    }
    account.enter(account.estimate_period(calendar, clock), false, calendar, book, clock);
    update_terms(state, charge.policy, &mut account, book)?;
    let mut draft = Draft::new(state, charge.policy, account, book)
        .with_new_part(if has_ended { NewAccountPart::Period } else { NewAccountPart::None })
        .with_payer(book.payer_of_reservation(charge.revision));
    let result = draft.edit_period(draft.account().newest_id(), |period| period.settle_inherited(difference))?;
    draft.finish().commit(state);
    Some(result)
}

/// Undoes a charge in its period. `None` if that is final or has gone.
pub(super) fn give_back(state: &mut ReplicatedState, given: &GivenBack) -> Option<()> {
    let clock = state.account_clock();
    let (account, book) = load(state, given.policy, given.counter)?;
    let period = account.changeable_period(given.end_minute, book, clock)?;
    let address = PeriodAddress { policy: given.policy, account: given.counter, period };
    let mut draft = under_present_plan(state, address, clock)?;
    draft.edit_period(period, |period| period.give_back(given.amount))?;
    draft.finish().commit(state);
    Some(())
}
