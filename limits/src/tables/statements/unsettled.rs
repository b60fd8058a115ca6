//! The ends of the periods that reservations keep from becoming final. It is derived from the reservations.

use std::sync::Arc;

use imbl::OrdMap;

use crate::base::indexes::change_sum;
use crate::policy::PolicyId;
use crate::tables::accounts::{Book, EndRange};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ReservedPeriod {
    policy: PolicyId,
    /// In seconds, as it was when the reservation was made.
    end: u64,
    /// The revision of the policies at that time.
    revision: u64,
    limit: Arc<str>,
}

/// The number of charges in each. Clones share all entries that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct UnsettledPeriods(OrdMap<ReservedPeriod, u64>);

impl UnsettledPeriods {
    /// Adds a charge, or removes it.
    pub fn index(&mut self, policy: PolicyId, limit: &Arc<str>, end: u64, revision: u64, is_added: bool) {
        change_sum(&mut self.0, ReservedPeriod { policy, end, revision, limit: Arc::clone(limit) }, 1, is_added);
    }

    /// Whether a limit with the name of this book has such a period, with its end among these.
    pub fn has_any(&self, policy: PolicyId, book: &Book, ends: EndRange) -> bool {
        let first = ReservedPeriod { policy, end: ends.first, revision: 0, limit: Arc::default() };
        let periods = self.0.range(first..).map(|(period, _)| period).take_while(|period| period.policy == policy);
        periods.filter(|period| period.limit == book.name).any(|period| {
            let mut closings = book.closings().filter(|it| period.revision < it.revision && it.date < period.end);
            ends.contains(period.end) || closings.any(|closing| ends.contains(closing.date))
        })
    }

    pub fn first_end(&self) -> Option<u64> {
        self.0.keys().map(|period| period.end).min()
    }
}
