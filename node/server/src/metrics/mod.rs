//! The Prometheus metrics of a node. Their names are stable once released; [`described`] has them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use prometheus::core::Collector;
use prometheus::proto::{Metric, MetricFamily};
use prometheus::{Gauge, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry, TextEncoder};
use quorate_api::http::policy_ref;
use quorate_api::usage::DeniedAnswer;
use quorate_limits::Algorithm;
use quorate_node_network::gossip;
use quorate_node_replica::node::Figures;

use self::by_policy::{LABELLED_LIMITS_MAX, OTHER, PolicyCounters};

mod accounts;
mod by_client;
mod by_policy;
pub mod described;
mod door;
mod ext_proc;
mod missing_keys;
mod policy_reload;
mod resp;
mod uncounted;

pub use by_client::{LABELLED_CLIENTS_MAX, RequestsByClient};
pub use door::ApiMetrics;
pub use ext_proc::{CostOutcome, ExtProcMetrics, FilterMistake, Hint, Outcomes};
pub use missing_keys::MissingKeys;
pub use policy_reload::PolicyReload;
pub use resp::{CommandResult, OpenConnection, RespMetrics};
pub use uncounted::Uncounted;

/// The label of a decision in which no policy or no limit took part. It cannot be a policy's name, because those contain a slash.
pub const NONE: &str = "none";

/// Upper bounds in seconds, chosen around the default deadlines (Envoy's 20 ms, our 2 s and 3 s).
const SECONDS_BUCKETS: [f64; 12] = [0.0005, 0.001, 0.002, 0.005, 0.01, 0.015, 0.03, 0.1, 0.3, 1.0, 2.0, 3.0];

/// The same for requests that may wait, for up to a minute.
const WAIT_SECONDS_BUCKETS: [f64; 9] = [0.001, 0.01, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0, 60.0];

pub struct Metrics {
    pub(crate) registry: Registry,
    by_policy: Arc<PolicyCounters>,
    pub(crate) seconds: HistogramVec,
    wait_seconds: HistogramVec,
    denied_requests: IntCounterVec,
    unavailable: IntCounterVec,
    invalid_addresses: IntCounterVec,
    unused_costs: IntCounterVec,
    uncounted: IntCounterVec,
    pub missing_keys: Arc<MissingKeys>,
    unrecorded_reports: IntCounterVec,
    pub repeated_reports: IntCounter,
    pub by_client: RequestsByClient,
    /// Clients of this node that were refused, by reason.
    pub refused_clients: IntCounterVec,
    /// Connections of other nodes that were refused, by reason.
    pub refused_peers: IntCounterVec,
    /// When each certificate expires, in seconds since 1970, by port.
    pub certificate_expires: IntGaugeVec,
    /// How long each certificate is valid in total, in seconds, by port.
    pub certificate_lifetime: IntGaugeVec,
    pub client_threads: IntGauge,
    policy_reload_failed: IntGauge,
}

impl Metrics {
    /// # Errors
    /// Two metrics have the same name.
    pub fn new() -> prometheus::Result<Self> {
        let registry = Registry::new();
        add(&registry, described::BUILD_INFO.gauges()?)?.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        let decisions = add(&registry, described::DECISIONS_TOTAL.counters()?)?;
        let near_limit = add(&registry, described::NEAR_LIMIT_TOTAL.counters()?)?;
        Ok(Self {
            by_policy: Arc::new(PolicyCounters::new(decisions, near_limit)),
            seconds: add(&registry, described::DECISION_SECONDS.histograms(&SECONDS_BUCKETS)?)?,
            wait_seconds: add(&registry, described::WAIT_SECONDS.histograms(&WAIT_SECONDS_BUCKETS)?)?,
            denied_requests: add(&registry, described::DENIED_REQUESTS_TOTAL.counters()?)?,
            unavailable: add(&registry, described::UNAVAILABLE_TOTAL.counters()?)?,
            invalid_addresses: add(&registry, described::INVALID_ADDRESSES_TOTAL.counters()?)?,
            unused_costs: add(&registry, described::UNUSED_COSTS_TOTAL.counters()?)?,
            uncounted: add(&registry, described::UNCOUNTED_REQUESTS_TOTAL.counters()?)?,
            missing_keys: Arc::new(MissingKeys::new(add(&registry, described::MISSING_KEYS_TOTAL.counters()?)?)),
            unrecorded_reports: add(&registry, described::UNRECORDED_REPORTS_TOTAL.counters()?)?,
            repeated_reports: add(&registry, IntCounter::with_opts(described::REPEATED_REPORTS_TOTAL.opts())?)?,
            by_client: RequestsByClient::new(&registry)?,
            refused_clients: add(&registry, described::CLIENT_REFUSALS_TOTAL.counters()?)?,
            refused_peers: add(&registry, described::PEER_CONNECTIONS_REFUSED_TOTAL.counters()?)?,
            certificate_expires: add(&registry, described::CERTIFICATE_EXPIRES_SECONDS.gauges()?)?,
            certificate_lifetime: add(&registry, described::CERTIFICATE_LIFETIME_SECONDS.gauges()?)?,
            client_threads: add(&registry, IntGauge::with_opts(described::CLIENT_THREADS.opts())?)?,
            policy_reload_failed: add(&registry, IntGauge::with_opts(described::POLICY_RELOAD_FAILED.opts())?)?,
            registry,
        })
    }

    pub fn policy_reload(&self) -> PolicyReload {
        PolicyReload(self.policy_reload_failed.clone())
    }

    /// Counts a `lock`, `hold` or `check` that might wait, and how long that took.
    pub fn waited(&self, what: &'static str, elapsed: Duration) {
        self.wait_seconds.with_label_values(&[what]).observe(elapsed.as_secs_f64());
    }

    /// How often each policy denied a request since the start, or would have in shadow mode, and how often little was
    /// left.
    pub fn denied(&self) -> DeniedAnswer {
        let mut denied = DeniedAnswer { policies: BTreeMap::new(), near_limit: BTreeMap::new(), is_complete: true };
        for metric in self.by_policy.near_limit.collect().iter().flat_map(MetricFamily::get_metric) {
            let policy = label(metric, "policy");
            if policy != OTHER {
                *denied.near_limit.entry(policy.to_owned()).or_default() += count(metric);
            }
        }
        for metric in self.by_policy.decisions.collect().iter().flat_map(MetricFamily::get_metric) {
            let policy = label(metric, "policy");
            denied.is_complete &= policy != OTHER;
            if matches!(label(metric, "verdict"), "denied" | "shadow_denied") && policy != OTHER && policy != NONE {
                *denied.policies.entry(policy.to_owned()).or_default() += count(metric);
            }
        }
        denied.policies.retain(|_, count| *count > 0);
        denied.near_limit.retain(|_, count| *count > 0);
        denied
    }

    /// All metrics in Prometheus' text format, with the current figures of the node. Names of clients are left out if
    /// everybody can read them.
    ///
    /// # Errors
    /// A metric cannot be encoded.
    pub fn text(&self, figures: &Figures, names_clients: bool) -> prometheus::Result<String> {
        let mut families = self.registry.gather();
        families.retain(|family| names_clients || family.name() != described::REQUESTS_BY_CLIENT.name);
        families.extend(gauges(figures)?);
        families.extend(clock(figures)?);
        families.extend(totals(figures)?);
        families.extend(limits(figures)?);
        families.extend(accounts::of(figures)?);
        families.extend(figures.steps.iter().cloned());
        TextEncoder::new().encode_to_string(&families)
    }
}

fn label<'a>(metric: &'a Metric, name: &str) -> &'a str {
    metric.get_label().iter().find(|label| label.name() == name).map_or("", |label| label.value())
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count of whole numbers")]
fn count(metric: &Metric) -> u64 {
    metric.get_counter().get_value() as u64
}

fn add<M: Collector + Clone + 'static>(registry: &Registry, metric: M) -> prometheus::Result<M> {
    registry.register(Box::new(metric.clone()))?;
    Ok(metric)
}

/// What the node reports about itself now. These metrics exist only for one scrape.
fn gauges(figures: &Figures) -> prometheus::Result<Vec<MetricFamily>> {
    let status = &figures.status;
    let last = status.last_log.unwrap_or(0);
    let applied = status.applied.unwrap_or(0);
    let [committed, snapshot] = [status.committed, status.snapshot].map(|id| id.map_or(0, |id| id.index));
    let mut families = Vec::new();
    for (metric, value) in [
        (described::COUNTERS, figures.counters as u64),
        (described::COUNTERS_MAX, figures.counters_max),
        (described::KEYS, figures.keys),
        (described::HOLDS, figures.holds as u64),
        (described::LOCKS, figures.locks as u64),
        (described::LEASES_HELD, figures.leases as u64),
        (described::LOCK_REQUESTS_WAITING, figures.waiting_for_locks as u64),
        (described::HOLD_REQUESTS_WAITING, figures.waiting_for_slots as u64),
        (described::READY, figures.ready.into()),
        (described::POLICY_REVISION, status.revision),
        (described::OVERRIDES, figures.rules.overrides().len() as u64),
        (described::OVERRIDES_BYTES, figures.rules.overrides().bytes()),
        (described::RAFT_TERM, status.term),
        (described::RAFT_IS_LEADER, (status.leader == Some(status.id)).into()),
        (described::RAFT_HAS_LEADER, status.leader.is_some().into()),
        (described::RAFT_LAST_LOG_INDEX, last),
        (described::RAFT_COMMIT_INDEX, committed),
        (described::RAFT_APPLIED_INDEX, applied),
        (described::RAFT_SNAPSHOT_INDEX, snapshot),
        (described::GOSSIP_PEERS, status.gossip_peers as u64),
        (described::FEATURE_LEVEL, status.feature_level.into()),
        (described::ADMISSION_WAITING, figures.waiting as u64),
        (described::OUTAGE, figures.has_outage.into()),
        (described::STORAGE_FREE_BYTES, figures.free.unwrap_or(0)),
        (described::STORAGE_SHORT_OF_ROOM, figures.low_disk_space.into()),
        (described::STORAGE_DATA_LOST, figures.data_loss.is_some().into()),
    ] {
        let gauge = IntGauge::with_opts(metric.opts())?;
        gauge.set(number(value));
        families.extend(gauge.collect());
    }
    let share = Gauge::with_opts(described::COUNTERS_SHARE_USED_RATIO.opts())?;
    share.set(f64::from(u32::try_from(figures.fullest_share_ppm).unwrap_or(u32::MAX)) / 1e6);
    families.extend(share.collect());
    let members = described::RAFT_MEMBERS.gauges()?;
    let voters = status.members.iter().filter(|member| member.voter).count();
    members.with_label_values(&["voter"]).set(number(voters as u64));
    members.with_label_values(&["learner"]).set(number((status.members.len() - voters) as u64));
    families.extend(members.collect());
    Ok(families)
}

/// The date of the cluster, by which calendar limits and expiring overrides go.
fn clock(figures: &Figures) -> prometheus::Result<Vec<MetricFamily>> {
    let known = IntGauge::with_opts(described::DATE_KNOWN.opts())?;
    known.set(figures.status.date.is_some().into());
    let agree = IntGauge::with_opts(described::CLOCKS_AGREE.opts())?;
    agree.set(figures.status.clocks_agree.into());
    let mut families = [known.collect(), agree.collect()].concat();
    if let Some(skew_ns) = figures.clock_skew_ns {
        let skew = Gauge::with_opts(described::CLOCK_SKEW_SECONDS.opts())?;
        skew.set(Duration::from_nanos(skew_ns.unsigned_abs()).as_secs_f64() * if skew_ns < 0 { -1.0 } else { 1.0 });
        families.extend(skew.collect());
    }
    Ok(families)
}

/// The limits themselves, next to which dashboards show their use.
fn limits(figures: &Figures) -> prometheus::Result<Vec<MetricFamily>> {
    let gauge = described::POLICY_LIMIT.gauges()?;
    let slots = described::SLOTS_IN_USE.gauges()?;
    let policies = figures.rules.policies();
    let limits = policies.flat_map(|(id, .., policy)| policy.limits.iter().map(move |limit| (id, policy, limit)));
    for (id, policy, limit) in limits.take(LABELLED_LIMITS_MAX) {
        let window = match (limit.algorithm, &limit.calendar) {
            (_, Some(calendar)) => format!("{:?}", calendar.period),
            (Algorithm::Concurrency, _) => {
                let in_use = figures.slots_in_use.get(&(id, limit.name.as_str().into())).copied().unwrap_or(0);
                slots.with_label_values(&[&policy_ref(&policy.name), &limit.name]).set(number(in_use));
                String::new()
            }
            _ => quorate_api::Duration::from_nanos(limit.window_ns).map_or_default(|window| window.to_string()),
        };
        gauge.with_label_values(&[&policy_ref(&policy.name), &limit.name, &window]).set(number(limit.capacity()));
    }
    // The text format has no place for a metric without values.
    Ok(gauge.collect().into_iter().chain(slots.collect()).filter(|family| !family.get_metric().is_empty()).collect())
}

fn number(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

/// What the node has counted since its start. These metrics exist only for one scrape.
fn totals(figures: &Figures) -> prometheus::Result<Vec<MetricFamily>> {
    let mut families = Vec::new();
    for (metric, total) in [
        (described::ADMISSION_ENTRIES_TOTAL, figures.entries_proposed),
        (described::LEASES_REQUESTS_TOTAL, figures.leased_requests),
        (described::REFUNDED_DENIALS_TOTAL, figures.refunded_denials),
        (described::STORAGE_FLUSHES_TOTAL, figures.flushes),
        (described::RAFT_OLDER_DISK_FRAMES_TOTAL, figures.stale_disk_frames),
        (described::RAFT_EARLY_ELECTIONS_TOTAL, figures.early_elections),
        (described::ADMISSION_UNEXPECTED_OUTCOMES_TOTAL, figures.unexpected_outcomes),
    ] {
        let counter = IntCounter::with_opts(metric.opts())?;
        counter.inc_by(total);
        families.extend(counter.collect());
    }
    let packets = described::GOSSIP_PACKETS_TOTAL.counters()?;
    let gossip::Counts { sent, received, foreign, unsealed, repeated, malformed } = figures.gossip;
    for (kind, count) in [
        ("sent", sent),
        ("received", received),
        ("foreign", foreign),
        ("unsealed", unsealed),
        ("repeated", repeated),
        ("malformed", malformed),
    ] {
        packets.with_label_values(&[kind]).inc_by(count);
    }
    families.extend(packets.collect());
    let dropped_lines = described::LOG_LINES_DROPPED_TOTAL.counters()?;
    for (kind, count) in quorate_logging::dropped().by_kind() {
        dropped_lines.with_label_values(&[kind]).inc_by(count);
    }
    families.extend(dropped_lines.collect());
    Ok(families)
}

#[cfg(test)]
mod tests;
