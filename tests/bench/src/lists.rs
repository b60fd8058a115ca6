//! Measures how much the largest batches delay another domain, if their own has many overrides with long lists.

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::limit;
use quorate_harness::cluster::ClusterBuilder;
use quorate_harness::overrides::{apply_set, dated_cluster, quota_override};
use serde_json::{Value, json};

use super::Options;
use super::paced::PacedLoad;
use super::report::{Figure, percentile};
use super::rows::RequestKind;

/// Requests per second of the other domain.
const RATE: f64 = 1000.0;
/// As many overrides as may share a value of an indexed list, and the longest list.
const OVERRIDES: usize = 256;
const IDS: usize = 256;
const CHECKS: usize = 1000;
/// With the number of descriptors in each check.
const ROWS: [(usize, &str); 3] =
    [(0, "alone"), (1, "next to batches with 1 descriptor"), (16, "next to batches with 16 descriptors")];

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = dated_cluster(ClusterBuilder::new(3).set("DEFAULT_LIMIT", "1000000/24h").exclusive(), &[]).await;
    apply_set(cluster.node(0), &set()).await.expect_status(200);
    let mut client = cluster.node(0).client();
    let mut figures = ROWS.map(|(_, name)| Figure::new(format!("lists: p99 {name}"), "ms", vec![]));
    for run in 1..=options.runs {
        for ((descriptors, name), figure) in ROWS.into_iter().zip(&mut figures) {
            println!("run {run} of {}: {name}", options.runs);
            let (body, targets, span) = (batch(descriptors), cluster.addresses(), options.span());
            let load = PacedLoad { targets, kind: RequestKind::Increment, keys: 100_000, rate: RATE, span };
            let times = tokio::task::spawn_blocking(move || load.run());
            while descriptors > 0 && !times.is_finished() {
                let answer = client.send(Method::POST, "/v1/check", body.clone()).await;
                let text = answer.map_err(|error| error.to_string())?.text();
                if text.matches(r#""admitted":true"#).count() != CHECKS {
                    return Err(format!("not all checks of a batch were admitted: {text:.300}"));
                }
            }
            figure.runs.push(percentile(&times.await.map_err(|error| error.to_string())??, 0.99));
        }
    }
    Ok(figures.into())
}

/// The list that all overrides share comes first.
fn set() -> Value {
    let spec = json!({"domain": "lists", "countBy": ["k"], "limits": [limit("FixedWindow", 1_000_000_000, "24h")]});
    let policy =
        json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": "p"}, "spec": spec});
    let customer = |number: usize| {
        let ids: Vec<_> = (0..IDS).map(|at| format!("{number}-{at}")).collect();
        let matches = json!([{"key": "region", "in": ["eu", "us"]}, {"key": "k", "in": ids}]);
        quota_override("p", &format!("o{number}"), &json!({"match": matches, "exempt": true}))
    };
    json!({"policies": [policy], "overrides": (0..OVERRIDES).map(customer).collect::<Vec<_>>()})
}

/// Checks of clients that have no override.
fn batch(descriptors: usize) -> Bytes {
    let descriptor = |id: String| json!([{"key": "region", "value": "eu"}, {"key": "k", "value": id}]);
    let check = |number: usize| {
        let all: Vec<_> = (0..descriptors).map(|at| descriptor(format!("c{number}-{at}"))).collect();
        json!({"domain": "lists", "descriptors": all})
    };
    json!({"checks": (0..CHECKS).map(check).collect::<Vec<_>>()}).to_string().into()
}
