//! Counts answers that do not match their request. Each is a bug, here or on the leader, and must not look like
//! overload.

use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};

use tracing::error;

use crate::admission::UnavailableReason;

/// The number of characters of such an answer that are logged.
const SHOWN_CHARACTERS_MAX: usize = 256;

#[derive(Debug, Default)]
pub struct Unexpected(AtomicU64);

impl Unexpected {
    /// Logs and counts such an answer. The reason is always [`UnavailableReason::Internal`].
    pub fn note(&self, asked: &str, answer: &impl Debug) -> UnavailableReason {
        self.0.fetch_add(1, Ordering::Relaxed);
        let answer: String = format!("{answer:?}").chars().take(SHOWN_CHARACTERS_MAX).collect();
        error!("asked {asked}, the cluster answered {answer}: this is a bug, please report it");
        UnavailableReason::Internal
    }

    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unexpected_outcome_is_counted_and_reported_as_a_bug_not_as_load() {
        let unexpected = Unexpected::default();
        let reason = unexpected.note("for a decision", &"x".repeat(10_000));
        assert_eq!((reason, unexpected.count()), (UnavailableReason::Internal, 1));
        assert!(reason.may_have_taken_effect(), "its effect is unknown");
        assert!(reason.to_string().contains("bug"), "{reason}");
    }
}
