//! Applies the stored [blocks] to the states of limits.

use super::{ChargedLimit, DecisionContext};
use crate::log::command::CounterId;
use crate::log::outcome::LimitState;
use crate::policy::{Limit, PolicyId};
use crate::tables::blocks;

impl DecisionContext<'_> {
    /// A block has no effect while its limit lacks `blockFor`.
    pub(super) fn blocked_ns(&self, policy: PolicyId, limit: &Limit, id: CounterId) -> Option<u64> {
        let row = self.table.row(policy).filter(|row| row.has_lockout)?;
        row.policy.limits.iter().find(|plain| plain.block_ns > 0 && plain.name == limit.name)?;
        blocks::left_ns(self.counters, id, policy, self.now)
    }

    /// Corrects the state of a limit that was evaluated as if it had no block.
    #[cold]
    pub(super) fn apply_block(&self, charged: ChargedLimit<'_>, state: &mut LimitState) {
        let ChargedLimit { charge, limit, id, .. } = charged;
        let Some(left_ns) = self.blocked_ns(charge.policy, limit, id) else { return };
        let denies = blocks::denies(charge);
        let counted = if denies && !state.exceeded { self.hits_state(charge, limit, id, None) } else { *state };
        *state = blocks::blocked(counted, left_ns, denies);
    }
}
