//! Changes a period by what a reservation has really used.

use super::{Changed, announce, load};
use crate::base::time::ClusterTime;
use crate::state::ReplicatedState;
use crate::tables::accounts::{PeriodId, Tally};
use crate::tables::reservation_table::ReservedCharge;

/// What was used, compared with what was reserved.
#[derive(Clone, Copy)]
pub(crate) enum Difference {
    More(u64),
    Less(u64),
}

impl Difference {
    /// Returns how much of it is beyond the limit, or is available again.
    fn apply(self, tally: &mut Tally) -> u64 {
        match self {
            Self::More(amount) => {
                tally.charge(amount);
                tally.left().min(0).unsigned_abs().min(amount)
            }
            Self::Less(amount) => {
                let amount = amount.min(tally.total.try_into().unwrap_or(u64::MAX));
                tally.total -= u128::from(amount);
                amount
            }
        }
    }
}

/// Changes the period in which a reservation was made. The caller [announces](announce) it once the reservation has ended.
/// `None` if the account has gone.
pub(crate) fn settle(
    state: &mut ReplicatedState,
    charge: &ReservedCharge,
    period: PeriodId,
    difference: Difference,
) -> Option<u64> {
    let ((mut account, book), mut amount) = (load(state, charge.policy, charge.counter)?, 0);
    account.change(period, |_, tally| amount = difference.apply(tally))?;
    Changed::new(account, book).write(state, charge.policy);
    Some(amount)
}

/// The same for a reservation from before its counter became an account. That counts as used, and keeps no period from
/// becoming final. So, as without accounts, more goes to the open period, and less is refunded only while its own is open.
/// `None` if the counter is no account.
pub(crate) fn settle_earlier(
    state: &mut ReplicatedState,
    charge: &ReservedCharge,
    charged_at: ClusterTime,
    difference: Difference,
) -> Option<u64> {
    let ((mut account, book), clock) = (load(state, charge.policy, charge.counter)?, state.account_clock());
    let calendar = book.calendar.as_ref()?;
    let is_own = account.has_inherited(charged_at) && !account.has_ended(clock);
    let difference = match difference {
        // An adjustment may have left less, and other reservations keep theirs.
        Difference::Less(amount) if is_own => Difference::Less(amount.min(account.used(account.newest(), clock))),
        Difference::Less(_) => return Some(0),
        more @ Difference::More(_) => more,
    };
    account.enter((account.estimate_period(calendar, clock), false), calendar, book, clock);
    let (amount, period) = (difference.apply(account.newest_mut()), account.id_of(account.newest()));
    Changed::new(account, book).write(state, charge.policy);
    announce(state, (charge.policy, charge.counter, period));
    Some(amount)
}
