# Alerts for Prometheus: the chart installs them (metrics.rules), and others load this file as `rule_files`. One alert
# concerns a whole cluster, except where its text names a node. The runbook says what to do about each; the chart
# replaces its path with metrics.rules.runbookUrl.
groups:
- name: quorate-limiters
  rules:
  # 99.9 % of all requests get a decision in time. A budget for 30 days is used up in 2 days at 14.4 times this rate of
  # failures, and in 5 days at 6 times. The short window ends the alert soon after the failures end. A few failures alone are no alert.
  - alert: QuorateRequestsUndecided
    expr: >-
      (sum by (namespace, app_kubernetes_io_instance) (rate(quorate_unavailable_total[1h])) /
      sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_count[1h])) > 14.4 * 0.001)
      and
      (sum by (namespace, app_kubernetes_io_instance) (rate(quorate_unavailable_total[5m])) /
      sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_count[5m])) > 14.4 * 0.001)
      and sum by (namespace, app_kubernetes_io_instance) (increase(quorate_unavailable_total[1h])) > 10
    labels: {severity: critical}
    annotations:
      summary: '{{ $value | humanizePercentage }} of the requests get no decision'
      runbook_url: docs/guides/runbook.md#requests-get-no-decision
  - alert: QuorateRequestsOftenUndecided
    expr: >-
      (sum by (namespace, app_kubernetes_io_instance) (rate(quorate_unavailable_total[6h])) /
      sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_count[6h])) > 6 * 0.001)
      and
      (sum by (namespace, app_kubernetes_io_instance) (rate(quorate_unavailable_total[30m])) /
      sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_count[30m])) > 6 * 0.001)
      and sum by (namespace, app_kubernetes_io_instance) (increase(quorate_unavailable_total[6h])) > 10
    labels: {severity: warning}
    annotations:
      summary: '{{ $value | humanizePercentage }} of the requests got no decision in the last 6 hours'
      runbook_url: docs/guides/runbook.md#requests-get-no-decision
  # 99 % of all decisions take less than 100 ms. The budget burns at the same two rates.
  - alert: QuorateDecisionsSlow
    expr: >-
      (1 - sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_bucket{le="0.1"}[1h])) /
      sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_count[1h])) > 14.4 * 0.01)
      and
      (1 - sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_bucket{le="0.1"}[5m])) /
      sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_count[5m])) > 14.4 * 0.01)
      and sum by (namespace, app_kubernetes_io_instance) (increase(quorate_decision_seconds_count[1h])) > 100
    labels: {severity: warning}
    annotations:
      summary: '{{ $value | humanizePercentage }} of the decisions take longer than 100 ms'
      runbook_url: docs/guides/runbook.md#decisions-are-slow
  - alert: QuorateDecisionsOftenSlow
    expr: >-
      (1 - sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_bucket{le="0.1"}[6h])) /
      sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_count[6h])) > 6 * 0.01)
      and
      (1 - sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_bucket{le="0.1"}[30m])) /
      sum by (namespace, app_kubernetes_io_instance) (rate(quorate_decision_seconds_count[30m])) > 6 * 0.01)
      and sum by (namespace, app_kubernetes_io_instance) (increase(quorate_decision_seconds_count[6h])) > 100
    labels: {severity: warning}
    annotations:
      summary: '{{ $value | humanizePercentage }} of the decisions took longer than 100 ms in the last 6 hours'
      runbook_url: docs/guides/runbook.md#decisions-are-slow
  - alert: QuorateNoLeader
    expr: max by (namespace, app_kubernetes_io_instance) (quorate_raft_has_leader) == 0
    for: 30s
    labels: {severity: critical}
    annotations:
      summary: no node knows a leader, so the cluster decides nothing
      runbook_url: docs/guides/runbook.md#requests-get-no-decision
  # Not if an active operator has managed this cluster and does not report it as not ready: then it was deleted.
  - alert: QuorateClusterDown
    expr: >-
      max by (namespace, app_kubernetes_io_instance) (
      label_join(
      max by (namespace, app_kubernetes_io_instance) (last_over_time(quorate_raft_has_leader[1h]))
      unless max by (namespace, app_kubernetes_io_instance) (quorate_raft_has_leader),
      "cluster", "/", "namespace", "app_kubernetes_io_instance")
      unless on (cluster) (
      (last_over_time(quorate_operator_cluster_condition{condition="Ready"}[2h])
      unless on (cluster) quorate_operator_cluster_condition{condition="Ready"} == 0)
      and on () sum(quorate_operator_leading) > 0))
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: no node of the cluster can be reached
      runbook_url: docs/guides/runbook.md#requests-get-no-decision
  - alert: QuorateNodeDown
    expr: >-
      max by (namespace, app_kubernetes_io_instance) (sum without (role) (quorate_raft_members) - quorate_gossip_peers)
      > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'members of the cluster that do not answer: {{ $value }}'
      runbook_url: docs/guides/runbook.md#a-node-is-down
  - alert: QuorateNodeNotReady
    expr: quorate_ready == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: the node {{ or $labels.pod $labels.instance }} answers no requests
      runbook_url: docs/guides/runbook.md#a-node-is-not-ready
  - alert: QuorateElectionsRepeat
    expr: max by (namespace, app_kubernetes_io_instance) (changes(quorate_raft_term[10m])) > 3
    labels: {severity: warning}
    annotations:
      summary: the cluster elected a leader {{ $value }} times in 10 minutes
      runbook_url: docs/guides/runbook.md#elections-repeat
  - alert: QuorateDiskSpaceLow
    expr: quorate_storage_short_of_room == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: the disk of the node {{ or $labels.pod $labels.instance }} is nearly full
      runbook_url: docs/guides/runbook.md#disk-space-is-low
  # No delay: a restart would destroy what only the node's memory has.
  - alert: QuorateDataLost
    expr: quorate_storage_data_lost == 1
    labels: {severity: critical}
    annotations:
      summary: the node {{ or $labels.pod $labels.instance }} has lost its data directory; do not restart it yet
      runbook_url: docs/guides/runbook.md#a-data-directory-has-disappeared
  # New clients get no decision once their policy or domain has used its share. Nodes before 0.3 report no share.
  - alert: QuorateCountersNearlyFull
    expr: max by (namespace, app_kubernetes_io_instance) (quorate_counters_share_used_ratio) > 0.8
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: 'a policy or a domain uses {{ $value | humanizePercentage }} of the counters that it may have'
      runbook_url: docs/guides/runbook.md#too-many-clients
  # Accounts stay for months or forever, so this does not pass by itself. It fires before the alert above.
  - alert: QuorateAccountsNearlyFull
    expr: max by (namespace, app_kubernetes_io_instance, policy) (quorate_accounts_share_used_ratio) > 0.7
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'the accounts of {{ $labels.policy }} use {{ $value | humanizePercentage }} of the memory that they may have'
      runbook_url: docs/guides/runbook.md#too-many-accounts
  # A person who tries a few requests does not fire it.
  - alert: QuorateCostsUnused
    expr: sum by (namespace, app_kubernetes_io_instance, door) (rate(quorate_unused_costs_total[10m])) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'requests to the API {{ $labels.door }} have costs in a unit that no matching limit has, so those are not counted'
      runbook_url: docs/guides/runbook.md#costs-are-not-counted
  # An exemption is meant to record nothing. A person who tries a few reports does not fire it.
  - alert: QuorateReportsNotRecorded
    expr: sum by (namespace, app_kubernetes_io_instance, door, reason) (rate(quorate_unrecorded_reports_total{reason!="exempt"}[10m])) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'no limit takes some reports to the API {{ $labels.door }} ({{ $labels.reason }}), so nobody is billed for them'
      runbook_url: docs/guides/runbook.md#reports-are-not-recorded
  # The horizon is a day while the ids fit. An hour still covers the usual retries.
  - alert: QuorateReportIdsForgottenEarly
    expr: min by (namespace, app_kubernetes_io_instance, domain) (quorate_report_ids_horizon_seconds) < 3600
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'the domain {{ $labels.domain }} forgets the id of a report after {{ $value | humanizeDuration }}, so a later retry is billed twice'
      runbook_url: docs/guides/runbook.md#report-ids-are-forgotten-early
  # Some responses have no cost, such as those to uploads. A wrong pointer affects all of its binding.
  - alert: QuorateCostsUnreadable
    expr: |
      sum by (namespace, app_kubernetes_io_instance) (rate(quorate_ext_proc_settlements_total{cost="unreadable"}[10m]))
        / sum by (namespace, app_kubernetes_io_instance) (rate(quorate_ext_proc_settlements_total[10m])) > 0.05
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $value | humanizePercentage }} of the responses have no readable cost, so clients are charged the whole reserve'
      runbook_url: docs/guides/runbook.md#costs-cannot-be-read
  # Each one can make an invoice wrong. They come at once after an outage, so the alert stays long enough to be seen.
  - alert: QuorateCostsLost
    expr: sum by (namespace, app_kubernetes_io_instance) (increase(quorate_ext_proc_settlements_total{cost="lost"}[1h])) > 0
    labels: {severity: warning}
    annotations:
      summary: 'some responses of the last hour were not settled, so their clients may not be charged their true cost'
      runbook_url: docs/guides/runbook.md#costs-are-lost
  # Some clients always cancel.
  - alert: QuorateTokensEstimated
    expr: |
      sum by (namespace, app_kubernetes_io_instance, binding) (rate(quorate_model_calls_total{usage="estimated"}[10m]))
        / sum by (namespace, app_kubernetes_io_instance, binding) (rate(quorate_model_calls_total[10m])) > 0.1
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $value | humanizePercentage }} of the calls of the binding {{ $labels.binding }} end without their usage, so their tokens are estimated'
      runbook_url: docs/guides/runbook.md#tokens-are-estimated
  - alert: QuorateGatewayMisconfigured
    expr: sum by (namespace, app_kubernetes_io_instance, setting) (rate(quorate_ext_proc_misconfigured_total[3m])) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'a filter of Envoy has the setting {{ $labels.setting }}, with which its binding cannot work'
      runbook_url: docs/guides/runbook.md#envoys-filter-is-misconfigured
  # A person who tries a few requests fires neither of these two.
  - alert: QuorateBindingUnknown
    expr: sum by (namespace, app_kubernetes_io_instance, door) (rate(quorate_uncounted_requests_total{reason="unknown_binding"}[3m])) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'a gateway sends requests to the API {{ $labels.door }} for which the cluster has no binding, so they are refused'
      runbook_url: docs/guides/runbook.md#a-gateway-uses-a-missing-binding
  # A day after the deletion, the alert above follows.
  - alert: QuorateBindingDeleted
    expr: sum by (namespace, app_kubernetes_io_instance, door) (rate(quorate_uncounted_requests_total{reason="deleted_binding"}[10m])) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'a gateway sends requests to the API {{ $labels.door }} for a deleted binding. They pass uncounted, but only for a day'
      runbook_url: docs/guides/runbook.md#a-gateway-uses-a-missing-binding
  # A cluster takes 200,000 overrides or 96 MiB, and one namespace half of what the others leave free.
  - alert: QuorateManyOverrides
    expr: >-
      max by (namespace, app_kubernetes_io_instance) (quorate_overrides) > 0.8 * 100000
      or (max by (namespace, app_kubernetes_io_instance) (quorate_overrides)
      and max by (namespace, app_kubernetes_io_instance) (quorate_overrides_bytes) > 0.8 * 48 * 1048576)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'the cluster has {{ $value }} overrides, so a namespace may soon have used its share'
      runbook_url: docs/guides/runbook.md#too-many-overrides
  # A person who tries a few commands in redis-cli does not fire it.
  - alert: QuorateRedisCommandsUnsupported
    expr: >-
      sum by (namespace, app_kubernetes_io_instance, feature) (increase(quorate_resp_unsupported_total{feature!="command"}[30m])) > 0
      or sum by (namespace, app_kubernetes_io_instance, feature) (increase(quorate_resp_unsupported_total[30m])) > 10
    labels: {severity: warning}
    annotations:
      summary: 'a Redis client needs a feature that Quorate lacks ({{ $labels.feature }}), and may admit requests without a limit'
      runbook_url: docs/guides/runbook.md#a-redis-client-is-not-supported
  - alert: QuorateClockDiffers
    expr: abs(quorate_clock_skew_seconds) >= 5
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: the clock of the node {{ or $labels.pod $labels.instance }} differs from the cluster's date by {{ $value | humanizeDuration }}
      runbook_url: docs/guides/runbook.md#a-clock-is-wrong
  - alert: QuorateClocksDisagree
    expr: max by (namespace, app_kubernetes_io_instance) (quorate_clocks_agree) == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: no majority of the voters has the same date, so calendar windows may end at the wrong time
      runbook_url: docs/guides/runbook.md#a-clock-is-wrong
  # Issuers renew a certificate when a third of its lifetime is left. Nodes before 0.3 report no lifetime.
  - alert: QuorateCertificateExpires
    expr: >-
      quorate_certificate_expires_seconds - time() < 7 * 86400
      unless quorate_certificate_expires_seconds - time() > quorate_certificate_lifetime_seconds / 4
    labels: {severity: warning}
    annotations:
      summary: the {{ $labels.port }} certificate of {{ or $labels.pod $labels.instance }} expires in {{ $value | humanizeDuration }}
      runbook_url: docs/guides/runbook.md#a-certificate-expires
  - alert: QuorateOldData
    expr: increase(quorate_raft_older_disk_frames_total[10m]) > 0
    labels: {severity: warning}
    annotations:
      summary: a node runs on an older copy of its data, as {{ or $labels.pod $labels.instance }} notices
      runbook_url: docs/guides/runbook.md#a-node-has-old-or-copied-data
  - alert: QuorateBug
    expr: increase(quorate_admission_unexpected_outcomes_total[10m]) > 0
    labels: {severity: warning}
    annotations:
      summary: the node {{ or $labels.pod $labels.instance }} got answers that it did not expect
      runbook_url: docs/guides/runbook.md#a-node-reports-a-bug
  - alert: QuorateLogLinesDropped
    expr: increase(quorate_log_lines_dropped_total[10m]) > 0
    labels: {severity: warning}
    annotations:
      summary: the node {{ or $labels.pod $labels.instance }} drops {{ if eq $labels.kind "audit" }}lines of its audit log{{ else }}log lines{{ end }}
      runbook_url: docs/guides/runbook.md#log-lines-are-dropped
- name: quorate-operator
  rules:
  - alert: QuorateOperatorMissing
    expr: >-
      (sum by (namespace, job) (quorate_operator_leading)
      or 0 * sum by (namespace, job) (last_over_time(quorate_operator_leading[1d]))) == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: no operator is active. Clusters continue, but are neither changed nor repaired
      runbook_url: docs/guides/runbook.md#no-operator-is-active
  - alert: QuorateOperatorLogLinesDropped
    expr: increase(quorate_operator_log_lines_dropped_total[10m]) > 0
    labels: {severity: warning}
    annotations:
      summary: the operator {{ or $labels.pod $labels.instance }} drops log lines
      runbook_url: docs/guides/runbook.md#log-lines-are-dropped
  - alert: QuorateClusterNotReady
    expr: max by (cluster) (quorate_operator_cluster_condition{condition="Ready"}) == 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: the cluster {{ $labels.cluster }} is not ready
      runbook_url: docs/guides/runbook.md#a-cluster-is-not-ready
  - alert: QuorateClusterDegraded
    expr: >-
      max by (cluster) (quorate_operator_cluster_condition{condition="Degraded"}) == 1
      unless max by (cluster) (quorate_operator_cluster_condition{condition="Ready"}) == 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: the cluster {{ $labels.cluster }} serves requests, but is degraded
      runbook_url: docs/guides/runbook.md#a-cluster-is-degraded
  # No delay: the data is gone as soon as the pod stops.
  - alert: QuorateClaimDeleted
    expr: max by (cluster) (quorate_operator_claim_deleted) == 1
    labels: {severity: critical}
    annotations:
      summary: a PVC that the cluster {{ $labels.cluster }} still uses was deleted; back up now
      runbook_url: docs/guides/runbook.md#a-pvc-was-deleted
  # With `spec.restore`, a cluster that has lost all its data is healthy again before any other alert fires.
  - alert: QuorateClusterRestored
    expr: time() - (max by (cluster) (quorate_operator_restore_timestamp_seconds) != 0) < 86400
    labels: {severity: warning}
    annotations:
      summary: the cluster {{ $labels.cluster }} was restored from a backup, and lacks all later usage
      runbook_url: docs/guides/runbook.md#a-cluster-was-restored
  - alert: QuoratePoliciesNotEnforced
    expr: sum(quorate_operator_objects{kind="QuotaPolicy", condition="Enforced", status="False"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'policies that are not enforced: {{ $value }}'
      runbook_url: docs/guides/runbook.md#policies-are-not-enforced
  - alert: QuorateOverridesNotEnforced
    expr: sum(quorate_operator_objects{kind="QuotaOverride", condition="Enforced", status="False"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'overrides that are not enforced: {{ $value }}'
      runbook_url: docs/guides/runbook.md#overrides-are-not-enforced
  - alert: QuorateBindingsNotEnforced
    expr: max by (binding) (quorate_operator_binding_not_enforced) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'the binding {{ $labels.binding }} is not enforced, or counts nothing'
      runbook_url: docs/guides/runbook.md#bindings-are-not-enforced
  - alert: QuorateBindingUnverified
    expr: max by (binding) (quorate_operator_binding_unverified) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'the operator cannot verify that the routes of the binding {{ $labels.binding }} work'
      runbook_url: docs/guides/runbook.md#a-binding-is-not-verified
  - alert: QuorateBackupFails
    expr: max by (cluster) (quorate_operator_backup_failing) == 1
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: backups of the cluster {{ $labels.cluster }} fail or are overdue
      runbook_url: docs/guides/runbook.md#backups-fail
  - alert: QuorateBackupOld
    expr: time() - (max by (cluster) (quorate_operator_backup_last_success_timestamp_seconds) > 0) > 2 * 86400
    labels: {severity: warning}
    annotations:
      summary: the last backup of the cluster {{ $labels.cluster }} is older than two days
      runbook_url: docs/guides/runbook.md#backups-fail
