//! The operator's Prometheus metrics. Names never change once released. `make generate` writes
//! docs/reference/metrics.md from their help texts.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use parking_lot::Mutex;
use prometheus::core::Collector;
use prometheus::{
    Encoder as _, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry, TextEncoder,
};
use quorate_crds::cluster::CLUSTER_KIND;
use quorate_crds::cluster_backup::BackupStatus;
use quorate_crds::{RateLimitClusterStatus, Reason};

/// Upper bounds in seconds, for reads only, for reads and writes, and for nodes that do not respond.
const RECONCILE_BUCKETS: [f64; 10] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];
/// Upper bounds in seconds, around the target of one second.
const SPREAD_BUCKETS: [f64; 9] = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

/// A kind of object, and a name for the objects whose conditions are counted together.
type Group = (&'static str, String);
type ConditionCounts = BTreeMap<(String, String), usize>;

pub struct Metrics {
    registered: Registered,
    reconciles: HistogramVec,
    errors: IntCounterVec,
    pub leading: IntGauge,
    objects: IntGaugeVec,
    clusters: IntGaugeVec,
    backup_success: IntGaugeVec,
    backup_failing: IntGaugeVec,
    claim_deleted: IntGaugeVec,
    restore_time: IntGaugeVec,
    policy_pushes: IntCounterVec,
    pub policy_spread: Histogram,
    pub policy_status_writes: IntCounter,
    override_batches: IntCounterVec,
    pub override_status_writes: IntCounter,
    binding_pushes: IntCounterVec,
    pub binding_status_writes: IntCounter,
    gateway_writes: IntCounterVec,
    unenforced_bindings: IntGaugeVec,
    unverified_bindings: IntGaugeVec,
    dropped_log_lines: IntCounter,
    /// The conditions of all objects, by type and status.
    conditions: Mutex<HashMap<Group, ConditionCounts>>,
}

impl Metrics {
    #[allow(clippy::too_many_lines, reason = "it is the table of all metrics")]
    pub fn new() -> prometheus::Result<Self> {
        let mut all = Registered::default();
        let reconciles = HistogramOpts::new(
            "quorate_operator_reconcile_seconds",
            "Time to reconcile one object. `controller` is `cluster`, `policy` or `gateway`. `policy` also sends \
             overrides and bindings to the nodes. `gateway` handles the routes of all bindings at once.",
        )
        .buckets(RECONCILE_BUCKETS.to_vec());
        let spread = HistogramOpts::new(
            "quorate_operator_policy_spread_seconds",
            "Propagation time: from sending a set of policies until every live member has applied it.",
        )
        .buckets(SPREAD_BUCKETS.to_vec());
        let build =
            all.gauges("quorate_operator_build_info", "Always 1. `version` is that of the operator.", &["version"])?;
        build.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        Ok(Self {
            reconciles: all.add(HistogramVec::new(reconciles, &["controller"])?)?,
            errors: all.counters(
                "quorate_operator_errors_total",
                "Reads and writes that failed and were retried.",
                &["controller", "reason"],
            )?,
            leading: all.add(IntGauge::new("quorate_operator_leading", "1 while this operator holds the Lease.")?)?,
            objects: all.gauges(
                "quorate_operator_objects",
                "Objects by condition and status. `Enforced` is not counted for disabled or expired objects.",
                &["kind", "condition", "status"],
            )?,
            clusters: all.gauges(
                "quorate_operator_cluster_condition",
                "1 if the RateLimitCluster (`namespace/name`) has this condition; 0 if it does not, or if that is \
                 unknown. See docs/reference/conditions.md.",
                &["cluster", "condition"],
            )?,
            backup_success: all.gauges(
                "quorate_operator_backup_last_success_timestamp_seconds",
                "When the last successful scheduled backup ended; 0 before the first one. See \
                 docs/guides/backup.md#schedule-backups.",
                &["cluster"],
            )?,
            backup_failing: all.gauges(
                "quorate_operator_backup_failing",
                "1 while the condition `BackedUp` is `False`: the last backup has failed, backups are overdue, or none \
                 can be scheduled.",
                &["cluster"],
            )?,
            claim_deleted: all.gauges(
                "quorate_operator_claim_deleted",
                "1 while the cluster reports `ClaimDeleted`: a member loses its data when its pod stops.",
                &["cluster"],
            )?,
            restore_time: all.gauges(
                "quorate_operator_restore_timestamp_seconds",
                "When the cluster was restored from a backup; 0 if it never was.",
                &["cluster"],
            )?,
            policy_pushes: all.counters(
                "quorate_operator_policy_pushes_total",
                "Sets of policies sent to clusters. `result` is `taken` (accepted), `again` (retried, because the \
                 cluster rejected some of the policies, or its policies changed concurrently) or `failed`.",
                &["result"],
            )?,
            policy_spread: all.add(Histogram::with_opts(spread)?)?,
            policy_status_writes: all
                .counter("quorate_operator_policy_status_writes_total", "Status updates of QuotaPolicies.")?,
            override_batches: all.counters(
                "quorate_operator_override_batches_total",
                "Batches of overrides sent to clusters. `result` is `taken`, `refused` or `failed`.",
                &["result"],
            )?,
            override_status_writes: all
                .counter("quorate_operator_override_status_writes_total", "Status updates of QuotaOverrides.")?,
            binding_pushes: all.counters(
                "quorate_operator_binding_pushes_total",
                "Sets of bindings sent to clusters. `result` is `taken`, `refused` or `failed`.",
                &["result"],
            )?,
            binding_status_writes: all
                .counter("quorate_operator_binding_status_writes_total", "Status updates of QuotaBindings.")?,
            gateway_writes: all.counters(
                "quorate_operator_gateway_writes_total",
                "Writes of the objects that configure Envoy Gateway. `verb` is `create`, `update` or `delete`.",
                &["kind", "verb"],
            )?,
            unverified_bindings: all.gauges(
                "quorate_operator_binding_unverified",
                "1 while the QuotaBinding (`namespace/name`) is enforced, but has `Verified=False`. Other bindings have no series.",
                &["binding"],
            )?,
            unenforced_bindings: all.gauges(
                "quorate_operator_binding_not_enforced",
                "1 while the QuotaBinding (`namespace/name`) has `Enforced=False`. Other bindings have no series.",
                &["binding"],
            )?,
            dropped_log_lines: all.counter(
                "quorate_operator_log_lines_dropped_total",
                "Log lines that were dropped, because standard error was not read or could not be written. See \
                 docs/guides/runbook.md#log-lines-are-dropped.",
            )?,
            conditions: Mutex::default(),
            registered: all,
        })
    }

    /// Every metric, including those that a scrape omits because they have no sample.
    pub fn collectors(&self) -> &[Box<dyn Collector>] {
        &self.registered.collectors
    }

    /// Records that a set of policies was sent; `result` is `taken`, `again` or `failed`.
    pub fn policies_pushed(&self, result: &str) {
        self.policy_pushes.with_label_values(&[result]).inc();
    }

    /// Records that a batch of overrides was sent; `result` is `taken`, `refused` or `failed`.
    pub fn overrides_pushed(&self, result: &str) {
        self.override_batches.with_label_values(&[result]).inc();
    }

    /// Records that a set of bindings was sent; `result` is `taken`, `refused` or `failed`.
    pub fn bindings_pushed(&self, result: &str) {
        self.binding_pushes.with_label_values(&[result]).inc();
    }

    pub fn gateway_object_written(&self, kind: &str, verb: &str) {
        self.gateway_writes.with_label_values(&[kind, verb]).inc();
    }

    /// Replaces all series.
    pub fn set_binding_problems(&self, unenforced: &[String], unverified: &[String]) {
        // A scrape holds this lock, and must not see the gap.
        let _scrapes = self.conditions.lock();
        for (gauge, bindings) in [(&self.unenforced_bindings, unenforced), (&self.unverified_bindings, unverified)] {
            gauge.reset();
            for binding in bindings {
                gauge.with_label_values(&[binding]).set(1);
            }
        }
    }

    pub fn reconciled(&self, controller: &str, took: Duration) {
        self.reconciles.with_label_values(&[controller]).observe(took.as_secs_f64());
    }

    pub fn failed(&self, controller: &str, reason: &str) {
        self.errors.with_label_values(&[controller, reason]).inc();
    }

    /// Replaces the conditions of one object.
    pub fn set_conditions<'a>(
        &self,
        kind: &'static str,
        group: String,
        conditions: impl IntoIterator<Item = &'a Condition>,
    ) {
        let pairs = conditions.into_iter().map(|c| ((c.type_.clone(), c.status.clone()), 1)).collect();
        self.conditions.lock().insert((kind, group), pairs);
    }

    /// Replaces the conditions of all objects of a kind.
    pub fn set_condition_counts(&self, kind: &'static str, counts: ConditionCounts) {
        self.conditions.lock().insert((kind, String::new()), counts);
    }

    /// `None` removes the series of a cluster.
    pub fn set_backups(&self, cluster: &str, status: Option<&BackupStatus>, is_failing: bool) {
        let success = status.map(|status| status.last_success_time.as_ref().map_or(0, |time| time.0.as_second()));
        set_series(&self.backup_success, cluster, success);
        set_series(&self.backup_failing, cluster, status.map(|_| is_failing.into()));
    }

    /// Records whether a cluster is about to lose data, and when a backup has replaced it. `None` removes its series.
    pub fn set_data_loss(&self, cluster: &str, status: Option<&RateLimitClusterStatus>) {
        let is_deleted =
            status.map(|status| status.conditions.iter().any(|it| it.reason == Reason::ClaimDeleted.as_str()));
        set_series(&self.claim_deleted, cluster, is_deleted.map(i64::from));
        let restored = status.map(|status| status.restore.as_ref()?.completion_time.as_ref());
        set_series(&self.restore_time, cluster, restored.map(|time| time.map_or(0, |time| time.0.as_second())));
    }

    /// Removes a group whose objects no longer exist.
    pub fn forget(&self, kind: &'static str, group: String) {
        self.conditions.lock().remove(&(kind, group));
    }

    pub fn text(&self) -> prometheus::Result<Vec<u8>> {
        let conditions = self.conditions.lock();
        let mut counts: BTreeMap<(&str, &str, &str), i64> = BTreeMap::new();
        self.clusters.reset();
        for ((kind, group), pairs) in conditions.iter() {
            for ((condition, status), count) in pairs {
                if *kind == CLUSTER_KIND {
                    self.clusters.with_label_values(&[group, condition]).set((status == "True").into());
                }
                *counts.entry((*kind, condition.as_str(), status.as_str())).or_default() +=
                    i64::try_from(*count).unwrap_or(0);
            }
        }
        self.objects.reset();
        for ((kind, condition, status), count) in counts {
            self.objects.with_label_values(&[kind, condition, status]).set(count);
        }
        // The operator has no audit log. The lock of `conditions` keeps two scrapes from adding the same lines.
        self.dropped_log_lines.inc_by(quorate_logging::dropped().other.saturating_sub(self.dropped_log_lines.get()));
        let mut text = Vec::new();
        TextEncoder::new().encode(&self.registered.registry.gather(), &mut text)?;
        Ok(text)
    }
}

/// `None` removes the series.
fn set_series(gauge: &IntGaugeVec, cluster: &str, value: Option<i64>) {
    match value {
        Some(value) => gauge.with_label_values(&[cluster]).set(value),
        // It is an error if the series does not exist.
        None => drop(gauge.remove_label_values(&[cluster])),
    }
}

/// A registry and its metrics, which the registry itself does not list.
#[derive(Default)]
struct Registered {
    registry: Registry,
    collectors: Vec<Box<dyn Collector>>,
}

impl Registered {
    fn add<C: Collector + Clone + 'static>(&mut self, metric: C) -> prometheus::Result<C> {
        self.registry.register(Box::new(metric.clone()))?;
        self.collectors.push(Box::new(metric.clone()));
        Ok(metric)
    }

    fn counter(&mut self, name: &str, help: &str) -> prometheus::Result<IntCounter> {
        self.add(IntCounter::new(name, help)?)
    }

    fn counters(&mut self, name: &str, help: &str, labels: &[&str]) -> prometheus::Result<IntCounterVec> {
        self.add(IntCounterVec::new(Opts::new(name, help), labels)?)
    }

    fn gauges(&mut self, name: &str, help: &str, labels: &[&str]) -> prometheus::Result<IntGaugeVec> {
        self.add(IntGaugeVec::new(Opts::new(name, help), labels)?)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use k8s_openapi::jiff::Timestamp;
    use quorate_crds::conditions::{Finding, set_condition};
    use quorate_crds::{ConditionStatus, ConditionType, Reason};

    use super::*;

    fn text(metrics: &Metrics) -> String {
        String::from_utf8(metrics.text().unwrap()).unwrap()
    }

    fn ready(status: ConditionStatus, reason: Reason) -> Vec<Condition> {
        let mut conditions = Vec::new();
        let finding = Finding { condition: ConditionType::Ready, status, reason, message: String::new() };
        set_condition(&mut conditions, &finding, None, &Time(Timestamp::UNIX_EPOCH));
        conditions
    }

    #[test]
    fn objects_are_counted_by_their_current_conditions() {
        let metrics = Metrics::new().unwrap();
        let line = |status: &str, count: usize| {
            format!(
                r#"quorate_operator_objects{{condition="Ready",kind="RateLimitCluster",status="{status}"}} {count}"#
            )
        };
        for name in ["a/edge", "b/edge"] {
            let serving = ready(ConditionStatus::True, Reason::Serving);
            metrics.set_conditions("RateLimitCluster", name.to_owned(), &serving);
        }
        assert!(text(&metrics).contains(&line("True", 2)));
        let of_cluster = r#"quorate_operator_cluster_condition{cluster="b/edge",condition="Ready"} 1"#;
        assert!(text(&metrics).contains(of_cluster));
        let leaderless = ready(ConditionStatus::False, Reason::NoLeader);
        metrics.set_conditions("RateLimitCluster", "a/edge".to_owned(), &leaderless);
        let now = text(&metrics);
        assert!(now.contains(&line("True", 1)) && now.contains(&line("False", 1)), "{now}");
        metrics.forget("RateLimitCluster", "a/edge".to_owned());
        assert!(!text(&metrics).contains("False"));
    }

    #[test]
    fn scrape_has_exactly_the_listed_metrics() {
        let metrics = Metrics::new().unwrap();
        // Metrics with labels appear only once a label value was used.
        metrics.reconciled("cluster", Duration::ZERO);
        metrics.failed("cluster", "Conflict");
        metrics.policies_pushed("taken");
        metrics.overrides_pushed("taken");
        metrics.bindings_pushed("taken");
        metrics.set_binding_problems(&["a/b".to_owned()], &["a/c".to_owned()]);
        metrics.gateway_object_written("ReferenceGrant", "create");
        metrics.set_data_loss("a/b", Some(&RateLimitClusterStatus::default()));
        metrics.set_backups("a/b", Some(&BackupStatus::default()), false);
        metrics.set_conditions("RateLimitCluster", "a/b".to_owned(), &ready(ConditionStatus::True, Reason::Serving));
        let text = text(&metrics);
        let names: BTreeSet<_> = text.lines().filter_map(|l| l.strip_prefix("# TYPE ")?.split(' ').next()).collect();
        let listed = metrics.collectors().iter().flat_map(|collector| collector.desc());
        assert_eq!(names, listed.map(|metric| metric.fq_name.as_str()).collect());
    }
}
