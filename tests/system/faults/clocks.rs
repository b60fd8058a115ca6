//! Wall clocks that are wrong, or jump while a node runs, do not end a window early or late.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use quorate_harness::client::{Outcome, policy};
use quorate_harness::cluster::{Cluster, TIMEOUT, documented_duration, eventually, figure};
use serde_json::{Value, json};

use crate::wall_clocks::{self, DAY_SECONDS, set_clock, transfer_leadership};

const WINDOW: Duration = Duration::from_secs(5);
/// The offset of a wrong clock, in both directions.
const CLOCK_OFFSET_SECONDS: i64 = 600;
/// How long an election may take. Until it is over, no node can report that a window has ended.
const ELECTION_MAX: Duration = Duration::from_secs(3);

/// Policies with a limit of one hit, whose quota is available again one window later.
fn policies() -> Vec<Value> {
    let limit = |algorithm: &str| json!([{"name": "only", "algorithm": algorithm, "limit": 1, "window": "5s"}]);
    vec![policy("fixed", "fixed-", &limit("FixedWindow")), policy("bucket", "bucket-", &limit("TokenBucket"))]
}

/// Three nodes with the [`policies`]. If their monotonic clocks are shifted too, those of the first node are ahead.
async fn start(fakes_monotonic: bool) -> Cluster {
    let cluster =
        wall_clocks::start([if fakes_monotonic { CLOCK_OFFSET_SECONDS } else { 0 }, 0, 0], fakes_monotonic).await;
    for policy in policies() {
        cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
    }
    cluster
}

/// The offset of the wall clock in seconds when the node wrote the last line of its log.
fn clock_in_log(cluster: &Cluster, node: usize) -> i64 {
    let log = cluster.node(node).log();
    let time = log.lines().rev().find_map(|line| line.split_once('T')?.1.get(..8)).unwrap();
    let seconds_of_day = time.split(':').fold(0, |sum, part| sum * 60 + part.parse::<i64>().unwrap());
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs().cast_signed() % DAY_SECONDS;
    let offset = (seconds_of_day - now).rem_euclid(DAY_SECONDS);
    if offset > DAY_SECONDS / 2 { offset - DAY_SECONDS } else { offset }
}

/// Uses up the quota of `id` in both policies.
async fn use_up_counters(cluster: &Cluster, node: usize, id: &str) -> WindowStart {
    let mut client = cluster.node(node).client();
    let started = Instant::now();
    for kind in ["fixed", "bucket"] {
        assert_eq!(client.increment(&format!("{kind}-{id}")).await, Outcome::Admitted);
        assert_eq!(client.increment(&format!("{kind}-{id}")).await, Outcome::Denied);
    }
    WindowStart { started, ended: Instant::now() }
}

/// The window began between these times.
struct WindowStart {
    started: Instant,
    ended: Instant,
}

/// Waits until both quotas are available again, on any node. Returns the maximum time by which this exceeded the length
/// of the window.
async fn wait_for_window_end(cluster: &Cluster, window_start: &WindowStart, id: &str, what: &str) -> Duration {
    let mut latest = Duration::ZERO;
    for kind in ["fixed", "bucket"] {
        let mut turn = 0;
        let sent = eventually(WINDOW + TIMEOUT, "the window ends", async || {
            turn += 1;
            let sent = Instant::now();
            let outcome = cluster.node(turn % 3).client().increment(&format!("{kind}-{id}")).await;
            if outcome == Outcome::Admitted { Ok(sent) } else { Err(format!("{outcome:?}")) }
        })
        .await;
        // The counter of the fixed window is tested first. That of the token bucket is free by then, or soon after.
        let span = window_start.started.elapsed();
        assert!(span >= WINDOW, "{kind}: the window of {WINDOW:?} ended after {span:?}, {what}");
        latest = latest.max(sent.saturating_duration_since(window_start.ended + WINDOW));
    }
    documented_duration(&format!("the delay of a window's end, {what}"), latest, ELECTION_MAX);
    latest
}

#[tokio::test(flavor = "multi_thread")]
async fn leaders_wall_clock_jumps_windows_keep_their_length() {
    let cluster = start(false).await;
    let mut latest = Duration::ZERO;
    for node in 0..3 {
        for offset in [CLOCK_OFFSET_SECONDS, -CLOCK_OFFSET_SECONDS] {
            let (id, what) = (format!("{node}{offset}"), format!("node {node} changed by {offset} s"));
            transfer_leadership(&cluster, node).await;
            let window_start = use_up_counters(&cluster, (node + 1) % 3, &id).await;
            set_clock(&cluster, node, offset);
            // Decided and stamped by the leader whose clock has just changed.
            for kind in ["fixed", "bucket"] {
                let outcome = cluster.node(node).client().increment(&format!("{kind}-{id}")).await;
                assert_eq!(outcome, Outcome::Denied, "{what}");
            }
            cluster.node(node).kill();
            cluster.node(node).start();
            cluster.node(node).wait_until_ready().await;
            let logged = clock_in_log(&cluster, node);
            assert!(
                (logged - offset).abs() < 60,
                "{what}, but the offset in its log is {logged} s: libfaketime has no effect"
            );
            latest = latest.max(wait_for_window_end(&cluster, &window_start, &id, &what).await);
            set_clock(&cluster, node, 0);
        }
    }
    figure(&format!(
        "wall clock of each node changed by {CLOCK_OFFSET_SECONDS} s in both directions while it was the leader, \
         which was then killed: none of six windows of {WINDOW:?} ended early, the latest was {latest:.0?} late"
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_different_monotonic_clocks_keep_the_window_length() {
    let cluster = start(true).await;
    let mut latest = Duration::ZERO;
    for (first, second) in [(0, 1), (1, 0)] {
        let (id, what) = (format!("m{first}"), format!("leadership transferred from {first} to {second}"));
        transfer_leadership(&cluster, first).await;
        let window_start = use_up_counters(&cluster, 2, &id).await;
        transfer_leadership(&cluster, second).await;
        latest = latest.max(wait_for_window_end(&cluster, &window_start, &id, &what).await);
    }
    figure(&format!(
        "both clocks of one node {CLOCK_OFFSET_SECONDS} s ahead, leadership transferred to and from it: none of two \
         windows of {WINDOW:?} ended early, the latest was {latest:.0?} late"
    ));
}
