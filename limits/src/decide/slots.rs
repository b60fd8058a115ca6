//! Limits on slots (`Concurrency`): how many reservations may be in force together.
//!
//! The slots in use are always the sum over the reservations in force. They are in no counter, so nothing that expires,
//! resets or gives back counters can change them.

use crate::decide::DecisionContext;
use crate::log::command::{CounterId, Reserve};
use crate::log::outcome::LimitState;
use crate::policy::Limit;

/// Maximum number of slots that one reservation takes.
pub const SLOTS_MAX: u64 = 1_000_000;
/// When to try again. Nobody knows when the next slot will be released.
const RETRY_NS: u64 = 1_000_000_000;

impl DecisionContext<'_> {
    /// Evaluates a limit on slots for a request that has taken `earlier` of them already, with other descriptors. Returns
    /// the limit's state and how many the request takes then. Only a reservation takes slots; any other request is just
    /// denied when none is free.
    pub fn evaluate_slots(&self, counter: CounterId, limit: &Limit, hits: i64, earlier: u64) -> (LimitState, u64) {
        let (wanted, taken) = match self.reserve {
            Some(Reserve { slots, .. }) => (earlier + slots, earlier + slots),
            None => (u64::from(hits > 0), 0),
        };
        let free = self.free_slots(counter, limit);
        if wanted <= free {
            return (self.slots_state(counter, limit, taken), taken);
        }
        let retry_ns = if wanted > limit.limit { u64::MAX } else { RETRY_NS };
        (LimitState { retry_ns, exceeded: true, ..self.slots_state(counter, limit, 0) }, earlier)
    }

    /// The state of a limit on slots if this request takes so many.
    pub fn slots_state(&self, counter: CounterId, limit: &Limit, taken: u64) -> LimitState {
        let own = self.reserve.filter(|_| taken > 0).map(|reserve| self.now.0.saturating_add(reserve.ttl_ns));
        let last = self.reservations.slot_ends(counter, self.now).next_back().map(|(end, _)| end.0);
        let reset_ns = own.max(last).map_or(0, |end| end - self.now.0);
        let remaining = self.free_slots(counter, limit).saturating_sub(taken);
        LimitState { remaining, reset_ns, retry_ns: 0, exceeded: false }
    }

    /// The slots that are neither in use nor wanted by those who wait in front of this request.
    fn free_slots(&self, counter: CounterId, limit: &Limit) -> u64 {
        let ahead = self.queues.ahead(counter, self.place, |node| self.locks.is_heard(node, self.now));
        #[cfg(feature = "testing")]
        let ahead = if crate::bugs::SLOT_QUEUE_IGNORED.get() { 0 } else { ahead };
        limit.limit.saturating_sub(self.reservations.slots_in_use(counter, self.now)).saturating_sub(ahead)
    }
}

#[cfg(test)]
mod tests;
