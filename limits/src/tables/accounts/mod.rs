//! Accounts are [counters](super::counters) that carry the name of their client and its ended periods. This module has their
//! content, and the little that all of them share.
//!
//! | word | meaning |
//! |---|---|
//! | [`AccountBook`] | a limit with accounts. It is *retired* once its policy no longer has it |
//! | [`Account`] | the periods of one client in one book. A *balance* has one period, which never ends |
//! | [`Tally`] | the figures of one period. Its amounts change only through a [`PeriodEdit`] |
//! | plan | the limit that the policy or an override gives a client. Its *terms* are the plan and the keys that select it |
//! | allowance | a period's limit plus its grants. Use beyond it is *excess* |
//! | overage | what a row shows beyond `limit + granted`. Unlike for excess, reservations under a higher plan lift that limit |
//! | payer | the balance that `overflowTo` names. A period *draws* credit from it for its excess |
//! | [cover] | how much of a period's use its plans have included |
//! | open charges | what reservations have of a period, while they can be settled |
//! | final | ended, past its [grace](graces), and without open charges. A final period never changes |
//! | set-back | a step back of the cluster's date. [`DateRewinds`] has the dates before them, so that no period reopens |
//! | survey | a visit of all counters on behalf of [statements](super::statements) |

mod account;
mod adjustment;
pub(crate) mod announced;
mod books;
mod closing;
pub(crate) mod cover;
mod drawn;
mod end_range;
mod events;
mod former_plans;
mod graces;
mod open_charges;
mod placing;
mod plan_lag;
mod tally;
mod terms_pass;

use serde::{Deserialize, Serialize};

pub(crate) use self::account::{Account, PastTerms};
pub(crate) use self::adjustment::StoredAdjustment;
pub(crate) use self::books::{AccountBook, AccountBooks, BookAdditions, EditTime};
pub(crate) use self::closing::{AccountClock, DateRewinds, Rewind, SinceRaise};
pub(crate) use self::drawn::Payment;
pub(crate) use self::end_range::EndRange;
pub use self::events::{EVENTS_BYTES_MAX, NAMESPACE_EVENTS_BYTES_MAX};
pub(crate) use self::events::{Events, StoredEvents};
pub(crate) use self::open_charges::{OpenCharges, PeriodCharges, PeriodId};
pub(crate) use self::plan_lag::{Lag, PlanLag};
pub(crate) use self::tally::{
    CreditChange, Difference, ExcessBefore, PeriodEdit, RequestCharge, Room, Tally, saturated,
};
pub(crate) use self::terms_pass::TermsPass;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct AccountRegister {
    /// The number of decisions and adjustments that have created accounts. It distinguishes an account from a deleted one with the
    /// same id.
    pub opened: u64,
    pub peaks: DateRewinds,
}
