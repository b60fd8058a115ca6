//! Lets tests check the indexes and the accounting of memory. Built only with the feature `testing`.

use super::StateMachine;

impl StateMachine {
    /// The first table whose indexes differ from those of `rebuilt`, which was restored from a snapshot of this state.
    pub fn stale_index(&self, rebuilt: &Self) -> Option<&'static str> {
        let own = &self.state;
        let other = &rebuilt.state;
        let tables = [
            ("policies", own.table == other.table || !own.level.traces_refunds()),
            ("overrides", own.overrides == other.overrides),
            ("bindings", own.bindings == other.bindings),
            ("counters", own.counters.weighs_like(&other.counters)),
            ("reservations", own.reservations == other.reservations),
            ("withdrawals", own.withdrawals == other.withdrawals),
            ("queues for slots", own.slot_queues == other.slot_queues),
            ("events", own.events == other.events),
            ("statements", own.statements == other.statements),
            ("ids of reports", own.report_ids == other.report_ids),
            ("locks", own.locks == other.locks),
        ];
        tables.into_iter().find(|(_, is_equal)| !is_equal).map(|(name, _)| name)
    }

    /// The memory that reservations, idempotency records and locks count against their bounds, in bytes.
    pub fn counted_bytes(&self) -> u64 {
        self.state.reservations.counted_bytes() + self.state.locks.counted_bytes()
    }
}
