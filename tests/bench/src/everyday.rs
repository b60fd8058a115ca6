//! Measures path templates next to prefixes, and denials of blocked clients next to other denials.

use quorate_harness::client::{check_body, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder};
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};

use crate::Options;
use crate::report::Figure;
use crate::rows::{DENIED_PREFIX, RequestKind, Row, SINGLES};
use crate::servers::HUGE_LIMIT;
use crate::throughput::{self, Target};

const DENIED_CLIENTS: u32 = 100;
/// `tests/bench/load.lua` sends the same.
const PATH: &str = "/api/things-57/12345/export";

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let once = limit("FixedWindow", 1, "24h");
    let mut lockout = once.clone();
    lockout["blockFor"] = json!("48h");
    let template = |number| json!({"key": "path", "template": format!("/api/things-{number}/{{id}}/export")});
    let prefix = |number| json!({"key": "path", "prefix": format!("/api/things-{number}/")});
    let featured = start(ClusterBuilder::new(3).exclusive(), template, &lockout).await?;
    let plain = start(ClusterBuilder::new(3).with_lock_of(&featured), prefix, &once).await?;
    let rows = [
        (Row { kind: RequestKind::Path, ..SINGLES }, ["100 templates", "100 prefixes"]),
        (Row { kind: RequestKind::Denied, keys: DENIED_CLIENTS, ..SINGLES }, ["blocked", "over the limit"]),
    ];
    throughput::compare(options, [&featured, &plain].map(Target::plain), &rows).await
}

async fn start(builder: ClusterBuilder, condition: impl Fn(u32) -> Value, denying: &Value) -> Result<Cluster, String> {
    let mut policies = vec![policy("denied", DENIED_PREFIX, &json!([denying]))];
    for number in 0..100 {
        let mut by_path = policy(&format!("path-{number}"), "", &json!([limit("FixedWindow", HUGE_LIMIT, "24h")]));
        by_path["spec"]["match"] = json!([condition(number)]);
        policies.push(by_path);
    }
    let cluster = dated_cluster(builder, &policies).await;
    let check = check_body(&[("client_id", "a"), ("path", PATH)], 1);
    let response = cluster.node(0).client().post("/v1/check", &check).await.map_err(|error| error.to_string())?;
    if response.json::<Value>()["limits"][0]["policy"] != "default/path-57" {
        return Err(format!("not reported, because {PATH} does not match its policy: {}", response.text()));
    }
    Ok(cluster)
}
