//! Everything about [accounts](crate::tables::accounts) but decisions: adjustments, settlements, events and reading.

mod adjusting;
mod announcing;
mod lookup;
mod reading;
mod settling;
#[cfg(test)]
mod tests;

pub(crate) use self::adjusting::apply;
pub(crate) use self::announcing::announce;
pub use self::reading::{AccountPage, AccountPosition, EventPage, PeriodSpan};
pub(crate) use self::settling::{Difference, settle, settle_earlier};
use crate::log::command::CounterId;
use crate::policy::{Algorithm, PolicyId};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, Book};
use crate::tables::algorithm::CounterValue;
use crate::tables::counters::Label;

/// The account in a counter of this policy, with its book.
fn load(state: &ReplicatedState, policy: PolicyId, id: CounterId) -> Option<(Account, &Book)> {
    let (books, clock) = (&state.table.row(policy)?.books, state.account_clock());
    Account::read(id, &state.counters.get(id, policy)?, books, clock)
}

/// An account that is ready to be written.
struct Changed(CounterId, (Algorithm, Label), CounterValue);

impl Changed {
    fn new(account: Account, book: &Book) -> Self {
        Self(account.id, (book.algorithm(), Label::of(&book.name, book.algorithm())), account.store(book))
    }

    fn write(self, state: &mut ReplicatedState, policy: PolicyId) {
        state.counters.put_labelled(self.0, policy, self.1, self.2);
    }
}
