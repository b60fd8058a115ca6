//! When to reconcile a cluster again. Changes of watched objects and of the polled leader trigger it earlier.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant, SystemTime};

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use quorate_crds::RateLimitClusterStatus;
use quorate_crds::conditions::Grace;

use super::plan::Step;
use crate::names::ClusterKey;

/// After a successful step.
pub const AFTER_STEP: Duration = Duration::from_millis(200);
/// While an operation is in progress or waits for something.
pub const WAITING: Duration = Duration::from_secs(1);
/// The same, after a long time without changes.
const WAITING_MAX: Duration = Duration::from_secs(10);
/// The average while the cluster matches its spec. Only Secrets and the bootstrap record depend on it: they are not
/// watched, because that needs the permission to read all of them.
const STEADY: Duration = Duration::from_mins(10);
/// The maximum if somebody else writes the Secret with the certificate, for example to replace a leaked key.
pub const OTHER_ISSUER: Duration = Duration::from_mins(1);
/// After the first error. The delay doubles with each further error, up to [`FAILED_MAX`].
const FAILED: Duration = Duration::from_secs(1);
const FAILED_MAX: Duration = Duration::from_mins(1);

/// The delay while nothing is to be done: 50 to 150 % of [`STEADY`], depending on the name, so that clusters are not
/// reconciled together. It is shorter if the nodes' certificate `expires` soon, because other issuers may renew hourly.
pub fn at_rest(key: &ClusterKey, expires: Option<SystemTime>) -> Duration {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    let delay = STEADY / 2 + Duration::from_secs(hasher.finish() % STEADY.as_secs());
    let left = expires.map(|expires| expires.duration_since(SystemTime::now()).unwrap_or_default());
    left.map_or(delay, |left| (left / 10).clamp(WAITING_MAX, delay))
}

/// The delay after which the problem in this status becomes `Stalled`; the maximum if there is none.
pub fn until_stalled(status: &RateLimitClusterStatus, now: Timestamp) -> Duration {
    let end = Grace::of(&status.conditions, status.observed_generation).end();
    end.map_or(Duration::MAX, |end| Duration::from_secs((end - now.as_second()).max(1).unsigned_abs()))
}

#[derive(Debug, Default)]
pub struct Requeue {
    /// When the cluster's status or its pods last changed.
    changed: Option<Instant>,
    /// The name and the resource version of each pod.
    pods: Vec<(Option<String>, Option<String>)>,
    last_step: Option<Step>,
    /// The number of errors since the last success.
    errors: u32,
}

impl Requeue {
    pub fn changed(&mut self, now: Instant) {
        self.changed = Some(now);
    }

    /// Records the cluster's pods. A pod that has just started will respond soon, and no watch reports that.
    pub fn observed_pods(&mut self, pods: &[Pod], now: Instant) {
        let version = |pod: &Pod| (pod.metadata.name.clone(), pod.metadata.resource_version.clone());
        let pods: Vec<_> = pods.iter().map(version).collect();
        if self.changed.is_none() || self.pods != pods {
            (self.pods, self.changed) = (pods, Some(now));
        }
    }

    /// The delay while the cluster waits for something: a quarter of the time since the last change. So a result is
    /// noticed soon, and a cluster that waits for days causes little load.
    pub fn waiting(&self, now: Instant) -> Duration {
        self.changed.map_or(WAITING, |changed| (now.duration_since(changed) / 4).clamp(WAITING, WAITING_MAX))
    }

    /// The delay after a step. If the same step is repeated, its effect has not been observed yet.
    pub fn after_step(&mut self, step: &Step, now: Instant) -> Duration {
        let is_repeated = self.last_step.replace(step.clone()).as_ref() == Some(step);
        if is_repeated { self.waiting(now) } else { AFTER_STEP }
    }

    pub fn after_error(&mut self) -> Duration {
        let delay = (FAILED * 2_u32.saturating_pow(self.errors)).min(FAILED_MAX);
        self.errors = self.errors.saturating_add(1).min(16);
        // Spread retries, so that clusters that failed together are not always retried together.
        delay.mul_f64(rand::random_range(0.8..1.2))
    }

    /// Records a success, so that the delay after the next error is short again.
    pub fn succeeded(&mut self) {
        self.errors = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_without_changes_is_reconciled_less_often_up_to_a_bound() {
        let mut requeue = Requeue::default();
        let start = Instant::now();
        requeue.changed(start);
        let delays = [0, 3, 8, 20, 40, 4000].map(|s| requeue.waiting(start + Duration::from_secs(s)).as_secs());
        assert_eq!(delays, [1, 1, 2, 5, 10, 10]);
        requeue.changed(start + Duration::from_secs(4000));
        assert_eq!(requeue.waiting(start + Duration::from_secs(4001)), WAITING);
        assert_eq!(Requeue::default().waiting(start), WAITING);
    }

    #[test]
    fn cluster_at_rest_is_reconciled_well_before_its_certificate_expires() {
        let key = ClusterKey { namespace: "shop".to_owned(), name: "edge".to_owned() };
        let delay = |minutes| at_rest(&key, Some(SystemTime::now() + Duration::from_mins(minutes)));
        assert_eq!(delay(24 * 60), at_rest(&key, None));
        assert!((Duration::from_mins(1)..=Duration::from_mins(2)).contains(&delay(20)));
        assert_eq!(delay(0), WAITING_MAX);
    }

    #[test]
    fn changed_pod_counts_as_a_change() {
        let mut requeue = Requeue::default();
        let start = Instant::now();
        let mut after = |version: &str, second| {
            let mut pod = Pod::default();
            pod.metadata.resource_version = Some(version.to_owned());
            let now = start + Duration::from_secs(second);
            requeue.observed_pods(&[pod], now);
            requeue.waiting(now).as_secs()
        };
        assert_eq!([after("1", 0), after("1", 8), after("2", 20), after("2", 40)], [1, 2, 1, 5]);
    }

    #[test]
    fn repeated_step_is_followed_by_a_longer_delay() {
        let mut requeue = Requeue::default();
        let now = Instant::now();
        let one = Step::Decommission { id: 1 };
        let other = Step::Decommission { id: 2 };
        let delays = [&one, &one, &other, &one].map(|step| requeue.after_step(step, now));
        assert_eq!(delays, [AFTER_STEP, WAITING, AFTER_STEP, AFTER_STEP]);
    }

    #[test]
    fn cluster_that_fails_again_waits_longer_up_to_a_bound() {
        let mut requeue = Requeue::default();
        let delays: Vec<_> = (0..20).map(|_| requeue.after_error()).collect();
        assert!(delays[0] < FAILED * 2 && delays[3] > FAILED * 6, "{delays:?}");
        assert!(delays.iter().all(|delay| *delay <= FAILED_MAX.mul_f64(1.2)));
        assert!(Requeue::default().after_error() < FAILED * 2, "other clusters are not affected");
        requeue.succeeded();
        assert!(requeue.after_error() < FAILED * 2);
    }
}
