//! What a change of the overrides needs to know of the other state.

use crate::base::date::Date;
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::tables::policy_table::PolicyTable;

/// The circumstances of a change.
#[derive(Clone, Copy)]
pub(crate) struct Moment<'a> {
    pub policies: &'a PolicyTable,
    pub now: ClusterTime,
    pub date: Option<Date>,
    /// As [`AccountClock::reached`](crate::tables::accounts::AccountClock::reached).
    pub reached: u64,
    pub level: Level,
}
