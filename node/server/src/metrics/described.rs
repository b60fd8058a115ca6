//! The name, type, labels and meaning of each metric of a node. The meaning is the `# HELP` line of a scrape, and
//! `make generate` writes docs/reference/metrics.md from it.

use prometheus::proto::MetricType;
use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGaugeVec, Opts};
use quorate_node_replica::node::STEPS;

#[derive(Clone, Copy, Debug)]
pub struct Description {
    pub name: &'static str,
    pub kind: MetricType,
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

impl Description {
    pub(super) fn opts(self) -> Opts {
        Opts::new(self.name, self.help)
    }

    pub(super) fn counters(self) -> prometheus::Result<IntCounterVec> {
        IntCounterVec::new(self.opts(), self.labels)
    }

    pub(super) fn gauges(self) -> prometheus::Result<IntGaugeVec> {
        IntGaugeVec::new(self.opts(), self.labels)
    }

    pub(super) fn histograms(self, buckets: &[f64]) -> prometheus::Result<HistogramVec> {
        HistogramVec::new(HistogramOpts::from(self.opts()).buckets(buckets.to_vec()), self.labels)
    }
}

/// The metrics in one table of the reference.
pub struct Group {
    pub title: &'static str,
    pub metrics: Vec<Description>,
}

/// Every metric of a node, whether or not it has a sample.
pub fn groups() -> [Group; 4] {
    // The crates that measure these steps describe them.
    let steps = STEPS.map(|it| Description { name: it.name, kind: MetricType::HISTOGRAM, labels: &[], help: it.help });
    [
        Group { title: "Decisions", metrics: DECISIONS.to_vec() },
        Group { title: "Accounts", metrics: ACCOUNTS.to_vec() },
        Group { title: "Cluster", metrics: CLUSTER.to_vec() },
        Group { title: "Node", metrics: [NODE, &steps].concat() },
    ]
}

/// Defines a constant for each metric, with its comment as the help text, and the list `$group` of them all.
macro_rules! describe {
    ($group:ident: $($(#[doc = $help:literal])+ $constant:ident = $kind:ident $name:literal $labels:tt;)+) => {
        $(pub(super) const $constant: Description = Description {
            name: $name,
            kind: MetricType::$kind,
            labels: &$labels,
            help: concat!($($help),+).trim_ascii_start(),
        };)+
        const $group: &[Description] = &[$($constant),+];
    };
}

describe! { DECISIONS:
    /// Requests, counted once for each limit that applied. `verdict` is `admitted`, `denied`, `shadow_denied` or
    /// `unavailable`. `door` is the API: `http`, `authorize`, `bucket`, `rls` (Envoy's rate limit service) or
    /// `ext_proc` (its external processing). A denied request is not counted for the limits that would have admitted
    /// it. Requests without a matching policy or without a decision have `policy="none"`. Requests that an override
    /// exempts have the policy's name in `policy`, and `limit="none"`.
    DECISIONS_TOTAL = COUNTER "quorate_decisions_total" ["policy", "limit", "verdict", "door"];
    /// Denied requests, each counted once, however many limits it exceeds.
    DENIED_REQUESTS_TOTAL = COUNTER "quorate_denied_requests_total" ["door"];
    /// Time from a request to its decision. If a request sets `wait`, that duration is subtracted. Redis commands that
    /// are applied together count as one request, with `door="resp"`.
    DECISION_SECONDS = HISTOGRAM "quorate_decision_seconds" ["door"];
    /// The currently configured limit: hits per window, the burst of a token bucket, the slots of a concurrency limit,
    /// or the initial amount of a `Balance`. A limit with a `unit` has its value in that unit. The `window` of a
    /// calendar limit is its period, such as `Month`.
    POLICY_LIMIT = GAUGE "quorate_policy_limit" ["policy", "limit", "window"];
    /// Admitted requests after which less than 20 % of the limit remained.
    NEAR_LIMIT_TOTAL = COUNTER "quorate_near_limit_total" ["policy", "limit"];
    /// Requests without a decision in time. `answer` is `allowed` (failed open) or `denied` (failed closed). Redis
    /// commands get errors, which count as `denied`.
    UNAVAILABLE_TOTAL = COUNTER "quorate_unavailable_total" ["answer", "door"];
    /// Decided requests with a value that is not an IP address, for a key that their domain lists in `addresses` or
    /// compares with `cidr`. Such a value is counted as a string, so the limit may have no effect. See
    /// docs/reference/policies.md#ip-addresses.
    INVALID_ADDRESSES_TOTAL = COUNTER "quorate_invalid_addresses_total" ["door"];
    /// Requests with a cost in a unit that no matching limit has. That cost is not counted. See
    /// docs/guides/runbook.md#costs-are-not-counted.
    UNUSED_COSTS_TOTAL = COUNTER "quorate_unused_costs_total" ["door"];
    /// Requests for a QuotaBinding that reached no policy. With `reason="deleted_binding"` they passed. All others were
    /// refused: `unknown_binding`, `invalid` (a key cannot be read, or the request is too large), `forbidden` (the
    /// gateway's credentials) or `overloaded`. See docs/reference/grpc.md#responses.
    UNCOUNTED_REQUESTS_TOTAL = COUNTER "quorate_uncounted_requests_total" ["reason", "door"];
    /// Open streams of Envoy's external processing, including those that are being settled. The maximum is 16,384. See
    /// docs/reference/grpc.md#external-processing.
    EXT_PROC_STREAMS = GAUGE "quorate_ext_proc_streams" [];
    /// Responses by what was charged. `cost` is `read`, `refunded` (an error or another empty response without a cost),
    /// `unreadable` (the reserve; check the cost's `name`), `estimated` (a model's stream ended without its final usage),
    /// `interrupted` (the client left, the connection was upgraded, the node stopped, or Envoy lacks `allow_mode_override`) or
    /// `lost` (not settled, because the cluster was unavailable). See docs/reference/grpc.md#costs-and-slots.
    EXT_PROC_SETTLEMENTS_TOTAL = COUNTER "quorate_ext_proc_settlements_total" ["cost"];
    /// Calls that a binding with `ModelUsage` has charged. `usage` is `reported`, or `estimated` if a call ended without its final
    /// usage. The first 1024 bindings get their own series. See docs/guides/runbook.md#tokens-are-estimated.
    MODEL_CALLS_TOTAL = COUNTER "quorate_model_calls_total" ["binding", "usage"];
    /// Requests through an Envoy filter with a `setting` that keeps their binding from working: `observability_mode`, `body_mode` or
    /// `send_body_without_waiting_for_header_response`. See docs/guides/runbook.md#envoys-filter-is-misconfigured.
    EXT_PROC_MISCONFIGURED_TOTAL = COUNTER "quorate_ext_proc_misconfigured_total" ["setting"];
    /// Gateway requests that lack the header or claim for a `key`. All such requests share one counter. `binding` is
    /// `none` for `AUTHORIZE_DESCRIPTORS`. The first 4096 keys get their own series. See
    /// docs/reference/bindings.md#keys.
    MISSING_KEYS_TOTAL = COUNTER "quorate_missing_keys_total" ["binding", "key"];
    /// Redis commands; only with `RESP_PORT`. `result` is `ok`, `error` or `unavailable`. `error` means a client error,
    /// or that a library probed for a feature when it connected. `unavailable` means no decision, or that the domain
    /// has reached its maximum number of counters. Unsupported commands have `command="unknown"`.
    RESP_COMMANDS_TOTAL = COUNTER "quorate_resp_commands_total" ["command", "result"];
    /// Redis commands that were refused as unsupported; their client may have no limit. `feature` is `script`, `value`,
    /// `database`, `size`, `upgrade` or `command`. See docs/reference/redis.md#unsupported-commands and
    /// docs/guides/runbook.md#a-redis-client-is-not-supported.
    RESP_UNSUPPORTED_TOTAL = COUNTER "quorate_resp_unsupported_total" ["feature"];
    /// Open connections to `RESP_PORT`.
    RESP_CONNECTIONS = GAUGE "quorate_resp_connections" [];
    /// Redis keys, including expired ones that are still in memory. They are included in `quorate_counters`.
    KEYS = GAUGE "quorate_keys" [];
    // Existing dashboards use this name, so it has neither our prefix nor a suffix.
    /// Requests to `GET /example` by client name. The first 1000 names that a node sees get their own series, and all
    /// others are counted as `""`. Only on the data port. See docs/reference/bucket.md.
    REQUESTS_BY_CLIENT = COUNTER "requests_by_client" ["client"];
    /// The total number of reservations, quota leases on all nodes, and stored idempotency keys.
    HOLDS = GAUGE "quorate_holds" [];
    /// Leases that this node holds to admit requests locally. See docs/reference/policies.md#consistency.
    LEASES_HELD = GAUGE "quorate_leases_held" [];
    /// Requests that this node admitted from leases.
    LEASES_REQUESTS_TOTAL = COUNTER "quorate_leases_requests_total" [];
    /// Locks that are held or have waiters.
    LOCKS = GAUGE "quorate_locks" [];
    /// Slots in use across all clients of a concurrency limit. Every node reports the cluster-wide value, so aggregate
    /// with `max`, not `sum`.
    SLOTS_IN_USE = GAUGE "quorate_slots_in_use" ["policy", "limit"];
    /// Requests on this node that are waiting for quota: reservations and checks. See docs/guides/concurrency.md.
    HOLD_REQUESTS_WAITING = GAUGE "quorate_hold_requests_waiting" [];
    /// Requests on this node that are waiting for a lock.
    LOCK_REQUESTS_WAITING = GAUGE "quorate_lock_requests_waiting" [];
    /// The response time of requests with `wait`. `for` is `lock`, `hold` (a reservation) or `check`.
    WAIT_SECONDS = HISTOGRAM "quorate_wait_seconds" ["for"];
    /// Counters in use.
    COUNTERS = GAUGE "quorate_counters" [];
    /// The maximum number of counters in the cluster. See docs/guides/capacity.md.
    COUNTERS_MAX = GAUGE "quorate_counters_max" [];
    /// Each policy or Redis domain may use only a share of the counters. This is the utilization of the fullest share.
    /// At 1, that policy rejects new clients, or that domain rejects new Redis keys. See
    /// docs/guides/capacity.md#shares.
    COUNTERS_SHARE_USED_RATIO = GAUGE "quorate_counters_share_used_ratio" [];
    /// The policy revision that this node has applied. It differs between nodes only briefly.
    POLICY_REVISION = GAUGE "quorate_policy_revision" [];
    /// 1 if the last reload of this node's policy files failed. The node's log has the cause.
    POLICY_RELOAD_FAILED = GAUGE "quorate_policy_reload_failed" [];
    /// QuotaOverrides in the cluster, including those without effect. The maximum is 200,000.
    OVERRIDES = GAUGE "quorate_overrides" [];
    /// The estimated memory use of all QuotaOverrides. The maximum is 96 MiB.
    OVERRIDES_BYTES = GAUGE "quorate_overrides_bytes" [];
}

describe! { ACCOUNTS:
    /// The memory that a policy with accounts is charged for, at 80 bytes per counter: its accounts with all periods
    /// that they may keep, its adjustments, and its other counters. `quorate_counters` includes it.
    ACCOUNTS_BYTES = GAUGE "quorate_accounts_bytes" ["policy"];
    /// How much of its share of the counters a policy with accounts uses. At 1, the policy rejects new clients, and
    /// adjustments that need memory. See docs/guides/runbook.md#too-many-accounts.
    ACCOUNTS_SHARE_USED_RATIO = GAUGE "quorate_accounts_share_used_ratio" ["policy"];
    /// The memory of the threshold events of all namespaces. The maximum is 16 MiB for one namespace and 32 MiB in
    /// total; beyond that, the oldest events are dropped.
    EVENTS_BYTES = GAUGE "quorate_events_bytes" [];
    /// Reports that no limit counted. They are not billed. `reason` is `no_policy` (none matches), `exempt` (an
    /// override exempts the client), `no_limit` (no matching limit takes its hits or any of its costs),
    /// `plan_forgotten` (it was refused, because the plans of its time are no longer known) or `exempt_without_keys`
    /// (it is exempt from accounts, but lacks keys that could select another override). See
    /// docs/guides/runbook.md#reports-are-not-recorded.
    UNRECORDED_REPORTS_TOTAL = COUNTER "quorate_unrecorded_reports_total" ["door", "reason"];
    /// Reports that charged nothing, because their `id` had already counted.
    REPEATED_REPORTS_TOTAL = COUNTER "quorate_repeated_reports_total" [];
    /// Gateway requests that this node refunded to their accounts. Each was denied because no decision came in time,
    /// but was still charged.
    REFUNDED_DENIALS_TOTAL = COUNTER "quorate_refunded_denials_total" [];
    /// The ids of reports that a domain remembers. Every node reports the cluster-wide value, so aggregate with `max`,
    /// not `sum`.
    REPORT_IDS = GAUGE "quorate_report_ids" ["domain"];
    /// How long a domain remembers the id of a report. It is 86400, unless ids were dropped early for lack of free
    /// counters. A later retry is billed again. See docs/guides/runbook.md#report-ids-are-forgotten-early.
    REPORT_IDS_HORIZON_SECONDS = GAUGE "quorate_report_ids_horizon_seconds" ["domain"];
}

describe! { CLUSTER:
    /// 1 if `/ready` returns 200: this node has caught up since its start, and is neither draining nor leaving.
    READY = GAUGE "quorate_ready" [];
    /// 1 if this node is the leader.
    RAFT_IS_LEADER = GAUGE "quorate_raft_is_leader" [];
    /// On a follower, 1 if it has heard from the leader in the last 900 ms. On the leader, 1 if it has reached a
    /// majority in that time. It drops to 0 within two election timeouts (1.2 s) after the leader is lost.
    RAFT_HAS_LEADER = GAUGE "quorate_raft_has_leader" [];
    /// The Raft term. It increases with every election.
    RAFT_TERM = GAUGE "quorate_raft_term" [];
    /// Elections that this node started because the leader refused the connections of a majority of the voters. See
    /// docs/decisions/0042-a-refused-connection-starts-an-election.md.
    RAFT_EARLY_ELECTIONS_TOTAL = COUNTER "quorate_raft_early_elections_total" [];
    /// The index of the last entry of this node's log.
    RAFT_LAST_LOG_INDEX = GAUGE "quorate_raft_last_log_index" [];
    /// The index of the last entry that this node knows to be committed.
    RAFT_COMMIT_INDEX = GAUGE "quorate_raft_commit_index" [];
    /// The index of the last entry that this node has applied.
    RAFT_APPLIED_INDEX = GAUGE "quorate_raft_applied_index" [];
    /// The index of the last entry in this node's latest snapshot.
    RAFT_SNAPSHOT_INDEX = GAUGE "quorate_raft_snapshot_index" [];
    /// Messages that were ignored because their sender runs on a stale disk. See
    /// docs/internals/membership.md#stale-disks.
    RAFT_OLDER_DISK_FRAMES_TOTAL = COUNTER "quorate_raft_older_disk_frames_total" [];
    /// Members of the cluster. `role` is `voter` or `learner`.
    RAFT_MEMBERS = GAUGE "quorate_raft_members" ["role"];
    /// The cluster's feature level, as far as this node has applied the log; 0 before it has joined. See
    /// docs/internals/formats.md#feature-levels.
    FEATURE_LEVEL = GAUGE "quorate_feature_level" [];
    /// 1 if the cluster has agreed on its wall-clock time. Until it has, requests with calendar limits get no decision.
    /// See docs/internals/time.md#wall-clock-time.
    DATE_KNOWN = GAUGE "quorate_date_known" [];
    /// 1 if the clocks of a majority of the voters agree within a second.
    CLOCKS_AGREE = GAUGE "quorate_clocks_agree" [];
    /// This node's wall clock minus the cluster's wall-clock time. Absent while `quorate_date_known` is 0.
    CLOCK_SKEW_SECONDS = GAUGE "quorate_clock_skew_seconds" [];
    /// Nodes that gossip reports alive, including this one.
    GOSSIP_PEERS = GAUGE "quorate_gossip_peers" [];
    /// Gossip packets. `kind` is `sent`, `received`, or the reason for rejecting one: `foreign` (from another cluster),
    /// `unsealed` (not encrypted with a key of `GOSSIP_KEYS_FILE`), `repeated` (replayed) or `malformed`.
    GOSSIP_PACKETS_TOTAL = COUNTER "quorate_gossip_packets_total" ["kind"];
    /// Refused connections to `RAFT_PORT`. `reason` is `plain` (not encrypted), `certificate`, `incomplete` (closed
    /// early, or no handshake within 2 seconds), `protocol` (version mismatch) or `too_many`.
    PEER_CONNECTIONS_REFUSED_TOTAL = COUNTER "quorate_peer_connections_refused_total" ["reason"];
    /// Authentication and authorization failures. `reason` is `handshake` (no TLS, or no valid certificate), `token`
    /// (no known token) or `role` (missing role).
    CLIENT_REFUSALS_TOTAL = COUNTER "quorate_client_refusals_total" ["reason"];
    /// When a certificate expires, as a Unix timestamp. `port` is `peer`, `server` or `admin`.
    CERTIFICATE_EXPIRES_SECONDS = GAUGE "quorate_certificate_expires_seconds" ["port"];
    /// The total validity period of the certificate for `port`.
    CERTIFICATE_LIFETIME_SECONDS = GAUGE "quorate_certificate_lifetime_seconds" ["port"];
}

describe! { NODE:
    /// Commands waiting to be forwarded to the leader or proposed.
    ADMISSION_WAITING = GAUGE "quorate_admission_waiting" [];
    /// 1 while this node has had no response from the cluster for more than 3 s. Requests that fail open are then
    /// admitted immediately.
    OUTAGE = GAUGE "quorate_outage" [];
    /// Log entries that this node proposed as leader.
    ADMISSION_ENTRIES_TOTAL = COUNTER "quorate_admission_entries_total" [];
    /// Results from the cluster that did not match the request. Each is a bug, and is logged.
    ADMISSION_UNEXPECTED_OUTCOMES_TOTAL = COUNTER "quorate_admission_unexpected_outcomes_total" [];
    /// Flushes of the log to disk (fsync).
    STORAGE_FLUSHES_TOTAL = COUNTER "quorate_storage_flushes_total" [];
    /// Free bytes on the volume of the data directory; 0 if unknown.
    STORAGE_FREE_BYTES = GAUGE "quorate_storage_free_bytes" [];
    /// 1 while disk space is low: less than `DISK_RESERVE` is free, or writes are waiting for space.
    STORAGE_SHORT_OF_ROOM = GAUGE "quorate_storage_short_of_room" [];
    /// 1 while the data directory is removed, replaced or unmounted. See
    /// docs/guides/nodes.md#if-the-data-directory-disappears.
    STORAGE_DATA_LOST = GAUGE "quorate_storage_data_lost" [];
    /// Log lines that were dropped, because standard error was not read or could not be written. `kind` is `audit` or
    /// `other`. See docs/guides/runbook.md#log-lines-are-dropped.
    LOG_LINES_DROPPED_TOTAL = COUNTER "quorate_log_lines_dropped_total" ["kind"];
    /// Threads that serve clients. See docs/guides/capacity.md#cpu-and-threads.
    CLIENT_THREADS = GAUGE "quorate_client_threads" [];
    /// Always 1. `version` is that of the program.
    BUILD_INFO = GAUGE "quorate_build_info" ["version"];
}
