//! Limits on slots (`Concurrency`): how many reservations may be in force together.
//!
//! The slots in use are always the sum over the reservations in force. They are in no counter, so nothing that expires,
//! resets or gives back counters can change them.

use super::DecisionContext;
use super::writes::{Write, Writes};
use crate::log::command::{Charge, CounterId, Reserve};
use crate::log::outcome::LimitState;
use crate::policy::Limit;
use crate::tables::counters::Label;

/// Maximum number of slots that one reservation takes.
pub const SLOTS_MAX: u64 = 1_000_000;
/// When to try again. Nobody knows when the next slot will be released.
const RETRY_NS: u64 = 1_000_000_000;

impl DecisionContext<'_> {
    /// Evaluates a limit on slots, after the earlier charges of the request, and records the slots that it takes. Only a
    /// reservation takes slots; any other request is just denied when none is free.
    pub(super) fn take_slots(
        &self,
        charge: &Charge,
        limit: &Limit,
        id: CounterId,
        may_repeat: bool,
        writes: &mut Writes,
    ) -> LimitState {
        let earlier = writes.get(id).map_or(0, |write| write.hits.unsigned_abs());
        let (wanted, taken) = match self.reserve {
            Some(Reserve { slots, .. }) => (earlier + slots, earlier + slots),
            None => (u64::from(charge.hits > 0 && !charge.is_report()), 0),
        };
        let pause_ns = if self.reserve.is_some() { self.locks.pause().left_ns(self.now) } else { 0 };
        let (state, taken) = if pause_ns == 0 && wanted <= self.free_slots(id, limit) {
            (self.slots_state(id, limit, taken), taken)
        } else {
            let retry_ns = if wanted > limit.limit { u64::MAX } else { RETRY_NS.max(pause_ns) };
            // A later descriptor adds to what this one wants, or a request that can never fit would get a place in the queue.
            let taken = if self.level.sums_slots_after_denial() { taken } else { earlier };
            (LimitState { retry_ns, exceeded: true, ..self.slots_state(id, limit, 0) }, taken)
        };
        let policy = charge.policy;
        let algorithm = limit.algorithm;
        let hits = taken.cast_signed();
        writes.put(
            Write {
                charged: None,
                id,
                policy,
                algorithm,
                label: Label::default(),
                hits,
                forgiven: 0,
                weight: 0,
                repeated: false,
            },
            may_repeat,
        );
        state
    }

    /// The state of a limit on slots if this request takes so many.
    pub(super) fn slots_state(&self, counter: CounterId, limit: &Limit, taken: u64) -> LimitState {
        let own = self.reserve.filter(|_| taken > 0).map(|reserve| self.now.after(reserve.ttl_ns));
        let last = self.reservations.last_slot_end(counter, self.now, limit.window_ns);
        let reset_ns = own.max(last).map_or(0, |end| end.0.saturating_sub(self.now.0));
        let remaining = self.free_slots(counter, limit).saturating_sub(taken);
        LimitState { remaining, reset_ns, ..LimitState::default() }
    }

    /// The slots that are neither in use nor wanted by those who wait in front of this request.
    fn free_slots(&self, counter: CounterId, limit: &Limit) -> u64 {
        let ahead = self.queues.ahead(counter, self.place, |node| self.locks.is_heard(node, self.now));
        #[cfg(feature = "testing")]
        let ahead = if crate::bugs::SLOT_QUEUE_IGNORED.get() { 0 } else { ahead };
        limit.limit.saturating_sub(self.reservations.charges.slots_in_use(counter, self.now)).saturating_sub(ahead)
    }
}

#[cfg(test)]
mod tests;
