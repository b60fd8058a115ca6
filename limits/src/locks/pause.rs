//! After a restore, clients may hold locks and slots that the state does not know. Nothing is granted until those have ended.

use serde::{Deserialize, Serialize};

use crate::base::time::ClusterTime;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pause {
    /// The longest time for which a lock or slot was ever granted or renewed, and the longest `lockDelay`.
    pub longest_ttl_ns: u64,
    pub longest_delay_ns: u64,
    /// No lock or slot is granted before.
    pub until: ClusterTime,
}

impl Pause {
    pub fn left_ns(self, now: ClusterTime) -> u64 {
        self.until.0.saturating_sub(now.0)
    }
}
