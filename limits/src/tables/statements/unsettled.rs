//! The periods that reservations keep from becoming final. It is derived from the reservations.

use std::sync::Arc;

use imbl::OrdMap;

use crate::base::indexes::change_sum;
use crate::base::time::ClusterTime;
use crate::policy::PolicyId;
use crate::tables::accounts::AccountBook;

/// The reservations of so long a time share an entry.
const SHARED_NS: u64 = 60_000_000_000;

/// A period as it was when a reservation was made in it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReservedPeriod {
    pub policy: PolicyId,
    /// In seconds. A correction or a leap of the date may have moved it since.
    pub end: u64,
    /// The revision of the policies.
    pub revision: u64,
    /// The index rounds it down.
    pub reserved_at: ClusterTime,
    pub limit: Arc<str>,
}

/// The number of charges in each. Clones share all entries that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct UnsettledPeriods(OrdMap<ReservedPeriod, u64>);

impl UnsettledPeriods {
    /// Adds a charge, or removes it.
    pub fn index(&mut self, mut period: ReservedPeriod, is_added: bool) {
        period.reserved_at.0 -= period.reserved_at.0 % SHARED_NS;
        change_sum(&mut self.0, period, 1, is_added);
    }

    fn of_policy(&self, policy: PolicyId) -> impl Iterator<Item = &ReservedPeriod> {
        let first = ReservedPeriod { policy, end: 0, revision: 0, reserved_at: ClusterTime(0), limit: Arc::default() };
        let periods = self.0.range(first..).map(|(period, _)| period);
        periods.take_while(move |period| period.policy == policy)
    }

    pub fn has_any(&self, policy: PolicyId) -> bool {
        self.of_policy(policy).next().is_some()
    }

    /// Those of the limits with the name of this book, since it was opened.
    pub fn of_book(&self, policy: PolicyId, book: &AccountBook) -> impl Iterator<Item = &ReservedPeriod> {
        // A restore leaves the revision 0.
        let is_since_opening =
            move |period: &ReservedPeriod| period.revision == 0 || period.revision >= book.revision();
        self.of_policy(policy).filter(move |period| period.limit == book.name && is_since_opening(period))
    }

    pub fn first_end(&self) -> Option<u64> {
        self.0.keys().map(|period| period.end).min()
    }
}
