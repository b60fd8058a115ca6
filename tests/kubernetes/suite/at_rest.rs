//! What the operator asks of the API server while nothing changes.

use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use quorate_harness::cluster::{figure, pause};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::objects::cluster;

/// Longer than the operator's delay while it waits for something.
const QUIET: Duration = Duration::from_secs(12);

pub async fn cluster_at_rest_is_not_written_and_changes_are_reverted(lab: &Lab) {
    let namespace = lab.create_cluster_from("at-rest", &cluster("edge", 1), "counted", 2, TIMEOUT).await;
    let requests = || lab.requests(namespace.name());
    let settle = async || {
        eventually(TIMEOUT, "the operator sends no requests", async || {
            let before = requests().len();
            pause(QUIET).await;
            let all = requests();
            if all.len() == before { Ok(before) } else { Err(format!("{:?}", &all[before..])) }
        })
        .await
    };
    let before = settle().await;
    // A changed pod causes a whole reconciliation, as the periodic one does.
    namespace.kubectl("annotate pod edge-0 example.com/changed=true");
    let after = settle().await;
    let reconciliation = &requests()[before..after];
    assert!(reconciliation.iter().any(|request| request == "get statefulsets"), "{reconciliation:?}");
    let is_read = |request: &String| request.starts_with("get ") || request.starts_with("list ");
    assert!(reconciliation.iter().all(is_read), "{reconciliation:?}");
    figure(&format!("a cluster at rest is reconciled with {} reads in its namespace and no write", after - before));

    namespace.kubectl(
        r#"patch service edge --type merge --patch {"spec":{"selector":{"app.kubernetes.io/instance":"other"}}}"#,
    );
    eventually(TIMEOUT, "the selector is restored", async || {
        let service = namespace.api::<Service>().get("edge").await.map_err(|error| error.to_string())?;
        let selector = service.spec.and_then(|spec| spec.selector).unwrap_or_default();
        if selector["app.kubernetes.io/instance"] == "edge" { Ok(()) } else { Err(format!("{selector:?}")) }
    })
    .await;
}
