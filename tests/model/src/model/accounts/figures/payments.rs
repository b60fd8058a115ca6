//! What balances have paid for a period.

use super::bill::take;

/// A period distinguishes this many consecutive payers. An earlier one counts as the next.
const PAYERS_MAX: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Payment {
    /// The number of the balance's book.
    pub payer: u64,
    pub amount: u64,
    /// The part for which the balance has no credit.
    pub overdrawn: u64,
}

/// The earliest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Payments(pub Vec<Payment>);

impl Payments {
    pub fn sum(&self) -> u64 {
        self.0.iter().map(|payment| payment.amount).sum()
    }

    pub fn overdrawn(&self) -> u64 {
        self.0.iter().map(|payment| payment.overdrawn).sum()
    }

    pub fn by(&self, payer: u64) -> Self {
        Self(self.0.iter().copied().filter(|payment| payment.payer == payer).collect())
    }

    /// Credit pays the oldest use first.
    pub(super) fn owe(&mut self, payer: u64, mut debt: u64) {
        for payment in self.0.iter_mut().rev().filter(|payment| payment.payer == payer) {
            payment.overdrawn = take(payment.amount, [&mut debt]);
        }
    }

    /// What a refund of this amount would return.
    pub fn latest(&self, amount: u64) -> Self {
        self.clone().take(amount)
    }

    pub(super) fn add(&mut self, payer: u64, amount: u64) {
        if amount == 0 {
            return;
        }
        self.0.push(Payment { payer, amount, overdrawn: 0 });
        let mut runs = self.0.chunk_by_mut(|one, next| one.payer == next.payer).rev().skip(PAYERS_MAX - 1);
        if let Some(oldest) = runs.next() {
            runs.flatten().for_each(|payment| payment.payer = oldest[0].payer);
        }
    }

    /// Takes back up to this amount. The latest use goes first, and so does debt.
    pub(super) fn take(&mut self, mut rest: u64) -> Self {
        let mut taken = Vec::new();
        for payment in self.0.iter_mut().rev() {
            let amount = take(rest, [&mut payment.amount]);
            taken.extend((amount > 0).then_some(Payment { amount, ..*payment }));
            payment.overdrawn = payment.overdrawn.saturating_sub(amount);
            rest -= amount;
        }
        self.0.retain(|payment| payment.amount > 0);
        Self(taken)
    }
}
