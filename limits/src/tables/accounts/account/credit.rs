//! The credit that the periods of an account draw and reserve, if its limit overflows to a balance.
//!
//! Only settled use draws. A reservation lies whole in its period, and its part beyond the allowance is derived at each read. So
//! the order of settlements changes nothing, and none has to return credit.

use super::Account;
use crate::tables::accounts::{AccountClock, PeriodId, Tally, saturated};

impl Account {
    pub fn used_in_newest(&self, clock: AccountClock<'_>) -> u64 {
        self.newest().used(self.open_charges(self.newest(), clock))
    }

    /// What the reservations of all its periods need of the balance.
    pub fn reserved_credit(&self, clock: AccountClock<'_>) -> u64 {
        self.reserved_credit_of(self.newest(), clock).saturating_add(self.earlier_reserved_credit(clock))
    }

    /// The same without the newest period.
    pub fn earlier_reserved_credit(&self, clock: AccountClock<'_>) -> u64 {
        if !clock.open.has_any_before(self.id, self.id_of(self.newest())) {
            return 0;
        }
        let older = self.stored.older();
        older.iter().fold(0, |sum, tally| sum.saturating_add(self.reserved_credit_of(tally, clock)))
    }

    /// What the reservations from before this revision, which has removed the overflow, may need of the balance.
    pub fn credit_reserved_before(&self, revision: u64, clock: AccountClock<'_>) -> u64 {
        let older = self.stored.older();
        let amounts = older.iter().chain([self.newest()]).map(|tally| {
            let reserved = saturated(self.open_charges(tally, clock).amount_before(revision));
            // A soft limit lets later requests take the allowance that the reservations had.
            if tally.plan().soft { reserved } else { tally.reserved_credit(reserved) }
        });
        amounts.fold(0, u64::saturating_add)
    }

    /// For a balance: what it has paid beyond its credit.
    pub fn debt(&self, clock: AccountClock<'_>) -> u64 {
        let balance = self.newest();
        balance.used(self.open_charges(balance, clock)).saturating_sub(balance.plan_allowance().max(0).unsigned_abs())
    }

    /// Gives a period its part of the [debt](Self::debt) of the balance in this book.
    pub fn set_overdrawn(&mut self, period: PeriodId, book: u64, amount: u64) {
        if period == self.newest_id() {
            return self.stored.head_mut().newest.set_overdrawn(book, amount);
        }
        self.stored.change_history(|history| {
            if let Some(tally) = history.older.iter_mut().find(|tally| tally.number() == period.number) {
                tally.set_overdrawn(book, amount);
            }
        });
    }

    fn reserved_credit_of(&self, tally: &Tally, clock: AccountClock<'_>) -> u64 {
        tally.reserved_credit(tally.reserved(self.open_charges(tally, clock)))
    }
}
