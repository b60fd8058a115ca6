//! Cluster time: the only time the state machine knows.

use std::ops::Add;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// An instant of cluster time, in nanoseconds since the cluster was bootstrapped.
///
/// The leader stamps every batch. Applying it takes the maximum of the last stamp and the new one, so cluster time
/// never goes back. It has no relation to any wall clock. A `u64` of nanoseconds lasts 584 years.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterTime(pub u64);

impl ClusterTime {
    pub(crate) const NEVER: Self = Self(u64::MAX);

    pub(crate) fn after(self, ns: u64) -> Self {
        Self(self.0.saturating_add(ns))
    }

    /// The time since `earlier`; zero when that is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for ClusterTime {
    type Output = Self;

    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)))
    }
}
