//! Finds the credit that a client's reservations need of a balance, because they exceed an allowance that overflows to it.

use std::borrow::Cow;

use super::DecisionContext;
use crate::log::command::CounterId;
use crate::policy::{Algorithm, PolicyId};
use crate::tables::accounts::{Account, AccountBook};
use crate::tables::identity::CounterIdentity;

impl<'a> DecisionContext<'a> {
    /// The account that the client of this one has in the book with that number.
    pub fn sibling(&self, policy: PolicyId, account: &Account, book: u64) -> Option<(Account, &'a AccountBook)> {
        let row = self.table.row(policy)?;
        let client = account.client_values();
        let values: Vec<_> = client.iter().map(Cow::Borrowed).collect();
        let identity = CounterIdentity::of_book(self.secret, &row.policy.name, row.books.get(book, self.now)?);
        self.account_with_book(policy, identity.with(&values)).filter(|(_, found)| found.number == book)
    }

    /// 0 unless the account is a balance.
    pub fn reserved_credit(&self, policy: PolicyId, balance: &Account) -> u64 {
        self.credit_reserved_in(policy, balance, |_| true)
    }

    /// The part that belongs to overflows that the policy no longer has, before the present request.
    #[inline]
    pub fn credit_of_former_overflows(&self, policy: PolicyId, id: CounterId, algorithm: Algorithm) -> u64 {
        let is_former = |book: &AccountBook| book.has_had_payer() && book.payer().is_none();
        let may_have_any = algorithm == Algorithm::Balance
            && self.table.row(policy).is_some_and(|row| row.books.all().any(is_former))
            && self.reservations.charges.unsettled.has_any(policy);
        if !may_have_any {
            return 0;
        }
        let balance = self.account_with_book(policy, id);
        balance.map_or(0, |(balance, _)| self.credit_reserved_in(policy, &balance, is_former))
    }

    fn credit_reserved_in(&self, policy: PolicyId, balance: &Account, is_counted: fn(&AccountBook) -> bool) -> u64 {
        let Some(row) = self.table.row(policy) else { return 0 };
        let clock = self.account_clock();
        let is_source = |book: &&AccountBook| book.reserves_in(self.level) == Some(balance.book_number());
        let sources = row.books.kept(self.now).filter(is_source).filter(|book| is_counted(book));
        let amounts = sources.filter_map(|source| {
            let (mut allowance, book) = self.sibling(policy, balance, source.number)?;
            self.update_terms(policy, &mut allowance, book)?;
            Some(match book.overflow_removed_by() {
                Some(revision) => allowance.credit_reserved_before(revision, clock),
                None => allowance.reserved_credit(clock),
            })
        });
        amounts.fold(0, u64::saturating_add)
    }
}
