//! Starts the [blocks] of a decision.

use super::Ledger;
use crate::decide::DecisionContext;
use crate::log::command::Charge;
use crate::log::outcome::Decision;
use crate::tables::blocks;

impl Ledger<'_> {
    /// Writes the blocks, and shows them in the decision. Each counter has reserved the room for its block.
    #[cold]
    pub(super) fn start_blocks(&mut self, charges: &[Charge], decision: &mut Decision, is_partial: bool) {
        let mut started = blocks::started_by(decision, charges, &self.state.table, &self.state.overrides);
        if started.is_empty() {
            return;
        }
        // A shadow policy that has something left would have granted a part.
        started.retain(|_, block| !is_partial || block.remaining == 0);
        for (id, block) in &started {
            self.state.counters.put_block(id.of_block(), block.policy, self.state.now.after(block.duration_ns));
        }
        let counters = charges.iter().flat_map(|charge| charge.counters.iter().map(move |id| (charge, id)));
        for ((charge, id), state) in counters.zip(&mut decision.limits) {
            if let Some(block) = started.get(id) {
                *state = blocks::blocked(*state, block.duration_ns, blocks::denies(charge));
            }
        }
        // A block may outlast an override, and other limits apply by then.
        if !decision.admitted {
            let forgoes_overdraft = is_partial && charges.iter().any(|charge| charge.hits > 0);
            let context = DecisionContext { forgoes_overdraft, ..self.state.decision_context(self.state.now) };
            context.retry_after_expiry(charges, &mut decision.limits);
        }
    }
}
