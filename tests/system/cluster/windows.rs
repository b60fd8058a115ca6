//! Windows have the right length, measured by an independent clock.

use std::time::{Duration, Instant};

use quorate_harness::client::{Outcome, limit, policy};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, documented_duration, eventually, figure};
use quorate_harness::load::Load;
use serde_json::json;

const WINDOW: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread")]
async fn window_under_load_lasts_as_long_as_configured() {
    let cluster = ClusterBuilder::new(3).start().await;
    let mut admin = cluster.node(0).admin_client();
    admin.put_policy(&policy("load", "load-", &json!([limit("FixedWindow", 1_000_000_000, "24h")]))).await.unwrap();
    admin.put_policy(&policy("window", "window-", &json!([limit("FixedWindow", 1, "5s")]))).await.unwrap();
    let running = Load { connections: 32, ..Load::increments(cluster.addresses(), "load-all") }.paced().start();
    running.wait_for_admitted(200).await;
    let mut client = cluster.node(1).client();
    let started = Instant::now();
    assert_eq!(client.increment("window-1").await, Outcome::Admitted);
    let ended = Instant::now();
    let sent = eventually(2 * WINDOW + TIMEOUT, "the window ends", async || {
        let sent = Instant::now();
        match client.increment("window-1").await {
            Outcome::Admitted => Ok(sent),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let span = started.elapsed();
    let late = sent.saturating_duration_since(ended + WINDOW);
    let history = running.stop().await;
    let rate = history.admitted() / span.as_secs().max(1);
    figure(&format!("a window of {WINDOW:?} at {rate} admissions/s lasted {span:.2?}"));
    assert!(span >= WINDOW, "the window ended after {span:?}");
    documented_duration("the delay of a window's end under load", late, WINDOW / 5);
}
