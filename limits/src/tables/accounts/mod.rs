//! Accounts are [counters](super::counters) that carry the name of their client and its ended periods. This module has their
//! content, and the little that all of them share.

mod account;
mod adjustment;
mod books;
mod closing;
pub(crate) mod cover;
mod drawn;
mod end_range;
mod events;
mod graces;
pub(crate) mod marks;
mod open_charges;
mod placing;
mod tally;
mod terms_pass;

use serde::{Deserialize, Serialize};

pub(crate) use self::account::{Account, PastTerms};
pub(crate) use self::adjustment::StoredAdjustment;
pub(crate) use self::books::{Book, BookAdditions, Books, EditTime};
pub(crate) use self::closing::{AccountClock, DatePeaks, Rewind, SinceRaise};
pub(crate) use self::drawn::Payment;
pub(crate) use self::end_range::EndRange;
pub use self::events::{EVENTS_BYTES_MAX, NAMESPACE_EVENTS_BYTES_MAX};
pub(crate) use self::events::{Events, StoredEvents};
pub(crate) use self::open_charges::{OpenCharges, PeriodCharges, PeriodId};
pub(crate) use self::tally::{Room, Tally, saturated};
pub(crate) use self::terms_pass::TermsPass;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct AccountRegister {
    /// The number of decisions and adjustments that have created accounts. It distinguishes an account from a deleted one with the
    /// same id.
    pub opened: u64,
    pub peaks: DatePeaks,
}
