//! The operator's Prometheus metrics. Names never change once released; docs/reference/operator.md lists them.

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

/// Upper bounds in seconds, for reads only, for reads and writes, and for nodes that do not respond.
const RECONCILE_BUCKETS: [f64; 10] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];
/// Upper bounds in seconds, around the target of one second.
const SPREAD_BUCKETS: [f64; 9] = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

/// A kind of object, and a name for the objects whose conditions are counted together.
type Group = (&'static str, String);
type ConditionCounts = BTreeMap<(String, String), usize>;

pub struct Metrics {
    registry: Registry,
    reconciles: HistogramVec,
    errors: IntCounterVec,
    pub leading: IntGauge,
    objects: IntGaugeVec,
    clusters: IntGaugeVec,
    backup_success: IntGaugeVec,
    backup_failing: IntGaugeVec,
    policy_pushes: IntCounterVec,
    pub policy_spread: Histogram,
    pub policy_status_writes: IntCounter,
    override_batches: IntCounterVec,
    pub override_status_writes: IntCounter,
    binding_pushes: IntCounterVec,
    pub binding_status_writes: IntCounter,
    gateway_writes: IntCounterVec,
    /// The conditions of all objects, by type and status.
    conditions: Mutex<HashMap<Group, ConditionCounts>>,
}

impl Metrics {
    pub fn new() -> prometheus::Result<Self> {
        let registry = Registry::new();
        let counter = |name: &str, help: &str, labels: &[&str]| {
            register(&registry, IntCounterVec::new(Opts::new(name, help), labels)?)
        };
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            register(&registry, IntGaugeVec::new(Opts::new(name, help), labels)?)
        };
        let reconciles = HistogramOpts::new("quorate_operator_reconcile_seconds", "Time to reconcile one object.")
            .buckets(RECONCILE_BUCKETS.to_vec());
        let spread = HistogramOpts::new(
            "quorate_operator_policy_spread_seconds",
            "Time from sending a set of policies until every live member enforced it.",
        )
        .buckets(SPREAD_BUCKETS.to_vec());
        let build =
            gauge("quorate_operator_build_info", "Always 1. The label is the operator's version.", &["version"])?;
        build.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        Ok(Self {
            reconciles: register(&registry, HistogramVec::new(reconciles, &["controller"])?)?,
            errors: counter(
                "quorate_operator_errors_total",
                "Reads and writes that failed and were retried.",
                &["controller", "reason"],
            )?,
            leading: register(
                &registry,
                IntGauge::new("quorate_operator_leading", "1 while this operator holds the lease.")?,
            )?,
            objects: gauge(
                "quorate_operator_objects",
                "Objects by the status of their conditions.",
                &["kind", "condition", "status"],
            )?,
            clusters: gauge(
                "quorate_operator_cluster_condition",
                "1 if the RateLimitCluster has this condition, 0 if not or if it is unknown.",
                &["cluster", "condition"],
            )?,
            backup_success: gauge(
                "quorate_operator_backup_last_success_timestamp_seconds",
                "When the last successful backup ended; 0 before the first one.",
                &["cluster"],
            )?,
            backup_failing: gauge(
                "quorate_operator_backup_failing",
                "1 if the last backup has failed, backups are overdue, or none can be scheduled.",
                &["cluster"],
            )?,
            policy_pushes: counter(
                "quorate_operator_policy_pushes_total",
                "Sets of policies sent to clusters, by result.",
                &["result"],
            )?,
            policy_spread: register(&registry, Histogram::with_opts(spread)?)?,
            policy_status_writes: register(
                &registry,
                IntCounter::new("quorate_operator_policy_status_writes_total", "Status updates of QuotaPolicies.")?,
            )?,
            override_batches: counter(
                "quorate_operator_override_batches_total",
                "Batches of overrides sent to clusters, by result.",
                &["result"],
            )?,
            override_status_writes: register(
                &registry,
                IntCounter::new("quorate_operator_override_status_writes_total", "Status updates of QuotaOverrides.")?,
            )?,
            binding_pushes: counter(
                "quorate_operator_binding_pushes_total",
                "Sets of bindings sent to clusters, by result.",
                &["result"],
            )?,
            binding_status_writes: register(
                &registry,
                IntCounter::new("quorate_operator_binding_status_writes_total", "Status updates of QuotaBindings.")?,
            )?,
            gateway_writes: counter(
                "quorate_operator_gateway_writes_total",
                "Objects for gateways that were created, updated or deleted.",
                &["kind", "verb"],
            )?,
            conditions: Mutex::default(),
            registry,
        })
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
        let failing = status.map(|_| is_failing.into());
        for (gauge, value) in [(&self.backup_success, success), (&self.backup_failing, failing)] {
            match value {
                Some(value) => gauge.with_label_values(&[cluster]).set(value),
                // It is an error if the cluster never had backups.
                None => drop(gauge.remove_label_values(&[cluster])),
            }
        }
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
        let mut text = Vec::new();
        TextEncoder::new().encode(&self.registry.gather(), &mut text)?;
        Ok(text)
    }
}

fn register<C: Collector + Clone + 'static>(registry: &Registry, metric: C) -> prometheus::Result<C> {
    registry.register(Box::new(metric.clone()))?;
    Ok(metric)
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
    fn every_metric_is_documented() {
        let metrics = Metrics::new().unwrap();
        // Metrics with labels appear only once a label value was used.
        metrics.reconciled("cluster", Duration::ZERO);
        metrics.failed("cluster", "Conflict");
        metrics.policies_pushed("taken");
        metrics.overrides_pushed("taken");
        metrics.bindings_pushed("taken");
        metrics.gateway_object_written("ReferenceGrant", "create");
        metrics.set_backups("a/b", Some(&BackupStatus::default()), false);
        metrics.set_conditions("RateLimitCluster", "a/b".to_owned(), &ready(ConditionStatus::True, Reason::Serving));
        let text = text(&metrics);
        let names: BTreeSet<_> = text.lines().filter_map(|l| l.strip_prefix("# TYPE ")?.split(' ').next()).collect();
        let row = |line: &'static str| {
            line.strip_prefix("| `").filter(|l| l.starts_with("quorate_"))?.split(['`', '{']).next()
        };
        let page = include_str!("../../docs/reference/operator.md");
        assert_eq!(page.lines().filter_map(row).collect::<BTreeSet<_>>(), names, "docs/reference/operator.md");
    }
}
