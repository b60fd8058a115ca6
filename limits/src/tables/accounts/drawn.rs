//! What balances have paid for a period, so that a refund returns it to them, and how much of that is their debt.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::base::small_vec;

/// A period has several only if its policy was edited. Beyond this many, the oldest payment counts as one of the next balance.
const PAYMENTS_MAX: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Payment {
    /// The number of the balance's book.
    pub book: u64,
    pub amount: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DrawnPayment {
    book: u64,
    amount: u64,
    /// The part that no credit covers. `None` until it is [set](Drawn::set_overdrawn).
    overdrawn: Option<u64>,
}

/// The oldest payment first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "StoredDrawn", into = "StoredDrawn")]
pub(crate) struct Drawn(SmallVec<DrawnPayment, 1>);

impl Drawn {
    pub fn sum(&self) -> u64 {
        self.0.iter().fold(0, |sum, payment| sum.saturating_add(payment.amount))
    }

    /// Over all balances. `None` if any part is unknown.
    pub fn overdrawn(&self) -> Option<u64> {
        self.0.iter().try_fold(0_u64, |sum, payment| Some(sum.saturating_add(payment.overdrawn?)))
    }

    /// Only the payments of the balance in this book.
    pub fn of_book(&self, book: u64) -> Self {
        Self(self.0.iter().copied().filter(|payment| payment.book == book).collect())
    }

    /// Says that no credit covers this much of what the balance in this book has paid.
    pub fn set_overdrawn(&mut self, book: u64, mut amount: u64) {
        for payment in self.0.iter_mut().rev().filter(|payment| payment.book == book) {
            let part = payment.amount.min(amount);
            payment.overdrawn = Some(part);
            amount -= part;
        }
    }

    pub fn add(&mut self, Payment { book, amount }: Payment) {
        match self.0.last_mut().filter(|last| last.book == book) {
            Some(last) => last.amount = last.amount.saturating_add(amount),
            None => self.0.push(DrawnPayment { book, amount, overdrawn: None }),
        }
        self.merge_oldest(PAYMENTS_MAX);
    }

    /// Takes back up to this amount, the latest payment first. Returns one payment for each balance.
    pub fn take(&mut self, mut amount: u64) -> Vec<Payment> {
        let mut taken = Vec::<Payment>::new();
        while let Some(last) = self.0.last_mut().filter(|_| amount > 0) {
            let part = last.amount.min(amount);
            last.amount -= part;
            last.overdrawn = last.overdrawn.map(|overdrawn| overdrawn.saturating_sub(part));
            amount -= part;
            match taken.iter_mut().find(|known| known.book == last.book) {
                Some(known) => known.amount += part,
                None => taken.push(Payment { book: last.book, amount: part }),
            }
            self.0.retain(|payment| payment.amount > 0);
        }
        taken
    }

    /// Keeps the sums, in at most so many payments.
    pub fn merge_oldest(&mut self, most: usize) {
        while self.0.len() > most.max(1) {
            let oldest = self.0.remove(0);
            let next = &mut self.0[0];
            next.amount = next.amount.saturating_add(oldest.amount);
            next.overdrawn = next.overdrawn.zip(oldest.overdrawn).map(|(own, other)| own.saturating_add(other));
        }
    }
}

/// The list of feature level 5. From level 6, a payment is followed by its overdrawn part, as an entry with [`NO_BOOK`].
#[derive(Serialize, Deserialize)]
struct StoredDrawn(#[serde(with = "small_vec")] SmallVec<Payment, 2>);

/// The numbers of books begin at 1.
const NO_BOOK: u64 = 0;

impl From<Drawn> for StoredDrawn {
    fn from(drawn: Drawn) -> Self {
        let mut entries = SmallVec::new();
        for &DrawnPayment { book, amount, overdrawn } in &drawn.0 {
            entries.push(Payment { book, amount });
            if let Some(amount) = overdrawn {
                entries.push(Payment { book: NO_BOOK, amount });
            }
        }
        Self(entries)
    }
}

impl TryFrom<StoredDrawn> for Drawn {
    type Error = &'static str;

    fn try_from(stored: StoredDrawn) -> Result<Self, Self::Error> {
        let mut drawn = Self::default();
        for &Payment { book, amount } in &stored.0 {
            if book == NO_BOOK {
                let payment = drawn.0.last_mut().filter(|last| last.overdrawn.is_none() && amount <= last.amount);
                payment.ok_or("an overdrawn amount without its payment")?.overdrawn = Some(amount);
            } else {
                drawn.0.push(DrawnPayment { book, amount, overdrawn: None });
            }
        }
        Ok(drawn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::codec;

    #[test]
    fn overdrawn_is_unknown_and_takes_no_bytes_until_each_balance_has_set_it() {
        let mut drawn = Drawn::default();
        for (book, amount) in [(1, 10), (2, 20), (1, 30)] {
            drawn.add(Payment { book, amount });
        }
        assert_eq!(codec::encode(&drawn), [3, 1, 10, 2, 20, 1, 30]);
        drawn.set_overdrawn(1, 35);
        assert_eq!((drawn.overdrawn(), drawn.of_book(1).overdrawn()), (None, Some(35)));
        assert_eq!(codec::decode::<Drawn>(&codec::encode(&drawn), "drawn").unwrap(), drawn);
        drawn.set_overdrawn(2, 7);
        drawn.take(31);
        drawn.merge_oldest(1);
        assert_eq!((drawn.sum(), drawn.overdrawn()), (29, Some(11)));
    }
}
