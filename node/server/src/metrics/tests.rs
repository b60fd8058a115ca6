use std::collections::BTreeSet;
use std::time::Duration;

use quorate_limits::binding::{BindingKey, KeySource};
use quorate_limits::{Date, OnUnavailable, ReportIdMemory};
use quorate_node_replica::admission::{Unavailable, UnavailableReason};
use quorate_node_replica::consensus::Role;
use quorate_node_replica::node::{ClusterStatus, STEPS};
use quorate_node_replica::testing::{admits, exceeded, policy, shadow, verdict};
use quorate_node_storage::LogId;

use super::*;

const SPAN: Duration = Duration::from_millis(1);

fn status() -> ClusterStatus {
    ClusterStatus {
        cluster: None,
        id: 1,
        role: Role::Leader,
        leader: Some(1),
        term: 3,
        revision: 4,
        last_log: Some(50),
        committed: Some(LogId { term: 3, index: 49 }),
        applied: Some(48),
        snapshot: Some(LogId { term: 2, index: 20 }),
        membership_index: None,
        members: vec![],
        vacancy: None,
        leaving: Vec::new(),
        autopilot: None,
        leases: 0,
        gossip_peers: 3,
        date: Some(Date::from_seconds(1_800_000_000)),
        clocks_agree: true,
        feature_level: 4,
    }
}

fn figures() -> Figures {
    Figures {
        accounts: Vec::new(),
        events_bytes: 0,
        report_ids: vec![ReportIdMemory { domain: "llm".to_owned(), ids: 70, horizon_seconds: 900 }],
        refunded_denials: 8,
        counters_max: 1000,
        fullest_share_ppm: 250_000,
        ready: true,
        has_outage: false,
        counters: 12,
        keys: 5,
        leases: 0,
        leased_requests: 0,
        locks: 2,
        holds: 4,
        slots_in_use: BTreeMap::new(),
        waiting_for_locks: 1,
        waiting_for_slots: 7,
        waiting: 3,
        entries_proposed: 40,
        flushes: 50,
        steps: STEPS.iter().flat_map(|step| prometheus::core::Collector::collect(&step.histogram())).collect(),
        rules: verdict(vec![policy("p", &[("day", 9, 1000)])], vec![admits(8, 1)]).rules().clone(),
        stale_disk_frames: 6,
        early_elections: 0,
        unexpected_outcomes: 0,
        free: Some(7000),
        low_disk_space: false,
        data_loss: None,
        gossip: gossip::Counts { sent: 9, received: 8, foreign: 1, unsealed: 2, repeated: 3, malformed: 0 },
        status: status(),
        clock_skew_ns: Some(-2_500_000_000),
    }
}

fn text(metrics: &Metrics) -> String {
    metrics.text(&figures(), true).unwrap()
}

fn decisions(metrics: &Metrics) -> Vec<String> {
    let is_counted = |line: &&str| line.starts_with("quorate_decisions_total{") && !line.ends_with(" 0");
    text(metrics).lines().filter(is_counted).map(|line| line.replace("quorate_decisions_total", "")).collect()
}

#[test]
fn batch_is_counted_like_its_single_decisions_also_with_many_limits_and_if_its_client_leaves() {
    let of = |name: &str, state| {
        Ok(verdict(vec![policy(name, &[("a", 10, 1000), ("b", 10, 1000)])], vec![admits(9, 1), state]))
    };
    let states = [admits(9, 1), admits(1, 1), exceeded(0, Some(1))];
    let mut all: Vec<_> = (0..36).map(|at| of(&format!("p{}", at % 6), states[at / 6 % 3])).collect();
    all.insert(0, Ok(verdict(vec![shadow("s", &[("a", 1, 1000)])], vec![exceeded(0, Some(1))])));
    all.extend([Ok(verdict(vec![], vec![])), Err(UnavailableReason::Deadline.into())]);
    let counted = |count: &dyn Fn(&ApiMetrics)| {
        let metrics = Metrics::new().unwrap();
        count(&metrics.door("http"));
        let text = text(&metrics);
        (
            decisions(&metrics),
            text.lines()
                .filter(|line| line.contains("near_limit") || line.contains("seconds_count"))
                .collect::<String>(),
        )
    };
    let singles = counted(&|door| all.iter().for_each(|decision| door.count(decision, SPAN)));
    let batch = |door: &ApiMetrics, is_finished: bool| {
        let mut batch = door.batch();
        for decision in &all {
            batch.count(decision);
        }
        if is_finished {
            batch.finish(SPAN);
        }
    };
    assert_eq!(singles.0.len(), 6 * 3 + 3);
    assert_eq!(counted(&|door| batch(door, true)), singles);
    assert_eq!(counted(&|door| batch(door, false)).0, singles.0);
}

#[test]
fn decision_is_counted_for_each_limit_with_its_verdict() {
    let metrics = Metrics::new().unwrap();
    let door = metrics.door("http");
    let policies = || vec![policy("p", &[("a", 10, 1000), ("b", 10, 1000)]), shadow("s", &[("c", 1, 1000)])];
    door.count(&Ok(verdict(policies(), vec![admits(9, 1), admits(9, 1), admits(0, 1)])), SPAN);
    door.count(&Ok(verdict(policies(), vec![admits(8, 1), admits(8, 1), exceeded(0, Some(1))])), SPAN);
    door.count(&Ok(verdict(policies(), vec![admits(8, 1), exceeded(0, Some(1)), exceeded(0, Some(1))])), SPAN);
    assert_eq!(
        decisions(&metrics),
        [
            r#"{door="http",limit="a",policy="test/p",verdict="admitted"} 2"#,
            r#"{door="http",limit="b",policy="test/p",verdict="admitted"} 2"#,
            r#"{door="http",limit="b",policy="test/p",verdict="denied"} 1"#,
            r#"{door="http",limit="c",policy="test/s",verdict="admitted"} 1"#,
            r#"{door="http",limit="c",policy="test/s",verdict="shadow_denied"} 2"#,
        ]
    );
    assert!(text(&metrics).contains(r#"quorate_decision_seconds_count{door="http"} 3"#));
}

#[test]
fn request_without_a_policy_or_a_decision_is_counted_too() {
    let metrics = Metrics::new().unwrap();
    let door = metrics.door("http");
    door.count(&Ok(verdict(vec![], vec![])), SPAN);
    for on_unavailable in [OnUnavailable::Allow, OnUnavailable::Deny, OnUnavailable::Deny] {
        door.count(&Err(Unavailable { reason: UnavailableReason::Deadline, on_unavailable }), SPAN);
    }
    assert_eq!(
        decisions(&metrics),
        [
            r#"{door="http",limit="none",policy="none",verdict="admitted"} 1"#,
            r#"{door="http",limit="none",policy="none",verdict="unavailable"} 3"#,
        ]
    );
    let text = text(&metrics);
    assert!(text.contains(r#"quorate_unavailable_total{answer="allowed",door="http"} 1"#), "{text}");
    assert!(text.contains(r#"quorate_unavailable_total{answer="denied",door="http"} 2"#), "{text}");
}

#[test]
fn largest_scrape_has_24_000_series_and_less_than_12_mb() {
    let metrics = Metrics::new().unwrap();
    let names: Vec<String> = (0..16).map(|number| format!("{number:l>63}")).collect();
    let limits: Vec<_> = names.iter().map(|name| (name.as_str(), 10, 1000)).collect();
    let mut policies: Vec<_> = (0..260).map(|number| policy(&format!("{number:p>253}"), &limits)).collect();
    for policy in &mut policies {
        policy.name.namespace = "n".repeat(63);
        // These have the most series.
        policy.limits.iter_mut().for_each(|limit| limit.algorithm = Algorithm::Concurrency);
    }
    let verdict = verdict(policies, vec![admits(9, 1); 260 * 16]);
    for door in ["authorize", "http"] {
        metrics.door(door).count(&Ok(verdict.clone()), SPAN);
    }
    let text = metrics.text(&Figures { rules: Arc::clone(verdict.rules()), ..figures() }, true).unwrap();
    assert!(text.contains(r#"{door="authorize",limit="other",policy="other",verdict="admitted"} 160"#));
    assert!(text.contains(r#"{door="http",limit="other",policy="other",verdict="admitted"} 4160"#));
    assert_eq!(text.matches(r#"policy="nnn"#).count(), 24_000);
    assert!(text.len() < 12_000_000, "{}", text.len());
}

#[test]
fn scrape_shows_the_current_state_of_the_node() {
    let metrics = Metrics::new().unwrap();
    // A second scrape must not add the totals that are counted elsewhere again.
    text(&metrics);
    let text = text(&metrics);
    for line in [
        concat!(r#"quorate_build_info{version=""#, env!("CARGO_PKG_VERSION"), r#""} 1"#),
        "quorate_counters 12",
        "quorate_keys 5",
        r#"quorate_report_ids{domain="llm"} 70"#,
        r#"quorate_report_ids_horizon_seconds{domain="llm"} 900"#,
        "quorate_refunded_denials_total 8",
        "quorate_ready 1",
        "quorate_policy_revision 4",
        "quorate_overrides 0",
        "quorate_date_known 1",
        "quorate_clocks_agree 1",
        "quorate_feature_level 4",
        "quorate_clock_skew_seconds -2.5",
        "quorate_raft_term 3",
        "quorate_raft_is_leader 1",
        "quorate_raft_has_leader 1",
        "quorate_raft_last_log_index 50",
        "quorate_raft_commit_index 49",
        "quorate_raft_applied_index 48",
        "quorate_raft_snapshot_index 20",
        r#"quorate_raft_members{role="voter"} 0"#,
        "quorate_gossip_peers 3",
        "quorate_admission_waiting 3",
        "quorate_admission_entries_total 40",
        "quorate_storage_flushes_total 50",
        r#"quorate_gossip_packets_total{kind="sent"} 9"#,
        r#"quorate_gossip_packets_total{kind="foreign"} 1"#,
    ] {
        assert!(text.lines().any(|found| found == line), "{line} in {text}");
    }
}

#[test]
fn clock_skew_is_absent_without_a_date() {
    let figures = Figures { status: ClusterStatus { date: None, ..status() }, clock_skew_ns: None, ..figures() };
    let text = Metrics::new().unwrap().text(&figures, true).unwrap();
    assert!(text.contains("quorate_date_known 0") && !text.contains("quorate_clock_skew_seconds"), "{text}");
}

#[test]
fn scrape_has_exactly_the_described_metrics_and_types() {
    let metrics = Metrics::new().unwrap();
    // Metrics with labels appear once their labels are used.
    let _door = metrics.door("http");
    let binding = policy("api", &[]).name;
    ExtProcMetrics::new(&metrics).unwrap().expect_calls(&binding);
    let key = BindingKey { key: "org".to_owned(), source: KeySource::Header("x-org".to_owned()) };
    metrics.missing_keys.note(Some(&binding), [&key], &quorate_limits::Descriptor::of([("org", "")]));
    metrics.by_client.count("a");
    metrics.waited("lock", Duration::ZERO);
    metrics.refused_peers.with_label_values(&["plain"]);
    metrics.refused_clients.with_label_values(&["token"]);
    metrics.by_policy.near_limit.with_label_values(&["p", "day"]);
    metrics.certificate_lifetime.with_label_values(&["peer"]);
    metrics.certificate_expires.with_label_values(&["peer"]);
    RespMetrics::new(&metrics, &["incr"], &["script"]).unwrap();
    let mut slots = policy("slots", &[("running", 1, 1000)]);
    slots.limits[0].algorithm = Algorithm::Concurrency;
    let rules = Arc::clone(verdict(vec![slots], vec![admits(0, 0)]).rules());
    let accounts = vec![quorate_limits::AccountMemory { policy: policy("billed", &[]).name, counters: 30, room: 10 }];
    let text = metrics.text(&Figures { accounts, rules, ..figures() }, true).unwrap();
    assert!(text.contains("quorate_accounts_bytes{policy=\"test/billed\"} 2400\n"), "{text}");
    assert!(text.contains("quorate_accounts_share_used_ratio{policy=\"test/billed\"} 0.75\n"), "{text}");
    let scraped: BTreeSet<_> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")).map(str::to_owned).collect();
    let all = described::groups().into_iter().flat_map(|group| group.metrics);
    assert_eq!(scraped, all.map(|metric| format!("{} {:?}", metric.name, metric.kind).to_lowercase()).collect());
}

#[test]
fn request_that_two_limits_deny_is_one_denied_request() {
    let metrics = Metrics::new().unwrap();
    let door = metrics.door("http");
    for (state, count) in [(admits(9, 1), 0), (exceeded(0, Some(1)), 1)] {
        door.count(&Ok(verdict(vec![policy("p", &[("a", 10, 1000), ("b", 10, 1000)])], vec![state; 2])), SPAN);
        assert!(text(&metrics).contains(&format!("quorate_denied_requests_total{{door=\"http\"}} {count}\n")));
    }
}
