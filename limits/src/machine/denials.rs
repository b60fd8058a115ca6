//! Whether a node may repeat a denial without the log.

use super::StateMachine;
use crate::base::time::ClusterTime;
use crate::log::command::Charge;
use crate::log::outcome::Decision;

impl StateMachine {
    /// Whether this denial, which was [evaluated](Self::evaluate) at `now`, would change an account. It must then go through the log.
    pub fn denial_writes(&self, now: ClusterTime, charges: &[Charge], decision: &Decision) -> bool {
        let context = self.state.decision_context(now.max(self.state.now));
        !decision.admitted && self.has_counters() && !context.denied_accounts(charges, decision).is_empty()
    }
}
