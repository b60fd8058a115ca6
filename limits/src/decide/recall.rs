//! Requests that must wait until nodes have returned [leases](crate::policy::leases).
//!
//! A refund, a reset, or a request that would be denied gets the outcome `Recalled`. All nodes see that in the log and
//! return their leases. The request is then sent again.

use smallvec::SmallVec;

use crate::decide::{Decided, DecisionContext, Writes, enforced};
use crate::log::command::{Charge, CounterId};
use crate::log::outcome::{Decision, Outcome};

impl DecisionContext<'_> {
    /// Decides a request, unless nodes must return leases first: those of counters that get hits back, or that deny the
    /// request although something of their leases may be left. Adds these counters to `recalled`.
    #[inline(always)]
    pub fn decide_or_recall(
        &self,
        (revision, charges): (u64, &[Charge]),
        (writes, recalled): (&mut Writes, &mut Vec<CounterId>),
        decision: &mut Decision,
    ) -> Decided {
        let has_leases = self.reservations.charges.leases() > 0;
        if has_leases && self.recall(charges.iter().filter(|charge| charge.hits < 0), recalled) {
            writes.clear();
            return Err(Box::new(Outcome::Recalled(Decision::default())));
        }
        self.decide_into(revision, charges, writes, decision)?;
        if has_leases
            && !decision.admitted
            && let Some(counters) = self.leased_denials(charges, decision)
        {
            recalled.extend(counters);
            return Err(Box::new(Outcome::Recalled(std::mem::take(decision))));
        }
        Ok(())
    }

    /// The counters that deny a request, if each of them may admit it once its leases are returned.
    fn leased_denials(&self, charges: &[Charge], denial: &Decision) -> Option<SmallVec<CounterId, 2>> {
        let exceeded = enforced(self, charges, denial).filter(|(_, _, state)| state.exceeded);
        // What never fits after the expiry of its override may fit now.
        let expires = self.has_expiring_override(charges);
        let leased = exceeded.map(|(_, counter, state)| {
            ((state.retry_ns < u64::MAX || expires) && self.reservations.charges.is_leased(counter, self.now))
                .then_some(counter)
        });
        leased.collect()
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
