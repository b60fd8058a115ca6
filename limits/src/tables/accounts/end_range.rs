//! A span of time, by which periods are selected.

use serde::{Deserialize, Serialize};

/// Ends of periods, in seconds. It includes both bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct EndRange {
    pub first: u64,
    pub last: u64,
}

impl EndRange {
    pub fn only(end: u64) -> Self {
        Self { first: end, last: end }
    }

    /// The ends that are later than `after`, and not later than `by`.
    pub fn between(after: u64, by: u64) -> Self {
        Self { first: after.saturating_add(1), last: by }
    }

    pub fn contains(self, end: u64) -> bool {
        (self.first..=self.last).contains(&end)
    }

    pub fn meets(self, other: Self) -> bool {
        self.first.max(other.first) <= self.last.min(other.last)
    }

    /// The ends that both have. There may be none.
    pub fn common(self, other: Self) -> Self {
        Self { first: self.first.max(other.first), last: self.last.min(other.last) }
    }

    /// The smallest range that has both.
    pub fn merged(self, other: Self) -> Self {
        Self { first: self.first.min(other.first), last: self.last.max(other.last) }
    }
}
