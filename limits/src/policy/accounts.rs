//! What a policy says about accounts. Needs [`ACCOUNTS`](crate::base::level::ACCOUNTS).

use serde::{Deserialize, Serialize};

/// With these, the policy's `CalendarWindow` and `Balance` counters carry the names of their clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountOptions {
    /// The percentages at which an event is written, ascending, each 1 to [`Self::THRESHOLD_MAX`].
    pub thresholds: Vec<u16>,
    /// How many ended periods an account keeps, 1 to [`Self::KEEP_PERIODS_MAX`].
    pub keep_periods: u8,
}

impl AccountOptions {
    pub const THRESHOLDS_MAX: usize = 8;
    pub const THRESHOLD_MAX: u16 = 1000;
    pub const KEEP_PERIODS_DEFAULT: u8 = 2;
    pub const KEEP_PERIODS_MAX: u8 = 13;
    /// For how long accounts outlive their policy or limit, unless the policy says otherwise: 35 days.
    pub const KEEP_USE_NS: u64 = 35 * 24 * 3600 * 1_000_000_000;
}

impl Default for AccountOptions {
    fn default() -> Self {
        Self { thresholds: Vec::new(), keep_periods: Self::KEEP_PERIODS_DEFAULT }
    }
}
