//! Creates and edits `QuotaPolicies`, and waits until they are enforced.

use std::ops::Range;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use quorate_harness::cluster::{pause, poll_every};
use serde_json::{Value, json};

use super::api::{Api, DEADLINE, POLICIES, POLL, has_condition};
use super::control_plane::ControlPlane;

/// This many policies share a label, so that one small list shows whether they are enforced.
const GROUP: u32 = 250;
const WRITERS: u32 = 4;
const EDITS: u32 = 11;
/// So that no edit waits for the work that follows the one before it.
const BETWEEN_EDITS: Duration = Duration::from_millis(700);
/// The resolution of the time of an edit.
const EDIT_POLL: Duration = Duration::from_millis(5);

/// A policy with two limits and an override, with the copy in an annotation that `kubectl apply` adds.
fn policy(cluster: &str, number: u32) -> Value {
    let mut policy = json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaPolicy",
        "metadata": {"name": format!("policy-{number}"), "labels": {"group": (number / GROUP).to_string()}},
        "spec": {
            "clusterRef": {"name": cluster},
            "match": [{"key": "client_id", "prefix": format!("customer-{number}:")}],
            "limits": limits(10_000),
            "overrides": [{
                "match": [{"key": "client_id", "prefix": format!("customer-{number}:trial-")}],
                "limits": [{"name": "daily", "limit": 100}],
            }],
        },
    });
    let applied = policy.to_string();
    policy["metadata"]["annotations"] = json!({"kubectl.kubernetes.io/last-applied-configuration": applied});
    policy
}

fn limits(daily: u64) -> Value {
    json!([
        {"name": "burst", "algorithm": "TokenBucket", "limit": 10, "window": "1s", "burst": 20},
        {"name": "daily", "algorithm": "FixedWindow", "limit": daily, "window": "24h"},
    ])
}

/// Creates the policies with these numbers for `cluster`, and waits until all are enforced.
pub async fn create(control_plane: &ControlPlane, cluster: &str, numbers: Range<u32>) -> Result<(), String> {
    let writers = (0..WRITERS).map(async |writer| {
        let mut api = control_plane.api();
        for number in numbers.clone().filter(|number| number % WRITERS == writer) {
            api.create(&POLICIES.of(cluster), policy(cluster, number).to_string()).await?;
            if (number + 1) % 2000 == 0 {
                println!("  {} of {} policies exist", number + 1, numbers.end);
            }
        }
        Ok::<_, String>(())
    });
    try_join_all(writers).await?;
    let mut api = control_plane.api();
    for group in numbers.start / GROUP..numbers.end.div_ceil(GROUP) {
        // From the API server's cache, which may lag. Otherwise each list would read all policies from etcd.
        let path = format!("{}?labelSelector=group%3D{group}&resourceVersion=0", POLICIES.of(cluster));
        let size = (numbers.end - group * GROUP).min(GROUP) as usize;
        poll_every(POLL, DEADLINE, "the policies are enforced", async || {
            let list = api.get(&path).await?;
            let policies = list["items"].as_array().filter(|items| items.len() == size).ok_or("some are missing")?;
            policies.iter().try_for_each(is_enforced)
        })
        .await;
        if ((group + 1) * GROUP).is_multiple_of(2000) {
            println!("  {} of {} policies are enforced", numbers.end.min((group + 1) * GROUP), numbers.end);
        }
    }
    Ok(())
}

/// Changes a limit of the cluster's first policy to a value that it never had. Returns the policy's path.
pub async fn edit(api: &mut Api, cluster: &str) -> Result<String, String> {
    let path = POLICIES.named(cluster, "policy-0");
    let generation = api.get(&path).await?["metadata"]["generation"].as_u64().ok_or("a policy has no generation")?;
    api.patch(&path, &json!({"spec": {"limits": limits(10_000 + generation)}})).await?;
    Ok(path)
}

/// The milliseconds from the API server's response to an edit until the policy's status says that it is enforced.
pub async fn time_edit(api: &mut Api, cluster: &str) -> Result<f64, String> {
    let path = edit(api, cluster).await?;
    let edited = Instant::now();
    poll_every(EDIT_POLL, DEADLINE, "the edit is enforced", async || is_enforced(&api.get(&path).await?)).await;
    Ok(edited.elapsed().as_secs_f64() * 1000.0)
}

/// The same for several edits, one after the other.
pub async fn time_edits(api: &mut Api, cluster: &str) -> Result<Vec<f64>, String> {
    let mut times = vec![];
    for _ in 0..EDITS {
        pause(BETWEEN_EDITS).await;
        times.push(time_edit(api, cluster).await?);
    }
    Ok(times)
}

fn is_enforced(policy: &Value) -> Result<(), String> {
    has_condition(policy, "Enforced", "True")
}
