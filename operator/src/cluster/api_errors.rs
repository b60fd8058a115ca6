//! Decides which errors of the API server the status reports: immediately those that a retry does not solve, and others
//! once they persist. A reported message stays the same for a while, because some messages differ at each attempt, for
//! example those of webhooks, and each would cause a write.

use std::time::{Duration, Instant};

use crate::error::Error;

/// Any error is reported after this time without a success.
const PERSISTENT_AFTER: Duration = Duration::from_secs(30);
/// After this time the reported message of a persistent error may change.
const MESSAGE_KEPT: Duration = Duration::from_mins(1);

/// The errors of one cluster since its last successful reconciliation.
#[derive(Default)]
pub struct ApiErrors(Option<ErrorStreak>);

/// The errors of one generation of the spec. For a new generation nothing is reported until it was tried.
struct ErrorStreak {
    generation: Option<i64>,
    since: Instant,
    /// The reported message, and when it was set.
    reported: Option<(String, Instant)>,
}

impl ApiErrors {
    /// Records an error. Returns the message to report, or `None` while the error may be temporary.
    pub fn failed(&mut self, error: &Error, generation: Option<i64>, now: Instant) -> Option<String> {
        let fresh = ErrorStreak { generation, since: now, reported: None };
        let mut failing = self.0.take().filter(|failing| failing.generation == generation).unwrap_or(fresh);
        if error.is_rejection() || now.duration_since(failing.since) >= PERSISTENT_AFTER {
            let message = error.short_message();
            let is_kept = |(kept, at): &(String, Instant)| *kept == message || now.duration_since(*at) < MESSAGE_KEPT;
            if !failing.reported.as_ref().is_some_and(is_kept) {
                failing.reported = Some((message, now));
            }
        }
        self.0 = Some(failing);
        self.reported(generation)
    }

    pub fn reported(&self, generation: Option<i64>) -> Option<String> {
        let failing = self.0.as_ref().filter(|failing| failing.generation == generation)?;
        failing.reported.as_ref().map(|(message, _)| message.clone())
    }

    /// Returns whether an error was reported, which must now be removed from the status.
    pub fn succeeded(&mut self) -> bool {
        self.0.take().is_some_and(|failing| failing.reported.is_some())
    }
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    fn error(code: u16, message: &str) -> Error {
        Error::api("applying Service shop/edge")(kube::Error::Api(Box::new(
            Status::failure(message, "").with_code(code),
        )))
    }

    fn at(start: Instant, seconds: u64) -> Instant {
        start + Duration::from_secs(seconds)
    }

    #[test]
    fn rejection_is_reported_immediately_and_other_errors_once_they_persist() {
        for (code, after) in [(403, 0), (422, 0), (400, 0), (409, 30), (410, 30), (429, 30), (500, 30), (503, 30)] {
            let mut errors = ApiErrors::default();
            let start = Instant::now();
            let mut reported = |second| errors.failed(&error(code, "no"), Some(1), at(start, second)).is_some();
            assert_eq!((reported(0), reported(29), reported(30)), (after == 0, after == 0, true), "{code}");
        }
    }

    #[test]
    fn owner_of_a_kind_that_was_just_installed_is_not_a_rejection() {
        let message = "services \"edge\" is forbidden: cannot set blockOwnerDeletion in this case because cannot find RESTMapping \
                       for APIVersion quorate.dev/v1alpha1 Kind RateLimitCluster: no matches for kind \"RateLimitCluster\"";
        let mut errors = ApiErrors::default();
        let start = Instant::now();
        assert_eq!(errors.failed(&error(403, message), Some(1), start), None);
        assert!(errors.failed(&error(403, message), Some(1), at(start, 30)).is_some());
    }

    #[test]
    fn rejection_with_a_new_message_is_reported_again_after_a_minute() {
        let mut errors = ApiErrors::default();
        let start = Instant::now();
        let mut reported = |second, message| errors.failed(&error(422, message), Some(1), at(start, second)).unwrap();
        let first = reported(0, "port 1");
        assert!(first.contains("applying Service shop/edge: port 1"), "{first}");
        assert_eq!((reported(1, "port 2"), reported(59, "port 3")), (first.clone(), first));
        assert!(reported(60, "port 4").contains("port 4"));
        assert!(reported(61, "port 5").contains("port 4"));
    }

    #[test]
    fn rejection_of_another_generation_is_not_reported_for_this_one() {
        let mut errors = ApiErrors::default();
        let start = Instant::now();
        errors.failed(&error(422, "no"), Some(1), start);
        assert_eq!((errors.reported(Some(1)).is_some(), errors.reported(Some(2))), (true, None));
        assert_eq!(errors.failed(&error(500, "hm"), Some(2), start), None);
        assert!(errors.failed(&error(422, "nor this"), Some(2), start).unwrap().contains("nor this"));
    }

    #[test]
    fn success_resets_the_errors_and_returns_whether_one_was_reported() {
        let mut errors = ApiErrors::default();
        assert!(!errors.succeeded());
        errors.failed(&error(500, "hm"), None, Instant::now());
        assert!(!errors.succeeded());
        errors.failed(&error(422, "no"), None, Instant::now());
        assert!(errors.succeeded() && !errors.succeeded());
    }
}
