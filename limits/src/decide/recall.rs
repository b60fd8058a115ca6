//! Requests that must wait until nodes have returned [leases](crate::policy::leases).
//!
//! A refund, a reset, or a request that would be denied gets the outcome `Recalled`. All nodes see that in the log and
//! return their leases. The request is then sent again.

use smallvec::SmallVec;

use crate::decide::{DecisionContext, Writes, enforced};
use crate::log::command::{Charge, CounterId};
use crate::log::outcome::{Decision, Outcome};

impl DecisionContext<'_> {
    /// Decides a request, unless nodes must return leases first: those of counters that get hits back, or that deny the
    /// request although something of their leases may be left. Adds these counters to `recalled`.
    pub fn decide_or_recall(
        &self,
        revision: u64,
        charges: &[Charge],
        writes: &mut Writes,
        recalled: &mut Vec<CounterId>,
    ) -> Outcome {
        if self.reservations.charges.leases() == 0 {
            return self.decide(revision, charges, writes);
        }
        if self.recall(charges.iter().filter(|charge| charge.hits < 0), recalled) {
            writes.clear();
            return Outcome::Recalled(Decision::default());
        }
        match self.decide(revision, charges, writes) {
            Outcome::Decided(decision) if !decision.admitted => {
                let exceeded = enforced(self, charges, &decision).filter(|(_, _, state)| state.exceeded);
                // What never fits after the expiry of its override may fit now.
                let expires = self.has_expiring_override(charges);
                let leased = exceeded.map(|(_, counter, state)| {
                    ((state.retry_ns < u64::MAX || expires) && self.reservations.charges.is_leased(counter, self.now))
                        .then_some(counter)
                });
                let Some(counters) = leased.collect::<Option<SmallVec<[CounterId; 2]>>>() else {
                    return Outcome::Decided(decision);
                };
                recalled.extend(counters);
                Outcome::Recalled(decision)
            }
            outcome => outcome,
        }
    }

    /// Adds the counters of these charges to `recalled` of which nodes hold leases. Returns whether there are any.
    pub fn recall<'c>(&self, charges: impl Iterator<Item = &'c Charge>, recalled: &mut Vec<CounterId>) -> bool {
        let before = recalled.len();
        if self.reservations.charges.leases() > 0 {
            let counters = charges.flat_map(|charge| &charge.counters).copied();
            recalled.extend(counters.filter(|counter| self.reservations.charges.is_leased(*counter, self.now)));
        }
        recalled.len() > before
    }
}
