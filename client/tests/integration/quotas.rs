//! Calendar limits, and clients with an override.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_client::Check;

use crate::{Nodes, eventually};

const POLICIES: &str = "
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: plan}
spec:
  limits:
  - {name: yearly, algorithm: CalendarWindow, limit: 10, period: Year}
  - {name: hourly, algorithm: FixedWindow, limit: 1000, window: 1h}
  overrides:
  - {match: [{key: client_id, exact: own}], exempt: true}
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaOverride
metadata: {name: acme}
spec:
  policyRef: {name: plan}
  match: [{key: client_id, exact: acme}]
  limits: [{name: yearly, limit: 500}]
";

#[tokio::test(flavor = "multi_thread")]
async fn calendar_limit_has_its_end_and_an_exempt_client_has_no_limits() {
    let policies = tempfile::tempdir().unwrap();
    std::fs::write(policies.path().join("plan.yaml"), POLICIES).unwrap();
    let nodes = Nodes::start(1, &[("POLICIES", policies.path().to_str().unwrap())]).await;
    let client = nodes.client();
    let decision = eventually("the override is in force", async || {
        client.check(Check::client("acme").hits(0)).await.ok().filter(|decision| decision.remaining() == Some(500))
    })
    .await;
    let [yearly, hourly] = &decision.limits[..] else { panic!("{decision:?}") };
    let seconds = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap().as_secs();
    let end = seconds(yearly.reset_at.unwrap());
    assert!(end % 86_400 == 0 && end.abs_diff(seconds(SystemTime::now() + yearly.reset)) < 30, "{yearly:?}");
    assert_eq!(hourly.reset_at, None);

    let exempt = client.reserve(Check::client("own").hits(5000)).ttl(Duration::from_mins(5)).renewed().await.unwrap();
    assert_eq!((exempt.granted(), exempt.decision().remaining()), (5000, None));
    exempt.add(7000);
    assert_eq!(exempt.settle().await.unwrap().overdrawn, 0);
}
