# Unit tests of the alerts: tests/alerts/run. Each alert fires in one case, and in no other.
rule_files: [../../helm/quorate/files/alerts.yaml]
evaluation_interval: 30s
tests:
- name: one request in 50 gets no decision
  interval: 1m
  input_series:
  - {series: 'quorate_unavailable_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0+20x400'}
  - {series: 'quorate_decision_seconds_count{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0+1000x400'}
  alert_rule_test:
  - eval_time: 2h
    alertname: QuorateRequestsUndecided
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: critical}
      exp_annotations:
        summary: 2% of the requests get no decision
        runbook_url: docs/guides/runbook.md#requests-get-no-decision
  - eval_time: 6h
    alertname: QuorateRequestsOftenUndecided
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning}
      exp_annotations:
        summary: 2% of the requests got no decision in the last 6 hours
        runbook_url: docs/guides/runbook.md#requests-get-no-decision
- name: one request in 10000 gets no decision, and all are fast
  interval: 1m
  input_series:
  - {series: 'quorate_unavailable_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0+1x400'}
  - {series: 'quorate_decision_seconds_count{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0+10000x400'}
  - {series: 'quorate_decision_seconds_bucket{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", le="0.1"}', values: '0+10000x400'}
  alert_rule_test:
  - eval_time: 2h
    alertname: QuorateRequestsUndecided
    exp_alerts: []
  - eval_time: 6h
    alertname: QuorateRequestsOftenUndecided
    exp_alerts: []
  - eval_time: 6h
    alertname: QuorateDecisionsSlow
    exp_alerts: []
- name: failures that have ended
  interval: 1m
  input_series:
  - {series: 'quorate_unavailable_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0+50x60 3000x60'}
  - {series: 'quorate_decision_seconds_count{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0+1000x120'}
  alert_rule_test:
  - eval_time: 1h10m
    alertname: QuorateRequestsUndecided
    exp_alerts: []
- name: every fifth decision is slow
  interval: 1m
  input_series:
  - {series: 'quorate_decision_seconds_count{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0+1000x120'}
  - {series: 'quorate_decision_seconds_bucket{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", le="0.1"}', values: '0+800x120'}
  alert_rule_test:
  - eval_time: 2h
    alertname: QuorateDecisionsSlow
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning}
      exp_annotations:
        summary: 20% of the decisions take longer than 100 ms
        runbook_url: docs/guides/runbook.md#decisions-are-slow
- name: every tenth decision is slow for hours, and then none
  interval: 1m
  input_series:
  - {series: 'quorate_decision_seconds_count{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0+1000x400'}
  - {series: 'quorate_decision_seconds_bucket{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", le="0.1"}', values: '0+900x360 325000+1000x39'}
  alert_rule_test:
  - {eval_time: 6h, alertname: QuorateDecisionsSlow, exp_alerts: []}
  - eval_time: 6h
    alertname: QuorateDecisionsOftenSlow
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning}
      exp_annotations:
        summary: 10% of the decisions took longer than 100 ms in the last 6 hours
        runbook_url: docs/guides/runbook.md#decisions-are-slow
  - {eval_time: 6h30m, alertname: QuorateDecisionsOftenSlow, exp_alerts: []}
- name: an election, and a leader that is lost for good
  interval: 15s
  input_series:
  - {series: 'quorate_raft_has_leader{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '1x10 0 1x10 0x20'}
  - {series: 'quorate_raft_has_leader{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-1"}', values: '1x10 0 1x10 0x20'}
  alert_rule_test:
  - eval_time: 3m
    alertname: QuorateNoLeader
    exp_alerts: []
  - eval_time: 7m
    alertname: QuorateNoLeader
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: critical}
      exp_annotations:
        summary: no node knows a leader, so the cluster decides nothing
        runbook_url: docs/guides/runbook.md#requests-get-no-decision
- name: one node is cut off
  interval: 15s
  input_series:
  - {series: 'quorate_raft_has_leader{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '1x40'}
  - {series: 'quorate_raft_has_leader{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-1"}', values: '0x40'}
  alert_rule_test:
  - eval_time: 9m
    alertname: QuorateNoLeader
    exp_alerts: []
- name: one of three nodes is down
  interval: 1m
  input_series:
  - {series: 'quorate_raft_members{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", role="voter"}', values: '3x20'}
  - {series: 'quorate_raft_members{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", role="learner"}', values: '0x20'}
  - {series: 'quorate_gossip_peers{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '3x5 2x15'}
  - {series: 'quorate_ready{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '1x20'}
  - {series: 'quorate_ready{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-2"}', values: '1x5 0x15'}
  alert_rule_test:
  - eval_time: 4m
    alertname: QuorateNodeDown
    exp_alerts: []
  - eval_time: 12m
    alertname: QuorateNodeDown
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning}
      exp_annotations:
        summary: 'members of the cluster that do not answer: 1'
        runbook_url: docs/guides/runbook.md#a-node-is-down
  - eval_time: 10m
    alertname: QuorateNodeNotReady
    exp_alerts: []
  - eval_time: 17m
    alertname: QuorateNodeNotReady
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning, pod: edge-2}
      exp_annotations:
        summary: the node edge-2 answers no requests
        runbook_url: docs/guides/runbook.md#a-node-is-not-ready
- name: five elections in ten minutes
  interval: 1m
  input_series:
  - {series: 'quorate_raft_term{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '1x5 2 3 4 5 6x20'}
  alert_rule_test:
  - eval_time: 5m
    alertname: QuorateElectionsRepeat
    exp_alerts: []
  - eval_time: 10m
    alertname: QuorateElectionsRepeat
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning}
      exp_annotations:
        summary: the cluster elected a leader 5 times in 10 minutes
        runbook_url: docs/guides/runbook.md#elections-repeat
  - eval_time: 25m
    alertname: QuorateElectionsRepeat
    exp_alerts: []
- name: a disk fills up
  interval: 1m
  input_series:
  - {series: 'quorate_storage_short_of_room{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-1"}', values: '0x5 1x10'}
  alert_rule_test:
  - eval_time: 5m
    alertname: QuorateDiskSpaceLow
    exp_alerts: []
  - eval_time: 9m
    alertname: QuorateDiskSpaceLow
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: critical, pod: edge-1}
      exp_annotations:
        summary: the disk of the node edge-1 is nearly full
        runbook_url: docs/guides/runbook.md#disk-space-is-low
- name: a certificate expires in a week and an hour
  interval: 1m
  input_series:
  - {series: 'quorate_certificate_expires_seconds{instance="n1:20301", port="peer"}', values: '608400x90'}
  alert_rule_test:
  - eval_time: 50m
    alertname: QuorateCertificateExpires
    exp_alerts: []
  - eval_time: 1h10m
    alertname: QuorateCertificateExpires
    exp_alerts:
    - exp_labels: {instance: "n1:20301", port: peer, severity: warning}
      exp_annotations:
        summary: the peer certificate of n1:20301 expires in 6d 23h 50m 0s
        runbook_url: docs/guides/runbook.md#a-certificate-expires
- name: a certificate for 12 hours is not renewed, and one for 90 days has two weeks left
  interval: 1m
  input_series:
  - {series: 'quorate_certificate_expires_seconds{instance="n1:20301", port="peer"}', values: '14400x90'}
  - {series: 'quorate_certificate_lifetime_seconds{instance="n1:20301", port="peer"}', values: '43200x90'}
  - {series: 'quorate_certificate_expires_seconds{instance="n1:20301", port="admin"}', values: '1209600x90'}
  - {series: 'quorate_certificate_lifetime_seconds{instance="n1:20301", port="admin"}', values: '7776000x90'}
  alert_rule_test:
  - {eval_time: 50m, alertname: QuorateCertificateExpires, exp_alerts: []}
  - eval_time: 1h10m
    alertname: QuorateCertificateExpires
    exp_alerts:
    - exp_labels: {instance: "n1:20301", port: peer, severity: warning}
      exp_annotations:
        summary: the peer certificate of n1:20301 expires in 2h 50m 0s
        runbook_url: docs/guides/runbook.md#a-certificate-expires
- name: a share of the counters fills up, and the bound is raised
  interval: 1m
  input_series:
  - {series: 'quorate_counters_share_used_ratio{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0.7x10 0.85x10 0.4x10'}
  - {series: 'quorate_counters_share_used_ratio{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-1"}', values: '0.7x10 0.84x10 0.4x10'}
  alert_rule_test:
  - {eval_time: 15m, alertname: QuorateCountersNearlyFull, exp_alerts: []}
  - eval_time: 17m
    alertname: QuorateCountersNearlyFull
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning}
      exp_annotations:
        summary: a policy or a domain uses 85% of the counters that it may have
        runbook_url: docs/guides/runbook.md#too-many-clients
  - {eval_time: 23m, alertname: QuorateCountersNearlyFull, exp_alerts: []}
- name: the accounts of one policy fill its share, and the bound is raised
  interval: 1m
  input_series:
  - {series: 'quorate_accounts_share_used_ratio{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", policy="llm/teams"}', values: '0.69x9 0.75x20 0.4x10'}
  - {series: 'quorate_accounts_share_used_ratio{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-1", policy="llm/teams"}', values: '0.69x9 0.74x20 0.4x10'}
  - {series: 'quorate_accounts_share_used_ratio{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", policy="llm/users"}', values: '0.69x40'}
  alert_rule_test:
  - {eval_time: 24m, alertname: QuorateAccountsNearlyFull, exp_alerts: []}
  - eval_time: 26m
    alertname: QuorateAccountsNearlyFull
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, policy: llm/teams, severity: warning}
      exp_annotations:
        summary: the accounts of llm/teams use 75% of the memory that they may have
        runbook_url: docs/guides/runbook.md#too-many-accounts
  - {eval_time: 32m, alertname: QuorateAccountsNearlyFull, exp_alerts: []}
- name: a gateway misspells a unit for half an hour, and a person does so in one minute
  interval: 1m
  input_series:
  - {series: 'quorate_unused_costs_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", door="rls"}', values: '0+2x30 60x20'}
  - {series: 'quorate_unused_costs_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", door="http"}', values: '0x10 5x40'}
  alert_rule_test:
  - {eval_time: 14m, alertname: QuorateCostsUnused, exp_alerts: []}
  - eval_time: 18m
    alertname: QuorateCostsUnused
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, door: rls, severity: warning}
      exp_annotations:
        summary: requests to the API rls have costs in a unit that no matching limit has, so those are not counted
        runbook_url: docs/guides/runbook.md#costs-are-not-counted
  - {eval_time: 42m, alertname: QuorateCostsUnused, exp_alerts: []}
- name: reports match no policy for half an hour, others are exempt, and a person tries some in one minute
  interval: 1m
  input_series:
  - {series: 'quorate_unrecorded_reports_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", door="rls", reason="no_policy"}', values: '0+2x30 60x20'}
  - {series: 'quorate_unrecorded_reports_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", door="http", reason="exempt"}', values: '0+2x50'}
  - {series: 'quorate_unrecorded_reports_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", door="http", reason="no_limit"}', values: '0x10 5x40'}
  alert_rule_test:
  - {eval_time: 14m, alertname: QuorateReportsNotRecorded, exp_alerts: []}
  - eval_time: 28m
    alertname: QuorateReportsNotRecorded
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, door: rls, reason: no_policy, severity: warning}
      exp_annotations:
        summary: no limit takes some reports to the API rls (no_policy), so nobody is billed for them
        runbook_url: docs/guides/runbook.md#reports-are-not-recorded
  - {eval_time: 42m, alertname: QuorateReportsNotRecorded, exp_alerts: []}
- name: one domain keeps the ids of reports for ten minutes until the bound is raised, and another for two hours
  interval: 1m
  input_series:
  - {series: 'quorate_report_ids_horizon_seconds{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", domain="llm"}', values: '86400x9 600x20 7200x10'}
  - {series: 'quorate_report_ids_horizon_seconds{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-1", domain="llm"}', values: '86400x9 601x20 7200x10'}
  - {series: 'quorate_report_ids_horizon_seconds{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", domain="search"}', values: '7200x40'}
  alert_rule_test:
  - {eval_time: 24m, alertname: QuorateReportIdsForgottenEarly, exp_alerts: []}
  - eval_time: 26m
    alertname: QuorateReportIdsForgottenEarly
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, domain: llm, severity: warning}
      exp_annotations:
        summary: the domain llm forgets the id of a report after 10m 0s, so a later retry is billed twice
        runbook_url: docs/guides/runbook.md#report-ids-are-forgotten-early
  - {eval_time: 32m, alertname: QuorateReportIdsForgottenEarly, exp_alerts: []}
- name: a quarter of the responses has no readable cost in one cluster, and a hundredth in another
  interval: 1m
  input_series:
  - {series: 'quorate_ext_proc_settlements_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", cost="unreadable"}', values: '0+25x30'}
  - {series: 'quorate_ext_proc_settlements_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", cost="read"}', values: '0+75x30'}
  - {series: 'quorate_ext_proc_settlements_total{namespace="shop", app_kubernetes_io_instance="calm", pod="calm-0", cost="unreadable"}', values: '0+1x30'}
  - {series: 'quorate_ext_proc_settlements_total{namespace="shop", app_kubernetes_io_instance="calm", pod="calm-0", cost="read"}', values: '0+99x30'}
  alert_rule_test:
  - {eval_time: 14m, alertname: QuorateCostsUnreadable, exp_alerts: []}
  - eval_time: 18m
    alertname: QuorateCostsUnreadable
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning}
      exp_annotations:
        summary: 25% of the responses have no readable cost, so clients are charged the whole reserve
        runbook_url: docs/guides/runbook.md#costs-cannot-be-read
- name: one response is not settled in one cluster, and all are in another
  interval: 1m
  input_series:
  - {series: 'quorate_ext_proc_settlements_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", cost="lost"}', values: '0x9 1x70'}
  - {series: 'quorate_ext_proc_settlements_total{namespace="shop", app_kubernetes_io_instance="calm", pod="calm-0", cost="lost"}', values: '0x80'}
  - {series: 'quorate_ext_proc_settlements_total{namespace="shop", app_kubernetes_io_instance="calm", pod="calm-0", cost="read"}', values: '0+99x80'}
  alert_rule_test:
  - {eval_time: 9m, alertname: QuorateCostsLost, exp_alerts: []}
  - eval_time: 60m
    alertname: QuorateCostsLost
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning}
      exp_annotations:
        summary: some responses of the last hour were not settled, so their clients may not be charged their true cost
        runbook_url: docs/guides/runbook.md#costs-are-lost
  - {eval_time: 75m, alertname: QuorateCostsLost, exp_alerts: []}
- name: a quarter of the calls of one binding is estimated, and a twentieth of those of another
  interval: 1m
  input_series:
  - {series: 'quorate_model_calls_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", binding="shop/api", usage="estimated"}', values: '0+25x30'}
  - {series: 'quorate_model_calls_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", binding="shop/api", usage="reported"}', values: '0+75x30'}
  - {series: 'quorate_model_calls_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", binding="shop/calm", usage="estimated"}', values: '0+500x30'}
  - {series: 'quorate_model_calls_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", binding="shop/calm", usage="reported"}', values: '0+9500x30'}
  alert_rule_test:
  - {eval_time: 14m, alertname: QuorateTokensEstimated, exp_alerts: []}
  - eval_time: 18m
    alertname: QuorateTokensEstimated
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, binding: shop/api, severity: warning}
      exp_annotations:
        summary: 25% of the calls of the binding shop/api end without their usage, so their tokens are estimated
        runbook_url: docs/guides/runbook.md#tokens-are-estimated
- name: a filter has a wrong setting for 20 minutes, and another for one
  interval: 1m
  input_series:
  - {series: 'quorate_ext_proc_misconfigured_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", setting="observability_mode"}', values: '0+50x20 1000x20'}
  - {series: 'quorate_ext_proc_misconfigured_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", setting="body_mode"}', values: '0x2 5x40'}
  alert_rule_test:
  - {eval_time: 5m, alertname: QuorateGatewayMisconfigured, exp_alerts: []}
  - eval_time: 8m
    alertname: QuorateGatewayMisconfigured
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, setting: observability_mode, severity: critical}
      exp_annotations:
        summary: a filter of Envoy has the setting observability_mode, with which its binding cannot work
        runbook_url: docs/guides/runbook.md#envoys-filter-is-misconfigured
  - {eval_time: 24m, alertname: QuorateGatewayMisconfigured, exp_alerts: []}
- name: gateways use an unknown and a deleted binding for 20 minutes, and others do so in one minute
  interval: 1m
  input_series:
  - {series: 'quorate_uncounted_requests_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", door="ext_proc", reason="unknown_binding"}', values: '0+50x20 1000x20'}
  - {series: 'quorate_uncounted_requests_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", door="authorize", reason="deleted_binding"}', values: '0+50x20 1000x20'}
  - {series: 'quorate_uncounted_requests_total{namespace="shop", app_kubernetes_io_instance="brief", pod="brief-0", door="authorize", reason="unknown_binding"}', values: '0x2 5x40'}
  - {series: 'quorate_uncounted_requests_total{namespace="shop", app_kubernetes_io_instance="brief", pod="brief-0", door="ext_proc", reason="deleted_binding"}', values: '0x2 500x40'}
  - {series: 'quorate_uncounted_requests_total{namespace="shop", app_kubernetes_io_instance="brief", pod="brief-0", door="ext_proc", reason="invalid"}', values: '0+50x40'}
  alert_rule_test:
  - {eval_time: 5m, alertname: QuorateBindingUnknown, exp_alerts: []}
  - eval_time: 8m
    alertname: QuorateBindingUnknown
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, door: ext_proc, severity: critical}
      exp_annotations:
        summary: a gateway sends requests to the API ext_proc for which the cluster has no binding, so they are refused
        runbook_url: docs/guides/runbook.md#a-gateway-uses-a-missing-binding
  - {eval_time: 24m, alertname: QuorateBindingUnknown, exp_alerts: []}
  - {eval_time: 14m, alertname: QuorateBindingDeleted, exp_alerts: []}
  - eval_time: 19m
    alertname: QuorateBindingDeleted
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, door: authorize, severity: warning}
      exp_annotations:
        summary: a gateway sends requests to the API authorize for a deleted binding. They pass uncounted, but only for a day
        runbook_url: docs/guides/runbook.md#a-gateway-uses-a-missing-binding
  - {eval_time: 32m, alertname: QuorateBindingDeleted, exp_alerts: []}
- name: a binding is not enforced for 20 minutes
  interval: 1m
  input_series:
  - {series: 'quorate_operator_binding_not_enforced{binding="shop/api", pod="operator-1"}', values: '1x20 stale'}
  alert_rule_test:
  - {eval_time: 14m, alertname: QuorateBindingsNotEnforced, exp_alerts: []}
  - eval_time: 16m
    alertname: QuorateBindingsNotEnforced
    exp_alerts:
    - exp_labels: {severity: warning, binding: shop/api}
      exp_annotations:
        summary: 'the binding shop/api is not enforced, or counts nothing'
        runbook_url: docs/guides/runbook.md#bindings-are-not-enforced
  - {eval_time: 22m, alertname: QuorateBindingsNotEnforced, exp_alerts: []}
- name: a binding is not verified for 20 minutes
  interval: 1m
  input_series:
  - {series: 'quorate_operator_binding_unverified{binding="shop/api", pod="operator-1"}', values: '1x20 stale'}
  alert_rule_test:
  - {eval_time: 14m, alertname: QuorateBindingUnverified, exp_alerts: []}
  - eval_time: 16m
    alertname: QuorateBindingUnverified
    exp_alerts:
    - exp_labels: {severity: warning, binding: shop/api}
      exp_annotations:
        summary: "the operator cannot verify that the routes of the binding shop/api work"
        runbook_url: docs/guides/runbook.md#a-binding-is-not-verified
  - {eval_time: 22m, alertname: QuorateBindingUnverified, exp_alerts: []}
- name: a node on an old disk, and an unexpected answer
  interval: 1m
  input_series:
  - {series: 'quorate_raft_older_disk_frames_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0x10 4x20'}
  - {series: 'quorate_admission_unexpected_outcomes_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-1"}', values: '0x10 1x20'}
  alert_rule_test:
  - eval_time: 9m
    alertname: QuorateOldData
    exp_alerts: []
  - eval_time: 12m
    alertname: QuorateOldData
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning, pod: edge-0}
      exp_annotations:
        summary: a node runs on an older copy of its data, as edge-0 notices
        runbook_url: docs/guides/runbook.md#a-node-has-old-or-copied-data
  - eval_time: 9m
    alertname: QuorateBug
    exp_alerts: []
  - eval_time: 12m
    alertname: QuorateBug
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: warning, pod: edge-1}
      exp_annotations:
        summary: the node edge-1 got answers that it did not expect
        runbook_url: docs/guides/runbook.md#a-node-reports-a-bug
- name: a data directory is removed
  interval: 1m
  input_series:
  - {series: 'quorate_storage_data_lost{pod="edge-0"}', values: '0 0 1 1'}
  alert_rule_test:
  - {eval_time: 1m, alertname: QuorateDataLost, exp_alerts: []}
  - eval_time: 2m
    alertname: QuorateDataLost
    exp_alerts:
    - exp_labels: {severity: critical, pod: edge-0}
      exp_annotations:
        summary: the node edge-0 has lost its data directory; do not restart it yet
        runbook_url: docs/guides/runbook.md#a-data-directory-has-disappeared
- name: logs stall for ten minutes, and one of them loses audit lines too
  interval: 1m
  input_series:
  - {series: 'quorate_log_lines_dropped_total{pod="edge-0", kind="other"}', values: '0x9 0+100x10 1000x20'}
  - {series: 'quorate_log_lines_dropped_total{pod="edge-0", kind="audit"}', values: '0x14 1x26'}
  - {series: 'quorate_log_lines_dropped_total{pod="edge-1", kind="other"}', values: '7x41'}
  - {series: 'quorate_operator_log_lines_dropped_total{pod="a"}', values: '0x9 0+100x10 1000x20'}
  alert_rule_test:
  - {eval_time: 9m, alertname: QuorateLogLinesDropped, exp_alerts: []}
  - eval_time: 18m
    alertname: QuorateLogLinesDropped
    exp_alerts:
    - exp_labels: {severity: warning, pod: edge-0, kind: other}
      exp_annotations:
        summary: the node edge-0 drops log lines
        runbook_url: docs/guides/runbook.md#log-lines-are-dropped
    - exp_labels: {severity: warning, pod: edge-0, kind: audit}
      exp_annotations:
        summary: the node edge-0 drops lines of its audit log
        runbook_url: docs/guides/runbook.md#log-lines-are-dropped
  - eval_time: 18m
    alertname: QuorateOperatorLogLinesDropped
    exp_alerts:
    - exp_labels: {severity: warning, pod: a}
      exp_annotations:
        summary: the operator a drops log lines
        runbook_url: docs/guides/runbook.md#log-lines-are-dropped
  - {eval_time: 35m, alertname: QuorateLogLinesDropped, exp_alerts: []}
  - {eval_time: 35m, alertname: QuorateOperatorLogLinesDropped, exp_alerts: []}
- name: the operator stops, with a cluster and a policy that are not ready
  interval: 1m
  input_series:
  - {series: 'quorate_operator_leading{pod="a"}', values: '1x5 0x30'}
  - {series: 'quorate_operator_leading{pod="b"}', values: '0x35'}
  - {series: 'quorate_operator_cluster_condition{cluster="shop/edge", condition="Ready"}', values: '0x35'}
  - {series: 'quorate_operator_cluster_condition{cluster="bank/edge", condition="Ready"}', values: '1x35'}
  - {series: 'quorate_operator_cluster_condition{cluster="bank/edge", condition="Degraded"}', values: '0x35'}
  - {series: 'quorate_operator_objects{kind="QuotaPolicy", condition="Enforced", status="False"}', values: '2x35'}
  alert_rule_test:
  - eval_time: 5m
    alertname: QuorateOperatorMissing
    exp_alerts: []
  - eval_time: 12m
    alertname: QuorateOperatorMissing
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: no operator is active. Clusters continue, but are neither changed nor repaired
        runbook_url: docs/guides/runbook.md#no-operator-is-active
  - eval_time: 10m
    alertname: QuorateClusterNotReady
    exp_alerts: []
  - eval_time: 16m
    alertname: QuorateClusterNotReady
    exp_alerts:
    - exp_labels: {cluster: shop/edge, severity: warning}
      exp_annotations:
        summary: the cluster shop/edge is not ready
        runbook_url: docs/guides/runbook.md#a-cluster-is-not-ready
  - eval_time: 16m
    alertname: QuoratePoliciesNotEnforced
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 'policies that are not enforced: 2'
        runbook_url: docs/guides/runbook.md#policies-are-not-enforced
- name: the whole cluster is gone, and so is the operator
  interval: 1m
  input_series:
  - {series: 'quorate_raft_has_leader{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '1x10 stale'}
  - {series: 'quorate_operator_leading{namespace="quorate-system", job="quorate", pod="a"}', values: '1x10 stale'}
  - {series: 'quorate_operator_cluster_condition{cluster="shop/edge", condition="Ready"}', values: '1x10 stale'}
  alert_rule_test:
  - eval_time: 10m
    alertname: QuorateClusterDown
    exp_alerts: []
  - eval_time: 14m
    alertname: QuorateClusterDown
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: critical}
      exp_annotations:
        summary: no node of the cluster can be reached
        runbook_url: docs/guides/runbook.md#requests-get-no-decision
  - eval_time: 17m
    alertname: QuorateOperatorMissing
    exp_alerts:
    - exp_labels: {namespace: quorate-system, job: quorate, severity: warning}
      exp_annotations:
        summary: no operator is active. Clusters continue, but are neither changed nor repaired
        runbook_url: docs/guides/runbook.md#no-operator-is-active
- name: a cluster is deleted while another one is not ready
  interval: 1m
  input_series:
  - {series: 'quorate_raft_has_leader{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '1x10 stale'}
  - {series: 'quorate_operator_leading{namespace="quorate-system", job="quorate", pod="a"}', values: '1x90'}
  - {series: 'quorate_operator_cluster_condition{cluster="shop/edge", condition="Ready"}', values: '1x5 stale'}
  - {series: 'quorate_operator_cluster_condition{cluster="bank/edge", condition="Ready"}', values: '0x90'}
  - {series: 'quorate_operator_objects{kind="RateLimitCluster", condition="Ready", status="False"}', values: '1x90'}
  alert_rule_test:
  - {eval_time: 14m, alertname: QuorateClusterDown, exp_alerts: []}
  - {eval_time: 69m, alertname: QuorateClusterDown, exp_alerts: []}
- name: the operator runs, one of its clusters is down, and so is one that it does not manage
  interval: 1m
  input_series:
  - {series: 'quorate_raft_has_leader{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '1x10 stale'}
  - {series: 'quorate_raft_has_leader{namespace="bank", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '1x30'}
  - {series: 'quorate_raft_has_leader{instance="n1:20301"}', values: '1x10 stale'}
  - {series: 'quorate_operator_leading{namespace="quorate-system", job="quorate", pod="a"}', values: '1x30'}
  - {series: 'quorate_operator_cluster_condition{cluster="shop/edge", condition="Ready"}', values: '1x10 0x20'}
  - {series: 'quorate_operator_cluster_condition{cluster="bank/edge", condition="Ready"}', values: '1x30'}
  alert_rule_test:
  - {eval_time: 12m, alertname: QuorateClusterDown, exp_alerts: []}
  - eval_time: 14m
    alertname: QuorateClusterDown
    exp_alerts:
    - exp_labels: {namespace: shop, app_kubernetes_io_instance: edge, severity: critical}
      exp_annotations: &down
        summary: no node of the cluster can be reached
        runbook_url: docs/guides/runbook.md#requests-get-no-decision
    - {exp_labels: {severity: critical}, exp_annotations: *down}
- name: the backups of one cluster fail, those of another stop, and a third has just scheduled its first
  interval: 1m
  input_series:
  - {series: 'quorate_operator_backup_failing{cluster="shop/edge"}', values: '0x9 1x30 0x10'}
  - {series: 'quorate_operator_backup_last_success_timestamp_seconds{cluster="bank/edge"}', values: '60x2900'}
  - {series: 'quorate_operator_backup_last_success_timestamp_seconds{cluster="new/edge"}', values: '0x2900'}
  alert_rule_test:
  - {eval_time: 20m, alertname: QuorateBackupFails, exp_alerts: []}
  - eval_time: 30m
    alertname: QuorateBackupFails
    exp_alerts:
    - exp_labels: {cluster: shop/edge, severity: warning}
      exp_annotations:
        summary: backups of the cluster shop/edge fail or are overdue
        runbook_url: docs/guides/runbook.md#backups-fail
  - {eval_time: 45m, alertname: QuorateBackupFails, exp_alerts: []}
  - {eval_time: 47h, alertname: QuorateBackupOld, exp_alerts: []}
  - eval_time: 48h10m
    alertname: QuorateBackupOld
    exp_alerts:
    - exp_labels: {cluster: bank/edge, severity: warning}
      exp_annotations:
        summary: the last backup of the cluster bank/edge is older than two days
        runbook_url: docs/guides/runbook.md#backups-fail
- name: one request in a quiet cluster fails
  interval: 1m
  input_series:
  - {series: 'quorate_unavailable_total{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0x58 1x10'}
  - {series: 'quorate_decision_seconds_count{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0"}', values: '0+1x70'}
  - {series: 'quorate_decision_seconds_bucket{namespace="shop", app_kubernetes_io_instance="edge", pod="edge-0", le="0.1"}', values: '0x70'}
  alert_rule_test:
  - {eval_time: 1h, alertname: QuorateRequestsUndecided, exp_alerts: []}
  - {eval_time: 1h, alertname: QuorateDecisionsSlow, exp_alerts: []}
  - {eval_time: 1h, alertname: QuorateDecisionsOftenSlow, exp_alerts: []}
- name: one clock is a minute behind, and the clocks of another cluster disagree
  interval: 1m
  input_series:
  - {series: 'quorate_clock_skew_seconds{pod="edge-0"}', values: '1x10'}
  - {series: 'quorate_clock_skew_seconds{pod="edge-1"}', values: '-60x10'}
  - {series: 'quorate_clocks_agree{namespace="shop", pod="edge-0"}', values: '1x10'}
  - {series: 'quorate_clocks_agree{namespace="shop", pod="edge-1"}', values: '0x10'}
  - {series: 'quorate_clocks_agree{namespace="bank", pod="edge-0"}', values: '0x10'}
  alert_rule_test:
  - eval_time: 4m
    alertname: QuorateClockDiffers
    exp_alerts: []
  - eval_time: 6m
    alertname: QuorateClockDiffers
    exp_alerts:
    - exp_labels: {pod: edge-1, severity: warning}
      exp_annotations:
        summary: the clock of the node edge-1 differs from the cluster's date by 1m 0s
        runbook_url: docs/guides/runbook.md#a-clock-is-wrong
  - eval_time: 6m
    alertname: QuorateClocksDisagree
    exp_alerts:
    - exp_labels: {namespace: bank, severity: warning}
      exp_annotations:
        summary: no majority of the voters has the same date, so calendar windows may end at the wrong time
        runbook_url: docs/guides/runbook.md#a-clock-is-wrong
- name: a library sends one script, another keeps using hashes, and a person tries three commands
  interval: 1m
  input_series:
  - {series: 'quorate_resp_unsupported_total{namespace="once", feature="script"}', values: '0x5 1x60'}
  - {series: 'quorate_resp_unsupported_total{namespace="once", feature="value"}', values: '0x60'}
  - {series: 'quorate_resp_unsupported_total{namespace="hashes", feature="command"}', values: '0+5x60'}
  - {series: 'quorate_resp_unsupported_total{namespace="person", feature="command"}', values: '0x5 3x60'}
  alert_rule_test:
  - eval_time: 10m
    alertname: QuorateRedisCommandsUnsupported
    exp_alerts:
    - exp_labels: {namespace: once, feature: script, severity: warning}
      exp_annotations:
        summary: a Redis client needs a feature that Quorate lacks (script), and may admit requests without a limit
        runbook_url: docs/guides/runbook.md#a-redis-client-is-not-supported
    - exp_labels: {namespace: hashes, feature: command, severity: warning}
      exp_annotations:
        summary: a Redis client needs a feature that Quorate lacks (command), and may admit requests without a limit
        runbook_url: docs/guides/runbook.md#a-redis-client-is-not-supported
- name: clusters have many or large overrides, and some are not enforced
  interval: 1m
  input_series:
  - {series: 'quorate_overrides{namespace="few"}', values: '20000x20'}
  - {series: 'quorate_overrides_bytes{namespace="few"}', values: '2000000x20'}
  - {series: 'quorate_overrides{namespace="many"}', values: '90000x20'}
  - {series: 'quorate_overrides{namespace="large"}', values: '700x20'}
  - {series: 'quorate_overrides_bytes{namespace="large"}', values: '45000000x20'}
  - {series: 'quorate_operator_objects{kind="QuotaOverride", condition="Enforced", status="False"}', values: '3x20'}
  alert_rule_test:
  - eval_time: 16m
    alertname: QuorateManyOverrides
    exp_alerts:
    - exp_labels: {namespace: many, severity: warning}
      exp_annotations:
        summary: the cluster has 90000 overrides, so a namespace may soon have used its share
        runbook_url: docs/guides/runbook.md#too-many-overrides
    - exp_labels: {namespace: large, severity: warning}
      exp_annotations:
        summary: the cluster has 700 overrides, so a namespace may soon have used its share
        runbook_url: docs/guides/runbook.md#too-many-overrides
  - eval_time: 16m
    alertname: QuorateOverridesNotEnforced
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 'overrides that are not enforced: 3'
        runbook_url: docs/guides/runbook.md#overrides-are-not-enforced
- name: the claims of a cluster are deleted, and it is restored
  interval: 1m
  input_series:
  - {series: 'quorate_operator_claim_deleted{cluster="shop/edge"}', values: '0 1x20 0x9'}
  - {series: 'quorate_operator_cluster_condition{cluster="shop/edge", condition="Degraded"}', values: '0 1x20 0x9'}
  - {series: 'quorate_operator_cluster_condition{cluster="shop/edge", condition="Ready"}', values: '1x30'}
  - {series: 'quorate_operator_cluster_condition{cluster="bank/edge", condition="Degraded"}', values: '1x30'}
  - {series: 'quorate_operator_cluster_condition{cluster="bank/edge", condition="Ready"}', values: '0x30'}
  - {series: 'quorate_operator_restore_timestamp_seconds{cluster="shop/edge"}', values: '0x24 1500x5'}
  # A day before the test's clock starts.
  - {series: 'quorate_operator_restore_timestamp_seconds{cluster="bank/edge"}', values: '-86400x30'}
  alert_rule_test:
  - {eval_time: 0m, alertname: QuorateClaimDeleted, exp_alerts: []}
  - eval_time: 1m
    alertname: QuorateClaimDeleted
    exp_alerts:
    - exp_labels: {cluster: shop/edge, severity: critical}
      exp_annotations:
        summary: a PVC that the cluster shop/edge still uses was deleted; back up now
        runbook_url: docs/guides/runbook.md#a-pvc-was-deleted
  - {eval_time: 10m, alertname: QuorateClusterDegraded, exp_alerts: []}
  - eval_time: 17m
    alertname: QuorateClusterDegraded
    exp_alerts:
    - exp_labels: {cluster: shop/edge, severity: warning}
      exp_annotations:
        summary: the cluster shop/edge serves requests, but is degraded
        runbook_url: docs/guides/runbook.md#a-cluster-is-degraded
  - {eval_time: 20m, alertname: QuorateClusterRestored, exp_alerts: []}
  - eval_time: 26m
    alertname: QuorateClusterRestored
    exp_alerts:
    - exp_labels: {cluster: shop/edge, severity: warning}
      exp_annotations:
        summary: the cluster shop/edge was restored from a backup, and lacks all later usage
        runbook_url: docs/guides/runbook.md#a-cluster-was-restored
