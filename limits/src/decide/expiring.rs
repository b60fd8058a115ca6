//! When a request that an expiring override denies can be repeated.

use super::{DecisionContext, Writes};
use crate::log::command::Charge;
use crate::log::outcome::LimitState;
use crate::log::resolved::Resolved;
use crate::policy::quota_override::Overridden;
use crate::policy::{Algorithm, Enforcement};

impl DecisionContext<'_> {
    /// Lowers the retry times of a denial that last beyond the expiry of an override. From then on the policy's own limit is
    /// assumed, because apply cannot match another override. Slots are left out: a finite time would let the request queue.
    pub(super) fn retry_after_expiry(&self, charges: &[Charge], limits: &mut [LimitState]) {
        if !self.level.retries_after_expiry() || charges.iter().all(|charge| self.expires_in_ns(charge).is_none()) {
            return;
        }
        let (mut states, mut writes) = (limits.iter_mut(), Writes::default());
        for charge in charges {
            let Some(row) = self.table.row(charge.policy) else { continue };
            let expires_in_ns = self.expires_in_ns(charge).filter(|_| !charge.counters.is_empty());
            let overridden = if expires_in_ns.is_some() { Overridden::None } else { charge.resolved.overridden };
            let later = Charge { resolved: Resolved { overridden, ..charge.resolved.clone() }, ..charge.clone() };
            for ((limit, id), state) in self.limits_of(row, &later).zip(states.by_ref()) {
                if limit.algorithm == Algorithm::Concurrency {
                    continue;
                }
                // Also for other charges, whose hits count if they share the counter.
                let retry_ns = self.charge_hits(row, &later, &limit, id, true, &mut writes).retry_ns;
                if let Some(expires_in_ns) = expires_in_ns {
                    state.retry_ns = state.retry_ns.min(expires_in_ns.max(retry_ns));
                }
            }
        }
    }

    /// At least 1, because the override applies until an entry ends it.
    fn expires_in_ns(&self, charge: &Charge) -> Option<u64> {
        let Overridden::Object(id) = charge.resolved.overridden else { return None };
        let row = self.table.row(charge.policy).filter(|row| row.policy.enforcement == Enforcement::Enforce)?;
        let expires_at = self.overrides.in_force_for(row, id)?.expires_at?;
        Some(expires_at.0.saturating_sub(self.date.at(self.now)?.0).max(1))
    }
}
