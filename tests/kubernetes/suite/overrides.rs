//! `QuotaOverrides` change the limits of single clients, and a cluster can have tens of thousands.

use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::{DeleteParams, ListParams};
use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::{figure, pause};
use quorate_kubernetes_tests::commands::operator_metric;
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::memory::peak_mebibytes;
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{cluster, policy, quota_override};
use serde_json::{Value, json};

const KIND: &str = "QuotaOverride";
const MANY: u64 = 20_000;
/// For something that the API server does for each of [`MANY`].
const MANY_TIMEOUT: Duration = Duration::from_mins(15);
const STATUS_WRITES: &str = "quorate_operator_override_status_writes_total";
const BATCHES: &str = "quorate_operator_override_batches_total";

pub async fn override_raises_a_limit_expires_and_follows_its_policy(lab: &Lab) {
    let mut edge = cluster("edge", 3);
    // So that the data port lists accounts.
    edge["spec"]["ui"] = true.into();
    let namespace = lab.create_cluster_from("overrides", &edge, "api", 2, TIMEOUT).await;
    namespace.wait_for_condition(TIMEOUT, ("RateLimitCluster", "edge"), "ClocksSynchronized", "True").await;
    let mut client = Client::new(namespace.service("edge").await);
    for expected in [Outcome::Admitted, Outcome::Admitted, Outcome::Denied] {
        assert_eq!(client.increment("api-acme").await, expected);
    }
    let mut remaining = async |id: &str| client.check(id).await.unwrap().remaining_quota.unwrap();

    // A second policy cannot raise the limit, and says so.
    namespace.apply(&policy("acme", "edge", "api-acme", 1000, "24h")).await;
    let message = namespace.wait_for_reason(TIMEOUT, ("QuotaPolicy", "acme"), "Accepted", ("True", "Valid")).await;
    assert!(message.contains("can never be reached") && message.contains("QuotaOverride"), "{message}");
    namespace.delete("QuotaPolicy", "acme").await;

    for limit in [10, 100] {
        apply_until(&namespace, &quota_override("api-acme", "api", limit), ("True", "OnEveryMember")).await;
        assert_eq!([remaining("api-acme").await, remaining("api-other").await], [limit - 2, 2]);
    }

    let mut trial = quota_override("api-trial", "api", 50);
    let end = Timestamp::from_second(Timestamp::now().as_second()).unwrap() + SignedDuration::from_hours(1);
    trial["spec"]["expiresAt"] = end.to_string().into();
    apply_until(&namespace, &trial, ("True", "OnEveryMember")).await;
    let table = namespace.kubectl("get qo api-trial");
    println!("$ kubectl get quotaoverrides\n{}", namespace.kubectl("get quotaoverrides").trim_end());
    let cells: Vec<Vec<_>> = table.lines().map(|line| line.split_whitespace().take(6).collect()).collect();
    assert_eq!(cells[0], ["NAME", "POLICY", "CLIENT", "LIMITS", "EXPIRES", "ENFORCED"]);
    assert_eq!(cells[1], ["api-trial", "api", "client_id=api-trial", "only=50", &end.to_string(), "True"]);
    assert_eq!(remaining("api-trial").await, 50);
    trial["spec"]["expiresAt"] = (Timestamp::now() + SignedDuration::from_secs(2)).to_string().into();
    apply_until(&namespace, &trial, ("False", "Expired")).await;
    assert_eq!(remaining("api-trial").await, 2);

    let acme = |field: &str, value: Value| {
        let mut object = quota_override("api-acme", "api", 100);
        object["spec"][field] = value;
        object
    };
    for (object, words) in [
        (acme("limits", json!([{"name": "only", "startsOn": 32}])), "spec.limits[0].startsOn"),
        (acme("match", json!([{"key": "remote_address", "cidr": ["10.0.0.0/33"]}])), "cidr"),
        (acme("limits", json!([{"name": "only", "timeZone": "Europe/Atlantis"}])), "is not a known time zone"),
        (acme("exempt", json!(true)), "exempt"),
    ] {
        let refusal = namespace.try_apply(&object).await.unwrap_err();
        assert!(refusal.contains(words), "{refusal}");
    }
    // The API server accepts a network with host bits.
    let host_bits = acme("match", json!([{"key": "remote_address", "cidr": ["10.0.0.1/8"]}]));
    let message = apply_until(&namespace, &host_bits, ("False", "Invalid")).await;
    assert!(message.contains("10.0.0.1/8") && message.contains("previous version stays"), "{message}");
    let message = apply_until(&namespace, &quota_override("late-acme", "late", 30), ("False", "PolicyNotFound")).await;
    assert!(message.contains("QuotaPolicy overrides/late does not exist"), "{message}");
    assert_eq!(remaining("api-acme").await, 98);

    namespace.apply(&policy("late", "edge", "late", 2, "24h")).await;
    namespace.wait_for_condition(TIMEOUT, (KIND, "late-acme"), "Enforced", "True").await;
    assert_eq!(remaining("late-acme").await, 30);

    namespace.delete(KIND, "api-acme").await;
    wait_for_count(&namespace, 2).await;
    assert_eq!(client.increment("api-acme").await, Outcome::Denied, "it keeps what it has used");

    assert_account_is_charged(&namespace, &mut client).await;
}

/// Units, soft limits, a balance and priorities pass the API server and the operator.
async fn assert_account_is_charged(namespace: &TestNamespace<'_>, client: &mut Client) {
    let mut metered = policy("metered", "edge", "metered", 0, "1h");
    metered["spec"]["limits"] = json!([
        {"name": "only", "algorithm": "CalendarWindow", "limit": 10, "period": "Year", "unit": "tokens"},
        {"name": "credit", "algorithm": "Balance", "limit": 0, "unit": "usd", "soft": true},
    ]);
    metered["spec"]["accounts"] = json!({"thresholds": [100, 80], "keepPeriods": 3});
    metered["spec"]["overrides"] =
        json!([{"match": [{"key": "client_id", "exact": "metered-acme"}], "priority": 1, "exempt": true}]);
    namespace.apply(&metered).await;
    namespace.wait_until_enforced(TIMEOUT, "metered").await;
    let status = &namespace.get("QuotaPolicy", "metered").await.unwrap()["status"];
    assert_eq!(status["limits"], "10 tokens/Year, 0 usd balance soft (1 override, accounts)");

    let mut deal = quota_override("metered-acme", "metered", 20);
    deal["spec"]["limits"][0]["soft"] = true.into();
    apply_until(namespace, &deal, ("False", "Hidden")).await;
    deal["spec"]["priority"] = 2.into();
    apply_until(namespace, &deal, ("True", "OnEveryMember")).await;

    let check =
        json!({"descriptors": [[{"key": "client_id", "value": "metered-acme"}]], "costs": {"tokens": 25, "usd": 7}});
    assert_eq!(client.post("/v1/check", &check).await.unwrap().json::<Value>()["admitted"], true);
    let list = client.get(&format!("/v1/accounts/{}/metered", namespace.name())).await.unwrap();
    let list: Value = list.expect_status(200).json();
    let figures = |name: &str| {
        let period = list["periods"].as_array().unwrap().iter().find(|period| period["name"] == name).unwrap();
        json!([period["client"]["client_id"], period["limit"], period["used"], period["overage"]])
    };
    assert_eq!(figures("only"), json!(["metered-acme", 20, 25, 5]));
    assert_eq!(figures("credit"), json!(["metered-acme", 0, 7, 7]));
}

pub async fn twenty_thousand_overrides_fit_the_default_memory_limit(lab: &Lab) {
    let namespace = lab.create_cluster("overrides-many", "api", 2, TIMEOUT).await;
    let enforced = r#"quorate_operator_objects{condition="Enforced",kind="QuotaOverride",status="True"}"#;
    let all_are_enforced = async |count: u64| {
        eventually(MANY_TIMEOUT, "all overrides are enforced", async || {
            pause(Duration::from_secs(1)).await;
            Some(operator_metric(enforced)).filter(|now| *now != count).map_or(Ok(()), |now| Err(format!("{now} are")))
        })
        .await;
    };
    let started = Instant::now();
    let create =
        async |number| namespace.try_apply(&quota_override(&format!("api-{number}"), "api", 10 + number)).await;
    futures::stream::iter(0..MANY).map(create).buffer_unordered(16).try_collect::<()>().await.unwrap();
    let applied = started.elapsed().as_secs();
    wait_for_count(&namespace, MANY).await;
    let in_force = started.elapsed().as_secs();
    all_are_enforced(MANY).await;
    figure(&format!(
        "{MANY} QuotaOverrides: applied after {applied} s, in force after {in_force} s, all reported after {} s; {} batches, \
         {} status writes; the operator's peak memory is {} MiB",
        started.elapsed().as_secs(),
        operator_metric(BATCHES),
        operator_metric(STATUS_WRITES),
        operator_peak_mib(&lab.operator_pod().await),
    ));
    let mut client = Client::new(namespace.service("edge").await);
    for number in (0..MANY).step_by(1999) {
        assert_eq!(client.check(&format!("api-{number}")).await.unwrap().remaining_quota, Some(10 + number));
    }

    let started = Instant::now();
    apply_until(&namespace, &quota_override("api-7", "api", 5), ("True", "OnEveryMember")).await;
    figure(&format!("one of {MANY} QuotaOverrides changed: enforced after {} ms", started.elapsed().as_millis()));

    lab.restart_operator().await;
    let started = Instant::now();
    namespace.delete(KIND, "api-7").await;
    wait_for_count(&namespace, MANY - 1).await;
    let took = started.elapsed().as_secs();
    all_are_enforced(MANY - 1).await;
    assert_eq!([STATUS_WRITES, BATCHES].map(operator_metric), [0, 1], "a restarted operator sends only the deletion");
    figure(&format!(
        "operator restarted with {MANY} QuotaOverrides: acts after {took} s; peak memory {} MiB",
        operator_peak_mib(&lab.operator_pod().await)
    ));

    // A request that deletes a collection ends after a minute.
    eventually(MANY_TIMEOUT, "all overrides are deleted", async || {
        let (api, all) = (namespace.resources(KIND), ListParams::default());
        api.delete_collection(&DeleteParams::default(), &all).await.map(drop).map_err(|error| error.to_string())
    })
    .await;
    wait_for_count(&namespace, 0).await;
}

/// Applies an override, and waits until `Enforced` has this status and reason. Returns its message.
async fn apply_until(namespace: &TestNamespace<'_>, object: &Value, expected: (&str, &str)) -> String {
    namespace.apply(object).await;
    namespace.wait_for_reason(TIMEOUT, (KIND, object["metadata"]["name"].as_str().unwrap()), "Enforced", expected).await
}

async fn wait_for_count(namespace: &TestNamespace<'_>, count: u64) {
    let has_count = |edge: &Value| {
        let status = &edge["status"]["policies"]["overrides"];
        if status["count"] == count { Ok(()) } else { Err(status.to_string()) }
    };
    namespace.wait_for(MANY_TIMEOUT, ("RateLimitCluster", "edge"), &format!("has {count} overrides"), has_count).await;
}

/// The most memory that the operator's process has had. Asserts that it has never restarted, and is within its limit.
fn operator_peak_mib(pod: &Value) -> u64 {
    let container = &pod["status"]["containerStatuses"][0];
    assert_eq!(container["restartCount"], 0, "{container}");
    let peak = peak_mebibytes(pod);
    let limit = pod["spec"]["containers"][0]["resources"]["limits"]["memory"].as_str().unwrap();
    assert!(peak < limit.trim_end_matches("Mi").parse().unwrap(), "{peak} MiB of {limit}");
    peak
}
