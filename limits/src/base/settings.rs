//! The settings that a cluster gets at its bootstrap.

use serde::{Deserialize, Serialize};

/// The settings of a cluster. They are set at the bootstrap, and part of the state. Before it they are all 0.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The key of the hash that identifies counters, so that nobody can search for two clients with the same hash.
    pub secret: [u8; 16],
    /// Maximum number of counters, at about 80 bytes each. A counter that takes more memory counts as several. Each
    /// policy has a share of them. [`Command::SetCountersMax`](crate::Command::SetCountersMax) changes it.
    pub counters_max: u64,
}

impl Settings {
    pub fn is_bootstrapped(&self) -> bool {
        self.counters_max > 0
    }

    /// The default maximum number of counters, which take about 320 MB.
    pub const COUNTERS_MAX_DEFAULT: u64 = 4_000_000;
    /// The valid values of `counters_max`: from one for each of four policies to about 80 GB.
    pub const COUNTERS_MAX_RANGE: std::ops::RangeInclusive<u64> = 4..=1_000_000_000;
}

impl std::fmt::Debug for Settings {
    /// Leaves out the secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Settings").field("counters_max", &self.counters_max).finish_non_exhaustive()
    }
}
