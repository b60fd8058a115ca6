//! Refuses what Redis would execute and Quorate does not. Many libraries catch such an error and then admit every request,
//! so each refusal must also reach the operator: through a metric, and a warning that names the client.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_node_platform::{Instant, Platform as _, Tokio};

use super::reply::ErrorText;
use crate::access::{Origin, PeerAddress};

/// The first word of the error. It is not `ERR`, for which phpredis returns `false` instead of throwing an exception.
pub(super) const CODE: &str = "UNSUPPORTED";
/// In each interval, the log gets one warning for each IP address and feature, and at most [`WARNINGS_MAX`].
const LOG_INTERVAL: Duration = Duration::from_mins(10);
const WARNINGS_MAX: usize = 50;

/// What a refused command needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Feature {
    Script,
    /// A value that is not an integer.
    Value,
    Database,
    /// A longer key, more keys, or a larger transaction.
    Size,
    /// The cluster has the feature once all members run this release.
    Upgrade,
    /// Any other command or option.
    Command,
}

/// The labels of the metric, by [`Feature`].
pub(super) const FEATURES: [&str; 6] = ["script", "value", "database", "size", "upgrade", "command"];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unsupported {
    pub feature: Feature,
    /// It is logged, so it contains no key and no value.
    pub error: ErrorText,
}

impl Unsupported {
    pub fn new(feature: Feature, message: impl Display) -> Self {
        Self { feature, error: format!("{CODE} {message}").into() }
    }

    /// It keeps the code that the older members answer with. A program that ignores their error must not begin to throw
    /// exceptions in the middle of an upgrade.
    pub fn until_upgrade(message: impl Display) -> Self {
        let error =
            format!("ERR {message}, because a member of this cluster runs an older release; upgrade all members");
        Self { feature: Feature::Upgrade, error: error.into() }
    }
}

/// The warnings of the current interval, for all connections.
#[derive(Default)]
pub(super) struct LoggedWarnings {
    since: Option<Instant<Tokio>>,
    logged: BTreeSet<(Option<IpAddr>, Feature)>,
}

impl LoggedWarnings {
    /// Returns whether the warning is due.
    fn insert(&mut self, client: Option<IpAddr>, feature: Feature) -> bool {
        if Tokio::is_due(&mut self.since, LOG_INTERVAL) {
            self.logged.clear();
        }
        self.logged.len() < WARNINGS_MAX && self.logged.insert((client, feature))
    }
}

/// Logs the refusals of one connection.
pub(super) struct RefusalLog {
    pub origin: Arc<Origin>,
    pub logged: Arc<Mutex<LoggedWarnings>>,
}

impl RefusalLog {
    /// For a connection that has no address.
    #[cfg(any(test, feature = "testing"))]
    pub fn local() -> Self {
        Self { origin: Arc::new(Origin { place: PeerAddress::Socket, certificate: None }), logged: Arc::default() }
    }

    pub fn warn(&self, Unsupported { feature, error }: &Unsupported, domain: &str) {
        let client = match self.origin.place {
            PeerAddress::Remote(address) => Some(address.ip()),
            PeerAddress::Socket => None,
        };
        if self.logged.lock().insert(client, *feature) {
            tracing::warn!(
                from = %self.origin,
                domain,
                feature = FEATURES[*feature as usize],
                "refused a command of a Redis client, which may now admit requests without a limit: {error}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_client_and_feature_is_logged_once_in_an_interval_up_to_a_maximum() {
        let mut warnings = LoggedWarnings::default();
        let mut is_due = |host: u8, feature| warnings.insert(Some(IpAddr::from([10, 0, 0, host])), feature);
        let features = [Feature::Script, Feature::Script, Feature::Value];
        assert_eq!(features.map(|feature| is_due(0, feature)), [true, false, true]);
        assert_eq!((1..=255).filter(|host| is_due(*host, Feature::Script)).count(), WARNINGS_MAX - 2);
        tokio::time::advance(LOG_INTERVAL).await;
        assert!(is_due(0, Feature::Script) && is_due(255, Feature::Script));
    }
}
