//! The only way to change the amounts of a period.
//!
//! Each method of [`PeriodEdit`] is a whole change: it keeps the total, the cover and the thresholds consistent, by the rules of the
//! cluster's feature level. Callers can combine the methods in any order.

mod adjustments;
mod charges;
mod events;
mod tracked;

pub(crate) use self::charges::{Difference, ExcessBefore, RequestCharge};
use self::tracked::TrackedTally;
use super::Tally;
use crate::base::arithmetic::Minus;
use crate::tables::accounts::{AccountClock, Payment, PeriodCharges};

/// A period while it is changed. [`Account::edit_period`](crate::tables::accounts::Account::edit_period) provides it.
pub(crate) struct PeriodEdit<'a> {
    tally: TrackedTally<'a>,
    open: PeriodCharges<'a>,
    /// Whether the [rules of feature level 4](super::legacy) apply.
    is_legacy: bool,
    credit: CreditChange,
}

/// What an edit means for the balances of its client. The code that stores the account applies it.
#[derive(Default)]
pub(crate) struct CreditChange {
    /// Whether the payer must pay for what the period's excess has grown by.
    pub draws_excess: bool,
    /// What balances get back.
    pub returned: Vec<Payment>,
    /// Whether that arms their thresholds again.
    pub is_refund: bool,
}

impl<'a> PeriodEdit<'a> {
    /// A new plan arms thresholds by what was used before the change, so that happens here.
    #[inline(always)]
    pub(in crate::tables::accounts) fn begin(
        tally: &'a mut Tally,
        open: PeriodCharges<'a>,
        clock: AccountClock<'_>,
    ) -> Self {
        let mut tally = TrackedTally::new(tally);
        let is_legacy = !clock.has_terms();
        let plan = tally.limit;
        if !is_legacy && tally.announced.is_new_plan(plan) {
            let percent = tally.percent(open);
            tally.announced.follow_plan(plan, percent);
        }
        Self { tally, open, is_legacy, credit: CreditChange::default() }
    }

    /// Whether the encoded bytes of the period may have changed.
    pub(in crate::tables::accounts) fn needs_encoding(&self) -> bool {
        self.tally.needs_encoding()
    }

    pub fn take_credit_change(&mut self) -> CreditChange {
        std::mem::take(&mut self.credit)
    }

    /// The period with the changes so far.
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// What is settled, without what balances have paid.
    pub fn used(&self) -> u64 {
        self.tally.used(self.open)
    }

    /// What is settled, with what balances have paid.
    pub fn spent(&self) -> u64 {
        self.used() + self.tally.drawn()
    }

    /// See [`Tally::settled_allowance`].
    pub fn settled_allowance(&self) -> u64 {
        self.tally.settled_allowance(self.open)
    }

    /// Takes a settled amount from the total. A balance cannot have used more at its latest grant than it has now.
    fn lower_total(&mut self, amount: u128) {
        let tally = &mut *self.tally;
        tally.total = tally.total.minus(amount);
        tally.used_at_grant = tally.used_at_grant.min(tally.used(self.open));
    }

    /// Lowers what the period has drawn by up to `amount`, and notes what each balance gets back. Returns the sum.
    fn return_credit(&mut self, amount: u64) -> u64 {
        let Some(drawn) = &mut self.tally.drawn else { return 0 };
        let payments = drawn.take(amount);
        self.tally.drawn.take_if(|drawn| drawn.sum() == 0);
        self.credit.returned.extend(&payments);
        payments.iter().map(|payment| payment.amount).sum()
    }
}
