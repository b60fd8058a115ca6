//! The Prometheus metrics of a node. Their names are stable once released.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use prometheus::core::Collector;
use prometheus::proto::{Metric, MetricFamily};
use prometheus::{
    HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, TextEncoder,
};
use quorate_api::http::policy_ref;
use quorate_api::usage::DeniedAnswer;
use quorate_limits::Algorithm;
use quorate_node_network::gossip;
use quorate_node_replica::node::Figures;

use self::by_policy::{LABELLED_LIMITS_MAX, OTHER, PolicyCounters};

mod accounts;
mod by_client;
mod by_policy;
mod door;
mod ext_proc;
mod resp;
mod uncounted;

pub use by_client::{LABELLED_CLIENTS_MAX, RequestsByClient};
pub use door::DoorMetrics;
pub use ext_proc::{CostOutcome, ExtProcMetrics};
pub use resp::{CommandResult, OpenConnection, RespMetrics};
pub use uncounted::Uncounted;

/// The label of a decision in which no policy or no limit took part. It cannot be a policy's name, because those contain a slash.
pub const NONE: &str = "none";

/// Upper bounds in seconds, chosen around the default deadlines (15 ms, 3 s).
const SECONDS_BUCKETS: [f64; 12] = [0.0005, 0.001, 0.002, 0.005, 0.01, 0.015, 0.03, 0.1, 0.3, 1.0, 2.0, 3.0];

/// The same for requests that may wait, for up to a minute.
const WAIT_SECONDS_BUCKETS: [f64; 9] = [0.001, 0.01, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0, 60.0];

pub struct Metrics {
    pub(crate) registry: Registry,
    by_policy: Arc<PolicyCounters>,
    seconds: HistogramVec,
    wait_seconds: HistogramVec,
    unavailable: IntCounterVec,
    invalid_addresses: IntCounterVec,
    unused_costs: IntCounterVec,
    uncounted: IntCounterVec,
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
}

impl Metrics {
    /// # Errors
    /// Two metrics have the same name.
    pub fn new() -> prometheus::Result<Self> {
        let registry = Registry::new();
        let decisions = Opts::new(
            "quorate_decisions_total",
            "Requests by each limit that applied; a request that one limit denied is not counted for limits that would \
             admit it.",
        );
        let unavailable = Opts::new(
            "quorate_unavailable_total",
            "Requests without a decision in time, and whether their policies allowed or denied them.",
        );
        let invalid_addresses = Opts::new(
            "quorate_invalid_addresses_total",
            "Requests with a value that is not an IP address, for a key in `addresses` or in a `cidr` condition.",
        );
        let unused_costs =
            Opts::new("quorate_unused_costs_total", "Requests with a cost in a unit that no matching limit has.");
        let uncounted = Opts::new(
            "quorate_uncounted_requests_total",
            "Requests for a binding that reached no policy. Those of a deleted binding passed; all others were refused.",
        );
        let seconds = HistogramOpts::new("quorate_decision_seconds", "Time from a request to its decision.")
            .buckets(SECONDS_BUCKETS.to_vec());
        let wait_seconds = HistogramOpts::new(
            "quorate_wait_seconds",
            "Time from a request with `wait`, for a lock or a hold, to its response.",
        )
        .buckets(WAIT_SECONDS_BUCKETS.to_vec());
        let refused_peers = Opts::new(
            "quorate_peer_connections_refused_total",
            "Connections of other nodes that were refused: not encrypted (plain), without a valid certificate, not \
             opened in time (incomplete), of another version (protocol), or too many.",
        );
        let near_limit = Opts::new(
            "quorate_near_limit_total",
            "Admitted requests after which less than a fifth of the limit was left.",
        );
        let refused_clients = Opts::new(
            "quorate_client_refusals_total",
            "Connections without a valid TLS handshake, and requests without a known token or without the needed role.",
        );
        let certificate_expires = Opts::new(
            "quorate_certificate_expires_seconds",
            "When the certificate for other nodes (peer), for clients (server) or for the admin port expires, in seconds \
             since 1970.",
        );
        let certificate_lifetime =
            Opts::new("quorate_certificate_lifetime_seconds", "How long each of these certificates is valid in total.");
        let build = Opts::new("quorate_build_info", "Always 1; the label has the version of the program.")
            .const_label("version", env!("CARGO_PKG_VERSION"));
        add(&registry, IntGauge::with_opts(build)?)?.set(1);
        let decisions = add(&registry, IntCounterVec::new(decisions, &["policy", "limit", "verdict", "door"])?)?;
        let near_limit = add(&registry, IntCounterVec::new(near_limit, &["policy", "limit"])?)?;
        Ok(Self {
            by_policy: Arc::new(PolicyCounters::new(decisions, near_limit)),
            seconds: add(&registry, HistogramVec::new(seconds, &["door"])?)?,
            wait_seconds: add(&registry, HistogramVec::new(wait_seconds, &["for"])?)?,
            unavailable: add(&registry, IntCounterVec::new(unavailable, &["answer", "door"])?)?,
            invalid_addresses: add(&registry, IntCounterVec::new(invalid_addresses, &["door"])?)?,
            unused_costs: add(&registry, IntCounterVec::new(unused_costs, &["door"])?)?,
            uncounted: add(&registry, IntCounterVec::new(uncounted, &["reason", "door"])?)?,
            by_client: RequestsByClient::new(&registry)?,
            refused_clients: add(&registry, IntCounterVec::new(refused_clients, &["reason"])?)?,
            refused_peers: add(&registry, IntCounterVec::new(refused_peers, &["reason"])?)?,
            certificate_expires: add(&registry, IntGaugeVec::new(certificate_expires, &["port"])?)?,
            certificate_lifetime: add(&registry, IntGaugeVec::new(certificate_lifetime, &["port"])?)?,
            client_threads: add(&registry, IntGauge::new("quorate_client_threads", "Threads that serve clients.")?)?,
            registry,
        })
    }

    /// Counts a request that might wait for a `lock` or a `hold`, and how long that took.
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
        families.retain(|family| names_clients || family.name() != by_client::NAME);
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
    let (last, applied) = (status.last_log.unwrap_or(0), status.applied.unwrap_or(0));
    let [committed, snapshot] = [status.committed, status.snapshot].map(|id| id.map_or(0, |id| id.index));
    let mut families = Vec::new();
    for (name, value, help) in [
        ("counters", figures.counters as u64, "Counters in this node's memory."),
        ("counters_max", figures.counters_max, "Maximum number of counters in the cluster."),
        ("keys", figures.keys, "Keys of the Redis protocol in this node's memory; they are among the counters."),
        ("holds", figures.holds as u64, "Reservations, and answers that are kept for repeated requests."),
        ("locks", figures.locks as u64, "Locks that are held or awaited."),
        ("leases_held", figures.leases as u64, "Leases from which this node admits requests by itself."),
        ("lock_requests_waiting", figures.waiting_for_locks as u64, "Requests to this node that wait for a lock."),
        (
            "hold_requests_waiting",
            figures.waiting_for_slots as u64,
            "Requests to this node that wait for a reservation.",
        ),
        (
            "ready",
            figures.ready.into(),
            "1 if this node has caught up since its start, and is neither draining nor leaving.",
        ),
        ("policy_revision", status.revision, "Revision of the policies that this node has applied."),
        ("overrides", figures.rules.overrides().len() as u64, "QuotaOverrides in the cluster, including expired ones."),
        ("overrides_bytes", figures.rules.overrides().bytes(), "Estimated memory of all QuotaOverrides."),
        ("raft_term", status.term, "Raft term."),
        ("raft_is_leader", (status.leader == Some(status.id)).into(), "1 if this node is the leader."),
        ("raft_has_leader", status.leader.is_some().into(), "1 if this node knows the leader."),
        ("raft_last_log_index", last, "Index of the last log entry."),
        ("raft_commit_index", committed, "Index of the last log entry that this node knows to be committed."),
        ("raft_applied_index", applied, "Index of the last log entry that this node has applied."),
        ("raft_snapshot_index", snapshot, "Index of the last log entry in this node's last snapshot."),
        ("gossip_peers", status.gossip_peers as u64, "Nodes that gossip reports as alive, including this one."),
        (
            "feature_level",
            status.feature_level.into(),
            "The feature level of the cluster, as this node has applied it.",
        ),
        ("admission_waiting", figures.waiting as u64, "Commands waiting to be sent to the leader or proposed."),
        ("storage_free_bytes", figures.free.unwrap_or(0), "Free bytes on the disk of the data folder; 0 if unknown."),
        (
            "storage_short_of_room",
            figures.low_disk_space.into(),
            "1 if less disk space than DISK_RESERVE is free, or writes wait for disk space.",
        ),
    ] {
        let gauge = IntGauge::new(format!("quorate_{name}"), help)?;
        gauge.set(number(value));
        families.extend(gauge.collect());
    }
    let help =
        "How much of its share of the counters the fullest policy or domain of keys uses. At 1 it gets no new ones.";
    let share = prometheus::Gauge::new("quorate_counters_share_used_ratio", help)?;
    share.set(f64::from(u32::try_from(figures.fullest_share_ppm).unwrap_or(u32::MAX)) / 1e6);
    families.extend(share.collect());
    let members = Opts::new("quorate_raft_members", "Members of the cluster by Raft role.");
    let members = IntGaugeVec::new(members, &["role"])?;
    let voters = status.members.iter().filter(|member| member.voter).count();
    members.with_label_values(&["voter"]).set(number(voters as u64));
    members.with_label_values(&["learner"]).set(number((status.members.len() - voters) as u64));
    families.extend(members.collect());
    Ok(families)
}

/// The date of the cluster, by which calendar limits and expiring overrides go.
fn clock(figures: &Figures) -> prometheus::Result<Vec<MetricFamily>> {
    let known = IntGauge::new("quorate_date_known", "1 if the cluster has a date; calendar limits need one.")?;
    known.set(figures.status.date.is_some().into());
    let agree = IntGauge::new("quorate_clocks_agree", "1 if the clocks of a majority of the voters agree.")?;
    agree.set(figures.status.clocks_agree.into());
    let mut families = [known.collect(), agree.collect()].concat();
    if let Some(skew_ns) = figures.clock_skew_ns {
        let help = "This node's wall clock minus the date of the cluster.";
        let skew = prometheus::Gauge::new("quorate_clock_skew_seconds", help)?;
        skew.set(Duration::from_nanos(skew_ns.unsigned_abs()).as_secs_f64() * if skew_ns < 0 { -1.0 } else { 1.0 });
        families.extend(skew.collect());
    }
    Ok(families)
}

/// The limits themselves, next to which dashboards show their use.
fn limits(figures: &Figures) -> prometheus::Result<Vec<MetricFamily>> {
    let help = "Hits that a policy allows each client in the window, or slots; for a token bucket, its burst.";
    let gauge = IntGaugeVec::new(Opts::new("quorate_policy_limit", help), &["policy", "limit", "window"])?;
    let help = "Slots that all clients of a limit use together, in the whole cluster.";
    let slots = IntGaugeVec::new(Opts::new("quorate_slots_in_use", help), &["policy", "limit"])?;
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
            _ => {
                quorate_api::Duration::from_nanos(limit.window_ns).map(|window| window.to_string()).unwrap_or_default()
            }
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
    for (name, total, help) in [
        ("admission_entries_total", figures.entries_proposed, "Log entries that this node proposed as the leader."),
        (
            "leases_requests_total",
            figures.leased_requests,
            "Requests that this node admitted from leases, without the cluster.",
        ),
        ("storage_flushes_total", figures.flushes, "Flushes of the log to the disk (fsync)."),
        (
            "raft_older_disk_frames_total",
            figures.stale_disk_frames,
            "Frames and answers that were ignored because the data of their sender is an older copy.",
        ),
        (
            "raft_early_elections_total",
            figures.early_elections,
            "Elections that this node started because the leader refused the connections of a majority.",
        ),
        (
            "admission_unexpected_outcomes_total",
            figures.unexpected_outcomes,
            "Answers of the cluster that did not match this node's request; each is a bug.",
        ),
    ] {
        let counter = IntCounter::new(format!("quorate_{name}"), help)?;
        counter.inc_by(total);
        families.extend(counter.collect());
    }
    let help = "Gossip packets sent, received, or dropped as foreign, unsealed, repeated or malformed.";
    let packets = IntCounterVec::new(Opts::new("quorate_gossip_packets_total", help), &["kind"])?;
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
    Ok(families)
}

#[cfg(test)]
mod tests;
